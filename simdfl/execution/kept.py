"""Finished results in one SQLite file: each is there whole or not at all, whatever ends the process."""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Iterable, Mapping
from functools import cache
from pathlib import Path
from typing import Any

from simdfl.errors import WrongPlace
from simdfl.own_code import are_current

Result = dict[str, Any]
"""What a job gives, as plain data that JSON can hold."""
PATIENCE_S = 30.0
"""How long to wait for another process that writes to the same file."""


class Kept:
    """Results by key, in one file or in memory only.

    Parameters
    ----------
    path : Path or None
        The file, made with its folder if it does not exist. None keeps nothing on disk.

    Raises
    ------
    UserError
        If it cannot be written, or is something else.
    """

    def __init__(self, path: Path | None = None) -> None:
        try:
            if path is not None:
                path.parent.mkdir(parents=True, exist_ok=True)
            self._base = sqlite3.connect(":memory:" if path is None else path, PATIENCE_S, isolation_level=None)
            columns = "key TEXT PRIMARY KEY, result TEXT NOT NULL, sources TEXT NOT NULL"
            self._base.execute(f"CREATE TABLE IF NOT EXISTS finished ({columns})")
        except (OSError, sqlite3.Error) as error:
            raise WrongPlace(f"{path}: cannot hold results ({error}); choose another folder") from error

    def find(self, keys: Iterable[str]) -> dict[str, Result]:
        """Return the results that are there already, by key; not those whose code has changed since."""
        found, current = {}, cache(lambda sources: are_current(json.loads(sources)))
        for key in keys:
            row = self._base.execute("SELECT result, sources FROM finished WHERE key = ?", (key,)).fetchone()
            if row is not None and current(row[1]):
                found[key] = json.loads(row[0])
        return found

    def keep(self, key: str, result: Result, sources: Mapping[str, str]) -> Result:
        """Keep a result with the sources of the code behind it; return it as a later reader will find it."""
        text = json.dumps(result, allow_nan=False)
        self._base.execute("INSERT OR REPLACE INTO finished VALUES (?, ?, ?)", (key, text, json.dumps(sources)))
        kept: Result = json.loads(text)
        return kept

    def close(self) -> None:
        """Let go of the file."""
        self._base.close()

    def __enter__(self) -> Kept:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()
