"""What summaries, plots and sweeps show of rollbacks."""

import pytest

import simdfl
from simdfl.results.report.sweep_axes import curves_of
from simdfl.results.text.run_sentences import rollback_sentence

JOB = {
    "name": "undo",
    "protocol": {"verification": "sampled", "steps": 12, "validators": 4, "rollback_steps": 9},
    "peers": {"count": 10},
    "contracts": {"assumed_byzantine": 2},
    "beacon": {"group": "ideal"},
    "learning": {"model": {"name": "logistic"}, "evaluate_every": 11},
    "adversaries": [{"name": "sign_flip", "count": 2, "start_step": 1}],
}

pytestmark = pytest.mark.extended


def test_summary_and_plot_show_the_undone_steps():
    run = simdfl.simulate(JOB)
    last = int(run.steps.dropna(subset="rolled_back_to")["step"].max())
    assert f"{last + 1} of the 12" in rollback_sentence(run._tables)
    [shade] = run.plot("accuracy").patches
    assert (shade.get_x(), shade.get_width()) == (0, last + 1)


def test_a_rollback_of_one_seed_puts_no_spike_into_the_mean_curve():
    sweep = simdfl.vary(JOB, {"protocol.validators": [4]}, seeds=3, workers=1)
    assert sweep.steps.dropna(subset="accuracy")["step"].nunique() > 2
    assert set(curves_of(sweep._tables, "accuracy")["step"]) == {0, 11}


def test_seeds_that_repeat_different_numbers_of_steps_end_in_their_mean():
    job = JOB | {"protocol": JOB["protocol"] | {"spare_steps": 30}}
    sweep = simdfl.vary(job, {"protocol.validators": [4]}, seeds=3, workers=1)
    runs, curve = sweep.runs[sweep.runs["run"] == "main"], curves_of(sweep._tables, "accuracy")
    assert runs["steps"].nunique() > 1
    assert curve["mean"].iloc[-1] == pytest.approx(100 * runs["accuracy"].mean())
    assert (curve["step"].iloc[:-1] < runs["steps"].min() - 1).all()
