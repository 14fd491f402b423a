"""Whole runs with differential privacy: their weights, their noise, their ε, and what is refused."""

import sys
from collections import Counter

import numpy as np
import pandas as pd
import pytest
from scipy.special import softmax

import simdfl
from simdfl.errors import UserError
from simdfl.execution.checkpoints import Checkpoints
from simdfl.learning.poison import Noise, Shortened
from simdfl.learning.privacy import local
from simdfl.learning.sampling import batch_seed
from simdfl.protocols.node import Node
from simdfl.rng import Rng
from simdfl.scenario.from_python import load_given
from simdfl.scenario.twin import unverified_twin
from simdfl.simulation import build

accounting = pytest.importorskip("dp_accounting", reason="needs the extra privacy")

DP = "learning.privacy.dp"
SHARDS = np.split(np.arange(60), [3, 13, 30])
STEPS, CLIP, MULTIPLIER = 6, 0.7, 1.5
BASE = {
    "protocol": {"name": "parameter_server", "steps": STEPS},
    "peers": {"count": 4},
    "learning": {
        "dataset": {"name": "synthetic", "params": {"n_train": 60, "n_test": 16, "dim": 4, "n_classes": 3}},
        "partition": {"name": "indices", "params": {"lists": [shard.tolist() for shard in SHARDS]}},
        "model": "logistic",
        "batch_size": 5,
        "optimiser": {"name": "sgd", "learning_rate": 0.5},
        "evaluate_every": 2,
        "privacy": {"data": "private", "dp": {"unit": "sample", "clip": CLIP, "noise_multiplier": MULTIPLIER}},
    },
}
CLIENT = {f"{DP}.unit": "client"}
CENTRAL = CLIENT | {f"{DP}.noise": "central"}
SAMPLED = {"protocol.participation": 0.3}
FULL = {"learning.batch_size": "full"}
BUDGET = {f"{DP}.noise_multiplier": None, f"{DP}.epsilon": 3}
LOCAL = {"name": "momentum", "learning_rate": 0.2, "params": {"beta": 0.5}}
ROUNDS = {"learning.local_steps": {"count": 3, "optimiser": LOCAL, "proximal": 0.4}}
EPOCHS = {"learning.local_steps": {"epochs": 2, "optimiser": LOCAL}}


def scenario(changes):
    return load_given(BASE, changes, None, ()).scenario


def run(changes):
    result = build(scenario(changes)).run()
    assert result.completed
    return result


def public_seed(step, peer):
    return batch_seed(Rng(1).key("baseline-batches", step), step, peer)


def epsilon(rate, times):
    event = accounting.PoissonSampledDpEvent(rate, accounting.GaussianDpEvent(MULTIPLIER))
    accountant = accounting.pld.PLDAccountant(value_discretization_interval=0.005)
    return pytest.approx(accountant.compose(event, times).get_epsilon(1e-5) if times else 0, rel=2e-3)


def spent(rows):
    return [row["epsilon"] for row in rows]


# ---- weights


def plain_loop(settings, data, weights):
    """Train in NumPy, on the run's random streams; by client, the batches are full ones."""
    learning, share, rng = settings.learning, settings.protocol.participation, Rng(1)
    dp, rounds, beta = learning.privacy.dp, learning.local_steps, learning.worker_momentum
    x, y = np.c_[data.x_train, np.ones(60)], np.eye(3)[data.y_train]
    moments, sent = np.zeros((2, 4, 15))

    def private_sum(rows, noise):
        total = sum(row * min(1, CLIP / np.linalg.norm(row)) for row in rows)
        return total + dp.noise_multiplier * CLIP * noise.standard_normal(15, np.float32)

    def update(peer, step):
        shard, name = SHARDS[peer], public_seed(step, peer).hex()
        draws, noise = rng.stream("dp-batch", peer, name, 0), rng.stream("dp-noise", peer, name, 0)
        size = len(shard) if learning.batch_size == "full" else min(learning.batch_size, len(shard))
        labels = y[:, ::-1] if settings.adversaries and peer == 2 else y

        def gradient(at):
            batch = shard[draws.random(len(shard)) < size / len(shard)]
            rows = [np.outer(x[i], softmax(x[i] @ at.reshape(5, 3)) - labels[i]).ravel() for i in batch]
            return (private_sum(rows, noise) if dp.unit == "sample" else sum(rows)) / size

        way = gradient(weights) if rounds is None else np.zeros(15)
        for _ in range(0 if rounds is None else rounds.count or rounds.epochs * -(-len(shard) // size)):
            moments[peer] = 0.5 * moments[peer] + gradient(weights - way) - rounds.proximal * way
            cosine = (1 + np.cos(np.pi * step / STEPS)) / 2
            way += 0.2 * (cosine if rounds.optimiser.schedule.name == "cosine" else 1) * moments[peer]
        way = private_sum([way], noise) if (dp.unit, dp.noise) == ("client", "local") else way
        sent[peer] = beta * sent[peer] + (1 - beta) * way
        return sent[peer]

    for step in range(STEPS):
        rows = [
            update(int(peer), step)
            for peer in np.flatnonzero(rng.stream("participation", step).random(4) < share)
        ]
        total = private_sum(rows, rng.stream("dp-central-noise", step)) if dp.noise == "central" else sum(rows)
        weights = weights - 0.5 * total / (4 * share)
    return weights


TRAININGS = {
    "sample": {},
    "clipped only": {f"{DP}.noise_multiplier": 0},
    "empty batches": {"learning.batch_size": 1},
    "full batches": FULL,
    "worker momentum": {"learning.worker_momentum": 0.8},
    "rounds": ROUNDS,
    "epochs": EPOCHS | {"learning.local_steps.optimiser.schedule": "cosine"},
    "poison": {"adversaries": [{"name": "label_flip", "peers": [2]}], "learning.batch_size": 1},
    "all-reduce": {"protocol.name": "all_reduce"},
    "gossip": {
        "protocol.name": "gossip_sgd",
        "protocol.gossip.order": "adapt_then_combine",
        "topology": "complete",
    },
    "secure sum": {"protocol.name": "secure_aggregation", "protocol.params": {"bits": 24, "range": 8}},
    "client": CLIENT | FULL | ROUNDS | {"learning.worker_momentum": 0.8},
    "central": CENTRAL | FULL,
    "central, sampled": CENTRAL | FULL | ROUNDS | SAMPLED,
    "central, empty cohorts": CENTRAL | FULL | {"protocol.participation": 0.05},
}


@pytest.mark.parametrize("name", TRAININGS)
def test_a_run_ends_with_the_weights_of_a_plain_loop(name):
    world = build(scenario(TRAININGS[name]))
    wanted = plain_loop(world.scenario, world.training.engine.dataset, world.training.genesis.params)
    np.testing.assert_allclose(world.run().params, wanted, atol=1e-4)


@pytest.mark.parametrize(
    ("changes", "factor"),
    [({}, np.sqrt(1 / 3**2 + 3 / 5**2) / 4), (CLIENT, np.sqrt(4) / 4), (CENTRAL | SAMPLED, 1 / 1.2)],
    ids=["sample", "client", "central"],
)
def test_the_noise_has_the_deviation_that_is_accounted_for(changes, factor):
    changes = changes | {"protocol.steps": 1, "learning.model": {"name": "mlp", "params": {"hidden": [5000]}}}
    noise = run(changes).params - run(changes | {f"{DP}.noise_multiplier": 0}).params
    assert noise.std() / 0.5 == pytest.approx(factor * MULTIPLIER * CLIP, rel=0.02)


@pytest.mark.parametrize("value", [1e30, np.inf, np.nan])
def test_the_server_bounds_whatever_a_client_sends(value):
    noise = build(scenario(CENTRAL)).training.central_noise
    moved = 4 * (noise.mean(0, [np.full(15, value, np.float32)]) - noise.mean(0, []))
    assert np.linalg.norm(moved) == pytest.approx(CLIP * np.isfinite(value), rel=1e-4)


def test_central_noise_makes_a_sum_of_sparse_updates_dense():
    sparse = CENTRAL | {"learning.compression": {"name": "plain_top_k", "params": {"share": 0.05}}}
    changes = sparse | {f"{DP}.noise_multiplier": 0}, sparse, CENTRAL
    clipped, noised, dense = (run(each).peers[0]["received_gradient_bytes"] for each in changes)
    assert clipped < noised == dense


@pytest.mark.parametrize("changes", [{}, CLIENT], ids=["sample", "client"])
def test_each_release_has_new_noise_and_an_onlooker_sees_the_same(changes):
    training = build(scenario(changes)).training
    before, first, after, second = (
        training.request(training.genesis.handle, public_seed(0, 0), is_made=is_made).value()
        for is_made in (False, True, False, True)
    )
    assert before.tolist() == first.tolist() == after.tolist()
    assert (first != second).all()
    with pytest.raises(KeyError):
        training.request(b"dropped", public_seed(1, 0))
    assert training.noise.released(0) == [0, 0]


@pytest.mark.extended
def test_each_sample_gets_a_dropout_key_of_its_own(monkeypatch):
    linen, keys = pytest.importorskip("flax.linen"), []
    model = linen.Sequential([linen.Dropout(0.5, deterministic=False), linen.Dense(3)])
    monkeypatch.setattr(local, "clipped_sum", lambda *given: keys.extend(given[5]) or np.zeros(15, np.float32))
    training = build(scenario({"learning.model": model} | ROUNDS | FULL)).training
    training.request(training.genesis.handle, public_seed(0, 1)).value()
    assert len(keys) == len(np.unique(keys, axis=0)) == 3 * 10


def test_a_poison_changes_the_samples_of_a_private_batch_or_shortens_its_round():
    def update(poison, count):
        training = build(scenario(ROUNDS | {"learning.local_steps.count": count})).training
        return training.gradient(training.genesis, public_seed(0, 1), poison).tolist()

    assert update(Shortened(0.5), 4) == update(None, 2) != update(Noise(1.0), 2)


def test_a_correction_enters_each_private_local_step():
    rounds = {"count": 3, "optimiser": {"name": "sgd", "learning_rate": 0.2}}
    training = build(scenario({"learning.local_steps": rounds, f"{DP}.clip": 1e-8})).training
    update = training.request(training.genesis.handle, public_seed(0, 1), correction=np.ones(15))
    np.testing.assert_allclose(update.value(), 0.6, atol=1e-5)


@pytest.mark.usefixtures("own_sources")
@pytest.mark.parametrize("changes", [{}, ROUNDS, CLIENT, CENTRAL | SAMPLED])
def test_a_resumed_run_has_the_same_weights_and_epsilon(changes, tmp_path, monkeypatch):
    results = []
    for resumes in (False, True):
        store = Checkpoints(tmp_path, 1, resumes).open("main", scenario(changes))
        results.append(build(scenario(changes), None, store).run())
        store.close()
        if changes is not ROUNDS:  # whose moments are not stored
            monkeypatch.delattr(local, "clipped_sum", raising=False)
    monkeypatch.undo()
    assert results[0].steps == results[1].steps == run(changes).steps


# ---- ε


@pytest.mark.parametrize("protocol", ["parameter_server", "all_reduce", "gossip_sgd", "async_gossip"])
def test_each_peer_pays_for_its_own_rate_and_releases_and_not_for_an_attackers_looks(protocol):
    others = {
        "adversaries": [{"name": "ipm", "peers": [0]}],
        "faults": [{"name": "crash", "peers": [2], "start_step": 2}],
    }
    result = run({"protocol.name": protocol} | others)
    assert spent(result.peers) == [None, epsilon(5 / 10, 6), epsilon(5 / 17, 2), epsilon(5 / 30, 6)]
    assert spent(result.steps) == [epsilon(0.5, 1), None, epsilon(0.5, 3), None, epsilon(0.5, 5), epsilon(0.5, 6)]
    assert result.summary["epsilon"] == epsilon(0.5, 6)


def test_every_local_step_is_a_release_by_sample_and_only_the_round_by_client():
    assert spent(run(EPOCHS).peers) == [epsilon(1, 12), epsilon(0.5, 24), epsilon(5 / 17, 48), epsilon(1 / 6, 72)]
    assert spent(run(EPOCHS | CLIENT).peers) == [epsilon(1, 6)] * 4


def test_sampling_clients_amplifies_central_noise_only():
    central, result = run(CENTRAL | SAMPLED), run(CLIENT | SAMPLED)
    assert spent(central.peers) == [epsilon(0.3, 6)] * 4
    assert len(Counter(row["updates_used"] for row in central.steps)) > 1
    assert spent(result.peers) == [epsilon(1, row["updates_used"]) for row in result.peers]
    assert (central.summary["dp_observer"], result.summary["dp_observer"]) == ("outsiders", "anybody")


@pytest.mark.parametrize("changes", [{}, EPOCHS, SAMPLED, CLIENT | SAMPLED, CENTRAL | SAMPLED])
def test_a_budget_is_spent_and_not_exceeded(changes):
    result = run(changes | BUDGET | {f"{DP}.delta": 1e-3})
    assert 2.995 < result.summary["epsilon"] == max(spent(result.peers)) <= 3
    assert result.settings[f"{DP}.noise_multiplier"] == result.summary["noise_multiplier"]
    assert not [notice for notice in result.summary["notices"] if "privacy" in notice or "along zero" in notice]


@pytest.mark.parametrize("protocol", ["scaffold", "fedbuff", "gradient_tracking", "secure_aggregation"])
def test_protocols_on_node_keep_a_budget_and_pay_for_what_they_compute(protocol):
    changes = {
        "protocol.name": protocol,
        "protocol.participation": 0.75,
        "adversaries": [{"name": "ipm", "peers": [3]}],
    }
    peers = run(changes).peers[:3]
    assert spent(peers) == [
        epsilon(rate, row["gradients_computed"]) for rate, row in zip((1, 0.5, 5 / 17), peers)
    ]
    found = run(changes | BUDGET).summary["epsilon"]
    assert (0 if protocol == "fedbuff" else 2.99) < found <= 3


class TwoGradients(Node):
    def run(self):
        weights = self.initial_weights
        for _ in range(self.steps):
            for _ in range(2):
                weights = self.descend(weights, (yield from self.gradient(weights)))
            self.finish(weights)


class ReadsLoss(Node):
    def run(self):
        yield from self.loss(self.initial_weights)


def test_an_own_protocol_pays_for_each_gradient():
    assert run({"protocol.name": TwoGradients}).peers[1]["epsilon"] == epsilon(0.5, 12)
    stopped = build(scenario({"protocol.name": TwoGradients} | BUDGET)).run()
    assert stopped.summary["epsilon"] <= BUDGET[f"{DP}.epsilon"]
    assert f"has spent {DP}.epsilon" in stopped.outcome


@pytest.mark.parametrize(("changes", "units"), [({}, 60), (CLIENT, 4)])
def test_a_delta_of_one_unit_in_all_is_refused(changes, units):
    build(scenario(changes | {f"{DP}.delta": 0.99 / units}))
    with pytest.raises(UserError, match=f"{DP}.delta"):
        build(scenario(changes | {f"{DP}.delta": 1 / units}))


@pytest.mark.extended
def test_a_summary_states_each_epsilon_with_its_terms():
    baselines = {"server": CENTRAL, "clipped": {f"{DP}.noise_multiplier": 0}, "plain": {DP: None}}
    found = simdfl.simulate(BASE | {"baselines": baselines})
    text = " ".join(repr(found).split())
    for words in ("δ = 1e-05 for one sample", "against anybody", "against outsiders", "no finite ε", "simulated"):
        assert words in text
    assert found.figures["epsilon"] == found.steps["epsilon"].iloc[-1] == epsilon(1, 6)


@pytest.mark.extended
def test_epsilon_is_an_axis_and_a_column_of_a_sweep(tmp_path):
    study = simdfl.vary(BASE, {f"{DP}.epsilon": [1, 4]}, changes=BUDGET, folder=tmp_path, workers=1)
    points = pd.read_csv(next(tmp_path.rglob("points.csv")))
    assert points["epsilon"].tolist() == pytest.approx([1, 4], rel=1e-3)
    assert points[["delta", "dp_unit", "dp_observer"]].values.tolist() == [[1e-5, "sample", "anybody"]] * 2
    assert "δ = 1e-05 for one sample" in " ".join(repr(study).split())


# ---- refusals

REFUSALS = [
    ({"protocol.name": "verified", "peers.count": 8}, "validators recompute"),
    ({"protocol.name": "btard", "peers.count": 8}, "validators recompute"),
    ({"learning.privacy.data": "public"}, "data: private"),
    ({DP: None, f"{DP}.epsilon": 1}, "unit"),
    ({f"{DP}.epsilon": 1}, "one of the two"),
    ({f"{DP}.noise_multiplier": None}, "epsilon: is missing"),
    ({f"{DP}.noise_multiplier": 1e-30}, "vanish"),
    ({f"{DP}.clip": 0}, "dp.clip"),
    ({f"{DP}.delta": 1}, "dp.delta"),
    ({f"{DP}.noise": "central"}, "cannot clip samples"),
    (CENTRAL | {"protocol.name": "all_reduce"}, "no trusted server"),
    (CENTRAL | {"protocol.name": TwoGradients}, "no trusted server"),
    (CENTRAL | {"protocol.rule": "weighted_mean"}, "sensitivity"),
    ({"protocol.name": "scaffold", "protocol.rule": "fltrust"}, "trusted gradient"),
    (CENTRAL | {"protocol.name": "secure_aggregation"}, "noise: local"),
    ({"protocol.rule": "fltrust"}, "trusted gradient"),
    ({"protocol.name": "all_reduce", "protocol.rule": {"name": "nnm", "then": "fltrust"}}, "trusted gradient"),
    ({"protocol.name": "gossip_sgd", "protocol.rule": "ubar"}, "reads the loss"),
    (CLIENT | {"protocol.name": ReadsLoss}, "reads the loss"),
    ({"learning.partition.params.lists": [[0, 1], [1, 2], [3], [4]]}, "disjoint"),
    pytest.param({"protocol.arithmetic": "portable"}, "use exact", marks=pytest.mark.extended),
]


@pytest.mark.parametrize(("changes", "reason"), REFUSALS)
def test_what_would_void_epsilon_is_refused(changes, reason):
    with pytest.raises(UserError, match=reason):
        run(changes)


@pytest.mark.extended
def test_batch_norm_is_refused():
    modules = pytest.importorskip("tests.support.own_modules")
    with pytest.raises(UserError, match="BatchNorm"):
        run({"learning.model": modules.Linen})


def test_only_noise_needs_the_extra(monkeypatch):
    monkeypatch.setitem(sys.modules, "dp_accounting", None)
    assert spent(run({f"{DP}.noise_multiplier": 0}).peers) == [None] * 4
    with pytest.raises(UserError, match=r"simdfl\[privacy\]"):
        build(scenario({}))


def test_a_shipped_scenario_gives_up_portable_arithmetic():
    changes = {"protocol.name": "all_reduce", "learning.privacy": BASE["learning"]["privacy"]}
    found = (
        load_given("byzantine_30pct", each, None, ()).scenario.protocol.arithmetic.name for each in ({}, changes)
    )
    assert list(found) == ["portable", "exact"]


def test_the_twin_keeps_local_noise_and_has_no_server_for_central_noise():
    assert unverified_twin(scenario({})).learning == scenario({}).learning
    assert unverified_twin(scenario(CENTRAL)).learning.privacy.dp is None
