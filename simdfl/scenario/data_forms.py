"""Short forms of ``learning.dataset`` and ``learning.partition``, written out before they are validated."""

from __future__ import annotations

import os
from contextlib import suppress
from itertools import islice
from typing import Any

from simdfl.errors import UserError
from simdfl.inputs.array_names import holds_arrays
from simdfl.inputs.data_folders import names_in
from simdfl.inputs.folder_layout import holds_samples
from simdfl.inputs.named_files import NamedFile

FILE_DATASETS = ("table", "text", "tokens", "leaf", "image_folder", "arrays")
"""The data sets that read a user's files."""


def _with_file(section: Any, name: str) -> Any:
    """Return a section whose name is a file as the section `name` with that file."""
    params = section.get("params", {})
    if not isinstance(params, dict):
        return section
    return {**section, "name": name, "params": {"file": section["name"], **params}}


def dataset_of_file(section: Any) -> Any:
    """Return a data set that is named by its file, its folder or a list of these, with the name of its reader."""
    written = section if isinstance(section, dict) else {"name": section}
    files: list[Any] = written["name"] if isinstance(written.get("name"), list) else [written.get("name")]
    if not files or not all(isinstance(file, NamedFile) for file in files):
        return section
    params = written.get("params")
    return _with_file(written, _reader_of(files[0], params if isinstance(params, dict) else {}))


def _reader_of(file: NamedFile, params: dict[str, Any]) -> str:
    """Return the data set that reads a file: records with a text and no label are for a language model."""
    from simdfl.tabular.documents import text_fields
    from simdfl.tabular.records import is_named_lines, read_records
    from simdfl.tabular.rows import SAMPLE_ROWS, beginning_of
    from simdfl.tabular.table import USUAL_LABELS, key_of

    if (file.path is not None and os.path.isdir(file.path)) or holds_samples(names_in(file)):
        return "image_folder"
    with suppress(OSError):  # its reader tells what is wrong
        if holds_arrays(file):
            return "arrays"
    if "label" in params or "fields" in params:
        return "table" if "label" in params else "text"
    record: dict[str, Any] = {}
    with (
        suppress(OSError, UserError),  # its reader tells what is wrong
        file.open() as opened,
    ):
        for _, one in islice(read_records(beginning_of(opened, file.name), file.name), SAMPLE_ROWS):
            record |= {key: value for key, value in one.items() if value is not None}
    if "user_data" in record:
        return "leaf"
    if any(isinstance(record[field], (str, list)) for field in text_fields(record)):
        return "text" if set(USUAL_LABELS).isdisjoint(map(key_of, record)) else "table"
    if not all(isinstance(value, (list, dict)) for value in record.values()):
        return "table"
    return "leaf" if ".json" in file.lower() and not is_named_lines(file) else "table"


def partition_of_lists(section: Any) -> Any:
    """Return a partition that is given as index lists, or as their file, as ``indices``.

    >>> partition_of_lists([[0], [1, 2]])
    {'name': 'indices', 'params': {'lists': [[0], [1, 2]]}}
    """
    if isinstance(section, list):
        return {"name": "indices", "params": {"lists": section}}
    if isinstance(section, str):
        section = {"name": section}
    is_file = isinstance(section, dict) and isinstance(section.get("name"), NamedFile)
    return _with_file(section, "indices") if is_file else section


def with_partition_moved(learning: Any) -> Any:
    """Return ``learning`` with a file, lists or a function moved from the older key to ``partition``."""
    privacy = learning.get("privacy") if isinstance(learning, dict) else None
    given = privacy.get("partition") if isinstance(privacy, dict) else None
    is_new = isinstance(given, (dict, list, NamedFile)) or (isinstance(given, str) and ":" in given)
    if not is_new or not isinstance(privacy, dict) or learning.get("partition") is not None:
        return learning
    return {**learning, "partition": given, "privacy": {**privacy, "partition": "iid"}}
