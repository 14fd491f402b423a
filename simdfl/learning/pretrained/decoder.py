"""The forward pass of GPT-2 and Llama with low-rank adapters, as transformers computes it in evaluation mode."""

import math
from collections.abc import Mapping
from dataclasses import dataclass

import jax
import jax.numpy as jnp
import numpy as np
from jax import Array

from simdfl.learning.portable import functions
from simdfl.learning.pretrained.architectures import ACTIVATIONS, GPT2, Architecture
from simdfl.support.host_math import cos_and_sin


@dataclass(frozen=True)
class Decoder:
    """A decoder over weights.

    Parameters
    ----------
    weights : mapping
        The frozen base, as :func:`~simdfl.learning.pretrained.checkpoints.read_weights` returns it.
    adapters : mapping
        By the name of a projection, A : (rank, in) and B : (out, rank).
    scale : float
        Factor on the adapters' outputs.
    is_portable : bool
        Whether the tables of rotary positions are computed without the C library.
    """

    architecture: Architecture
    weights: Mapping[str, Array]
    adapters: Mapping[str, tuple[Array, Array]]
    scale: float
    is_portable: bool = False

    def hidden(self, tokens: Array) -> Array:
        """Map tokens (batch, length) to the last hidden states (batch, length, width)."""
        family = self.architecture.family
        h = self.weights[f"{family.embedding}.weight"][tokens]
        if family == GPT2:
            h = h + self.weights["wpe.weight"][: tokens.shape[1]]
        for number in range(self.architecture.depth):
            block = f"{family.layers}.{number}"
            before_attention, before_mlp = (f"{block}.{norm}" for norm in family.layer_norms)
            h = h + self._attention(block, self._norm(before_attention, h))
            h = h + self._mlp(block, self._norm(before_mlp, h))
        return self._norm(family.last_norm, h)

    def logits(self, hidden: Array) -> Array:
        """Map hidden states (…, width) to logits (…, vocabulary)."""
        name = self.architecture.family.embedding if self.architecture.is_tied else "lm_head"
        rows = hidden.reshape(-1, hidden.shape[-1])
        return jnp.einsum("nw,vw->nv", rows, self.weights[f"{name}.weight"]).reshape(*hidden.shape[:-1], -1)

    def _dense(self, name: str, x: Array) -> Array:
        rows = x.reshape(-1, x.shape[-1])
        y = rows @ self.weights[f"{name}.weight"]
        if f"{name}.bias" in self.weights:
            y = y + self.weights[f"{name}.bias"]
        if name in self.adapters:
            a, b = self.adapters[name]
            y = y + (self.scale * (rows @ a.T)) @ b.T
        return y.reshape(*x.shape[:-1], -1)

    def _norm(self, name: str, h: Array) -> Array:
        """Return GPT-2's LayerNorm, or Llama's RMSNorm, which has neither centring nor a bias."""
        is_centred = self.architecture.family == GPT2
        h = h - functions.mean(h, axis=-1, keepdims=True) if is_centred else h
        h = h * jax.lax.rsqrt(functions.mean(h * h, axis=-1, keepdims=True) + self.architecture.epsilon)
        h = h * self.weights[f"{name}.weight"]
        return h + self.weights[f"{name}.bias"] if is_centred else h

    def _mlp(self, block: str, x: Array) -> Array:
        activate = ACTIVATIONS[self.architecture.activation]
        if self.architecture.family == GPT2:
            return self._dense(f"{block}.mlp.c_proj", activate(self._dense(f"{block}.mlp.c_fc", x)))
        gate = activate(self._dense(f"{block}.mlp.gate_proj", x))
        return self._dense(f"{block}.mlp.down_proj", gate * self._dense(f"{block}.mlp.up_proj", x))

    def _attention(self, block: str, x: Array) -> Array:
        if self.architecture.family == GPT2:
            mixed = self._attend(*jnp.split(self._dense(f"{block}.attn.c_attn", x), 3, axis=-1))
            return self._dense(f"{block}.attn.c_proj", mixed)
        mixed = self._attend(*(self._dense(f"{block}.self_attn.{part}_proj", x) for part in "qkv"))
        return self._dense(f"{block}.self_attn.o_proj", mixed)

    def _attend(self, query: Array, key: Array, value: Array) -> Array:
        """Return causal attention (batch, length, heads × head_width); heads may share keys and values."""
        (batch, length, _), width = query.shape, self.architecture.head_width
        query, key, value = (part.reshape(batch, length, -1, width) for part in (query, key, value))
        if self.architecture.frequencies:
            query, key = self._rotate(query), self._rotate(key)
        grouped = query.reshape(batch, length, key.shape[2], -1, width)
        scores = jnp.einsum("bqhgd,bkhd->bhgqk", grouped, key) / math.sqrt(width)
        shares = functions.softmax(jnp.where(jnp.tri(length, dtype=bool), scores, -jnp.inf))
        return jnp.einsum("bhgqk,bkhd->bqhgd", shares, value).reshape(batch, length, -1)

    def _rotate(self, x: Array) -> Array:
        """Apply rotary position embeddings to x : (batch, length, heads, head_width)."""
        base = self.architecture
        frequencies = base.portable_frequencies if self.is_portable else base.frequencies
        angles = np.outer(np.arange(x.shape[1]), frequencies)[:, None]
        tables = cos_and_sin(angles) if self.is_portable else (np.cos(angles), np.sin(angles))
        cos, sin = (table.astype(np.float32) for table in tables)
        first, second = jnp.split(x, 2, axis=-1)
        return jnp.concatenate([first * cos - second * sin, second * cos + first * sin], axis=-1)
