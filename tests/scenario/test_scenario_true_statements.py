"""A key without effect is refused only if the run contradicts its value."""

import networkx as nx
import numpy as np
import pytest

import simdfl
from simdfl.errors import UserError
from simdfl.live.scope import check_scenario
from simdfl.scenario import load
from simdfl.scenario.from_python import load_given
from simdfl.simulation.idle_settings import refuse_idle

SMALL = {"peers.count": 4, "protocol.steps": 2, "learning.model": "logistic"}
ALL_REDUCE = {"protocol.name": "all_reduce"}
GOSSIP = {"protocol.name": "gossip_sgd"}
FAR_SERVER = {"protocol.name": "parameter_server", "network.server.access_latency_ms": 10}
FIXED = {"network.latency_ms": 5}
CLIPPED = ALL_REDUCE | {"protocol.rule": {"name": "centered_clip", "params": {"tau": 2}}}
RING = np.roll(np.eye(4), 1, 0) + np.roll(np.eye(4), -1, 0)


def latencies(ms, sites=4):
    return (ms * (1 - np.eye(sites))).tolist()


def ring_with(latency_ms):
    return nx.Graph([(a, b, {"latency_ms": latency_ms}) for a, b in nx.cycle_graph(4).edges])


def mixing(weights):
    return {"name": "mixing_matrix", "params": {"matrix": (weights / weights.sum(axis=1)).tolist()}}


def clipping(**params):
    return {"name": "centered_clip", "params": params}


def attackers(count):
    return [{"name": "bad_share", "count": count}]


CASES = [
    # the other settings, a key that has no effect beside them, a true value and a false one
    (FAR_SERVER, "network.jitter", 0, 2),
    (FAR_SERVER | {"network.jitter_ms": 3}, "network.jitter", 0, 2),
    ({"network.jitter_ms": 0}, "network.jitter", 0, 2),
    (FAR_SERVER, "network.latency", latencies(0), latencies(5)),
    (FIXED, "network.latency", latencies(5), latencies(6)),
    (FIXED, "network.latency", [[5, 5], [5, 5]], latencies(5, sites=2)),
    (FIXED | {"network.latency_kind": "round_trip"}, "network.latency", latencies(10), latencies(5)),
    (GOSSIP, "learning.compression.error_feedback", 0, 0.5),
    (ALL_REDUCE, "protocol.clip_radius", "inf", 2),
    (CLIPPED, "protocol.clip_radius", 2, "inf"),
    (ALL_REDUCE, "protocol.download", "aggregate", "weights"),
    ({}, "protocol.rule", "centered_clip", "median"),
    ({"protocol.name": "btard", "protocol.validators": 1}, "protocol.rule", "centered_clip", "median"),
    ({"protocol.clip_radius": 2}, "protocol.rule", clipping(tau=2), clipping(tau=3)),
    ({}, "protocol.rollback_steps", 9, 12),
    (GOSSIP | {"protocol.gossip.partners": "random_matching"}, "protocol.gossip.degree", 1, 3),
    (GOSSIP | {"topology": "complete"}, "protocol.gossip.degree", 3, 1),
    (GOSSIP | {"topology.params.degree": 3}, "protocol.gossip.degree", 3, 1),
    ({"protocol.name": "async_gossip"}, "protocol.gossip.degree", 1, 3),
    (ALL_REDUCE, "adversaries", attackers(0), attackers(1)),
    (ALL_REDUCE, "topology", "complete", "ring"),
    (ALL_REDUCE, "topology", nx.complete_graph(4), nx.cycle_graph(4)),
    (ALL_REDUCE, "topology", mixing(np.ones((4, 4))), mixing(np.eye(4) + RING)),
    (GOSSIP | FIXED, "topology", ring_with(5), ring_with(90)),
    (GOSSIP | {"protocol.rule": "median"}, "topology", mixing(np.eye(4) + RING), mixing(2 * np.eye(4) + RING)),
]


def start(settings):
    refuse_idle([load_given(SMALL | settings, {}, None, ()).scenario])


@pytest.mark.parametrize(("others", "key", "true", "false"), CASES, ids=[case[1] for case in CASES])
def test_a_true_value_is_accepted_and_a_false_one_is_refused(others, key, true, false):
    start(others | {key: true})
    with pytest.raises(UserError, match=f"^{key}"):
        start(others | {key: false})


@pytest.mark.parametrize(
    ("others", "key", "value"),
    [
        ({"network.jitter_ms": 3}, "network.jitter", 0),
        (FIXED, "network.latency", latencies(0)),
        (ALL_REDUCE | {"protocol.rule": "median"}, "protocol.clip_radius", "inf"),
        ({}, "protocol.rule", {"name": "centered_clip", "then": "median"}),
        (GOSSIP, "protocol.download", "aggregate"),
        (GOSSIP, "protocol.gossip.degree", 1),
    ],
)
def test_the_same_value_is_refused_where_it_is_false(others, key, value):
    with pytest.raises(UserError, match=f"^{key}"):
        start(others | {key: value})


@pytest.mark.parametrize(
    ("key", "true", "false"),
    [("network.jitter_ms", 0, 3), ("chain.finality_blocks", 0, 2), ("protocol.rule", "centered_clip", "median")],
)
def test_a_live_run_accepts_what_it_does_anyway(key, true, false):
    check_scenario(load("live_small", [f"{key}={true}"]).scenario)
    with pytest.raises(UserError, match=f"^{key}.*a live run"):
        check_scenario(load("live_small", [f"{key}={false}"]).scenario)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("others", "stated"),
    [(FAR_SERVER, {"network.jitter": 0}), ({"beacon.group": "ideal"}, {"protocol.rule": "centered_clip"})],
)
def test_a_true_value_leaves_the_run_as_it_is(others, stated):
    with_it, without = (simdfl.simulate(SMALL | others | more) for more in (stated, {}))
    assert with_it.outcome == without.outcome == "completed"
    assert with_it.steps.finished_s.tolist() == without.steps.finished_s.tolist()
