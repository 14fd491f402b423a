"""Records in JSON: an object on each line (JSON Lines), or one array of objects."""

import json
import re
from collections.abc import Iterator
from pathlib import PurePath
from typing import Any

from simdfl.errors import UserError

Record = dict[str, Any]

LINES_ENDINGS = {".jsonl", ".ndjson"}
BEGINNING = re.compile(r'\s*(?P<array>\[\s*)?(?=\{\s*"[^"\n]*"\s*:)')
BETWEEN = re.compile(r"[\s,\ufeff]*")
DECODER = json.JSONDecoder()


def is_named_lines(name: str) -> bool:
    """Return whether a file is named as JSON Lines, compressed or not."""
    return bool(LINES_ENDINGS & set(PurePath(name.lower()).suffixes))


def holds_records(text: str, name: str) -> bool:
    """Return whether a file is named as JSON Lines, or begins as records do."""
    return is_named_lines(name) or BEGINNING.match(text) is not None


def read_records(text: str, name: str) -> Iterator[tuple[int, Record]]:
    r"""Yield each record after the number of its first line.

    >>> list(read_records('{"a": 1}\n\n{"a": 2}', "x.jsonl"))
    [(1, {'a': 1}), (3, {'a': 2})]

    Raises
    ------
    UserError
        If there is none, or at the first one that is cut, damaged or no object.
    """
    beginning, end = BEGINNING.match(text), len(text.rstrip())
    is_array = bool(beginning and beginning["array"])
    at, counted, line = beginning.end() if beginning else 0, 0, 1
    if not text.strip(", \t\n\ufeff"):
        raise UserError(f"{name}: is empty; write one JSON object on each line")
    while (at := _next_value(text, at)) < end:
        if is_array and at == end - 1 and text[at] == "]":
            return
        line, counted = line + text.count("\n", counted, at), at
        record, at = _record_at(text, at, f"{name}:{line}")
        yield line, record
    if is_array:
        raise UserError(f"{name}: ends within its array, after line {line}; get the whole file again")


def _next_value(text: str, at: int) -> int:
    between = BETWEEN.match(text, at)
    return between.end() if between else at


def _record_at(text: str, at: int, place: str) -> tuple[Record, int]:
    try:
        record, end = DECODER.raw_decode(text, at)
    except json.JSONDecodeError as error:
        why = error.msg.removesuffix(" at").removesuffix(" starting")
        raise UserError(f"{place}: the record is cut short, or is not JSON ({why}); mend or remove it") from None
    except RecursionError, ValueError:
        raise UserError(f"{place}: the record is nested too deeply, or has too long a number; mend it") from None
    if not isinstance(record, dict):
        raise UserError(f'{place}: is no JSON object; write each record as {{"name": value, ...}}')
    return record, end
