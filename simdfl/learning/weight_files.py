"""The file of ``learning.initial_weights``: NumPy's, safetensors, or what ``torch.save`` wrote.

The content tells the format, not the name. No reader runs code from the file.
"""

import io
import pickle
import re
import warnings
import zipfile
from collections.abc import Mapping
from importlib import import_module
from pathlib import Path

import numpy as np

from simdfl.data.files.array_names import NPY
from simdfl.errors import UserError
from simdfl.inputs.given_weights import tensors_in
from simdfl.inputs.named_files import NamedFile
from simdfl.learning.model import Model
from simdfl.learning.modules.model import ModuleModel
from simdfl.learning.pretrained.checkpoints import read_tensors

WEIGHTS_KEY = "learning.initial_weights"
FROZEN_TOLERANCE = 1e-3
"""Allows for a table of sines, say, that another library has computed."""
ZIP = b"PK"
PICKLE = b"\x80"
"""The first byte of torch's older format."""
SAVE_STATE = "write it with torch.save(module.state_dict(), file)"

Tensors = dict[str, np.ndarray]


def read_first_weights(file: NamedFile, model: Model) -> np.ndarray:
    """Return the parameters (d,) float32 that a file holds for a model.

    Raises
    ------
    UserError
        If the file does not hold finite weights of this model.
    """
    where = f"{WEIGHTS_KEY}: {file.written}"
    stored = _read(where, file)
    weights = stored if isinstance(stored, np.ndarray) else _flat(where, stored, model)
    if weights.shape != (model.n_parameters,) or weights.dtype.kind != "f":
        raise UserError(
            f"{where} holds {weights.dtype} of shape {weights.shape}; the model needs "
            f"a flat vector of {model.n_parameters:,} floating-point numbers, as in a run's model.npy"
        )
    if not (np.abs(weights) <= np.finfo(np.float32).max).all():
        raise UserError(f"{where} holds numbers that are not finite; give other weights")
    return weights.astype(np.float32)


def _read(where: str, file: NamedFile) -> np.ndarray | Tensors:
    content = file.read()
    if content.startswith(NPY):
        return _read_numpy(where, content)
    if content[8:9] == b"{":  # a header of JSON after its length, whose bytes can look like any other format's
        try:
            return dict(read_tensors(Path(file.target)))
        except UserError as error:
            raise UserError(f"{WEIGHTS_KEY}: {error}") from error
    if content.startswith(ZIP):
        is_torch = any(member.endswith("data.pkl") for member in _members(where, content))
        return _read_torch(where, content) if is_torch else _read_numpy(where, content)
    if content.startswith(PICKLE):
        return _read_torch(where, content)
    raise UserError(
        f"{where} is in no format of weights; give a .npy, .npz or .safetensors file, or a state_dict from "
        "torch.save"
    )


def _members(where: str, content: bytes) -> list[str]:
    try:
        with zipfile.ZipFile(io.BytesIO(content)) as archive:
            return archive.namelist()
    except (zipfile.BadZipFile, ValueError, NotImplementedError) as error:
        raise UserError(f"{where} is damaged or cut short; get the file again") from error


def _read_numpy(where: str, content: bytes) -> np.ndarray | Tensors:
    try:
        loaded = np.load(io.BytesIO(content), allow_pickle=False)
        stored = loaded if isinstance(loaded, np.ndarray) else dict(loaded)
    except Exception as error:  # the errors of zipfile, zlib and the parser of headers
        raise UserError(f"{where} is damaged or holds objects; save it again, with arrays only") from error
    if isinstance(stored, dict) and not all(isinstance(one, np.ndarray) for one in stored.values()):
        raise UserError(f"{where} is an archive of other files; unpack it, and name the file with the weights")
    return stored


def _read_torch(where: str, content: bytes) -> Tensors:
    try:
        torch = import_module("torch")
    except ImportError as error:
        raise UserError(f"{where} needs torch to be read; run pip install 'simdfl[torch]'") from error
    try:
        with warnings.catch_warnings(action="ignore"):  # about the format, for which the refusal has the cure
            loaded = torch.load(io.BytesIO(content), map_location="cpu", weights_only=True)
        return dict(tensors_in(loaded if isinstance(loaded, (Mapping, list, tuple)) else [loaded]))
    except pickle.UnpicklingError as error:
        named = re.search(r"GLOBAL ([\w.]+)", str(error))
        what = f"a pickled {named[1]:.80}" if named else "a pickle"
        raise UserError(
            f"{where} holds {what}, which is not loaded as it could run code; {SAVE_STATE}"
        ) from error
    except Exception as error:  # whatever torch makes of the content
        raise UserError(f"{where} is damaged, or no state_dict of plain tensors; {SAVE_STATE}") from error


def _flat(where: str, stored: Tensors, model: Model) -> np.ndarray:
    """Return the flat vector of tensors that have the model's names, or stand in its order."""
    if not stored:
        raise UserError(f"{where} holds no tensors; give weights of this model")
    if len(stored) == 1 and (only := next(iter(stored.values()))).shape == (model.n_parameters,):
        return only
    held = model.tensors(np.zeros(model.n_parameters, np.float32))
    is_numbered = stored.keys() == {f"arr_{place}" for place in range(len(stored))}
    named = _with_first_names(stored, model)
    tensors = _in_order(where, stored, model, held) if is_numbered else _without_prefix(where, named, model)
    for name, shape in zip(model.piece_names, model.shapes, strict=True):
        if name not in tensors:
            other = min(tensors.keys() - held.keys() or tensors)
            raise UserError(f"{where} has {other!r:.80}, but no tensor {name}; give weights of this model")
        if tensors[name].shape != shape:
            raise UserError(
                f"{where} has {name} of shape {tensors[name].shape}, and the model needs {shape}; give weights "
                "of this model"
            )
    if others := tensors.keys() - held.keys():
        raise UserError(f"{where} has {min(others)!r:.80}, for which the model has no place; remove it")
    for name, tensor in tensors.items():
        if not np.can_cast(tensor.dtype, np.float64, "same_kind"):
            raise UserError(f"{where} holds {tensor.dtype} as {name}; give real numbers")
    for name in model.adapter.fixed_names if isinstance(model, ModuleModel) else ():
        given = tensors.get(name, held[name])
        if given.shape != held[name].shape or not np.allclose(given, held[name], atol=FROZEN_TOLERANCE):
            raise UserError(
                f"{where} has other values for the frozen {name}, and sets only what is trained; load these in "
                "the function that builds the module"
            )
    return np.concatenate([tensors[name].astype(np.float32).ravel() for name in model.piece_names])


def _with_first_names(stored: Tensors, model: Model) -> Tensors:
    """Return a torch module's tied tensors under their first names too; safetensors keeps any one of them."""
    if not isinstance(model, ModuleModel) or model.library is None:
        return stored
    firsts = model.adapter.stored(model.parameter_tree(model.piece_names), model.buffers)
    tied = {name: first for name, first in firsts.items() if isinstance(first, str) and first != name}
    renamed = {
        key.removesuffix(name) + first: tensor
        for name, first in tied.items()
        for key, tensor in stored.items()
        if key not in firsts.keys() - {name} and f".{key}".endswith(f".{name}")
    }
    return renamed | dict(stored)


def _in_order(where: str, stored: Tensors, model: Model, held: Tensors) -> Tensors:
    """Name numbered tensors: all that the model stores, as Flower lists them, or those that it trains."""
    for names in (list(held), model.piece_names):
        if len(names) == len(stored):
            return {name: stored[f"arr_{place}"] for place, name in enumerate(names)}
    raise UserError(
        f"{where} holds {len(stored)} tensors without names, and the model has {len(held)}; give weights of "
        "this model"
    )


def _without_prefix(where: str, stored: Tensors, model: Model) -> Tensors:
    """Return the model's part of a checkpoint, which a wrapper such as DataParallel has given a prefix."""
    first = model.piece_names[0]
    candidates = [name.removesuffix(first) for name in stored if name == first or name.endswith(f".{first}")]
    prefixes = [one for one in candidates if all(one + name in stored for name in model.piece_names)]
    if not prefixes or "" in prefixes:
        return stored
    if len(prefixes) > 1:
        raise UserError(
            f"{where} holds the model twice, under {prefixes[0]!r:.60} and {prefixes[1]!r:.60}; save the one "
            "that you mean"
        )
    return {name.removeprefix(prefixes[0]): one for name, one in stored.items() if name.startswith(prefixes[0])}
