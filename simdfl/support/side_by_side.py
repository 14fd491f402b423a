"""Pure functions on large buffers, on this process's cores: NumPy and hashlib release the interpreter's lock."""

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context

from simdfl.support.machine import own_cores

THREAD_BYTES = 1 << 21
"""Bytes to work through for each thread: some milliseconds, which pay for starting it."""
MOST_THREADS = 8
"""More would only wait for the memory."""


def useful_threads(size_bytes: int) -> int:
    """Return how many threads should share work on buffers of this total size."""
    return 1 if size_bytes < 2 * THREAD_BYTES else min(size_bytes // THREAD_BYTES, MOST_THREADS, own_cores())


def side_by_side[Item, Result](
    compute: Callable[[Item], Result], items: Sequence[Item], size_bytes: int
) -> list[Result]:
    """Return the results in the order of their items, which have `size_bytes` together. The threads end here.

    >>> side_by_side(len, [b"a", b"bc"], 1 << 30)
    [1, 2]
    """
    count = min(len(items), useful_threads(size_bytes))
    if count > 1:
        with ThreadPoolExecutor(count, "simdfl") as pool:
            try:
                futures = [pool.submit(copy_context().run, compute, item) for item in items]
            except RuntimeError:  # the system allows no more threads
                pool.shutdown(cancel_futures=True)
            else:
                return [future.result() for future in futures]
    return [compute(item) for item in items]
