"""Figures and tables for a paper show every setting once, in the place that their arguments give it."""

import re
from dataclasses import replace
from itertools import product

import pandas as pd
import pytest
from matplotlib import pyplot as plt
from matplotlib.figure import Figure

from simdfl.errors import UserError
from simdfl.results.report.sweep_pictures import bands_picture
from simdfl.results.study import Study
from simdfl.results.sweeps.facets import selected
from simdfl.results.sweeps.sweep_tables import ATTACK_STARTS
from tests.results.made_up_sweeps import picture_of, sweep_of

ATTACK, RULE, COUNT = KEYS = ["adversaries.0.name", "protocol.rule", "adversaries.0.count"]
SETTINGS = list(product(["ipm", "$a_$"], ["mean", "median", "krum"], [0, 2, 4]))
PERCENT = {setting: 30 + place for place, setting in enumerate(SETTINGS)}


@pytest.fixture
def tables():
    points = {at: {"accuracy": [(mean - 1) / 100, (mean + 1) / 100]} for at, mean in PERCENT.items()}
    tables = sweep_of(KEYS, points)
    yield replace(tables, steps=pd.concat(tables.runs.assign(step=at, finished_s=at + 1.0) for at in (0, 5)))
    plt.close("all")


@pytest.fixture
def study(tables):
    return Study(tables)


def ends(axes):
    return [round(line.get_ydata()[-1]) for line in axes.lines]


def cells(latex):
    return [line[:-3].split(" & ") for line in latex.splitlines() if line.endswith(r"\\")]


@pytest.mark.extended
def test_many_curves_get_panels_and_one_legend_of_the_defences(study, tables):
    for figure in (study.plot(over="step").figure, bands_picture(tables).figure):
        [legend] = figure.legends
        rules = [text.get_text() for text in legend.texts]
        assert (legend.get_title().get_text(), rules) == ("aggregator", ["mean", "median", "krum"])
        assert len(figure.axes) == 6
        for axes in figure.axes:
            attack, count = (line.split()[-1] for line in axes.get_title().splitlines())
            assert ends(axes) == [PERCENT[attack, rule, int(count)] for rule in rules]


@pytest.mark.extended
def test_given_axes_hold_all_curves(study):
    assert ends(study.plot(over="time", ax=Figure().subplots())) == list(PERCENT.values())


def test_the_axis_takes_the_key_that_is_left(study):
    figure = study.plot(hue=ATTACK, row=RULE, where={RULE: ["mean", "krum"]}).figure
    assert [axes.get_subplotspec().get_geometry()[:3] for axes in figure.axes] == [(2, 1, 0), (2, 1, 1)]
    line = figure.axes[1].containers[0][0]
    assert line.get_xydata().round().tolist() == [[count, PERCENT["ipm", "krum", count]] for count in (0, 2, 4)]


def test_a_line_keeps_its_look_in_a_panel_that_lacks_another(tables):
    tables.runs.loc[tables.runs["point"] == 0, "outcome"] = "aborted"
    first, second = Study(tables).plot(over="step", col=ATTACK, where={COUNT: 0}).figure.axes
    looks = [{(line.get_label(), line.get_color()) for line in axes.lines} for axes in (first, second)]
    assert looks[0] < looks[1]


@pytest.mark.extended
@pytest.mark.parametrize("options", [{}, {"hue": KEYS}])
def test_a_legend_stays_on_the_page_and_leaves_room(study, tmp_path, monkeypatch, options):
    figures = []
    monkeypatch.setattr(Figure, "savefig", lambda figure, *_, **__: figures.append(figure))
    study.save_pdf(tmp_path / "a.pdf", over="step", **options)
    [figure] = figures
    figure.draw_without_rendering()
    box = figure.legends[0].get_window_extent()
    assert 0 <= box.x0 < box.x1 <= figure.bbox.width
    assert all(axes.bbox.height > 0.9 * figure.dpi and not axes.bbox.overlaps(box) for axes in figure.axes)


def test_a_curve_keeps_its_value_until_the_attack_starts(tables):
    tables.runs.attrs[ATTACK_STARTS] = {"main": {"5": [1]}}
    tables.steps.loc[tables.steps["step"] == 5, "accuracy"] = 0.1
    [line] = Study(tables).plot(over="step", where=dict(zip(KEYS, SETTINGS[1]))).lines
    assert line.get_path().vertices.round().tolist() == [[0, 31], [5, 31], [5, 10]]


@pytest.mark.parametrize(
    ("values", "wanted"),
    [
        ([1.0, 2.0], 2),
        ([1.0, None], None),
        ([True, False], False),
        (['[{"name": "ipm"}]', "[]"], []),
        (["[8]", "[8, 8]"], [8, 8]),
        (["krum", '{"name": "nnm", "then": {"name": "krum"}}'], "nnm + krum"),
        (["krum", '{"name": "nnm", "then": "krum"}'], {"then": "krum", "name": "nnm"}),
        (["1", str(32 * 10**18)], 32 * 10**18),
    ],
)
def test_where_takes_a_value_as_it_was_varied_or_is_shown(values, wanted):
    assert list(selected("plot", pd.DataFrame({"k": values}), ["k"], {"k": wanted}).index) == [1]


def test_a_table_of_aggregators_by_attacks(study):
    _, head, *body = cells(study.to_latex(col=ATTACK, where={COUNT: 2}))
    assert head == ["aggregator", "ipm", r"\$a\_\$"]
    assert body[2] == ["krum", r"37.0 $\pm$ 12.7", r"46.0 $\pm$ 12.7"]  # Student's t is 12.706 for two seeds
    worst = cells(study.to_latex(col=COUNT, worst_over=ATTACK, decimals=0))[-1]
    assert worst == ["krum", *(rf"{mean} $\pm$ 13" for mean in (36, 37, 38))]
    spans = re.findall(r"cmidrule\(lr\)\{(.*?)\}", study.to_latex(col=[ATTACK, COUNT]))
    assert spans == ["2-7", "2-4", "5-7", "2-4", "5-7"]


def test_rows_are_grouped_by_the_given_key(study):
    body = cells(study.to_latex(row=RULE, where={COUNT: 0}))[1:]
    assert [row[0] for row in body] == ["mean", "mean", "median", "median", "krum", "krum"]


def test_a_crossed_table_has_equal_decimals_and_shows_its_gaps():
    points = {
        ("a", "x"): {"loss": [12.0, 1.0], "outcome": ["completed", "aborted"]},
        ("a", "y"): {"loss": [1.0], "outcome": ["aborted"]},
        ("b", "y"): {"loss": [0.0312]},
    }
    body = cells(Study(sweep_of(["k", "m"], points)).to_latex("loss", col="m"))[2:]
    assert body == [["a", "12.000{*}", "failed"], ["b", "--", "0.031"]]


def test_no_figure_has_a_ratio_to_a_twin_that_timed_out():
    points = {(k,): {"step_ratio": [k], "twin_timeout_share": [share]} for k, share in ((2, 0.0), (3, 0.9))}
    tables = sweep_of(["k"], points)
    assert picture_of(tables, "step_ratio").data["value"].dropna().tolist() == [2]
    with pytest.warns(UserWarning, match="1 of 2 runs"):
        axes = Study(tables).plot("step_ratio", ax=Figure().subplots())
    assert pd.isna(axes.containers[0][0].get_ydata()).tolist() == [False, True]


@pytest.mark.parametrize(
    "call",
    [
        lambda study: study.plot(hue="rule"),
        lambda study: study.plot(hue=RULE, col=RULE),
        lambda study: study.plot(over=RULE, row=RULE),
        lambda study: study.plot(hue=KEYS),
        lambda study: study.plot(col=RULE, ax=Figure().subplots()),
        lambda study: study.plot(where="krum"),
        lambda study: study.plot(where={RULE: ["mean", "crum"]}),
        lambda study: study.heatmap(where={RULE: []}),
        lambda study: study.to_latex(col=ATTACK, worst_over=ATTACK),
        lambda study: study.to_latex(decimals=-1),
        lambda study: study.save_pdf("a.pdf", kind="heatmap", hue=RULE),
    ],
)
def test_mistakes_are_refused_in_a_sentence(study, call):
    with pytest.raises(UserError):
        call(study)


def test_given_axes_hold_all_lines_over_a_key():
    tables = sweep_of(["k", "m"], {at: {"accuracy": [0.5]} for at in product(range(2), range(9))})
    assert len(Study(tables).plot(over="k", ax=Figure().subplots()).containers) == 9


@pytest.mark.parametrize("caption", ["Accuracy", "Accuracy."])
def test_a_caption_is_a_sentence_of_its_own_and_names_a_worst_case(study, caption):
    assert "{Accuracy. The worst case over attack. " in study.to_latex(
        col=COUNT, worst_over=ATTACK, caption=caption
    )


def test_an_axis_takes_one_key(study):
    with pytest.raises(UserError, match="plot, over"):
        study.plot(over=[COUNT, RULE])
