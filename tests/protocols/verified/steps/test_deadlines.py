"""Derived deadlines suffice for every job, and a user's deadlines are refused if they are too short."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from contracts_model import Phase
from contracts_model.ledger import LATE_FACTOR
from simdfl.auditing.inspection import Request, inspect
from simdfl.auditing.published import open_published
from simdfl.chain.profiles import PROFILES
from simdfl.errors import UserError
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.peers.powers import Powers
from simdfl.protocols.verified.beacon.state import DealtEpoch
from simdfl.results.storage.publication import write_publication
from simdfl.scenario import load, loads
from simdfl.scenario.contract_terms import USUAL_S, deadlines
from simdfl.simulation import RunResult, World, build
from simdfl.simulation.assembly.deadlines import sending_s
from simdfl.simulation.setups.verified.chains import SHARE_BYTES, recovery_bytes
from simdfl.simulation.setups.verified.deadlines import dealt_bytes, needs_of, spreading_s
from tests.support.small_runs import (
    BARE,
    NO_GRACE,
    NO_REPEATS,
    PENALISING,
    enough,
    events,
    playing,
    removed,
    sidelined,
    start,
    usual_world,
)

TEXT = """
name: patient
protocol: {steps: 4}
peers: {count: 8}
topology: {name: complete}
beacon: {group: ideal}
contracts: {assumed_byzantine: 2}
learning: {dataset: {name: synthetic}, model: {name: logistic}, evaluate_every: 4}
"""
LIARS = "adversaries=[{name: withhold_reveal, count: 1, start_step: 1}, {name: sign_flip, count: 1}]"
ETHEREUM = "chain.profile=ethereum_l1"
LARGE = ("learning.nominal_parameters=10_000_000", "learning.nominal_flops=5e10", "network.uplink_mbps=20")
"""It takes half a minute to compute a gradient, and minutes to send it to all."""


def make(*changes: str) -> World:
    return build(loads(TEXT, "patient", changes).scenario)


def harmed(result: RunResult) -> list[int]:
    """Return the honest peers that were removed or suspended."""
    removed_peers = [row["peer"] for row in result.removals if not row["byzantine"]]
    return removed_peers + [row["peer"] for row in result.peers if row["rests"] and not row["byzantine"]]


@pytest.mark.parametrize(
    "change",
    [
        *[f"chain.profile={name}" for name in PROFILES],
        "chain={block_time_s: 8, source: {name: poisson, params: {propagation_s: 2.0}}}",
        "chain.finality_blocks=20",
        "chain.demand={load: 1.5}",
        "protocol.anchoring.policy=epoch",
        "beacon={verification: on_chain, group: ideal, threshold_percent: 50}",
    ],
)
@pytest.mark.parametrize(
    "policy", [(), pytest.param((PENALISING,), marks=pytest.mark.slow)], ids=["pause", "penalise"]
)
def test_default_deadlines_suffice_on_every_kind_of_chain(change: str, policy: tuple[str, ...]) -> None:
    """Deadlines that the user leaves unset are computed from the scenario.

    With them, an attacked job completes without harm to honest peers, and revealing and recovering secrets each
    get at least 40 blocks.
    """
    world = make(LIARS, change, *policy)
    result = world.run()
    assert result.outcome == "completed"
    assert harmed(result) == []
    assert not events(world, "Paused")
    assert world.chain is not None
    blocks = 0.999 * world.chain.profile.span_s(40)  # of which twenty are left when peers wait for others no more
    assert result.terms.reveal_s >= blocks
    assert result.terms.recover_s >= blocks


def test_a_job_with_blocks_of_50_ms_is_faster_than_with_blocks_of_a_second() -> None:
    """Timestamps are whole seconds, so peers must wait for the next one before ending an overdue phase."""
    short, very_short = (make(LIARS, f"chain.block_time_s={seconds}").run() for seconds in (1.0, 0.05))
    assert very_short.outcome == "completed"
    assert very_short.simulated_s < short.simulated_s


def test_default_deadlines_suffice_for_a_large_model() -> None:
    result = make(
        LIARS,
        *LARGE,
    ).run()
    assert result.outcome == "completed"
    assert harmed(result) == []
    assert "banned" in {row["kind"] for row in result.removals}  # judges had the time to convict a liar


@pytest.mark.parametrize("protocol", ["all_reduce", "parameter_server", "btard", "gossip_sgd"])
def test_in_protocols_without_a_chain_default_timeouts_lose_no_update_of_a_large_model(protocol: str) -> None:
    name, server = f"protocol.name={protocol}", "network.server={uplink_mbps: 1000}"
    changes = (name, server) if protocol == "parameter_server" else (name,)
    small, large = make(*changes).run(), make(*changes, *LARGE).run()
    assert large.params.tobytes() == small.params.tobytes()
    with pytest.raises(UserError, match=r"contracts\.reveal_s: 3 s is too short to send"):
        make(*changes, *LARGE, "contracts.reveal_s=3")


def test_automatically_computed_deadlines_are_declared_in_the_manifest_and_used_by_the_audit(
    tmp_path: Path,
) -> None:
    result = make(LIARS, ETHEREUM).run()
    write_publication(tmp_path, result)
    published = open_published(tmp_path)
    assert published.terms == result.terms
    chosen = result.summary["deadlines"]
    assert chosen == deadlines(published.settings) == {name: getattr(result.terms, name) for name in USUAL_S}
    assert published.manifest["configuration"]["contracts"].items() >= chosen.items()
    outcome = inspect(Request(tmp_path, 2))
    assert outcome.findings.violations == []


@pytest.mark.parametrize("chain", ["chain.profile=app_chain", ETHEREUM])
def test_setting_deadlines_explicitly_to_their_automatically_computed_values_gives_the_same_run(
    chain: str,
) -> None:
    result = make(chain).run()
    same = [f"contracts.{name}={seconds}" for name, seconds in result.summary["deadlines"].items()]
    assert make(chain, *same).run().trace_digest == result.trace_digest


def test_the_manifest_states_deadlines_that_have_their_usual_values() -> None:
    assert make().manifest["configuration"]["contracts"].items() >= USUAL_S.items()


def test_deadlines_set_by_the_user_are_kept() -> None:
    set_s = {name: 70 + place for place, name in enumerate(USUAL_S)}
    assert deadlines(make(f"contracts={set_s}").scenario) == set_s


def test_a_deadline_too_short_for_the_synchrony_bound_gets_a_notice_with_the_least_sufficient_value() -> None:
    [notice] = make("contracts.reveal_s=20", "contracts.commit_s=500").notices
    assert "commit_s" not in notice
    [advised_s] = re.findall(r"contracts.reveal_s .* should be (\d+) s", notice)
    assert make(f"contracts.reveal_s={advised_s}").notices == []
    assert make(f"contracts.reveal_s={int(advised_s) - 1}").notices


@pytest.mark.parametrize(("forks", "least_s"), [("[]", 34), ("[{at_s: 20, depth: 4}]", 50)])
def test_a_transaction_expiry_too_short_for_censorship_and_forks_is_refused(forks: str, least_s: int) -> None:
    """The refusal names the least expiry, with which the job must complete."""
    with pytest.raises(UserError, match=f"chain.expiry_s: .* at least {least_s}$"):
        make(f"chain.reorgs={forks}", f"chain.expiry_s={least_s - 1}")
    assert make(f"chain.reorgs={forks}", f"chain.expiry_s={least_s}").run().completed


def test_one_error_names_all_deadlines_that_are_too_short_and_a_sufficient_value_for_each() -> None:
    short = [f"contracts.{name}=3" for name in USUAL_S]
    with pytest.raises(UserError) as caught:
        make(ETHEREUM, *LARGE, *short)
    least = enough(caught.value)
    assert least.keys() == USUAL_S.keys()
    result = make(ETHEREUM, *LARGE, *[f"contracts.{name}={seconds}" for name, seconds in least.items()]).run()
    assert result.outcome == "completed"
    assert harmed(result) == []


@pytest.mark.parametrize("deadline", ["commit_s", "vote_s"])
def test_a_deadline_too_short_to_recompute_a_gradient_is_refused(deadline: str) -> None:
    """Otherwise, every dispute would end without a verdict."""
    long = ("learning.nominal_parameters=1_000_000", "learning.nominal_flops=2e12")
    with pytest.raises(UserError, match=rf"contracts\.{deadline}: 90 s is too short"):
        make(*long, f"contracts.{deadline}=90")


@pytest.mark.parametrize(
    "change",
    [
        "chain.profile=base",
        "chain.profile=arbitrum",
        "chain.source={name: rollup, params: {acts_on: posted}}",
        "chain.source={name: rollup, params: {acts_on: final}}",
        "chain.finality_blocks=64",
        "protocol.anchoring.policy=epoch",
    ],
)
def test_all_gradients_are_included_with_the_shortest_deadlines_however_slow_finality_is(change: str) -> None:
    """A transaction needs only inclusion by its deadline, not finality, so peers still have time to
    wait for gradients.
    """
    with pytest.raises(UserError) as caught:
        make(change, *[f"contracts.{name}=1" for name in USUAL_S])
    world = make(change, *[f"contracts.{name}={seconds}" for name, seconds in enough(caught.value).items()])
    world.run()
    counted = [sum(mask.bit_count() for mask in fields["counted"]) for fields in events(world, "Counted")]
    assert counted == [8] * 4
    assert not sidelined(world)


def test_a_dealing_deadline_too_short_for_on_chain_proofs_is_refused_with_one_that_suffices() -> None:
    """A dealer submits its proofs one after the other."""
    many = ("beacon={verification: on_chain, group: ideal, epoch_outputs: 32}", ETHEREUM, "protocol.steps=20")
    with pytest.raises(UserError, match=r"contracts\.deal_s: 200 s is too short") as caught:
        make(*many, "contracts.deal_s=200")
    assert make(*many, f"contracts.deal_s={enough(caught.value)['deal_s']}").run().outcome == "completed"


def test_among_a_hundred_peers_the_deadline_for_recovering_secrets_exceeds_that_for_revealing() -> None:
    """Byzantine peers must not abort the job by withholding all their secrets at once."""
    longest_s = deadlines(make("peers.count=100", "contracts.assumed_byzantine=null", ETHEREUM).scenario)
    assert longest_s["recover_s"] > longest_s["reveal_s"]


def test_a_job_completes_if_an_epoch_ends_before_the_next_transcripts_are_verified() -> None:
    """The next step then waits for them."""
    result = make("beacon.epoch_outputs=2", LIARS, "protocol.steps=6").run()
    assert result.outcome == "completed"
    assert harmed(result) == []


ROUNDS = (
    "protocol.arithmetic.name=tolerant",
    "learning.local_steps={count: 6, stretches: 3, optimiser: {name: sgd, learning_rate: 0.05}}",
    "learning.compression={name: top_k, params: {chunk: 16, keep: 2}}",
    "learning.nominal_parameters=1_000_000_000",
    "learning.nominal_flops=1e9",
    "network.uplink_mbps=1000",
    "network.downlink_mbps=1000",
)
RECORDS = (
    "learning.privacy.data=private",
    "learning.dataset.params={dim: 1000, n_train: 600, n_test: 50}",
    "learning.batch_size=300",
    "network.uplink_mbps=1",
)
UNEVEN = (NO_GRACE, "peers.speed_spread=0.7", "learning.nominal_parameters=1000", "learning.nominal_flops=1e12")


@pytest.mark.slow
@pytest.mark.parametrize("settings", [ROUNDS, RECORDS, UNEVEN], ids=["rounds", "records", "uneven"])
def test_default_deadlines_allow_for_large_evidence_and_uneven_devices(settings: tuple[str, ...]) -> None:
    """No honest peer may be suspended or challenged."""
    world = make(*settings, "protocol.steps=6")
    result = world.run()
    assert result.outcome == "completed"
    assert not result.removals
    assert any(peer.counters.validations for peer in world.peers)
    assert not sidelined(world)
    assert not events(world, "Accused")


@pytest.mark.slow
def test_the_dealing_deadline_covers_spreading_transcripts_over_slow_links() -> None:
    """Premature requests for missing ones would saturate the links further."""
    narrow = ("network.uplink_mbps=0.1", "network.downlink_mbps=0.1", "topology={name: random_regular}")
    many = ("peers.count=20", "beacon.threshold_percent=50", "protocol.steps=16")
    world = make(*narrow, *many)
    assert world.run().outcome == "completed"
    assert not sidelined(world)


SHARES = "contracts.contribution={percent: 50, every: 2, permutations: 2}"


def test_the_last_round_of_contributions_is_paid_although_valuation_is_slow() -> None:
    world = make(SHARES, "learning.nominal_parameters=10_000_000", "learning.nominal_flops=1e10")
    assert world.run().outcome == "completed"
    assert len(events(world, "ContributionPaid")) == 2


@pytest.mark.parametrize(
    ("flops", "faults"), [("1.3e9", "[]"), ("3e9", "[{name: slow_link, peers: [1], params: {share: 0.1}}]")]
)
def test_a_job_is_refused_if_its_steps_can_be_too_short_to_value_updates(flops: str, faults: str) -> None:
    """The check must assume the fastest possible steps, not those on busy or slow links."""
    large = "learning.nominal_parameters=10000000", "network.uplink_mbps=100", "network.downlink_mbps=100"
    with pytest.raises(UserError, match="to value updates"):
        usual_world("contracts.contribution={}", *large, f"learning.nominal_flops={flops}", f"faults={faults}")


def test_the_default_commit_deadline_exceeds_the_minimum_by_eight_blocks_with_a_small_byzantine_bound() -> None:
    job = "peers.count=40", "contracts.assumed_byzantine=1", "learning.nominal_parameters=1000000"
    with pytest.raises(UserError, match="commit_s") as refused:
        usual_world(*job, "contracts.commit_s=20")
    world = usual_world(*job)
    assert world.job.terms.commit_s >= enough(refused.value)["commit_s"] + 8 * world.chain.profile.block_time_s


def test_the_last_contributions_are_paid_if_the_first_peers_in_the_back_off_order_stay_silent() -> None:
    """Even the shortest allowed deadline must reach an honest peer's slot."""
    job = (SHARES, "peers.count=12", "contracts.assumed_byzantine=3")
    with pytest.raises(UserError, match="vote_s") as refused:
        make(*job, "contracts.vote_s=1")
    least = enough(refused.value)["vote_s"]
    world = make(*job, f"contracts.vote_s={least}")
    for peer in world.peers:  # the first two turns are those of three peers, which let them pass
        peer.turns_before = lambda *task, own=peer.turns_before: max(own(*task), 2 * (task[0] == "pay"))
    world.run()
    assert len(events(world, "ContributionPaid")) == 2


def test_the_shortest_allowed_reveal_deadline_covers_the_gradient_exchange_on_a_fast_chain() -> None:
    job = ("beacon.group=ideal", "protocol.steps=20", "chain.profile=arbitrum")
    with pytest.raises(UserError, match="reveal_s") as refused:
        build(loads(BARE, "x", (*job, "contracts.reveal_s=1")).scenario)
    least = enough(refused.value)["reveal_s"]
    world = build(loads(BARE, "x", (*job, f"contracts.reveal_s={least}")).scenario)
    world.run()
    assert not sidelined(world)


def test_a_valuation_that_takes_longer_than_its_payment_window_is_refused() -> None:
    with pytest.raises(UserError, match=r"contracts\.contribution: .* use fewer permutations or records"):
        make(SHARES, "learning.nominal_parameters=1000", "learning.nominal_flops=1e11")


@pytest.mark.slow
def test_no_update_is_skipped_when_some_honest_links_are_much_slower_than_others() -> None:
    """Gradients of 0.4 MB travel over the bandwidths of a measured network."""
    world = make(
        *("peers.count=12", "contracts={}", "network.bandwidth=gervais2016", "protocol.steps=14"),
        "learning.nominal_parameters=100_000",
    )
    world.run()
    assert all(any(fields["counted"]) for fields in events(world, "Counted"))


def test_the_recovery_deadline_covers_all_byzantine_secrets_on_a_slow_sidechain() -> None:
    """The rate limit makes each recovery transaction take several seconds."""
    job = ("peers.count=48", "protocol.anchoring.policy=epoch")
    world = build(load("home_dsl", [*job]).scenario)
    assert world.chain is not None
    assert world.job is not None
    call_s = 8.0 * 10_000 / world.chain.profile.calls_bps
    assert world.job.terms.recover_s / 2 > (world.job.terms.byzantine + 1) * call_s > 90


@pytest.mark.parametrize("acts", ["empty", "censor", "last"])
def test_the_reveal_deadline_outlasts_the_longest_run_of_malicious_sequencer_slots(acts: str) -> None:
    """Leaders that only order transactions last censor too, if a colluder fills their blocks."""
    params = f"{{malicious: 0.25, slots_per_leader: 64, acts: {acts}, seed: 2}}"
    world = make(f"chain.source={{name: shared_sequencer, params: {params}}}", "contracts={}")
    source = world.chain.profile.timing
    assert world.job.terms.reveal_s / 2 > source.longest_bad_run(10_000) * source.block_time_s > 90


class Finisher(Byzantine):
    """Lie in the last step."""

    def craft(self, turn: Turn) -> Any:
        """Turn the gradient."""
        return (-1000 if turn.step == 4 else 1) * turn.own_gradient()


@pytest.mark.slow
def test_the_voting_period_covers_hashing_a_huge_recomputed_gradient() -> None:
    """With 100 billion parameters, that takes one core four minutes."""
    job = ("peers.device=node_8xh100", "learning.nominal_parameters=100000000000")
    result = build(load("data_centre", [*job, playing(Finisher)]).scenario).run()
    assert removed(result, "banned", byzantine=True)


@pytest.mark.parametrize(
    "job",
    [
        (
            "peers.count=60",
            "learning.nominal_parameters=1000000000",
            "learning.compression={name: top_k, params: {chunk: 4096, keep: 64}}",
        ),
        (
            "peers.device=gpu_h100",
            "learning.nominal_parameters=30000000000",
            "network.uplink_mbps=400000",
            "network.downlink_mbps=400000",
        ),
    ],
    ids=["clipping", "hashing"],
)
def test_default_deadlines_allow_for_the_time_of_clipping_and_hashing(job: tuple[str, ...]) -> None:
    world = build(load("data_centre", [*job]).scenario)
    world.run()
    assert not sidelined(world)


class EarlyKeeper(Byzantine):
    """Keep the secret of output 1, and end the time for recovering it as soon as that is over."""

    def reveals(self, turn: Turn) -> bool:
        return turn.step != 0

    def relays(self, step: int, origin: int, neighbour: int) -> bool:
        return False  # its own line stays free

    def acts_freely(self, powers: Powers) -> Any:
        ledger = powers.contracts["ledger"]
        while ledger.phase() != Phase.RECOVER:
            yield powers.next_block()
        yield powers.sleep(ledger.clock.deadline_s - powers.now_s)
        powers.call("ledger", "advance")


def test_a_withheld_secret_is_recovered_while_transcripts_congest_slow_links() -> None:
    narrow = ("peers.count=40", "network.uplink_mbps=0.06", "learning.model.name=logistic", "protocol.steps=31")
    world = build(
        loads(BARE, "x", ("beacon.group=ideal", PENALISING, *narrow, playing(EarlyKeeper)), seed=1).scenario
    )
    start(world)
    history = world.chain.history
    while history.open_step < 1 and not history.abort_reason:
        world.env.run(until=world.env.now + 5.0)
    assert events(world, "Recovered")
    assert not history.abort_reason


def test_the_recovery_deadline_covers_sending_all_shares_and_recovery_transactions() -> None:
    """All attackers can withhold while transcripts spread, and one peer may have to submit every recovery."""
    narrow = ("peers.count=40", "network.uplink_mbps=0.02", "topology={name: ring, params: {}}")
    world = make(*narrow, "contracts={}", "protocol.steps=1")
    terms = world.job.terms
    parts_bytes = terms.byzantine * (terms.n_peers - 1) * SHARE_BYTES
    calls_bytes = terms.byzantine * recovery_bytes(world.scenario)
    assert terms.recover_s / 2 > 8 * (parts_bytes + calls_bytes) / 0.02e6 + spreading_s(world)


def test_every_deadline_of_a_step_outlasts_the_spreading_of_transcripts() -> None:
    """Transactions share slow links with the next epoch's transcripts, in any phase."""
    narrow = ("peers.count=24", "network.uplink_mbps=0.05", "topology={name: complete, params: {}}")
    world = make(*narrow, "contracts={}", "protocol.steps=1")
    terms, copies = world.job.terms, []
    world.network.transport.on_copy = copies.append
    world.run()
    dealings = [copy for copy in copies if copy.message.topic == "DEALING"]
    travel_s = max(copy.arrives_s for copy in dealings) - min(copy.asked_s for copy in dealings)
    assert (
        min(terms.commit_s, terms.reveal_s, terms.recover_s, terms.vote_s) / 2
        > travel_s
        > USUAL_S["recover_s"] / 2
    )


@pytest.mark.parametrize(
    "membership", ["{count: 5, leave_step: 1}", "{count: 1, leave_step: 1}, {count: 4, join_step: 17}"]
)
def test_deadlines_allow_for_the_larger_transcript_volume_of_a_shrunken_group(membership: str) -> None:
    """With fewer receivers, each transcript packs fewer secrets; a job that pauses packs none.

    Latecomers that have not joined yet are absent too.
    """
    job = ("peers.count=20", "contracts.assumed_byzantine=4", "protocol.steps=18")
    world = make(
        *job, PENALISING, "beacon.epoch_outputs=6", "contracts.probation_steps=1", f"membership=[{membership}]"
    )
    sizes: dict[int, dict[int, int]] = defaultdict(dict)
    broadcast = world.network.broadcast

    def measure(message: Any, *more: Any) -> None:
        if isinstance(message.content, DealtEpoch):
            sizes[message.step][message.sender] = sum(map(len, set(message.content.transcripts)))
        broadcast(message, *more)

    world.network.broadcast = measure
    assert world.run().outcome == "completed"
    longest = max(sum(epoch.values()) for epoch in sizes.values())
    assert sum(sizes[0].values()) < longest == dealt_bytes(world)


@pytest.mark.parametrize("topology", ["{name: complete, params: {}}", "{name: star, params: {}}"])
def test_deadlines_allow_for_all_copies_of_a_transcript_that_push_gossip_sends(topology: str) -> None:
    world = make("network.gossip.name=push", f"topology={topology}", "protocol.steps=12", "contracts={}")
    copies: Counter[tuple[int, int]] = Counter()

    def count(copy: Any) -> None:
        if copy.message.topic == "GOSSIP" and copy.message.content[1].topic == "DEALING":
            copies[copy.message.content[1].step, copy.target] += copy.message.payload_bytes

    world.network.transport.on_copy = count
    world.run()
    busiest_s = sending_s(world, max(copies.values()))
    assert 0.5 * spreading_s(world) < busiest_s < 1.2 * spreading_s(world)


@pytest.mark.parametrize("outage_s", [0.0, 30.0])
def test_proofs_on_chain_are_paced_to_keep_the_base_fee_low_and_still_arrive_in_time(outage_s: float) -> None:
    """Dealers take turns, and must spread out again after an outage has synchronised them."""
    job = ("peers.count=24", "beacon.verification=on_chain", "beacon.epoch_outputs=12", "protocol.steps=11")
    world = make(*job, "chain.gas_limit=17_000_000", "contracts={}")
    for peer in range(24 if outage_s else 0):
        world.env.at(20.0, partial(world.network.set_down, peer, True))
        world.env.at(20.0 + outage_s, partial(world.network.set_down, peer, False))
    result = world.run()
    assert (result.outcome, result.removals) == ("completed", [])
    blocks = [block for block in world.chain.blocks if any(call.function == "prove" for call in block.receipts)]
    assert sum(call.function == "prove" for block in blocks for call in block.receipts) == 24 * 12
    assert max(block.base_fee_wei for block in blocks) < 1.3 * blocks[0].base_fee_wei
    assert max(block.gas_used for block in blocks if block.timestamp_s > 70) < 0.4 * 17_000_000
    assert blocks[-1].timestamp_s - blocks[0].timestamp_s < needs_of(world)["deal_s"].least_s


def test_a_dealer_that_has_missed_an_epoch_pays_for_no_more_of_its_proofs() -> None:
    job = ("beacon.verification=on_chain", "beacon.epoch_outputs=12", "protocol.steps=14", "contracts={}")
    world = make(*job, NO_REPEATS, PENALISING)

    def come_back(block: Any) -> None:
        if any(event.name == "StepOpened" for event in block.events):
            world.network.set_down(0, False)

    world.env.at(7.0, lambda: world.network.set_down(0, True))
    world.chain.on_block.append(come_back)
    assert world.run().outcome == "completed"
    calls = [call for block in world.chain.blocks for call in block.receipts]
    own = [call for call in calls if call.function == "prove" and call.sender == world.job.terms.members[0]]
    assert 0 < len(own) < 12


@pytest.mark.parametrize(
    ("changes", "blocks"),
    [
        (("peers.count=50", "beacon.verification=on_chain", "beacon.epoch_outputs=5"), 3),
        pytest.param(("peers.count=100", "beacon.scheme=commit_reveal"), 2, marks=pytest.mark.slow),
        pytest.param(("peers.count=140", "beacon.scheme=commit_reveal"), 3, marks=pytest.mark.slow),
    ],
)
def test_a_large_job_slows_its_steps_so_that_the_base_fee_does_not_rise(
    changes: tuple[str, ...], blocks: int
) -> None:
    """Blocks that are over half full would multiply any price that an attacker has raised once."""
    world = make(*changes, "protocol.steps=4", "chain.gas_limit=17_000_000", "contracts={}")
    result = world.run()
    assert (result.outcome, result.removals) == ("completed", [])
    opening = [block for block in world.chain.blocks if any(event.name == "StepOpened" for event in block.events)]
    assert opening[-1].number - opening[1].number == 3 * blocks
    assert opening[-1].base_fee_wei <= opening[1].base_fee_wei


@pytest.mark.parametrize("depth", [4, 10, 20])
def test_with_deep_forks_deadlines_allow_for_four_fee_bumps(depth: int) -> None:
    """Each takes until a block is final. With fewer, attackers could buy all blocks while bids are still low."""
    world = make(f"chain.reorgs=[{{at_s: 1000000, depth: {depth}}}]", "contracts={}")
    terms, block_s = world.job.terms, world.chain.profile.block_time_s
    assert min(terms.commit_s, terms.reveal_s, terms.recover_s) / 2 >= (8 + 4 * (depth + 1)) * block_s


def test_waiting_for_a_newcomer_leaves_twenty_blocks_before_a_commitment_is_late() -> None:
    commit_s = make("chain.block_time_s=12", "contracts={probation_steps: 3}").job.terms.commit_s
    for waited_s in range(commit_s // 4):
        assert max(commit_s / 2, LATE_FACTOR * waited_s) - waited_s >= 20 * 12
