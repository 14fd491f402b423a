"""The data set ``arrays``: NumPy's ``.npz`` and ``.npy`` files. Pickles in them are never loaded."""

import io
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from tokenize import TokenError
from typing import IO, Any

import numpy as np
from numpy.lib import format as npy

from simdfl.data.dataset import Dataset
from simdfl.data.files.array_names import Pairing, Stored, holds_arrays, pair_arrays
from simdfl.data.files.packing import DAMAGE
from simdfl.data.files.sizes import UNPACKED_BYTES, too_large
from simdfl.data.labels import listed
from simdfl.data.loaders.own_arrays import of_pairs
from simdfl.data.loaders.pixels import check_values
from simdfl.data.named_splits import check_apart, files_by_site
from simdfl.data.splits import find_splits
from simdfl.data.splitting import WHERE
from simdfl.errors import UserError
from simdfl.inputs.named_files import NamedFile
from simdfl.notices import INPUT_NOTE, notify


def load_arrays(
    rng: np.random.Generator,
    folder: Path,
    classes: bool = True,
    *,
    file: Any,
    test_file: Any = None,
    test_fraction: float | None = None,
    features: str | None = None,
    label: str | None = None,
) -> Dataset:
    """Return the samples in ``.npz`` or ``.npy`` files, whose arrays have names such as x_train and y_train.

    Parameters
    ----------
    rng : np.random.Generator
        Draws the test samples.
    folder : Path
        The data folder.
    classes : bool
        Whether the targets are classes.
    file, test_file : str, or list or dict of str
        Training and test samples. Several ``.npz`` files are one for each peer, unless they are named as splits.
    test_fraction : float, optional
        Part of the samples that is held out if there are no test samples; 0.2 unless given.
    features, label : str, optional
        What the arrays of samples and of labels are called, in place of words such as x, images, y or labels.
    """
    files = _files(file, "file", folder)
    test_files = _files(test_file, "test_file", folder)
    check_apart(list(files.values()), list(test_files.values()))
    pairings = [pair_arrays(some, features, label) for some in (files, test_files) if some]
    if unused := [str(stored) for pairing in pairings for stored in pairing.unused]:
        notify(f"{WHERE}: the arrays {listed(unused)} are left out.", INPUT_NOTE, WHERE)
    parts, *tests = read_pairs(pairings)
    test = tests[0] if tests else None
    dataset = of_pairs(parts, rng, classes, test, test_fraction, "params.test_file")
    _note_sites(pairings[0], test or {})
    return replace(dataset, name="arrays")


def read_pairs(pairings: list[Pairing]) -> list[dict[str, tuple[np.ndarray, np.ndarray]]]:
    """Return the samples and labels of each pairing by their part, unless together they are beyond the limit."""
    n_values = sum(_count_values(x) + _count_values(y) for one in pairings for x, y in one.pairs.values())
    check_values([n_values], f"{WHERE}: the arrays", "give a part of them")
    return [{part: (_read(x), _read(y)) for part, (x, y) in one.pairs.items()} for one in pairings]


def _note_sites(pairing: Pairing, tests: dict[str, Any]) -> None:
    """Say so if one file holds several sites, as these may be splits under unknown names."""
    trained = find_splits(pairing.pairs, tests).trained
    if len({pairing.pairs[part][0].file for part in trained.values()}) < len(trained):
        notify(
            f"{WHERE}: the arrays of {listed(list(trained))} are taken for sites, and all are trained on; "
            "name test samples as in x_test and y_test.",
            "array_sites",
            WHERE,
        )


def _files(given: Any, key: str, folder: Path) -> dict[str, NamedFile]:
    files = files_by_site(given, key, folder)
    for file in files.values():
        if not holds_arrays(file):
            raise UserError(f"{file.name}: is no .npz or .npy file, or is cut short; write it with numpy.savez")
    return files


@contextmanager
def _opened(stored: Stored, whole: IO[bytes]) -> Iterator[IO[bytes]]:
    try:
        if stored.member is None:
            with whole:
                yield whole
        else:
            with whole, zipfile.ZipFile(whole) as archive, archive.open(stored.member) as member:
                yield member
    except (*DAMAGE, KeyError, SyntaxError, TokenError) as error:
        raise UserError(f"{stored}: is damaged or cut short; save it again") from error


def _count_values(stored: Stored) -> int:
    """Return how many values an array's header states, if they can be read safely."""
    with _opened(stored, stored.file.open()) as stream:
        is_first_version = npy.read_magic(stream) == (1, 0)
        shape, _, dtype = (npy.read_array_header_1_0 if is_first_version else npy.read_array_header_2_0)(stream)
    if dtype.hasobject:
        raise UserError(
            f"{stored}: holds pickled objects, which could run code and are never loaded; if you trust the file, "
            "load it in Python, and save arrays of numbers or texts"
        )
    if not shape or dtype.names:
        raise UserError(
            f"{stored}: has shape {shape} and type {dtype}; save plain arrays with a row for each sample"
        )
    n_values = int(np.prod(shape, dtype=object))
    if n_values * dtype.itemsize > UNPACKED_BYTES:
        raise too_large(str(stored))
    return n_values


def _read(stored: Stored) -> np.ndarray:
    with _opened(stored, io.BytesIO(stored.file.read())) as stream:
        return np.asarray(npy.read_array(stream, allow_pickle=False))
