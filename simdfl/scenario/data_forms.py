"""Short forms of ``learning.dataset`` and ``learning.partition``, written out before they are validated."""

from __future__ import annotations

from typing import Any

from simdfl.inputs.named_files import NamedFile


def _with_file(section: Any, name: str) -> Any:
    """Return a section whose name is a file as the section `name` with that file."""
    params = section.get("params", {})
    if not isinstance(params, dict):
        return section
    return {**section, "name": name, "params": {"file": section["name"], **params}}


def dataset_of_file(section: Any) -> Any:
    """Return a data set that is named by its file as ``leaf`` if that is JSON, else as ``table``."""
    if isinstance(section, NamedFile):
        section = {"name": section}
    if not isinstance(section, dict) or not isinstance(section.get("name"), NamedFile):
        return section
    return _with_file(section, "leaf" if ".json" in section["name"].lower() else "table")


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
