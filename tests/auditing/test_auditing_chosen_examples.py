"""Batch selection: Byzantine peers choose the training samples by keeping valid gradients from being included."""

from __future__ import annotations

from pathlib import Path

import pytest

from simdfl.auditing.report import as_record
from simdfl.auditing.weaknesses import LIMITS
from simdfl.learning.sampling import batch_indices, batch_seed
from simdfl.peers.behaviour import Turn
from simdfl.scenario import load
from simdfl.simulation import build
from tests.support.audited_run import COMMIT_S, audit, build_run, left_open, publish, run_once
from tests.support.small_runs import ONE_VALIDATOR

ALL_ARE_NEEDED = (*ONE_VALIDATOR, "peers.count=6", "contracts.assumed_byzantine=2")
"""Five peers contribute, and a step needs five gradients. So who sends its own to nobody need not even rest."""


@pytest.mark.slow
def test_the_audit_is_inconclusive_if_every_batch_with_one_class_is_skipped(tmp_path: Path) -> None:
    """Two Byzantine peers force a skipped update whenever a batch contains class 8.

    The audit must report `excluded_gradients`.
    """
    world = build(load("quick", [*ALL_ARE_NEEDED, "learning.batch_size=4", "protocol.steps=40"]).scenario)
    labels, history = world.training.engine.dataset.y_train, world.chain.history

    def has_no_eight(turn: Turn, receiver: int) -> bool:
        seeds = [batch_seed(history.randomness[turn.step], turn.step, peer) for peer in turn.contributors]
        return all(8 not in labels[batch_indices(seed, len(labels), 4)] for seed in seeds)

    for liar in world.peers[:2]:
        liar.behaviour.sends_part = has_no_eight
    outcome = audit(publish(tmp_path / "run", world.run()), 2)
    assert outcome.steps
    assert (outcome.verdict, left_open(outcome)) == ("not derived", ["excluded_gradients"])


@pytest.mark.parametrize(("spoiled", "verdict"), [(2, "clean"), (3, "not derived")])
def test_the_audit_is_inconclusive_if_over_a_quarter_of_all_gradients_were_excluded(
    tmp_path: Path, spoiled: int, verdict: str
) -> None:
    """This holds at levels 1 and 2, which recompute gradients. The chain-only audit (level 0) just warns."""
    world = build_run(*ALL_ARE_NEEDED, "protocol.steps=9")
    for liar in world.peers[:2]:
        liar.behaviour.sends_part = lambda turn, receiver: not 1 <= turn.step <= spoiled
    folder = publish(tmp_path / "run", world.run())
    assert [audit(folder, level).verdict for level in (0, 1, 2)] == ["consistent", verdict, verdict]
    record = as_record(audit(folder))
    assert (record["gradients"], record["gradients_unused"]) == (46 - 5 * spoiled, 5 * spoiled)
    assert LIMITS["unused"] in record["limits"]


def test_there_is_no_warning_about_excluded_gradients_if_all_are_included(tmp_path: Path) -> None:
    assert LIMITS["unused"] not in as_record(audit(publish(tmp_path / "run", run_once())))["limits"]


def test_a_gradient_that_was_due_but_never_committed_counts_as_excluded(tmp_path: Path) -> None:
    """Batch selection: an attacker can keep a peer offline until the deadline, so that it never commits."""
    world = build_run(*ALL_ARE_NEEDED, "protocol.steps=4")
    world.peers[0].behaviour.delay_s = lambda turn: (COMMIT_S + 10.0) * (turn.step == 0)
    outcome = audit(publish(tmp_path / "run", world.run()))
    assert world.chain.history.posted[0].keys() == {1, 2, 3, 4, 5}
    assert outcome.unused == 1


@pytest.mark.slow
def test_missing_gradients_count_as_excluded_even_if_their_contributors_are_banned_later(tmp_path: Path) -> None:
    """For 30 steps, only five of 15 gradients arrive. Later bans for withheld secrets must not hide that."""
    job = (*ONE_VALIDATOR, "peers.count=16", "contracts.assumed_byzantine=2", "protocol.steps=44")
    world = build_run(*job, "beacon.scheme=commit_reveal", "beacon.epoch_outputs=50")
    for peer in world.peers:
        peer.behaviour.delay_s = lambda turn: (
            (COMMIT_S + 10.0) * (turn.step < 30 and turn.peer not in turn.contributors[:5])
        )
        peer.behaviour.attests = lambda turn, target, is_right: None if turn.step < 30 else is_right
        peer.behaviour.reveals = lambda turn: turn.peer < 4 or turn.step != 38 + (15 - turn.peer) // 2
    outcome = audit(publish(tmp_path / "run", world.run()), 2)
    assert len(outcome.banned) > 8
    assert outcome.unused > outcome.gradients
    assert "excluded_gradients" in left_open(outcome)


def test_the_gradient_of_a_peer_banned_during_the_step_counts_as_excluded(tmp_path: Path) -> None:
    """Batch selection: a Byzantine peer can provoke its ban after seeing its batch."""
    world = build_run("adversaries=[{name: sign_flip, count: 1}]", "protocol.steps=24")
    outcome, history = audit(publish(tmp_path / "run", world.run())), world.chain.history
    [liar] = history.banned
    last = max(step for step, at_work in history.at_work.items() if liar in at_work)
    assert liar not in history.counted[last]
    assert outcome.unused == 1
