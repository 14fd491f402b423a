"""How peers train: momentum, client sampling, own rules and optimisers, and divergence."""

from __future__ import annotations

import numpy as np
import optax
import pytest

import simdfl
from simdfl.aggregation import GossipRule
from simdfl.errors import UserError
from simdfl.learning.poison import Relabel
from simdfl.learning.sampling import batch_seed
from simdfl.scenario.from_python import load_given
from simdfl.simulation import build

SMALL = {"protocol.name": "parameter_server", "protocol.steps": 3, "learning.model.name": "logistic"}
GOSSIP = {"protocol.name": "gossip_sgd"}
LOCAL_MOMENTUM = {"learning.local_steps": {"count": 1, "optimiser": {"name": "momentum", "learning_rate": 1.0}}}
SLOW = {"learning.nominal_parameters": 650, "learning.nominal_flops": 1e9}
"""Steps take longer than messages, which then arrive in time to be mixed."""
FLIP = Relabel(tuple(range(9, -1, -1)))


def world(changes):
    return build(load_given("quick", SMALL | changes, None, ()).scenario)


def updates(changes, poisons):
    """Return what peer 0 sends at the first weights, asked for clean first, as a protocol does."""
    training, sent = world(changes).training, []
    for step, poison in poisons.items():
        seed = batch_seed(b"", step, 0)
        training.gradient(training.genesis, seed)
        sent.append(training.gradient(training.genesis, seed, poison))
    return np.stack(sent)


@pytest.mark.parametrize(("changes", "gain"), [({"learning.worker_momentum": 0.9}, 0.1), (LOCAL_MOMENTUM, 1.0)])
@pytest.mark.parametrize(
    "poisons",
    [dict.fromkeys(range(5)), {0: None, 1: FLIP, 2: FLIP, 3: FLIP}, {0: FLIP, 4: FLIP, 9: FLIP}],
    ids=["honest", "poisoned from step 1", "with pauses"],
)
def test_momentum_sums_up_what_a_peer_has_computed(changes, gain, poisons):
    momentum = 0.0
    for gradient, sent in zip(updates({}, poisons), updates(changes, poisons)):
        momentum = 0.9 * momentum + gain * gradient
        np.testing.assert_allclose(sent, momentum, atol=1e-6)


def test_a_straggler_does_not_disturb_the_momentum_of_others():
    training, expected = world({"learning.worker_momentum": 0.9}).training, None
    for step in (*range(6), *range(6)):
        last = training.gradient(training.genesis, batch_seed(b"", step, 0))
        expected = last if expected is None and step == 5 else expected
    np.testing.assert_array_equal(last, expected)


@pytest.mark.parametrize("protocol", ["parameter_server", "all_reduce", "gossip_sgd", "async_gossip"])
def test_a_poisoners_momentum_builds_on_its_poisoned_updates(protocol):
    attack = {"adversaries": [{"name": "label_flip", "peers": [0]}]}
    made = world({"protocol.name": protocol, "learning.worker_momentum": 0.9} | attack)
    made.run()
    history = made.training._history
    for step in (2, 3):
        assert history.before(0, step, True) is not history.before(0, step, False) is not None
    assert history.before(1, 3, True) is history.before(1, 3, False)


@pytest.mark.parametrize("changes", [{"learning.worker_momentum": 0.9}, {"protocol.participation": 0.5}])
def test_verified_says_what_it_cannot_offer(changes):
    plain, made = world({"protocol.name": "verified"}), world({"protocol.name": "verified"} | changes)
    result = made.run()
    assert result.trace_digest == plain.run().trace_digest
    assert any(next(iter(changes)) in notice for notice in made.notices)


def test_fedavg_is_the_mean_of_the_sampled_peers_by_their_records():
    sizes = [3, 10, 30, 100, 300, 600]
    made = world(
        {
            "protocol": {"steps": 1, "participation": 0.5, "rule": {"name": "weighted_mean"}},
            "learning.optimiser": {"name": "sgd", "learning_rate": 1.0},
            "learning.partition": lambda labels: [range(size) for size in sizes],
        }
    )
    result, job, training = made.run(), made.peers[0].job, made.training
    sampled = [row["peer"] for row in result.peers if row["gradients_computed"]]
    assert len(sampled) == 3
    assert [row["peer"] for row in result.peers if row["sent_gradient_bytes"]] == sampled
    assert [row["peer"] for row in result.peers if row["received_gradient_bytes"]] == job.contributors(1)
    gradients = [training.gradient(training.genesis, job.batches(0).seed(peer)) for peer in sampled]
    mean = np.average(gradients, axis=0, weights=np.take(sizes, sampled))
    np.testing.assert_allclose(training.genesis.params - result.params, mean, atol=1e-6)
    assert result.simulated_s < job.wait_s
    assert len({tuple(job.contributors(step)) for step in range(8)}) > 3


def test_a_step_whose_sample_has_crashed_is_passed_over():
    crashed = {"faults": [{"name": "crash", "count": 4}]}
    result = world({"protocol.participation": 0.01, "protocol.steps": 8} | crashed).run()
    assert result.completed
    assert 0 < sum(row["gradients_computed"] for row in result.peers) < 8


@pytest.mark.parametrize(("params", "expected"), [({}, 2), ({"f": 1}, 1)])
def test_an_own_aggregator_is_told_how_many_are_byzantine(params, expected):
    def rule(rows, *, f=0):
        return np.full(rows.shape[1], f)

    attack = {"adversaries": [{"name": "sign_flip", "count": 2}]}
    made = world({"protocol.rule": {"name": rule, "params": params}} | attack)
    assert made.peers[0].job.rule(np.zeros((6, 1))) == [expected]


class Testing(GossipRule):
    """Keeps its own vector, and what it has lost."""

    __test__ = False

    def mix(self, own, neighbours, weights, context):
        self.tested = own, context.loss(own)
        return own


@pytest.mark.parametrize("rule", [Testing, Testing()], ids=["class", "object"])
@pytest.mark.parametrize("protocol", ["gossip_sgd", "async_gossip"])
def test_an_own_gossip_rule_runs_and_tests_on_the_peers_own_records(protocol, rule):
    lists = [[peer] for peer in range(6)]
    made = world(
        {"protocol": {"name": protocol, "rule": rule, "steps": 12}, "learning.partition": lambda labels: lists}
        | SLOW
    )
    assert made.run().completed
    rules = [(peer, rule) for peer, rule in enumerate(made.peers[0].job.rules) if hasattr(rule, "tested")]
    assert len(rules) > 1
    for peer, rule in rules:
        assert rule.tested[1] == made.training.engine.loss(rule.tested[0], b"any", np.array([peer]))


def noisy(learning_rate):
    return optax.chain(optax.add_noise(0.01, 0.5, key=0), optax.sgd(learning_rate))


@pytest.mark.parametrize(
    ("name", "protocol"),
    [
        ("optax:adamw", "gossip_sgd"),
        (noisy, "parameter_server"),
        pytest.param(noisy, "gossip_sgd", marks=pytest.mark.slow),
    ],
)
def test_optimisers_of_optax_run(name, protocol):
    assert world({"protocol.name": protocol, "learning.optimiser": {"name": name}}).run().completed


def test_weight_decay_shrinks_the_weights_in_gossip():
    def norm(decay):
        return np.linalg.norm(world(GOSSIP | {"learning.optimiser.params.decay": decay}).run().params)

    assert norm(0.9) < 0.9 * norm(0.0)


@pytest.mark.parametrize("key", ["learning.optimiser", "learning.local_steps.optimiser"])
def test_an_optimiser_that_needs_the_loss_is_one_sentence(key):
    with pytest.raises(UserError, match=f"{key}.name: optax:lbfgs cannot step"):
        world({"learning.local_steps": {"count": 1, "optimiser.name": "sgd"}, key: {"name": "optax:lbfgs"}})


def test_an_optimiser_that_takes_no_schedule_is_one_sentence_whose_cure_works():
    with pytest.raises(UserError, match="schedule"):
        world({"learning.optimiser": {"name": "optax:sm3", "schedule": "cosine"}})
    assert world({"learning.optimiser": {"name": "optax:sm3"}}).run().completed
    assert world({"learning.optimiser": lambda learning_rate: optax.sm3(learning_rate(0))}).run().completed


def test_an_own_attack_may_be_that_of_peer_0(monkeypatch):
    def opposite(honest_rows, n_byzantine, rng):
        return -honest_rows.mean(axis=0)

    monkeypatch.setattr(simdfl, "SETTINGS_HOLD", True)  # no worker is started
    run = simdfl.simulate("quick", SMALL | {"adversaries": [{"name": opposite, "peers": [0]}]})
    assert run.peers["role"][0].endswith("opposite")


@pytest.mark.parametrize("protocol", ["verified", "btard", "parameter_server", "all_reduce"])
def test_a_loss_that_is_not_finite_is_a_divergence(protocol):
    changes = {"protocol.name": protocol, "learning.model.name": "mlp", "learning.optimiser.learning_rate": 1e30}
    result = world(changes).run()
    assert not result.completed
    assert "diverged" in result.outcome
