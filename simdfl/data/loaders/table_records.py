"""From tables to a data set: labels, users, the split into training and test rows, and features."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import zip_longest

import numpy as np
import pandas as pd

from simdfl.data.dataset import Dataset, Numbering, TargetScale
from simdfl.data.labels import (
    Labels,
    are_ignored,
    for_one_logit,
    listed,
    natural_key,
    read_labels,
    renumbered,
)
from simdfl.data.loaders.dirty_cells import refuse_dirty_cells
from simdfl.data.loaders.features import (
    Place,
    are_missing,
    as_numbers,
    as_texts,
    holds_arrays,
    make_features,
    refuse_near_misses,
    stack,
    without_masks_and_dates,
)
from simdfl.data.loaders.frames import Roles, Source
from simdfl.data.loaders.pixels import Size
from simdfl.data.loaders.row_numbers import row_counters
from simdfl.data.loaders.spellings import spelt_alike
from simdfl.data.loaders.text_columns import TextColumns, text_columns, with_words
from simdfl.data.splitting import (
    WHERE,
    check_test_labels,
    hold_out,
    note_own_test,
    note_unused,
    split,
    user_numbers,
)
from simdfl.data.tabular import key_of
from simdfl.errors import UserError
from simdfl.notices import notify
from simdfl.rng import is_portable
from simdfl.support.host_math import mean_and_deviation


@dataclass(frozen=True, kw_only=True)
class Cleaning:
    """Which of the steps that clean a table are taken."""

    unifies_spellings: bool = True
    drops_row_counters: bool = True
    drops_ignored_labels: bool = True
    drops_masks_and_dates: bool = True
    checks_test_labels: bool = True
    refuses_dirty_cells: bool = True
    keeps_durations: bool = True
    reads_sentences: bool = True


def make_dataset(
    by_user: Mapping[str, Source],
    tests: Sequence[Source],
    roles: Roles,
    rng: np.random.Generator,
    classes: bool,
    test_fraction: float | None,
    scale: str,
    scale_target: bool | None = None,
    test_names: Sequence[str] = (),
    size: Size = None,
    cleaning: Cleaning = Cleaning(),
) -> Dataset:
    """Return the data set of training tables, by their users' names if there are several, and of test tables.

    A test table belongs to the user whose name it has in `test_names`.
    The other parameters are those of :func:`~simdfl.data.loaders.tables.load_table`.
    """
    trained = list(by_user.values())
    sources, roles = [*trained, *tests], roles.within(trained[0])
    if set(roles.features) & set(roles.label):
        raise UserError(f"{WHERE}.params.features: lists the label {listed(roles.label)}; leave it out")
    features = roles.features_in(trained[0])
    frames = [_columns(source, [*roles.label, *features], roles.user, source in trained) for source in sources]
    texts, unread = text_columns(trained, roles) if cleaning.reads_sentences else TextColumns()
    features = [name for name in features if name not in texts]
    chosen, counters = {*roles.features, *roles.categorical}, []
    if cleaning.unifies_spellings:
        frames = spelt_alike(frames, [source.name for source in sources], [*roles.label, *features])
    if cleaning.drops_row_counters:
        counters = row_counters(frames[: len(trained)], [*features, *texts], chosen)
    _note_further_columns(trained, roles)
    frame = pd.concat(frames, keys=range(len(sources)))
    has_label = _has_label(frame, roles.label, sources, classes and cleaning.drops_ignored_labels)
    frame = frame if has_label.all() else frame[has_label]
    part, place = frame.index.get_level_values(0).to_numpy(), _place(frame, sources)
    is_test = part >= len(trained)
    for given, rows, what in ((trained, ~is_test, "training"), (tests, is_test, "test")):
        if given and not rows.any():
            raise UserError(f"{WHERE}: no {what} row has a label in {listed(roles.label)}; choose another column")

    frame = frame.astype(dict.fromkeys(set(roles.categorical) & set(frame), "category"))
    if cleaning.refuses_dirty_cells:
        refuse_dirty_cells(frame, roles.label, [name for name in features if name not in unread], place)
    if not cleaning.keeps_durations:
        durations = [name for name in frame if frame[name].dtype.kind == "m"]
        frame = frame.assign(**{str(name): frame[name] - frame[name].min() for name in durations})
    is_class_label = roles.label[0] in trained[0].class_columns
    labels = _labels(frame, roles.label, classes, place, is_portable(rng), is_class_label)
    if not is_class_label and roles.label[0] not in roles.categorical:
        refuse_near_misses(roles.label[0], labels.names)
    users, names = part if len(trained) > 1 else None, list(by_user)
    n_rows = sum(len(one.frame) for one in trained)
    if roles.user:  # apart from the test rows, whose missing users would turn long integers into floats
        of_trained = pd.concat([one[roles.user[0]] for one in frames[: len(trained)]])
        users, names = _users(of_trained[has_label[:n_rows]], place)
        if roles.user[0] not in roles.categorical:
            refuse_near_misses(roles.user[0], names)
    if tests and users is not None:
        owners = [_owners(one, name, roles.user, names) for one, name in zip_longest(tests, test_names)]
        users = np.concatenate([users[: np.count_nonzero(~is_test)], np.concatenate(owners)[has_label[n_rows:]]])
    if tests:
        note_own_test(test_fraction)
    else:
        is_test = hold_out(rng, labels, users, test_fraction, has_label)
    columns = (
        without_masks_and_dates(frame[features], chosen) if cleaning.drops_masks_and_dates else frame[features]
    )
    x, used = make_features(
        columns, ~is_test, scale, chosen, place, is_portable(rng), counters, size, bool(texts), unread
    )
    if texts:
        x, used = with_words(x, frame[list(texts)]), (*used, *texts)
    target_scale = None
    if scale_target and classes:
        note_unused("scale_target", ", as the targets are classes")
    elif scale_target:
        labels, target_scale = _standardised(labels, ~is_test, roles.label)
    trained_rows = has_label.copy()
    trained_rows[has_label] = ~is_test
    if cleaning.checks_test_labels:
        check_test_labels(labels, is_test)
    dataset = split("table", x, labels, is_test, users, trained_rows[:n_rows], names)
    return replace(dataset, target_scale=target_scale, feature_names=used)


def _owners(test: Source, name: str | None, user: list[str], names: list[str]) -> np.ndarray:
    """Return whose each row (n,) of a test table is, by its column `user` or else its name; -1 if unknown."""
    if not (user and test.has_column(user[0])):
        return np.full(len(test.frame), names.index(name) if name and name in names else -1)
    texts = as_texts(test.frame[test.column(user[0], "test_file")]).tolist()
    as_integers = user_numbers((text.removesuffix(".0") for text in texts), names)  # they may be floats
    return np.where(np.isin(texts, names), user_numbers(texts, names), as_integers)


def _standardised(labels: Labels, is_train: np.ndarray, names: list[str]) -> tuple[Labels, TargetScale]:
    """Return targets with mean 0 and deviation 1 in the training rows, to the same bits on every machine."""
    y = labels.y.astype(np.float64)
    means, deviations = zip(*map(mean_and_deviation, y.reshape(len(y), -1)[is_train].T))
    scale = TargetScale(means, tuple(deviation or 1.0 for deviation in deviations))
    notify(
        f"{WHERE}: the target {listed(names)} is standardised for training and in the loss; rmse and mae are in "
        "its own unit.",
        "target_standardised",
        WHERE,
    )
    return labels._replace(y=((y - scale.mean) / scale.deviation).astype(np.float32)), scale


def _note_further_columns(trained: Sequence[Source], roles: Roles) -> None:
    """Give a notice for the first site that has columns which the first table lacks."""
    known = set(map(key_of, trained[0].frame.columns))
    for source in () if roles.features else trained[1:]:
        if further := [name for name in source.frame.columns if key_of(name) not in known]:
            notify(
                f"{WHERE}: {listed(further)} of {source.name} is not in {trained[0].name}, and is left out.",
                "extra_columns",
                WHERE,
            )
            return


def _columns(source: Source, needed: list[str], user: list[str], is_trained: bool) -> pd.DataFrame:
    """Return the columns of a table that are used, named as in the first; test rows need no user."""
    names = list(dict.fromkeys([*needed, *(user if is_trained else [])]))
    key = "file" if is_trained else "test_file"
    return source.frame[[source.column(name, key) for name in names]].set_axis(names, axis=1)


def _place(frame: pd.DataFrame, sources: Sequence[Source]) -> Place:
    return lambda row: sources[frame.index[row][0]].place(frame.index[row][1])


def _has_label(
    frame: pd.DataFrame, label: list[str], sources: Sequence[Source], drops_ignored: bool
) -> np.ndarray:
    """Return which rows (n,) bool have a label; a notice tells of the others."""
    lacks = frame[label].isna().any(axis=1).to_numpy().copy()
    for name in label:
        if frame[name].dtype.kind == "O" and frame[name].dtype != "category" and not holds_arrays(frame[name]):
            lacks |= are_missing(as_texts(frame[name]))
        elif drops_ignored and frame[name].dtype.kind in "if":
            lacks |= are_ignored(frame[name].to_numpy(float, na_value=np.nan))
    if lacks.any():
        first = _place(frame, sources)(int(lacks.argmax()))
        notify(
            f"{first} has no label; it is left out, with all such rows ({lacks.sum()} of {len(frame)}).",
            "unlabelled_rows",
            WHERE,
        )
    return np.asarray(~lacks)


def _labels(
    frame: pd.DataFrame, label: list[str], classes: bool, place: Place, portable: bool, is_class_label: bool
) -> Labels:
    what, column = f"{WHERE}: the column {listed(label)}", frame[label[0]]
    if holds_arrays(column):
        return read_labels(stack(column, place, portable), what, classes)
    is_categorical = isinstance(column.dtype, pd.CategoricalDtype)
    if not classes and len(label) == 1 and is_categorical and column.nunique() == 2:
        return for_one_logit(_of_categories(column, what, is_class_label))
    if not classes or len(label) > 1:
        numbers = [as_numbers(frame[name], place, portable) for name in label]
        y = np.stack([as_texts(frame[name]) if one is None else one for name, one in zip(label, numbers)], axis=1)
        return read_labels(y[:, 0] if len(label) == 1 else y, what, classes)
    if is_categorical:
        return _of_categories(column, what, is_class_label)
    if column.dtype == np.float64:
        return read_labels(column.to_numpy(), what, True)
    is_number = column.infer_objects().dtype.kind in "biuf"
    return read_labels(np.array(column.tolist()) if is_number else as_texts(column), what, True)


def _of_categories(column: pd.Series, what: str, is_class_label: bool) -> Labels:
    """Return the classes that occur, in the order of the column's categories."""
    declared, used = column.cat.categories, column.cat.remove_unused_categories().cat
    labels = read_labels(used.codes.to_numpy(), what, True, keeps_numbers=True)
    labels = labels._replace(names=tuple(map(str, used.categories)))
    if is_class_label and len(declared) > labels.n_classes:
        numbers = declared.get_indexer(used.categories).tolist()
        return renumbered(labels, Numbering(tuple(numbers), tuple(map(str, declared))), what)
    if declared.dtype.kind in "iu" and used.categories.tolist() != list(range(labels.n_classes)):
        return renumbered(labels, Numbering(tuple(used.categories.tolist())), what)
    return labels


def _users(column: pd.Series, place: Place) -> tuple[np.ndarray, list[str]]:
    """Return whose each row is (n,), by numbers in the natural order of the values, and these values."""
    texts = as_texts(column)
    lacks = texts == ""
    if lacks.any():
        raise UserError(
            f"{place(int(lacks.argmax()))}: the column {column.name!r} does not say whose row this is; fill it in"
        )
    values, codes = np.unique(texts, return_inverse=True)
    keys = (
        column.groupby(codes).first().tolist() if column.dtype.kind in "iuf" else list(map(natural_key, values))
    )
    order = pd.Series(keys).sort_values(kind="stable").index.to_numpy()
    ending = ".0" if column.dtype.kind == "f" else ""  # pandas keeps integers as floats beside a missing one
    return np.asarray(order.argsort()[codes]), [str(value).removesuffix(ending) for value in values[order]]
