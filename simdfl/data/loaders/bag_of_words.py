"""From texts to a model's inputs: each word sets the one input that its hash names.

Nothing is fitted. A sample depends on its own text alone, so no vocabulary or idf carries one peer's words to
the others, or the test texts into training.

References
----------
Weinberger et al., "Feature hashing for large scale multitask learning", ICML 2009.
"""

import re
from collections.abc import Iterable
from typing import Any

import numpy as np

from simdfl.data.sparse_rows import SparseRows

UNSPACED = r"\u0e00-\u0e7f\u3040-\u9fff"
"""Thai, Japanese and Chinese, which put no blanks between words."""
MARKS = r"\u0300-\u036f\u0900-\u0dff"
"""Accents and Indic vowel signs, at which Python would end a word."""
BUCKETS = 2**15
HASHING = {
    "n_features": BUCKETS,
    "token_pattern": rf"(?:[^\W{UNSPACED}]|[{MARKS}])+|[^\s\ud800-\udfff]",
    "binary": True,
    "alternate_sign": False,
}
"""Of scikit-learn's ``HashingVectorizer``. A token is a word, or any other character but a surrogate."""
LENGTH = 16
"""The Euclidean length of a sample. At length 1, the rates that suit images and tables barely learn."""
SPACED_WORD = re.compile(rf"[{UNSPACED}]|[^\s{UNSPACED}]+")
COUNTED_TEXTS = 1000
PHRASE_WORDS = 1.5
"""With fewer words on average, texts are codes or names of files."""


def hashed(texts: Iterable[Any]) -> Any:
    """Return texts as :class:`SparseRows` (n, BUCKETS); a missing one has no words.

    >>> hashed(["Good, good food!", None])[:].sum(axis=1).tolist()
    [32.0, 0.0]
    """
    from sklearn.feature_extraction.text import HashingVectorizer

    present = (text if isinstance(text, str) else "" for text in texts)
    return SparseRows.of(LENGTH * HashingVectorizer(**HASHING).transform(present), has_words=True)


def mean_words(cells: Any) -> float:
    """Return the mean number of words in evenly spaced cells of a list or array; a word has a letter.

    >>> mean_words(["not bad", "很好吃啊", None])
    3.0
    """
    spaced = cells[:: max(1, len(cells) // COUNTED_TEXTS)]
    counts = [_count_words(cell) for cell in spaced if isinstance(cell, str) and cell]
    return float(np.mean(counts)) if counts else 0.0


def _count_words(text: str) -> int:
    return sum(any(map(str.isalpha, token)) for token in SPACED_WORD.findall(text))


def only_column(samples: Any) -> Any:
    """Return the cells (n,) of a table or array (n, 1); other samples as they are."""
    is_table = isinstance(samples, np.ndarray) or hasattr(type(samples), "columns")
    return np.asarray(samples)[:, 0] if is_table and getattr(samples, "shape", ())[1:] == (1,) else samples


def are_texts(samples: Any) -> bool:
    """Return whether samples are a list, array or single column of texts with several words."""
    samples = only_column(samples)
    if not isinstance(samples, (list, tuple)) and getattr(samples, "ndim", 0) != 1:
        return False
    is_numeric = getattr(getattr(samples, "dtype", None), "kind", "O") not in "OUT"
    return not is_numeric and mean_words(list(samples)) >= PHRASE_WORDS
