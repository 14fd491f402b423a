"""``protocol.overlap`` in a verified job: rollbacks, replays, absent peers, audits and checkpoints."""

import numpy as np
import pytest

from simdfl.execution.checkpoints import Checkpoints
from simdfl.scenario import loads
from simdfl.simulation import build
from spec import checker as spec
from tests.protocols.common.test_overlap import JOB, computing, run
from tests.support.audited_run import audit_with_head, found, publish
from tests.support.small_runs import PARTITIONED, removed

TOP_K = "learning.compression={name: top_k, params: {chunk: 32, keep: 8}}"
ROUNDS = "learning.local_steps={count: 2, optimiser: adamw}"
DILOCO = ROUNDS, "learning.optimiser={name: momentum, params: {nesterov: true}}"
EIGHT = "peers.count=8", "contracts.assumed_byzantine=2", "beacon.paired=false"
DESIGNS = {
    "whole": (),
    "partitioned": (PARTITIONED,),
    "three bits": ("learning.compression=stochastic",),
    "replayed residuals": (TOP_K, "protocol.replay_steps=4"),
    "replayed moments": (*DILOCO, "protocol.replay_steps=4", PARTITIONED),
    "no grace": ("contracts.grace_percent=0",),
}


def backdoor(step):
    params = "{target: 7, share: 1, value: 8, boost: 1000}"
    return f"adversaries=[{{name: model_replacement, peers: [6, 7], start_step: {step}, params: {params}}}]"


def included_in(world, peer):
    return [step for step, included in world.chain.history.counted.items() if peer in included]


@pytest.mark.slow
@pytest.mark.parametrize("step", [11, 9])
@pytest.mark.parametrize("design", DESIGNS)
def test_a_late_backdoor_is_undone_and_the_audit_is_clean(design, step, tmp_path):
    job = *EIGHT, "learning.dataset=digits", "protocol.steps=12", *DESIGNS[design]
    _, result = run(*job, *computing(10), backdoor(step))
    assert result.completed
    assert (removed(result, "banned", True), removed(result, "banned", False)) == ({6, 7}, set())
    assert result.summary["undone_steps"] > 0
    assert result.summary["invalid_gradients_kept"] == 0
    outcome = audit_with_head(tmp_path / "run", result)
    assert (outcome.verdict, found(outcome)) == ("clean", [])
    assert outcome.undoing.invalid_undone > 0


def run_watching(index, *changes):
    """Return a finished world, and the steps in which a peer began its update only when that was due."""
    world = build(loads(JOB, "x", [*EIGHT, *changes]).scenario)
    peer, from_scratch = world.peers[index], set()
    compute = peer.compute_gradient

    def watched(engine, turn, begun):
        if begun is None:
            from_scratch.add(turn.step)
        return compute(engine, turn, begun)

    peer.compute_gradient = watched
    world.run()
    return world, from_scratch


@pytest.mark.extended
def test_after_a_rollback_a_peer_drops_its_early_update_and_computes_a_whole_one():
    world, from_scratch = run_watching(0, "learning.dataset=digits", *computing(10), backdoor(2))
    after_rollbacks = set(world.chain.history.rollbacks.targets)
    assert after_rollbacks
    assert from_scratch == {0, *after_rollbacks}


@pytest.mark.extended
@pytest.mark.parametrize("gradient_s", [0.1, 100], ids=["before the lock", "after it"])
def test_kept_moments_cost_no_second_computation(gradient_s):
    world, _ = run(*DILOCO, "protocol.replay_steps=3", *computing(gradient_s / 2))
    assert world.training.engine.keeps_moments
    assert [peer.counters.spent_s["gradient"] for peer in world.peers] == pytest.approx([7 * gradient_s] * 6)


@pytest.mark.slow
def test_a_peer_that_needs_a_checkpoint_returns_although_the_links_are_never_idle():
    crash = "faults=[{name: crash, peers: [3], start_step: 5, params: {return_after_s: 2500}}]"
    world, result = run(*EIGHT, *computing(64), "protocol.steps=50", crash)
    assert result.summary["traffic_s"] > 0.8 * result.summary["step_s"]
    assert 10 not in included_in(world, 3)
    assert included_in(world, 3)[-8:] == list(range(42, 50))


@pytest.mark.extended
def test_a_suspended_peer_computes_ahead_for_its_return():
    slow = "faults=[{name: straggler, peers: [3], start_step: 3, stop_step: 4, params: {factor: 4}}]"
    world, from_scratch = run_watching(3, *computing(64), "protocol.steps=9", slow)
    assert 3 in world.chain.history.suspended[5]
    assert included_in(world, 3) == [0, 1, 2, 6, 7, 8]
    assert from_scratch == {0}


@pytest.mark.slow
def test_a_newcomer_passes_its_probation():
    joining = "membership=[{join_step: 2}]", "contracts.probation_steps=2"
    world, _ = run(*EIGHT, *computing(64), "protocol.steps=40", *joining)
    assert [len(world.chain.history.counted[step]) for step in (0, 38, 39)] == [7, 8, 8]


@pytest.mark.slow
@pytest.mark.parametrize(
    "more", [(), (PARTITIONED, *DILOCO), ("learning.optimiser=adam", "learning.compression=int8")]
)
def test_the_independent_checker_derives_the_weights(more, tmp_path):
    covered = "protocol.arithmetic.name=portable", "protocol.rollback_steps=0", "protocol.replay_steps=0"
    _, result = run(*covered, "beacon.paired=false", "protocol.steps=4", *more)
    derived = spec.derive(publish(tmp_path / "run", result))
    assert (derived.valid, derived.unmet) == (4 * 6, 0)
    assert np.array_equal(derived.weights, result.params)


@pytest.mark.extended
def test_the_due_checks_go_before_the_next_update():
    world = build(loads(JOB, "x", [*computing(10), "protocol.checks=2", "protocol.steps=4"]).scenario)
    peer, passes = world.peers[0], []
    submit = peer.processor.submit

    def watched(work, duration_s):
        if duration_s > 9:
            passes.append("own" if work == "gradient" else "check")
        return submit(work, duration_s)

    peer.processor.submit = watched
    world.run()
    assert passes == ["own", "own", *["check", "check", "own"] * 2, *["check"] * 4]


@pytest.mark.extended
def test_the_other_exchange_is_said_to_save_only_what_the_device_leaves():
    whole, partitioned = (
        run(*computing(30), "protocol.checks=2", *more)[1].summary for more in ((), [PARTITIONED])
    )
    saved_s = whole["step_s"] - partitioned["step_s"]
    assert whole["faster_exchange"] == {"name": "partitioned", "saves_s": pytest.approx(saved_s, rel=0.1)}


@pytest.mark.extended
def test_a_job_in_which_it_cannot_act_does_not_declare_it():
    world = build(loads(JOB, "x", ["protocol.validators=1"]).scenario)
    assert world.manifest["configuration"]["protocol"]["overlap"] is False
    assert not world.training.overlaps


@pytest.mark.extended
@pytest.mark.parametrize(
    "job", [("protocol.name=all_reduce",), (*EIGHT, TOP_K, backdoor(3))], ids=["plain", "undone"]
)
def test_a_resumed_run_has_the_same_steps(job, tmp_path):
    scenario = loads(JOB, "x", ["learning.dataset=digits", *job]).scenario
    results = []
    for resumes in (False, True):
        store = Checkpoints(tmp_path, 1, resumes).open("main", scenario)
        results.append(build(scenario, None, store).run())
        store.close()
    assert results[0].steps == results[1].steps == build(scenario).run().steps
