"""The line that a notebook prints to be handed in: what it should say, and whether a student's agrees."""

import io
import re
from contextlib import redirect_stdout
from decimal import Decimal
from typing import Any

from simdfl.course.units import UNITS

TOLERANCES = {"trimmed mean": Decimal("0.01"), "centeredclip": Decimal("0.08"), "drift": Decimal("0.01")}
"""How far a solution that passes the notebook's checks can be off, after rounding. Other figures are exact."""
NUMBER = re.compile(r"-?\d+(?:[.,]\d+)?")


def right_answer(unit: int, seed: int) -> str:
    """Run a unit's solutions, without the trainings, and return what their last line says after the seed."""
    _sets_seed, *cells = (cell for cell in UNITS[unit - 1].cells(solved=True) if cell.kind != "markdown")
    names: dict[str, Any] = {"__name__": "__main__", "SEED": seed}
    with redirect_stdout(io.StringIO()) as printed:
        for cell in cells:
            if "simdfl.simulate(" not in cell.source:
                exec(cell.source, names)
    return printed.getvalue().splitlines()[-1].partition(": ")[2]


def is_right(answer: str, right: str) -> bool:
    """Return whether an answer has the right figures: by their names if it has the same, or else in order.

    >>> [is_right(text, "31 rounds, drift 1.20") for text in ("drift 1,21; 31 rounds", "31 1.2", "32, 1.2")]
    [True, True, False]
    """
    given, known = _figures(answer), _figures(right)
    if dict(given).keys() == dict(known).keys():
        given, known = sorted(given), sorted(known)
    return len(given) == len(known) and all(
        abs(value - expected) <= TOLERANCES.get(name, 0) for (_, value), (name, expected) in zip(given, known)
    )


def _figures(text: str) -> list[tuple[str, Decimal]]:
    return [
        (" ".join(re.findall("[a-z]+", part)), Decimal(number.replace(",", ".")))
        for part in re.split(r";|,(?!\d)", text.lower())
        for number in NUMBER.findall(part)
    ]
