"""Units in the names of columns and in their cells: ``rtt_ms``, ``Uplink (Mbit/s)``, ``12 ms``."""

import re
import unicodedata
from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache

from simdfl.data.tabular.table import key_of
from simdfl.inputs.quantities import read_number

SECONDS, BITS_PER_SECOND = "time_s", "rate_bps"
"""Kinds of quantities, as keys that end in the unit to which they are converted."""


@lru_cache(maxsize=256)
def factor_of(unit: str, kind: str) -> float:
    """Return how many seconds, or bits per second, a unit is.

    >>> factor_of("ms", SECONDS), factor_of("MBPS", BITS_PER_SECOND)
    (0.001, 1000000.0)

    Raises
    ------
    ValueError
        If it is no unit of this kind; the message continues the text of a cell.
    """
    with suppress(ValueError):
        if unit[:1].isalpha():
            return float(read_number(f"1 {unit.lower() if unit.endswith('BPS') else unit}", kind))
    example = "a time, such as ms or s" if kind == SECONDS else "a bandwidth, such as Mbit/s"
    raise ValueError(f"has the unit {unit!r}; use one of {example}")


def split_unit(name: str, kind: str) -> tuple[str, float | None]:
    """Return a column's name without its unit, as :func:`~.table.key_of` spells it, and the unit's factor.

    >>> split_unit("Uplink (kbit/s)", BITS_PER_SECOND), split_unit("rttMs", SECONDS), split_unit("rtt", SECONDS)
    (('uplink', 1000.0), ('rtt', 0.001), ('rtt', None))
    """
    name = unicodedata.normalize("NFKC", name).strip(" )]")
    for cut in re.finditer(r"^|(?: in | *[(\[,] *|[ _-]+)|(?<=[a-z])(?=[A-Z])", name):
        unit = re.sub(r"[ _]+(per[ _]+)?", "/", name[cut.end() :])
        with suppress(ValueError):
            return key_of(name[: cut.start()]), factor_of(unit, kind)
    return key_of(name), None


def scale(kind: str, default: float) -> Callable[[str], float]:
    """Return what gives the factor of a cell's unit, and `default` where it has none."""
    return lambda unit: factor_of(unit, kind) if unit else default
