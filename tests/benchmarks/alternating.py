"""Compares workloads in alternating turns, so that a machine's changing speed meets all of them alike."""

from __future__ import annotations

import argparse
import os
from collections.abc import Callable, Mapping
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack
from multiprocessing import get_context
from statistics import median


def turns_asked(description: str) -> int:
    """Return the command line's ``--turns``."""
    parser = argparse.ArgumentParser(
        description=description, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--turns", type=int, default=5, help="turns of which the median counts")
    return parser.parse_args().turns


def compare(rows: Mapping[str, Callable[[], float]], baseline: str, turns: int, all_cores: bool = False) -> None:
    """Print each row's median time, and the median and range of its ratios to the baseline of the same turn.

    A row returns seconds, or NaN if its library is missing. Each has a process of its own with one thread, and
    measures processor time. With `all_cores`, libraries choose their threads, and rows measure wall time.
    """
    if not all_cores:
        os.environ.update(OMP_NUM_THREADS="1", SIMDFL_CORES="1")
    with ExitStack() as stack:
        pools = {name: stack.enter_context(ProcessPoolExecutor(1, get_context("spawn"))) for name in rows}
        costs = [{name: pools[name].submit(row).result() for name, row in rows.items()} for _ in range(turns)]
    title = f"{'wall' if all_cores else 'processor'} time of a round"
    print(f"{title:<32}{'ms':>8}{'ratio':>7}  range")
    for name in rows:
        ms, ratios = 1e3 * median(turn[name] for turn in costs), [turn[name] / turn[baseline] for turn in costs]
        print(f"{name:<32}{ms:8.0f}{median(ratios):7.2f}  {min(ratios):.2f} to {max(ratios):.2f}", flush=True)
