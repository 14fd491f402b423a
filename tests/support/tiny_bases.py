"""Tiny random language models, written into a folder as transformers would write them."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import numpy as np
from safetensors.numpy import save_file

from simdfl.learning.pretrained.architectures import read_architecture

CONFIGS: dict[str, dict[str, Any]] = {
    "gpt2": {"model_type": "gpt2", "n_embd": 16, "n_head": 2, "n_layer": 2, "n_positions": 32, "vocab_size": 256},
    "llama": {
        "model_type": "llama",
        "hidden_size": 16,
        "intermediate_size": 24,
        "num_attention_heads": 4,
        "num_key_value_heads": 2,
        "num_hidden_layers": 2,
        "max_position_embeddings": 32,
        "rope_theta": 100.0,
        "vocab_size": 260,
    },
}
LLAMA3 = {"factor": 4.0, "low_freq_factor": 0.5, "high_freq_factor": 2.0, "original_max_position_embeddings": 16}
VARIANTS: dict[str, tuple[str, dict[str, Any]]] = {
    "gpt2": ("gpt2", {}),
    "gpt2, untied": ("gpt2", {"tie_word_embeddings": False, "activation_function": "gelu", "n_inner": 20}),
    "llama": ("llama", {}),
    "llama, biased": ("llama", {"tie_word_embeddings": True, "attention_bias": True, "mlp_bias": True}),
    "llama, linear": ("llama", {"rope_parameters": {"rope_type": "linear", "factor": 2.0, "rope_theta": 50.0}}),
    "llama 3": ("llama", {"head_dim": 8, "rope_scaling": {"rope_type": "llama3", **LLAMA3}}),
}


def random_tensors(config: dict[str, Any], seed: int = 0) -> dict[str, np.ndarray]:
    """Return weights by their stored names; norms scale by about one."""
    architecture, rng = read_architecture(config), np.random.default_rng(seed)
    tensors = {}
    for name, shape in sorted(architecture.shapes().items()):
        is_scale = len(shape) == 1 and name.endswith("weight")
        stored = name if name.startswith("lm_head") else f"{architecture.family.trunk}.{name}"
        tensors[stored] = (is_scale + 0.3 * rng.standard_normal(shape)).astype(np.float32)
    return tensors


def byte_tokenizer() -> dict[str, Any]:
    """Return GPT-2's tokenizer without any merges. It asks for truncation, as some published ones do."""
    letters = map(chr, [*range(33, 127), *range(161, 173), *range(174, 324)])  # one for each byte
    level = {"type": "ByteLevel", "add_prefix_space": False, "trim_offsets": True, "use_regex": True}
    return {
        "version": "1.0",
        "truncation": {"direction": "Right", "max_length": 32, "strategy": "LongestFirst", "stride": 0},
        "added_tokens": [],
        "pre_tokenizer": level,
        "decoder": level,
        "model": {"type": "BPE", "vocab": {letter: at for at, letter in enumerate(letters)}, "merges": []},
    }


def write_base(folder: Path, family: str = "gpt2", seed: int = 0, **options: Any) -> str:
    """Write configuration, weights and a tokenizer of bytes; return the folder as a scenario names it."""
    folder.mkdir(parents=True, exist_ok=True)
    config = CONFIGS[family] | options
    (folder / "config.json").write_text(json.dumps(config))
    save_file(random_tensors(config, seed), folder / "model.safetensors", metadata={"format": "pt"})
    (folder / "tokenizer.json").write_text(json.dumps(byte_tokenizer()))
    return str(folder)


def fine_tuning(base: str, **changes: Any) -> dict[str, Any]:
    """Return a scenario of a few steps on a base."""
    data = {"tokenizer": base, "context": 16, "n_train": 200, "n_test": 8}
    learning = {
        "dataset": {"name": "tokens", "params": data},
        "model": {"name": "pretrained", "params": {"base": base, "rank": 2}},
        "batch_size": 2,
        "optimiser": {"name": "adam", "learning_rate": 0.02},
        "evaluate_every": 2,
    }
    small = {"peers": {"count": 5}, "topology": {"name": "complete"}, "beacon": {"group": "ideal"}}
    return {
        "name": "tiny",
        "protocol": {"verification": "sampled", "steps": 4, "validators": 1},
        "learning": learning,
        **small,
        **changes,
    }
