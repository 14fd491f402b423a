"""The columns of a table that hold sentences: how they are told from names and categories, and their inputs."""

from collections.abc import Sequence
from typing import Any, NamedTuple

import numpy as np
import pandas as pd

from simdfl.data.labels import listed
from simdfl.data.loaders.bag_of_words import PHRASE_WORDS, hashed, mean_words
from simdfl.data.loaders.features import are_too_many, holds_arrays, holds_dates
from simdfl.data.loaders.frames import Roles, Source
from simdfl.data.loaders.row_numbers import IDENTIFIER, numbers_rows
from simdfl.data.sparse_rows import SparseRows
from simdfl.data.splitting import WHERE
from simdfl.data.tabular import key_of
from simdfl.notices import INPUT_NOTE, notify

SENTENCE_WORDS = 5
"""With fewer words on average, a column may as well hold names of people or places."""
TEXT_NAMES = {"text", "sentence", "review", "comment", "message", "tweet", "query", "question", "utterance"}
ORIGIN_NAMES = {"user", "userid", "author", "client", "site", "source", "date", "year", "time", "timestamp"}
"""Numbers under these names say where a text is from, and measure nothing."""


class TextColumns(NamedTuple):
    """The features that hold sentences: those that are `read` as a bag of words, and those `left_out`."""

    read: Sequence[str] = ()
    left_out: Sequence[str] = ()


def text_columns(trained: Sequence[Source], roles: Roles) -> TextColumns:
    """Return the features that hold sentences, given the roles within the first training table.

    They have too many different values for categories, and are as long as sentences. Phrases are enough in a
    column that is evidently meant. Words change the default model, so beside other usable features only such a
    column is read, and not an address or a rare remark. Beside images or arrays, only chosen columns count.
    """
    first, features = trained[0].frame, roles.features_in(trained[0])
    if not roles.features and any(holds_arrays(first[name]) for name in features):
        return TextColumns()
    phrases, meant, sentences, filled = [], [], [], []
    for name in features:
        if name in roles.categorical or not _may_hold_words(first[name]):
            continue
        cells = _cells(trained, name)
        texts = [cell for cell in cells if isinstance(cell, str) and cell]
        length = mean_words(texts)
        if length >= PHRASE_WORDS and are_too_many(len(set(texts)), len(texts)):
            phrases.append(name)
            is_meant = name in roles.features or key_of(name) in TEXT_NAMES
            if is_meant:
                meant.append(name)
            if is_meant or length >= SENTENCE_WORDS:
                sentences.append(name)
            if name in roles.features or 2 * len(texts) > len(cells):
                filled.append(name)
    others = [name for name in features if phrases and name not in phrases and _is_usable(trained, name)]
    if not others:
        return TextColumns(sentences or (phrases if len(phrases) == 1 else []))
    is_incidental = len(others) == 1 and _is_incidental(first[others[0]])
    read = [name for name in (sentences if is_incidental else meant) if name in filled]
    return TextColumns(read, [name for name in sentences if name not in read])


def _may_hold_words(column: pd.Series) -> bool:
    return pd.api.types.infer_dtype(column.dropna()) in ("string", "mixed", "categorical")


def _is_usable(trained: Sequence[Source], name: str) -> bool:
    """Return whether a column would reach the model: it is no constant, date, name or number of the row."""
    frames = [source.frame[[source.column(name, "file")]].set_axis([name], axis=1) for source in trained]
    column = pd.concat(frames)[name]
    if holds_arrays(column):
        return True
    if holds_dates(column) or numbers_rows(frames, name):
        return False
    different = column.astype(str).nunique() if column.dtype == object else column.nunique()
    is_numeric = column.dtype.kind in "biufm" or pd.to_numeric(column.astype(str), errors="coerce").notna().any()
    return bool(different > 1 and (is_numeric or not are_too_many(different, len(column))))


def _is_incidental(column: pd.Series) -> bool:
    """Return whether a column only says where a text is from. Of its categories, a linear model learns all."""
    name = str(column.name)
    return _may_hold_words(column) or key_of(name) in ORIGIN_NAMES or bool(IDENTIFIER.search(name))


def _cells(trained: Sequence[Source], name: str) -> list[Any]:
    return [cell for source in trained for cell in source.frame[source.column(name, "file")].tolist()]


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
