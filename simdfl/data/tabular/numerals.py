"""Numbers in the cells of tables, as any locale writes them.

Whether ``1,234`` is a fraction or more than a thousand is decided by the other cells of its table.
"""

import math
import re
import unicodedata
from collections.abc import Callable, Iterable

NEVER_VALUES = frozenset({"", "?", "na", "n/a", "nan", "null"})
"""Words for a missing value, in lower case, that mean this in any column."""
MISSING = NEVER_VALUES | {"n.a.", "#n/a", "<na>", "-nan", "none", "-", "--", "—", "–", "\\n"}
"""All that mean it among a file's numbers. Among labels and categories, ``none`` or ``-`` can be a class."""
GROUPS = r"[1-9]\d{0,2}(?:%s\d{3})+"
NUMERAL = re.compile(
    rf"(?P<sign>[-+]?)(?P<digits>{GROUPS % '[ _’]'}(?:[.,]\d*)?|\d[\d.,]*|[.,]\d+|inf(?:inity)?)"
    r"(?P<exponent>e[-+]?\d+)? ?(?P<unit>[^\W\d_][a-z/]{0,9}|%|×|)",
    re.IGNORECASE,
)
PLAIN = re.compile(r"[-+]?(\d+|(0|\d{4,})\.\d*|\d*\.(\d{1,2}|\d{4,}))([eE][-+]?\d+)?", re.ASCII)
"""What means the same in every locale."""
WITH_MARK = {
    ".": re.compile(rf"({GROUPS % ','}|\d*)(\.\d*)?"),
    ",": re.compile(r"(" + GROUPS % r"\." + r"|\d*)(,\d*)?"),
}
"""The digits of a number by its decimal mark; the other mark groups thousands."""


def is_missing(cell: str) -> bool:
    """Return whether a cell says that there is no value."""
    return cell.lower() in MISSING


def _parts(cell: str) -> re.Match[str] | None:
    if not cell.isascii():
        cell = unicodedata.normalize("NFKC", cell).replace("−", "-")
    return NUMERAL.fullmatch(cell.replace("'", "’"))


def _readings(parts: re.Match[str]) -> dict[str, float]:
    """Return the number that a cell is with each decimal mark that fits it."""
    digits = re.sub("[ _’]", "", parts["digits"])
    if digits.isalpha():
        return dict.fromkeys(WITH_MARK, float(parts["sign"] + "inf"))
    exponent, readings = parts["exponent"] or "", {}
    for mark, other in (".,", ",."):
        if WITH_MARK[mark].fullmatch(digits) and not (exponent and other in digits):
            readings[mark] = float(parts["sign"] + digits.replace(other, "").replace(mark, ".") + exponent)
    return readings


def is_number(cell: str) -> bool:
    """Return whether a cell is a number without a unit.

    >>> [is_number(cell) for cell in ("1,5", "−2e3", "1 234.5", "1.2.3", "5 ms")]
    [True, True, True, False, False]
    """
    parts = _parts(cell)
    return parts is not None and not parts["unit"] and bool(_readings(parts))


def is_quantity(cell: str) -> bool:
    """Return whether a cell is a number, with a unit or without."""
    parts = _parts(cell)
    return parts is not None and bool(_readings(parts)) and not (parts["digits"].isalpha() and parts["unit"])


def decimal_mark(cells: Iterable[str], separator: str) -> str | None:
    r"""Return the decimal mark that the cells of a table show, or None if they show both or leave it open.

    Where no cell decides, ``1.234`` is a fraction, unless semicolons separate the cells: spreadsheets write these
    where the comma is the decimal mark.

    >>> decimal_mark(["1,234", "0,5"], ";"), decimal_mark(["1.234"], ","), decimal_mark(["1,234"], "\t")
    (',', '.', None)
    """
    marks, has_commas = set[str](), False
    for cell in cells:
        parts = _parts(cell) if "," in cell or "." in cell else None
        readings = {} if parts is None else _readings(parts)
        if len(readings) == 1:
            marks |= readings.keys()
        has_commas |= len(readings) == 2 and "," in cell
    if marks:
        return marks.pop() if len(marks) == 1 else None
    return None if has_commas or separator == ";" else "."


def read(cell: str, mark: Callable[[], str | None], scale: Callable[[str], float] | None = None) -> float:
    """Return the number in a cell, or NaN if it is missing.

    Parameters
    ----------
    mark : callable
        Returns the table's decimal mark, if that is known; asked only for a cell such as ``1,234``.
    scale : callable, optional
        See :meth:`simdfl.data.tabular.table.Table.numbers`.

    Raises
    ------
    ValueError
        With the cause and the cure, to follow the text of the cell.
    """
    if is_missing(cell):
        return math.nan
    if PLAIN.fullmatch(cell):
        return float(cell) * (1.0 if scale is None else scale(""))
    parts = _parts(cell)
    readings = {} if parts is None else _readings(parts)
    if parts is None or not readings or (parts["unit"] and scale is None):
        raise ValueError("is no number; write one, or leave the cell empty")
    values = sorted(set(readings.values()), key=abs)
    if len(values) > 1:
        chosen = mark()
        if chosen is None:
            raise ValueError(f"is ambiguous; write {values[0]:.4f} or {values[1]:.0f}")
        values = [readings[chosen]]
    return values[0] * (1.0 if scale is None else scale(parts["unit"]))
