"""A user's compression or optimiser that remembers earlier calls is never called verified."""

import itertools

import jax
import numpy as np
import optax
import pytest

from simdfl.errors import UserError
from simdfl.learning.optimisation.compression import Float16
from tests.support.small_runs import run_small

JOB = ("protocol.steps=4", "protocol.checks=2", "peers.count=7", "contracts.assumed_byzantine=2")


class Stateless(Float16):
    """Half precision under a name of the user's."""

    def factor(self, values):
        return 1

    def pack(self, values):
        return super().pack(values * np.float32(self.factor(values)))


class WarmStart(Stateless):
    """It scales by the last message, as a low-rank method starts from its last factors."""

    def factor(self, values):
        last = self.__dict__.get("last", 1.0)
        self.__dict__["last"] = 1 + abs(values).max()
        return last


class Scheduled(Stateless):
    """It changes only after many calls, long after any probe at the start."""

    def factor(self, values):
        return 1 + (next(self.__dict__.setdefault("calls", itertools.count())) > 15)


class Seldom(Stateless):
    """A single call differs."""

    def factor(self, values):
        return 1 + (next(self.__dict__.setdefault("calls", itertools.count())) == 12)


class RunningPeak(Stateless):
    """It scales by the largest value so far, which any large trial vector would fix for good."""

    def factor(self, values):
        self.__dict__["peak"] = max(self.__dict__.get("peak", 0.0), abs(values).max())
        return 1 / self.peak


class SharedSchedule(Stateless):
    """Its counter is outside of the object, so that an unused copy follows it too."""

    calls = None

    def factor(self, values):
        return 1 + (next(SharedSchedule.calls) > 40)


class Unseeded(Stateless):
    def __init__(self):
        self.__dict__["drawn"] = np.random.default_rng().uniform(1, 2)

    def factor(self, values):
        return self.drawn


def scaled_by(factor):
    def update(gradient, state, params=None):
        return jax.tree.map(lambda leaf: -0.1 * factor() * leaf, gradient), state

    return optax.GradientTransformation(lambda params: (), update)


def plain(learning_rate):
    return scaled_by(lambda: 1.0)


def counting(learning_rate):
    """Compiling freezes this counter, so that all calls in one process would agree."""
    calls = itertools.count(1)
    return scaled_by(lambda: 1 / next(calls))


def calling_back(learning_rate):
    """It asks Python in each step, whose answer changes after a while."""
    calls, shape = itertools.count(), jax.ShapeDtypeStruct((), np.float32)
    return scaled_by(lambda: jax.pure_callback(lambda: np.float32(1 + (next(calls) > 4)), shape))


@pytest.mark.parametrize("protocol", ["verified", "btard"])
@pytest.mark.parametrize("kind", [WarmStart, Scheduled, Seldom, RunningPeak, SharedSchedule, Unseeded])
def test_a_compression_with_memory_is_refused(kind, protocol):
    SharedSchedule.calls = itertools.count()
    with pytest.raises(UserError, match=r"learning\.compression"):
        run_small(*JOB, f"protocol.name={protocol}", f"learning.compression.name={__name__}:{kind.__name__}")


@pytest.mark.parametrize(
    ("key", "name"),
    [
        ("learning.optimiser", "counting"),
        ("learning.optimiser", "calling_back"),
        ("learning.local_steps.optimiser", "counting"),
    ],
)
def test_an_optimiser_with_memory_is_refused(key, name):
    with pytest.raises(UserError, match=f"{key}.name: .* different steps"):
        run_small(
            *JOB, "learning.local_steps={count: 2, optimiser: {name: sgd}}", f"{key}.name={__name__}:{name}"
        )


def test_stateless_ones_give_the_weights_of_their_shipped_equals():
    own, _ = run_small(*JOB, "beacon.paired=true", f"learning.compression.name={__name__}:Stateless")
    shipped, _ = run_small(*JOB, "beacon.paired=true", "learning.compression.name=float16")
    assert np.array_equal(own.peers[0].state.params, shipped.peers[0].state.params)
    assert run_small(*JOB, f"learning.optimiser.name={__name__}:plain")[1].completed


def test_a_protocol_without_verification_takes_them():
    changes = "protocol.name=all_reduce", f"learning.compression.name={__name__}:WarmStart"
    assert run_small(*JOB, *changes)[1].completed
