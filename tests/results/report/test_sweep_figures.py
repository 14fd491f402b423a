"""A sweep's figures and tables agree with each other, stay within what is possible, and go into a paper."""

import json
import re
from dataclasses import replace
from decimal import Decimal
from itertools import pairwise

import numpy as np
import pandas as pd
import pytest
from matplotlib import pyplot as plt
from matplotlib.collections import LineCollection
from matplotlib.figure import Figure

from simdfl.errors import UserError
from simdfl.results.metrics.columns import FIGURES, TABLES
from simdfl.results.metrics.measures import PARTS
from simdfl.results.report import sweep_pictures as pictures
from simdfl.results.study import Study
from simdfl.results.sweeps.point_labels import short_names
from simdfl.results.sweeps.sweep_tables import collect_sweep
from simdfl.results.text.sweep_sheets import points_sheet, report_sheets, rounded_with_total
from simdfl.scenario.from_python import plan_given
from tests.results.made_up_sweeps import picture_of, sweep_of

RULE, ATTACK, COUNT = KEYS = ["protocol.rule.name", "adversaries.0.name", "adversaries.0.count"]


@pytest.fixture(autouse=True)
def _close_figures():
    yield
    plt.close("all")


def new_axes():
    return Figure().subplots()


def marks(axes):
    return [mark.get_segments()[0][0, 0] for mark in axes.findobj(LineCollection)]


@pytest.fixture
def study():
    points = {
        ("krum", "alie", 1): {"accuracy": [0.8, 0.82], "loss": [1.0, 1.0]},
        ("krum", "ipm", 1): {"accuracy": [0.6, 0.62], "loss": [2.0, 2.0]},
        ("krum", "alie", 2): {"accuracy": [0.3, 0.9], "outcome": ["completed", "aborted"]},
        ("krum", "ipm", 2): {"accuracy": [0.5, 0.52]},
        ("$a_b$", "alie", 1): {"accuracy": [0.7, 0.72]},
        ("$a_b$", "ipm", 1): {"accuracy": [0.9, 0.9], "outcome": ["aborted"] * 2},
    }
    return Study(sweep_of(KEYS, points))


def test_the_overhead_chart_ends_where_its_table_does():
    parts = dict(zip(PARTS["overhead_step_s"], ([0.604, 9.0], [1.004, 9.0], [1.004, 9.0], [-0.68, 9.0])))
    figures = parts | {"overhead_step_s": [1.932, 36.0], "outcome": ["completed", "aborted"]}
    tables = sweep_of(["peers.count"], {(4,): figures})
    [axes] = pictures.overhead_picture(tables).figure.axes
    assert axes.lines[0].get_xdata() == pytest.approx([1.932])
    assert (axes.patches[-1].get_x(), axes.patches[-1].get_width()) == pytest.approx((0.0, -0.68))
    [sheet] = [sheet for sheet in report_sheets(tables) if sheet.name == "overhead"]
    total, *cells = map(Decimal, sheet.rows[0][1:])
    assert total == sum(cells) == Decimal("1.93")


def test_rounded_parts_add_up():
    rng = np.random.default_rng(1)
    for parts in rng.normal(size=(200, 4)) * 10.0 ** rng.integers(-3, 6, (200, 1)):
        total, *cells = (Decimal(text.replace(",", "")) for text in rounded_with_total(list(parts)))
        assert total == sum(cells)
        assert [float(cell) for cell in cells] == pytest.approx(parts, abs=0.011 * abs(parts).sum())


def test_intervals_stay_within_what_is_possible_but_are_stored_whole():
    figures = {"accuracy": [0.1, 0.6], "byzantine": [2, 2], "byzantine_removed": [1, 2], "step_s": [1.0, 3.0]}
    tables = sweep_of(["peers.count"], {(4,): figures, (5,): figures})
    assert points_sheet(tables).rows[0][1:] == ("35 [0, 100]", "1.5 [0, 2]", "2 [0, 14.7]")
    assert (
        min(bar[0, 1] for bar in Study(tables).plot("step_s", ax=new_axes()).collections[0].get_segments()) == 0
    )
    assert Study(tables).points["accuracy_high"].min() > 1.0


def test_no_chart_is_empty():
    failed = sweep_of(
        ["k"], {(k,): {"accuracy": [0.5], "byzantine": [1], "outcome": ["aborted"]} for k in (1, 2, 3)}
    )
    assert pictures.sweep_pictures(failed) == []


def test_names_tell_values_apart_by_what_differs():
    rules = [{"name": "nnm", "then": {"name": "krum", "params": {"f": f}}} for f in (1, 2)]
    assert short_names(map(json.dumps, rules)) == ["nnm + krum (f 1)", "nnm + krum (f 2)"]
    values = ["x" * 40 + "a", "x" * 40 + "b", "[]", "{}", 1_000_000, 1_000_001, "a\nb", "a b"]
    assert len(set(short_names(values))) == len(values)


def test_a_key_with_a_gap_keeps_all_its_points():
    tables = sweep_of(["protocol.clip_radius"], {(None,): {"accuracy": [0.2]}, (1.0,): {"accuracy": [0.9]}})
    assert picture_of(tables, "accuracy").data["value"].tolist() == [20, 90]


def test_robustness_has_panels_only_where_somebody_attacks_or_is_removed():
    calm = {"byzantine": [0], "byzantine_removed": [0], "honest_banned": [0], "honest_unseated": [0]}
    assert pictures.sweep_pictures(sweep_of(["k"], {(1,): calm, (2,): calm})) == []
    attacked = calm | {"byzantine": [4], "byzantine_removed": [3]}
    [picture] = pictures.sweep_pictures(sweep_of(["k"], {(1,): calm, (2,): attacked}))
    assert picture.data["value"].dropna().tolist() == [75.0]


def test_accuracy_over_time_marks_the_end_of_the_last_step_before_the_attack():
    attack = [{"name": "sign_flip", "count": 1, "start_step": 2}]
    plan = plan_given("quick", {"name": "timed", "grid": {"adversaries": [[], attack]}, "seeds": 1})
    blank = dict.fromkeys(TABLES["steps"])
    steps = [blank | {"step": step, "finished_s": 10.0 * (step + 1), "accuracy": 0.5} for step in range(4)]
    result = {"outcome": "completed", "reason": "", "protocol": "verified", "figures": dict.fromkeys(FIGURES)}
    tables = collect_sweep(plan, {run.key: result | {"steps": steps} for run in plan.runs})
    axes = Study(tables).plot(over="time", ax=new_axes())
    assert [list(curve.get_xdata()) for curve in axes.lines] == [[10, 20, 30, 40]] * 2
    assert marks(axes) == [20]
    older = replace(tables, runs=pd.DataFrame(tables.runs.to_dict("list")))
    assert marks(Study(older).plot(over="step", ax=new_axes())) == []


def test_the_worst_case_is_the_worst_mean_and_a_failure_is_worse(study):
    worst = study.worst_case(ATTACK)
    assert worst[ATTACK].tolist() == ["ipm", "alie", "ipm"]
    assert worst["accuracy"].tolist() == pytest.approx([0.61, 0.3, np.nan], nan_ok=True)
    assert study.worst_case(ATTACK, "loss")["loss"][0] == 2.0
    assert study.worst_case([ATTACK, COUNT])[RULE].tolist() == ["krum", "$a_b$"]


def test_the_worst_case_takes_zipped_keys_along():
    tables = sweep_of(["up", "down"], {(1, 10): {"accuracy": [0.4]}, (2, 20): {"accuracy": [0.3]}})
    assert Study(tables).worst_case("down")["up"].tolist() == [2]


def test_a_heat_map_has_each_number_in_its_cell(study):
    axes = study.heatmap(x=COUNT, worst_over=ATTACK, ax=new_axes())
    cells = {text.get_position(): text.get_text() for text in axes.texts}
    assert cells == {(0.5, 0.5): "61", (1.5, 0.5): "30*", (0.5, 1.5): "failed"}
    names = [(text.get_text(), text.get_parse_math()) for text in axes.get_yticklabels()]
    assert names == [("krum", False), ("$a_b$", False)]
    assert (axes.get_xlabel(), axes.get_ylabel()) == ("Byzantine peers", "aggregator")


def test_latex_prints_users_text(study):
    text = study.to_latex("accuracy", worst_over=ATTACK, caption=r"5 % \input{x} & more", label="tab:a")
    assert r"\input" not in text
    assert not re.search(r"(?<!\\)[%_]", text)
    rows = [line.split(" & ") for line in text.splitlines() if line.endswith(r"\\")]
    assert [row[:2] for row in rows[1:]] == [["krum", "ipm"], ["krum", "alie"], [r"\$a\_b\$", "ipm"]]
    assert rows[1][-1] == r"61.0 $\pm$ 12.7 \\"
    assert study.to_latex().startswith(r"\begin{tabular}{llrrrr}")


def test_a_pdf_is_a_column_wide_without_bitmap_fonts(study, tmp_path):
    raw = study.save_pdf(tmp_path / "a.pdf", kind="heatmap", worst_over=ATTACK).read_bytes()
    assert b"/MediaBox [ 0 0 234 172.8 ]" in raw
    assert b"/Type3" not in raw


@pytest.mark.parametrize(
    "call",
    [
        lambda study: study.worst_case("attack"),
        lambda study: study.worst_case(ATTACK, "acuracy"),
        lambda study: study.heatmap(x=ATTACK, worst_over=ATTACK),
        lambda study: study.heatmap(worst_over=KEYS),
        lambda study: study.heatmap(run="nobody"),
        lambda study: study.plot(over="time"),
        lambda study: study.to_latex(label="}"),
        lambda study: study.save_pdf("a.png"),
        lambda study: study.save_pdf("a.pdf", kind="pie"),
        lambda study: study.save_pdf("a.pdf", size=3),
    ],
)
def test_mistakes_are_refused_in_a_sentence(study, call):
    with pytest.raises(UserError):
        call(study)


def test_a_name_has_one_place_in_all_panels():
    points = {(x, y): {"accuracy": [0.5]} for x, y in ("ap", "bp", "bq", "cq")}
    upper, lower = Study(sweep_of(["x", "y"], points)).plot(over="x", row="y").figure.axes
    assert [list(axes.containers[0][0].get_xdata()) for axes in (upper, lower)] == [[0, 1], [1, 2]]
    assert [text.get_text() for text in lower.get_xticklabels()] == ["a", "b", "c"]


def test_report_and_plot_put_the_condition_that_matters_across_and_protocols_on_lines():
    keys = ["protocol.name", "network.latency_ms", "network.uplink_mbps"]
    points = {
        (name, ms, mbps): {"step_s": [ms + 900 / mbps] * 2}
        for name in "PQ"
        for ms in (1, 2, 3, 4)
        for mbps in (10, 100)
    }
    tables = sweep_of(keys, points)
    for figure in (picture_of(tables, "step_s").figure, Study(tables).plot("step_s").figure):
        assert figure.axes[-1].get_xlabel() == "uplink, Mbit/s"
        assert [text.get_text() for text in figure.legends[0].texts] == ["P", "Q"]
        assert len(figure.axes) == 4


def test_an_axis_without_room_is_drawn_at_its_worst():
    points = {(x, y): {"accuracy": [0.9 - x / 20 - 0.1 * (y == 5)] * 2} for x in range(10) for y in range(9)}
    drawn = picture_of(sweep_of(["x", "y"], points), "accuracy").data.drop_duplicates("x")
    assert drawn["value"].tolist() == pytest.approx([80 - 5 * x for x in range(10)])


@pytest.mark.parametrize("values", [(0, 0.001, 0.01, 0.05), (100, 101, 500), (-5, 0, 0.1, 90)])
def test_the_ticks_of_close_values_do_not_overlap(values):
    tables = sweep_of(["k"], {(value,): {"step_s": [1.0]} for value in values})
    for axes in (Study(tables).plot("step_s", ax=new_axes()), picture_of(tables, "step_s").narrow.figure.axes[0]):
        axes.figure.draw_without_rendering()
        boxes = [name.get_window_extent() for name in axes.get_xticklabels()]
        assert len(boxes) >= (4 if values[0] == 0 else 2)
        assert not any(left.overlaps(right) for left, right in pairwise(boxes))


def test_too_many_aggregators_for_lines_run_along_the_axis():
    points = {(f"rule{k}", attack): {"accuracy": [len(attack) / 10]} for k in range(9) for attack in ("a", "bb")}
    drawn = picture_of(sweep_of([RULE, ATTACK], points), "accuracy").data
    assert (drawn["x"].nunique(), drawn["line"].nunique()) == (9, 2)
