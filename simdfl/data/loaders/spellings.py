"""Unifying the spelling of labels and categories across tables, as ``>50K`` and ``>50K.`` in UCI Adult."""

from collections import defaultdict
from collections.abc import Sequence

import pandas as pd

from simdfl.data.loaders.features import as_texts, holds_arrays, spelling_key
from simdfl.data.splitting import WHERE
from simdfl.notices import INPUT_NOTE, Notice, notify


def spelt_alike(
    frames: Sequence[pd.DataFrame], names: Sequence[str], columns: Sequence[str]
) -> list[pd.DataFrame]:
    """Return tables in which each value of some columns is spelt as in the first table that has it.

    Spellings that occur together in one table stay different values, and so do single letters in two cases.
    """
    frames = [frame.copy(deep=False) for frame in frames]
    for column in columns if len(frames) > 1 else ():
        parts = [frame[column] for frame in frames]
        if all(part.dtype.kind != "O" for part in parts) or any(map(holds_arrays, parts)):
            continue
        texts = [as_texts(part).tolist() for part in parts]
        changes, told = _changes([set(some) - {""} for some in texts]), []
        for frame, name, some in zip(frames, names, texts):
            if changed := changes.keys() & some:
                frame[column] = pd.Series([changes.get(text, text) or None for text in some], dtype=object)
                told.append(f"{min(changed)!r:.40} in {name} is taken for {changes[min(changed)]!r:.40}")
        if told:
            example = f"; {told[0]}, and so on"
            sentence = f"{WHERE}: the tables spell the values of {column!r} differently{example}."
            notify(Notice(sentence, INPUT_NOTE, WHERE).quoting(example, "; the first spelling is taken"))
    return frames


def _changes(values: Sequence[set[str]]) -> dict[str, str]:
    """Return the first spelling for each later one, given the values of each table."""
    found: dict[str, list[tuple[int, str]]] = defaultdict(list)
    for table, texts in enumerate(values):
        for text in texts:
            key = spelling_key(text)
            found[text.rstrip(".") if len(key) == 1 and key.isalpha() else key].append((table, text))
    once_in_each = (uses for uses in found.values() if len(dict(uses)) == len(uses))
    return {text: uses[0][1] for uses in once_in_each for _, text in uses if text != uses[0][1]}
