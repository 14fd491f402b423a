"""Error bars equal pandas', display names reach every place, and every label lies on its page."""

import re
from dataclasses import replace
from itertools import combinations, product

import numpy as np
import pandas as pd
import pytest
from matplotlib import pyplot as plt
from matplotlib.figure import Figure
from matplotlib.text import Text
from scipy import stats

from simdfl.errors import UserError
from simdfl.results.report.drawing import report_style
from simdfl.results.report.sweep_pictures import sweep_pictures
from simdfl.results.study import PAGE_INCHES, Study
from tests.results.made_up_sweeps import sweep_of

RULE, ATTACK, TOPOLOGY, COUNT = "protocol.rule", "adversaries.0.name", "topology.name", "peers.count"
RULES, ATTACKS = ["median", "trimmed_mean", "krum"], ["sign_flip", "alie"]
LABELS = {"accuracy": "Top-1 (%)", RULE: "Defence", "krum": "Krum & co_$", "sign_flip": "SF", "step": "Round"}
ENDS = {
    "sd": lambda v: (v.mean() - v.std(), v.mean() + v.std()),
    "se": lambda v: (v.mean() - v.sem(), v.mean() + v.sem()),
    ("sd", 2): lambda v: (v.mean() - 2 * v.std(), v.mean() + 2 * v.std()),
    ("ci", 50): lambda v: stats.t.interval(0.5, len(v) - 1, v.mean(), v.sem()),
    ("pi", 50): lambda v: (v.quantile(0.25), v.quantile(0.75)),
    "range": lambda v: (v.min(), v.max()),
    (lambda v: (v.min(), 2 * v.max())): lambda v: (v.min(), 2 * v.max()),
}


def made_up(grid):
    rng = np.random.default_rng(0)
    figures = {"accuracy": (0.7, 1.0), "loss": (0.1, 2.0), "step_s": (1.0, 9.0), "byzantine": (1.0, 1.0)}
    points = {
        at: {name: rng.uniform(*span, size=3) for name, span in figures.items()} for at in product(*grid.values())
    }
    tables = sweep_of(list(grid), points)
    return replace(tables, steps=pd.concat(tables.runs.assign(step=at, finished_s=at + 1.0) for at in (0, 5)))


@pytest.fixture
def study():
    yield Study(made_up({RULE: RULES, ATTACK: ATTACKS}))
    plt.close("all")


@pytest.fixture
def saved(monkeypatch):
    """The figures that are saved, each with the texts that are drawn in it."""
    figures, texts = [], []
    savefig, draw = Figure.savefig, Text.draw

    def saving(figure, *args, **options):
        savefig(figure, *args, **options)
        texts.clear()
        figure.draw_without_rendering()
        figures.append((figure, [text for text in texts if text.get_visible() and text.get_text()]))

    monkeypatch.setattr(Figure, "savefig", saving)
    monkeypatch.setattr(Text, "draw", lambda text, renderer: (texts.append(text), draw(text, renderer))[1])
    return figures


def cut_off(figure, texts):
    page = figure.bbox.padded(0.02 * figure.dpi)
    corners = [(text.get_text(), text.get_window_extent().get_points()) for text in texts]
    return [words for words, points in corners if not all(page.contains(*point) for point in points)]


def overlap(texts):
    return any(
        one.overlaps(other) for one, other in combinations([text.get_window_extent() for text in texts], 2)
    )


def expected_ends(study, errorbar):
    groups = (100 * study.runs["accuracy"]).groupby([study.runs[RULE], study.runs[ATTACK]], sort=False)
    return [(values.mean(), *ENDS[errorbar](values)) for _, values in groups]


@pytest.mark.parametrize("errorbar", ENDS)
def test_cells_equal_pandas(study, errorbar):
    latex = study.to_latex("accuracy", row=RULE, col=ATTACK, errorbar=errorbar, decimals=6)
    found = []
    for cell in re.findall(r"& (\d[^&]*)", latex):
        mean, *ends = map(float, re.findall(r"\d+\.\d+", cell))
        found.append((mean, *ends) if len(ends) == 2 else (mean, mean - ends[0], mean + ends[0]))
    np.testing.assert_allclose(found, expected_ends(study, errorbar), atol=2e-6)


@pytest.mark.parametrize("errorbar", ["sd", "range"])
def test_bars_and_bands_equal_pandas(study, errorbar):
    expected = np.array(expected_ends(study, errorbar))[:, 1:]
    bars = study.plot(over=ATTACK, hue=RULE, ax=Figure().subplots(), errorbar=errorbar).collections
    np.testing.assert_allclose([ends[:, 1] for line in bars for ends in line.get_segments()], expected)
    bands = study.plot(over="step", ax=Figure().subplots(), errorbar=errorbar).collections
    heights = [band.get_paths()[0].vertices[:, 1] for band in bands]
    np.testing.assert_allclose([(one.min(), one.max()) for one in heights], expected)


def test_without_error_bars_only_means_are_shown(study):
    assert not study.plot(ax=Figure().subplots(), errorbar=None).collections
    assert not re.search(r"\\pm|\[", study.to_latex("accuracy", caption="", errorbar=None))


def test_points_have_standard_deviations(study):
    np.testing.assert_allclose(study.points["accuracy_sd"], study.runs.groupby("point")["accuracy"].std())


@pytest.mark.parametrize(
    ("seeds", "errorbar", "has_sign", "has_brackets"),
    [
        ([[0.908, 0.935], [0.90, 0.94]], "ci", False, True),
        ([[0.908, 0.935], [0.500, 0.501]], "ci", True, True),
        ([[0.500, 0.501], [0.400, 0.401]], "ci", True, False),
        ([[0.908, 0.935], [0.90, 1.00]], "sd", True, False),
        ([[0.908, 0.935], [0.90, 1.00]], "range", False, True),
        ([[0.908, 0.935], [0.90, 1.00]], None, False, False),
    ],
)
def test_a_caption_explains_the_signs_of_its_table_and_no_others(seeds, errorbar, has_sign, has_brackets):
    study = Study(sweep_of([COUNT], {(count,): {"accuracy": values} for count, values in enumerate(seeds)}))
    caption, cells = study.to_latex("accuracy", caption="Mine", errorbar=errorbar).split(r"\begin{tabular}")
    assert (r"\pm" in caption) == (r"\pm" in cells) == has_sign
    assert ("rackets" in caption) == ("[" in cells) == has_brackets
    assert ("deviation" in caption) == (errorbar == "sd")


@pytest.mark.parametrize("outcomes", [("aborted", "aborted"), ("aborted", "completed")])
def test_a_caption_explains_a_star_only_if_there_is_one(outcomes):
    points = {(4,): {"accuracy": [0.5, 0.6]}, (8,): {"accuracy": [0.5, 0.6], "outcome": outcomes}}
    latex = Study(sweep_of([COUNT], points)).to_latex("accuracy", caption="", col=COUNT)
    assert ("star" in latex) == ("{*}" in latex) == ("completed" in outcomes)


def test_a_table_has_display_names_as_text(study):
    latex = study.to_latex("accuracy", row=RULE, col=ATTACK, labels=LABELS)
    assert all(name in latex for name in (r"Top-1 (\%)", "Defence & SF & alie", r"Krum \& co\_\$ &", "median &"))
    assert not re.search("krum|sign|accuracy|aggregator", latex)


@pytest.mark.extended
@pytest.mark.parametrize(
    "options",
    [{"over": RULE}, {"over": ATTACK, "hue": RULE}, {"over": "step", "col": RULE}, {"kind": "heatmap"}],
    ids=str,
)
def test_a_figure_has_display_names_everywhere(study, saved, tmp_path, options):
    study.save_pdf(tmp_path / "a.pdf", labels=LABELS, **options)
    [(_, texts)] = saved
    words = " ".join(text.get_text().replace("\n", " ") for text in texts)
    assert all(name in words for name in ("Top-1 (%)", "Defence", "Krum & co_$", "SF"))
    assert not re.search("krum|sign_flip|accuracy|aggregator|step", words)


def test_a_named_number_keeps_its_place_and_concerns_one_key():
    study = Study(made_up({COUNT: [4, 8, 32], "protocol.steps": [4, 8]}))
    axes = study.plot(over=COUNT, ax=Figure().subplots(), labels={(COUNT, 4): "few"})
    assert [(tick.get_position()[0], tick.get_text()) for tick in axes.get_xticklabels()] == [
        (4, "few"),
        (8, "8"),
        (32, "32"),
    ]
    assert [text.get_text() for text in axes.get_legend().texts] == ["4", "8"]


@pytest.mark.parametrize(
    "options",
    [
        {"errorbar": "std"},
        {"errorbar": 95},
        {"errorbar": ("ci", 100)},
        {"errorbar": ("sd", -1)},
        {"errorbar": ("pi", "all")},
        pytest.param({"errorbar": np.std}, id="function"),
        {"labels": ["Krum"]},
        {"labels": {RULE: {"krum": "Krum"}}},
        {"labels": {"krum": "median"}},
    ],
    ids=str,
)
def test_wrong_arguments_are_refused(study, options):
    with pytest.raises(UserError, match=r"labels|error ?bar"):
        study.to_latex("accuracy", **options)


THREE_KEYS = {RULE: RULES, ATTACK: ATTACKS, TOPOLOGY: ["random_regular", "complete"]}
LONG_NAMES = {
    name: f"{name} under a display name so long that no single column of any paper has the room for it"
    for name in ("accuracy", "step", *THREE_KEYS, *RULES, *ATTACKS, "complete")
}


@pytest.mark.extended
@pytest.mark.parametrize("labels", [None, LONG_NAMES], ids=["usual", "long"])
@pytest.mark.parametrize(
    "options",
    [
        {"kind": "heatmap", "x": ATTACK},
        {"kind": "heatmap", "worst_over": ATTACK},
        {"over": RULE},
        {"over": ATTACK, "hue": RULE},
        {"over": "step", "hue": RULE, "col": ATTACK},
        {"over": "time", "col": RULE},
    ],
    ids=str,
)
def test_every_label_of_a_pdf_lies_on_its_page(saved, tmp_path, options, labels):
    Study(made_up(THREE_KEYS)).save_pdf(tmp_path / "a.pdf", labels=labels, **options)
    [(figure, texts)] = saved
    assert not cut_off(figure, texts)
    assert figure.get_figwidth() <= PAGE_INCHES
    assert not overlap(figure.axes[0].get_yticklabels())


@pytest.mark.extended
@pytest.mark.parametrize(("attacks", "rules"), [(2, 20), (14, 2)])
def test_a_large_heat_map_keeps_its_numbers_and_names_apart(saved, tmp_path, attacks, rules):
    grid = {ATTACK: [f"attack {at}" for at in range(attacks)], RULE: [f"rule {at}" * 4 for at in range(rules)]}
    Study(made_up(grid)).save_pdf(tmp_path / "a.pdf", kind="heatmap")
    axes = saved[0][0].axes[0]
    upright = [name for name in axes.get_xticklabels() if not name.get_rotation()]
    assert not any(map(overlap, (axes.texts, axes.get_yticklabels(), upright)))


@pytest.mark.extended
@pytest.mark.parametrize("method", ["plot", "heatmap"])
def test_every_label_on_a_screen_lies_in_its_figure(saved, study, tmp_path, method):
    getattr(study, method)(labels=LONG_NAMES).figure.savefig(tmp_path / "a.png")
    assert not cut_off(*saved[0])


@pytest.mark.slow
@pytest.mark.parametrize("keys", [1, 3])
def test_every_label_of_a_report_lies_in_its_figure(saved, keys):
    grid = {f"variants.{'an_axis_with_a_long_name_' * 2}{key}": ["W" * 31, "M" * 31] for key in range(keys)}
    with report_style():
        for picture in sweep_pictures(made_up(grid)):
            assert picture.svg
    assert len(saved) >= 4
    assert not [words for one in saved for words in cut_off(*one)]


@pytest.mark.extended
@pytest.mark.parametrize(("size", "is_kept"), [((1.5, 1.0), False), ((7.0, 5.0), True)])
def test_a_given_size_grows_only_if_it_would_cut_labels(study, saved, tmp_path, size, is_kept):
    study.save_pdf(tmp_path / "a.pdf", kind="heatmap", size=size, labels=LONG_NAMES)
    assert not cut_off(*saved[0])
    assert (tuple(saved[0][0].get_size_inches()) == size) == is_kept
