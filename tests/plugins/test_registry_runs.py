"""Own pieces of every kind in a run, and what a run says of wrong ones."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import networkx as nx
import numpy as np
import pytest

from simdfl.aggregation.contract import RowRule
from simdfl.chain.profiles import PROFILES
from simdfl.errors import UserError
from simdfl.learning.datasets import from_arrays
from simdfl.learning.models import logistic
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.rng import Rng
from simdfl.scenario.from_python import load_given
from simdfl.simulation import build

STREAM = Rng(1).stream("records")
Y = STREAM.integers(3, size=90)
X = np.eye(3)[Y] + STREAM.normal(0, 0.1, (90, 3))
SMALL: dict[str, Any] = {
    "protocol": {"name": "parameter_server", "steps": 2},
    "peers.count": 5,
    "topology.name": "complete",
    "learning.dataset": (X[:60], Y[:60], X[60:], Y[60:]),
    "learning.model": logistic,
}


def run(**changes: Any) -> Any:
    settings = {key.replace("__", "."): value for key, value in changes.items()}
    return build(load_given(SMALL, settings, None, ()).scenario).run()


class Short(Byzantine):
    def craft(self, turn: Turn) -> np.ndarray:
        return np.ones(3)


class Forgetful(Byzantine):
    def craft(self, turn: Turn) -> np.ndarray:  # type: ignore[return]
        np.ones(12)


class KeepsCoalitionOut(Byzantine):
    def __init__(self, scale: float = 2.0) -> None:
        self.scale = scale

    def craft(self, turn: Turn) -> np.ndarray:
        return self.scale * turn.own_gradient()


class ForgetsCoalition(KeepsCoalitionOut):
    def __init__(self, scale: float = 2.0, **base: Any) -> None:
        self.scale = scale


class Undecided(Byzantine):
    def reveals(self, turn: Turn) -> bool:  # type: ignore[return]
        bool(turn.step > 3)


class Failing(Byzantine):
    def craft(self, turn: Turn) -> np.ndarray:
        return np.ones(2) + np.ones(3)


def first(rows: np.ndarray) -> np.ndarray:
    return rows[0]


class Unchanged(RowRule):
    def combine(self, rows: np.ndarray) -> np.ndarray:
        return rows


def forgetful(rows: np.ndarray) -> None:
    rows.mean(axis=0)


def test_every_kind_of_piece_can_be_an_object() -> None:
    line = nx.path_graph(["a", "b", "c", "d", "e"])
    slow = replace(PROFILES["app_chain"], name="slow", block_time_s=3.0)
    result = run(protocol__rule=first, topology=line, chain=slow, learning__optimiser__name="optax:lion")
    assert result.completed
    assert len(result.topology) == 4
    assert result.params.shape == (12,)


def test_own_data_are_learned() -> None:
    assert run(protocol__steps=30, learning__optimiser__learning_rate=1.0).accuracy > 0.9


@pytest.mark.parametrize(
    ("changes", "sentence"),
    [
        (
            {"adversaries": [{"name": Short, "count": 1}]},
            r"Short.craft \(line .*\) returned an array of shape \(3,\); it must return .* \(12,\)",
        ),
        (
            {"adversaries": [{"name": Undecided, "count": 1}], "protocol": {"name": "verified", "steps": 2}},
            r"Undecided.reveals \(line .*\) returned nothing; it must return true or false",
        ),
        (
            {"adversaries": [{"name": KeepsCoalitionOut, "count": 1}]},
            r"KeepsCoalitionOut.__init__ must take \*\*base",
        ),
        (
            {"adversaries": [{"name": ForgetsCoalition, "count": 1}]},
            r"ForgetsCoalition.__init__ must take \*\*base",
        ),
        ({"adversaries": [{"name": Forgetful, "count": 1}]}, r"Forgetful.craft \(line .*\) returned nothing"),
        (
            {"adversaries": [{"name": first, "count": 1}]},
            r"first \(line .*\) must take \(honest_rows, n_byzantine",
        ),
        ({"protocol__rule": Unchanged}, r"Unchanged.combine \(line .*\) returned an array of shape \(5, 12\)"),
        ({"protocol__rule": forgetful}, r"forgetful \(line .*\) returned nothing"),
        ({"adversaries": [{"name": Failing, "count": 1}]}, r"in Failing.craft: .*\n  ValueError: operands could"),
        ({"protocol__rule": np.median}, r"median returned an array of shape \(\); it must return .* \(12,\)"),
        ({"learning__model": first}, r"learning.model: first .* must take \(input_shape, n_classes\)"),
        ({"topology": nx.cycle_graph(4)}, "topology: the graph holds 4 peers, wanted n=5"),
        ({"topology": nx.empty_graph(5)}, "topology: .* no connected graph"),
        (
            {"learning__dataset": (X, Y, X)},
            r"learning.dataset: needs the four arrays .* got 3",
        ),
        (
            {"learning__dataset": (X, Y, X, Y[:-1])},
            r"learning.dataset: x_test must be samples .* \(90, 3\) and \(89,\)",
        ),
    ],
)
def test_a_wrong_piece_is_the_users_mistake(changes: dict[str, Any], sentence: str) -> None:
    with pytest.raises(UserError, match=sentence):
        run(**changes)


@pytest.mark.parametrize(
    ("arrays", "sentence"),
    [
        ((X, Y), r"needs the four arrays \(x_train, y_train, x_test, y_test\), got 2"),
        (([[1, 2], [3]], [0, 1], [[1, 2]], [0]), "give every row the same length"),
        ((X, Y, X, Y + 0.5), r"y holds numbers such as 0.5.*learning\.loss"),
        ((X * np.nan, Y, X, Y), "x_train must hold finite numbers"),
        ((X, Y, X[:, :2], Y), r"samples have shape \(3,\) in x_train and \(2,\) in x_test"),
        ((X, 0 * Y, X, 0 * Y), "at least two classes"),
    ],
)
def test_wrong_arrays_are_named(arrays: Any, sentence: str) -> None:
    with pytest.raises(UserError, match=sentence):
        from_arrays(arrays)


def test_arrays_are_copied() -> None:
    x, y = X.astype(np.float32), Y.astype(np.int32)  # the types that need no conversion
    data = from_arrays((x, y, x, y))
    x[:], y[:] = 0.0, 0
    for samples, labels in ((data.x_train, data.y_train), (data.x_test, data.y_test)):
        np.testing.assert_array_equal(samples, X.astype(np.float32))
        np.testing.assert_array_equal(labels, Y)
