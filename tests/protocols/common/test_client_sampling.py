"""A server that samples its clients: a round costs what its cohort does, and learns what a plain loop does."""

from __future__ import annotations

from collections import Counter

import jax
import numpy as np
import optax
import pytest

from adversaries.faults import Fault
from simdfl.aggregation import ContextRule, Outcome
from simdfl.errors import UserError
from simdfl.learning.engine import fused_rounds, gradients, lanes
from simdfl.learning.poison import Relabel
from simdfl.learning.sampling import batch_indices, batch_seed
from simdfl.scenario.from_python import load_given
from simdfl.simulation import build

STEPS = 6


def world(clients=40, cohort=4, changes=None, progress=None):
    small = {
        "peers.count": clients,
        "protocol.participation": cohort / clients,
        "protocol.steps": STEPS,
        "learning.dataset.params": {"n_train": 4000, "n_test": 50},
    }
    return build(load_given("cross_device", small | (changes or {}), None, ()).scenario, progress)


def costs_of(clients, monkeypatch):
    """Return what a run does between the end of its first round and that of its last."""
    counts, ends = Counter(), []

    class Counting(ContextRule):
        needs_all_rows = False

        def in_context(self, x, weights, context):
            counts["rows"] += len(x)
            return Outcome(x.mean(axis=0))

    def count(owner, name):
        call = getattr(owner, name)
        monkeypatch.setattr(owner, name, lambda *given: counts.update([name]) or call(*given))

    def note(*news):
        sent, traced = made.network.transport.transmissions, made.observer.recorder.count
        ends.append(counts + Counter(messages=sent, traced=traced))

    made = world(clients, 16, {"protocol.rule": {"name": Counting}}, note)
    count(made.env, "step")
    count(lanes, "make_rounds")
    assert not made.run().topology
    return ends[-1] - ends[0]


def test_a_round_costs_the_same_in_any_population(monkeypatch):
    few, many = costs_of(32, monkeypatch), costs_of(2000, monkeypatch)
    assert few == many
    each = {name: count / (STEPS - 1) for name, count in many.items()}
    assert each.pop("step") < 10 * 16
    assert each == {"rows": 16, "messages": 32, "traced": 17, "make_rounds": 1}


def test_idle_clients_hold_neither_weights_nor_updates():
    made = world(400, 4, {"protocol.steps": 20})
    made.run()
    holders = [peer.index for peer in made.peers if peer.state is not made.training.genesis]
    assert holders == made.peers[0].job.contributors(20)
    assert not any(peer.inbox.everything() for peer in made.peers)
    assert len(made.training.engine._alive) <= 5 * 4


@pytest.mark.extended
@pytest.mark.parametrize(("room", "most"), [(0.5, 1), (2.5, 2)])
def test_queued_rounds_keep_to_their_memory(monkeypatch, room, most):
    """The `room` is in updates; one round must run even if its update is larger."""
    monkeypatch.setattr(fused_rounds, "CACHED_WEIGHTS", 1)
    made = world(120, 60, {"protocol.steps": 1})
    engine, queued = made.training.engine, []
    compute = engine._compute
    monkeypatch.setattr(gradients, "QUEUED_BYTES", int(room * made.training.genesis.params.nbytes))
    monkeypatch.setattr(engine._threads, "count", lambda: 1)
    monkeypatch.setattr(engine, "_compute", lambda launch: queued.append(len(launch)) or compute(launch))
    made.run()
    assert (sum(queued), max(queued)) == (60, most)


@pytest.mark.extended
@pytest.mark.parametrize(("cached_weights", "cohort"), [(1, 4), (1, 11), (5_000, 4), (10**6, 4)])
def test_the_model_is_that_of_a_plain_loop(monkeypatch, cached_weights, cohort):
    """Of eleven clients in one lane each, several rounds are queued at once."""
    monkeypatch.setattr(fused_rounds, "CACHED_WEIGHTS", cached_weights)
    shards = [np.arange(100 * client, 103 * client + 2) for client in range(12)]
    made = world(12, cohort, {"learning.partition": shards})
    result, job, model, data = (
        made.run(),
        made.peers[0].job,
        made.training.engine.model,
        made.training.engine.dataset,
    )

    @jax.jit
    @jax.grad
    def gradient(weights, x, y):
        return optax.softmax_cross_entropy_with_integer_labels(model.apply(weights, x), y).mean()

    def train(weights, step, client):
        drawn = batch_indices(job.batches(step).seed(client), len(shards[client]), 10)
        for batch in shards[client][drawn].reshape(2, 5):
            weights = weights - 0.02 * np.asarray(gradient(weights, data.x_train[batch], data.y_train[batch]))
        return weights

    weights = made.training.genesis.params
    for step in range(STEPS):
        cohort = job.contributors(step)
        sizes = [len(shards[client]) for client in cohort]
        weights = np.average([train(weights, step, client) for client in cohort], axis=0, weights=sizes)
    np.testing.assert_allclose(result.params, weights, atol=1e-5)


@pytest.mark.extended
@pytest.mark.parametrize(
    "optimiser",
    [{"name": "sgd", "params": {"weight_decay": 0.5}}, {"name": "momentum"}, {"name": "optax:fromage"}],
)
@pytest.mark.parametrize("poison", [None, Relabel((3, 2, 1, 0))])
def test_a_sampled_client_makes_the_updates_of_any_peer(optimiser, poison):
    def updates(cohort):
        training = world(
            8, cohort, {"learning.local_steps.optimiser": optimiser | {"learning_rate": 0.1}}
        ).training
        return [training.gradient(training.genesis, batch_seed(b"", step, 3), poison) for step in (0, 5)]

    np.testing.assert_allclose(updates(2), updates(8), atol=1e-5)


def test_rounds_without_an_honest_client_are_reported():
    made = world(9, 1, {"adversaries": [{"name": "label_flip", "count": 4}], "protocol.steps": 12})
    result = made.run()
    assert any(made.honest.isdisjoint(made.peers[0].job.contributors(step)) for step in range(1, 12))
    assert result.completed
    assert [row["updates_used"] for row in result.steps] == [1] * 12


class CrashesOnce(Fault):
    def has_crashed(self, turn):
        return turn.step == 2


def test_a_client_that_crashes_while_idle_stays_silent():
    made = world(20, 4, {"faults": [{"name": CrashesOnce, "peers": list(range(10))}], "protocol.steps": 10})
    sent = [(row["step"], row["peer"]) for row in made.run().gradients]
    sampled = [(step, peer) for step in range(10) for peer in made.peers[0].job.contributors(step)]
    assert sent == [(step, peer) for step, peer in sampled if step < 2 or peer >= 10]


def outages(folder, spans):
    table = folder / "devices.csv"
    table.write_text("peer,offline\n" + "".join(f"{peer},{span}\n" for peer, span in enumerate(spans)))
    return {"peers.table": str(table)}


def test_a_client_works_off_its_rounds_after_an_outage(tmp_path):
    made = world(4, 3, outages(tmp_path, ["0-5", "", "", ""]) | {"contracts.reveal_s": 2})
    result = made.run()
    sampled = sum(0 in made.peers[0].job.contributors(step) for step in range(STEPS))
    assert result.completed
    assert 2 == result.peers[0]["updates_late"] < sampled == result.peers[0]["gradients_computed"]


def test_the_run_ends_with_its_last_honest_client(tmp_path):
    changes = outages(tmp_path, ["", *["0.2-"] * 5]) | {"adversaries": [{"name": "label_flip", "peers": [0]}]}
    assert "no honest peer is left" in world(6, 3, changes).run().outcome


def test_the_deadline_follows_the_cohort():
    large = {"learning.nominal_parameters": 10**9, "network.uplink_mbps": 1000, "network.downlink_mbps": 1000}
    few, many = (world(clients, 4, large).peers[0].job.wait_s for clients in (8, 2000))
    assert many < 1.5 * few


def test_clients_are_linked_if_a_topology_or_an_attack_asks_for_it():
    assert len(world(changes={"topology.name": "ring"}).run().topology) == 40
    result = world(changes={"adversaries": [{"name": "flooding", "count": 10}]}).run()
    assert any(row["received_control_bytes"] for row in result.peers)


@pytest.mark.parametrize("changes", [{"protocol.rule.name": "foolsgold"}, {"learning.worker_momentum": 0.9}])
def test_the_population_must_fit_into_memory_only_if_it_has_state(monkeypatch, changes):
    monkeypatch.setattr("simdfl.limits.memory_bytes", lambda: 100_000)
    world()
    with pytest.raises(UserError, match="each of 40 peers"):
        world(changes=changes)
