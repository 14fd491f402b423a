"""The figure ``speed_up``: a step against its included gradients on the job's fastest device."""

import pytest

import simdfl
from simdfl.protocols.node import Node, Update

JOB = {
    "protocol": {"steps": 4},
    "peers": {"count": 8, "speed_spread": 0},
    "beacon": {"group": "ideal"},
    "learning": {"model": {"name": "logistic"}, "nominal_parameters": 1000, "nominal_flops": 1.5625e10},
}
GRADIENT_S = 10
"""32 samples on a device with 5e10 operations a second."""


def run(changes):
    return simdfl.simulate(JOB, changes, baselines=False)


def alone_s(result):
    return result.figures["speed_up"] * result.figures["step_s"]


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize(
    ("changes", "included"),
    [
        ({"protocol.name": "all_reduce"}, 8),
        ({"protocol.name": "parameter_server", "protocol.participation": 0.5}, 4),
        pytest.param({"protocol.name": "gossip_sgd"}, 8, marks=pytest.mark.extended),
        pytest.param({"protocol.name": "gradient_tracking"}, 8, marks=pytest.mark.extended),
        pytest.param({"protocol.name": "secure_aggregation"}, 8, marks=pytest.mark.extended),
        pytest.param({"protocol.name": "committee"}, 4, marks=pytest.mark.extended),
        pytest.param({"protocol.name": "btard"}, 6, marks=pytest.mark.extended),
        pytest.param({"protocol.checks": 2}, 8, marks=pytest.mark.extended),
        pytest.param({"protocol.validators": 2}, 6, marks=pytest.mark.extended),
        pytest.param({"protocol.arithmetic.name": "portable"}, 8, marks=pytest.mark.extended),
    ],
)
def test_one_device_computes_the_included_gradients_in_ordinary_arithmetic_and_checks_nothing(changes, included):
    assert alone_s(run(changes)) == pytest.approx(included * GRADIENT_S)


@pytest.mark.filterwarnings("ignore")
def test_the_fastest_device_of_the_job_is_the_baseline():
    result = run({"protocol.name": "all_reduce", "peers.speed_spread": 0.3})
    assert alone_s(result) == pytest.approx(8 * GRADIENT_S * result.peers["compute_factor"].min())


class Alone(Node):
    """Trains by itself on two batches a step, so that simdfl sees no aggregation."""

    pattern = "all"

    def train(self, x):
        return (yield from self.gradient(x, 0)) + (yield from self.gradient(x, 1))

    def run(self):
        x = self.initial_weights
        for _ in range(self.steps):
            x = x - 0.1 * (yield from self.train(x))
            self.finish(x)


class Together(Alone):
    def run(self):
        x = self.initial_weights
        for _ in range(self.steps):
            update = yield from self.update(self.train, x)
            for target in (self.index, *self.targets):
                self.send(target, "update", Update(update))
            x = x - 0.1 * (yield from self.aggregate((yield from self.receive("update", quorum=self.n_peers))))
            self.finish(x)


@pytest.mark.extended
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("protocol", [Alone, Together])
def test_all_gradients_of_a_users_update_count(protocol):
    assert alone_s(run({"protocol.name": protocol})) == pytest.approx(2 * 8 * GRADIENT_S)


@pytest.mark.extended
@pytest.mark.filterwarnings("ignore")
def test_an_asynchronous_protocol_has_no_speed_up():
    assert run({"protocol.name": "async_gossip"}).figures["speed_up"] is None
