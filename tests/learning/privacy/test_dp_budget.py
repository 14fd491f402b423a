"""A run never spends more than its ε, and its δ protects every unit."""

import pytest

from simdfl.errors import UserError
from tests.support.nodes import STEPS, PlainFedAvg, each_step, run, world_of

pytest.importorskip("dp_accounting", reason="needs the extra privacy")
pytestmark = pytest.mark.extended


def private(**dp):
    return {"learning.privacy": {"data": "private", "dp": {"unit": "sample", "epsilon": 2} | dp}}


def three_gradients(node):
    for batch in range(3):
        yield from node.gradient(node.initial_weights, batch)


@pytest.mark.parametrize("unit", ["sample", "client"])
def test_a_run_stops_before_the_update_that_would_exceed_its_budget(unit):
    world = world_of(each_step(three_gradients), private(unit=unit))
    result = world.run()
    assert result.outcome.startswith("stopped: peer")
    assert 1.99 < result.summary["epsilon"] <= 2
    assert min(len(world.training.noise.released(peer)) for peer in world.honest) <= STEPS


def test_one_update_in_each_step_completes():
    result = run(PlainFedAvg, private())
    assert result.completed
    assert (result.summary["epsilon"], result.summary["delta"]) == (pytest.approx(2, abs=0.01), 1e-5)


def test_the_default_delta_is_below_one_over_the_samples():
    data = {"learning.dataset.params": {"dim": 2, "n_train": 100_000}, "protocol.steps": 1}
    assert run(PlainFedAvg, private(), data).summary["delta"] == 1e-6


@pytest.mark.parametrize(("unit", "delta"), [("sample", 1 / 320), ("client", 1 / 8)])
def test_a_delta_that_allows_publishing_a_unit_is_refused(unit, delta):
    with pytest.raises(UserError, match=r"dp\.delta"):
        world_of(PlainFedAvg, private(unit=unit, delta=delta))
    world_of(PlainFedAvg, private(unit=unit, delta=0.9 * delta))
