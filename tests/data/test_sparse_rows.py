"""Sparse samples give what the dense array gives, and never become dense as a whole."""

import struct

import jax
import numpy as np
import pytest
from scipy import sparse

from simdfl.data.dataset import leaves_of
from simdfl.data.sparse_rows import SparseRows
from simdfl.errors import UserError
from simdfl.learning.data_guards import without_trained_samples
from simdfl.learning.datasets import from_arrays
from simdfl.learning.engine.device_rows import for_device
from simdfl.learning.partitioning.private_shards import Shards
from simdfl.learning.poison import EdgeCase, Relabel, Stamp
from simdfl.notices import collecting

RNG = np.random.default_rng(0)
X = (RNG.standard_normal((60, 30)) * (RNG.random((60, 30)) < 0.2)).astype(np.float32)
X[[0, 39]] = 0
Y = np.arange(60) % 2


def data_of(x):
    return from_arrays((x[:40], Y[:40], x[40:], Y[40:]))


@pytest.mark.parametrize("form", [sparse.csr_matrix, sparse.csc_array, sparse.coo_matrix, sparse.lil_array])
def test_every_format_gives_the_rows_of_the_array(form):
    data = from_arrays((form(X[:40].astype(float)), Y[:40], X[40:], Y[40:]))
    assert isinstance(data.x_test, SparseRows)
    assert data.x_train[:].dtype == np.float32
    assert np.array_equal(data.x_train[:], X[:40])
    assert np.array_equal(data.x_test[:], X[40:])


@pytest.mark.parametrize("x", [X, X[1:39], 0 * X])
def test_a_device_makes_the_same_batches(x):
    indices = np.array([[0, 5, 5], [len(x) - 1, 1, 2]], np.int32)
    rows = SparseRows.of(x)
    assert np.array_equal(rows[indices], x[indices])
    assert np.array_equal(jax.jit(lambda data, at: data[at])(for_device(rows), indices), x[indices])


def test_a_leaf_is_the_same_however_the_row_was_stored_and_the_matrix_stays():
    given = sparse.csr_array(([1.0, 0.0, 3.0, 1.0], [4, 2, 1, 4], [0, 4]), shape=(1, 6))
    leaf = b"train/sparse" + struct.pack("<IIIIff", 7, 6, 1, 4, 3.0, 2.0)
    assert leaves_of(b"train", SparseRows.of(given), np.array([7])) == [leaf]
    assert given.indices.tolist() == [4, 2, 1, 4]


def test_an_opening_of_the_longest_rows_fits_its_bound():
    shards = Shards(data_of(sparse.csr_array(X)), [np.arange(20), np.arange(20, 40)])
    sizes = [shards.open(peer, np.array([place])).size_bytes for peer in (0, 1) for place in range(20)]
    assert max(sizes) <= shards.opening_bytes(1)


@pytest.mark.parametrize("poison", [Relabel((1, 1)), Stamp(1), EdgeCase(0, 1, tail=0.3)])
def test_an_attack_has_the_same_goal_and_keeps_it_sparse(poison, monkeypatch):
    monkeypatch.setattr("simdfl.data.sparse_rows.DENSE_BYTES", 4 * 30 * 3)
    (x, y), (dense_x, dense_y) = poison.goal(data_of(sparse.csr_array(X))), poison.goal(data_of(X))
    assert isinstance(x, SparseRows)
    assert np.array_equal(x[:], dense_x)
    assert np.array_equal(y, dense_y)


def test_test_rows_that_were_trained_on_are_left_out():
    x, y = sparse.random_array((400, 500), density=0.02, rng=0, format="csr"), np.arange(400) % 2
    with collecting():
        data = without_trained_samples(from_arrays((x[:350], y[:350], x[300:], y[300:])))
    assert np.array_equal(data.x_test[:], x[350:].toarray().astype(np.float32))


@pytest.mark.parametrize("value", [np.nan, 1e300])
def test_a_value_that_is_not_finite_is_refused_with_its_place(value):
    x = X.astype(float)
    x[42, 7] = value
    with pytest.raises(UserError, match=r"x_test must hold finite numbers; correct column 7 .* of sample 2"):
        data_of(sparse.csr_array(x))
