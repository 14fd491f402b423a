"""Samples split by user, in the JSON files of the LEAF benchmark.

A file holds ``{"users": [...], "user_data": {user: {"x": [...], "y": [...]}}}``.

References
----------
Caldas et al., "LEAF: a benchmark for federated settings", arXiv:1812.01097.
"""

import json
import math
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np

from simdfl.data.dataset import Dataset
from simdfl.data.files.packing import decode
from simdfl.data.loaders.own_arrays import from_parts
from simdfl.data.named_splits import check_apart, divide_files
from simdfl.data.sites import Files, by_site
from simdfl.data.splitting import WHERE
from simdfl.errors import UserError
from simdfl.inputs.named_files import NamedFile, named_file
from simdfl.notices import notify


def read_json(file: str, where: str, folder: Path) -> tuple[str, Any]:
    """Return the name and the content of a JSON file that a scenario names at the key `where`."""
    found = named_file(file, where, folder)
    try:
        return found.name, json.loads(decode(found.read(), found.name))
    except json.JSONDecodeError as error:
        raise UserError(f"{found.name}:{error.lineno}: is not JSON ({error.msg}); mend the file") from None
    except RecursionError, ValueError:
        raise UserError(f"{found.name}: is nested too deeply, or has too long a number; mend it") from None


def load_leaf(
    rng: np.random.Generator,
    folder: Path,
    classes: bool = True,
    *,
    file: Files,
    test_file: Files | None = None,
    test_fraction: float | None = None,
    shape: list[int] | None = None,
) -> Dataset:
    """Return the samples of LEAF's JSON files; each user's stay together on one peer.

    Parameters
    ----------
    rng : np.random.Generator
        Draws the test samples.
    folder : Path
        The data folder.
    classes : bool
        Whether the targets are classes.
    file, test_file : str, or list or dict of str
        Training and test samples.
    test_fraction : float, optional
        Part that is held out if there is no `test_file`; 0.2 unless given.
    shape : list of int, optional
        Of one sample, such as ``[28, 28, 1]`` for FEMNIST.
    """
    file, test_file = divide_files(file, test_file)
    check_apart(_found(file, "file", folder), _found(test_file or [], "test_file", folder))
    users = read_users(file, "file", folder)
    parts = {f" of user {user!r}": pair for user, pair in users.items()}
    tested = {} if test_file is None else read_users(test_file, "test_file", folder)
    tests = {f"_test of user {user!r}": pair for user, pair in tested.items()}
    dataset = from_parts("leaf", parts, tests, rng, classes, test_fraction, list(users), list(tested))
    return in_shape(dataset, shape)


def in_shape(dataset: Dataset, shape: list[int] | None) -> Dataset:
    """Return a data set whose samples have a shape, if one is given."""
    if shape is None:
        return dataset
    if min(shape, default=0) < 1 or math.prod(shape) != math.prod(dataset.input_shape):
        raise UserError(f"{WHERE}.params.shape: samples of shape {dataset.input_shape} do not fit {shape}")
    return replace(
        dataset, x_train=dataset.x_train.reshape(-1, *shape), x_test=dataset.x_test.reshape(-1, *shape)
    )


def _found(files: Files, key: str, folder: Path) -> list[NamedFile]:
    listed = files if isinstance(files, list) else by_site(files).values()
    return [named_file(file, f"{WHERE}.params.{key}", folder) for file in listed]


def read_users(files: Files, key: str, folder: Path) -> dict[str, tuple[list[Any], list[Any]]]:
    """Return samples and labels by user, in the files' order; a user may stand in several."""
    users: dict[str, tuple[list[Any], list[Any]]] = {}
    for file in _found(files, key, folder):
        name, content = read_json(file, f"{WHERE}.params.{key}", folder)
        data = content.get("user_data") if isinstance(content, dict) else None
        order = content.get("users", list(data)) if isinstance(data, dict) else None
        if not isinstance(data, dict) or not isinstance(order, list):
            raise UserError(
                f"{name}: is no LEAF file, which has 'users' and 'user_data'; give index lists as "
                "learning.partition, and a table as CSV, TSV, JSON Lines or Parquet"
            )
        for user in dict.fromkeys([*map(str, order), *data]):
            for column, more in zip(users.setdefault(user, ([], [])), _read_user(name, user, data.get(user))):
                column += more
    empty = [user for user, (x, _) in users.items() if not x]
    if len(empty) == len(users):
        raise UserError(f"{WHERE}.params.{key}: holds no sample; name a file that does")
    if empty and key == "file":
        notify(f"{WHERE}: {len(empty)} users have no samples and are left out.", "empty_users", WHERE)
    return {user: pair for user, pair in users.items() if pair[0]}


def _read_user(name: str, user: str, records: Any) -> tuple[list[Any], list[Any]]:
    x, y = (records.get(side) if isinstance(records, dict) else None for side in "xy")
    if not isinstance(x, list) or not isinstance(y, list) or len(x) != len(y):
        raise UserError(f"{name}: user {user!r:.40} needs lists 'x' and 'y' of one length; mend the file")
    if x and any(isinstance(value, str) for value in (x[0] if isinstance(x[0], list) else x[:1])):
        raise UserError(f"{name}: the samples of user {user!r:.40} are texts; turn them into lists of numbers")
    return x, y
