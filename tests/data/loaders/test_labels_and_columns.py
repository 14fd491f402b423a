"""Labels keep their meaning, masks and dates are no features in silence, and the table of data shows both."""

import numpy as np
import pandas as pd
import pytest

from simdfl.errors import UserError
from simdfl.learning.models import logistic
from simdfl.learning.task import load_task
from simdfl.notices import collecting
from simdfl.results.text.data_sheet import overview_sheet
from simdfl.rng import Rng
from simdfl.scenario.from_python import load_given
from simdfl.simulation.analysis.data_overview import data_overview

X = np.random.default_rng(0).normal(size=(60, 2)).astype(np.float32)


def task(dataset, **learning):
    """Return the data, their partition, the model and the notices by code."""
    given = {"protocol.name": "parameter_server", "peers.count": 2, "learning": {"dataset": dataset, **learning}}
    section = load_given(given, {}, None, ()).scenario.learning
    with collecting() as notices:
        made = load_task(section, 2, Rng(0))
    return *made, {one.code: str(one) for one in notices}


def table(labels, **columns):
    return pd.DataFrame({"a": X[:, 0], "b": X[:, 1], **columns, "label": np.resize(labels, 60)})


def shown(data, is_private=False):
    return overview_sheet(data_overview(data, is_private).figures).note


def own_model(input_shape, n_classes, width=None):
    if width not in (None, n_classes):
        raise UserError("another width")
    return logistic(input_shape, n_classes)


def class_label(numbers):
    datasets = pytest.importorskip("datasets")
    rows = datasets.Dataset.from_pandas(table(numbers))
    return rows.cast_column("label", datasets.ClassLabel(names=list("vwxyz")))


@pytest.mark.parametrize("labels", [[1, 2, 4], [1.0, 2.0, 4.0]])
def test_a_model_of_ones_own_gets_the_numbers_of_a_tables_classes(labels):
    seen = lambda labels, n_peers, rng: [np.flatnonzero(labels == 4), np.flatnonzero(labels != 4)]  # noqa: E731
    data, partition, model, said = task(table(labels), model=own_model, partition=seen)
    assert (model.n_classes, set(data.y_test), set(data.y_train[partition[0]])) == (5, {1, 2, 4}, {4})
    assert data.y_train.tolist() == np.resize(labels, 60)[data.trained_rows].tolist()
    assert set(said) == {"empty_classes"}
    assert "→" not in shown(data)


@pytest.mark.parametrize(
    ("labels", "model"),
    [
        ([1, 2, 4], "logistic"),
        ([1, 2, 4], {"name": own_model, "params": {"width": 3}}),
        ([-1, 2, 4], own_model),
        ([1, 2, 4000], own_model),
    ],
)
def test_labels_that_are_renumbered_are_shown(labels, model):
    data, _, made, said = task(table(labels), model=model)
    assert (made.n_classes, set(said)) == (3, {"labels_numbered"})
    assert shown(data) == f"Features: a, b. Labels renumbered: {labels[0]} → 0, 2 → 1, {labels[2]} → 2."
    assert "→" not in shown(data, is_private=True)


@pytest.mark.extended
def test_a_class_label_keeps_its_absent_classes():
    data, _, model, _ = task(class_label([0, 2, 3]), model="logistic")
    assert (model.n_classes, set(data.y_train), data.class_names) == (5, {0, 2, 3}, tuple("vwxyz"))
    narrow, *_, said = task(class_label([0, 2, 3]), model={"name": own_model, "params": {"width": 3}})
    assert "labels_numbered" in said
    assert "Classes: v, x, y. Labels renumbered: 0 → 0, 2 → 1, 3 → 2." in shown(narrow)


Y = np.resize([0, 1, -100, 2], 60)


@pytest.mark.parametrize("dataset", [(X, Y), (X[:40], Y[:40], X[40:], Y[40:]), table(Y)])
def test_samples_with_the_ignored_label_are_left_out(dataset):
    data, _, _, said = task(dataset, model="logistic")
    assert (data.n_classes, data.n_train + len(data.y_test)) == (3, 45)
    assert data.y_train.tolist() == Y[: len(data.trained_rows)][data.trained_rows].tolist()
    assert "unlabelled_rows" in said


def test_minus_100_is_a_target_of_a_regression_and_no_test_set():
    assert -100 in task((X, Y), loss="absolute_error", model="logistic")[0].y_train
    with pytest.raises(UserError, match="y_test holds only"):
        task((X, Y, X, np.full(60, -100)), model="logistic")


@pytest.mark.parametrize(
    ("dataset", "names"),
    [
        (table(["yes", "no"]), ("no", "yes")),
        ((X, np.resize(["yes", "no"], 60)), ("no", "yes")),
        (table(["yes", "no"]).astype({"label": pd.CategoricalDtype(["yes", "no"])}), ("yes", "no")),
    ],
)
def test_two_named_classes_train_one_logit(dataset, names):
    data, _, model, _ = task(dataset, model="logistic", loss="multi_label")
    assert model.n_classes == 1
    assert [names[int(y)] for y in data.y_train] == np.resize(["yes", "no"], 60)[data.trained_rows].tolist()
    assert f"{names[0]} → 0, {names[1]} → 1" in shown(data)
    with pytest.raises(UserError, match="must hold numbers"):
        task(dataset, model="logistic", loss="squared_error")


@pytest.mark.parametrize("zone", [None, "Europe/Zurich"])
def test_dates_are_features_only_on_request(zone):
    rows = table([0, 1], when=pd.to_datetime(np.arange(60) ** 2, unit="D").tz_localize(zone))
    data, _, _, said = task(rows)
    assert (data.feature_names, data.input_shape, "when" in said["masks_or_dates"]) == (("a", "b"), (2,), True)
    assert task({"name": rows, "params": {"features": ["a", "when"]}})[0].feature_names == ("a", "when")
    assert "masks_or_dates" in task(rows[["when", "label"]])[3]


@pytest.mark.parametrize("form", [lambda days: days.date, lambda days: days.to_period("D")])
def test_dates_that_repeat_are_no_categories(form):
    data, _, _, said = task(table([0, 1], when=form(pd.date_range("2020", periods=6).repeat(10))))
    assert (data.feature_names, "when" in said["masks_or_dates"]) == (("a", "b"), True)


def test_masks_are_told_by_their_values_and_other_arrays_are_joined_with_a_notice():
    tokens = np.random.default_rng(0).integers(9, size=(60, 4))
    rows = pd.DataFrame({"m": list(tokens > 3), "ids": list(tokens), "t": list(0 * tokens), "label": Y % 2})
    data, _, _, said = task(rows)
    assert np.array_equal(data.x_train, tokens[data.trained_rows])
    assert (shown(data), set(said)) == ("Features: ids. Classes: 0, 1.", {"masks_or_dates"})
    joined, _, _, said = task(rows.assign(m=list(tokens + 1), t=list(tokens[:, :3] % 2)))
    assert (joined.input_shape, set(said)) == ((11,), {"columns_joined"})
    listed, _, _, said = task({"name": rows, "params": {"features": ["ids", "m"]}})
    assert (listed.input_shape, said) == ((8,), {})
