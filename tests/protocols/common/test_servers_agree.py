"""Deadline, faults, downloads, noise and the server's place mean the same for every server."""

import numpy as np
import pytest

from adversaries import FAULTS
from simdfl.errors import UserError
from simdfl.rng import Rng
from simdfl.simulation.recording.personal_models import PersonalModels
from tests.support.nodes import STEPS, N, PlainFedAvg, codes, run, world_of

TIMED = {"learning.nominal_parameters": 84, "learning.nominal_flops": 3e10, "peers.speed_spread": 0}
"""A gradient takes about ten seconds."""
SEVERE = {
    "straggler": {"factor": 3},
    "late": {"delay_s": 8},
    "slow_link": {"share": 0.001},
    "crash": {},
    "churn": {"return_after_s": 8},
    "dropout": {},
}
CENTRAL = {
    "learning.privacy": {
        "data": "private",
        "dp": {"unit": "client", "noise": "central", "clip": 0.5, "noise_multiplier": 1.0},
    }
}


def used(result):
    return [row["updates_used"] for row in (*result.steps, *result.peers)]


@pytest.mark.parametrize("participation", [1, 0.5])
@pytest.mark.parametrize("name", FAULTS)
def test_fedavg_as_a_node_uses_the_updates_of_the_shipped_one_under_each_fault(name, participation):
    schedule = {} if name == "slow_link" else {"start_step": 1, "period": 3}
    faults = [{"name": name, "peers": [1, 3, 6], "params": SEVERE[name], **schedule}]
    changes = {
        "faults": faults,
        "contracts.reveal_s": 5,
        "protocol.participation": participation,
        "protocol.steps": 9,
    }
    shipped, own = (run(protocol, TIMED, changes) for protocol in ("parameter_server", PlainFedAvg))
    assert used(own) == used(shipped)
    assert np.allclose(own.params, shipped.params, atol=1e-6)
    assert (own.summary["updates_used"] < 9 * N * participation) == (name != "slow_link")


@pytest.mark.parametrize("protocol", ["parameter_server", "scaffold", "secure_aggregation", PlainFedAvg])
def test_one_deadline_cuts_off_the_same_stragglers(protocol):
    table = {"peers.table": {"peer": [1, 2, 5], "compute_factor": [1.2, 4, 5]}, "contracts.reveal_s": 5}
    result = run(protocol, TIMED, table)
    assert [row["updates_used"] for row in result.peers] == [0 if peer in (2, 5) else STEPS for peer in range(N)]


@pytest.mark.parametrize("name", ["late", "crash"])
@pytest.mark.parametrize("protocol", ["parameter_server", PlainFedAvg])
def test_a_server_without_other_clients_waits_for_the_first_answer(protocol, name):
    params = {"delay_s": 300} if name == "late" else {"return_after_s": 300}
    result = run(protocol, {"faults": [{"name": name, "count": N, "params": params}]})
    assert result.summary["updates_used"] == N * STEPS
    assert result.summary["timeout_share"] == 0


@pytest.mark.parametrize("protocol", ["parameter_server", PlainFedAvg])
def test_a_step_in_which_all_drop_out_ends(protocol):
    result = run(protocol, {"faults": [{"name": "dropout", "count": N, "start_step": 1, "stop_step": 2}]})
    assert [row["updates_used"] for row in result.steps] == [N, 0, N, N, N]


@pytest.mark.parametrize("protocol", ["parameter_server", PlainFedAvg])
def test_a_client_crashes_in_the_servers_step_although_it_is_not_sampled(protocol):
    churn = [{"name": "churn", "count": N, "start_step": 1, "stop_step": 2, "params": {"return_after_s": 7}}]
    result = run(protocol, {"faults": churn, "protocol.participation": 0.25})
    assert [row["offline_s"] for row in result.peers] == pytest.approx([7] * N)


@pytest.mark.parametrize("participation", [1, 0.5])
@pytest.mark.parametrize("protocol", ["parameter_server", PlainFedAvg])
def test_equal_clients_meet_a_deadline_that_is_shorter_than_their_way_there_and_back(protocol, participation):
    """100 MB take 40 s each way."""
    slow = {"learning.nominal_parameters": 25_000_000, "network": {"uplink_mbps": 20, "downlink_mbps": 20}}
    result = run(protocol, TIMED, slow, {"contracts.reveal_s": 61, "protocol.participation": participation})
    assert result.summary["updates_used"] == N * STEPS * participation
    assert result.summary["timeout_share"] == 0


class AwaitingOne(PlainFedAvg):
    def receive(self, topic):
        return super().receive(topic, [5])


def test_an_answer_that_the_server_does_not_await_starts_no_deadline():
    table = {"peers.table": {"peer": [5], "compute_factor": [4]}, "contracts.reveal_s": 5}
    assert run(AwaitingOne, TIMED, table).peers[5]["updates_used"] == STEPS


def test_a_server_that_sends_weights_has_the_bytes_and_weights_of_a_node():
    """84 weights have 336 bytes as float32, and 88 as int8 with one scale; a header has 24."""
    int8 = {"learning.compression": "int8"}
    usual, own = run("parameter_server", int8), run(PlainFedAvg, int8)
    alike = run("parameter_server", int8, {"protocol.download": "weights"})
    runs = usual, alike, own
    assert [one.settings["protocol.download"] for one in runs] == ["aggregate", "weights", "weights"]
    assert [one.peers[0]["received_gradient_bytes"] / STEPS - 24 for one in runs] == [88, 336, 336]
    assert np.allclose(alike.params, own.params, atol=1e-6)
    assert not np.allclose(usual.params, own.params, atol=1e-5)


@pytest.mark.parametrize(("protocol", "share"), [("parameter_server", 0.5), ("scaffold", 1), ("all_reduce", 1)])
def test_asking_for_aggregates_where_none_can_travel_gets_a_notice(protocol, share):
    world = world_of(protocol, {"protocol.download": "aggregate", "protocol.participation": share})
    assert "protocol.download" in [notice.key for notice in world.notices]


# ---- central noise


@pytest.mark.parametrize("participation", [1, 0.1])
def test_central_noise_at_a_node_gives_the_shipped_weights_and_epsilon(participation):
    sampled = {"protocol.participation": participation}
    shipped, own = (run(protocol, CENTRAL, sampled) for protocol in ("parameter_server", PlainFedAvg))
    assert np.allclose(own.params, shipped.params, atol=1e-6)
    assert own.summary["epsilon"] == shipped.summary["epsilon"]
    assert codes(own) == ["central_noise_in_node", *codes(shipped)]


class Twice(PlainFedAvg):
    def combine(self, updates):
        yield from self.aggregate(updates)
        return (yield from self.aggregate(updates))


class ByHand(PlainFedAvg):
    def combine(self, updates):
        yield from self.sleep(0)
        return sum(updates.values(), 0 * self.initial_weights)


class Everybody(PlainFedAvg):
    def combine(self, updates):
        return self.aggregate(dict.fromkeys(self.sources, self.initial_weights))


class Grouped(PlainFedAvg):
    def combine(self, updates):
        return self.aggregate({(0, 1): self.initial_weights})


class Unordered(PlainFedAvg):
    is_synchronous = False


@pytest.mark.parametrize("protocol", [Twice, ByHand, Everybody, Grouped, Unordered, "scaffold", "fedbuff"])
def test_central_noise_is_refused_where_its_accounting_fails(protocol):
    with pytest.raises(UserError, match=r"learning\.privacy\.dp\.noise.*noise: local"):
        run(protocol, CENTRAL, {"protocol.participation": 0.5})


# ---- weights by size, and personal models


@pytest.mark.parametrize("params", [{}, {"bucket_size": 4}, {"bits": 32}])
def test_secure_sums_weigh_the_clients_that_answer_by_their_samples(params):
    def ended(protocol, rule, sent, **params):
        dropout = [{"name": "dropout", "peers": [2], "params": {"after_messages": sent}}]
        return run(protocol, {"protocol.rule": rule, "faults": dropout}, **params).params

    secure = ended("secure_aggregation", "weighted_mean", 2, **params)
    assert np.allclose(secure, ended("parameter_server", "weighted_mean", 0), atol=3e-5)
    assert not np.allclose(secure, ended("parameter_server", "mean", 0), atol=1e-2)


class Stubborn(PlainFedAvg):
    """Each client's own model always answers with the class of its number."""

    def run(self):
        while True:
            model = yield from self.next_message("model")
            self.send(self.server, "update", (yield from self.local_update(model.content)))
            self.finish(np.eye(84)[80 + self.index % 4])


def test_a_client_is_tested_with_the_model_that_it_finishes_with():
    world = world_of(Stubborn)
    result, labels = world.run(), world.training.engine.dataset.y_train
    shares = [np.mean(labels[held] == peer % 4) for peer, held in enumerate(world.training.partition)]
    assert [row["accuracy"] for row in result.peers] == pytest.approx(shares)
    assert result.accuracy == result.steps[-1]["accuracy"] == pytest.approx(np.mean(shares))
    assert result.steps[-1]["accuracy_worst"] == pytest.approx(min(shares))
    assert result.loss == pytest.approx(np.log(3 + np.e) - np.mean(shares))  # one logit is 1, three are 0
    assert result.summary["shared_accuracy"] == run(PlainFedAvg).accuracy


def test_clients_that_finish_with_the_servers_model_have_no_personal_one():
    class Counting(PlainFedAvg):
        def run(self):
            while True:
                x = (yield from self.next_message("model")).content
                self.send(self.server, "update", (yield from self.local_update(x)))
                self.finish(x)

    counting, plain = run(Counting), run(PlainFedAvg)
    assert [row["loss"] for row in counting.steps] == [row["loss"] for row in plain.steps]
    assert "shared_accuracy" not in counting.summary


def test_the_curve_follows_the_latest_personal_models():
    class Turning(PlainFedAvg):
        def run(self):
            while True:
                model = yield from self.next_message("model")
                self.send(self.server, "update", (yield from self.local_update(model.content)))
                self.finish(np.eye(84)[80 + self.step % 4])

    world = world_of(Turning, {"learning.evaluate_every": 1})
    result, labels = world.run(), world.training.engine.dataset.y_train
    shares = [
        np.mean([np.mean(labels[held] == step % 4) for held in world.training.partition]) for step in range(5)
    ]
    assert [row["accuracy"] for row in result.steps] == pytest.approx(shares)


def test_which_personal_models_are_kept_does_not_depend_on_who_is_first():
    training = world_of(PlainFedAvg).training
    early, late = (PersonalModels(range(1, 400), Rng(1), training, 400) for _ in range(2))
    for client in range(400):
        early.note(client, np.float32([client]))
        late.note(399 - client, np.float32([399 - client]))
    assert early.by_client == late.by_client
    assert len(early.by_client) == 128


# ---- the server's place

PLACED = {
    "peers.table": {"region": ["EUROPE"] * 6 + ["NORTH_AMERICA"] * 2},
    "network": {"jitter": 0, "access_latency_ms": 3},
}


@pytest.mark.parametrize(
    ("server", "region", "to_europe_ms"),
    [
        (None, "EUROPE", 5.5 + 3 + 3),
        ({"uplink_mbps": 50}, "EUROPE", 5.5 + 3 + 3),
        ({"region": "NORTH_AMERICA"}, "NORTH_AMERICA", 62 + 3 + 3),
        ({"region": "north_america", "access_latency_ms": 1}, "NORTH_AMERICA", 62 + 3 + 1),
        ({"access_latency_ms": 50}, None, 50 + 3),
    ],
)
def test_the_server_stands_in_its_region_or_else_near_most_peers(server, region, to_europe_ms):
    """SimBlock's round trips are 11 ms within Europe, and 124 ms to North America."""
    world = world_of("parameter_server", PLACED, {"network.server": server})
    assert 1e3 * world.network.conditions.one_way_s(0, N) == pytest.approx(to_europe_ms)
    assert world.run().settings.get("network.server.region") == region


def test_a_server_in_a_region_keeps_unlimited_bandwidth():
    world = world_of("parameter_server", {"network.bandwidth": "unlimited", "network.server.region": "EUROPE"})
    assert world.network.conditions.up_bps[N] == np.inf


def test_an_unknown_region_is_refused_with_a_known_one():
    with pytest.raises(UserError, match=r"network\.server\.region.*EUROPE"):
        world_of("scaffold", {"network.server.region": "EUROP"})
