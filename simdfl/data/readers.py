"""One record for each reader of a user's data files, and the one place that tells which reader a file needs.

A scenario asks these records before any sample is read. To add a reader, write its function in
``simdfl/data/loaders`` and its record in :data:`READERS`.
"""

import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from itertools import islice
from typing import Any

from simdfl.data.files.array_names import holds_arrays, pair_arrays
from simdfl.data.files.data_folders import names_in
from simdfl.data.files.folder_layout import holds_samples, part_names
from simdfl.data.sites import by_site
from simdfl.data.splits import count_trained
from simdfl.errors import UserError
from simdfl.inputs.named_files import NamedFile

Params = Mapping[str, Any]


@dataclass(frozen=True)
class Candidate:
    """A `file` whose reader is sought, with the data set's `params`."""

    file: NamedFile
    params: Params

    @cached_property
    def fields(self) -> dict[str, Any]:
        """A value of each field that the file's first JSON records have; none for another format."""
        from simdfl.data.files.packing import beginning_of
        from simdfl.data.files.records import read_records  # the package imports NumPy
        from simdfl.data.tabular.rows import SAMPLE_ROWS

        fields: dict[str, Any] = {}
        with suppress(OSError, UserError), self.file.open() as opened:  # its reader tells what is wrong
            records = read_records(beginning_of(opened, self.file.name), self.file.name)
            for _, record in islice(records, SAMPLE_ROWS):
                fields |= {key: value for key, value in record.items() if value is not None}
        return fields

    @property
    def has_texts(self) -> bool:
        """Whether its records have a field that a language model could learn."""
        from simdfl.data.files.documents import text_fields

        return any(isinstance(self.fields[field], (str, list)) for field in text_fields(self.fields))


@dataclass(frozen=True, kw_only=True)
class Reader:
    """What is known of a reader without running it.

    Parameters
    ----------
    function : str
        What reads the files, as ``module:name`` below ``simdfl``.
    recognises : callable
        Tells whether a file that is given without a reader's name is one of its own.
    count_sites : callable
        Returns how many parts are trained on, given the parameters; 0 if that shows only when they are read.
    has_targets : bool
        Whether samples come with labels or numbers to predict. It then takes ``classes``, and the parameters
        ``channels`` and ``divide_by`` apply. Otherwise it reads text.
    is_portable : bool
        Whether portable arithmetic accepts all that it reads. Tables and folders can hold JPEG.
    takes_folders : bool
        Whether ``file`` can be a folder.
    has_columns : bool
        Whether it takes ``user``, which the partition ``column`` sets.
    scales_targets : bool
        Whether it takes ``scale_target``, which the loss sets.
    knows_channels : bool
        Whether its images always have their channels last.
    keeps_bytes : bool
        Whether a user's JAX model gets pixels from 0 to 255 unscaled.
    """

    function: str
    recognises: Callable[[Candidate], bool] = lambda candidate: False
    count_sites: Callable[[Params], int] = lambda params: count_trained(by_site(params.get("file")))
    has_targets: bool = True
    is_portable: bool = False
    takes_folders: bool = False
    has_columns: bool = False
    scales_targets: bool = False
    knows_channels: bool = False
    keeps_bytes: bool = True


def _is_image_folder(candidate: Candidate) -> bool:
    file = candidate.file
    is_folder = file.path is not None and os.path.isdir(file.path)
    return is_folder or holds_samples(names_in(file))


def _is_arrays(candidate: Candidate) -> bool:
    with suppress(OSError):  # the reader of tables tells what is wrong
        return holds_arrays(candidate.file)
    return False


def _is_leaf(candidate: Candidate) -> bool:
    from simdfl.data.files.records import is_named_lines

    if "label" in candidate.params or "fields" in candidate.params:
        return False
    if "user_data" in candidate.fields:
        return True
    has_cells = not all(isinstance(value, (list, dict)) for value in candidate.fields.values())
    if has_cells or candidate.has_texts:
        return False
    return ".json" in candidate.file.lower() and not is_named_lines(candidate.file)


def _is_text(candidate: Candidate) -> bool:
    """Return whether a file has records with a text and no label, which are for a language model."""
    from simdfl.data.tabular.table import USUAL_LABELS, key_of

    if "label" in candidate.params:
        return False
    if "fields" in candidate.params:
        return True
    return candidate.has_texts and set(USUAL_LABELS).isdisjoint(map(key_of, candidate.fields))


def _sites_in_folders(params: Params) -> int:
    with suppress(UserError, OSError):  # its reader tells what is wrong
        return count_trained(part_names(params.get("file"), params.get("class_folders")))
    return 0


def _sites_in_arrays(params: Params) -> int:
    files = {site: file for site, file in by_site(params.get("file")).items() if isinstance(file, NamedFile)}
    features, label = (None if params.get(key) is None else str(params[key]) for key in ("features", "label"))
    with suppress(UserError, OSError):
        return count_trained(pair_arrays(files, features, label).pairs)
    return 0


READERS: dict[str, Reader] = {
    "image_folder": Reader(
        function="data.loaders.image_folders:load_image_folder",
        recognises=_is_image_folder,
        count_sites=_sites_in_folders,
        takes_folders=True,
        has_columns=True,
        knows_channels=True,
    ),
    "arrays": Reader(
        function="data.loaders.array_files:load_arrays",
        recognises=_is_arrays,
        count_sites=_sites_in_arrays,
        is_portable=True,
        keeps_bytes=False,
    ),
    "leaf": Reader(
        function="data.loaders.leaf:load_leaf",
        recognises=_is_leaf,
        count_sites=lambda params: 0,  # its users stand inside the files
        is_portable=True,
    ),
    "text": Reader(
        function="data.loaders.texts:load_text", recognises=_is_text, has_targets=False, is_portable=True
    ),
    "tokens": Reader(function="learning.pretrained.tokens:load_tokens", has_targets=False, is_portable=True),
    "table": Reader(
        function="data.loaders.tables:load_table",
        recognises=lambda candidate: True,
        has_columns=True,
        scales_targets=True,
    ),
}
"""By the data set's name. The first that recognises a file gets it, so ``table`` stays last."""


def name_of_reader(file: NamedFile, params: Params) -> str:
    """Return the data set that reads a file or a folder, by its content."""
    candidate = Candidate(file, params)
    return next(name for name, reader in READERS.items() if reader.recognises(candidate))


def reader_named(name: object) -> Reader | None:
    """Return the record of a data set's name, which may be any value of an unchecked scenario."""
    return READERS.get(name) if isinstance(name, str) else None
