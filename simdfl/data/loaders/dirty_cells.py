"""Words among numbers that would pass for categories: as a class of their own, or at the cost of their column."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

import pandas as pd

from simdfl.data.loaders.features import FEW_CATEGORIES, OTHER_CURES, Place, holds_arrays, refuse_cells
from simdfl.data.tabular.numerals import is_missing, is_number

TEXTS = ("string", "mixed", "mixed-integer")
"""What pandas infers of a column that can hold a word."""


def refuse_dirty_cells(frame: pd.DataFrame, labels: Sequence[str], features: Sequence[str], place: Place) -> None:
    """Refuse a label that occurs once among numbers, and any word in a feature with many different fractions.

    A word that recurs among labels is a class, such as ``4+``. Integers beside many words are codes.

    Raises
    ------
    UserError
        With the place of the first such cell.
    """
    for name in (*labels, *features):
        column = frame[name]
        if pd.api.types.infer_dtype(column) not in TEXTS or holds_arrays(column):
            continue
        texts = column.dropna().astype(str).str.strip()
        counts = Counter(texts.tolist())
        numbers = set(filter(is_number, counts))
        words = {text for text in counts.keys() - numbers if not is_missing(text)}
        if name in labels:
            is_numeric = 2 * sum(counts[text] for text in numbers) > len(texts)
            words = {word for word in words if counts[word] == 1}
        else:
            is_numeric = sum("." in text or "," in text for text in numbers) > FEW_CATEGORIES
        if is_numeric and words:
            refuse_cells(
                column.astype(str).str.strip().isin(words).to_numpy(),
                column,
                place,
                f"among numbers; correct it, {OTHER_CURES}",
            )
