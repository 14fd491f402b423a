"""Arrays, in files or from a user's code, as they were read before ``AS_MEANT``.

The columns of tables were paired by position. Before ``AS_IN_SCRIPTS``, -100 was a label like any other.
"""

from collections.abc import Sequence
from typing import Any

import numpy as np

from simdfl.data.dataset import Dataset
from simdfl.data.files.array_names import pair_arrays
from simdfl.data.labels import read_labels
from simdfl.data.loaders.array_files import load_arrays, read_pairs
from simdfl.data.loaders.leaf import in_shape, load_leaf, read_users
from simdfl.data.loaders.own_arrays import (
    check_four_arrays,
    from_pairs,
    from_parts,
    is_pair,
    is_pairs,
    join_pairs,
)
from simdfl.data.named_splits import divide_files, tests_by_site
from simdfl.data.splitting import WHERE, hold_out, split, user_numbers
from simdfl.formats.earlier_data.stored import Params, StoredRun, arguments_of, files_of
from simdfl.formats.revisions import AS_IN_SCRIPTS, NAMED_SPLITS
from simdfl.inputs.named_files import data_folder

NamedPairs = Sequence[tuple[str, Any]]
"""Pairs (x, y), each after the name of its user."""


def read_array_files(run: StoredRun, params: Params) -> Dataset:
    """Return the data set ``arrays``."""
    given = arguments_of(load_arrays, params)
    files = filter(None, (files_of(given, "file"), files_of(given, "test_file")))
    parts, *tests = read_pairs([pair_arrays(some, given["features"], given["label"]) for some in files])
    return _of_sites(run, "arrays", parts, tests[0] if tests else None, given["test_fraction"])


def read_leaf_files(run: StoredRun, params: Params) -> Dataset:
    """Return the data set ``leaf``. Before ``NAMED_SPLITS``, every `file` was trained on."""
    given = arguments_of(load_leaf, params)
    file, test_file = given["file"], given["test_file"]
    if not run.is_before(NAMED_SPLITS):
        file, test_file = divide_files(file, test_file)
    trained = list(read_users(file, "file", data_folder()).items())
    tested = [] if test_file is None else list(read_users(test_file, "test_file", data_folder()).items())
    dataset = _of_pairs(run, "leaf", trained, tested, given["test_fraction"], has_users=True)
    return in_shape(dataset, given["shape"])


def of_arrays(run: StoredRun, data: Any, params: Params) -> Dataset:
    """Return the data set of a user's pairs (x, y), or of the four arrays of training and test samples."""
    if not is_pairs(data):
        check_four_arrays(data, WHERE)
        return _of_pairs(run, "own", [("", data[:2])], [("", data[2:])], None, has_users=False)
    given = arguments_of(from_pairs, params)
    return _of_sites(run, "own", {"": data} if is_pair(data) else data, given["test"], given["test_fraction"])


def _of_sites(run: StoredRun, name: str, parts: Any, test: Any, test_fraction: float | None) -> Dataset:
    sites, held = run.divide(parts, tests_by_site(test))
    trained = [(str(site), pair) for site, pair in sites.items()]
    tested = [(one.owner, one.part) for one in held]
    return _of_pairs(run, name, trained, tested, test_fraction, has_users=len(trained) > 1)


def _of_pairs(
    run: StoredRun, name: str, trained: NamedPairs, tested: NamedPairs, fraction: float | None, has_users: bool
) -> Dataset:
    owners, pairs = zip(*trained, *tested)
    parts = [(f" of part {number}", tuple(map(np.asarray, pair))) for number, pair in enumerate(pairs)]
    names = owners[: len(trained)] if has_users else ()
    if not run.is_before(AS_IN_SCRIPTS):
        sides = dict(parts[: len(trained)]), dict(parts[len(trained) :])
        return from_parts(
            name, *sides, run.rng, run.classes, fraction, names, owners[len(trained) :] if names else ()
        )
    x, y, part = join_pairs(dict(parts), WHERE)
    labels = read_labels(y, f"{WHERE}: y", run.classes, keeps_numbers=True)
    users = user_numbers(owners, names)[part] if has_users else None
    is_test = part >= len(trained) if tested else hold_out(run.rng, labels, users, fraction)
    return split(name, x, labels, is_test, users, None if tested else ~is_test, names)
