"""The columns of a table that hold sentences: how they are told from names and categories, and their inputs."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np
import pandas as pd

from simdfl.data.labels import listed
from simdfl.data.loaders.bag_of_words import PHRASE_WORDS, hashed, mean_words
from simdfl.data.loaders.features import are_too_many, holds_arrays
from simdfl.data.loaders.frames import Roles, Source
from simdfl.data.sparse_rows import SparseRows
from simdfl.data.splitting import WHERE
from simdfl.data.tabular import key_of
from simdfl.notices import INPUT_NOTE, notify

SENTENCE_WORDS = 5
"""With fewer words on average, a column may as well hold names of people or places."""
TEXT_NAMES = {"text", "sentence", "review", "comment", "message", "tweet", "query", "question", "utterance"}


def text_columns(trained: Sequence[Source], roles: Roles) -> list[str]:
    """Return the features that are read as a bag of words, given the roles within the first training table.

    They have too many different values for categories, and are as long as sentences. Phrases are enough in a
    column that is evidently meant. Beside images or arrays, such as tokens, only chosen columns count.
    """
    first, features = trained[0].frame, roles.features_in(trained[0])
    if not roles.features and any(holds_arrays(first[name]) for name in features):
        return []
    found = []
    for name in features:
        if name in roles.categorical or pd.api.types.infer_dtype(first[name].dropna()) not in ("string", "mixed"):
            continue
        cells = [cell for source in trained for cell in _cells(source, name) if isinstance(cell, str)]
        is_meant = name in roles.features or len(features) == 1 or key_of(name) in TEXT_NAMES
        is_long = mean_words(cells) >= (PHRASE_WORDS if is_meant else SENTENCE_WORDS)
        if is_long and are_too_many(len(set(cells)), len(cells)):
            found.append(name)
    return found


def _cells(source: Source, name: str) -> list[Any]:
    return source.frame[source.column(name, "file")].tolist()


def with_words(x: np.ndarray, texts: pd.DataFrame) -> Any:
    """Return the other features x : (n, …), flat, followed by one bag of words for all columns of `texts`."""
    from scipy.sparse import csr_array, hstack

    if x.size:
        notify(
            f"{WHERE}: the words in {listed(list(texts))} are learned from, beside the other columns; "
            "params.ignore leaves a column out.",
            INPUT_NOTE,
            WHERE,
        )
    rows = zip(*(column.astype(object).where(column.notna(), "") for _, column in texts.items()))
    words = hashed(" ".join(map(str, cells)) for cells in rows)
    others = csr_array(x.reshape(len(x), x.size // len(x)))
    return SparseRows.of(hstack([others, words.matrix]), has_words=True)
