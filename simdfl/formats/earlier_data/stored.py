"""What every reader of a stored run's data is given, and which parts of the data that run tested on."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import Any

import numpy as np

from simdfl.data.named_splits import Tested, divide, files_by_site
from simdfl.errors import UserError
from simdfl.formats.revisions import NAMED_SPLITS, is_before
from simdfl.inputs.named_files import NamedFile, data_folder, named_file
from simdfl.plugins.binding import bind_rest, defaults_of, parameters_of
from simdfl.support import decoding

KEYS = "learning.dataset.params"
HELD_OUT = ("test", "validation", "valid", "val", "dev")
"""The only names that kept a part from training before ``NAMED_SPLITS``, in the order of preference."""

Params = Mapping[str, Any]


@dataclass(frozen=True)
class StoredRun:
    """A run's `revision`, the `rng` that draws its test samples, and whether its targets are `classes`."""

    revision: str
    rng: np.random.Generator
    classes: bool

    def is_before(self, change: str) -> bool:
        """Return whether the run was stored before a revision."""
        return is_before(self.revision, change)

    def divide(
        self, parts: Any, tests: Mapping[Any, Any], has_labels: Callable[[Any], bool] = lambda part: True
    ) -> tuple[dict[Any, Any], list[Tested]]:
        """Return what :func:`~simdfl.data.named_splits.divide` did for this run."""
        if not self.is_before(NAMED_SPLITS):
            return divide(parts, tests, has_labels)
        if not isinstance(parts, Mapping):
            parts = dict(zip(("train", "test"), parts) if len(parts) == 2 and not tests else enumerate(parts))
        trained, held = _by_whole_names(parts) if len(parts) > 1 else (list(parts), [])
        if not trained:
            raise UserError(f"{KEYS}: name nothing to train on; give the data of the run")
        if held and not tests:
            first = next((key for key in held if has_labels(parts[key])), held[0])
            tests = {first: parts[first]}
        return {key: parts[key] for key in trained}, [Tested(key, part, str(key)) for key, part in tests.items()]


def _by_whole_names(keys: Collection[Any]) -> tuple[list[Any], list[Any]]:
    """Return the keys of the parts that are trained on, and of those that could be tested on."""
    by_word = {str(key).lower(): key for key in keys}
    held = [by_word[word] for word in HELD_OUT if word in by_word]
    return [by_word["train"]] if "train" in by_word else [key for key in keys if key not in held], held


def arguments_of(reader: Callable[..., Any], params: Params) -> dict[str, Any]:
    """Return all keyword arguments with which stored parameters would call one of today's readers."""
    offered = parameters_of(reader)
    positional = [key for key, one in offered.items() if one.kind is not one.KEYWORD_ONLY]
    defaults = {key: value for key, value in defaults_of(reader).items() if key not in positional}
    bound: Any = bind_rest(KEYS, reader, params, positional)
    return {**defaults, **bound.keywords}


def in_utf8(raw: bytes, name: str) -> bytes:
    """Return a text in UTF-8. At first, one that was cut within a character passed for Windows-1252."""
    try:
        return decoding.decode(raw).encode()
    except ValueError as error:
        raise UserError(f"{name}: is no text; give the file of the run") from error


def files_of(arguments: Params, key: str, find: Callable[..., NamedFile] = named_file) -> dict[str, NamedFile]:
    """Return by site the files or folders that an argument names."""
    return files_by_site(arguments[key], key, data_folder(), find)
