"""The test vectors of `spec/vectors.json`, as simdfl and the NumPy twin compute them. It needs no pytest."""

import json
from dataclasses import replace
from hashlib import sha256
from pathlib import Path

import jax.numpy as jnp
import numpy as np

from contracts_model.formats import gradient_root
from contracts_model.merkle import merkle_root
from simdfl.aggregation.same_bits import clip_to_same_bits
from simdfl.crypto.beacon import make_beacon
from simdfl.crypto.hashing import digest
from simdfl.data.dataset import Dataset, make_synthetic
from simdfl.learning.engine.gradients import GradientEngine, shake
from simdfl.learning.models import make_model
from simdfl.learning.optimisation.compression import make_packing
from simdfl.learning.optimisation.optimisers import make_optimiser
from simdfl.learning.portable.streams import PortableRng
from simdfl.learning.pretrained.architectures import read_architecture
from simdfl.learning.pretrained.lora import Lora
from simdfl.learning.sampling import batch_indices, batch_seed
from simdfl.scenario.sections import CompressionConfig
from spec import encoding, updates
from tests.learning.portable.twins import OPERATIONS, by_simdfl

SPEC = Path(__file__).parents[3] / "spec"
ROUNDS = (
    "learning.model={name: mlp, params: {hidden: [10], lanes: 2}}",
    "learning.optimiser={learning_rate: 0.7, params: {beta: 0.5}}",
    "learning.local_steps={count: 3, optimiser: {learning_rate: 0.03, params: {weight_decay: 0.01}}}",
    "learning.compression={name: top_k, params: {chunk: 32, keep: 12, bits: 3}}",
    "protocol.clip_radius=0.3",
    "adversaries=[{name: sign_flip, count: 1}]",
)
"""Settings for what the published run lacks."""


def write(value):
    """Return a value as JSON; an array of floats is its shape and its little-endian bytes."""
    if isinstance(value, np.ndarray) and value.dtype.kind == "f":
        return {"shape": list(value.shape), value.dtype.name: value.tobytes().hex()}
    if isinstance(value, np.ndarray | list | tuple):
        return [write(each) for each in (value.tolist() if isinstance(value, np.ndarray) else value)]
    return {"bytes": value.hex()} if isinstance(value, bytes) else value


def read(value):
    if isinstance(value, dict) and "shape" in value:
        [kind] = value.keys() - {"shape"}
        return np.frombuffer(bytes.fromhex(value[kind]), kind).reshape(value["shape"])
    if isinstance(value, dict) and "bytes" in value:
        return bytes.fromhex(value["bytes"])
    return [read(each) for each in value] if isinstance(value, list) else value


def recorded():
    return json.loads((SPEC / "vectors.json").read_text())


def stream(seed, name):
    return PortableRng(seed).stream(name)


def draws(seed, name):
    rng = stream(seed, name)
    return rng.random(3), rng.integers(1000, size=3), rng.permutation(6), rng.standard_normal(5)


def twin_draws(seed, name):
    rng = encoding.Stream(seed, name)
    return rng.uniform(3), encoding.integers(rng.draw(3), 1000), rng.permutation(6), rng.normal(5)


def compress(update, residual, feedback, name, params):
    packing = make_packing(
        CompressionConfig(name=name, params=params, error_feedback=feedback), len(update), True
    )
    message, left = packing.pack(update, residual)
    return message, left, packing.unpack(message)


def twin_compress(update, residual, feedback, name, params):
    message, left = updates.compress(update, residual, feedback, name=name, **params)
    return message, left, updates.decompress(message, len(update), name, **params)


def twin_root(run, step, peer, parts):
    place = run + b"part" + step.to_bytes(8, "little") + peer.to_bytes(4, "little")
    return encoding.merkle([place + at.to_bytes(4, "little") + part for at, part in enumerate(parts)])


def twin_batch(output, step, peer, samples, size):
    seed = encoding.tagged("seed", output, step.to_bytes(8, "little"), peer.to_bytes(4, "little"))
    return encoding.integers(encoding.words(size, "simdfl.batch", seed), samples)


def optimise(name, params, schedule, weights, gradients):
    """Return the weights and `optimiser.bin` after a step along each gradient."""
    optimiser = make_optimiser(name, params, schedule, is_interpreted=True)
    state = optimiser.init(weights)
    for gradient in gradients:
        weights, state = optimiser.update(weights, state, gradient)
    return weights, optimiser.state_bytes(state)


def twin_optimise(name, params, schedule, weights, gradients):
    state = updates.State(weights, np.zeros_like(weights), np.zeros_like(weights))
    for gradient in gradients:
        state = state.step(gradient, name, params, schedule)
    return state.x, state.optimiser_bin(name)


HOST = {
    "hash": (digest, encoding.tagged),
    "merkle_root": (merkle_root, encoding.merkle),
    "commitment": (gradient_root, twin_root),
    "beacon_output": (
        lambda group, run, number, secret: make_beacon("pvss_ldei", group).output(run, number, secret, []),
        encoding.beacon_output,
    ),
    "batch": (
        lambda output, step, peer, samples, size: batch_indices(batch_seed(output, step, peer), samples, size),
        twin_batch,
    ),
    "uniform_integers_permutation_normal": (draws, twin_draws),
    "dirichlet": (
        lambda seed, name, alpha: stream(seed, name).dirichlet(alpha),
        lambda seed, name, alpha: encoding.Stream(seed, name).dirichlet(np.array(alpha)),
    ),
    "message_residual_values": (compress, twin_compress),
    "centered_clip": (clip_to_same_bits, updates.centered_clip),
    "weights_and_optimiser_bin": (optimise, twin_optimise),
}


def compute(cases):
    """Return simdfl's outputs of test vectors, as JSON."""
    operands = {case["name"]: tuple(read(case["inputs"])) for case in cases if case["name"] in OPERATIONS}
    results = by_simdfl(operands) if operands else {}
    return [
        write(results[name] if (name := case["name"]) in results else HOST[name][0](*read(case["inputs"])))
        for case in cases
    ]


# ---- whole models

MODELS = {
    "mlp": {"hidden": [9], "activation": "tanh"},
    "cnn": {"channels": [3, 4]},
    "transformer": {"width": 8, "heads": 2, "depth": 1},
    "pretrained": {
        "model_type": "llama",
        "vocab_size": 11,
        "hidden_size": 16,
        "intermediate_size": 8,
        "num_hidden_layers": 1,
        "num_attention_heads": 2,
        "max_position_embeddings": 8,
    },
}


def gradient_digest(name, lanes=1):
    """Return the SHA-256 of a small model's initial weights, and of a gradient near them."""
    rng, is_text = stream(1, name), name in ("transformer", "pretrained")
    if is_text:
        tokens = rng.integers(11, size=(20, 7), dtype=np.int32)
        x, y = tokens[:, :-1].astype(np.float32), tokens[:, -1]
    else:
        drawn = make_synthetic(rng, n_train=20, n_test=1, dim=64, n_classes=11)
        x, y = drawn.x_train.reshape(-1, 8, 8, 1), drawn.y_train
    if name == "pretrained":
        base = read_architecture(MODELS[name])
        weights = {
            key: jnp.asarray(rng.normal(0, 0.5, shape), np.float32) for key, shape in base.shapes().items()
        }
        weights = {key: each.T if "_proj" in key else each for key, each in weights.items()}
        model = Lora(name, (6,), 11, 1, "float32", base, base.projections[:3], 2, 4.0, (), weights)
    else:
        model = make_model(name, MODELS[name], x.shape[1:], 11, is_text=is_text)
    model = replace(model, lanes=lanes).as_portable()
    engine, first = GradientEngine(model, Dataset(name, x, y, x, y, 11, is_text), 5), model.init(rng)
    state = engine.put(shake(first, None, rng))
    gradient = [engine.request(state, batch_seed(b"vector", 0, peer)) for peer in range(3)][-1].value()
    assert np.count_nonzero(gradient) > len(gradient) / 2
    return sha256(first.tobytes() + gradient.tobytes()).hexdigest()
