"""The depth of a JSON text, found without parsing it.

py-ecc raises Python's recursion limit so far that the parser would overflow the stack, and kill the process.
"""

import re

import numpy as np

TEXT = re.compile(rb'"(?:[^"\\]++|\\.)*+"?', re.DOTALL)
"""A JSON string, whose brackets do not nest. Unterminated ones match too, which avoids quadratic scanning."""
_STEPS = bytes.maketrans(b"[{]}", b"\x01\x01\xff\xff")
_OTHERS = bytes(byte for byte in range(256) if byte not in b"[{]}")
_PIECE = 1 << 20


def is_deeper(data: bytes, most: int) -> bool:
    """Return whether the lists and objects of a JSON text nest more than `most` levels deep.

    >>> is_deeper(b'{"[[": [1, [2]], "b": []}', 3), is_deeper(b'{"[[": [1, [2]], "b": []}', 2)
    (False, True)
    """
    steps = np.frombuffer(TEXT.sub(b"", data).translate(_STEPS, _OTHERS), np.int8)
    depth = 0
    for start in range(0, len(steps), _PIECE):
        depths = depth + np.cumsum(steps[start : start + _PIECE], dtype=np.int64)
        if depths.max() > most:
            return True
        depth = int(depths[-1])
    return False
