"""The best accuracy and the mean of the last evaluations count only steps that survive."""

import pytest

import simdfl
from simdfl.results.metrics.run_metrics import accuracy_over_steps


@pytest.mark.parametrize(
    ("accuracies", "rollbacks", "best", "last"),
    [
        ([0.1, None, 0.9, 0.2, 0.3, 0.4, 0.5], {}, 0.9, 2.3 / 5),
        ([0.2, 0.9, 0.2, 0.4], {2: 1}, 0.4, 0.3),
        ([0.9, 0.1, 0.8, 0.1, 0.5], {1: 0, 3: 0}, 0.5, 0.5),
        ([None, 0.9, 0.3], {2: 1}, 0.3, 0.3),
        ([None], {}, None, None),
    ],
)
def test_undone_evaluations_do_not_count(accuracies, rollbacks, best, last):
    steps = [
        {"step": step, "accuracy": value, "rolled_back_to": rollbacks.get(step)}
        for step, value in enumerate(accuracies)
    ]
    assert accuracy_over_steps(steps) == pytest.approx({"best_accuracy": best, "last5_accuracy": last})


@pytest.mark.extended
def test_a_sweep_has_them_as_pandas_computes_them():
    job = {"protocol": {"name": "all_reduce", "steps": 8}, "learning": {"model": "logistic", "evaluate_every": 1}}
    attack = {"adversaries": [{"name": "sign_flip", "count": 1, "start_step": 5}]}
    study = simdfl.vary(job | attack, {"peers.count": [4, 6]}, seeds=1)
    curves = study.steps.groupby("point")["accuracy"]
    assert list(study.runs["best_accuracy"]) == list(curves.max())
    assert list(study.runs["last5_accuracy"]) == pytest.approx([curve.tail(5).mean() for _, curve in curves])
    assert (study.runs["best_accuracy"] > study.runs["accuracy"]).all()
