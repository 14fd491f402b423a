"""The audit of jobs with exact rollbacks. A patched rule stands for a forger that holds all keys."""

import numpy as np
import pytest

import simdfl
from contracts_model import Finding
from simdfl.chain.rollback import ExactRollbacks
from simdfl.cli import main
from simdfl.protocols.verified.disputes.court import Court
from tests.protocols.verified.disputes.test_checkers import striking
from tests.support.audited_run import audit, audit_with_head, found, publish, show_state
from tests.support.small_runs import calm_run, events, run_small

LAST_STEP = ("protocol.steps=12", striking(11))


@pytest.mark.parametrize(
    ("attack", "vote"),
    [
        (striking(3), Finding.NOT_GUILTY),
        ("adversaries=[{name: false_attestation, peers: [9], start_step: 3, stop_step: 4}]", Finding.GUILTY),
    ],
)
def test_a_wrong_tally_is_a_violation_even_without_a_verdict(attack, vote, monkeypatch, tmp_path):
    """Four of ten peers vote against the truth, and the others abstain."""
    with monkeypatch.context() as patch:
        patch.setattr(Court, "_vote", lambda court, case, finding: vote if court._peer.index < 4 else None)
        world, result = run_small(attack)
    assert events(world, "Tallied")
    assert not world.chain.history.banned
    assert "wrong_tally" in found(audit_with_head(tmp_path / "run", result, 1, steps=1))


def test_a_tally_that_the_peers_ignore_is_a_violation(monkeypatch, tmp_path):
    with monkeypatch.context() as patch:
        patch.setattr(ExactRollbacks, "_is_included", lambda *_: False)
        _, result = run_small(striking(3))
    assert "missing_rollback" in found(audit(publish(tmp_path / "run", result)))


def test_the_last_confirmed_weights_are_not_the_result_if_a_later_tally_rejects_them(tmp_path):
    _, result = calm_run(*LAST_STEP)
    folder = publish(tmp_path / "run", result)
    assert np.array_equal(np.load(folder / "model.npy"), result.params)
    assert simdfl.audit(folder, 2).verdict == simdfl.audit(folder, 2, settled=True).verdict == "clean"
    show_state(folder, 12)
    assert found(audit(folder)) == ["final_weights"]


def test_the_export_has_the_result_and_does_not_point_to_the_settled_weights(tmp_path, capfd):
    pytest.importorskip("safetensors")
    folder = publish(tmp_path / "run", calm_run(*LAST_STEP)[1])
    assert main(["export", "--level", "0", str(folder), str(tmp_path / "model")]) == 0
    assert "--settled" not in capfd.readouterr().out
    assert audit(folder, 2, model=tmp_path / "model").verdict == "clean"
