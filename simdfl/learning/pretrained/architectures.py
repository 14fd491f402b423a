"""The architectures that the decoder implements, read from a ``config.json`` of transformers.

An option that would change the logits and is not implemented is refused by its name.

References
----------
Radford et al., "Language models are unsupervised multitask learners", 2019 (GPT-2). Touvron et al., "LLaMA: open
and efficient foundation language models", arXiv:2302.13971, section 2.2.
"""

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

import numpy as np
from jax import Array

from simdfl.errors import UserError
from simdfl.learning.portable import functions
from simdfl.support import host_math

ACTIVATIONS: dict[str, Callable[[Array], Array]] = {
    "gelu_new": functions.gelu,
    "gelu_pytorch_tanh": functions.gelu,
    "gelu": functions.exact_gelu,
    "relu": functions.relu,
    "silu": functions.silu,
    "swish": functions.silu,
}
MOST_LAYERS = 1024
MOST_HEAD_WIDTH = 4096


@dataclass(frozen=True)
class Family:
    """What transformers and PEFT call the parts of a family of models.

    ``trunk`` begins the names of all tensors but the output matrix. ``stores_transposed`` says that a projection
    lies as (in, out), and not as (out, in). ``usual_targets`` are the projections that PEFT adapts by default.
    """

    name: str
    trunk: str
    layers: str
    embedding: str
    last_norm: str
    layer_norms: tuple[str, str]
    stores_transposed: bool
    usual_targets: tuple[str, ...]


GPT2 = Family("gpt2", "transformer", "h", "wte", "ln_f", ("ln_1", "ln_2"), True, ("attn.c_attn",))
LLAMA = Family(
    "llama",
    "model",
    "layers",
    "embed_tokens",
    "norm",
    ("input_layernorm", "post_attention_layernorm"),
    False,
    ("self_attn.q_proj", "self_attn.v_proj"),
)


@dataclass(frozen=True)
class Projection:
    """A dense layer that every block has."""

    name: str
    inputs: int
    outputs: int
    has_bias: bool


@dataclass(frozen=True)
class Architecture:
    """All that the decoder needs beside the weights.

    ``frequencies`` are those of rotary positions, if any; ``portable_frequencies`` are computed without the C
    library.
    """

    family: Family
    vocabulary: int
    positions: int
    width: int
    depth: int
    heads: int
    head_width: int
    epsilon: float
    activation: str
    is_tied: bool
    projections: tuple[Projection, ...]
    frequencies: tuple[float, ...] = ()
    portable_frequencies: tuple[float, ...] = ()

    def shapes(self) -> dict[str, tuple[int, ...]]:
        """Return the shape of every tensor as it is stored, by its name without the trunk."""
        family, table = self.family, (self.vocabulary, self.width)
        shapes: dict[str, tuple[int, ...]] = {f"{family.embedding}.weight": table}
        if not self.is_tied:
            shapes["lm_head.weight"] = table
        if family == GPT2:
            shapes["wpe.weight"] = (self.positions, self.width)
        blocks = [f"{family.layers}.{number}" for number in range(self.depth)]
        norms = [family.last_norm, *(f"{block}.{norm}" for block in blocks for norm in family.layer_norms)]
        for kind in ("weight", "bias") if family == GPT2 else ("weight",):
            shapes |= {f"{norm}.{kind}": (self.width,) for norm in norms}
        for block in blocks:
            for dense in self.projections:
                shape = (dense.inputs, dense.outputs)
                shapes[f"{block}.{dense.name}.weight"] = shape if family.stores_transposed else shape[::-1]
                if dense.has_bias:
                    shapes[f"{block}.{dense.name}.bias"] = (dense.outputs,)
        return shapes


class _Options:
    """The keys of a configuration; `prefix` is the path of a nested one."""

    def __init__(self, values: Mapping[str, Any], prefix: str = "") -> None:
        self._values, self._prefix = values, prefix

    def _refuse(self, key: str, allowed: str) -> UserError:
        return UserError(f"config.json: {self._prefix}{key} is {self._values.get(key)!r:.60}; {allowed}")

    def number(self, key: str, default: float | None = None) -> float:
        value = default if self._values.get(key) is None else self._values[key]
        if isinstance(value, bool) or not isinstance(value, int | float) or not 0 < value < 2**63:
            raise self._refuse(key, "it must be a number above 0")
        return value

    def whole(self, key: str, default: int | None = None, most: int = 2**31) -> int:
        value = self.number(key, default)
        if not isinstance(value, int) or value > most:
            raise self._refuse(key, f"it must be a whole number up to {most}")
        return value

    def one_of(self, key: str, *allowed: Any) -> Any:
        """Return a value that is implemented; the first one is the default."""
        value = self._values.get(key, allowed[0])
        if value not in allowed:
            implemented = " or ".join(repr(one) for one in allowed if one is not None) or "a model without it"
            raise self._refuse(key, f"that is not implemented, only {implemented}")
        return value

    def inner(self, *keys: str) -> _Options:
        """Return the first of these mappings that is there."""
        key = next((key for key in keys if self._values.get(key)), keys[0])
        if not isinstance(self._values.get(key) or {}, dict):
            raise self._refuse(key, "it must be a mapping")
        return _Options(self._values.get(key) or {}, f"{key}.")


def read_architecture(config: Mapping[str, Any]) -> Architecture:
    """Return the architecture that a ``config.json`` describes.

    Raises
    ------
    UserError
        That names the first key whose value is impossible or not implemented.
    """
    options = _Options({"model_type": None, **config})
    is_gpt2 = options.one_of("model_type", "gpt2", "llama") == "gpt2"
    options.one_of("architectures", None, ["GPT2LMHeadModel" if is_gpt2 else "LlamaForCausalLM"])
    options.one_of("quantization_config", None)
    options.one_of("auto_map", None)
    return _gpt2(options) if is_gpt2 else _llama(options)


def _activation(options: _Options, key: str, default: str) -> str:
    return str(options.one_of(key, *dict.fromkeys([default, *ACTIVATIONS])))


def _gpt2(options: _Options) -> Architecture:
    options.one_of("scale_attn_weights", True)
    options.one_of("scale_attn_by_inverse_layer_idx", False)
    options.one_of("add_cross_attention", False)
    width, heads = options.whole("n_embd", 768), options.whole("n_head", 12)
    if width % heads:
        raise UserError(f"config.json: n_head {heads} does not divide n_embd {width}; get the file again")
    inner = options.whole("n_inner", 4 * width)
    return Architecture(
        family=GPT2,
        vocabulary=options.whole("vocab_size", 50257),
        positions=options.whole("n_positions", 1024),
        width=width,
        depth=options.whole("n_layer", 12, MOST_LAYERS),
        heads=heads,
        head_width=width // heads,
        epsilon=options.number("layer_norm_epsilon", 1e-5),
        activation=_activation(options, "activation_function", "gelu_new"),
        is_tied=options.one_of("tie_word_embeddings", True, False),
        projections=(
            Projection("attn.c_attn", width, 3 * width, True),
            Projection("attn.c_proj", width, width, True),
            Projection("mlp.c_fc", width, inner, True),
            Projection("mlp.c_proj", inner, width, True),
        ),
    )


def _llama(options: _Options) -> Architecture:
    width, heads = options.whole("hidden_size", 4096), options.whole("num_attention_heads", 32)
    shared = options.whole("num_key_value_heads", heads)
    head_width = options.whole("head_dim", width // heads, MOST_HEAD_WIDTH)
    if heads % shared or head_width % 2:
        raise UserError("config.json: num_key_value_heads must divide num_attention_heads, and head_dim be even")
    inner = options.whole("intermediate_size", 11008)
    attention_bias, mlp_bias = (options.one_of(key, False, True) for key in ("attention_bias", "mlp_bias"))
    return Architecture(
        family=LLAMA,
        vocabulary=options.whole("vocab_size", 32000),
        positions=options.whole("max_position_embeddings", 2048),
        width=width,
        depth=options.whole("num_hidden_layers", 32, MOST_LAYERS),
        heads=heads,
        head_width=head_width,
        epsilon=options.number("rms_norm_eps", 1e-6),
        activation=_activation(options, "hidden_act", "silu"),
        is_tied=options.one_of("tie_word_embeddings", False, True),
        projections=(
            Projection("self_attn.q_proj", width, heads * head_width, attention_bias),
            Projection("self_attn.k_proj", width, shared * head_width, attention_bias),
            Projection("self_attn.v_proj", width, shared * head_width, attention_bias),
            Projection("self_attn.o_proj", heads * head_width, width, attention_bias),
            Projection("mlp.gate_proj", width, inner, mlp_bias),
            Projection("mlp.up_proj", width, inner, mlp_bias),
            Projection("mlp.down_proj", inner, width, mlp_bias),
        ),
        frequencies=tuple(_frequencies(options, head_width).tolist()),
        portable_frequencies=tuple(_frequencies(options, head_width, is_portable=True).tolist()),
    )


def _frequencies(options: _Options, head_width: int, is_portable: bool = False) -> np.ndarray:
    """Return the angles (head_width / 2,) by which rotary embeddings turn from one position to the next."""
    rope = options.inner("rope_scaling", "rope_parameters")  # the names of transformers 4 and 5
    for holder in (options, rope):
        holder.one_of("partial_rotary_factor", None, 1)
    theta = rope.number("rope_theta", options.number("rope_theta", 10_000.0))
    powers = -np.arange(0, head_width, 2) / head_width
    frequencies = host_math.exp(powers * host_math.log(theta)) if is_portable else float(theta) ** powers
    kinds = (None, "default", "linear", "llama3")
    kind = rope.one_of("rope_type", *kinds) or rope.one_of("type", *kinds)
    if kind in (None, "default"):
        return frequencies
    slowed = frequencies / rope.number("factor")
    if kind == "linear":
        return slowed
    # Llama 3 slows only the frequencies that made few turns within the context of pretraining.
    turns = rope.number("original_max_position_embeddings") * frequencies / (2 * math.pi)
    low, high = rope.number("low_freq_factor"), rope.number("high_freq_factor")
    if is_portable:  # a compiler may have fused the product and the sum in np.interp
        kept = np.clip((turns - low) / (high - low), 0.0, 1.0) if high > low else (turns >= high) * 1.0
    else:
        kept = np.interp(turns, [low, high], [0.0, 1.0])
    return np.asarray(kept * frequencies + (1 - kept) * slowed)
