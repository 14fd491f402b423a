"""A setting that never reaches the target, or diverges, is never shown as a cheap one."""

import math
from dataclasses import replace

import pandas as pd

from simdfl.results.metrics.run_overhead import lead_sentence
from simdfl.results.report import sweep_pictures as pictures
from simdfl.results.study import Study
from simdfl.results.text.sweep_findings import answers
from tests.results.made_up_sweeps import answer_on, picture_of, sweep_of

RULE, ATTACK = KEYS = ["protocol.rule.name", "adversaries.0.name"]
RATIO = "time_to_target_ratio"


def seeds(*ratios, loss=1.0):
    same = {"accuracy": 0.5, "loss": loss, "step_ratio": 1.0, "target_loss": 1.5, "target_accuracy": math.nan}
    reached = [float(not math.isnan(ratio)) for ratio in ratios]
    return {RATIO: ratios, "target_reached": reached} | {name: [one] * len(ratios) for name, one in same.items()}


POINTS = {
    ("mean", "alie"): seeds(1.0, 1.2),
    ("mean", "ipm"): seeds(1.0, math.nan, loss=math.inf),
    ("krum", "alie"): seeds(2.0, 2.0),
    ("krum", "ipm"): seeds(3.0, 3.0, loss=1.2),
}


def test_an_unreached_target_and_a_diverged_loss_are_the_worst_case():
    study = Study(sweep_of(KEYS, POINTS))
    for column, of_krum in ((RATIO, 3.0), ("loss", 1.2)):
        worst = study.worst_case(ATTACK, column)
        assert list(worst[ATTACK]) == ["ipm", "ipm"]
        assert list(worst[column].fillna(0)) == [0, of_krum]


def test_the_opening_figure_has_the_cost_to_the_target_and_marks_who_misses_it():
    tables = sweep_of(KEYS, POINTS)
    overhead = answers(tables)[-1]
    assert overhead.column == RATIO
    assert overhead.table[1][1][1] == "unclear*"
    assert "1 of 4 settings" in overhead.remarks[-1]
    [axes] = picture_of(tables, RATIO).figure.axes
    crosses = [line.get_xdata().round().tolist() for line in axes.lines if line.get_marker() == "x"]
    assert crosses == [[1], []]


def test_settings_that_miss_are_named_by_the_key_that_explains_them():
    points = {
        (rule, attack): seeds(2.0 if rule == "krum" else math.nan)
        for rule in ("mean", "median", "krum")
        for attack in ("alie", "ipm")
    }
    rows = answer_on(sweep_of(KEYS, points), "complete").sheet.rows
    assert [(row[0], row[-1]) for row in rows] == [("mean", "every setting"), ("median", "every setting")]


def test_a_figure_of_one_protocol_is_not_told_as_that_of_all():
    points = {("mean",): seeds(math.nan), ("krum",): seeds(2.0)}
    assert "krum" in answers(sweep_of([RULE], points))[-1].sentence


def test_every_arm_of_the_base_has_a_curve():
    keys = ["condition", "variants.training", "variants.attack"]
    tables = sweep_of(keys, {("base", one, two): {"accuracy": [0.5]} for one in "abcd" for two in "xyz"})
    steps = pd.concat(tables.runs.assign(step=step, finished_s=1.0 + step) for step in (0, 1))
    drawn = pictures.time_picture(replace(tables, steps=steps))
    assert sum(len(axes.lines) for axes in drawn.figure.axes) == 12


def test_huge_ratios_of_a_tiny_model_are_explained():
    overhead = {"twin": "plain", "twin_outcome": "completed", "fees_eth": 0.0}
    overhead |= {"step_ratio": 16.0, "work_ratio": 4000.0, "bytes_ratio": 3.0}
    for gradient_s, is_explained in ((1e-6, True), (2.0, False)):
        about = {"outcome": "completed", "figures": {"gradient_work_s": gradient_s, "step_s": 4.0}}
        assert ("nominal_parameters" in lead_sentence(overhead, about, None)) == is_explained


def test_of_too_many_curves_the_best_and_the_worst_are_drawn():
    tables = sweep_of(["k"], {(k,): {"accuracy": [(k + 5) % 20 / 20]} for k in range(20)})
    picture = pictures.bands_picture(replace(tables, steps=tables.runs.assign(step=0, finished_s=1.0)))
    ends = [line.get_ydata()[-1] for line in picture.figure.axes[0].lines]
    assert (len(ends), min(ends), max(ends)) == (8, 0, 95)
