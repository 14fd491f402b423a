"""The manual's distillation and pipeline equal plain loops and hand arithmetic, and attacks reach both."""

import re
from pathlib import Path

import numpy as np
import pytest

from simdfl.learning.sampling import batch_indices
from tests.support.nodes import codes, world_of

PAGE = (Path(__file__).parents[2] / "docs" / "extend" / "own-method.md").read_text("utf-8")
CELLS = re.findall(r"```\{code-cell\}\n(.*?)```", PAGE, flags=re.S)
OWN = {"__name__": "__main__"}
for cell in CELLS:
    exec(cell.partition("study = ")[0], OWN)

BATCH, RATE, STEPS = 16, 0.7, 3
SMALL = {
    "learning.dataset.params.n_classes": 10,
    "learning.partition": "iid",
    "learning.batch_size": BATCH,
    "protocol.steps": STEPS,
}
TWO_STAGES = SMALL | {"peers.count": 2, "learning.model": {"name": "mlp", "params": {"hidden": [8]}}}
ATTACKS = {"sign_flip": {"scale": 2}, "label_flip": {}, None: None}


def attacked(name, peer):
    return {"adversaries": [{"name": name, "peers": [peer], "params": ATTACKS[name]}] if name else []}


def batch(world, step, number, peer, size=BATCH):
    data, partition = world.training.engine.dataset, world.training.partition
    held = partition[peer] if peer < len(partition) else np.arange(data.n_train)
    at = held[batch_indices(world.peers[0].job.batch_seed(step, number, peer), len(held), size)]
    return data.x_train[at].astype(np.float64), data.y_train[at]


def softmax(logits):
    return np.exp(logits) / np.exp(logits).sum(axis=1, keepdims=True)


def test_each_example_is_short():
    assert [len(cell.splitlines()) <= 60 for cell in CELLS] == [True, True]


@pytest.mark.extended
@pytest.mark.parametrize("attack", ATTACKS)
def test_distillation_equals_a_plain_loop(attack):
    world = world_of(OWN["Distillation"], SMALL, {"peers.count": 3}, attacked(attack, 1))
    result = world.run()

    def predict(w, x):
        return softmax(x @ w[:200].reshape(20, 10) + w[200:])

    def learn(w, x, targets):
        error = (predict(w, x) * targets.sum(axis=1, keepdims=True) - targets) / len(x)
        return w - RATE * np.append(x.T @ error, error.sum(axis=0))

    *clients, server = [world.training.genesis.params] * 4
    for step in range(STEPS):
        public, _ = batch(world, step, 0, 3, 64)
        for peer in range(3):
            x, y = batch(world, step, 0, peer)
            clients[peer] = learn(
                clients[peer], x, np.eye(10)[9 - y if (attack, peer) == ("label_flip", 1) else y]
            )
        sent = [predict(w, public) for w in clients]
        sent[1] *= -2 if attack == "sign_flip" else 1
        *clients, server = (learn(w, public, np.mean(sent, axis=0)) for w in (*clients, server))
    np.testing.assert_allclose(world.observer.final_state.params, server, atol=1e-5)
    assert result.summary["attack_steps"] == (STEPS if attack else None)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("attack", "attacker"), [(None, 0), ("label_flip", 0), ("sign_flip", 0), ("sign_flip", 1)]
)
def test_the_pipeline_gives_the_weights_of_the_unsplit_model(attack, attacker):
    world = world_of(OWN["Pipeline"], TWO_STAGES, attacked(attack, attacker))
    result = world.run()
    forward, backward = (-2 if (attack, attacker) == ("sign_flip", stage) else 1 for stage in (0, 1))
    w = world.training.genesis.params.astype(np.float64)
    for step in range(STEPS):
        x, y = map(np.concatenate, zip(batch(world, step, 0, 0), batch(world, step, 1, 0)))
        body, head = w[:160].reshape(20, 8), w[168:248].reshape(8, 10)
        hidden = forward * np.maximum(x @ body + w[160:168], 0)
        error = (softmax(hidden @ head + w[248:]) - np.eye(10)[9 - y if attack == "label_flip" else y]) / len(x)
        slope = backward * error @ head.T * (hidden != 0)
        w = w - RATE * np.concatenate([x.T @ slope, slope.sum(0), hidden.T @ error, error.sum(0)], axis=None)
    np.testing.assert_allclose(world.observer.outcome().params, w, atol=1e-5)
    assert result.summary["attack_steps"] == (STEPS if attack else None)
    assert not {"never_acted", "timed_out", "ended_early"} & set(codes(result))


@pytest.mark.extended
def test_one_micro_batch_equals_a_node_that_takes_the_models_gradient():
    class Unsplit(OWN["Node"]):
        pattern = "all"

        def run(self):
            w = self.initial_weights
            for _ in range(self.steps):
                w = self.descend(w, (yield from self.gradient(w, of=0)))
                self.finish(w)

    worlds = world_of(OWN["Pipeline"], TWO_STAGES, micro_batches=1), world_of(Unsplit, TWO_STAGES)
    split, whole = (world.run().steps[-1]["loss"] for world in worlds)
    np.testing.assert_allclose(*(world.observer.outcome().params for world in worlds), atol=1e-5)
    assert split == pytest.approx(whole, abs=1e-5)


@pytest.mark.extended
@pytest.mark.parametrize(("nominal", "stated_bytes"), [(None, None), (10**9, None), (10**9, 4e6)])
def test_the_pipelines_bytes_and_times_are_those_of_hand_arithmetic(nominal, stated_bytes):
    links = {"uplink_mbps": 100, "downlink_mbps": 100, "latency_ms": 20, "transport": "ideal"}
    links |= {"access_latency_ms": 0, "jitter": 0, "host": "ideal"}
    changes = {"network": links, "learning.nominal_parameters": nominal, "peers.device": "laptop_cpu"}
    world = world_of(OWN["Pipeline"], TWO_STAGES, changes, micro_batches=1, activation_bytes=stated_bytes)
    result = world.run()
    activation_bytes, header_bytes = stated_bytes or 4 * BATCH * 8, 24
    wire_bytes = 2 * (activation_bytes + header_bytes) + 4 * BATCH  # the labels go one way
    body, head, growth = 2 * 20 * 8, 2 * 8 * 10, (nominal or 258) / 258
    flops = BATCH * (20 + growth * (body + 3 * head + 3 * body))
    step_s = flops / 50e9 + 2 * 0.02 + 8 * wire_bytes / 100e6
    ends_s = [row["finished_s"] for row in world.observer.step_rows()]
    assert ends_s == pytest.approx(step_s * np.arange(1, STEPS + 1), rel=1e-6)
    assert sum(row["sent_bytes"] for row in result.traffic) == STEPS * wire_bytes
    assert result.summary["speed_up"] is None  # it counts gradients of the whole model


@pytest.mark.slow
def test_both_examples_show_their_attack_and_their_bandwidth(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    own = {"__name__": "__main__"}
    exec(CELLS[0], own)
    runs = own["study"].runs.set_index(["protocol.rule", "network.uplink_mbps"])
    assert runs["accuracy"]["median"].min() > runs["accuracy"]["mean"].max() + 0.3
    assert runs["step_s"]["median", 0.1] > runs["step_s"]["median", 100] + 0.15  # 2,560 bytes take 0.2 s
    exec(CELLS[1], own)
    narrow, broad = own["study"].runs.to_dict("records")
    assert narrow["step_s"] > broad["step_s"] + 3.2  # what one activation of 4 MB takes
    assert narrow["attack_steps"] == 3
