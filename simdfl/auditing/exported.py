"""The files that an export makes of a run's weights, and whether a folder holds just these."""

import hashlib
import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np

from simdfl.auditing.codes import Code
from simdfl.auditing.findings import Findings, Unusable
from simdfl.auditing.reading import MAX_JSON_BYTES, open_file, parse_json, read_bytes, size_of
from simdfl.data.dataset import Dataset
from simdfl.errors import UserError
from simdfl.learning.engine.evaluation import for_inference
from simdfl.learning.model import Model
from simdfl.learning.pretrained.checkpoints import read_tensors
from simdfl.learning.pretrained.hub import WEIGHTS, library
from simdfl.learning.pretrained.lora import Lora
from simdfl.scenario.sections.learning import Learning

ADAPTER, ADAPTER_CONFIG = "adapter_model.safetensors", "adapter_config.json"
CARD, STATEMENT = "README.md", "statement.intoto.json"
HARMLESS = {CARD, STATEMENT, "LICENSE", "model.sig", ".git", ".gitattributes", ".cache", ".DS_Store"}
"""Files that no model loader reads. Any other extra file could override the checked ones."""
CHECK = "exported model"
ROUNDING = 1e-4
"""Running statistics that another kind of processor computes differ by less than this, relatively."""


@dataclass(frozen=True)
class Exported:
    """The tensors of an export by name, and PEFT's configuration if they are an adapter."""

    tensors: dict[str, np.ndarray]
    adapter_config: dict[str, Any] | None
    has_statistics: bool

    @property
    def files(self) -> list[str]:
        """Return the names of the files that hold them, the tensors' first."""
        return [WEIGHTS] if self.adapter_config is None else [ADAPTER, ADAPTER_CONFIG]


def exported(section: Learning, model: Model, data: Dataset, weights: np.ndarray) -> Exported:
    """Return what an export holds of weights (d,); `section` are the settings ``learning`` as declared."""
    params = section.model.params
    config = model.peft_config(params["base"], params.get("revision")) if isinstance(model, Lora) else None
    return Exported(for_inference(model, weights, data).tensors(weights), config, model.has_statistics)


def compare_export(
    folder: Path, expected: Exported, head: str, findings: Findings, which: str = "weights of this run"
) -> None:
    """Check that an untrusted folder holds this export, with a statement about its files and this chain head.

    Raises
    ------
    Unusable
        If one of its files cannot be read.
    """
    try:
        library("safetensors")
    except UserError as error:
        raise Unusable(str(error), code=Code.CANNOT_SET_UP) from error
    if set(os.listdir(folder)) - {*expected.files, *HARMLESS}:
        findings.leave_open(
            "the exported model's folder holds further files, which are unchecked and which a loader may prefer",
            code=Code.UNCHECKED_FILES,
        )
    _compare_tensors(folder, expected, findings, which)
    if expected.adapter_config is not None:
        same = _read_json(folder, ADAPTER_CONFIG) == expected.adapter_config
        findings.require(
            CHECK,
            same,
            f"the exported {ADAPTER_CONFIG} is not that of this run's model",
            code=Code.EXPORTED_MODEL,
        )
    statement = _read_json(folder, STATEMENT)
    try:
        named = statement["predicate"]["runDetails"]["metadata"]["invocationId"]
    except KeyError, TypeError:
        named = None
    same = named == head and statement.get("subject") == subjects(folder, expected.files)
    findings.require(
        CHECK, same, f"the exported {STATEMENT} is about other files or another chain", code=Code.EXPORTED_MODEL
    )


def subjects(folder: Path, names: list[str]) -> list[dict[str, Any]]:
    """Return files of a folder as in-toto's resource descriptors."""
    found = []
    for name in names:
        with open_file(folder, name) as file:
            found.append({"name": name, "digest": {"sha256": hashlib.file_digest(file, "sha256").hexdigest()}})
    return found


def _read_json(folder: Path, name: str) -> dict[str, Any]:
    return parse_json(name, read_bytes(folder, name, MAX_JSON_BYTES))


def _compare_tensors(folder: Path, expected: Exported, findings: Findings, which: str) -> None:
    name, wanted = expected.files[0], expected.tensors
    otherwise = f"the exported {name} does not hold the {which}"
    if size_of(folder, name) > MAX_JSON_BYTES + sum(tensor.nbytes for tensor in wanted.values()):
        findings.require(CHECK, False, otherwise, code=Code.EXPORTED_MODEL)
        return
    try:
        found = dict(read_tensors(folder / name))
    except UserError as error:  # its message may quote untrusted text
        raise Unusable(f"{name}: is damaged; get the exported model again", code=Code.DAMAGED_FILE) from error
    forms = [{key: (one.shape, one.dtype) for key, one in tensors.items()} for tensors in (found, wanted)]
    fits = forms[0] == forms[1]
    is_same = fits and all(np.array_equal(found[key], wanted[key]) for key in wanted)
    is_near = fits and all(np.allclose(found[key], wanted[key], ROUNDING, ROUNDING**1.5) for key in wanted)
    if expected.has_statistics and is_near and not is_same:
        findings.leave_open(
            "the exported model differs in its last bits, as on another kind of processor",
            code=Code.OTHER_ARITHMETIC,
        )
    else:
        findings.require(CHECK, is_same, otherwise, code=Code.EXPORTED_MODEL)
