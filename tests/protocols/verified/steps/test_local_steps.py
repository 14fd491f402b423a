"""The verified protocol with rounds of local steps, compression and error feedback.

In tolerant arithmetic a validator repeats one segment (*stretch*), between two checkpoints (*places*).
"""

from contextlib import suppress
from dataclasses import replace

import numpy as np
import pytest

from contracts_model import Phase
from contracts_model.formats import read_mask, remainder_hash
from simdfl.crypto.hashing import digest
from simdfl.errors import UserError
from simdfl.learning.owed import Batches
from simdfl.learning.sampling import batch_indices, batch_seed
from simdfl.network import Message, Traffic
from simdfl.peers.behaviour import Byzantine
from simdfl.protocols.verified.disputes.evidence import Evidence
from simdfl.protocols.verified.disputes.stretches import Place, drawn_stretch, walk
from simdfl.protocols.verified.job import Gradient, LeftOut, StepRecord
from simdfl.protocols.verified.peer import SeenPhase
from tests.support.draws import always_check, always_validate
from tests.support.small_runs import (
    PENALISING,
    SAMPLED,
    SOON,
    UNCHECKED,
    attack,
    build_small,
    events,
    finish,
    liars_of,
    playing,
    removed,
    run_small,
    sidelined,
    weights_agree,
)

ROUNDS = (
    "protocol.steps=20",
    "learning.local_steps={count: 5, optimiser: {name: momentum, learning_rate: 0.05}}",
    "learning.optimiser={name: sgd, learning_rate: 1}",
)
TOP_K = "learning.compression={name: top_k, params: {chunk: 64, keep: 4}}"


def liars(*names):
    """One liar of each kind."""
    groups = ", ".join(f"{{name: {name}, count: 1, start_step: 2}}" for name in names)
    return f"adversaries=[{groups}]"


@pytest.mark.parametrize("compression", ["learning.compression.name=int8", TOP_K])
def test_honest_peers_agree_and_learn_with_compressed_rounds_of_local_steps(compression):
    world, result = run_small(*ROUNDS, compression)
    assert weights_agree(world, result)
    assert not result.removals
    assert result.steps[-1]["accuracy"] > 0.8


@pytest.mark.slow
@pytest.mark.parametrize(
    ("names", "steps"),
    [
        (("fewer_steps", "layer_backdoor", "false_remainder"), 16),
        (("copy_gradient", "delayed_gradient", "refuse_to_show"), 26),
    ],
)
def test_attackers_on_rounds_of_local_steps_are_removed_and_nobody_else(names, steps):
    world, result = run_small(*ROUNDS, f"protocol.steps={steps}", TOP_K, liars(*names))
    assert {row["peer"] for row in result.removals} == set(range(10)) - world.honest
    assert weights_agree(world, result)


def test_a_challenged_peer_votes_in_its_own_dispute_from_received_evidence(monkeypatch):
    """It may lack its own residuals, as when an attacker runs two copies of itself, and must not crash then."""
    left_out_before, own_cases = Evidence.left_out_before, []

    def without_own_notes(evidence, step, whom):
        with monkeypatch.context() as patch:
            if whom == evidence._peer.index:
                own_cases.append(step)
                patch.setattr(evidence._peer, "left_out", {})
            return left_out_before(evidence, step, whom)

    monkeypatch.setattr(Evidence, "left_out_before", without_own_notes)
    _, result = run_small(SAMPLED, *ROUNDS, "protocol.steps=6", TOP_K, liars("false_accusation"))
    assert own_cases
    assert [row["byzantine"] for row in result.removals] == [True]


SLOW_UPLINKS = (
    "network.uplink_mbps=20",
    "network.downlink_mbps=1000",
    "learning.nominal_parameters=100000000",
)


def test_validators_wait_for_evidence_as_long_as_a_slow_uplink_needs():
    """Otherwise, honest peers would be suspended and lose their rewards."""
    world, _ = run_small(SAMPLED, *ROUNDS, TOP_K, *SLOW_UPLINKS, "protocol.steps=6")
    assert events(world, "Attested")
    assert not sidelined(world)


def test_validators_do_not_miss_their_deadline_while_evidence_is_withheld(monkeypatch):
    """They must report it as unavailable in time, since repeatedly missed deadlines lead to ejection."""
    hides = (attack("refuse_to_show", 2), "protocol.validators=4", "contracts.assumed_byzantine=2")
    shortest = ("contracts.commit_s=584", "network.host=ideal")
    world = build_small(SAMPLED, *ROUNDS, TOP_K, *SLOW_UPLINKS, *hides, *shortest, "protocol.steps=8")
    always_check(monkeypatch, liars_of(world))
    finish(world)
    rests = [fields for fields in events(world, "Rests") if world.honest.intersection(read_mask(fields["peers"]))]
    assert {fields["reason"] for fields in rests} == {"a gradient was not shown"}


def test_a_validator_stops_waiting_for_evidence_while_it_still_has_time_to_recompute():
    peer = build_small(SAMPLED, *ROUNDS, TOP_K, *SLOW_UPLINKS, "learning.nominal_flops=10_000_000_000").peers[0]
    peer.phase = SeenPhase(Phase.COMMIT, 1, float(peer.job.terms.commit_s))
    assert peer.checks._waits_until_s() + peer.gradient_s(peer.job.training.engine) <= peer.latest_s()


def test_a_peer_keeps_its_last_residual_through_a_long_suspension():
    peer = build_small(SAMPLED, *ROUNDS, TOP_K).peers[0]
    for step in (1, 2):
        peer.history.roots[step][peer.index], peer.history.at_work[step] = bytes(32), [peer.index]
        peer.left_out[step] = LeftOut(b"", ())
    peer.keep(StepRecord(3 * peer.job.terms.window, peer.state, bytes(32), Batches(0, bytes(32)), []))
    assert set(peer.left_out) == {2}


@pytest.mark.slow
def test_canaries_convict_lazy_validators_under_error_feedback_too(monkeypatch):
    lazy = attack("lazy_validator", 3)
    world = build_small(SAMPLED, *ROUNDS, "protocol.steps=17", TOP_K, "protocol.canary_permille=500", lazy)
    always_validate(monkeypatch, liars_of(world))
    result = finish(world)
    assert removed(result, "banned", byzantine=True)
    assert not removed(result, "banned", byzantine=False)


@pytest.mark.parametrize(
    "needed",
    [
        (*ROUNDS, TOP_K),
        ("protocol.canary_permille=1000",),
        ("protocol.canary_permille=1000", "beacon.scheme=commit_reveal"),
    ],
    ids=["what an update left out", "the lot of a planted error", "the same where secrets are only hashed"],
)
def test_a_peer_that_is_offline_when_its_evidence_is_needed_is_ejected_but_keeps_its_stake(needed, monkeypatch):
    away = "faults=[{name: crash, peers: [0], start_step: 3, params: {return_after_s: 400}}]"
    job = ("protocol.steps=24", "protocol.validators=4", "contracts.assumed_byzantine=2")
    always_check(monkeypatch, {0})
    world, result = run_small(SAMPLED, *needed, *job, away)
    [adjourned] = events(world, "Adjourned")
    assert adjourned["case"] in {closed["case"] for closed in events(world, "Closed")}
    assert {row["kind"] for row in result.removals} == {"unseated"}
    paid_back = {withdrawn["peer"]: withdrawn["amount"] for withdrawn in events(world, "Withdrawn")}
    assert len(paid_back) == 10
    assert min(paid_back.values()) >= world.job.terms.deposit_wei


@pytest.mark.slow
def test_false_error_feedback_residuals_in_a_single_round_raise_the_final_loss_by_over_2_percent():
    def loss(*overrides):
        return run_small(*ROUNDS, TOP_K, *UNCHECKED, *overrides)[1].steps[-1]["loss"]

    once = "adversaries=[{name: false_remainder, count: 3, start_step: 3, stop_step: 4}]"
    assert loss(once) > 1.02 * loss()


def test_hashing_a_residual_is_charged_to_its_contributor_and_its_validator():
    def work_s(feedback):
        """Return the work that goes into an update, made or made again, and a device."""
        world, _ = run_small(
            SAMPLED,
            *("protocol.steps=4", "learning.nominal_parameters=100_000_000", "network.bandwidth=unlimited"),
            *("learning.nominal_flops=1", "contracts.commit_s=900", "contracts.reveal_s=900"),
            f"learning.compression={{name: top_k, error_feedback: {feedback}}}",
        )
        spent_s = sum(peer.counters.spent_s["hash"] + peer.counters.spent_s["validation"] for peer in world.peers)
        return spent_s / sum(peer.counters.gradients_computed for peer in world.peers), world.peers[0].device

    (with_it_s, device), (without_s, _) = work_s(0.9), work_s(0)
    assert with_it_s - without_s == pytest.approx(device.hash_s(100_000_000) / device.cores, rel=0.01)


@pytest.mark.slow
def test_hashing_is_charged_for_every_checkpoint_of_a_round():
    def hashing_s(stretches):
        """Return the time for all hashes of a peer, and its device."""
        world, _ = run_small(
            *("protocol.steps=4", "learning.nominal_parameters=100_000_000", "network.bandwidth=unlimited"),
            *("learning.nominal_flops=1", "contracts.commit_s=900", "contracts.reveal_s=900"),
            *("protocol.arithmetic.name=tolerant", by_stretches(stretches), "protocol.validators=0"),
        )
        return world.peers[0].counters.spent_s["hash"], world.peers[0].device

    (six_s, device), (three_s, _) = hashing_s(6), hashing_s(3)
    assert six_s - three_s == pytest.approx(4 * 3 * device.hash_s(400_000_000) / device.cores, rel=0.01)


def test_messages_are_hashed_in_parallel_with_one_per_core():
    peer = build_small("peers.device=laptop_cpu", "learning.nominal_parameters=1_000_000").peers[0]
    one_s = peer.device.hash_s(4_000_000)
    assert [peer.durations.hashing_s(messages) for messages in (1, 4, 5)] == pytest.approx(
        [one_s, one_s, 2 * one_s]
    )


def test_each_peer_is_charged_for_hashing_all_gradients():
    def hashing_s(parameters):
        """Return the time for the hashes of one step, without that for signatures."""
        world, _ = run_small("protocol.steps=1", f"learning.nominal_parameters={parameters}")
        return world.peers[0].counters.spent_s["hash"], world.peers[0]

    (large_s, peer), (small_s, _) = hashing_s(1_000_000), hashing_s(1)
    assert large_s - small_s == pytest.approx(
        peer.durations.hashing_s(1) + peer.durations.hashing_s(10), rel=0.01
    )


def test_each_peer_is_charged_for_dealing_and_for_verifying_all_transcripts_of_an_epoch():
    world, _ = run_small(
        PENALISING, "protocol.steps=4", "beacon.epoch_outputs=5"
    )  # four outputs fit into one sharing
    peer = world.peers[0]
    scheme, threshold = peer.job.scheme, peer.job.terms.threshold(10)
    each = scheme.deal_exponentiations(10, threshold) + 10 * scheme.verify_exponentiations(10, threshold)
    proof_of_possession = 2
    exponentiations = peer.counters.spent_s["beacon"] / peer.device.group_exp_s
    assert exponentiations == pytest.approx(proof_of_possession + 2 * each)


def test_validation_time_grows_with_the_number_of_local_steps():
    def validation_s(*overrides):
        world, _ = run_small("protocol.steps=4", "peers.device=raspberry_pi", *overrides)
        spent_s = sum(peer.counters.spent_s["validation"] for peer in world.peers)
        return spent_s / sum(peer.counters.validations for peer in world.peers)

    single = validation_s()
    assert validation_s("learning.local_steps.count=40") > 20 * single


@pytest.mark.parametrize("protocol", ["btard", "all_reduce", "parameter_server", "gossip_sgd", "async_gossip"])
def test_other_protocols_learn_with_local_steps_and_send_fewer_bytes_with_compression(protocol):
    def run(compression):
        _, result = run_small(
            f"protocol.name={protocol}", *ROUNDS, "protocol.steps=6", "learning.compression=" + compression
        )
        return result.steps[-1]["accuracy"], result.traffic[0]["sent_bytes"]

    (accuracy, whole), (_, packed) = run("{name: none}"), run("{name: int8, params: {chunk: 65}}")
    assert accuracy > 0.5
    # Aggregates of BTARD travel whole, as its checks compare their hashes.
    assert 0.2 < packed / whole < (0.75 if protocol == "btard" else 0.4)


def test_the_btard_protocol_refuses_compression_with_error_feedback():
    with pytest.raises(UserError, match="error_feedback"):
        run_small("protocol.name=btard", *ROUNDS, TOP_K)


TOLERANT = ("protocol.arithmetic={name: tolerant, relative_error: 0.0001}", "protocol.steps=10", TOP_K)


def by_stretches(count):
    optimiser = "{name: momentum, learning_rate: 0.05}"
    return f"learning.local_steps={{count: 6, stretches: {count}, optimiser: {optimiser}}}"


@pytest.mark.slow
def test_validation_of_one_segment_accepts_honest_rounds_and_detects_every_canary():
    world, result = run_small(*ROUNDS, *TOLERANT, by_stretches(3), "protocol.canary_permille=200")
    assert not result.removals
    assert weights_agree(world, result)
    assert world.job is not None
    for step, _, suspect, agreed in world.job.validation_results:
        assert agreed == (step not in world.peers[suspect].planted)
    validations = sum(peer.counters.validations for peer in world.peers)  # judges are not counted
    assert len(world.job.validation_results) == validations


@pytest.mark.slow
@pytest.mark.parametrize(("stretches", "steps"), [(1, 14), (3, 18)])
def test_attackers_on_local_steps_are_banned_in_tolerant_arithmetic(stretches, steps, monkeypatch):
    """With three segments a validator repeats only one, so detection takes more steps."""
    both = liars("fewer_steps", "false_remainder")
    job = (*ROUNDS, *TOLERANT, *SOON, f"protocol.steps={steps}", by_stretches(stretches))
    world = build_small(*job, both)
    always_check(monkeypatch, liars_of(world))
    result = finish(world)
    assert len(removed(result, "banned", byzantine=True)) == 2
    assert not removed(result, "banned", byzantine=False)


@pytest.mark.slow
def test_canaries_convict_lazy_validators_of_local_steps_in_tolerant_arithmetic(monkeypatch):
    lazy = attack("lazy_validator", 3)
    more = ("protocol.validators=3", "protocol.steps=14", "protocol.canary_permille=500")
    world = build_small(*ROUNDS, *TOLERANT, by_stretches(1), lazy, *more)
    always_validate(monkeypatch, liars_of(world))
    result = finish(world)
    assert removed(result, "banned", byzantine=True)
    assert not removed(result, "banned", byzantine=False)


def test_segments_of_local_steps_are_refused_in_exact_arithmetic():
    with pytest.raises(UserError, match="stretches"):
        run_small(*ROUNDS, by_stretches(2))


def test_the_initial_weights_still_yield_gradients_after_300_checkpoints_have_passed_through_the_cache():
    training = build_small(*ROUNDS).training
    for place in range(300):
        training.engine.put(training.genesis.params + np.float32(1 + place))
    training.announce(training.genesis, Batches(0, bytes(32)), [0])
    assert training.gradient(training.genesis, batch_seed(bytes(32), 0, 0)).any()


def test_every_segment_of_local_steps_resets_the_optimisers_moments():
    """With one step per segment, momentum must therefore equal plain SGD."""

    def places(optimiser):
        steps = f"learning.local_steps={{count: 3, stretches: 3, optimiser: {{name: {optimiser}}}}}"
        job = build_small(*ROUNDS, *TOLERANT, steps).job
        seed = batch_seed(bytes(32), 0, 0)
        return [place.moved for place in walk(job.training, job.arithmetic, job.training.genesis, seed, 0)]

    assert np.array_equal(places("momentum"), places("sgd"))


def unreadable(gradient, left_out):
    """Bytes that stand for no finite numbers."""
    return b"\xff" * len(gradient.content), b"\xff" * len(left_out), gradient.bound[1:]


def too_short(gradient, left_out):
    """A message and a remainder that lack some bytes."""
    return gradient.content[:-3], left_out[:7], gradient.bound[1:]


def without_places(gradient, left_out):
    """A root that binds nothing but the message and what it leaves out."""
    return gradient.content, left_out, ()


@pytest.mark.parametrize(
    ("spoil", "is_tolerant", "is_taken"),
    [
        (unreadable, False, True),
        (unreadable, True, True),
        (too_short, False, False),
        (without_places, True, False),
    ],
)
def test_malformed_updates_and_residuals_harm_no_honest_peer(spoil, is_tolerant, is_taken, monkeypatch):
    """The attacker commits to them and discloses them on request. Those of a wrong length must be rejected."""
    more = (*TOLERANT, by_stretches(3)) if is_tolerant else (TOP_K,)
    checks = ("protocol.steps=10", "protocol.validators=4", "contracts.assumed_byzantine=2")
    idle = "adversaries=[{name: withhold_vote, peers: [4], start_step: 99}]"  # its lie is below
    always_check(monkeypatch, {4})
    world = build_small(SAMPLED, *ROUNDS, *more, *checks, idle)
    liar, run = world.peers[4], world.job.terms.run
    honest, spoiled = liar.choice.gradient, []

    def choose(record):
        gradient = honest(record)
        if record.step > 2 and not spoiled:
            spoiled.append(record.step)
            content, left_out, more = spoil(gradient, liar.left_out[record.step].content)
            gradient = Gradient(content, (remainder_hash(left_out), *more))
            liar.left_out[record.step] = LeftOut(left_out, gradient.path(run, record.step, 4))
        return gradient

    liar.choice.gradient = choose
    result = world.run()
    assert result.completed
    assert weights_agree(world, result)
    assert {row["peer"] for row in result.removals} <= {4}
    assert np.abs(result.params).max() < 10
    [step] = spoiled
    shown = Message("SHOWN LEFT OUT", step + 1, 4, liar.left_out[step], 8, Traffic.CONTROL)
    world.peers[0].history.may_ask = lambda asker, whom, step: True
    assert world.peers[0].inbox.admits(shown.topic, step + 1, 4, shown) == is_taken
    assert (4 in world.peers[0].inbox.peek("GRADIENT", step)) == is_taken


def test_a_validator_gets_the_private_samples_of_the_segment_that_it_repeats():
    private = ("protocol.arithmetic.name=tolerant", "learning.privacy.data=private", "protocol.steps=6")
    world, result = run_small(*ROUNDS, *private, by_stretches(3))
    assert not result.removals
    training, history, drawn = world.job.training, world.peers[0].history, set()
    for draw in (draw for draws in history.draws.values() for draw in draws):
        shown = world.peers[draw.validator].inbox.peek("SHOWN BATCH", draw.step)[draw.suspect].content
        number = drawn_stretch(history.randomness[draw.step + 1], draw.suspect, 3)
        seed = batch_seed(history.randomness[draw.step], draw.step, draw.suspect)
        places = batch_indices(
            digest("stretch", seed, number.to_bytes(4, "little")) if number else seed,
            len(training.shards.indices[draw.suspect]),
            training.engine.records,
        )
        assert training.shards.is_right(draw.suspect, history.shard_roots[draw.suspect], places, shown)
        drawn.add(number)
    assert drawn == {0, 1, 2}


def test_disclosed_checkpoints_are_rejected_unless_they_match_the_commitment():
    world, _ = run_small(*ROUNDS, "protocol.arithmetic.name=tolerant", "protocol.steps=6", by_stretches(3))
    history, refused = world.peers[0].history, set()
    history.may_ask = history.was_drawn  # as in the step of each validator
    for draw in (draw for draws in history.draws.values() for draw in draws):
        validator = world.peers[draw.validator]
        message = validator.inbox.peek("SHOWN STRETCH", draw.step)[draw.suspect]
        assert validator.inbox.admits(message.topic, draw.step, draw.suspect, message)
        for place in ("start", "end", "last"):
            true = getattr(message.content, place).moved
            for moved in (-true, *(true + np.float32(wrong) for wrong in (0.5, np.nan, 3e38))):
                other = replace(message, content=replace(message.content, **{place: Place(moved)}))
                assert not validator.inbox.admits(other.topic, draw.step, draw.suspect, other)
                refused.add((drawn_stretch(history.randomness[draw.step + 1], draw.suspect, 3), place))
    assert len(refused) == 9


class Vandal(Byzantine):
    """Write into the updates of others that one is shown."""

    def craft(self, turn):
        """Send the right one."""
        own = turn.own_gradient().copy()
        for peer in set(turn.contributors) - self.coalition.members:
            with suppress(ValueError):
                turn.gradient_of(peer)[:] = 1.0
        return own


@pytest.mark.slow
def test_an_attacker_cannot_overwrite_honest_updates_in_shared_memory():
    """The honest peer would send the changed array, and be slashed."""
    _, result = run_small(*ROUNDS, "protocol.arithmetic.name=tolerant", by_stretches(3), playing(Vandal, 2))
    assert not removed(result, "banned", byzantine=False)


def test_all_peers_have_committed_to_their_private_data_when_the_first_step_begins():
    """With the beacon `ideal` it begins when the last peer registers."""
    world, result = run_small("learning.privacy.data=private", "beacon.scheme=ideal", "protocol.steps=2")
    assert len(events(world, "Committed")) == 10 + 8 + 8
    assert not result.removals


def test_a_checkpoint_is_a_copy_that_its_source_array_cannot_change():
    """Otherwise, an attacker could corrupt it for the validator, and restore it for the voters."""
    kept = np.zeros(3, np.float32)
    place = Place(kept.view())
    kept[:] = 1.0
    assert not place.moved.any()


def test_only_its_validator_accepts_a_gradient_of_an_old_step():
    """It needs that gradient in tolerant arithmetic.

    If all peers accepted it, attackers could saturate their links.
    """
    world, _ = run_small(*ROUNDS, *TOLERANT, "protocol.steps=3")
    validator, suspect, step = world.peers[0].history.draws[3][0]
    for peer in world.peers:
        peer.records.clear()  # as if it had not been there
    assert [peer.index for peer in world.peers if peer.exchange._is_expected(step, suspect, 1)] == [validator]
