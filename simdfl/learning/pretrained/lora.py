"""A pretrained causal language model whose low-rank adapters are trained.

Order of the flat vector: block by block, for each target in the order of the forward pass, A (rank, in) and then
B (out, rank). These are PEFT's shapes, and its initialisation: A uniform, B zero.

References
----------
Hu et al., "LoRA: low-rank adaptation of large language models", ICLR 2022, section 4.1.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, ClassVar

import numpy as np
from jax import Array

from simdfl.data.dataset import Dataset
from simdfl.errors import UserError, unknown_name
from simdfl.learning.model import Model, as_tokens, next_tokens, require_float32, require_positive
from simdfl.learning.pretrained.architectures import Architecture, Projection, read_architecture
from simdfl.learning.pretrained.checkpoints import HEAD, read_weights
from simdfl.learning.pretrained.decoder import Decoder
from simdfl.learning.pretrained.hub import CONFIG, TOKENIZER, Repository, hashes_of, read_json
from simdfl.learning.pretrained.tokens import Subwords
from simdfl.notices import INERT_KEY, notify


@dataclass(frozen=True)
class Lora(Model):
    """A frozen base with adapters.

    Parameters
    ----------
    adapted : tuple of Projection
        The projections of each block that have an adapter.
    alpha : float
        An adapter adds ``alpha / rank * B A x``.
    hashes : tuple of (str, str)
        SHA-256 of the base's files, by name.
    weights : mapping
        The base.
    declares_tie : bool
        Whether its ``config.json`` ties the output matrix to the embedding, even if the stored ones differ.
    """

    architecture: Architecture
    adapted: tuple[Projection, ...]
    rank: int
    alpha: float
    hashes: tuple[tuple[str, str], ...]
    weights: Any = field(compare=False, repr=False)
    declares_tie: bool = field(default=False, compare=False, repr=False, kw_only=True)

    reads_text: ClassVar[bool] = True

    def __post_init__(self) -> None:
        require_float32(self)

    @property
    def frozen_arrays(self) -> Any:
        """Return the base."""
        return self.weights

    def with_frozen(self, arrays: Any) -> Model:
        """Return the same adapters on other arrays."""
        return replace(self, weights=arrays)

    @property
    def base_hashes(self) -> Mapping[str, str]:
        """Return the SHA-256 of configuration, weights and tokenizer, by file name."""
        return dict(self.hashes)

    @property
    def _adapters(self) -> list[tuple[str, Projection]]:
        layers, depth = self.architecture.family.layers, self.architecture.depth
        return [(f"{layers}.{number}.{dense.name}", dense) for number in range(depth) for dense in self.adapted]

    @property
    def shapes(self) -> tuple[tuple[int, ...], ...]:
        """Return the shapes of all A and B in the order of the flat vector."""
        pairs = (((self.rank, dense.inputs), (dense.outputs, self.rank)) for _, dense in self._adapters)
        return tuple(shape for pair in pairs for shape in pair)

    @property
    def piece_names(self) -> tuple[str, ...]:
        """Return the names under which PEFT stores all A and B."""
        trunk = f"base_model.model.{self.architecture.family.trunk}"
        return tuple(f"{trunk}.{name}.lora_{part}.weight" for name, _ in self._adapters for part in "AB")

    @property
    def forward_flops(self) -> float:
        """Return the multiplications and additions of one sample's forward pass; attention counts all pairs."""
        base, context = self.architecture, self.input_shape[0]
        block = sum(dense.inputs * dense.outputs for dense in base.projections)
        attention = 2 * context * base.heads * base.head_width
        return (
            2.0 * context * (base.depth * (block + attention) + base.width * base.vocabulary + self.n_parameters)
        )

    @property
    def flops_per_sample(self) -> float:
        """Return the operations of one sample's gradient: two passes, as the base needs no weight gradients."""
        return 2 * self.forward_flops

    def init(self, rng: np.random.Generator) -> np.ndarray:
        """Draw initial parameters (d,) float32, with which the model is its base."""
        pieces = []
        for _, dense in self._adapters:
            bound = 1 / math.sqrt(dense.inputs)
            pieces += [rng.uniform(-bound, bound, self.rank * dense.inputs), np.zeros(dense.outputs * self.rank)]
        return np.concatenate(pieces).astype(np.float32)

    def _decoder(self, pieces: tuple[Array, ...]) -> Decoder:
        adapters = {
            name: (a, b) for (name, _), a, b in zip(self._adapters, pieces[::2], pieces[1::2], strict=True)
        }
        return Decoder(self.architecture, self.weights, adapters, self.alpha / self.rank, self.is_portable)

    def forward(self, pieces: tuple[Array, ...], x: Array) -> Array:
        """Map x : (batch, context) to logits (batch, context, vocabulary)."""
        decoder = self._decoder(pieces)
        return decoder.logits(decoder.hidden(as_tokens(x, self.n_classes)))

    def logits_at(self, flat_params: Array, x: Array, position: Array | None = None) -> Array:
        """Return the logits (batch, vocabulary) after one token, the last unless given."""
        decoder = self._decoder(self.unflatten(flat_params))
        hidden = decoder.hidden(as_tokens(x, self.n_classes))
        return decoder.logits(hidden[:, -1 if position is None else position])

    def targets(self, x: Array, y: Array) -> Array:
        """Return the token after each of x : (batch, context)."""
        return next_tokens(x, y)

    def at_label(self, logits: Array) -> Array:
        """Return the logits (batch, vocabulary) after the last token."""
        return logits[:, -1]

    def check_data(self, dataset: Dataset) -> None:
        """Refuse text in other tokens than those of the base."""
        vocabulary = getattr(dataset, "vocabulary", None)
        if vocabulary is None and dataset.is_text:  # a user's own tokens
            return
        if not isinstance(vocabulary, Subwords) or vocabulary.sha256 != self.base_hashes[TOKENIZER]:
            raise UserError(
                f"learning.dataset: {dataset.name!r} is not in the tokens of the pretrained model; use the data "
                "set tokens, with the model's base as its tokenizer and the same revision"
            )

    def peft_config(self, base: str, revision: str | None) -> dict[str, Any]:
        """Return the ``adapter_config.json`` with which PEFT puts these adapters on a base of this name."""
        return {
            "peft_type": "LORA",
            "task_type": "CAUSAL_LM",
            "base_model_name_or_path": base,
            "revision": revision,
            "r": self.rank,
            "lora_alpha": self.alpha,
            "lora_dropout": 0.0,
            "bias": "none",
            "target_modules": [dense.name for dense in self.adapted],
            "fan_in_fan_out": self.architecture.family.stores_transposed,
            "inference_mode": True,
        }


def pretrained(
    input_shape: Sequence[int],
    n_classes: int,
    *,
    base: str,
    revision: str | None = None,
    rank: int = 8,
    alpha: float = 16.0,
    targets: list[str] | str | None = None,
    lanes: int = 1,
) -> Model:
    """Return a pretrained GPT-2 or Llama model from Hugging Face, fine-tuned with LoRA.

    Parameters
    ----------
    base : str
        A name on the Hub, or a folder with ``config.json``, ``tokenizer.json`` and safetensors weights.
    revision : str, optional
        A commit, tag or branch on the Hub.
    rank : int
    alpha : float
        An adapter's output is scaled by alpha / rank.
    targets : str or list of str, optional
        The projections to adapt, by the ends of their names as in PEFT (``q_proj``), or ``all-linear``.
        Unless given, ``c_attn`` of GPT-2, and ``q_proj`` and ``v_proj`` of Llama.

    Raises
    ------
    UserError
        If the files cannot be had, or ask for an architecture or option that is not implemented.
    """
    require_positive("rank, lanes", [rank, lanes])
    if not 0 < alpha < math.inf:
        raise UserError(f"alpha: must be a number above 0, got {alpha}")
    repository = Repository(base, revision)
    if revision is not None and repository.is_folder:
        notify(
            "learning.model.params.revision has no effect: the base is a folder.",
            INERT_KEY,
            "learning.model.params.revision",
        )
    config = repository.need(CONFIG)
    architecture = read_architecture(read_json(config))
    if len(input_shape) != 1 or input_shape[0] > architecture.positions:
        raise UserError(
            f"{base} reads rows of at most {architecture.positions} tokens, got samples of shape "
            f"{tuple(input_shape)}; use the data set tokens, with a context that fits"
        )
    adapted = _choose(architecture, architecture.family.usual_targets if targets is None else targets)
    if rank > architecture.width:
        raise UserError(f"rank: {rank} is above the model's width; use at most {architecture.width}")
    files = repository.weight_files()
    hashes = tuple(hashes_of([config, repository.need(TOKENIZER), *files]).items())
    common = ("pretrained", tuple(input_shape), architecture.vocabulary, lanes, "float32")
    weights = read_weights(architecture, files)
    as_stored = replace(architecture, is_tied=HEAD not in weights)
    return Lora(*common, as_stored, adapted, rank, alpha, hashes, weights, declares_tie=architecture.is_tied)


def _choose(architecture: Architecture, targets: Sequence[str]) -> tuple[Projection, ...]:
    """Return the projections whose names end with one of the targets."""
    known, chosen = architecture.projections, set[Projection]()
    if not targets:
        raise UserError("targets: is empty, so nothing would be trained; name a projection, or leave it out")
    for target in [targets] if isinstance(targets, str) else targets:
        found = {dense for dense in known if target == "all-linear" or f".{dense.name}".endswith(f".{target}")}
        if not found:
            raise unknown_name("targets", target, ["all-linear", *(dense.name for dense in known)])
        chosen |= found
    return tuple(dense for dense in known if dense in chosen)
