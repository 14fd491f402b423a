"""Numbers, shares, durations and lists as text; :mod:`simdfl.units` has bytes and money."""

from collections.abc import Iterable

NONE = "–"
"""Stands for a missing value."""


def number(value: float) -> str:
    """Return three significant digits, and all digits from a thousand to a billion.

    >>> number(0.12345), number(98.76), number(999.7), number(12345.6)
    ('0.123', '98.8', '1,000', '12,346')
    """
    return f"{value:,.0f}" if 999.5 <= abs(value) < 1e9 else f"{value + 0.0:.3g}"


def percent(share: float | None, digits: int = 1) -> str:
    """Return a share as per cent, or a dash where there is none.

    >>> percent(0.1234), percent(None)
    ('12.3 %', '–')
    """
    return NONE if share is None else f"{100.0 * share:.{digits}f} %"


def format_duration(seconds: float, digits: int = 3) -> str:
    """Return a duration in a unit that suits it, with two or three significant `digits`, or in whole seconds.

    >>> [format_duration(seconds) for seconds in (2e-5, 0.0123, 119.0, 120.0, 7140.0, 7200.0)]
    ['under 1 ms', '12.3 ms', '119 s', '2 min', '119 min', '2 h']
    >>> format_duration(1871.8, digits=2), format_duration(118.2, digits=2)
    ('31 min', '118 s')
    """
    if seconds < 1e-3:
        return "under 1 ms"
    units = (("h", 3600.0, 7200.0), ("min", 60.0, 120.0), ("s", 1.0, 1.0))
    unit, size_s = next(((unit, size_s) for unit, size_s, from_s in units if seconds >= from_s), ("ms", 1e-3))
    value = seconds / size_s
    rounded = round(value) if unit == "s" and value >= 10**digits else float(f"{value:.{digits}g}")
    return f"{number(rounded)} {unit}"


def listed(items: Iterable[object], most: int | None = None, last: str = "and") -> str:
    """Return items as a list in words; those beyond the first `most` are only counted.

    >>> listed([]), listed([1]), listed([1, 2, 3], most=3), listed(range(9), most=2)
    ('', '1', '1, 2 and 3', '0, 1 and 7 more')
    """
    names = [str(item) for item in items]
    if most is not None and len(names) > most:
        names[most:] = [f"{len(names) - most} more"]
    return f" {last} ".join(filter(None, [", ".join(names[:-1]), *names[-1:]]))


def fine_percent(share: float) -> str:
    """Return a share as per cent with three significant digits, so that a small risk does not show as none.

    >>> fine_percent(0.000123), fine_percent(1)
    ('0.0123 %', '100 %')
    """
    return f"{100 * share:.3g} %"


def count_of(count: int, noun: str) -> str:
    """Return a number of things whose plural ends in s.

    >>> count_of(0, "peer"), count_of(1, "peer"), count_of(2000, "invalid gradient")
    ('0 peers', '1 peer', '2,000 invalid gradients')
    """
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def capitalised(text: str) -> str:
    """Return a sentence with its first letter in upper case.

    >>> capitalised("peer 4 agrees.")
    'Peer 4 agrees.'
    """
    return text[:1].upper() + text[1:]
