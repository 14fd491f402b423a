"""Data, model, loss and first weights from the settings ``learning``, for a run, its audit and its export."""

from __future__ import annotations

import io
from collections.abc import Collection
from dataclasses import replace
from pathlib import Path
from tokenize import TokenError
from typing import Any

import numpy as np

from simdfl.errors import UserError
from simdfl.inputs.array_names import NPY
from simdfl.inputs.named_files import NamedFile, data_folder, named_file
from simdfl.learning.data import Dataset
from simdfl.learning.losses import LOSSES, make_loss, multi_label_metrics, on_classes
from simdfl.learning.model import Model
from simdfl.learning.models import make_model
from simdfl.learning.modules.model import ModuleModel
from simdfl.learning.partitioning.partitioners import Partition
from simdfl.learning.partitioning.peer_data import load_data
from simdfl.learning.portable.streams import is_portable
from simdfl.learning.pretrained.checkpoints import read_tensors
from simdfl.rng import Rng

WEIGHTS_KEY = "learning.initial_weights"
FROZEN_TOLERANCE = 1e-3
"""Allows for a table of sines, say, that another library has computed."""


def load_task(
    section: Any, n_peers: int, rng: Rng, byzantine: Collection[int] = ()
) -> tuple[Dataset, Partition | None, Model]:
    """Return the data, their partition among the peers, and the model with its loss.

    Who is `byzantine` matters only to a partition among the honest peers.

    Raises
    ------
    UserError
        If one of them cannot be made, or they do not fit together.
    """
    loss = make_loss(section.loss)
    data, partition = load_data(section, n_peers, rng, loss.has_classes, byzantine)
    if data.y_train.dtype.kind != "f":
        loss = loss if loss.has_classes else on_classes(loss)
    elif loss.metrics is multi_label_metrics and not all(
        np.isin(y, (0, 1)).all() for y in (data.y_train, data.y_test)
    ):
        raise UserError("learning.loss: multi-label targets must be 0 or 1, with a column for each label")
    chosen = section.model
    model = make_model(
        chosen.name, chosen.params, data.input_shape, data.n_classes, "learning.model", is_text=data.is_text
    )
    model = replace(model, precision=section.precision)
    model = model.as_portable() if is_portable(rng) else model
    if loss is not LOSSES["cross_entropy"]:  # else a user's own model keeps the loss that it came with
        model = replace(model, objective=loss)
    return data, partition, model


def first_weights(section: Any, model: Model, rng: Rng) -> np.ndarray:
    """Return the parameters (d,) float32 with which training begins: drawn, or those of a file.

    Raises
    ------
    UserError
        If the file does not hold finite weights of this model.
    """
    if section.initial_weights is None:
        return model.init(rng.stream("initial-weights"))
    file = named_file(section.initial_weights, WEIGHTS_KEY, data_folder())
    content = file.read()
    weights = _flat(file, content) if content.startswith(NPY) else _by_name(file, model)
    if weights.shape != (model.n_parameters,) or weights.dtype.kind != "f":
        raise UserError(
            f"{WEIGHTS_KEY}: {file.written} holds {weights.dtype} of shape {weights.shape}; the model needs "
            f"a flat vector of {model.n_parameters:,} floating-point numbers, as in a run's model.npy"
        )
    if not (np.abs(weights) <= np.finfo(np.float32).max).all():
        raise UserError(f"{WEIGHTS_KEY}: {file.written} holds numbers that are not finite; give other weights")
    return weights.astype(np.float32)


def _flat(file: NamedFile, content: bytes) -> np.ndarray:
    try:
        return np.asarray(np.load(io.BytesIO(content), allow_pickle=False))
    except (ValueError, EOFError, SyntaxError, MemoryError, TokenError) as error:
        raise UserError(f"{WEIGHTS_KEY}: {file.written} is damaged or holds objects; save it again") from error


def _by_name(file: NamedFile, model: Model) -> np.ndarray:
    """Return the flat vector of a safetensors file, whose tensors have the names that an export gives them."""
    try:
        tensors = dict(read_tensors(Path(file.target)))
    except UserError as error:
        raise UserError(f"{WEIGHTS_KEY}: takes a .npy or a .safetensors file; {error}") from error
    for name, shape in zip(model.piece_names, model.shapes, strict=True):
        if name not in tensors or tensors[name].shape != shape:
            raise UserError(
                f"{WEIGHTS_KEY}: {file.written} has no tensor {name} of shape {shape}; give what 'simdfl export' "
                "has written for the same model"
            )
    held = model.tensors(np.zeros(model.n_parameters, np.float32))
    if others := tensors.keys() - held.keys():
        raise UserError(f"{WEIGHTS_KEY}: the model has no place for {min(others)!r:.80} of {file.written}")
    for name in model.adapter.fixed_names if isinstance(model, ModuleModel) else ():
        given = tensors.get(name, held[name])
        if given.shape != held[name].shape or not np.allclose(given, held[name], atol=FROZEN_TOLERANCE):
            raise UserError(
                f"{WEIGHTS_KEY}: sets only what is trained, but {file.written} has other values for the frozen "
                f"{name}; load these in the function that builds the module"
            )
    return np.concatenate([tensors[name].astype(np.float32).ravel() for name in model.piece_names])
