"""A run shows its data in ``--show``, the summary and the report, unless a run has them private."""

import base64
import io
import re
from pathlib import Path

import numpy as np
import pytest
from PIL import Image

from simdfl.cli import main
from simdfl.data.dataset import Dataset, TargetScale
from simdfl.errors import UserError
from simdfl.execution.sweep import run_one
from simdfl.notices import Notice
from simdfl.results.folder import write_run
from simdfl.results.report.write import render_run
from simdfl.results.storage.collecting import collect
from simdfl.results.storage.folder_reader import read_folder
from simdfl.results.text.data_sheet import overview_sheet
from simdfl.results.text.model_sheets import score_name
from simdfl.results.text.summary import summary_text
from simdfl.scenario import load
from simdfl.scenario.from_python import load_given
from simdfl.scenario.private_data import without_quotations
from simdfl.simulation import build
from simdfl.simulation.analysis.data_overview import data_overview

X = np.random.default_rng(0).uniform(-1, 2, (40, 6, 7, 3)).astype(np.float32)
X[0, 0, 0] = -1.25, 3.75, 0
NAMES = np.array(["<b>cat</b>", "dog $x$"])[np.arange(40) % 2]
SMALL = {"protocol": {"name": "all_reduce", "steps": 1}, "peers": 2, "learning.model": "logistic"}
PRIVATE = {"learning": {"privacy": {"data": "private"}}}
RELEASES = Path(__file__).parents[1] / "releases"


def stored(folder, changes=()):
    """Store the main run alone, on images whose test set is a part of the training set."""
    given = {"learning.dataset": (X, NAMES, X[20:], NAMES[20:]), **dict(changes)}
    loaded = load_given(SMALL, given, None, ())
    results = {"main": build(loaded.scenario).run()}
    return write_run(folder, loaded, results, collect(loaded, results, 1.0))


@pytest.fixture(scope="module")
def public(tmp_path_factory):
    return stored(tmp_path_factory.mktemp("data") / "run")


def test_the_summary_has_samples_shape_range_and_classes(public):
    words = " ".join((public / "summary.txt").read_text("utf-8").split())
    assert "training 40 6 × 7 × 3 -1.25 to 3.75 2 of 2" in words
    assert f"test 20 6 × 7 × 3 {X[20:].min():.3g} to {X[20:].max():.3g} 2 of 2" in words
    assert "Classes: <b>cat</b>, dog $x$." in words
    assert score_name(read_folder(public)) == "training accuracy"
    assert "tested_on_training" in {notice.code for notice in read_folder(public).notices}


def test_the_report_has_training_images_with_their_labels_as_text(public):
    page = render_run(read_folder(public), [])
    examples = re.findall(r'<li><img src="data:image/png;base64,([^"]+)"[^>]*>([^<]*)</li>', page)
    assert (len(examples), "<b>" in page) == (10, False)
    for encoded, label in examples:
        values = np.asarray(Image.open(io.BytesIO(base64.b64decode(encoded)))) / 255 * 5 - 1.25
        [row] = np.flatnonzero(abs(X - values).max(axis=(1, 2, 3)) < 0.011)
        assert label == ("&lt;b&gt;cat&lt;/b&gt;", "dog $x$")[row % 2]


@pytest.mark.parametrize("changes", [PRIVATE, {"baselines": {"apart": PRIVATE}}], ids=["run", "idle baseline"])
def test_private_data_show_only_their_size(changes, tmp_path):
    tables = read_folder(stored(tmp_path / "run", changes))
    sizes = {key: value for key, value in tables.data.items() if key != "recipe"}
    assert sizes == {"shape": [6, 7, 3], "samples": {"training": 40, "test": 20}}
    assert not (tmp_path / "run" / "examples.npy").exists()
    assert "neither shown nor checked" in " ".join(summary_text(tables).split())


def test_a_sweep_with_a_private_point_keeps_no_guards_notice_of_a_public_one():
    summary = {"notices": [Notice("The samples are nearly all alike.", "constant_inputs")]}
    kept = without_quotations(summary, load_given(SMALL, {}, None, ()).scenario)["notices"]
    assert not kept


@pytest.mark.parametrize("more", ["", "baselines: {apart: {learning: {privacy: {data: private}}}}"])
def test_show_prints_the_table_and_the_guards_apart_from_the_scenario(more, tmp_path, capsys):
    np.savez(tmp_path / "data.npz", x_train=X, y_train=NAMES, x_test=0 * X, y_test=NAMES)
    text = "name: x\nprotocol: all_reduce\npeers: 2\nlearning: {dataset: data.npz, model: logistic}\n"
    (tmp_path / "x.yaml").write_text(text + more)
    assert main(["run", str(tmp_path / "x.yaml"), "--show"]) == 0
    out, err = capsys.readouterr()
    assert ("6 × 7 × 3" in out, err.count("6 × 7 × 3")) == (False, 2)
    assert [words in err for words in ("3.75", "cat", "nearly all alike")] == [not more] * 3


def test_a_damaged_file_of_images_is_named(tmp_path):
    np.save(stored(tmp_path / "run") / "examples.npy", np.zeros(3))
    with pytest.raises(UserError, match=r"examples\.npy: is damaged"):
        read_folder(tmp_path / "run")


def test_a_run_of_an_earlier_release_has_no_such_section():
    assert "table-data" not in render_run(read_folder(RELEASES / "b52e0420/run"), [])


def test_a_regression_shows_its_targets_in_their_own_unit():
    x, y = X.reshape(40, -1), np.linspace(-1, 1, 40, dtype=np.float32)
    overview = data_overview(Dataset("", x, y, x, y, 1, target_scale=TargetScale((5000.0,), (100.0,))), False)
    assert (overview_sheet(overview.figures).rows[0][-1], overview.images) == ("4,900 to 5,100", None)


def test_dark_images_stay_dark_and_large_ones_are_thinned_out_wherever_their_channels_are():
    x, y = np.full((3, 3, 128, 96), 0.02, np.float32), np.zeros(3, np.int32)
    x[:, 0] = 0
    images = data_overview(Dataset("", x, y, x, y, 2, channels_first=True), False).images
    assert (images.shape, images[0, 0, 0].tolist()) == ((3, 64, 48, 3), [0, 5, 5])


def test_a_run_of_a_sweep_computes_no_overview(monkeypatch):
    monkeypatch.setattr("simdfl.simulation.analysis.tables.overview_of", lambda *_: pytest.fail("computed"))
    scenario = load("quick", ["protocol.name=all_reduce", "protocol.steps=1"]).scenario
    assert run_one(scenario)["outcome"] == "completed"
