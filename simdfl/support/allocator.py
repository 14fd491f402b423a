"""Keeps the C library from returning a large model's vectors to the system, only to ask for them again.

glibc maps each block of over 32 MiB anew, and for smaller ones it depends on what the process has freed before.
Touching such fresh memory takes several times as long as a copy.
"""

import ctypes
import os
import platform
from collections.abc import Iterator
from contextlib import contextmanager

M_TRIM_THRESHOLD, M_MMAP_THRESHOLD = -1, -3
VARIABLES = ("MALLOC_MMAP_THRESHOLD_", "MALLOC_MMAP_MAX_", "MALLOC_TRIM_THRESHOLD_", "GLIBC_TUNABLES")
SMALL_BYTES = 128 * 2**10
"""glibc always reuses blocks up to this size."""
USUAL_BYTES = 32 * 2**20
"""The largest block that glibc reuses by itself; it keeps twice as much free memory."""
MOST_BYTES = 2**31 - 1
"""The largest value of a threshold."""


@contextmanager
def reusing_blocks(size_bytes: int) -> Iterator[None]:
    """Reuse freed blocks of up to this size meanwhile, unless the user has set up the allocator."""
    is_users = any(name in os.environ for name in VARIABLES)
    if size_bytes <= SMALL_BYTES or is_users or platform.libc_ver()[0] != "glibc":
        yield
        return
    libc = ctypes.CDLL(None)
    libc.mallopt(M_MMAP_THRESHOLD, USUAL_BYTES)  # this stays where glibc, before 2.35, refuses a higher value
    libc.mallopt(M_MMAP_THRESHOLD, min(max(size_bytes, USUAL_BYTES), MOST_BYTES))
    libc.mallopt(M_TRIM_THRESHOLD, MOST_BYTES)
    try:
        yield
    finally:
        libc.mallopt(M_MMAP_THRESHOLD, USUAL_BYTES)
        libc.mallopt(M_TRIM_THRESHOLD, 2 * USUAL_BYTES)
        libc.malloc_trim(0)
