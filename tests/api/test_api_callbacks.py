"""The callback for each evaluation."""

from __future__ import annotations

from pathlib import Path

import pytest

import simdfl

SMALL = {"protocol.steps": 6, "learning.model.name": "logistic", "learning.evaluate_every": 2}
CRASH = {"faults": [{"name": "crash", "count": 1, "start_step": 1}]}


@pytest.fixture(autouse=True)
def in_this_process(monkeypatch):
    monkeypatch.setattr(simdfl, "SETTINGS_HOLD", True)


@pytest.mark.parametrize("protocol", ["verified", "gossip_sgd", "async_gossip"])
def test_it_sees_the_evaluated_rows_and_changes_nothing(protocol):
    changes, seen = SMALL | CRASH | {"protocol.name": protocol}, []
    run = simdfl.simulate("quick", changes, on_evaluation=lambda row: seen.append(row) or len(seen))
    evaluated = run.steps.dropna(subset=["accuracy"])
    assert [row.step for row in seen] == [0, 2, 4, 5]
    assert [row.accuracy for row in seen] == evaluated["accuracy"].tolist()
    assert run.digest == simdfl.simulate("quick", changes).digest


@pytest.mark.parametrize("protocol", ["verified", "btard", "parameter_server", "gossip_sgd"])
def test_true_stops_the_run_which_is_then_another_one(protocol, tmp_path):
    changes = SMALL | {"protocol.name": protocol}
    run = simdfl.simulate("quick", changes, on_evaluation=lambda row: row.step >= 2)
    assert run.outcome.startswith("stopped")
    assert run.steps.dropna(subset=["accuracy"])["step"].tolist() == [0, 2]
    run.save(tmp_path / "run")
    with pytest.raises(simdfl.UserError, match="another run"):
        simdfl.simulate("quick", changes).save(tmp_path / "run")


def refuse(row):
    raise KeyError(row.step)


def test_what_it_raises_reaches_the_caller():
    with pytest.raises(KeyError):
        simdfl.simulate("quick", SMALL, on_evaluation=refuse)


@pytest.mark.slow
def test_it_runs_here_while_workers_compute_and_leaves_baselines_alone():
    changes, seen = SMALL | {"baselines": {"twin": {"protocol.name": "all_reduce"}}}, []
    run = simdfl.simulate("quick", changes, on_evaluation=lambda row: seen.append(row.step) or row.step == 2)
    assert (seen, len(run.steps), run.baselines["twin"].outcome) == ([0, 2], 3, "completed")
    with pytest.raises(KeyError):
        simdfl.simulate("quick", changes, on_evaluation=refuse)


@pytest.mark.extended
def test_the_example_with_optuna_prunes_some_trials():
    pytest.importorskip("optuna")
    page, known = (Path(__file__).parents[2] / "docs" / "run" / "sweeps.md").read_text(encoding="utf-8"), {}
    for cell in page.split("```{code-cell}")[1:]:
        exec(cell.partition("```")[0], known)
    assert known["run"].outcome.startswith("stopped")
    assert {trial.state.name for trial in known["study"].trials} == {"COMPLETE", "PRUNED"}
