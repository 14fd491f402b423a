"""The table ``aggregation`` and its two shares, in whole runs of every kind of protocol."""

from __future__ import annotations

from collections import defaultdict

import numpy as np
import pytest

import simdfl
from simdfl.aggregation import RuleSession
from simdfl.peers.peer import Peer
from simdfl.protocols.node import Node
from simdfl.results.metrics.run_metrics import run_figures
from simdfl.scenario import loads
from simdfl.simulation import build
from simdfl.support.store import Nothing
from tests.support.small_runs import NO_ROLLBACKS, PARTITIONED, build_small

TEXT = """
name: kept
protocol: {name: parameter_server, steps: 4, rule: {name: multi_krum}}
peers: {count: 9}
learning: {model: {name: logistic}, optimiser: {name: sgd, learning_rate: 0.5}, evaluate_every: 4}
adversaries: [{name: sign_flip, peers: [2, 6], start_step: 1, period: 2, params: {scale: 50}}]
"""
POISONED = {(1, 2), (1, 6), (3, 2), (3, 6)}
LIARS = "adversaries=[{name: sign_flip, peers: [2, 6], start_step: 1, period: 2, params: {scale: 50}}]"
CHECKED = ("protocol.steps=2", "learning.optimiser={name: sgd, learning_rate: 0.5}", LIARS, NO_ROLLBACKS)


def world_of(*changes: str):
    return build(loads(TEXT, "kept", changes).scenario)


def cells(result, column: str) -> dict[tuple[int, int], float]:
    return {(row["step"], row["peer"]): row[column] for row in result.aggregation}


@pytest.mark.parametrize(
    "make",
    [
        world_of,
        lambda: world_of("protocol.participation=0.6", "protocol.rule={name: norm_clip}"),
        lambda: world_of("protocol.name=all_reduce", "protocol.rule={name: mean}"),
        lambda: build_small(*CHECKED),
        lambda: build_small(*CHECKED, PARTITIONED),
    ],
    ids=["server", "sampled", "twin", "verified", "partitioned"],
)
def test_the_weights_and_the_sent_updates_give_the_final_model(make) -> None:
    world, sent = make(), {}
    world.observer.gradients.watch = lambda step, peer, update: sent.update({(step, peer): update.copy()})
    result = world.run()
    model = world.training.genesis.params.astype(np.float64)
    for row in result.aggregation:
        model -= 0.5 * row["weight"] * sent[row["step"], row["peer"]]
    np.testing.assert_allclose(result.params, model, atol=2e-4)


@pytest.mark.parametrize("protocol", ["parameter_server", "all_reduce", "scaffold"])
def test_multi_krum_drops_the_poisoned_updates_and_some_honest_ones(protocol: str) -> None:
    """It keeps 9 - 2 - 2 = 5 updates; the attackers' honest updates count in neither share."""
    result = world_of(f"protocol.name={protocol}").run()
    dropped, figures = cells(result, "dropped"), run_figures(result)
    assert {cell for cell, is_poisoned in cells(result, "poisoned").items() if is_poisoned} == POISONED
    for step in range(4):
        assert sum(dropped[step, peer] for peer in range(9)) == pytest.approx(4)
    honest = [share for (_, peer), share in dropped.items() if peer not in (2, 6)]
    assert figures["honest_dropped_share"] == pytest.approx(sum(honest) / 28)
    assert figures["byzantine_dropped_share"] == pytest.approx(sum(dropped[cell] for cell in POISONED) / 4)
    assert figures["byzantine_dropped_share"] > 0.9
    assert figures["no_weights_reason"] is None


def test_partitions_add_up_to_what_a_server_sees() -> None:
    """A trimmed mean is the same on partitions; 650 coordinates are few enough to be looked at in full."""
    changes = ("protocol.rule={name: trimmed_mean}", "protocol.steps=2", "peers.count=10")
    server, parts = (
        world_of(*changes, f"protocol.name={name}").run() for name in ("parameter_server", "all_reduce")
    )
    for column in ("weight", "dropped"):
        assert cells(parts, column) == pytest.approx(cells(server, column), abs=2e-3)


def test_an_attacker_that_sends_honest_updates_has_no_share() -> None:
    result = build_small(*CHECKED, "adversaries=[{name: lazy_validator, count: 2}]").run()
    assert result.aggregation
    assert not any(cells(result, "poisoned").values())
    assert run_figures(result)["byzantine_dropped_share"] is None


def test_a_stale_update_is_poisoned_by_the_step_that_made_it() -> None:
    changes = (
        "protocol.name=fedbuff",
        "protocol.rule={name: norm_clip, params: {radius: 9}}",
    )
    changes += ("protocol.params.buffer_size=2", "protocol.steps=24")
    result = world_of(*changes, "adversaries.0.params.scale=100000").run()
    by_label = defaultdict(list)
    for row in result.aggregation:
        if row["peer"] in (2, 6):
            by_label[row["poisoned"]].append(row["weight"])
    assert max(by_label[True]) < 0.01 < min(by_label[False])


@pytest.mark.parametrize("protocol", ["btard", "verified"])
def test_clipping_weighs_a_loud_update_down_and_drops_nothing(protocol: str) -> None:
    result = build_small(*CHECKED, f"protocol.name={protocol}", "adversaries.0.params.scale=1000").run()
    rows = [row for row in result.aggregation if row["step"] == 1]
    assert sum(row["weight"] for row in rows) == pytest.approx(1)
    assert 0 < max(row["weight"] for row in rows if row["poisoned"]) < 0.02
    assert run_figures(result)["byzantine_dropped_share"] == 0


class Remembering(Nothing):
    def __init__(self) -> None:
        self.kept = {}

    def find(self, kind, parts):
        return self.kept.get((kind, *parts))

    def keep(self, kind, parts, value):
        self.kept[kind, *parts] = value


def test_stored_aggregates_give_the_same_table() -> None:
    scenario, store = build_small(*CHECKED).scenario, Remembering()
    first, again = (build(scenario, store=store).run().aggregation for _ in range(2))
    assert first
    assert again == first


class Swapping(Node):
    """All peers send their gradients to all, and aggregate them on their own."""

    def run(self):
        x = self.initial_weights
        for _ in range(self.steps):
            own = yield from self.gradient(x)
            for target in self.targets:
                self.send(target, "gradient", own)
            others = yield from self.receive("gradient")
            x = self.descend(x, (yield from self.aggregate({self.index: own, **others})))
            self.finish(x)


def test_a_users_node_has_the_table() -> None:
    changes = {"protocol": {"name": Swapping, "steps": 4, "rule": {"name": "multi_krum"}}, "peers.count": 9}
    changes |= {"topology.name": "complete", "learning.model": {"name": "logistic"}}
    liars = {"name": "sign_flip", "peers": [2, 6], "start_step": 1, "period": 2, "params": {"scale": 50}}
    run = simdfl.simulate({"name": "own"}, changes | {"adversaries": [liars]})
    table = run.aggregation
    assert set(table.loc[table["poisoned"], ["step", "peer"]].itertuples(index=False, name=None)) == POISONED
    assert table.groupby("step")["dropped"].sum().tolist() == pytest.approx([4] * 4)
    assert run.figures["byzantine_dropped_share"] == 1


@pytest.mark.parametrize(
    "changes",
    [
        ("protocol.name=gossip_sgd", "protocol.rule={name: median}"),
        ("protocol.rule={name: sign_sgd}",),
        ("protocol.name=secure_aggregation", "protocol.rule={name: mean}"),
    ],
)
def test_a_run_without_weights_says_why(changes) -> None:
    result = world_of("protocol.steps=2", *changes).run()
    figures = run_figures(result)
    assert result.aggregation == []
    assert figures["no_weights_reason"]
    assert figures["honest_dropped_share"] is figures["byzantine_dropped_share"] is None


@pytest.mark.parametrize(
    "make",
    [
        world_of,
        lambda: world_of("protocol.name=all_reduce", "protocol.rule={name: phocas}"),
        lambda: build_small(*CHECKED),
    ],
    ids=["server", "all_reduce", "verified"],
)
def test_recording_moves_no_digest_and_no_bit(make, monkeypatch: pytest.MonkeyPatch) -> None:
    recorded = make().run()
    monkeypatch.setattr(RuleSession, "watch", property(lambda self: None, lambda self, _: None), raising=False)
    monkeypatch.setattr(Peer, "show_weights", lambda *_: None)
    plain = make().run()
    assert recorded.aggregation
    assert not plain.aggregation
    assert (plain.trace_digest, plain.params.tobytes()) == (recorded.trace_digest, recorded.params.tobytes())


@pytest.mark.parametrize("local_steps", [None, {"count": 4}])
def test_a_shortened_round_is_poisoned_only_if_there_are_rounds(local_steps):
    job = {
        "protocol": {"name": "parameter_server", "steps": 2},
        "peers": {"count": 4},
        "learning": {"model": {"name": "logistic"}, "local_steps": local_steps},
        "adversaries": [{"name": "fewer_steps", "count": 1}],
    }
    assert simdfl.simulate(job).aggregation["poisoned"].sum() == (2 if local_steps else 0)
