"""Tables as data sets: files, DataFrames and Hugging Face's datasets."""

from __future__ import annotations

import io
from contextlib import suppress
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simdfl.data.loaders.tables import load_table
from simdfl.errors import UserError
from simdfl.inputs.named_files import Found, NamedFile
from simdfl.learning.datasets import load_dataset
from simdfl.notices import collecting
from simdfl.rng import Rng

ROWS = np.arange(40)
WINE = pd.DataFrame({"acid": ROWS * 0.25, "sugar": ROWS % 7, "target": np.array(["white", "red"])[ROWS % 2]})


def load(data, classes=True, user=None, **params):
    with collecting() as said:
        return load_dataset(data, params, Rng(1).stream("dataset"), classes=classes, user=user), " ".join(said)


def file_of(content):
    raw = content.encode() if isinstance(content, str) else content
    return NamedFile(Found("t.csv", "t.csv", Path("t.csv"), "0", len(raw), raw))


def read(content, **params):
    with collecting() as said:
        return load_table(Rng(1).stream("dataset"), None, file=file_of(content), **params), " ".join(said)


@pytest.mark.parametrize(
    "content",
    [
        WINE.to_csv(index=False),
        WINE.to_csv(),
        WINE.to_csv(index=False, sep="\t"),
        WINE.to_csv(index=False, sep=";", decimal=",").encode("utf-16"),
        WINE.to_parquet(),
        WINE.set_axis(ROWS[::-1] ** 2).to_parquet(),
    ],
    ids=["csv", "with index", "tsv", "spreadsheet", "parquet", "parquet with index"],
)
def test_a_file_gives_the_records_of_its_dataframe(content):
    assert read(content)[0].merkle_root() == load(WINE)[0].merkle_root()


def test_rows_keep_their_labels_and_are_scaled_by_the_training_rows():
    data, said = load(WINE)
    trained = WINE[data.trained_rows]
    assert (data.n_train, len(data.y_test), data.class_names, said) == (32, 8, ("red", "white"), "")
    assert [data.class_names[label] for label in data.y_train] == trained["target"].tolist()
    numbers = ["acid", "sugar"]
    tested = (WINE[~data.trained_rows][numbers] - trained[numbers].mean()) / trained[numbers].std(ddof=0)
    np.testing.assert_allclose(data.x_test, tested, atol=1e-6)


def test_a_constant_column_is_left_out_by_name():
    data, said = load(WINE.assign(year=2020, empty=np.nan))
    assert data.merkle_root() == load(WINE)[0].merkle_root()
    assert "'year', 'empty'" in said


def test_a_missing_number_is_the_training_mean_and_a_row_without_label_is_dropped():
    data, said = read("a,target\n1,x\n?,y\n5,x\n7,\n", test_file=file_of("target,a\ny,NA\nx,100\n"), scale="none")
    assert (data.x_train.ravel().tolist(), data.x_test.ravel().tolist()) == ([1, 3, 5], [3, 100])
    assert (data.y_test.tolist(), data.trained_rows.tolist()) == ([1, 0], [True, True, True, False])
    assert "t.csv:5 has no label" in said
    assert "mean in 'a'" in said


def test_texts_are_one_hot_and_names_are_left_out():
    table = WINE.assign(cask=np.array(["oak", "steel", None])[ROWS % 3], name=[f"wine {row}" for row in ROWS])
    data, said = load(table, ignore=["acid", "sugar"])
    assert data.x_train.tolist() == [[[1, 0], [0, 1], [0, 0]][row % 3] for row in ROWS[data.trained_rows]]
    assert "'name'" in said
    assert load(WINE, categorical="sugar")[0].input_shape == (8,)


def test_one_value_typed_in_two_ways_is_joined_or_refused():
    wine = WINE.assign(target=np.array(["ros\u00e9", "rose\u0301", "red", "Red"])[ROWS % 4])
    with pytest.raises(UserError, match="'Red', 'red'"):
        load(wine)
    assert load(wine[wine.target != "Red"])[0].class_names == ("red", "ros\u00e9")


def test_numbered_labels_with_gaps_are_renumbered_in_their_order():
    data, said = read(WINE.assign(target=np.array([10, 9, 5000])[ROWS % 3]).to_csv(index=False))
    assert (data.n_classes, data.class_names) == (3, ("9", "10", "5000"))
    assert "5000" in said


def test_a_rare_class_stays_among_the_training_rows():
    data, _ = load(WINE.assign(target=[*"abcdefgh", *"z" * 32]), test_fraction=0.75)
    assert (len(set(data.y_train)), len(data.y_test)) == (9, 30)


def test_users_are_in_natural_order_and_no_feature():
    data, _ = load(WINE.assign(site=np.array(["h10", "h2", "h1", "h3"])[ROWS // 10]), user="Site")
    assert data.users.tolist() == np.array([3, 1, 0, 2])[ROWS[data.trained_rows] // 10].tolist()
    assert data.input_shape == (2,)


def test_several_tables_are_training_and_test_rows_or_those_of_peers():
    assert len(load((WINE[:30], WINE[30:]))[0].y_test) == 10
    data, _ = load([WINE[at : at + 10] for at in range(0, 40, 10)], test=WINE[:3])
    assert data.users.tolist() == (ROWS // 10).tolist()


def test_targets_stay_numbers_for_a_regression():
    data, _ = load(WINE, classes=False, label=["acid", "sugar"])
    assert data.y_train.tolist() == WINE[data.trained_rows][["acid", "sugar"]].to_numpy().tolist()
    assert data.n_classes == 2


@pytest.mark.extended
def test_hugging_face_splits_images_and_class_names():
    datasets = pytest.importorskip("datasets")
    from PIL import Image

    def png(grey):
        file = io.BytesIO()
        Image.new("L", (6, 5), int(grey)).save(file, "png")
        return {"bytes": file.getvalue(), "path": None}

    kinds = {"image": datasets.Image(), "kind": datasets.ClassLabel(names=["dog", "cat"])}

    def make(labels):
        columns = {"image": [png(51 * (label + 1)) for label in labels], "kind": labels}
        return datasets.Dataset.from_dict(columns, datasets.Features(kinds))

    splits = datasets.DatasetDict(train=make([0, 1, 1, 0]), test=make([-1, -1]), validation=make([1]))
    data, said = load(splits)
    assert (data.class_names, data.y_test.tolist(), data.input_shape) == (("dog", "cat"), [1], (5, 6, 1))
    np.testing.assert_allclose(data.x_train[:, 0, 0, 0], [0.2, 0.4, 0.4, 0.2])
    assert "left out 'test'" in said
    assert load(splits["train"].select([0, 1, 2]))[0].n_train == 2


@pytest.mark.parametrize(
    ("content", "params", "sentence"),
    [
        ("a,b\n1,x\n2,y\n", {}, r"params\.label: is missing.*'b', 'a'"),
        ("a,target\n1,x\n2,y\n", {"label": "targt"}, "did you mean 'target'"),
        ("a,target\n1,x\n2,y\n3o,x\n", {}, r"t\.csv:4.*'a'.*'3o'"),
        ("a,target\n1,x\ninf,y\n3,x\n", {}, r"t\.csv:3.*'a'"),
        ("a,target\n1,0.5\n2,1.5\n", {}, r"learning\.loss"),
        ("a,target\n1,x\n2,x\n", {}, "at least two classes"),
        ("a,target\n1,x\n1,y\n1,x\n", {}, "no column is left"),
        ("a,u,target\n1,p,x\n2,,y\n", {"user": "u"}, r"t\.csv:3.*'u'"),
        ("a,target\n1,x\n2,y\n", {"test_file": file_of("b,target\n1,x\n")}, "has no column 'a'"),
        ("a,target\n1,x\n2,y\n", {"features": ["a", "target"]}, "lists the label"),
        (WINE.to_parquet()[:-20], {}, "damaged Parquet"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_wrong_table_is_one_sentence(content, params, sentence):
    with pytest.raises(UserError, match=sentence):
        read(content, **params)


CELLS = st.sampled_from(["1", "2", "0.5", "-3", "1e39", "1e-320", "inf", "", "?", "x", "y", '"', "1,5", "é"])
TABLES = st.lists(st.lists(CELLS, min_size=3, max_size=3).map(";".join), max_size=8).map(
    lambda rows: "\n".join(["a;b;target", *rows]).encode()
)


@settings(max_examples=60, derandomize=True, deadline=None, database=None)
@given(st.one_of(TABLES, st.binary(max_size=40)), st.sampled_from([None, "b"]))
def test_any_bytes_give_finite_records_or_one_sentence(content, user):
    with suppress(UserError):
        data, _ = read(content, user=user)
        assert np.isfinite(data.x_train).all()
        assert np.isfinite(data.x_test).all()
        assert data.n_train > 0 < len(data.y_test)
