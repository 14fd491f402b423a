"""``learning.local_steps.moments: rescaled``: its formula, where it applies, and that rounds stay checkable."""

import numpy as np
import pytest

from simdfl.learning.engine.local_steps import begin_steps, make_local_steps, make_step
from simdfl.learning.optimisation.local_optimisers import adamw, rescaled_adamw
from simdfl.scenario.sections import LocalStepsConfig
from tests.support.audited_run import audit_with_head, build_run, run_once
from tests.support.draws import always_check
from tests.support.small_runs import liars_of

ROUNDS = (
    "protocol.steps=4",
    "learning.local_steps={count: 4, moments: rescaled, optimiser: {learning_rate: 0.02}}",
    "learning.optimiser={name: sgd, learning_rate: 1}",
    "learning.compression={name: top_k, params: {chunk: 16, keep: 4}}",
)
LAZY = "adversaries=[{name: fewer_steps, count: 1}]"


def section(count, params=None, **more):
    optimiser = {"learning_rate": 0.01, "params": params or {}}
    return LocalStepsConfig.model_validate({"count": count, "moments": "rescaled", "optimiser": optimiser} | more)


def walk(local_steps, start, gradients):
    """Return the weights (steps, K, d) after each step along gradients (steps, K, d)."""
    params, states, path = start.copy(), begin_steps(local_steps.optimiser, start), []
    for gradient in gradients:
        params, states = make_step(local_steps.optimiser, params, states, gradient)
        path.append(np.array(params))
    return np.array(path)


def test_a_round_is_the_sum_of_its_gradients_over_the_last_second_moment_in_each_lane():
    rng = np.random.default_rng(0)
    gradients = (rng.standard_normal((6, 2, 9)) * rng.lognormal(0, 2, (2, 9))).astype(np.float32)
    path = walk(make_local_steps(section(6, {"b1": 0.8, "b2": 0.7})), np.zeros((2, 9), np.float32), gradients)
    for steps in (3, 6):
        ages = np.arange(steps)[::-1]
        square = np.average(gradients[:steps] ** 2, axis=0, weights=0.7**ages)
        applied = np.ones(steps) if steps == 6 else 1 - 0.8 ** (ages + 1)  # the rest is still in the momentum
        scale = np.sqrt(square + 0.1 * square.mean(axis=1, keepdims=True))
        expected = -0.01 * np.tensordot(applied, gradients[:steps], 1) / scale
        assert path[steps - 1] == pytest.approx(expected, rel=1e-3, abs=1e-7)


def test_without_gradients_only_weight_decay_acts():
    steps = make_local_steps(section(2, {"weight_decay": 10.0}))
    path = walk(steps, np.ones((1, 3), np.float32), np.zeros((2, 1, 3), np.float32))
    assert path[:, 0, 0] == pytest.approx([0.9, 0.81])


def test_it_replaces_adamw_only_where_moments_are_not_kept_and_ends_with_each_segment():
    def rule(config, **more):
        return make_local_steps(config, **more).optimiser.rule

    def by_count(count):
        return rescaled_adamw(learning_rate=0.01, count=count)

    assert rule(section(6, stretches=2)) is by_count(6)
    assert rule(section(6, stretches=2), by_stretches=True) is by_count(3)
    assert rule(section(6), keeps_moments=True) is rule(section(6, moments="reset")) is adamw(learning_rate=0.01)


@pytest.mark.extended
@pytest.mark.parametrize("level", [1, 2])
def test_honest_rounds_are_derived_by_an_audit(level, tmp_path):
    result = run_once(*ROUNDS)
    assert not result.removals
    assert result.manifest["configuration"]["learning"]["local_steps"]["moments"] == "rescaled"
    assert audit_with_head(tmp_path / "run", result, level).verdict == "clean"


@pytest.mark.extended
@pytest.mark.parametrize(
    "more",
    [(), ("protocol.arithmetic.name=tolerant", "learning.local_steps.stretches=2")],
    ids=["whole", "segments"],
)
def test_checkers_convict_who_makes_fewer_steps_and_nobody_else(more, monkeypatch):
    world = build_run(*ROUNDS, *more, LAZY, "protocol.steps=16")
    always_check(monkeypatch, liars_of(world))  # tolerant arithmetic leaves only validators
    result = world.run()
    assert [(row["kind"], row["byzantine"]) for row in result.removals] == [("banned", True)]
