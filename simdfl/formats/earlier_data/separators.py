"""The separator of a table, as it was found before ``AS_MEANT``."""

import re
from collections import Counter
from itertools import islice

from simdfl.data.tabular.rows import SAMPLE_ROWS, is_comment, split_rows
from simdfl.errors import UserError

SEPARATORS = ("\t", ";", "|", ",", " ")
"""In the order in which they were preferred."""


def earlier_separator(text: str, name: str) -> str:
    r"""Return the separator that cuts most of the first rows into the same number of cells, at least two.

    >>> [earlier_separator(text, "x") for text in ("a;b\n1,5;2\n", "a b\n1,5 2,5\n", "a,b\nNew York,2\n")]
    [';', ' ', ',']
    """
    text = text[:1_000_000]
    shares = {separator: _agreement(text, separator, name) for separator in SEPARATORS}
    # Titles split at blanks by chance, and decimal commas split most rows of other tables.
    enough = 0.6 * max(shares.values())
    return next((separator for separator, share in shares.items() if share > 0 and share >= enough), ";")


def _agreement(text: str, separator: str, name: str) -> float:
    """Return the share of the first rows that have the usual number of cells; 0 if it is no separator."""
    try:
        rows = [cells for _, cells in islice(split_rows(text, separator, name), SAMPLE_ROWS)]
    except UserError:
        return 0.0
    rows = [cells for cells in rows if not is_comment(cells)]
    widths = Counter(len(cells) for cells in rows if len(cells) > 1)
    if not widths:
        return 0.0
    width, count = widths.most_common(1)[0]
    if 3 * count < len(rows) or count == 1 < len(rows):
        return 0.0
    if separator == "," and all(re.fullmatch(r"[-+]?\d+( +[-+]?\d+)*", cell) for cell in rows[-1]):
        # Decimal commas leave cells that are two numbers, or a header that is narrower than the rows.
        torn = any(re.fullmatch(r"\d+( +[-+]?\d+)*( +[-+]?\d{1,2})", cell) for cell in rows[-1])
        if torn or (width == 2 and len(rows[0]) == 1 == len(rows) - count and " " not in rows[0][0]):
            return 0.0
    if separator == " " and len(rows[0]) == 1 and rows[-1][0].isalpha() and not rows[-1][-1][-1:].isdigit():
        return 0.0  # one column of texts
    return count / len(rows)
