"""Short forms of ``learning.dataset`` and ``learning.partition``, written out before they are validated."""

from __future__ import annotations

from typing import Any

from simdfl.inputs.named_files import NamedFile
from simdfl.inputs.readers import name_of_reader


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
    return _with_file(written, name_of_reader(files[0], params if isinstance(params, dict) else {}))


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
