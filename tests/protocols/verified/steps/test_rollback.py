"""Jobs with ``protocol.rollback_steps``: a conviction leaves weights that only valid gradients have made."""

from dataclasses import replace
from functools import cache

import pytest

from simdfl.errors import UserError
from simdfl.network import Message, Traffic
from simdfl.results.metrics.overhead import Target, reached
from simdfl.scenario import loads
from simdfl.scenario.contract_terms import rollback_steps
from tests.support.audited_run import audit_with_head
from tests.support.draws import always_check
from tests.support.plain_job import plain_weights
from tests.support.small_runs import (
    NO_ROLLBACKS,
    PARTITIONED,
    ROLLING_BACK,
    SAMPLED,
    SMALL,
    UNCHECKED,
    build_small,
    events,
    run_small,
    weights_agree,
)

ATTACK = "adversaries=[{name: sign_flip, peers: [9], start_step: 19, params: {scale: 5}}]"
JOB = (*ROLLING_BACK, "protocol.steps=32", ATTACK)
TOP_K = "learning.compression={name: top_k, params: {chunk: 64, keep: 8}}"
run_once = cache(run_small)
"""With this file's draws."""


@pytest.fixture(autouse=True)
def attackers_are_validated(monkeypatch):
    always_check(monkeypatch, {8, 9})


@pytest.mark.parametrize("more", [(), (PARTITIONED,), ("contracts.absence=pause",), ("network.knowledge=local",)])
def test_after_a_rollback_the_weights_match_a_numpy_reference_that_skips_the_undone_steps(more, tmp_path):
    """The attack begins in step 19, so with `rollback_steps=9` the ban undoes all steps from 9 on.

    The summary and the audit must report those steps, and find no harm left in the weights.
    """
    world, result = run_once(*JOB, *more)
    [ban] = result.removals
    surviving = [*range(9), *range(ban["step"] + 1, 32)]
    assert result.params == pytest.approx(plain_weights(world, surviving), abs=1e-5)
    assert (result.summary["undone_steps"], result.summary["harm_remains"]) == (32 - len(surviving), None)
    assert weights_agree(world, result)
    outcome = audit_with_head(tmp_path / "run", result)
    assert (outcome.verdict, outcome.effect, outcome.undoing.undone) == ("clean", 0, [[9, ban["step"]]])


def test_a_rollback_resets_error_feedback_residuals(tmp_path):
    """The first update after it builds on no earlier residual, the next one does again, and the audit passes."""
    rounds = "learning.local_steps={count: 2, optimiser: {name: sgd, learning_rate: 0.1}}"
    world, result = run_small(*JOB, TOP_K, rounds, "contracts.assumed_byzantine=1")
    [step] = world.chain.history.rollbacks.targets
    peer = world.peers[world.chain.history.counted[step][0]]
    assert peer.history.residual_step(step, peer.index) is None
    assert peer.history.residual_step(step + 1, peer.index) == step
    assert audit_with_head(tmp_path / "run", result).verdict == "clean"


def test_withholding_evidence_in_a_dispute_causes_one_rollback_although_nobody_is_banned():
    """The dispute is adjourned, and the peers return to the initial weights."""
    hiding = "adversaries=[{name: refuse_to_show, peers: [9], start_step: 2}]"
    world, result = run_small(*ROLLING_BACK, hiding, "learning.privacy.data=private", "protocol.steps=60")
    assert events(world, "Adjourned")
    assert not events(world, "Banned")
    assert list(world.chain.history.rollbacks.targets.values()) == [0]
    assert weights_agree(world, result)


def test_enabling_rollbacks_changes_neither_step_times_nor_weights_of_a_job_without_attackers():
    runs = (run_small(SAMPLED, "protocol.steps=20", *key)[1] for key in ((), ("protocol.rollback_steps=9",)))
    without, with_key = ([(row["finished_s"], row["state"]) for row in run.steps] for run in runs)
    assert without == with_key


def test_a_target_loss_no_longer_counts_as_reached_once_a_rollback_undoes_the_steps_that_reached_it():
    _, result = run_once(*JOB)
    [rollback] = [row for row in result.steps if row["rolled_back_to"] is not None]
    target = Target("loss", result.steps[16]["loss"])
    assert reached(result.steps[:17], target) is not None
    assert reached(result.steps[: rollback["step"] + 1], target) is None


@pytest.mark.parametrize("exchange", ["whole", "partitioned"])
def test_a_peer_that_was_offline_during_a_rollback_syncs_its_state_and_takes_part_in_the_next_rollback(exchange):
    """State sync must bring it both saved rollback checkpoints beside the current state, since the second
    rollback restores one that it has missed.
    """
    attacks = ATTACK[:-1] + ", {name: sign_flip, peers: [8], start_step: 36}]"
    world = build_small(
        *JOB, attacks, "protocol.steps=48", "contracts.absence=pause", f"protocol.exchange={exchange}"
    )
    sizes = []
    world.peers[0].inbox.on_taken = lambda topic, size_bytes: sizes.append((topic, size_bytes))
    world.observer.step_begins = lambda step: world.network.set_down(
        0, 5 <= max(world.observer.steps, default=0) < 30
    )
    result = world.run()
    first, second = world.chain.history.rollbacks.targets
    assert first < 30 < second
    assert weights_agree(world, result)
    assert world.peers[0].state.digest == world.chain.history.states[48]
    assert 0 in world.chain.history.at_work[second]
    assert dict(sizes)["STATE"] == pytest.approx(3 * 2 * 4 * 650, rel=0.02)  # three states with momentum


def test_state_sync_is_accepted_only_if_the_current_state_and_both_rollback_checkpoints_match_the_chain():
    """A response is rejected if it replaces any of the three, omits the checkpoints, or claims a false digest."""
    world, _ = run_once(*ROLLING_BACK, "protocol.steps=20")
    peer = world.peers[0]
    record = peer.records[19]
    states = record.state, record.saved[9], record.saved[18]
    peer.inbox.asked[1, "STATE", 19, 1] = 1
    message = Message("STATE", 19, 1, states, 100, Traffic.GRADIENT)
    assert peer.inbox.admits("STATE", 19, 1, message)
    other = peer.records[17].state
    forged = [(*states[:at], other, *states[at + 1 :]) for at in range(3)]
    for content in (*forged, states[0], (*states[:2], replace(other, digest=states[2].digest))):
        assert not peer.inbox.admits("STATE", 19, 1, replace(message, content=content))


def test_rollback_steps_auto_is_the_fewest_steps_in_which_an_attacker_is_caught_with_over_99_percent():
    """The attacker contributes in 11 of 13 steps, is sampled with probability 2/11, and 9 of its 12 possible
    validators are honest. That gives 38 steps.
    """
    world = build_small(
        SAMPLED, "protocol.rollback_steps=auto", "peers.count=13", "contracts.assumed_byzantine=4"
    )
    escape = 1 - 11 / 13 * 2 / 11 * 9 / 12
    assert escape**38 < 0.01 < escape**37
    assert world.job.terms.rollback_steps == 38


def test_auto_counts_the_checkers():
    """Among 100 peers of which 90 collude, one checker misses a gradient in 89 of 99 cases. K is at least 9."""
    job = ("protocol.rollback_steps=auto", "protocol.validators=0", "peers.count=100", "contracts={}")
    settings = loads(SMALL, "small", (*job, "protocol.checks=1")).scenario
    assert rollback_steps(settings, [100], 90) == 44
    assert (89 / 99) ** 44 < 0.01 < (89 / 99) ** 43
    assert rollback_steps(settings, [100], 30) == 9


def test_rollback_steps_within_the_dispute_window_of_eight_steps_is_refused():
    with pytest.raises(UserError, match=r"protocol\.rollback_steps"):
        build_small(SAMPLED, "protocol.rollback_steps=8")


def test_rollback_steps_is_refused_where_nobody_is_convicted():
    with pytest.raises(UserError, match=r"protocol\.rollback_steps: nobody is convicted"):
        build_small("protocol.rollback_steps=auto", *UNCHECKED)


@pytest.mark.parametrize(
    ("protocol", "settings"), [("verified", (NO_ROLLBACKS,)), ("btard", ("protocol.validators=3",))]
)
def test_without_rollbacks_the_summary_reports_that_a_convicted_attacker_has_affected_the_final_weights(
    protocol, settings
):
    _, result = run_small(f"protocol.name={protocol}", *settings, ATTACK.replace("19", "0"), "protocol.steps=12")
    assert (result.summary["undone_steps"], result.summary["harm_remains"]) == (None, "final")


def test_rollback_steps_auto_uses_the_number_of_validators_that_the_contracts_actually_sample():
    """With 7 of 16 peers Byzantine there is only one, which checks a given attacker with probability 1/16.

    Catching that attacker with 99 % then takes 121 steps.
    """
    settings = build_small(SAMPLED, "protocol.rollback_steps=auto").scenario
    escape = 1 - 1 / 16 * 9 / 15
    assert escape**121 < 0.01 < escape**120
    assert rollback_steps(settings, [16], 7) == 121


@pytest.mark.parametrize("value", ["-1", "9.5", "true", "often"])
def test_a_negative_or_non_integer_rollback_steps_is_refused_with_an_error_that_mentions_auto(value):
    with pytest.raises(UserError, match=r"protocol\.rollback_steps: .*auto"):
        build_small(f"protocol.rollback_steps={value}")


def test_a_job_too_short_for_any_rollback_checkpoint_to_become_final_gets_a_notice():
    """With `rollback_steps=9`, a job of 8 steps gets the notice, and one of 20 steps does not."""
    for steps, is_short in ((8, True), (20, False)):
        world, _ = run_once(*ROLLING_BACK, f"protocol.steps={steps}")
        assert any("settled" in notice for notice in world.notices) == is_short


def test_rollback_steps_auto_halves_the_detection_rate_if_validators_recompute_half_of_the_local_steps():
    """Catching an attacker with 99 % then takes 78 steps."""
    halves = "learning.local_steps={count: 2, stretches: 2}", "protocol.arithmetic.name=tolerant"
    settings = build_small("protocol.rollback_steps=auto", *halves).scenario
    escape = 1 - 2 / 13 * 9 / 12 / 2
    assert escape**78 < 0.01 < escape**77
    assert rollback_steps(settings, [13], 4) == 78


def test_weights_restored_by_a_rollback_are_evaluated_even_if_no_evaluation_is_scheduled_for_that_step():
    _, result = run_small(*JOB, "learning.evaluate_every=16")
    [rollback] = [row for row in result.steps if row["rolled_back_to"] is not None]
    assert [row["step"] for row in result.steps if row["loss"] is not None] == [0, 16, rollback["step"], 31]
