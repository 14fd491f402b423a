"""Feature encoding: from the columns of a table to a model's input.

Numbers are scaled, missing ones replaced by the mean, texts one-hot encoded, and arrays stacked.
Means, scales and categories are those of the training rows alone. A notice names every column that is left out.
"""

import io
import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable
from operator import length_hint
from typing import Any
from unicodedata import normalize

import numpy as np
import pandas as pd

from simdfl.data.doubts import refuse_guess
from simdfl.data.labels import listed
from simdfl.data.libraries.yielded import ImageInMode, as_nested_lists
from simdfl.data.loaders.pixels import LOSSY_FORMATS, Size, decode_images, is_image
from simdfl.data.splitting import WHERE, note_unused
from simdfl.data.tabular.numerals import NEVER_VALUES, is_missing, is_quantity
from simdfl.errors import UserError
from simdfl.notices import INPUT_NOTE, Notice, notify
from simdfl.rng import not_portable
from simdfl.support.host_math import mean_and_deviation

Place = Callable[[int], str]
"""Says where a row stands in the user's table, for messages."""

MOST_CATEGORIES = 100
FEW_CATEGORIES = 10
"""A text column with more values than this, and than half of the rows, holds names rather than categories."""
ROW_NUMBERS = {"", "id", "index", "unnamed: 0", "__index_level_0__"}
"""Names of columns that may only number the rows, which tells the label if the table is sorted."""
MISSING = NEVER_VALUES
LARGEST = float(np.finfo(np.float32).max)
JOINED_ROWS = 2048
"""Columns are joined in pieces that stay in the processor's cache."""
PIXEL_MAX = 255.0
LIST_THEM = "params.features lists the columns to learn from"
TOO_MANY_TEXTS = "have too many different texts"
OTHER_CURES = "or list the column in params.categorical or params.ignore"


def make_features(
    frame: pd.DataFrame,
    is_train: np.ndarray,
    scale: str,
    chosen: Collection[str],
    place: Place,
    is_portable: bool = False,
    counters: Collection[str] = (),
    size: Size = None,
    may_be_empty: bool = False,
    sentences: Collection[str] = (),
) -> tuple[np.ndarray, tuple[str, ...]]:
    """Return the samples (n, d) float32, or (n, *shape) of one column of images or arrays, and their columns.

    Parameters
    ----------
    frame : DataFrame
        The columns to learn from.
    is_train : (n,) bool array
    scale : str
        ``standard``: mean 0 and deviation 1; ``min_max``: from 0 to 1; ``none``.
    chosen : collection of str
        Columns that the user has listed; these are not left out on suspicion.
    is_portable : bool
        Whether the samples must have the same bits on every machine.
    counters : collection of str
        Columns that number the rows.
    size : int or list of int, optional
        To which images are resized.
    may_be_empty : bool
        Whether the table has texts to learn from, so that none of these columns need be left.
    sentences : collection of str
        Columns of sentences that are not learned from.

    Raises
    ------
    UserError
        If a value cannot be used, or no column.
    """
    images = [name for name in frame if is_image(_first(frame[name]))]
    if size is not None and not images:
        note_unused("size", ", as no column holds image files")
    blocks, left_out, filled = [], defaultdict[str, list[Any]](list), []
    rows = np.flatnonzero(is_train)
    for name, column in frame.items():
        if images and name not in images and name not in chosen:
            left_out["stand beside images"].append(name)
        elif name in counters:
            left_out["number the rows"].append(name)
        elif name in sentences:
            left_out[TOO_MANY_TEXTS].append(name)
        elif name in images:
            blocks.append(decode_images(column.tolist(), place, size, is_portable))
        elif _is_array(_first(column)):
            blocks.append(stack(column, place, is_portable))
        else:
            numbers = as_numbers(column, place, is_portable)
            values = as_texts(column) if numbers is None else numbers
            trained = values.take(rows)
            reason = _useless(str(name), trained, name in chosen)
            if numbers is None and name not in chosen and reason in ("", TOO_MANY_TEXTS):
                _refuse_quantities(column, values, place)
            if reason:
                left_out[reason].append(name)
            elif numbers is None:
                categories = np.unique(trained[trained != ""])
                blocks.append(values[:, None] == categories)
                unseen = values[~blocks[-1].any(axis=1)]  # only test rows have these
                if name not in chosen:
                    refuse_near_misses(name, np.union1d(categories, unseen))
                if name not in chosen and all(re.search(r"^\W*\d", category) for category in categories):
                    example = f", such as {str(categories[0])!r:.40},"
                    sentence = f"{WHERE}: the texts in {name!r}{example} are categories."
                    notify(Notice(sentence, INPUT_NOTE, WHERE).quoting(example))
            else:
                if np.isnan(numbers).any():
                    filled.append(name)
                blocks.append(_scaled(numbers, _known(trained), scale, is_portable).astype(np.float32)[:, None])
    for reason, names in left_out.items():
        cure = f"; {LIST_THEM}" if reason in ("number the rows", TOO_MANY_TEXTS) else ""
        notify(f"{WHERE}: columns that {reason} are left out: {listed(names)}{cure}.", INPUT_NOTE, WHERE)
    if filled:
        notify(
            f"{WHERE}: missing values are replaced by the column's mean in {listed(filled)}.",
            "values_imputed",
            WHERE,
        )
    if not blocks and may_be_empty:
        return np.empty((len(frame), 0), np.float32), ()
    if not blocks:
        reasons = " or ".join(left_out) or "hold the label"
        raise UserError(f"{WHERE}: no column is left to learn from, as all {reasons}; add columns of numbers")
    used = tuple(str(name) for name in frame if not any(name in names for names in left_out.values()))
    if len(blocks) == 1:
        return blocks[0].astype(np.float32, copy=False), used
    if not set(used) <= set(chosen) and any(holds_arrays(frame[name]) for name in used):
        sentence = f"{WHERE}: the columns {listed(used)} are flattened and joined into one row; {LIST_THEM}."
        notify(sentence, "columns_joined", WHERE)
    blocks = [block.reshape(len(frame), -1) for block in blocks]
    x = np.empty((len(frame), sum(block.shape[1] for block in blocks)), np.float32)
    for at in range(0, len(x), JOINED_ROWS):
        np.concatenate([block[at : at + JOINED_ROWS] for block in blocks], axis=1, out=x[at : at + JOINED_ROWS])
    return x, used


def without_masks_and_dates(frame: pd.DataFrame, chosen: Collection[str]) -> pd.DataFrame:
    """Return the other columns, and the `chosen` ones. A mask has only 0 and 1, and another array's length."""
    if any(is_image(_first(frame[name])) for name in frame):  # beside images, only chosen columns count anyway
        return frame
    lengths = {name: length_hint(_first(frame[name])) for name in frame if holds_arrays(frame[name])}
    bits = [name for name in lengths if len(lengths) > 1 and all(map(_are_bits, frame[name]))]
    masked = {length for name, length in lengths.items() if name not in bits}
    masks = [name for name in bits if lengths[name] in masked and name not in chosen]
    dates = [name for name in frame if holds_dates(frame[name]) and name not in chosen]
    if dates and len(dates) == len(frame.columns):
        notify(f"{WHERE}: there are only the dates in {listed(dates)} to learn from.", "masks_or_dates", WHERE)
        return frame
    for kind, names in (("masks", masks), ("dates", dates)):
        if names:
            sentence = f"{WHERE}: the {kind} in {listed(names)} do not reach the model; {LIST_THEM}."
            notify(sentence, "masks_or_dates", WHERE)
    return frame.drop(columns=[*masks, *dates]) if masks or dates else frame


def holds_dates(column: pd.Series) -> bool:
    """Return whether a column has dates, as opposed to texts that spell them."""
    return column.dtype.kind == "M" or pd.api.types.infer_dtype(column) in ("date", "datetime", "period")


def _are_bits(cell: Any) -> bool:
    try:
        numbers = np.asarray(as_nested_lists(cell), float)
    except TypeError, ValueError:  # reading the column tells why
        return False
    return bool(((numbers == 0) | (numbers == 1)).all())


def as_texts(column: pd.Series) -> np.ndarray:
    """Return a column as texts (n,) in one Unicode form, empty where a value is missing."""
    codes: Any = slice(None)
    if pd.api.types.infer_dtype(column) in ("string", "categorical"):  # each different text is converted once
        codes, different = pd.factorize(column, use_na_sentinel=False)
        column = pd.Series(different)
    cells = zip(column, column.isna())
    texts = ["" if absent else normalize("NFKC", str(value)).strip() for value, absent in cells]
    return np.array(texts, str)[codes]


def are_missing(texts: np.ndarray) -> np.ndarray:
    """Return which texts (n,) say that there is no value."""
    return np.isin(texts, [text for text in set(texts.tolist()) if text.lower() in MISSING])


def spelling_key(text: str) -> str:
    """Return what the spellings of one value share.

    >>> spelling_key(">50K."), spelling_key("3.0")
    ('>50k', '3')
    """
    return text.casefold().rstrip(".").removesuffix(".0")


def _refuse_quantities(column: pd.Series, texts: np.ndarray, place: Place) -> None:
    """Refuse many different texts (n,) such as ``12 kg``; a few, such as ``3G`` and ``4G``, are categories."""
    known = [text for text in dict.fromkeys(texts.tolist()) if not is_missing(text)]
    is_open = len(known) > FEW_CATEGORIES and not isinstance(column.dtype, pd.CategoricalDtype)
    if is_open and all(map(is_quantity, known)):
        refuse_guess(
            f"{place(int((texts == known[0]).argmax()))}: the column {column.name!r} holds texts such as "
            f"{known[0]!r:.40}; write them as plain numbers, {OTHER_CURES}"
        )


def refuse_near_misses(name: object, values: Iterable[str]) -> None:
    """Refuse two of a column's different values that look like one that was typed in two ways."""
    seen: dict[str, str] = {}
    for value in map(str, values):
        other = seen.setdefault(spelling_key(value), value)
        if other != value and len(value) > 1:
            refuse_guess(
                f"{WHERE}: the column {name!r} has both {listed([other, value])}; spell them alike, or list the "
                "column in params.categorical if they differ"
            )


def as_numbers(column: pd.Series, place: Place, is_portable: bool = False) -> np.ndarray | None:
    """Return a column as float64 (n,) with NaN where a value is missing, or None if it holds categories.

    Durations become their seconds, and dates the seconds since the earliest.

    Raises
    ------
    UserError
        If there is a word or an infinity among numbers.
    """
    if isinstance(column.dtype, pd.CategoricalDtype):
        return None
    if column.dtype.kind in "mM":
        since: Any = column - column.min() if column.dtype.kind == "M" else column
        seconds = since / np.timedelta64(1, "s") if is_portable else since.dt.total_seconds()
        numbers = seconds.to_numpy(float, na_value=np.nan)
    elif column.dtype.kind in "biuf":
        numbers = column.to_numpy(float, na_value=np.nan)
    else:
        texts = as_texts(column)
        codes, different = pd.factorize(texts.astype(object))
        numbers = np.asarray(pd.to_numeric(different, errors="coerce"), float)[codes]
        is_word = np.isnan(numbers) & ~are_missing(texts)
        if np.count_nonzero(~np.isnan(numbers)) <= is_word.sum():
            return None
        refuse_cells(is_word, column, place, f"among numbers; correct it, {OTHER_CURES}")
        if is_portable:  # Python's parser rounds correctly, that of pandas does not
            numbers = np.array(
                [float(text) if known else np.nan for text, known in zip(texts, ~np.isnan(numbers))]
            )
    refuse_cells(abs(numbers) > LARGEST, column, place, "which is too large; correct it, or empty the cell")
    return numbers


def refuse_cells(is_wrong: np.ndarray, column: pd.Series, place: Place, why: str) -> None:
    """Refuse the first of some cells (n,) bool, if there is any; `why` follows its text."""
    if is_wrong.any():
        row = int(is_wrong.argmax())
        raise UserError(f"{place(row)}: the column {column.name!r} holds {str(column.iloc[row])!r:.40}, {why}")


def _useless(name: str, trained: np.ndarray, is_chosen: bool) -> str:
    """Return why nothing can be learned from a column's training values, or an empty text."""
    is_text = trained.dtype.kind == "U"
    known = trained if is_text else _known(trained)
    if (known == known[:1]).all():
        return "are constant or empty"
    if is_chosen or not (is_text or name.lower() in ROW_NUMBERS):
        return ""
    different = len(np.unique(known))
    if is_text and are_too_many(different, len(trained)):
        return TOO_MANY_TEXTS
    return "number the rows" if name.lower() in ROW_NUMBERS and different == len(trained) else ""


def are_too_many(different: int, rows: int) -> bool:
    """Return whether a column has too many different texts for them to be categories."""
    return different > min(MOST_CATEGORIES, max(FEW_CATEGORIES, rows / 2))


def _known(numbers: np.ndarray) -> np.ndarray:
    lacks = np.isnan(numbers)
    return numbers[~lacks] if lacks.any() else numbers


def _scaled(numbers: np.ndarray, known: np.ndarray, scale: str, is_portable: bool) -> np.ndarray:
    mean, deviation = mean_and_deviation(known) if is_portable else (known.mean(), known.std())
    shift, unit = (mean, deviation) if scale == "standard" else (0.0, 1.0)
    if scale == "min_max":
        shift, unit = known.min(), np.ptp(known)
    numbers = numbers - shift
    numbers[np.isnan(numbers)] = mean - shift
    numbers /= max(unit, 1 / LARGEST)
    return np.asarray(np.clip(numbers, -LARGEST, LARGEST, out=numbers))


def _first(column: pd.Series) -> Any:
    return next(iter(column.dropna()), None) if column.dtype == object else None


def _is_array(value: Any) -> bool:
    return is_image(value) or isinstance(value, (list, tuple, np.ndarray))


def holds_arrays(column: pd.Series) -> bool:
    """Return whether each cell of a column holds several numbers."""
    return _is_array(_first(column))


def stack(column: pd.Series, place: Place, is_portable: bool = False) -> np.ndarray:
    """Return a column of arrays or images as one array (n, *shape)."""
    arrays: list[np.ndarray] = []
    for row, value in enumerate(column):
        try:
            with np.errstate(over="ignore"):
                array = (
                    pixels_of(value, is_portable)
                    if is_image(value)
                    else np.array(as_nested_lists(value), np.float32)
                )
        except OSError, TypeError, ValueError:
            array = np.array(np.nan)
        if not (array.size and np.isfinite(array).all()) or (arrays and array.shape != arrays[0].shape):
            wanted = f" of shape {arrays[0].shape}, as in the first row" if arrays else ""
            raise UserError(
                f"{place(row)}: the column {column.name!r} must hold an image or finite numbers{wanted}; correct "
                "it, or list the column in params.ignore"
            )
        arrays.append(array)
    return np.stack(arrays)


def pixels_of(image: Any, is_portable: bool) -> np.ndarray:
    """Return an image as (height, width, channels) in [0, 1], without turning or resizing it."""
    if isinstance(image, ImageInMode):
        return np.asarray(decode_images([image], lambda row: WHERE, None, is_portable)[0])
    if isinstance(image, dict):
        from PIL import Image

        # The table is untrusted: never open a path, nor a format that starts another program.
        image = Image.open(io.BytesIO(image["bytes"]), formats=("PNG", "JPEG", "BMP", "GIF", "WEBP"))
    if is_portable and image.format in LOSSY_FORMATS:
        raise not_portable(f"{image.format} images, whose decoders differ,", "convert them to PNG or to arrays")
    image = image.convert("L" if image.mode in ("1", "L", "LA") else "RGB")
    return np.atleast_3d(np.asarray(image, dtype=np.float32) / np.float32(PIXEL_MAX))
