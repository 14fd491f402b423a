"""Optimisers, local steps and whole runs in portable arithmetic."""

from __future__ import annotations

from dataclasses import replace

import jax
import jax.numpy as jnp
import numpy as np
import optax
import pytest

from simdfl.errors import UserError
from simdfl.learning.devices import PORTABLE_FACTOR
from simdfl.learning.engine import kernels, local_steps
from simdfl.learning.engine.lazy_steps import StepEngine
from simdfl.learning.optimisation.local_optimisers import adamw
from simdfl.learning.optimisation.optimisers import Optimiser, _make_portable_step, make_optimiser
from simdfl.learning.optimisation.schedules import make_schedule
from simdfl.learning.portable.compiling import portable
from simdfl.learning.portable.form import Form
from tests.support.audited_run import audit_with_head, build_run, found

pytestmark = pytest.mark.extended
PORTABLE = "protocol.arithmetic.name=portable"
HERE = "tests.learning.portable.test_portable_training"
START, *GRADIENTS = np.random.default_rng(0).normal(size=(5, 40)).astype(np.float32)
COSINE = {"name": "cosine", "initial": 0.3, "params": {"steps": 3, "final": 0.1}}
STAIRS = {"name": "step", "initial": 0.3, "params": {"every": 2, "factor": 0.5}}
MILESTONES = {"name": "milestones", "initial": 0.3, "params": {"at": [3], "warm_up": 2}}
OPTIMISERS = [
    ("sgd", {}, STAIRS),
    ("momentum", {"nesterov": True, "decay": 0.1}, COSINE),
    ("adam", {"b1": 0.0}, 0.1),
    ("adam", {"weight_decay": 0.2}, 0.1),
    ("adamw", {"weight_decay": 0.2}, COSINE),
    ("fedyogi", {"tau": 0.5}, MILESTONES),
    ("optax:adamw", {}, COSINE),
    ("optax:lamb", {}, 0.1),
]


def loss_without_rule(outputs, targets):
    return jnp.arctan(outputs)


def optimiser_without_rule(learning_rate):
    return optax.stateless(lambda gradient, _: jax.tree.map(jnp.arctan, gradient))


def walk(optimiser):
    params, state = START, optimiser.init(START)
    for gradient in GRADIENTS:
        params, state = optimiser.update(params, state, gradient)
    return params, state


@pytest.mark.parametrize("name, params, rate", OPTIMISERS)
def test_an_optimiser_steps_as_in_optax_and_is_lowered(name, params, rate):
    plain = make_optimiser(name, params, rate, forms=("flat",))
    interpreted = replace(plain, is_interpreted=True)
    got, wanted = walk(interpreted), walk(plain)
    assert jax.tree.structure(got) == jax.tree.structure(wanted)
    for one, other in zip(jax.tree.leaves(got), jax.tree.leaves(wanted)):
        assert one.dtype == other.dtype
        np.testing.assert_allclose(one, other, atol=3e-5)
    for platform, form in (("cuda", Form.FLOAT64), ("tpu", Form.INT8)):
        lowered = _make_portable_step.lowered(interpreted, *got, START, platform=platform, form=form)
        assert platform == "cuda" or "xf64>" not in lowered.as_text()


@pytest.mark.parametrize("every", [3, 41, 47])
def test_a_staircase_drops_exactly_at_its_steps(every):
    rate = make_schedule({"name": "step", "initial": 1.0, "params": {"every": every, "factor": 0.5}})
    steps = np.arange(4 * every, dtype=np.int32)
    np.testing.assert_allclose(portable(rate)(steps), 0.5 ** (steps // every), rtol=1e-6)


def test_steps_in_lanes_have_the_bits_of_a_single_step():
    optimiser = make_optimiser("optax:lamb", {}, 0.1, is_interpreted=True, forms=("flat",))
    state, engine = optimiser.init(START), StepEngine(optimiser, 3)
    handles = [engine.request(Known(gradient), state, START) for gradient in GRADIENTS[:2]]
    for handle, gradient in zip(handles, GRADIENTS):
        wanted, after = optimiser.update(START, state, gradient)
        assert (START + handle.value()[0]).tobytes() == wanted.tobytes()
        assert optimiser.state_bytes(handle.value()[1]) == optimiser.state_bytes(after)


class Known:
    def __init__(self, gradient):
        self.value = lambda: gradient


def test_a_local_adamw_step_is_its_formula_in_numpy():
    optimiser, one = Optimiser("adamw", adamw(0.1, weight_decay=0.01)), np.float32(1)
    params, g = START[None], GRADIENTS[0]
    got, _ = local_steps.make_portable_step(
        optimiser, params, local_steps.begin_portable_steps(optimiser, params), g[None]
    )
    mean = (1 - 0.9) * g * (one / np.float32(1 - 0.9))
    square = (1 - 0.95) * (g * g) * (one / np.float32(1 - 0.95))
    assert (
        np.asarray(got).tobytes() == (START + -0.1 * (mean / (np.sqrt(square) + 1e-8) + 0.01 * START)).tobytes()
    )


@pytest.mark.parametrize(
    "setting",
    [
        f"learning.loss.name={HERE}:loss_without_rule",
        f"learning.optimiser.name={HERE}:optimiser_without_rule",
        f"learning.local_steps={{count: 2, optimiser: {{name: '{HERE}:optimiser_without_rule'}}}}",
    ],
)
def test_a_primitive_without_a_rule_is_refused_before_the_run(setting):
    with pytest.raises(UserError, match="primitive 'atan'"):
        build_run(PORTABLE, "protocol.name=all_reduce", setting)


def test_a_scenario_can_set_another_factor_which_the_deadlines_allow_for():
    usual, slow = (
        build_run(PORTABLE, "learning.nominal_parameters=10_000", "learning.nominal_flops=1e12", *more)
        for more in ([], ["peers.portable_factor=5"])
    )
    usual_s, slow_s = (world.peers[0].gradient_s(world.training.engine) for world in (usual, slow))
    assert slow_s == pytest.approx(5 / PORTABLE_FACTOR * usual_s)
    assert slow.job.terms.commit_s > usual.job.terms.commit_s + slow_s - usual_s


def test_devices_charge_the_measured_factor_as_a_cost_of_verification():
    settings = (["protocol.name=all_reduce"], ["protocol.name=all_reduce", PORTABLE], [PORTABLE])
    worlds = [build_run(*overrides) for overrides in settings]
    plain, twin, verified = (world.peers[0].gradient_s(world.training.engine) for world in worlds)
    assert (twin, verified) == pytest.approx((plain, PORTABLE_FACTOR * plain))
    assert worlds[1].training.genesis.digest == worlds[2].training.genesis.digest


@pytest.mark.slow
def test_a_run_computes_nothing_that_an_audit_reproduces_the_ordinary_way(tmp_path, monkeypatch):
    for kernel in (kernels.shared_gradients, kernels.own_gradients, kernels.given_gradients):
        monkeypatch.setattr(kernel, "_plain", None)
    for name in ("engine.lanes.make_step", "optimisation.optimisers._make_compiled_step"):
        monkeypatch.setattr(f"simdfl.learning.{name}", None)
    rounds = "learning.local_steps={count: 2, optimiser: {name: adamw, learning_rate: 0.01}}"
    world = build_run(PORTABLE, rounds, "contracts.contribution={permutations: 2, records: 16}")
    outcome = audit_with_head(tmp_path / "run", world.run())
    assert (found(outcome), outcome.findings.not_derived) == ([], [])
    engine, params = world.training.engine, world.training.genesis.params
    monkeypatch.setattr(kernels, "score", None)
    assert np.isfinite(engine.test_loss(params, b"seed", 16))


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["gossip_sgd", "btard", "parameter_server"])
def test_other_protocols_learn(protocol):
    world = build_run(PORTABLE, f"protocol.name={protocol}")
    world.run()
    engine, state = world.training.engine, world.peers[0].state
    assert engine.evaluate(state.params).loss < engine.evaluate(world.training.genesis.params).loss
