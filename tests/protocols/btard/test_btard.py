"""BTARD as published: what each attack meets, what covers a wrong aggregate, and that honest peers agree."""

from __future__ import annotations

import math
from collections.abc import Callable, Generator
from dataclasses import replace
from functools import cache
from itertools import count
from typing import Any

import numpy as np
import pytest

from simdfl.crypto.hashing import digest
from simdfl.errors import UserError
from simdfl.learning.sampling import batch_seed
from simdfl.network import Message
from simdfl.peers.behaviour import Byzantine
from simdfl.peers.powers import Powers
from simdfl.protocols.btard.algorithm import BtardPeer
from simdfl.protocols.btard.coin_toss import choose_targets, toss_result
from simdfl.protocols.btard.disputes import Disputes
from simdfl.protocols.btard.verification import Verifier
from simdfl.protocols.events import PeerRemoved
from simdfl.protocols.parts import Report, commit_gradient
from simdfl.simulation import RunResult, World
from simdfl.simulation.setups.btard import FEWEST_PEERS
from tests.support.small_runs import COMMIT_S, attack, build_small, liars_of, reasons, removed, run_small

SMALL = (
    "protocol.name=btard",
    "protocol.validators=3",
    "peers.count=8",
    "contracts.assumed_byzantine=null",
    "learning.dataset={name: synthetic}",
)
STEPS = "protocol.steps=12"
FEW = "protocol.steps=4"
UNCHECKED = "protocol.validators=0"
MISCOMPUTED = "failed validation"


def run_btard(*overrides: str, seed: int = 1) -> tuple[World, RunResult]:
    """Run a small world; all honest peers must end with the same model."""
    world, result = run_small(*SMALL, *overrides, seed=seed)
    assert result.summary["distinct_models"] == 1
    return world, result


@cache
def seen_btard(*overrides: str) -> tuple[World, RunResult]:
    """Return such a run for tests that only look at it."""
    return run_btard(*overrides)


def one_each(*names: str) -> str:
    """Return the override for one liar of each kind."""
    return "adversaries=[" + ", ".join(f"{{name: '{name}', count: 1, start_step: 1}}" for name in names) + "]"


# ---- nobody lies


def test_a_run_is_a_plain_training_loop_over_the_peers_that_the_coins_draw() -> None:
    """A slow, readable twin: no messages, no peers, the same weights to the last bit."""
    world, result = seen_btard(FEW)
    assert result.removals == []
    job: Any = world.peers[0].job  # type: ignore[attr-defined]
    training, everyone, checkable = world.training, range(8), list[int]()
    state, coin = training.genesis, digest("simdfl/btard", training.genesis.digest)
    for step in range(4):
        targets = choose_targets(coin, everyone, checkable, 3)
        checkable = [peer for peer in everyone if peer not in targets]
        seeds = [batch_seed(coin, step, peer) for peer in checkable]
        gradients = [commit_gradient(training.gradient(state, seed), 8) for seed in seeds]
        parts = job.math.aggregate(gradients)
        vector = np.concatenate([part.values for part in parts])[: training.n_parameters]
        state = training.update(state, vector, digest("simdfl/aggregate", *[part.hash for part in parts]))
        coin = toss_result(step, {peer: job.rng.key("coin", peer, step, 8) for peer in everyone})
    assert result.steps[-1]["state"] == state.digest.hex()


def test_the_same_seed_gives_the_same_run_and_another_seed_another() -> None:
    _, first = seen_btard(FEW)
    again, other = (run_btard(FEW, seed=seed)[1] for seed in (1, 2))
    assert first.trace_digest == again.trace_digest != other.trace_digest


def test_it_has_no_chain_and_pays_for_its_checks_in_time_and_messages() -> None:
    _, checked = seen_btard(FEW)
    _, plain = run_btard(FEW, "protocol.name=all_reduce")
    summary, twin = checked.summary, plain.summary
    assert (summary["gas"], summary["transactions"], summary["chain_bytes"]) == (0, 0, 0)
    assert summary["step_s"] > twin["step_s"]
    assert summary["control_bytes"] > 1000 > twin["control_bytes"]
    assert summary["beacon_bytes"] > 0
    assert sum(row["court_s"] for row in checked.peers) == 0
    works = ("hash_s", "aggregation_s", "projection_s", "verification_s", "validation_s")
    assert all(sum(row[work] for row in checked.peers) > 0 for work in works)
    assert sum(row["validations"] for row in checked.peers) == 3 * 3


def test_peers_pay_for_hashing_their_gradient_and_the_parts_that_they_get() -> None:
    world, result = seen_btard(FEW, UNCHECKED)
    both_s = 2 * world.peers[0].device.hash_s(8 * world.training.sizes.part_bytes(8))
    assert [row["hash_s"] for row in result.peers] == pytest.approx([4 * both_s] * 8)


# ---- who lies, and what becomes of it

BANNED_FOR = {
    ("sign_flip", "nan", "slow_drift"): {MISCOMPUTED},
    ("label_flip", "copy_gradient", "alie"): {MISCOMPUTED},
    ("equivocate",): {"equivocation"},
    ("false_accusation", "false_attestation"): {"false accusation"},
    ("lying_projections", "lying_norm"): {"V1: false report"},
}
EJECTED_FOR = {
    "withhold_aggregate": "its aggregate did not arrive",
    "wrong_part": "its part did not arrive",
    "withhold_report": "withheld the report",
    "withhold_reveal": "aborted the coin toss",
}


@pytest.mark.parametrize("names", BANNED_FOR, ids="+".join)
def test_provable_attacks_get_only_the_attackers_banned(names: tuple[str, ...]) -> None:
    world, result = run_btard(STEPS, one_each(*names))
    assert result.completed
    assert removed(result, "banned", True) == liars_of(world)
    assert len(result.removals) == len(names)
    assert reasons(result) == BANNED_FOR[names]


@pytest.mark.parametrize("name", sorted(EJECTED_FOR))
def test_a_silent_peer_is_ejected(name: str) -> None:
    world, result = run_btard(FEW, attack(name))
    assert result.completed
    assert removed(result, "unseated", True) == liars_of(world)
    assert len(result.removals) == 3
    assert reasons(result) == {EJECTED_FOR[name]}


@pytest.mark.parametrize("name", ["withhold_part", "false_elimination", "equivocate_aggregate"])
def test_unattributable_faults_eject_one_honest_peer_per_attacker(name: str) -> None:
    world, result = run_btard(FEW, attack(name, 2))
    assert result.completed
    assert removed(result, "unseated", True) == liars_of(world)
    assert len(removed(result, "unseated", False)) == 2
    assert removed(result, "banned", False) == set()


def test_lazy_validators_and_voters_go_undetected() -> None:
    _, result = run_btard(STEPS, one_each("lazy_validator", "silent_validator", "withhold_vote"))
    assert result.completed
    assert result.removals == []


@pytest.mark.parametrize("name", ["WideReport", "ShortReport", "ShortAggregate", "LongGradient"])
def test_malformed_values_remove_only_their_senders(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Also arrays of a wrong length, which are refused as a user's mistake before a run can meet them."""
    monkeypatch.setattr("simdfl.simulation.assembly.roles.check_decisions", lambda *arguments: None)
    world, result = run_btard(
        FEW, f"adversaries=[{{name: 'tests.support.hostile:{name}', count: 3, start_step: 1}}]"
    )
    assert {row["peer"] for row in result.removals} == liars_of(world)


def test_a_byzantine_minority_of_votes_bans_no_honest_peer() -> None:
    """Three of seven are one vote short of a majority."""
    world, result = run_btard(
        FEW, UNCHECKED, "peers.count=7", one_each(*["tests.protocols.btard.btard_liars:VoteForAll"] * 3)
    )
    assert {row["peer"] for row in result.removals} == liars_of(world)


# ---- wrong aggregates: V1, V2, V3, and who covers


def test_a_wrong_aggregate_that_nobody_covers_is_found_at_once_and_not_applied() -> None:
    world, result = seen_btard(FEW, UNCHECKED, one_each("tests.protocols.btard.btard_liars:LoneShift"))
    [row] = result.removals
    assert (row["step"], row["peer"], row["reason"]) == (1, *liars_of(world), "CheckAveraging: wrong aggregate")
    _, calm = seen_btard(FEW, UNCHECKED)
    assert abs(result.loss - calm.loss) < 0.05
    assert all(row["court_s"] > 0 for row in result.peers)


def test_check_averaging_costs_traffic_and_bans_an_owner_that_withholds_inputs() -> None:
    _, hidden = run_btard(FEW, UNCHECKED, one_each("tests.protocols.btard.btard_liars:HidingShift"))
    world, opened = seen_btard(FEW, UNCHECKED, one_each("tests.protocols.btard.btard_liars:LoneShift"))
    assert reasons(hidden) == {"did not open the parts"}
    # It sends seven others all parts that it has aggregated: as many as there are parts, so a whole gradient.
    extra_bytes = 4 * 8 * (opened.summary["gradient_bytes"] - hidden.summary["gradient_bytes"])
    assert extra_bytes >= 7 * world.training.sizes.vector_bytes()


def test_colluders_conceal_a_wrong_aggregate_until_one_is_validated() -> None:
    """BTARD's known weakness: the reports of accomplices bring the sums back to zero."""
    _, unseen = run_btard(FEW, UNCHECKED, attack("aggregation_shift", size=5.0, relative="false"))
    _, calm = seen_btard(FEW, UNCHECKED)
    assert unseen.removals == []
    assert unseen.loss > calm.loss + 0.5
    world, seen = run_btard(STEPS, attack("aggregation_shift", size=5.0, relative="false"))
    assert removed(seen, "banned", True) == liars_of(world)
    assert reasons(seen) == {"CheckComputations: false report", "CheckComputations: let a false report pass"}
    assert removed(seen, "banned", False) == set()


def test_v3_detects_a_concealed_aggregate_that_is_far_from_most_inputs() -> None:
    far = (attack("aggregation_shift", size=50.0, relative="false"), "protocol.max_deviation=20")
    world, result = run_btard(FEW, UNCHECKED, *far)
    assert removed(result, "banned", True) == liars_of(world)
    assert {row["step"] for row in result.removals} == {2}
    assert removed(result, "banned", False) == set()


def accusations_of(complaining: list[int]) -> dict[int, Any]:
    return {peer: ((), (), (1,) if peer in complaining else ()) for peer in range(8)}


def test_only_the_complaints_of_most_contributors_count(monkeypatch: pytest.MonkeyPatch) -> None:
    """Validators have no part of their own that an aggregate could be far from."""
    monkeypatch.setattr(Verifier, "parts_off_balance", lambda self, record: [])
    peer: Any = build_small(*SMALL).peers[0]
    record = peer.begin(0, bytes(32), None)
    record.contributors = [0, 1, 2, 3, 4]
    assert peer.verifier.open_cases(record, None, accusations_of([3, 4, 5, 6, 7])) == []
    [case] = peer.verifier.open_cases(record, None, accusations_of([2, 3, 4]))
    assert (case.target, case.accusers) == (1, ())


def test_sums_may_be_off_by_the_tolerance_of_every_contributor() -> None:
    peer: Any = build_small(*SMALL).peers[0]
    record = peer.begin(0, bytes(32), None)
    record.contributors = [2, 5]
    size = -(-peer.job.training.n_parameters // 8)
    allowed = np.zeros((8, 1), dtype=np.int64)
    allowed[3] = peer.job.math.settings.sum_tolerance(size)
    more = allowed + (np.arange(8) == 3)[:, None]
    norms = np.zeros(8, dtype=np.int64)
    for reported, suspects in ((allowed, []), (more, [3])):
        record.reports = {2: Report(tuple(range(8)), allowed, norms), 5: Report(tuple(range(8)), reported, norms)}
        assert peer.verifier.parts_off_balance(record) == suspects
    del record.reports[5]
    assert peer.verifier.parts_off_balance(record) == list(range(8))


def test_without_v1_the_sums_still_show_a_false_report(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Verifier, "false_reports_on_own_part", lambda self, record: [])
    world, result = run_btard(FEW, UNCHECKED, attack("lying_projections", 1))
    assert removed(result, "banned", True) == liars_of(world)
    assert reasons(result) == {"CheckAveraging: false report"}


# ---- the coin toss


def test_every_secret_counts_in_the_toss() -> None:
    secrets = {peer: bytes([peer]) for peer in range(4)}
    others = [toss_result(0, secrets | {peer: b"x"}) for peer in secrets]
    assert len({toss_result(0, secrets), toss_result(1, secrets), *others}) == 6


def test_every_new_toss_costs_the_coalition_a_member() -> None:
    world, result = run_btard(STEPS, attack("bias_beacon"))
    aborted = [row for row in result.removals if row["reason"] == "aborted the coin toss"]
    assert aborted
    assert {row["peer"] for row in result.removals} <= liars_of(world)
    assert len({row["step"] for row in aborted}) == len(aborted)


def test_a_reveal_that_contradicts_its_commitment_gets_the_peer_banned(monkeypatch: pytest.MonkeyPatch) -> None:
    say = BtardPeer.say

    def swap(self: BtardPeer, topic: str, content: Any, *more: Any, **named: Any) -> None:
        is_it = (topic, self.index, self.step) == ("REVEAL", 4, 1)
        say(self, topic, bytes(32) if is_it else content, *more, **named)

    monkeypatch.setattr(BtardPeer, "say", swap)
    _, result = run_btard(FEW)
    assert [(row["peer"], row["step"], row["kind"]) for row in result.removals] == [(4, 1, "banned")]


# ---- agreement


def test_messages_with_a_forged_sender_are_ignored() -> None:
    _, result = run_btard(FEW, one_each("tests.protocols.btard.btard_liars:Forger"))
    assert result.completed
    assert result.removals == []


@pytest.mark.parametrize(
    "content",
    [
        np.zeros(3),
        Report((2**70,), np.zeros((1, 1)), np.zeros(1)),
        Report((0,), np.full((1, 1), np.nan), np.zeros(1)),
    ],
    ids=["an array", "a long number", "no numbers"],
)
def test_malformed_parts_and_reports_stop_nobody(content: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """Attack: with `btard`, send arrays in place of opened parts, or a report with numbers that fit into no
    table. Without the defence, the run stopped with an error.
    """

    def send_nonsense(self: Byzantine, powers: Powers) -> Generator[Any, Any]:
        yield powers.sleep(0.0)
        for topic in ("PART", "VALUE 8", "REPORT 8", "OPENED 8"):
            powers.send(range(8), topic, 1, content, digest=bytes(32), signature=bytes(65), size_bytes=10**4)

    monkeypatch.setattr(Byzantine, "acts_freely", send_nonsense)
    world, result = run_btard(FEW, one_each("tests.protocols.btard.btard_liars:LoneShift"))
    assert result.completed
    assert {row["peer"] for row in result.removals} == liars_of(world)
    assert reasons(result) == {"CheckAveraging: wrong aggregate"}


@pytest.mark.parametrize("delay_s", [COMMIT_S - 0.3, COMMIT_S - 0.16, COMMIT_S + 0.1])
def test_a_message_that_reaches_only_some_in_time_divides_nobody(delay_s: float) -> None:
    """Whatever becomes of a commitment that comes at the deadline, all honest peers say the same of it."""
    late = f"adversaries=[{{name: delayer, count: 1, start_step: 1, params: {{delay_s: {delay_s}}}}}]"
    world, result = run_btard("protocol.steps=2", UNCHECKED, "network.latency_ms=150", late, seed=3)
    assert result.completed
    assert {row["peer"] for row in result.removals} <= liars_of(world)


def test_a_vote_that_no_ballot_wins_is_repeated(monkeypatch: pytest.MonkeyPatch) -> None:
    """Half of the peers vote as if they had not heard peer 3; by the next vote they have."""
    say, repeated = BtardPeer.say, set()

    def vote_at_first_without_3(self: BtardPeer, topic: str, content: Any, *more: Any, **named: Any) -> None:
        if topic == "COMMIT vote 1":
            repeated.add((self.index, self.step))
        if (topic, self.step, self.index % 2) == ("COMMIT vote 0", 1, 0):
            content = (b"all but 3", 3)
        say(self, topic, content, *more, **named)

    monkeypatch.setattr(BtardPeer, "say", vote_at_first_without_3)
    _, result = run_btard(FEW)
    assert result.removals == []
    assert repeated == {(peer, 1) for peer in range(8)}


def test_a_crashed_peer_is_ejected_and_the_others_go_on() -> None:
    _, result = run_btard(FEW, "faults=[{name: crash, count: 2, start_step: 2}]")
    assert result.completed
    assert [(row["step"], row["kind"], row["reason"]) for row in result.removals] == [
        (2, "unseated", "sent no commitment")
    ] * 2


def test_the_run_ends_when_too_few_are_left() -> None:
    _, result = run_btard(FEW, UNCHECKED, attack("withhold_part", 3))
    assert f"fewer than {FEWEST_PEERS} active peers are left" in result.outcome


@pytest.mark.parametrize("seed", range(3))
def test_mixed_coalitions_get_no_honest_peer_removed(seed: int) -> None:
    names = (
        "aggregation_shift",
        "withhold_reveal",
        "false_accusation",
        "equivocate",
        "tests.protocols.btard.btard_liars:LoneShift",
    )
    drawn = [names[(seed + k) % len(names)] for k in range(3)]
    world, result = run_btard("protocol.steps=8", one_each(*drawn), seed=seed)
    assert result.completed
    assert {row["peer"] for row in result.removals} <= liars_of(world)


# ---- what a run leaves behind, and what is refused


def test_removals_reach_the_tables_of_a_run_without_a_chain() -> None:
    world, result = run_btard(FEW, UNCHECKED, attack("lying_norm"))
    standings = {row["peer"]: row["standing"] for row in result.peers}
    assert standings == {peer: "active" if peer in world.honest else "banned" for peer in range(8)}
    assert [row["removed"] for row in result.steps] == [0, 0, 3, 3]
    assert all(row["reporter"] in world.honest and row["slashed_wei"] == "0" for row in result.removals)


def test_a_removal_is_believed_when_an_honest_peer_tells_it_and_counts_once() -> None:
    world = build_small(*SMALL, attack("sign_flip", 2))
    honest, liar = sorted(world.honest), min(liars_of(world))
    for teller in (liar, honest[1], honest[2]):
        world.observer(float(teller), PeerRemoved(4, honest[0], "unseated", "fell silent", -1, teller))
    [row] = world.observer.removals
    assert (row["time_s"], row["step"], row["peer"]) == (honest[1], 4, honest[0])


@pytest.mark.parametrize(
    ("override", "sentence"),
    [
        ("protocol.arithmetic.name=tolerant", "protocol.arithmetic.name: btard compares hashes"),
        ("learning.privacy.data=private", "learning.privacy.data: in btard every peer"),
        ("membership=[{count: 1, leave_step: 3}]", "membership: nobody joins or leaves btard"),
    ],
)
def test_what_btard_does_not_have_is_refused(override: str, sentence: str) -> None:
    with pytest.raises(UserError, match=sentence):
        build_small(*SMALL, override)


# ---- statistics


Toss = Callable[[int, list[int]], bytes]


def play_bans(n: int, liars: frozenset[int], validators: int, first: bytes, toss: Toss) -> dict[int, int]:
    """Return in which step each liar is banned, if all lie in every step: the rule of the game alone."""
    active, checkable, coin = list(range(n)), list[int](), first
    bans: dict[int, int] = {}
    for step in count():
        targets = choose_targets(coin, active, checkable, validators)
        caught = [target for validator, target in targets.items() if target in liars and validator not in liars]
        checkable, coin = [peer for peer in active if peer not in targets], toss(step, active)
        active = [peer for peer in active if peer not in caught]
        bans |= dict.fromkeys(caught, step)
        if not liars & set(active):
            return bans
    raise AssertionError


def test_attackers_are_banned_exactly_when_an_honest_validator_draws_them() -> None:
    world, result = run_btard(STEPS, "protocol.validators=2", "adversaries=[{name: label_flip, count: 3}]")
    job: Any = world.peers[0].job  # type: ignore[attr-defined]

    def toss(step: int, active: list[int]) -> bytes:
        return toss_result(step, {peer: job.rng.key("coin", peer, step, len(active)) for peer in active})

    first = digest("simdfl/btard", world.training.genesis.digest)
    expected = play_bans(8, frozenset(liars_of(world)), 2, first, toss)
    assert {row["peer"]: row["step"] for row in result.removals} == expected


@pytest.mark.parametrize(("validators", "expected"), [(1, 37.0), (2, 18.0)])
def test_mean_steps_to_ban_seven_attackers_among_sixteen_peers(validators: int, expected: float) -> None:
    """The mean is the derived one, plus the step that validation lags behind.

    False-alarm rate 1 % by the normal approximation of the mean over 300 games, if the derived value were
    exact; it is rounded to whole steps.
    """

    def play(game: int) -> int:
        def toss(step: int, active: list[int]) -> bytes:
            return digest("game", game.to_bytes(4, "little"), step.to_bytes(4, "little"))

        return max(play_bans(16, frozenset(range(7)), validators, toss(0, []), toss).values()) + 1

    times = [play(game) for game in range(300)]
    error = float(np.std(times, ddof=1)) / math.sqrt(len(times))
    assert abs(float(np.mean(times)) - (expected + 1.0)) <= 2.576 * error + 0.5


def test_validators_and_targets_are_drawn_evenly() -> None:
    """Each of 8 peers validates in 1/4 of 4,000 draws and is checked in 1/4.

    False-alarm rate below 1 in 10,000: 16 counts, each within 5 standard deviations.
    """
    draws = [choose_targets(digest("test", k.to_bytes(2, "little")), range(8), range(8), 2) for k in range(4000)]
    for drawn in ([*pairs] for pairs in draws), ([*pairs.values()] for pairs in draws):
        counts = np.bincount([peer for peers in drawn for peer in peers], minlength=8)
        assert np.abs(counts - 1000).max() < 5 * math.sqrt(4000 * 0.25 * 0.75)


def test_an_attacker_cannot_overwrite_the_reference_projections() -> None:
    """All peers share them, and a liar could change them for all."""
    world, result = run_btard(FEW, one_each("tests.protocols.btard.btard_liars:Scribbler"))
    assert removed(result, "banned", byzantine=True) == liars_of(world)


def test_a_forged_hash_attribute_of_an_aggregate_is_ignored() -> None:
    """Otherwise, an aggregator could give half of the honest peers other values than the rest, under what seems
    to be the right hash.
    """
    _, result = run_btard(FEW, UNCHECKED, one_each("tests.protocols.btard.btard_liars:TwoFacedOwner"))
    assert "eliminated as a pair" in reasons(result)


@pytest.mark.parametrize("forgery", ["unsigned", "copy", "one more owner", "floats"])
def test_a_forged_report_that_arrives_first_does_not_harm_the_signer(forgery: str) -> None:
    """A forgery with the same hash must not displace the signed report, and one with other columns must not pass
    under its signature.
    """
    world, forged = build_small(*SMALL, FEW), []
    broadcast = world.network.broadcast

    def forge_first(message: Message, first_hops: Any = None) -> None:
        if isinstance(report := message.content, Report) and not forged:
            changes = {
                "unsigned": {"content": None, "signature": b""},
                "copy": {"content": replace(report)},
                "one more owner": {"content": replace(report, owners=(*report.owners, 99))},
                "floats": {"content": replace(report, norms=report.norms.astype(float))},
            }
            forged.append(replace(message, **changes[forgery]))
            for peer in set(range(8)) - {message.sender}:
                world.peers[peer].inbox.deliver(message.topic, message.step, message.sender, forged[0])
        broadcast(message, first_hops)

    world.network.broadcast = forge_first
    result = world.run()
    assert (len(forged), result.completed, result.removals) == (1, True, [])


def test_all_numbers_of_a_report_are_signed_and_sent() -> None:
    report = Report((0, 1), np.zeros((2, 3), dtype=np.int64), np.zeros(2, dtype=np.int64))
    changes = {"owners": (0, 2), "projections": report.projections + 1, "norms": report.norms + 1}
    assert report.root not in [replace(report, **{name: other}).root for name, other in changes.items()]
    assert report.size_bytes == 8 * (2 + 6 + 2)


def test_hashes_alone_do_not_count_as_disclosed_inputs(monkeypatch: pytest.MonkeyPatch) -> None:
    def send_hashes(self: Disputes, record: Any) -> None:
        peer = self._peer
        Powers(peer).send(peer.active, peer.slot("OPENED"), record.step, record.inputs(peer.index))

    monkeypatch.setattr(Disputes, "_disclose_inputs", send_hashes)
    _, result = run_btard(FEW, one_each("tests.protocols.btard.btard_liars:LoneShift"))
    assert reasons(result) == {"did not open the parts"}
