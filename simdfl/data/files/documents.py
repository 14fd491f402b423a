"""The text of a record, in the forms that data sets for language models have."""

from collections.abc import Collection, Sequence
from typing import Any

from simdfl.data.files.records import Record
from simdfl.errors import UserError

BREAK = "\n\n"
"""Between the fields of a record, and between records."""
FORMS = (
    ("text",),
    ("messages",),
    ("conversations",),
    ("instruction", "input", "output"),
    ("instruction", "context", "response"),
    ("prompt", "completion"),
    ("prompt", "response"),
    ("context", "question", "answer"),
    ("input", "output"),
    ("content",),
)
"""The fields that make a text, in the order of preference."""
OPTIONAL = {"input", "context"}


def text_fields(keys: Collection[str]) -> list[str]:
    """Return the fields of the first form that a record's keys have, in any letter case; none if there is none.

    >>> text_fields(["id", "Output", "Instruction"])
    ['Instruction', 'Output']
    """
    spelt = {key.strip().lower(): key for key in keys}
    for form in FORMS:
        if spelt.keys() >= set(form) - (OPTIONAL if len(form) > 2 else set()):
            return [spelt[key] for key in (("system", *form) if form != ("text",) else form) if key in spelt]
    return []


def text_of(record: Record, fields: Sequence[str], place: str) -> str:
    r"""Return some fields of a record as one text; a conversation has a line ``role: content`` for each message.

    >>> text_of({"chat": [{"role": "user", "content": "Hi"}, {"from": "gpt", "value": "Ho"}]}, ["chat"], "")
    'user: Hi\ngpt: Ho'

    Raises
    ------
    UserError
        If a field holds neither text nor messages.
    """
    parts = []
    for field in fields:
        try:
            parts.append(_written(record.get(field)))
            parts[-1].encode()  # JSON can hold half of a surrogate pair
        except ValueError, RecursionError:
            raise UserError(
                f"{place}: the field {field!r:.40} holds neither Unicode text nor messages with a role and a "
                "content; mend or remove the record"
            ) from None
    is_continued = list(fields) == ["prompt", "completion"] and isinstance(record.get("prompt"), str)
    return ("" if is_continued else BREAK).join(filter(None, parts))


def _written(value: Any) -> str:
    if value is None or isinstance(value, (str, int, float)):
        return "" if value is None else str(value)
    if isinstance(value, list):
        return "\n".join(filter(None, map(_written, value)))
    if isinstance(value, dict):
        for role, content in (("role", "content"), ("from", "value")):
            if role in value and (content in value or "tool_calls" in value):
                said = _written(value.get(content))
                return said and f"{value[role]}: {said}"
        if value.get("type") == "text":
            return _written(value.get("text"))
    raise ValueError
