"""Whole runs and audits have the same results on any number of cores."""

import threading
from concurrent.futures import CancelledError
from contextvars import copy_context

import jax
import numpy as np
import pytest

import simdfl
from simdfl.errors import UserError
from simdfl.learning.engine import threads
from simdfl.learning.sampling import batch_seed
from simdfl.protocols.node import Node
from simdfl.support import machine
from simdfl.support.machine import using_cores
from tests.support.audited_run import audit, publish
from tests.support.nodes import BASE, CRASH, FLIP, ROUNDS, STEPS, N, run, world_of

pytestmark = pytest.mark.extended

MLP = {"learning.model": {"name": "mlp", "params": {"hidden": [24], "lanes": 1}}}
IDEAL = {"beacon.group": "ideal"}
ADAM = {"name": "adam", "learning_rate": 0.01}
MOMENTS = {"learning.local_steps": {"count": 2, "optimiser": ADAM}}
EPOCHS = {"learning.local_steps": {"epochs": 2, "optimiser": ADAM}}
DP = {"learning.privacy": {"data": "private", "dp": {"unit": "sample", "clip": 1.0, "noise_multiplier": 1.0}}}
BACKDOOR = {"adversaries": [{"name": "backdoor", "peers": [1, 2]}]}
IMAGES = np.random.default_rng(0).random((200, 28, 28, 1), np.float32), np.arange(200) % 4
SERVER = "parameter_server"


class Averaging(Node):
    def run(self):
        weights = self.initial_weights
        for _ in range(self.steps):
            weights = self.descend(weights, (yield from self.gradient(weights)))
            for target in self.targets:
                self.send(target, "weights", weights)
            received = yield from self.receive("weights")
            weights = np.mean([weights, *received.values()], axis=0)
            self.finish(weights)


@pytest.fixture
def teams(monkeypatch):
    """Give small models threads, and each thread an item; return how many have computed at once, each time."""
    monkeypatch.setattr(threads, "CALL_FLOPS", 1)
    monkeypatch.setattr(threads, "MAP_FLOPS", 1)
    monkeypatch.setattr(threads, "START_FLOPS", 1)
    monkeypatch.setattr(machine, "spare_bytes", lambda: 2**60)
    monkeypatch.setattr(machine.ALLOWANCE, "sharers", lambda: 1)
    share = threads._Work.share
    counts = []

    def share_among_all(work, count):
        barrier = threading.Barrier(count, timeout=60)
        compute = work._compute
        devices = set()

        def meet(item):
            if threads.own_device() not in devices:
                devices.add(threads.own_device())
                barrier.wait()
            return compute(item)

        work._compute = meet
        counts.append(count)
        return share(work, count)

    monkeypatch.setattr(threads._Work, "share", share_among_all)
    return counts


def assert_equal_on_all_cores(teams, protocol, changes):
    if "learning.privacy" in changes:
        pytest.importorskip("dp_accounting")
    outcomes = []
    for cores in (1, 2, 5):
        with using_cores(cores):
            result = run(protocol, MLP, changes)
        assert result.completed
        assert max(teams, default=1) == cores
        outcomes.append(
            (result.trace_digest, result.params.tobytes(), repr(result.steps), result.summary["engine"])
        )
    assert outcomes[0] == outcomes[1] == outcomes[2]


@pytest.mark.parametrize(
    "protocol, changes",
    [
        pytest.param("verified", IDEAL | FLIP, id="verified"),
        pytest.param(SERVER, FLIP | CRASH, id="server"),
        pytest.param(Averaging, {}, id="node"),
        pytest.param("secure_aggregation", {}, id="node at a server"),
        pytest.param("gossip_sgd", {}, id="own models"),
        pytest.param(SERVER, ROUNDS | {"protocol.participation": 0.75}, id="fused rounds"),
        pytest.param(SERVER, MOMENTS | BACKDOOR, id="moments"),
        pytest.param(SERVER, EPOCHS | BACKDOOR, id="epochs"),
        pytest.param(SERVER, DP | CRASH, id="dp"),
        pytest.param(SERVER, DP | MOMENTS, id="dp with moments"),
        pytest.param(SERVER, BACKDOOR | {"learning.dataset.params.n_test": 6000}, id="evaluation"),
        pytest.param(
            SERVER,
            {"learning.model": "lenet", "learning.dataset": IMAGES * 2},
            id="lenet",
            marks=pytest.mark.slow,
        ),
        pytest.param("verified", IDEAL | {"protocol.arithmetic.name": "portable"}, id="portable"),
    ],
)
def test_one_two_and_five_threads_give_equal_digests(teams, protocol, changes):
    assert_equal_on_all_cores(teams, protocol, changes)


@pytest.mark.slow
def test_so_does_a_module_with_dropout_and_buffers_on_the_callers_device(teams):
    nnx = pytest.importorskip("flax.nnx")
    rngs = nnx.Rngs(0)
    module = nnx.Sequential(
        nnx.Linear(20, 8, rngs=rngs),
        nnx.BatchNorm(8, rngs=rngs),
        nnx.Dropout(0.2, rngs=rngs),
        nnx.Linear(8, 4, rngs=rngs),
    )
    nnx.update(module, jax.device_put(nnx.state(module), jax.devices()[0]))
    changes = {"learning.model": module, "learning.dataset.params.n_test": 6000, "peers.count": 40}
    assert_equal_on_all_cores(teams, SERVER, changes)


def test_so_does_the_twin(teams, monkeypatch):
    from simdfl.execution import twin

    monkeypatch.setattr(simdfl, "SETTINGS_HOLD", True)  # the runs stay in this process
    run_twin = twin.run_twin
    outcomes = []

    def watched(*arguments):
        teams.clear()
        result = run_twin(*arguments)
        outcomes.append((result.trace_digest, result.params.tobytes()))
        return result

    monkeypatch.setattr(twin, "run_twin", watched)
    for cores in (1, 2, 5):
        simdfl.simulate(BASE, MLP | IDEAL, twin=True, cores=cores)
        assert max(teams, default=1) == cores
    assert outcomes[0] == outcomes[1] == outcomes[2]


def test_an_audit_on_five_cores_reproduces_a_run_on_one(teams, tmp_path):
    with using_cores(1):
        folder = publish(tmp_path / "run", run("verified", MLP, IDEAL))
    with using_cores(5):
        assert audit(folder, 2).verdict == "clean"
    assert teams.count(5) >= STEPS


@pytest.mark.parametrize("changes", [MOMENTS, EPOCHS, {"learning.batch_size": "full"}, DP])
def test_every_kind_of_long_round_stops_after_an_interrupt_in_another_thread(changes):
    if "learning.privacy" in changes:
        pytest.importorskip("dp_accounting")
    training = world_of(SERVER, MLP, changes).training
    context = copy_context()
    context.run(threads._failures.set, [KeyboardInterrupt()])
    with pytest.raises(CancelledError):
        context.run(training.gradient, training.genesis, batch_seed(b"step", 0, 0))


def test_gradients_that_nobody_reads_are_computed_ahead_only_once(teams):
    result = run(SERVER, MLP, {"adversaries": [{"name": "ipm", "count": 2}]})
    assert result.summary["engine"]["computed"] == STEPS * (N - 2) + 2
    assert result.summary["engine"]["flushes"] == STEPS


@pytest.mark.parametrize("protocol", [SERVER, "secure_aggregation"])
@pytest.mark.parametrize("changes", [FLIP | CRASH, DP | CRASH, EPOCHS])
def test_asking_ahead_changes_no_result(teams, monkeypatch, protocol, changes):
    if "learning.privacy" in changes:
        pytest.importorskip("dp_accounting")
    with using_cores(2):
        ahead = run(protocol, MLP, changes)
    monkeypatch.setattr(threads, "CALL_FLOPS", np.inf)
    on_demand = run(protocol, MLP, changes)
    assert (ahead.trace_digest, ahead.params.tobytes()) == (on_demand.trace_digest, on_demand.params.tobytes())


@pytest.mark.parametrize("changes", [{"learning.dataset.params.n_test": 6000}, MOMENTS, EPOCHS, DP | MOMENTS])
def test_further_threads_do_not_trace_the_users_code_again(teams, changes):
    """A loss that draws from a seeded generator while it is traced would become another program in each.

    Epochs have several shapes, whose order is not fixed, so there only the number of traces must be equal.
    """

    def ended(cores):
        rng = np.random.default_rng(0)

        def loss(outputs, targets):
            return ((outputs + rng.random(4, np.float32) - jax.nn.one_hot(targets, 4)) ** 2).mean(axis=-1)

        with using_cores(cores):
            result = run(SERVER, MLP, changes, {"learning.loss": loss})
        return rng.random(), None if changes is EPOCHS else result.params.tobytes()

    assert ended(1) == ended(5)
    assert max(teams) == 5


@pytest.mark.parametrize("protocol", [SERVER, "all_reduce"])
def test_an_error_in_a_gradient_reaches_the_user_although_other_peers_wait_for_theirs(protocol):
    def loss(outputs, targets):
        return jax.lax.while_loop(lambda value: value > 1, lambda value: value / 2, (outputs**2).mean())

    with pytest.raises(UserError, match="while_loop"):
        run(protocol, {"learning.loss": loss, "peers.speed_spread": 0})


def test_an_interrupt_keeps_the_gradients_that_are_finished(monkeypatch):
    training = world_of(SERVER, MLP).training
    engine = training.engine
    asked = [training.request(training.genesis.handle, batch_seed(b"step", 0, peer)) for peer in range(4)]
    compute, turns = engine._compute, iter(range(9))

    def interrupted(launch):
        if next(turns) == 2:
            raise KeyboardInterrupt
        return compute(launch)

    monkeypatch.setattr(engine, "_compute", interrupted)
    with pytest.raises(KeyboardInterrupt):
        engine.flush()
    assert engine.stats.computed == 2
    assert len({one.value().tobytes() for one in asked}) == engine.stats.computed == 4
