"""Settings that once needed a warning give the right result by default, or are refused with the cause."""

import networkx as nx
import numpy as np
import pandas as pd
import pytest

import simdfl
from simdfl.errors import UserError
from simdfl.plugins.protocols import SHIPPED
from tests.support.nodes import ROUNDS, STEPS, PlainFedAvg, codes, run, world_of

LINKS = {"network.uplink_mbps": 100, "network.downlink_mbps": 100, "learning.nominal_parameters": 2_000_000}
STEADY = LINKS | {"network.jitter": 0, "network.transport": "ideal", "protocol.steps": 8}


def steps_s(result):
    return np.diff([row["finished_s"] for row in result.steps], prepend=0.0)


@pytest.mark.parametrize("protocol", ["parameter_server", "all_reduce", "gossip_sgd", PlainFedAvg])
def test_a_slow_link_slows_only_the_steps_of_its_schedule(protocol):
    def slowed(**schedule):
        fault = {"name": "slow_link", "peers": [1], "params": {"share": 0.1}, **schedule}
        return run(protocol, STEADY, {"faults": [fault]})

    calm, always, result = run(protocol, STEADY), slowed(), slowed(start_step=3, stop_step=6)
    outside = [0, 1, 7]  # the steps next to a change overlap with it
    assert steps_s(result)[outside] == pytest.approx(steps_s(calm)[outside], rel=0.05)
    assert steps_s(result)[4] == pytest.approx(steps_s(always)[4], rel=0.05)
    assert steps_s(result)[4] > 3 * steps_s(calm)[4]
    assert (result.summary["fault_steps"], always.summary["fault_steps"]) == (3, 8)


def test_a_slow_link_follows_its_period():
    fault = {"name": "slow_link", "peers": [1], "params": {"share": 0.1}, "period": 4, "start_step": 1}
    result = run("parameter_server", STEADY, {"faults": [fault]})
    upload_s = 2_000_000 * 32 / 10e6
    assert list(np.flatnonzero(steps_s(result) > upload_s)) == [1, 5]


@pytest.mark.parametrize(("rounds", "order"), [({}, "combine_and_adapt"), (ROUNDS, "adapt_then_combine")])
def test_gossip_adapts_first_with_local_steps(rounds, order):
    result = run("gossip_sgd", rounds)
    assert result.settings["protocol.gossip.order"] == order
    assert np.array_equal(result.params, run("gossip_sgd", rounds, {"protocol.gossip.order": order}).params)


def test_secure_aggregation_follows_gradients_far_beyond_its_first_range():
    rng = np.random.default_rng(0)
    x = rng.normal(size=(400, 3)).astype(np.float32)
    large = {
        "learning.dataset": (x, (x @ [3000.0, -2000.0, 1000.0]).astype(np.float32)),
        "learning.loss": "squared_error",
        "learning.partition": None,
        "learning.optimiser.learning_rate": 0.1,
        "protocol.steps": 60,
    }
    plain, secure = (run(protocol, large) for protocol in ("parameter_server", "secure_aggregation"))
    assert np.abs(plain.params).max() == pytest.approx(3000, rel=0.01)
    assert secure.params == pytest.approx(plain.params, abs=1)
    stated = run("secure_aggregation", large, range=8)
    assert np.abs(stated.params).max() <= 60 * 0.1 * 8 + 5
    assert "saturated" in codes(stated)


def test_fedbuff_has_a_buffer_in_which_a_median_outvotes_an_attacker():
    attack = {"adversaries": [{"name": "sign_flip", "peers": [1], "params": {"scale": 1000}}], "peers.count": 5}
    result = run("fedbuff", attack, {"protocol.rule": "median"})
    assert result.summary["updates_used"] == 3 * STEPS
    assert np.abs(result.params).max() < 5
    with pytest.raises(UserError, match=r"^protocol\.params\.buffer_size.*at least 3"):
        world_of("fedbuff", {"protocol.rule": "median"}, buffer_size=2)


def test_gradient_tracking_is_warned_only_of_weights_that_do_not_keep_the_sum():
    ring = nx.cycle_graph(4, nx.DiGraph)

    def is_warned(protocol):
        return "not_doubly_stochastic" in codes(run(protocol, {"peers.count": 4, "topology": ring}))

    assert not is_warned("gradient_tracking")
    ring.add_edge(0, 2)
    assert (is_warned("gradient_tracking"), is_warned("gossip_sgd")) == (True, False)


def test_async_gossip_with_a_small_model_still_exchanges_models():
    """Its steps take microseconds, and its messages 50 ms."""
    links = {"network.latency_ms": 50, "network.access_latency_ms": 0, "network.jitter": 0, "protocol.steps": 30}
    calm = run("async_gossip", links)
    assert calm.summary["step_s"] == pytest.approx(0.05, rel=0.05)
    assert codes(calm) == []
    attacked = run("async_gossip", links, {"adversaries": [{"name": "sign_flip", "peers": [1]}]})
    assert attacked.steps[-1]["loss"] > 2 * calm.steps[-1]["loss"]


@pytest.mark.slow
@pytest.mark.parametrize("protocol", SHIPPED)
def test_a_bare_job_learns_and_has_no_warning(protocol):
    result = simdfl.simulate({"protocol.name": protocol}, twin=False)
    assert [notice for notice in result.notices if notice.is_warning] == []
    assert result.figures["accuracy"] > 0.9


@pytest.mark.extended
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_default_local_steps_learn_on_very_skewed_data(seed):
    """A local Adam ends between 13 and 59 % here."""
    skewed = {
        "model": "logistic",
        "local_steps": {"count": 5},
        "partition": {"name": "dirichlet", "params": {"alpha": 0.05}},
    }
    job = {"protocol": {"name": "parameter_server", "steps": 25}, "peers.count": 8, "learning": skewed}
    assert simdfl.simulate(job, seed=seed).figures["accuracy"] > 0.85


@pytest.mark.parametrize("params", [{}, {"bits": 2}])
def test_neither_an_attacker_nor_rounding_widens_the_range_of_secure_aggregation(params):
    attack = {"adversaries": [{"name": "sign_flip", "peers": [1]}], "protocol.steps": 20, "peers.count": 16}
    derived, stated = (run("secure_aggregation", attack, **params, **more) for more in ({}, {"range": 8}))
    assert np.array_equal(derived.params, stated.params)


@pytest.mark.extended
@pytest.mark.parametrize("local", [{}, {"optimiser": "sgd"}, {"optimiser": "momentum"}])
def test_default_local_rates_learn_a_regression_on_correlated_features(local):
    rng = np.random.default_rng(0)
    x = rng.normal(size=(800, 1)) + 0.5 * rng.normal(size=(800, 30))
    table = pd.DataFrame(x).add_prefix("f").assign(target=x @ rng.normal(size=30) + 5 * x[:, 0])
    learning = {"dataset": table, "loss": "mse", "local_steps": {"count": 5, **local}}
    job = {"protocol": {"name": "parameter_server", "steps": 30}, "peers.count": 8, "learning": learning}
    assert simdfl.simulate(job).figures["accuracy"] > 0.7
