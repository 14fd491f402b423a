"""Data mean what their owner meant: columns by name, users as texts, rows of the source, and true durations."""

import numpy as np
import pandas as pd
import pyarrow as pa
import pytest
from sklearn.datasets import load_digits

from simdfl.data.loaders.tables import load_table
from simdfl.errors import UserError
from simdfl.learning.datasets import load_dataset
from simdfl.learning.partitioning.partitioners import index_lists
from simdfl.learning.partitioning.peer_data import as_index_lists
from simdfl.notices import collecting
from simdfl.rng import Rng

X = pd.DataFrame({"dose": [1.0, 2, 3, 4], "weight": [50.0, 60, 70, 80], "age": [9.0, 7, 8, 5]})
Y = np.array([0, 1, 0, 1])


def load(data, classes=True, **params):
    return load_dataset(data, params, Rng(0).stream("dataset"), classes=classes)


def load_csv(folder, columns, **params):
    pd.DataFrame(columns).to_csv(folder / "rows.csv", index=False)
    return load_table(Rng(0).stream("dataset"), folder, file="rows.csv", **params)


@pytest.mark.parametrize("form", [pd.DataFrame, pa.table, lambda x: x.rename(columns=str.upper)])
def test_the_columns_of_sites_and_test_samples_match_by_name(form):
    turned = form(X[["weight", "age", "dose"]])
    data = load((X, Y, turned, Y))
    assert data.x_test.tolist() == X.to_numpy().tolist()


def test_the_columns_of_targets_match_by_name_too():
    sites = {"a": (X, X[["dose", "age"]]), "b": (X[["age", "dose", "weight"]], X[["age", "dose"]])}
    data = load(sites, classes=False, test=(X, X[["dose", "age"]]))
    assert data.x_train.tolist() == 2 * X.to_numpy().tolist()
    assert data.y_train.tolist() == 2 * X[["dose", "age"]].to_numpy().tolist()


@pytest.mark.parametrize("form", [np.asarray, lambda x: pd.DataFrame(x.to_numpy())])
def test_columns_without_names_match_by_position(form):
    assert load((X, Y, form(X), Y)).x_test.tolist() == X.to_numpy().tolist()


def test_columns_of_other_names_are_refused():
    with pytest.raises(UserError, match=r"x_test has the columns .*'height'.*x_train has .*'weight'"):
        load((X, Y, X.rename(columns={"weight": "height"}), Y))


@pytest.mark.parametrize(
    "users",
    [[f"1.{bed}" for bed in range(13)], [str(7300000000000000001 + card) for card in range(12)], ["07", "7"]],
)
def test_users_in_a_file_stay_as_they_are_written(tmp_path, users):
    rows = np.arange(4 * len(users))
    data = load_csv(tmp_path, {"owner": users * 4, "x": np.sin(rows), "label": rows % 2}, user="owner")
    assert data.user_names == tuple(users)
    assert data.users.tolist() == (data.source_rows % len(users)).tolist()


def test_integers_that_were_saved_as_floats_name_the_same_users(tmp_path):
    columns = {"owner": ["10.0", "9", "10", "9.0"], "x": [1, 3, 2, 7], "label": Y}
    assert load_csv(tmp_path, columns, user="owner").user_names == ("9", "10")
    with pytest.raises(UserError, match=r"rows.csv:3: .*whose row"):
        load_csv(tmp_path, columns | {"owner": ["10", "NA", "10", "9"]}, user="owner")


def test_a_row_without_a_label_takes_its_user_along():
    with collecting():
        data = load(X.assign(label=[None, 0, 1, 0], owner=list("abcb")), user="owner", test=X.assign(label=Y))
    assert (data.user_names, data.users.tolist()) == (("b", "c"), [0, 1, 0])


def test_long_integers_stay_apart_beside_test_rows():
    cards = 7300000000000000001 + np.arange(4)
    frame = X.assign(label=Y, owner=cards)
    data = load(frame, user="owner", test=frame[::-1])
    assert data.user_names == tuple(map(str, cards))
    assert data.test_users.tolist() == [3, 2, 1, 0]


def test_index_lists_name_the_rows_of_scikit_learns_digits():
    source, data = load_digits(), load("digits")
    lists = [np.flatnonzero(source.target // 5 == peer).tolist() for peer in range(2)]
    with collecting() as notices:
        partition = index_lists(data, 2, lists=lists)
    assert [notice.code for notice in notices] == ["held_out"]
    named = as_index_lists(data, partition)["params"]["lists"]
    assert sum(map(len, named)) == data.n_train
    for records, rows, given in zip(partition, named, lists):
        assert set(rows) <= set(given)
        np.testing.assert_array_equal(16 * data.x_train[records].reshape(-1, 64), source.data[rows])


def test_a_list_of_only_held_out_rows_is_refused_with_that_reason():
    data = load("digits")
    with pytest.raises(UserError, match="all rows of peer 1 are held out"):
        index_lists(data, 2, lists=[data.source_rows[:3], np.flatnonzero(~data.trained_rows)[:3]])


@pytest.mark.parametrize("is_file", [False, True])
def test_durations_reach_the_model_as_seconds(tmp_path, is_file):
    seconds = np.array([3, 8.5, 90_000, -4, 6, 7])
    columns = {"wait": pd.to_timedelta(seconds, unit="s"), "label": np.arange(6) % 2}
    data = load_csv(tmp_path, columns, scale="none") if is_file else load(pd.DataFrame(columns), scale="none")
    assert data.x_train[:, 0].tolist() == seconds[data.source_rows].tolist()


def test_a_duration_as_the_target_keeps_its_value():
    data = load(X.assign(label=pd.to_timedelta(X.weight, unit="min")), classes=False)
    assert data.y_train.tolist() == (60 * X.weight[data.source_rows]).tolist()


@pytest.mark.parametrize(
    ("column", "cells"),
    [
        ("label", ["0", "1", "about 1", *"01" * 18, "1"]),
        ("x", ["0.5", "1.5", *(f"({row}.5)" for row in range(27)), *(f"{row}.25" for row in range(11))]),
        ("x", ["0 days 00:00:01", "NA", "soon", *["0 days 00:00:02"] * 37]),
    ],
)
def test_a_dirty_cell_is_refused_with_its_line(tmp_path, column, cells):
    columns = {"x": np.sin(np.arange(40)), "z": np.cos(np.arange(40)), "label": np.arange(40) % 2, column: cells}
    with pytest.raises(UserError, match=rf"rows.csv:4: .*'{column}'.*among"):
        load_csv(tmp_path, columns)
    assert load_csv(tmp_path, columns, categorical=[column]).n_train == 32


def test_recurring_words_among_labels_are_classes_and_integers_among_words_are_codes(tmp_path):
    codes = [f"A{row}" if row % 3 else str(row) for row in range(40)]
    with collecting():
        data = load_csv(
            tmp_path, {"x": np.sin(np.arange(40)), "code": codes, "label": ["1", "2", "3", "4+"] * 10}
        )
    assert (data.class_names, data.feature_names) == (("1", "2", "3", "4+"), ("x",))


def test_frames_match_the_first_that_names_its_columns():
    sites = {"p": (X.to_numpy(), Y), "q": (X, Y), "r": (X[["age", "dose", "weight"]], Y)}
    assert load(sites, test=(X, Y)).x_train.tolist() == 3 * X.to_numpy().tolist()


def test_a_single_feature_must_keep_its_name_but_a_single_target_need_not():
    with pytest.raises(UserError, match="x_test has the columns 'age'"):
        load((X[["dose"]], Y, X[["age"]], Y))
    assert load((X.to_numpy(), pd.DataFrame({"a": Y}), X, pd.DataFrame({"b": Y}))).y_test.tolist() == Y.tolist()


@pytest.mark.parametrize(
    ("column", "cells"),
    [
        ("label", ["0", "1", *["#REF!"] * 30, *"01" * 44]),
        ("label", ["0", "1", "O", "O", *"01" * 58]),
        ("x", ["red", "blue", "#DIV/0!", *["red"] * 117]),
        ("x", ["18", "19", *["unknown"] * 72, *map(str, range(20, 66))]),
    ],
)
def test_dirty_cells_that_recur_are_refused(tmp_path, column, cells):
    with pytest.raises(UserError, match=rf"rows.csv:4: .*'{column}'"):
        load_csv(tmp_path, {"x": np.sin(np.arange(120)), "label": np.arange(120) % 2, column: cells})


def test_fractions_among_a_majority_of_codes_are_categories(tmp_path):
    codes = [f"V5{row % 4}" if row % 4 else f"250.{row % 15}" for row in range(120)]
    data = load_csv(tmp_path, {"icd": codes, "label": np.arange(120) % 2})
    assert data.input_shape == (len({codes[row] for row in data.source_rows}),)
