"""The :class:`Dataset` type with its Merkle root, and the built-in digits and Gaussian clusters.

A batch is named by a public seed (``sampling``), and the Merkle root of the samples stands in the job manifest,
so that any outsider can recompute any gradient. Which samples a peer trains on is in ``partitioners``, private
shards are in ``partition``, and data poisoning is in ``poison``.
"""

from dataclasses import dataclass, field, replace
from functools import cache, cached_property
from importlib.util import find_spec
from pathlib import Path
from typing import NamedTuple

import numpy as np

from contracts_model.merkle import merkle_root
from simdfl.data.listed_rows import drawn_for_testing
from simdfl.data.sparse_rows import SparseRows
from simdfl.errors import UserError
from simdfl.rng import is_portable
from simdfl.support import host_math
from simdfl.support.canonical_bytes import canonical_float32

DIGITS_PIXEL_MAX = 16.0
IGNORED = -100
"""The label that counts in no loss and no accuracy: torch's default ``ignore_index``."""


class Numbering(NamedTuple):
    """The `numbers` that the classes 0, 1, … had in their source, and the `names` of all, if it lists them."""

    numbers: tuple[int, ...]
    names: tuple[str, ...] = ()


class TargetScale(NamedTuple):
    """Mean and standard deviation of each target: an output stands for ``mean + deviation * output``."""

    mean: tuple[float, ...]
    deviation: tuple[float, ...]


@dataclass(frozen=True, eq=False)
class Dataset:
    """Training and test samples, read-only.

    Parameters
    ----------
    name : str
        What it is called.
    x_train : (n_train, *shape) float32
        Of texts and sparse matrices, this and `x_test` are :class:`~simdfl.data.sparse_rows.SparseRows`.
    y_train : (n_train,) int32
        Labels 0 … n_classes - 1. Of a label for each position, some may be ``IGNORED``.
    x_test : (n_test, *shape) float32
    y_test : (n_test,) int32
    is_text : bool
        Whether a sample is a row of tokens and its label the token that follows (``texts``).
    class_names : tuple of str
        What the labels were called, if they have been numbered.
    users : (n_train,) int array, optional
        The user of each training sample, numbered from 0, if the data come split by user.
    user_names : tuple of str
        What the users are called, by their numbers.
    test_users : (n_test,) int array, optional
        The user of each test sample, if any is known; -1 where it is not one of the `users`.
    trained_rows : (n_rows,) bool array, optional
        Which rows of the source are the training samples, if some were held out or dropped.
    shuffled_rows : (n_train,) int array, optional
        The row of each training sample among these, if the samples were shuffled or drawn.
    target_scale : TargetScale, optional
        By which the targets of a regression have been standardised.
    channels_first : bool
        Whether images have kept the shape (channels, height, width), for a JAX model of the user's that was
        written for it. All other images have their channels last.
    target_shape : tuple of int
        The shape in which a target was given, if it is an image or a sequence; it is held flat, as (n, k).
    numbering : Numbering, optional
        If the classes have other numbers than in their source, or that lists further ones.
    feature_names : tuple of str
        The columns of a table that make up a sample, in their order.
    drop_last : frozenset of bool
        The values of that option among the training loaders from which the samples came.
    batch_sizes : frozenset of int
        Their batch sizes.
    weights : (n_train,) int array, optional
        How often a batch draws each sample, relative to the others, if a loader's sampler says; see ``sampling``.
    """

    name: str
    x_train: np.ndarray
    y_train: np.ndarray
    x_test: np.ndarray
    y_test: np.ndarray
    n_classes: int
    is_text: bool = False
    class_names: tuple[str, ...] = field(default=(), kw_only=True)
    users: np.ndarray | None = field(default=None, kw_only=True)
    user_names: tuple[str, ...] = field(default=(), kw_only=True)
    test_users: np.ndarray | None = field(default=None, kw_only=True)
    trained_rows: np.ndarray | None = field(default=None, kw_only=True)
    shuffled_rows: np.ndarray | None = field(default=None, kw_only=True)
    target_scale: TargetScale | None = field(default=None, kw_only=True)
    channels_first: bool = field(default=False, kw_only=True)
    target_shape: tuple[int, ...] = field(default=(), kw_only=True)
    numbering: Numbering | None = field(default=None, kw_only=True)
    feature_names: tuple[str, ...] = field(default=(), kw_only=True)
    drop_last: frozenset[bool] = field(default=frozenset(), kw_only=True)
    batch_sizes: frozenset[int] = field(default=frozenset(), kw_only=True)
    weights: np.ndarray | None = field(default=None, kw_only=True)

    def __post_init__(self) -> None:
        for array in (self.x_train, self.y_train, self.x_test, self.y_test):
            array.setflags(write=False)

    @property
    def input_shape(self) -> tuple[int, ...]:
        """Return the shape of one sample."""
        return tuple(self.x_train.shape[1:])

    @property
    def image_shape(self) -> tuple[int, int, int]:
        """Return height, width and channels of a sample that has two or three axes."""
        first, second, third = (*self.input_shape, 1)[:3]
        return (second, third, first) if self.channels_first else (first, second, third)

    @property
    def n_train(self) -> int:
        """Return the number of training samples: the population of ``batch_indices``."""
        return len(self.y_train)

    @property
    def source_rows(self) -> np.ndarray:
        """Return the row (n_train,) that each training sample has in the source; index lists name these."""
        if self.shuffled_rows is not None:
            return self.shuffled_rows
        return np.arange(self.n_train) if self.trained_rows is None else np.flatnonzero(self.trained_rows)

    def drawn_from(self, n_rows: int, rows: np.ndarray) -> Dataset:
        """Return the data set, noting that its training samples are the `rows` (n_train,) of a longer source."""
        return replace(self, trained_rows=np.bincount(rows, minlength=n_rows) > 0, shuffled_rows=rows)

    def weights_of(self, population: np.ndarray | None) -> np.ndarray | None:
        """Return the sampling weights (k,) of some training samples, or of all; None if they are drawn alike."""
        return self.weights if self.weights is None or population is None else self.weights[population]

    @property
    def has_classes(self) -> bool:
        """Return whether each sample belongs to one class; a text's next token is none."""
        return self.y_train.dtype.kind == "i" and self.y_train.ndim == 1 and not self.is_text

    def in_own_unit(self, values: np.ndarray) -> np.ndarray:
        """Return targets or a model's outputs, (n,) or (n, k), in the unit in which the targets were given."""
        scale = self.target_scale
        return values if scale is None else values * np.array(scale.deviation) + np.array(scale.mean)

    def merkle_root(self) -> bytes:
        """Return the 32-byte root over all samples, training samples first, so that leaf i is sample i.

        A leaf is the sample's split (``train`` or ``test``), its label in 4 bytes little-endian and its
        canonical float32 bytes. Real-valued targets stand as ``/real`` and their canonical float32 bytes, and so
        do the labels of a sample that has several. A sparse sample has ``/sparse`` after its split, and only the
        entries that are not zero. Sampling weights are a last leaf: ``weights``, and 8 bytes for each.
        """
        return self._merkle_root

    @cached_property
    def _merkle_root(self) -> bytes:
        train = leaves_of(b"train", self.x_train, self.y_train)
        weights = [] if self.weights is None else [b"weights" + self.weights.astype("<u8").tobytes()]
        return merkle_root(train + leaves_of(b"test", self.x_test, self.y_test) + weights)


def leaves_of(split: bytes, x: np.ndarray, y: np.ndarray) -> list[bytes]:
    """Return the Merkle leaves of samples, as :meth:`Dataset.merkle_root` describes them."""
    if isinstance(x, SparseRows):
        return [_leaf(split + b"/sparse", *sample) for sample in zip(x.records(), y.tolist(), strict=True)]
    content, size = canonical_float32(x), 4 * x[0].size if len(x) else 1
    records = (content[at : at + size] for at in range(0, len(content), size))
    return [_leaf(split, record, label) for record, label in zip(records, y.tolist(), strict=True)]


def _leaf(split: bytes, record: bytes, label: int | float | list[float]) -> bytes:
    if isinstance(label, int):
        return split + label.to_bytes(4, "little") + record
    return split + b"/real" + canonical_float32(np.array(label, np.float32, ndmin=1)) + record


def choose(rng: np.random.Generator, n_records: int, count: int | None, where: str) -> np.ndarray:
    """Return the indices of `count` samples drawn without replacement, ascending, or of all.

    Raises
    ------
    UserError
        If there are fewer than `count`; `where` is the key path for the message.
    """
    if count is None:
        return np.arange(n_records)
    if not 1 <= count <= n_records:
        raise UserError(f"{where}: must be 1 to the {n_records} samples that there are, got {count}")
    return np.sort(rng.permutation(n_records)[:count])


def load_digits(rng: np.random.Generator, *, test_fraction: float = 1 / 3) -> Dataset:
    """Return the 1,797 handwritten digits of the UCI repository as images (8, 8, 1) in [0, 1].

    Parameters
    ----------
    rng : np.random.Generator
        Shuffles before the split.
    test_fraction : float
        Part kept for testing, strictly between 0 and 1.

    Raises
    ------
    UserError
        If the fraction leaves no training or no test sample.

    References
    ----------
    Alpaydin and Kaynak, "Optical recognition of handwritten digits", UCI repository, 1998.
    """
    images, labels = _read_digits()
    x = (images / DIGITS_PIXEL_MAX).astype(np.float32).reshape(-1, 8, 8, 1)
    y = labels.astype(np.int32)
    n_test = round(len(y) * test_fraction)
    if not 0 < n_test < len(y):
        raise UserError(f"test_fraction: {test_fraction} leaves an empty split; use a number between 0 and 1")
    order = rng.permutation(len(y))
    test = drawn_for_testing(order, n_test)
    train = order[~np.isin(order, test)]
    return Dataset("digits", x[train], y[train], x[test], y[test], 10).drawn_from(len(y), train)


@cache
def _read_digits() -> tuple[np.ndarray, np.ndarray]:
    """Return images (1797, 64) and labels (1797,) as scikit-learn ships them.

    The file is read directly, as importing scikit-learn takes two seconds; the import is the fallback.
    """
    package = find_spec("sklearn")
    places = package.submodule_search_locations if package is not None else None
    path = Path(places[0], "datasets", "data", "digits.csv.gz") if places else Path()
    if not path.is_file():
        from sklearn.datasets import load_digits as load

        images, labels = load(return_X_y=True)
        return images, labels
    table = np.loadtxt(path, delimiter=",")
    return table[:, :-1], table[:, -1]


def make_synthetic(
    rng: np.random.Generator,
    *,
    n_train: int = 1000,
    n_test: int = 500,
    dim: int = 20,
    n_classes: int = 4,
    separation: float = 3.0,
) -> Dataset:
    """Return Gaussian clusters: unit-variance noise around one centre per class.

    Parameters
    ----------
    n_train, n_test : int
        Samples in each split.
    dim : int
        Length of a sample.
    n_classes : int
        Clusters, at least 2.
    separation : float
        Distance of the centres from the origin, in standard deviations of the noise.

    Raises
    ------
    UserError
        If a size is impossible.
    """
    if min(n_train, n_test, dim) < 1 or n_classes < 2:
        raise UserError(
            "synthetic clusters need n_train, n_test, dim >= 1 and n_classes >= 2, "
            f"got {n_train}, {n_test}, {dim}, {n_classes}"
        )
    centres = rng.standard_normal((n_classes, dim))
    lengths = host_math.norm(centres) if is_portable(rng) else np.linalg.norm(centres, axis=1)
    centres *= separation / lengths[:, None]
    y = rng.integers(0, n_classes, n_train + n_test).astype(np.int32)
    x = (centres[y] + rng.standard_normal((len(y), dim))).astype(np.float32)
    return Dataset("synthetic", x[:n_train], y[:n_train], x[n_train:], y[n_train:], n_classes)
