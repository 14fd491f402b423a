"""Accuracy by peer and the metrics by class, against scikit-learn and plain loops."""

import json

import numpy as np
import pandas as pd
import pytest
from matplotlib.figure import Figure
from scipy.special import softmax
from sklearn import metrics

import simdfl
from simdfl.data.dataset import Dataset
from simdfl.learning.metrics.by_class import class_metrics
from simdfl.learning.metrics.by_peer import peer_tests
from simdfl.results.metrics.columns import BREAKDOWN
from simdfl.results.report.breakdown_picture import breakdown_picture
from simdfl.results.storage.folder_reader import read_folder
from simdfl.results.text.sweep_sheets import report_sheets
from simdfl.scenario.from_python import load_given
from simdfl.simulation import build
from simdfl.simulation.recording import gossip_observer

BASE = {
    "protocol": {"name": "parameter_server", "steps": 4},
    "peers": {"count": 13},
    "learning": {"model": "logistic"},
}
SKEW = {"learning.partition": {"name": "dirichlet", "params": {"alpha": 0.3}}}
ATTACK = {"adversaries": [{"name": "zero", "peers": [0, 1]}]}
SITES = ("3", "7", "12")


def run(changes):
    world = build(load_given(BASE, changes, None, ()).scenario)
    return world, world.run()


def logits_of(params, x):
    """Return the outputs of the logistic model."""
    rows = params.astype(float).reshape(x[0].size + 1, -1)
    return x.reshape(len(x), -1) @ rows[:-1] + rows[-1]


def on_class_mix(world, params, peer):
    data = world.training.engine.dataset
    own = data.y_train[world.training.partition[peer]]
    weights = [np.mean(own == label) / np.mean(data.y_test == label) for label in data.y_test]
    return metrics.accuracy_score(data.y_test, logits_of(params, data.x_test).argmax(1), sample_weight=weights)


def accuracies(result):
    return [row["accuracy"] for row in result.peers]


def test_metrics_by_class_are_those_of_scikit_learn():
    world, result = run({})
    data, table = world.training.engine.dataset, pd.DataFrame(result.classes)
    y, logits = data.y_test, logits_of(result.params, data.x_test)
    said = logits.argmax(1)
    expected = metrics.precision_recall_fscore_support(y, said, average=None, zero_division=np.nan)
    np.testing.assert_allclose(table[["precision", "recall", "f1", "test_samples"]].T, expected)
    assert result.summary["macro_f1"] == pytest.approx(metrics.f1_score(y, said, average="macro"))
    assert result.summary["macro_recall"] == pytest.approx(metrics.balanced_accuracy_score(y, said))
    assert result.summary["worst_recall"] == pytest.approx(expected[1].min())
    auc = metrics.roc_auc_score(y, softmax(logits, axis=1), multi_class="ovr")
    assert result.summary["auc"] == pytest.approx(auc, abs=1e-4)
    assert set(accuracies(result)) == {None}


def test_ties_count_half_and_absent_classes_have_no_recall():
    rng = np.random.default_rng(0)
    y, scores = rng.integers(2, size=50), rng.integers(-1, 2, size=50)
    found = class_metrics(np.stack([0.0 * y, scores, 0.0 * y - 9], axis=1), y)
    assert found["auc"][:2] == pytest.approx([metrics.roc_auc_score(y, scores)] * 2)
    assert np.isnan([values[2] for values in found.values()]).all()
    assert np.isnan(class_metrics(np.full((50, 2), np.inf), y)["auc"]).all()


def test_under_label_skew_a_peer_is_tested_in_its_mix_of_classes_and_only_honest_ones_count():
    world, result = run(SKEW | ATTACK)
    expected = [on_class_mix(world, result.params, peer) for peer in range(13)]
    assert accuracies(result) == pytest.approx(expected)
    honest = sorted(expected[2:])
    figures = [result.summary[f"peer_accuracy_{name}"] for name in ("mean", "std", "worst_tenth")]
    assert figures == pytest.approx([np.mean(honest), np.std(honest), np.mean(honest[:2])])


def test_in_gossip_every_peer_that_finishes_is_tested_with_its_own_model():
    crash = {"faults": [{"name": "crash", "peers": [19], "start_step": 2}]}
    world, result = run(SKEW | crash | {"protocol.name": "gossip_sgd", "peers.count": 20})
    expected = [on_class_mix(world, peer.state.params, peer.index) for peer in world.peers[:19]]
    assert accuracies(result) == pytest.approx([*expected, None])
    table = pd.DataFrame(result.classes)
    assert np.average(table["recall"], weights=table["test_samples"]) == pytest.approx(result.accuracy)


def test_of_many_own_models_some_are_tested(monkeypatch):
    monkeypatch.setattr(gossip_observer, "TESTED_PEERS", 5)
    world, result = run({"protocol.name": "gossip_sgd"})
    tested = {peer: value for peer, value in enumerate(accuracies(result)) if value is not None}
    assert len(tested) == 5
    assert tested == pytest.approx({p: world.training.evaluate(world.peers[p].state).accuracy for p in tested})


def rows_of(seed, sites=SITES):
    """Return rows whose first feature gives the site away; the last site has the opposite labels."""
    rng = np.random.default_rng(seed)
    site, x = rng.choice(sites, 150), rng.normal(size=150)
    return pd.DataFrame(
        {"site": site, "tag": site.astype(int) / 100, "x": x, "label": 1 * ((x > 0) ^ (site == "12"))}
    )


def natural(form, folder):
    """Return ``learning.dataset``. Given test rows have another order of sites, and one that does not train."""
    sides = {"file": rows_of(0)} | ({} if "held" in form else {"test_file": rows_of(1, ("1", *SITES))})
    params = {}
    for key, rows in sides.items():
        sites = {f"site{site}": part.drop(columns="site") for site, part in rows.groupby("site", sort=False)}
        path = params[key] = str(folder / f"{key}.{'json' if 'leaf' in form else 'csv'}")
        if "leaf" in form:
            users = {
                s: {"x": p[["tag", "x"]].to_numpy().tolist(), "y": p["label"].tolist()} for s, p in sites.items()
            }
            (folder / path).write_text(json.dumps({"user_data": users}))
        elif "column" in form:
            rows.assign(label=rows["label"].mask(rows.index == 2)).to_csv(path, index=False)
            params["user"] = "site"
        else:
            params[key] = {site: str(folder / f"{key}{site}.csv") for site in sites}
            for site, part in sites.items():
                part.to_csv(params[key][site], index=False)
    return (
        {"name": "leaf", "params": params}
        if "leaf" in form
        else {"name": "table", "params": params | {"scale": "none"}}
    )


@pytest.mark.parametrize("n_peers", [3, 2])
@pytest.mark.parametrize("form", ["leaf", "leaf, held", "column", "column, held", "files", "files, held"])
def test_sites_and_users_are_tested_on_their_own_samples(form, n_peers, tmp_path):
    world, result = run({"learning.dataset": natural(form, tmp_path), "peers.count": n_peers})
    data = world.training.engine.dataset
    right = logits_of(result.params, data.x_test).argmax(1) == data.y_test
    for row, shard in zip(result.peers, world.training.partition):
        own = np.isin(data.x_test[:, 0], data.x_train[shard, 0])
        assert (row["accuracy"], row["test_samples"]) == pytest.approx((right[own].mean(), own.sum()))


def test_users_whose_samples_are_mixed_or_not_named_in_the_test_set_are_tested_by_class(tmp_path):
    given = {"learning.dataset": natural("column", tmp_path), "peers.count": 3}
    assert run(given | {"learning.partition": "iid"})[1].summary["peers_tested_on"] == "class_mix"
    rows_of(1).drop(columns="site").to_csv(tmp_path / "test_file.csv", index=False)
    assert run(given)[1].summary["peers_tested_on"] == "class_mix"


def test_classes_without_test_samples_are_left_out():
    data = Dataset("few", np.zeros((3, 1)), np.array([0, 1, 1]), np.zeros((2, 1)), np.array([0, 0]), 2)
    tests = peer_tests(data, [np.array([0, 1]), np.array([2])], 2)
    np.testing.assert_array_equal(tests.accuracies(np.array([True, False])), [0.5, np.nan])


@pytest.mark.extended
def test_sites_with_texts_get_their_accuracy_on_all_tokens_and_no_classes(tmp_path):
    files = [tmp_path / "bern.txt", tmp_path / "chur.txt"]
    for file, text in zip(files, ("aaab" * 100, "the quick brown fox " * 40)):
        file.write_text(text)
    data = {"name": "text", "params": {"file": list(map(str, files)), "context": 4}}
    model = {"name": "transformer", "params": {"width": 8, "depth": 1, "heads": 1}}
    _, result = run({"learning.dataset": data, "learning.model": model, "peers.count": 2})
    sizes = [row["test_samples"] for row in result.peers]
    assert sizes[0] < sizes[1]
    assert np.average(accuracies(result), weights=sizes) == pytest.approx(result.accuracy)
    assert not result.classes


def test_a_regression_has_none_of_these_figures():
    data = {"name": rows_of(0), "params": {"label": "x", "user": "site"}}
    done = simdfl.simulate(BASE, {"learning.dataset": data, "learning.loss": "squared_error", "peers.count": 3})
    assert {done.figures[name] for name in BREAKDOWN} == {None}
    assert done.peers["accuracy"].isna().all()
    assert done.classes.empty
    assert breakdown_picture(done._tables) is None


@pytest.mark.extended
def test_folder_figure_and_sweep_have_the_same_numbers(tmp_path):
    done = simdfl.load(simdfl.simulate(BASE, SKEW | ATTACK).save(tmp_path / "run"))
    by_peer, by_class = (axes.lines[0].get_ydata() for axes in breakdown_picture(done._tables).figure.axes)
    np.testing.assert_allclose(by_peer, sorted(100 * done.peers["accuracy"][2:]))
    np.testing.assert_allclose(by_class, 100 * done.classes["recall"])
    assert f"{100 * done.figures['peer_accuracy_worst_tenth']:.1f}" in repr(done)
    study = simdfl.vary(
        BASE, {"protocol.steps": [4, 5]}, changes=SKEW | ATTACK, folder=tmp_path / "all", workers=1
    )
    assert study.runs.loc[0, list(BREAKDOWN)].tolist() == pytest.approx(
        np.array([done.figures[name] for name in BREAKDOWN], float), nan_ok=True
    )
    assert "macro F1" in study.plot("macro_f1", ax=Figure().subplots()).get_ylabel()
    assert "worst tenth" in study.to_latex(["peer_accuracy_worst_tenth"])
    assert "breakdown" in [sheet.name for sheet in report_sheets(read_folder(tmp_path / "all"))]
