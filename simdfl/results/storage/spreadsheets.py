"""What makes a table safe to open in a spreadsheet."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import pandas as pd

FORMULA = re.compile(r"\s*([=@]|[+-](?![\d.e+-]*$))")
"""How texts begin that a spreadsheet computes; numbers it may."""
SEPARATOR = re.compile(r"""[;\t|\r\n](?=[\s"';|]*[=@+-])""")
"""Where some spreadsheets begin a new cell, and this would be a formula."""


def as_cell(value: Any) -> Any:
    """Return a cell that no spreadsheet takes for a formula: a stranger may have written it.

    Some begin a new cell at a semicolon, a tab, a bar or a line break; before a formula, it becomes a space.

    >>> as_cell("=1+1"), as_cell("-1.5"), as_cell("main"), as_cell("a;=1"), as_cell("a" + chr(10) + "=1")
    ("'=1+1", '-1.5', 'main', 'a =1', 'a =1')
    """
    text = SEPARATOR.sub(" ", value) if isinstance(value, str) else ""
    return f"'{text}" if FORMULA.match(text) else text or value


def csv_bytes(frame: pd.DataFrame, digits: int | None = None) -> bytes:
    """Return a table as CSV in which no cell or heading is a formula.

    Parameters
    ----------
    digits : int, optional
        Significant digits in columns of floats; all, unless given.
    """
    safe = frame.rename(columns=as_cell)
    for name in safe.select_dtypes(exclude="number"):
        safe[name] = safe[name].map(as_cell)
    float_format = None if digits is None else f"%.{digits}g"
    return safe.to_csv(index=False, float_format=float_format, lineterminator="\n").encode()
