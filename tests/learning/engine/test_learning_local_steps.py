"""Rounds of local steps, against the same steps written in numpy."""

from dataclasses import replace
from types import SimpleNamespace

import jax
import numpy as np
import pytest

from simdfl.data.dataset import Dataset
from simdfl.learning.engine.gradients import GradientEngine
from simdfl.learning.engine.handles import Slot
from simdfl.learning.engine.local_steps import make_local_steps
from simdfl.learning.models import MODELS
from simdfl.learning.poison import Relabel
from simdfl.learning.sampling import batch_indices, batch_seed, stretch_seed

F = np.float32
BATCH, STEPS = 7, 5
draw = np.random.default_rng(3)
DATA = Dataset(
    "dots",
    draw.normal(size=(60, 6)).astype(F),
    draw.integers(0, 3, 60).astype(np.int32),
    draw.normal(size=(20, 6)).astype(F),
    draw.integers(0, 3, 20).astype(np.int32),
    3,
)


def local_steps(name, count=STEPS, **params):
    optimiser = SimpleNamespace(name=name, learning_rate=0.05, params=params)
    return make_local_steps(SimpleNamespace(count=count, optimiser=optimiser, moments="reset"))


def engine(steps=None, *, own_states=True, lanes=4):
    model = MODELS["mlp"]((6,), 3, hidden=[5], lanes=lanes)
    return GradientEngine(model, DATA, BATCH, own_states=own_states, local_steps=steps, states=64)


class Sgd:
    def step(self, y, g):
        return y + F(-0.05) * g


class Momentum:
    moment = F(0)

    def step(self, y, g):
        self.moment = F(0.9) * self.moment + g
        return y + F(-0.05) * self.moment


class AdamW:
    mean = square = F(0)
    p = q = F(0)

    def step(self, y, g):
        self.mean = F(0.9) * self.mean + F(1 - 0.9) * g
        self.square = F(0.95) * self.square + F(1 - 0.95) * (g * g)
        self.p, self.q = self.p * F(0.9) + F(1 - 0.9), self.q * F(0.95) + F(1 - 0.95)
        mean, square = self.mean * (F(1) / self.p), self.square * (F(1) / self.q)
        return y + F(-0.05) * (mean / (np.sqrt(square) + F(1e-8)) + F(0.1) * y)


@pytest.mark.parametrize(
    ("name", "twin", "params"),
    [("sgd", Sgd, {}), ("momentum", Momentum, {}), ("adamw", AdamW, {"weight_decay": 0.1})],
)
def test_a_round_is_its_numpy_twin_bit_for_bit(name, twin, params):
    rounds, single = engine(local_steps(name, **params)), engine()
    x = rounds.model.init(np.random.default_rng(1))
    seed = b"s" * 32
    update = rounds.request(rounds.put(x), seed).value()
    y, optimiser, records = x, twin(), batch_indices(seed, 60, BATCH * STEPS)
    for step in range(STEPS):
        batch = records[step * BATCH : (step + 1) * BATCH]
        y = optimiser.step(y, gradient(single, y, batch))
    assert np.array_equal(update, x - y)


def gradient(single, params, records):
    """The engine's own gradient at params on these records: `population` maps any draw to them."""
    seed = b"t" * 32
    drawn = batch_indices(seed, 1000, BATCH)
    population = np.zeros(1000, dtype=np.int64)
    assert len(set(drawn)) == BATCH
    population[drawn] = records
    single._alive.clear()
    return single.request(single.put(params), seed, None, population).value()


def test_a_round_does_not_see_its_company():
    together, alone = engine(local_steps("adamw")), engine(local_steps("adamw"))
    x = together.model.init(np.random.default_rng(2))
    seeds = [bytes([k]) * 32 for k in range(6)]
    asked = [together.request(together.put(x), seed) for seed in seeds]
    for seed, handle in zip(seeds, asked):
        assert np.array_equal(handle.value(), alone.request(alone.put(x), seed).value())


def test_each_round_leaves_its_own_moments():
    steps = replace(local_steps("momentum"), keeps_moments=True)
    together, alone = engine(steps), engine(steps)
    x, seeds = together.model.init(np.random.default_rng(2)), [batch_seed(b"", 0, maker) for maker in range(3)]
    asked = [together.request(together.put(x), seed) for seed in seeds]
    moments = [np.asarray(jax.tree.leaves(handle.moments())[0]) for handle in asked]
    assert len({moment.tobytes() for moment in moments}) == 3
    assert np.allclose(moments[2], jax.tree.leaves(alone.request(alone.put(x), seeds[2]).moments())[0])


def test_all_stretches_of_a_round_are_of_its_maker_and_step():
    seed = stretch_seed(batch_seed(b"", 5, 7, canary_seed=1), 2)
    assert (seed.step, seed.contributor) == (5, 7)


def test_a_gradient_is_stored_for_its_lane():
    slot = Slot(None, b"state", 0, np.arange(3), np.arange(3))
    assert replace(slot, lane=1).content() != slot.content()


def test_shared_and_own_states_give_the_same_round():
    shared, own = (engine(local_steps("momentum"), own_states=kind) for kind in (False, True))
    x = shared.model.init(np.random.default_rng(2))
    first, second = (made.request(made.put(x), b"a" * 32).value() for made in (shared, own))
    assert np.array_equal(first, second)


def test_a_poisoned_round_is_another_one_and_leaves_honest_ones_alone():
    made, clean = engine(local_steps("sgd")), engine(local_steps("sgd"))
    x = made.model.init(np.random.default_rng(2))
    poisoned = made.request(made.put(x), b"a" * 32, Relabel((2, 1, 0)))
    honest = made.request(made.put(x), b"a" * 32)
    assert not np.array_equal(poisoned.value(), honest.value())
    assert np.array_equal(honest.value(), clean.request(clean.put(x), b"a" * 32).value())


def test_moments_go_on_where_nobody_checks():
    """Two rounds of five steps are one of ten, unless moments begin anew."""
    x, seeds = engine().model.init(np.random.default_rng(2)), (b"a" * 32, b"b" * 32)
    ends = {}
    for keeps_moments in (False, True):
        made = engine(replace(local_steps("momentum"), keeps_moments=keeps_moments))
        first = made.request(made.put(x), seeds[0])
        reached = x - first.value()
        ends[keeps_moments] = reached - made.request(made.put(reached), seeds[1], moments=first.moments()).value()
    single, y, twin = engine(), x, Momentum()
    for seed in seeds:
        records = batch_indices(seed, 60, BATCH * STEPS)
        for step in range(STEPS):
            y = twin.step(y, gradient(single, y, records[step * BATCH : (step + 1) * BATCH]))
        y = x - (x - y) if seed is seeds[0] else y
    assert np.allclose(ends[True], y, atol=1e-6)
    assert not np.allclose(ends[False], y, atol=1e-3)


def test_a_round_takes_as_long_as_its_steps():
    assert engine(local_steps("sgd")).sizes.gradient_flops == STEPS * engine().sizes.gradient_flops
