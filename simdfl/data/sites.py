"""Data that come in parts: what each file's site is called.

:mod:`simdfl.data.splits` decides which parts are for testing.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Any

from simdfl.data.split_names import ENDING

Files = str | list[str] | dict[str, str]
"""One file, several, or several by their sites."""
TEST_SPLITS = ("test", "validation", "valid", "val", "dev")
"""Names of parts that are never trained on."""


class FileKey(str):
    """The shortest name that tells a file from the others of a list, which also holds the `file`'s whole name."""

    file: str

    def __new__(cls, short: str, file: str = "") -> FileKey:
        """Return the key of a file."""
        key = super().__new__(cls, short)
        key.file = file
        return key


def natural_key(name: object) -> str:
    """Return a key by which ``site2`` comes before ``site10``."""
    return re.sub(r"\d+", lambda digits: digits[0].zfill(20), str(name))


def by_site(files: Any) -> dict[str, str]:
    """Return one file, or a list or mapping of files, by the names of their sites; none for anything else.

    A mapping is sorted, since neither a digest nor a manifest keeps its order.

    >>> list(by_site(["in/bern.csv.gz", "in/chur.csv"])), list(by_site(["bern/all.csv", "chur/all.csv"]))
    (['bern', 'chur'], ['bern', 'chur'])
    """
    listed = list(files.values()) if isinstance(files, Mapping) else [files] if isinstance(files, str) else files
    if not isinstance(listed, Sequence) or not all(isinstance(file, str) for file in listed):
        return {}
    if isinstance(files, Mapping):
        return {str(site): files[site] for site in sorted(files, key=lambda site: (natural_key(site), str(site)))}
    names = [getattr(file, "name", file) for file in listed]  # that of a NamedFile is the same on every machine
    sites = _site_names(names) if len(names) > 1 else names
    return dict(zip(map(FileKey, sites, names), listed))


def _site_names(files: list[str]) -> list[str]:
    """Return the shortest names that tell files apart; ``adult_train`` and ``adult_test`` are two splits."""
    paths = [ENDING.sub("", file).split("/") for file in files]
    words = [re.split(r"[\W_]", file.lower()) for file in files]
    splits = next((list(same_place) for same_place in zip(*words) if len(set(same_place)) > 1), [])
    choices = (
        splits if {"train"} < set(splits) <= {"train", *TEST_SPLITS} else [],
        [path[-1] for path in paths],
        [path[-2:][0] for path in paths],
        files,
        [f"{file} ({number})" for number, file in enumerate(files, 1)],
    )
    return next(names for names in choices if len(set(names)) == len(files))
