"""The audit and the export of jobs with rollbacks. A patched rule stands for a forger that holds all keys."""

from functools import cache

import numpy as np
import pytest

import simdfl
from simdfl.chain.rollback import Rollbacks
from simdfl.cli import main
from tests.support.audited_run import Forger, audit, found, publish
from tests.support.draws import always_check, search
from tests.support.plain_job import plain_weights
from tests.support.small_runs import ROLLING_BACK, attack, build_small, calm_run, finish, liars_of, run_small

JOB = (*ROLLING_BACK, "protocol.steps=20")


@cache
def cheating_in(*steps):
    """Return a run whose one attacker cheats in these steps, of which only the last is sampled."""

    def fitting_peers(seed):
        history = calm_run(*JOB, seed=seed)[0].chain.history
        sampled = [{draw.suspect for draw in history.draws[step + 1]} for step in steps]
        unseen = [set(history.counted[step]) - seen for step, seen in zip(steps[:-1], sampled)]
        return seed, sampled[-1].intersection(*unseen)

    seed, peers = search(fitting_peers, lambda case: case[1])
    peer = min(peers)
    schedule = f"start_step: {steps[0]}, period: {steps[-1] - steps[0] or 99}"
    return run_small(*JOB, f"adversaries=[{{name: sign_flip, peers: [{peer}], {schedule}}}]", seed=seed)


def test_a_chain_only_audit_detects_an_omitted_rollback_after_a_conviction(monkeypatch, tmp_path):
    with monkeypatch.context() as patch:
        patch.setattr(Rollbacks, "_has_contributed", lambda *_: False)
        world = build_small(*ROLLING_BACK, attack("sign_flip", 2))
        always_check(monkeypatch, liars_of(world))
        result = finish(world)
    assert "missing_rollback" in found(audit(publish(tmp_path / "run", result)))


def test_a_rollback_without_a_conviction_is_a_violation(monkeypatch, tmp_path):
    with monkeypatch.context() as patch:
        patch.setattr(Rollbacks, "_has_contributed", lambda rule, peers, first, until: until == 4)
        _, result = run_small(*ROLLING_BACK)
    assert found(audit(publish(tmp_path / "run", result), 1, steps=1)) == ["wrong_state"]


def test_tampering_with_rollback_steps_or_the_settled_weights_is_a_violation(tmp_path):
    """The settled weights are the checkpoint to which a rollback returns."""
    folder = publish(tmp_path / "run", calm_run(*JOB, seed=1)[1])
    assert audit(folder).verdict == "consistent"
    forger = Forger(folder, tmp_path / "copy")
    forger.json_of(
        "manifest.json", lambda manifest: manifest["configuration"]["protocol"].update(rollback_steps=0)
    )
    assert audit(forger.folder).verdict == "violation"
    np.save(folder / "settled.npy", np.load(folder / "model.npy"))
    assert found(audit(folder)) == ["final_weights"]


def test_after_a_conviction_in_the_closing_step_only_the_settled_weights_are_clean(tmp_path):
    """The conviction is too late for a rollback, so the final weights contain the invalid gradient.

    The settled weights are the checkpoint to which a rollback returns.
    """
    world, result = cheating_in(19)
    assert (result.summary["undone_steps"], result.summary["harm_remains"]) == (0, "final")
    folder = publish(tmp_path / "run", result)
    final = audit(folder, 2)
    assert (final.verdict, final.undoing.is_late, final.undoing.settled_step) == ("derived with lies", True, 9)
    assert simdfl.audit(folder, 2, settled=True).verdict == "clean"
    assert np.load(folder / "settled.npy") == pytest.approx(plain_weights(world, range(9)), abs=1e-5)


def test_the_export_offers_the_settled_weights_and_the_audit_tells_them_apart(tmp_path, capfd):
    """The settled weights are the checkpoint to which a rollback returns."""
    pytest.importorskip("safetensors")
    folder = publish(tmp_path / "run", cheating_in(19)[1])
    assert main(["export", "--level", "0", str(folder), str(tmp_path / "final")]) == 0
    assert "--settled" in capfd.readouterr().out.splitlines()[0]
    assert "--settled" in (tmp_path / "final/README.md").read_text("utf-8").partition("## ")[0]
    assert main(["export", "--level", "0", str(folder), str(tmp_path / "settled"), "--settled"]) == 0
    assert "--settled" not in capfd.readouterr().out
    assert not found(audit(folder, model=tmp_path / "settled", settled=True))
    assert "exported_model" in found(audit(folder, model=tmp_path / "settled"))


def test_an_invalid_gradient_older_than_the_rollback_checkpoint_remains_and_is_reported(tmp_path):
    _, result = cheating_in(4, 18)
    assert (result.summary["undone_steps"], result.summary["harm_remains"]) == (11, "settled")
    outcome = audit(publish(tmp_path / "run", result), 2)
    assert (outcome.verdict, [lie.step for lie in outcome.wrong]) == ("derived with lies", [4])
    assert (outcome.undoing.invalid_undone, outcome.undoing.invalid_settled) == (1, 1)


def test_a_chain_only_audit_counts_a_banned_peers_gradients_before_the_rollback_as_unchecked(tmp_path):
    """They remain in the weights, so the report recommends the full audit, which recomputes them."""
    world, result = cheating_in(4, 18)
    [ban] = result.removals
    undoing = audit(publish(tmp_path / "run", result)).undoing
    assert undoing.unchecked == sum(ban["peer"] in world.chain.history.counted[step] for step in range(9)) > 0
    assert any("--level 2" in sentence for sentence in undoing.sentences())
