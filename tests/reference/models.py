"""Small models, each as simdfl is given it, and as its own library computes with it."""

from collections.abc import Callable
from typing import Any, NamedTuple

import equinox
import jax
import jax.numpy as jnp
from flax import linen, nnx

FEATURES, HIDDEN, CLASSES = 6, 5, 4


class Kind(NamedTuple):
    setting: Any  # of learning.model
    tree: Any  # of its parameters; the values do not count
    forward: Callable  # (params, x) -> logits in training
    infer: Callable | None = None  # (params, x, training samples) -> logits, if that differs


class Layer(NamedTuple):
    weight: Any
    bias: Any


def mlp(params, x):
    body, head = params["body"], params["head"]
    return jnp.tanh(x @ body.weight + body.bias) @ head.weight + head.bias


class Nnx(nnx.Module):
    def __init__(self, rngs):
        self.body, self.head = nnx.Linear(FEATURES, HIDDEN, rngs=rngs), nnx.Linear(HIDDEN, CLASSES, rngs=rngs)

    def __call__(self, x):
        return self.head(jnp.tanh(self.body(x)))


class Linen(linen.Module):
    @linen.compact
    def __call__(self, x):
        return linen.Dense(CLASSES, name="head")(jnp.tanh(linen.Dense(HIDDEN, name="body")(x)))


class Equinox(equinox.Module):
    body: equinox.nn.Linear
    norm: equinox.nn.BatchNorm
    head: equinox.nn.Linear

    def __init__(self, key):
        one, other = jax.random.split(key)
        self.body = equinox.nn.Linear(FEATURES, HIDDEN, key=one)
        self.norm = equinox.nn.BatchNorm(HIDDEN, "batch", mode="batch")
        self.head = equinox.nn.Linear(HIDDEN, CLASSES, key=other)

    def __call__(self, x, state):
        x, state = self.norm(jnp.tanh(self.body(x)), state)
        return self.head(x), state


def normalised(params, x, basis=None):
    """Return the logits of `Equinox`, by the statistics of the batch itself or of the samples `basis`."""
    hidden, seen = (jnp.tanh(jax.vmap(params.body)(each)) for each in (x, x if basis is None else basis))
    hidden = (hidden - seen.mean(axis=0)) / jnp.sqrt(seen.var(axis=0, ddof=int(basis is not None)) + 1e-5)
    return jax.vmap(params.head)(hidden * params.norm.weight + params.norm.bias)


def make_kind(name):
    if name == "mlp":
        sizes = {"body": (FEATURES, HIDDEN), "head": (HIDDEN, CLASSES)}
        tree = {part: Layer(jnp.zeros(shape), jnp.zeros(shape[1])) for part, shape in sizes.items()}
        return Kind({"name": "mlp", "params": {"hidden": [HIDDEN], "activation": "tanh"}}, tree, mlp)
    if name == "nnx":
        graph, tree = nnx.split(Nnx(nnx.Rngs(0)))
        return Kind(Nnx, tree, lambda params, x: nnx.merge(graph, params)(x))
    if name == "linen":
        tree = Linen().init(jax.random.key(0), jnp.zeros((1, FEATURES)))["params"]
        return Kind(Linen, tree, lambda params, x: Linen().apply({"params": params}, x))
    module, _ = equinox.nn.make_with_state(Equinox)(jax.random.key(0))
    return Kind(Equinox, equinox.filter(module, equinox.is_inexact_array), normalised, normalised)
