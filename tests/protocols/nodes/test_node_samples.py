"""A node's batches, passes, functions, signals and parts of a model."""

import re

import jax
import numpy as np
import optax
import pytest

from adversaries import ADVERSARIES
from simdfl.errors import UserError
from simdfl.peers.behaviour import Byzantine, attack_decides
from simdfl.protocols.node import Node, Signal, Update
from tests.support.nodes import (
    CRASH,
    FLIP,
    ROUNDS,
    STEPS,
    N,
    PlainFedAvg,
    codes,
    each_step,
    noticed_keys,
    run,
    world_of,
)

D, PRIVATE = 84, {"learning.privacy.data": "private"}
SHORT = {"protocol.steps": 2, "peers.count": 3}


def attack(name, peers=(1,), **more):
    return {"adversaries": [{"name": name, "peers": list(peers), **more}]}


def seen_by(body, *changes):
    """Return what the generator ``body(node)`` returns, by step and peer, and the run's result."""
    seen = {}

    def noting(node):
        seen[node.step, node.index] = yield from body(node)

    return seen, run(each_step(noting), *changes)


def own_gradient(node, weights):
    x, y = yield from node.batch()

    def loss(w):
        return optax.softmax_cross_entropy_with_integer_labels(node.model(w, x), y).mean()

    return (yield from node.differentiate(loss, weights))[1]


def timed(node, wait):
    began_s = node.now_s
    return (yield from wait), node.now_s - began_s


def torch_module():
    nn = pytest.importorskip("torch.nn")
    return {"learning.model": nn.Sequential(nn.Linear(20, 8), nn.Tanh(), nn.Linear(8, 4))}


UNEQUAL = {"peers.speed_spread": 0.5, "learning.nominal_parameters": 10**8, "learning.nominal_flops": 1e9}
STRAGGLER = {"faults": [{"name": "straggler", "peers": [0]}]}
IMAGES = {"learning.dataset": {"name": "digits"}, "learning.augmentation": {"name": "crop_flip", "params": {}}}


@pytest.mark.extended
@pytest.mark.parametrize(
    "changes",
    [
        dict,
        lambda: UNEQUAL | STRAGGLER,
        lambda: attack("label_flip"),
        lambda: attack("noisy_data") | PRIVATE,
        lambda: {"learning.batch_size": "full"},
        lambda: IMAGES,
        torch_module,
    ],
)
def test_a_gradient_of_ones_own_has_the_value_and_the_time_of_the_shipped_one(changes):
    def both(node):
        values = (yield from node.batch())[0].size
        own = yield from timed(node, own_gradient(node, node.initial_weights))
        return own, (yield from timed(node, node.gradient(node.initial_weights))), values

    for (own, own_s), (shipped, shipped_s), values in seen_by(both, SHORT, changes())[0].values():
        np.testing.assert_allclose(own, shipped, atol=1e-5)
        assert shipped_s < own_s < shipped_s * (1 + values / 1e3 / len(own)) + values / 1e9


@pytest.mark.parametrize("changes", [dict, pytest.param(torch_module, marks=pytest.mark.extended)])
def test_a_forward_pass_gives_the_models_outputs_in_a_third_of_a_gradients_time(changes):
    def body(node):
        w, (x, _) = node.initial_weights, (yield from node.batch())
        passes = node.forward(w, x), node.compute(node.model, w, x), node.gradient(w)
        (outputs, forward_s), (computed, compute_s), (_, gradient_s) = [*(yield from all_timed(node, passes))]
        np.testing.assert_allclose(outputs, computed, atol=1e-5)
        assert forward_s == pytest.approx(gradient_s / 3) == pytest.approx(compute_s)
        if node.shapes == ((20, 4), (4,)):
            np.testing.assert_allclose(outputs, x @ node.split(w)[0] + node.split(w)[1], atol=1e-5)

    def all_timed(node, waits):
        results = []
        for wait in waits:
            results += [(yield from timed(node, wait))]
        return results

    assert len(seen_by(body, SHORT, UNEQUAL, changes())[0]) == 6


def test_a_function_reads_the_present_values_and_stated_operations_do_not_grow():
    def body(node):
        node.function = getattr(node, "function", lambda w: node.step * w.sum())
        return (yield from timed(node, node.differentiate(node.function, np.ones(2), flops=50e9)))

    changes = {"learning.nominal_parameters": 10**9, "peers.device": "laptop_cpu"}
    for (step, _), ((value, gradient), took_s) in seen_by(body, SHORT, changes)[0].items():
        assert (value, list(gradient), took_s) == (2 * step, [step, step], pytest.approx(1))


def test_a_function_draws_the_same_whether_its_operations_are_counted_or_stated():
    def drawing(flops):
        return lambda node: node.compute(lambda x: x + node.rng.random(), np.float32(0), flops=flops)

    assert seen_by(drawing(None), SHORT)[0] == seen_by(drawing(1), SHORT)[0]


def test_the_model_stays_refused_outside_of_a_function_that_has_failed():
    def body(node):
        with pytest.raises(ZeroDivisionError):
            yield from node.compute(lambda x: x / 0, 1)
        node.model(node.initial_weights, np.ones((1, 20)))

    with pytest.raises(UserError, match="use forward"):
        seen_by(body, SHORT)


def test_a_compiled_function_of_the_model_has_the_same_value_and_time():
    def body(node):
        w, (x, _) = node.initial_weights, (yield from node.batch())
        node.compiled = getattr(node, "compiled", jax.jit(node.model))
        plain, plain_s = yield from timed(node, node.compute(node.model, w, x))
        compiled, compiled_s = yield from timed(node, node.compute(node.compiled, w, x))
        return np.abs(plain - compiled).max(), compiled_s / plain_s

    # Once it is compiled, only its product is counted, and not the four biases.
    np.testing.assert_allclose(
        list(seen_by(body, SHORT)[0].values()), [(0, 1)] * 3 + [(0, 160 / 164)] * 3, atol=1e-5
    )


def test_a_late_peer_holds_back_its_own_gradient_once():
    def body(node):
        w = node.initial_weights
        _, alone_s = yield from timed(node, own_gradient(node, w))
        _, in_update_s = yield from timed(node, node.update(lambda: own_gradient(node, w)))
        return round(alone_s), round(in_update_s)

    seen, _ = seen_by(body, SHORT, {"faults": [{"name": "late", "peers": [1], "params": {"delay_s": 3}}]})
    assert (seen[1, 0], seen[1, 1]) == ((0, 0), (3, 3))


@pytest.mark.extended
def test_dropout_acts_within_a_function_and_not_in_a_forward_pass():
    nn = pytest.importorskip("torch.nn")

    def body(node):
        w, x, outputs = node.initial_weights, np.ones((4, 20), np.float32), []
        for wait in (
            node.forward(w, x),
            node.forward(w, x),
            node.compute(node.model, w, x),
            node.compute(node.model, w, x),
        ):
            outputs += [(yield from wait).tobytes()]
        return [outputs.index(one) for one in outputs]

    seen, _ = seen_by(body, SHORT, {"learning.model": nn.Sequential(nn.Dropout(), nn.Linear(20, 4))})
    assert seen[0, 0] == [0, 0, 2, 3]


def test_a_single_strike_poisons_the_batches_of_one_step():
    def body(node):
        own, honest = (yield from node.batch()), (yield from node.batch(of=node.index))
        return not np.array_equal(own[0], honest[0])

    seen, _ = seen_by(body, attack("neurotoxin", start_step=1, params={"once": True}))
    assert [key for key, is_poisoned in seen.items() if is_poisoned] == [(1, 1)]


def test_only_the_attackers_own_batch_is_poisoned_and_only_on_schedule():
    def body(node):
        own, honest = (yield from node.batch(2, size=9)), (yield from node.batch(2, size=9, of=node.index))
        return own[1], honest[1], (yield from node.batch(shared=True))[1]

    seen, result = seen_by(body, attack("label_flip", start_step=3))
    for (step, peer), (own, honest, shared) in seen.items():
        assert list(own) == list(3 - honest if peer == 1 and step >= 3 else honest)
        assert len(own) == 9
        assert list(shared) == list(seen[step, 0][2]) != list(seen[(step + 1) % STEPS, 0][2])
    assert result.summary["attack_steps"] == 2


@pytest.mark.extended
@pytest.mark.parametrize("name", ["label_flip", "alie"])
def test_an_update_of_ones_own_functions_is_attacked_as_the_shipped_one(name):
    def body(node):
        w = node.initial_weights
        return (yield from node.update(lambda: own_gradient(node, w)))

    def shipped(node):
        return (yield from node.gradient(node.initial_weights))

    own, wanted = (seen_by(one, SHORT, attack(name))[0] for one in (body, shipped))
    np.testing.assert_allclose([own[key] for key in wanted], list(wanted.values()), atol=1e-5)


@pytest.mark.parametrize(
    ("body", "changes", "words"),
    [
        (lambda node: node.batch(of=(node.index + 1) % N), PRIVATE, "private"),
        (lambda node: node.batch(shared=True), PRIVATE, "private"),
        (
            lambda node: node.batch(),
            PRIVATE | {"learning.privacy.dp": {"epsilon": 8, "noise": "local", "unit": "sample"}},
            "no ε",
        ),
        (lambda node: node.batch(size=0), {}, "size"),
        (lambda node: node.forward(node.initial_weights, np.ones(20)), {}, "samples of shape"),
        (lambda node: node.model(node.initial_weights, np.ones((1, 20))), {}, "use forward"),
        (lambda node: node.differentiate(np.sum, 1.0, wrt=1), {}, "wrt"),
        (lambda node: node.differentiate(np.sum, 1.0, wrt=()), {}, "wrt"),
        (lambda node: node.compute(np.tanh, np.ones(2)), {}, "flops="),
        (lambda node: node.compute(lambda x: x[x > 0], np.ones(2)), {}, "flops="),
        (lambda node: node.differentiate(lambda w: w[0] if w[0] > 0 else w[1], np.ones(2)), {}, "flops="),
        (lambda node: node.compute(jax.jit(lambda x: np.tanh(x)), np.ones(2)), {}, "TracerArrayConversion"),
        (lambda node: node.send(0, "x", Signal(np.ones(2), -1)), {}, "nominal_bytes"),
        (lambda node: node.finish(np.ones(3), at=slice(2)), {}, r"shape \(2,\)"),
        (lambda node: node.aggregate({0: np.ones(3), 1: np.ones(2)}, name="x"), {}, r"shape \(3,\)"),
    ],
)
def test_what_cannot_work_is_refused_with_its_cause(body, changes, words):
    with pytest.raises((UserError, ValueError)) as refusal:
        run(each_step(body), changes)
    # The message also quotes the case's own line, which holds these words.
    assert any(re.search(words, line) for line in str(refusal.value).splitlines() if ".py:" not in line)


@pytest.mark.extended
def test_a_module_that_only_torch_computes_runs_forward_and_is_refused_within_a_function():
    torch = pytest.importorskip("torch")

    class Branching(torch.nn.Linear):
        def forward(self, x):
            return super().forward(x if x.abs().max() < 1e9 else -x)

    changes = SHORT | {"learning.model": Branching(20, 4)}
    seen, _ = seen_by(lambda node: node.forward(node.initial_weights, np.ones((3, 20), np.float32)), changes)
    assert seen[0, 0].shape == (3, 4)
    with pytest.raises(UserError, match=r"Node\.model needs JAX"):
        seen_by(lambda node: own_gradient(node, node.initial_weights), changes)


@pytest.mark.extended
def test_no_forward_pass_takes_statistics_from_private_samples():
    nn = pytest.importorskip("torch.nn")
    changes = SHORT | {"learning.model": nn.Sequential(nn.BatchNorm1d(20), nn.Linear(20, 4))}
    x = np.eye(3, 20, dtype=np.float32)

    def forward(node):
        return node.forward(node.initial_weights, x)

    with pytest.raises(UserError, match="private samples"):
        seen_by(forward, changes, PRIVATE)
    cured, _ = seen_by(lambda node: node.compute(node.model, node.initial_weights, x), changes, PRIVATE)
    assert cured[0, 0].shape == seen_by(forward, changes)[0][0, 0].shape == (3, 4)


def test_a_server_without_a_model_is_not_told_that_nothing_was_learned():
    class Personal(PlainFedAvg):
        def serve(self):
            for _ in range(self.steps):
                yield from self.sleep(1)
                self.finish(self.initial_weights)

        def run(self):
            w = self.initial_weights
            for _ in range(self.steps):
                w = self.descend(w, (yield from self.gradient(w)))
                self.finish(w)

    class Idle(Personal):
        def run(self):
            yield from self.sleep(1)

    assert "nothing_learned" not in codes(run(Personal, SHORT))
    assert "nothing_learned" in codes(run(Idle, SHORT))


def test_peers_that_compute_no_gradient_have_no_speed_up():
    world = world_of(each_step(lambda node: node.sleep(1)), SHORT)
    assert world.run().summary["speed_up"] is None


def test_settings_of_the_shipped_gradient_are_said_to_be_unused():
    assert "learning.local_steps" in noticed_keys(run(each_step(lambda node: node.batch()), ROUNDS))
    assert "learning.local_steps" not in noticed_keys(
        run(each_step(lambda node: node.gradient(node.initial_weights)), ROUNDS)
    )


# ---- signals


def honest_signals(step, peer):
    rng = np.random.default_rng([step, peer])
    return rng.normal(size=(3, 5)), rng.normal(size=(3, 5)).astype(np.float16), rng.integers(9, size=7)


def exchange(node):
    """Send signals beside a gradient, and return those of peer 1; the attackers send last."""
    update = yield from node.gradient(node.initial_weights)
    yield from node.sleep(1.0 if node.index in (1, 5) else 0.0)
    for target in (node.index, *node.targets):
        node.send(
            target, "all", (Update(update), *map(Signal, honest_signals(node.step, node.index)), np.ones(2))
        )
    return (yield from node.receive("all", range(node.n_peers), timeout_s=9))[1][1:]


def test_signals_keep_shape_and_type_and_unmarked_arrays_stay_honest():
    for (step, _), (*signals, unmarked) in seen_by(exchange, FLIP)[0].items():
        for got, honest in zip(signals, honest_signals(step, 1), strict=True):
            np.testing.assert_allclose(got, -2 * honest, rtol=1e-6)
            assert got.dtype == honest.dtype
        assert list(unmarked) == [1, 1]


def test_an_attack_sees_the_honest_signals_of_each_slot():
    seen, _ = seen_by(exchange, attack("ipm", (1, 5), params={"epsilon": 2}))
    for step, place in np.ndindex(STEPS, 2):
        mean = np.mean([honest_signals(step, peer)[place] for peer in (0, 2, 3, 4, 6, 7)], axis=0)
        np.testing.assert_allclose(seen[step, 0][place], -2 * mean, atol=5e-3)


def test_an_attack_remembers_each_slot_apart_also_after_a_turn():
    turns = {"turns": [{"peer": 1, "step": 1, "becomes": "delayed_gradient", "params": {"delay": 1}}]}
    seen, _ = seen_by(exchange, turns)
    for got, stale in zip(seen[3, 0], honest_signals(2, 1)):
        np.testing.assert_allclose(got, stale, rtol=1e-6)


def test_an_own_attack_is_asked_once_for_all_targets():
    class Counting(Byzantine):
        calls = 0

        def craft(self, turn):
            self.calls += 1
            return np.full_like(turn.own_gradient(), self.calls)

    for (step, _), signals in seen_by(exchange, attack(Counting))[0].items():
        assert all((signal == step + 1).all() for signal in signals[:3])


def test_an_unchanged_signal_is_attacked_anew_in_each_step():
    def body(node):
        node.send(node.index, "x", Signal(np.ones(1)))
        return (yield from node.receive("x", [node.index]))[node.index][0]

    seen, _ = seen_by(body, attack("sign_flip", period=2, params={"scale": 2}))
    assert [seen[step, 1] for step in range(STEPS)] == [-2, 1, -2, 1, -2]


ON_UPDATES = [name for name, kind in ADVERSARIES.items() if attack_decides(kind, "gradient")]
NEED_TEXT = ["trigger_phrase"]


@pytest.mark.parametrize("name", NEED_TEXT)
def test_an_attack_on_text_is_refused_on_other_data(name):
    with pytest.raises(UserError, match="no text"):
        seen_by(exchange, attack(name))


@pytest.mark.slow
@pytest.mark.parametrize("name", [name for name in ON_UPDATES if name not in NEED_TEXT])
def test_no_shipped_attack_fails_on_signals(name):
    run(each_step(lambda node: node.gradient(node.initial_weights)), attack(name, (1, 5)), {"protocol.steps": 1})
    seen, _ = seen_by(exchange, attack(name, (1, 5)), {"protocol.steps": 3})
    assert [np.shape(signal) for signal in seen[2, 0]] == [(3, 5), (3, 5), (7,), (2,)]


def test_a_data_attack_on_a_node_without_batches_has_not_acted():
    def body(node):
        node.send(node.targets[0], "x", Signal(np.ones(3)))
        yield from node.sleep(1)

    assert "never_acted" in codes(run(each_step(body), attack("label_flip")))


def test_a_rule_aggregates_named_arrays_of_any_shape_without_the_model():
    def rule(rows, context):
        assert (context.weights, context.layers, context.shapes) == (None, (), ())
        return np.median(rows, axis=0)

    def body(node):
        arrays = {peer: np.full((2, 3), peer**2) for peer in range(3)}
        return (yield from timed(node, node.aggregate(arrays, name="squares")))

    changes = {
        "protocol.rule": {"name": rule},
        "learning.nominal_parameters": 10**9,
        "peers.device": "laptop_cpu",
    }
    median, took_s = seen_by(body, SHORT, changes)[0][0, 0]
    assert (median.tolist(), took_s) == ([[1] * 3] * 2, pytest.approx(2 * 18 / 50e9))


# ---- parts of a model


class Holders(Node):
    """Peer 0 holds the first ten weights, the others the next ten, and nobody the rest; later ones are slower."""

    pattern = "all"

    def run(self):
        for step in range(self.steps):
            yield from self.sleep(1 + self.index)
            self.finish(np.full(10, step + self.index), at=slice(10, 20) if self.index else np.arange(D) < 10)


@pytest.mark.parametrize(
    ("changes", "others", "end_s"),
    [
        ({}, (1, 2, 3), 20),
        (FLIP, (2, 3), 20),
        (CRASH, (1, 3), 20),
        ({"faults": [{"name": "crash", "peers": [3], "start_step": 4}]}, (1, 2), 16),
    ],
)
def test_parts_are_completed_by_the_honest_holders_of_the_same_step(changes, others, end_s):
    world = world_of(Holders, {"peers.count": 4}, changes)
    world.run()
    first, last = (world.peers[peer].state.params for peer in (0, others[-1]))
    assert list(first[:20]) == [4] * 10 + [4 + np.mean(others)] * 10
    assert list(last[:20]) == [4] * 10 + [4 + others[-1]] * 10
    np.testing.assert_array_equal(first[20:], world.training.genesis.params[20:])
    assert world.observer.step_rows()[-1]["finished_s"] == end_s


@pytest.mark.parametrize("first_with_parts", [{0: 2, 1: 2}, {0: 9, 1: 0}])
def test_the_first_part_is_completed_by_the_whole_models_before_it(first_with_parts):
    class Narrowing(Node):
        pattern = "all"

        def run(self):
            for step in range(self.steps):
                yield from self.sleep(1 + self.index / 10)
                self.finish(np.full(D, 7), at=slice(4) if step >= first_with_parts[self.index] else None)

    world = world_of(Narrowing, {"peers.count": 2, "protocol.steps": first_with_parts[1] + 1})
    world.run()
    assert set(world.peers[1].state.params) == {7}


def test_no_step_waits_for_the_part_of_a_peer_that_has_gone_for_good():
    world = world_of(Holders, {"peers.count": 4})
    world.peers[3].gone_s = 17
    world.run()
    assert [row["finished_s"] for row in world.observer.step_rows()] == [4, 8, 12, 16, 17]


def test_a_server_and_its_clients_cannot_finish_with_parts():
    class Split(Holders):
        pattern = "server"

        def serve(self):
            yield from self.sleep(100)

    with pytest.raises((UserError, ValueError), match="pattern = 'all'"):
        run(Split)
