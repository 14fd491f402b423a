"""Refusing a graph file that is beyond the limits, without parsing it or holding its text in memory."""

import io
import re
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from itertools import chain
from typing import BinaryIO

import numpy as np

from simdfl.data.files.packing import PIECE_BYTES, unpacking
from simdfl.data.files.parquet import PARQUET, parquet_shape
from simdfl.data.files.sizes import check_size, too_large
from simdfl.errors import UserError
from topologies.errors import TopologyError
from topologies.formats import LINK_MARKS, NPY, format_of, links_in
from topologies.sizes import FILE_BYTES, check_links

WIDE = 1000
"""Rows of more bytes are those of a matrix: a smaller one cannot have too many links."""
DIGITS, GAPS = b"123456789", b" ,;|\t\n"
TO_ONES = bytes.maketrans(DIGITS + GAPS, b"1" * len(DIGITS) + b" " * len(GAPS))
OTHERS = bytes(set(range(256)) - set(DIGITS + GAPS))


def screen_graph(file: BinaryIO, name: str) -> None:
    """Refuse a file of too many bytes, or of evidently too many links; its reader counts them again.

    Raises
    ------
    UserError
        With the limit.
    """
    check_size(file, name, FILE_BYTES)
    with unpacking(file, name) as content:
        links = _least_links(content, name)
    try:
        check_links(links, name)
    except TopologyError as error:
        raise UserError(str(error)) from error


def _least_links(content: BinaryIO, name: str) -> int:
    head = content.read(PIECE_BYTES)
    if head.startswith(PARQUET):
        return parquet_shape(content)[0]
    if len(head) < PIECE_BYTES:
        return 0
    pieces = chain([head], _pieces(content, name))
    if head.startswith(NPY):
        with suppress(Exception):  # NumPy parses the header as Python; the reader tells what is wrong
            if content.seek(0, io.SEEK_END) <= FILE_BYTES:
                content.seek(0)
                return links_in(np.load(content, allow_pickle=False))
        return 0
    text = head.replace(b"\0", b"").decode("ascii", errors="ignore")
    form = format_of(text, name)
    is_dense = form == "matrix_market" and re.match(r"\s*\S+\s+\S+\s+array", text, re.IGNORECASE)
    if is_dense or (form is None and WIDE * max(map(text.count, "\n\r")) < len(text)):
        cells = sum(piece.translate(TO_ONES, OTHERS).count(b" 1") for piece in pieces)
        return int(cells - 4 * cells**0.5) // 2  # less labels and diagonal, and as if it were symmetric
    counts = Counter[str]()
    for piece in pieces:
        plain = piece.replace(b"\0", b"")  # of UTF-16
        counts.update({mark: plain.count(mark.encode()) for mark in LINK_MARKS.get(form or "", ("\n",))})
    return max(counts.values())


def _pieces(content: BinaryIO, name: str) -> Iterator[bytes]:
    while piece := content.read(PIECE_BYTES):
        if content.tell() > FILE_BYTES:
            raise too_large(name, FILE_BYTES)
        yield piece
