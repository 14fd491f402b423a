"""Words among numbers that would pass for categories: as a class of their own, or at the cost of their column."""

import re
from collections import Counter
from collections.abc import Sequence

import pandas as pd

from simdfl.data.loaders.features import FEW_CATEGORIES, OTHER_CURES, Place, holds_arrays, refuse_cells
from simdfl.data.tabular.numerals import is_missing, is_number, is_quantity

TEXTS = ("string", "mixed", "mixed-integer")
"""What pandas infers of a column that can hold a word."""
SPREADSHEET_ERROR = re.compile(r"#(REF|DIV/0|VALUE|NUM|NULL|SPILL|CALC|ERROR)!|#NAME\?|Err:5\d\d")
RARE = 0.05
"""A word among numeric labels is no class if it has at most this share of the rows of an average one."""
FEW_WORDS = 2
"""Up to this many different words stand in for numbers, as ``unknown`` does; more can be codes."""


def refuse_dirty_cells(frame: pd.DataFrame, labels: Sequence[str], features: Sequence[str], place: Place) -> None:
    """Refuse a spreadsheet's error, a rare word among numeric labels, and any word in a numeric feature.

    A frequent word among labels is a class, such as ``4+``.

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
        if errors := set(filter(SPREADSHEET_ERROR.fullmatch, words)):
            dirty, why = errors, "which is a spreadsheet's error"
        elif name in labels:
            dirty, why = _rare_words(counts, numbers, words), "among numbers"
        else:
            dirty, why = words if _is_numeric(counts, numbers, words) else set(), "among numbers"
        if dirty:
            is_dirty = column.astype(str).str.strip().isin(dirty).to_numpy()
            refuse_cells(is_dirty, column, place, f"{why}; correct it, {OTHER_CURES}")


def _rare_words(counts: Counter[str], numbers: set[str], words: set[str]) -> set[str]:
    """Return the words that are too rare for a class, if most labels are numbers."""
    rows = sum(counts[text] for text in numbers)
    if 2 * rows <= counts.total():
        return set()
    return {word for word in words if counts[word] <= max(1, RARE * rows / len(numbers))}


def _is_numeric(counts: Counter[str], numbers: set[str], words: set[str]) -> bool:
    """Return whether a feature has many different numbers beside few words, or many fractions and few codes."""
    if len(words) <= FEW_WORDS:
        return len(numbers) > FEW_CATEGORIES
    if sum("." in text or "," in text for text in numbers) <= FEW_CATEGORIES:
        return False
    codes = [word for word in words if any(map(str.isalpha, word)) and not is_quantity(word)]
    return len(codes) <= FEW_WORDS or sum(counts[code] for code in codes) <= sum(counts[text] for text in numbers)
