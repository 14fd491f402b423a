"""Text from the bytes of a user's file, in the encodings that editors and spreadsheets write."""

from __future__ import annotations

import codecs

MARKS = (
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
    (codecs.BOM_UTF8, "utf-8-sig"),
)
"""Byte order marks; UTF-32's comes first, as it begins with that of UTF-16."""


def decode(raw: bytes) -> str:
    r"""Return the text in UTF-8, UTF-16, UTF-32 or Windows-1252, with ``\n`` for every line end.

    Raises
    ------
    ValueError
        If the bytes are no text; the message names the cure.

    >>> decode("Zürich\r\n".encode("utf-16")), decode("Zürich".encode("cp1252"))
    ('Zürich\n', 'Zürich')
    """
    marked = [encoding for mark, encoding in MARKS if raw.startswith(mark)]
    for encoding in marked[:1] or _guesses(raw):
        try:
            text = raw.decode(encoding)
        except UnicodeDecodeError:
            continue
        if encoding != "cp1252" or "\0" not in text:
            return with_line_feeds(text)
    raise ValueError("the file is not UTF-8, UTF-16 or Windows-1252 text; save it as UTF-8")


def with_line_feeds(text: str) -> str:
    """Return a text with a line feed for every line end."""
    return text.replace("\r\n", "\n").replace("\r", "\n") if "\r" in text else text


def _guesses(raw: bytes) -> tuple[str, ...]:
    """Return the encodings to try without a mark: in UTF-16, most Latin letters have a zero on the same side."""
    head = raw[:4096]
    for zeros, others, encoding in ((head[1::2], head[::2], "utf-16-le"), (head[::2], head[1::2], "utf-16-be")):
        if 2 * zeros.count(0) > len(zeros) > 4 * others.count(0):
            return (encoding,)
    return ("utf-8", "cp1252")
