"""What makes a table safe to open in a spreadsheet."""

from __future__ import annotations

import re
from typing import Any

FORMULA = re.compile(r"\s*([=@]|[+-](?![\d.e+-]*$))")
"""How texts begin that a spreadsheet computes; numbers it may."""


def as_cell(value: Any) -> Any:
    """Return a cell that no spreadsheet takes for a formula: a stranger may have written it.

    Some begin a new cell at a semicolon, a tab, a bar or a line break.

    >>> as_cell("=1+1"), as_cell("-1.5"), as_cell("main"), as_cell("a;=1"), as_cell("a" + chr(10) + "=1")
    ("'=1+1", '-1.5', 'main', 'a =1', 'a =1')
    """
    text = re.sub(r"[;\t|\r\n]", " ", value) if isinstance(value, str) else ""
    return f"'{text}" if FORMULA.match(text) else text or value
