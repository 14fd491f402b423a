"""Small tables in JSON, as ``json.dump`` and pandas write them, turned into Python's containers."""

import io
import json
import re
from collections import Counter
from typing import Any

from simdfl.data.files.packing import beginning_of, decode
from simdfl.data.files.records import read_records
from simdfl.errors import UserError

BEGINNING = re.compile(r'\s*((//|```).*\n\s*)*(\{\s*["}]|\[\s*[\[{\]])')
"""A comment or a code fence before it is taken in, so that the error names JSON."""


def is_json(raw: bytes, name: str) -> bool:
    """Return whether a file begins as a JSON object, or as an array of arrays or objects."""
    return BEGINNING.match(beginning_of(io.BytesIO(raw), name)) is not None


def read_json_table(raw: bytes, name: str) -> tuple[Any, str]:
    """Return the content of a JSON or JSON Lines file, and the single key that wraps it, if one does.

    pandas' orientations ``split`` and ``table`` become rows by their labels, and a list of rows.

    >>> read_json_table(b'{"rtt_ms": [[0, 9], [9, 0]]}', "x.json")
    ([[0, 9], [9, 0]], 'rtt_ms')

    Raises
    ------
    UserError
        If it is damaged or empty.
    """
    value = _parse(decode(raw, name), name)
    title = ""
    if isinstance(value, dict) and len(value) == 1 and _is_nested(*value.values()):
        [(title, value)] = value.items()
    if isinstance(value, dict) and value.keys() == {"schema", "data"}:
        value = value["data"]
    elif isinstance(value, dict) and value.keys() - {"index"} == {"columns", "data"}:
        try:
            rows = [dict(zip(value["columns"], row, strict=True)) for row in value["data"]]
            value = dict(zip(value["index"], rows, strict=True)) if "index" in value else rows
        except TypeError, ValueError:
            raise UserError(f"{name}: its columns, index and data do not fit together; write it again") from None
    if not value:
        raise UserError(f"{name}: is empty; add the rows")
    return value, title


def _is_nested(value: Any) -> bool:
    inside = list(value.values()) if isinstance(value, dict) else value
    return isinstance(inside, list) and all(isinstance(item, (dict, list)) for item in inside)


def _parse(text: str, name: str) -> Any:
    def unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        if len(found := dict(pairs)) < len(pairs):
            [(key, _)] = Counter(key for key, _ in pairs).most_common(1)
            raise UserError(f"{name}: the key {key!r:.40} stands twice in one object; keep one")
        return found

    try:
        return json.loads(text, object_pairs_hook=unique)
    except json.JSONDecodeError as error:
        if error.msg == "Extra data":
            return [record for _, record in read_records(text, name)]
        raise UserError(f"{name}:{error.lineno}: is cut short, or is not JSON ({error.msg}); mend it") from None
    except UserError:
        raise
    except RecursionError, ValueError:
        raise UserError(f"{name}: is nested too deeply, or has too long a number; mend it") from None
