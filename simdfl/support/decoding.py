"""Text from the bytes of a user's file, in the encodings that editors and spreadsheets write."""

import math

ENCODINGS = ["utf_8", "utf_16", "utf_32", "cp1252"]
"""In the order of preference. The library would prefer what looks like prose, and so misread some valid UTF-8."""
UNMARKED = ["utf_16_le", "utf_16_be"]
"""Without a byte order mark, these fit nearly any bytes; they are meant only where there are null bytes."""


def decode(raw: bytes) -> str:
    r"""Return the text in UTF-8, UTF-16, UTF-32 or Windows-1252, with ``\n`` for every line end.

    Raises
    ------
    ValueError
        If the bytes are no text; the message names the cure.

    >>> decode("Zürich\r\n".encode("utf-16")), decode("Zürich".encode("cp1252"))
    ('Zürich\n', 'Zürich')
    """
    from charset_normalizer import from_bytes

    encodings = ENCODINGS + UNMARKED if b"\0" in raw else ENCODINGS
    readings = from_bytes(raw, cp_isolation=encodings, threshold=math.inf, preemptive_behaviour=False)
    ranks = {encoding: rank for rank, encoding in enumerate(ENCODINGS)}
    for reading in sorted(readings, key=lambda reading: ranks.get(reading.encoding, len(ranks))):
        if is_text(text := str(reading)):
            return with_line_feeds(text)
    raise ValueError("the file is not UTF-8, UTF-16 or Windows-1252 text; save it as UTF-8")


def is_text(text: str) -> bool:
    """Return whether a reading has at most some stray null characters; a wrong one of UTF-16 has many."""
    return "\0" not in text or text.count("\0") <= 2 + len(text) // 1000


def with_line_feeds(text: str) -> str:
    """Return a text with a line feed for every line end."""
    return text.replace("\r\n", "\n").replace("\r", "\n") if "\r" in text else text
