"""Data given as arrays, or as LEAF's files."""

from __future__ import annotations

import json
from contextlib import suppress
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simdfl.data.loaders.leaf import load_leaf
from simdfl.errors import UserError
from simdfl.inputs.named_files import Found, NamedFile
from simdfl.learning.datasets import load_dataset
from simdfl.notices import collecting
from simdfl.rng import Rng

X = np.arange(80.0).reshape(40, 2)
Y = np.arange(40) % 2


def load(data, classes=True, **params):
    with collecting() as said:
        return load_dataset(data, params, Rng(1).stream("dataset"), classes=classes), " ".join(said)


def labelled(y, **more):
    return load((X[:30], y[:30], X[30:], y[30:]), **more)


@pytest.mark.parametrize(
    "y", [Y * 5000, Y * 10**15, 2 * Y - 1, Y + 0.0, Y > 0, np.array(["no", "yes"])[Y], Y[:, None], pd.Series(Y)]
)
def test_any_two_labels_are_the_same_two_classes(y):
    assert labelled(y)[0].merkle_root() == labelled(Y)[0].merkle_root()
    assert labelled(y)[0].n_classes == 2


def test_wide_gaps_are_closed_and_small_ones_kept_with_a_notice():
    assert not labelled(Y)[1]
    assert "5000" in labelled(Y * 5000)[1]
    data, said = labelled(Y + 1)
    assert (data.n_classes, data.y_test[0]) == (3, 1)
    assert "classes 0" in said


@pytest.mark.parametrize("y", [Y + 0.5, np.arange(40.0) * 3, np.eye(2)[Y]])
def test_targets_that_are_no_classes_point_to_the_loss(y):
    with pytest.raises(UserError, match=r"learning\.loss"):
        labelled(y)
    assert labelled(y, classes=False)[0].y_test.tolist() == y[30:].tolist()


def test_a_value_that_is_no_number_is_named_by_its_column():
    x = pd.DataFrame(X, columns=["a", "b"]).assign(b=np.nan)
    for records, column in ((x, "'b'"), (x.to_numpy(), "1")):
        with pytest.raises(UserError, match=f"x_train .* column {column}"):
            load((records, Y, records, Y))


def test_each_peer_keeps_its_pair():
    pairs = [(X[at : at + 10], Y[at : at + 10]) for at in range(0, 40, 10)]
    data, said = load(pairs)
    assert data.users.tolist() == (data.x_train[:, 0] // 20).tolist()
    assert "8 of the samples are held out" in said
    data, said = load(pairs, test=(X[:3], Y[:3]))
    assert (data.n_train, len(data.y_test), said) == (40, 3, "")


def test_two_pairs_are_training_and_test_records():
    assert load(((X[:30], Y[:30]), (X[30:], Y[30:])))[0].merkle_root() == labelled(Y)[0].merkle_root()


def leaf(content, **params):
    raw = content if isinstance(content, bytes) else json.dumps(content).encode()
    file = NamedFile(Found("u.json", "u.json", Path("u.json"), "0", len(raw), raw))
    with collecting():
        return load_leaf(Rng(1).stream("dataset"), None, file=file, **params)


def test_leaf_users_keep_the_order_of_their_list_and_a_record_each():
    records = {user: {"x": [[at, 0], [at, 1]], "y": [0.0, 1.0]} for at, user in enumerate("abcd")}
    data = leaf({"users": list("dcba"), "user_data": records}, test_fraction=0.9, shape=[1, 2, 1])
    assert set(data.users) == {0, 1, 2, 3}
    assert data.users.tolist() == (3 - data.x_train[:, 0, 0, 0]).tolist()


VALUES = st.recursive(st.sampled_from([0, 1, 1.5, 10**400, "a", None, True]), st.lists, max_leaves=6)
ROWS = st.one_of(VALUES, st.lists(st.lists(st.integers(0, 1), min_size=1, max_size=2), min_size=2, max_size=2))
USER = st.fixed_dictionaries(
    {"x": ROWS, "y": st.one_of(st.just([0, 1]), st.lists(VALUES, min_size=2, max_size=2))}
)
FILES = st.fixed_dictionaries(
    {"user_data": st.dictionaries(st.sampled_from("ab"), USER)}, optional={"users": VALUES}
)


@settings(max_examples=60, derandomize=True, deadline=None, database=None)
@given(st.one_of(FILES, VALUES, st.binary(max_size=20)))
def test_any_leaf_file_gives_records_or_one_sentence(content):
    with suppress(UserError):
        data = leaf(content)
        assert len(data.users) == data.n_train > 0
