"""Samples that are mostly zeros, such as bags of words; only the rows that are asked for become dense."""

import struct
import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Any

import numpy as np

DENSE_BYTES = 2**23
"""Bound on the rows that are dense at once in a pass over many of them."""


def is_sparse(value: Any) -> bool:
    """Return whether a value is a sparse matrix of SciPy, without importing that."""
    module = sys.modules.get("scipy.sparse")
    return module is not None and bool(module.issparse(value))


@dataclass(frozen=True, eq=False)
class SparseRows:
    """Stands for an array (n, d) float32, with those of its methods that simdfl uses on all samples.

    Indexing returns dense rows, so a model, an attack or a user's code gets the batches that the dense array
    would give. :meth:`take` and :meth:`compress` select rows and keep them sparse.

    Parameters
    ----------
    matrix : scipy.sparse.csr_array
        With ascending columns in each row and no stored zero, so that equal rows have equal bytes.
    has_words : bool
        Whether its last columns are a :mod:`~simdfl.data.loaders.bag_of_words`.

    Examples
    --------
    >>> rows = SparseRows.of([[0, 2, 0], [1, 0, 0]])
    >>> rows[[1, 1]].tolist(), rows.take([0], axis=0).shape
    ([[1.0, 0.0, 0.0], [1.0, 0.0, 0.0]], (1, 3))
    """

    matrix: Any
    has_words: bool = False

    ndim = 2
    dtype = np.dtype(np.float32)

    @classmethod
    def of(cls, matrix: Any, has_words: bool = False) -> Any:
        """Return a copy of a matrix in any format. It is typed as any, since it goes where arrays do."""
        from scipy.sparse import csr_array

        rows = csr_array(matrix, copy=True)
        rows.sum_duplicates()
        with np.errstate(over="ignore"):
            rows = rows.astype(np.float32)
        rows.eliminate_zeros()
        return cls(rows, has_words)

    @property
    def shape(self) -> tuple[int, int]:
        """Return the numbers of rows and columns."""
        return int(self.matrix.shape[0]), int(self.matrix.shape[1])

    @property
    def size(self) -> int:
        """Return the number of entries, with the zeros."""
        return self.shape[0] * self.shape[1]

    @property
    def dense_together(self) -> int:
        """Return how many rows fit into :data:`DENSE_BYTES`, at least one."""
        return max(1, DENSE_BYTES // (4 * self.shape[1]))

    def __len__(self) -> int:
        return self.shape[0]

    def __getitem__(self, rows: Any) -> np.ndarray:
        if isinstance(rows, tuple):
            return np.asarray(self.matrix[rows].toarray())
        numbers = np.arange(len(self))[rows]
        return np.asarray(self.matrix[np.ravel(numbers)].toarray()).reshape(*np.shape(numbers), self.shape[1])

    def __array__(self, dtype: Any = None, copy: bool | None = None) -> np.ndarray:
        return np.asarray(self.matrix.toarray(), dtype)

    def __truediv__(self, divisor: float) -> Any:
        divided = self.matrix.copy()
        divided.data /= divisor  # SciPy would multiply by the reciprocal, which rounds otherwise
        return self.of(divided, self.has_words)

    def take(self, rows: Any, axis: int) -> SparseRows:
        """Return rows by their numbers; `axis` is 0."""
        assert axis == 0
        return replace(self, matrix=self.matrix[np.asarray(rows)])

    def compress(self, is_kept: np.ndarray, axis: int) -> SparseRows:
        """Return the rows of a mask (n,); `axis` is 0."""
        return self.take(np.flatnonzero(is_kept), axis)

    def min(self, axis: int | None = None) -> Any:
        """Return the least entry, of all or along an axis."""
        return self.matrix.min() if axis is None else self.matrix.min(axis=axis).toarray().ravel()

    def max(self, axis: int | None = None) -> Any:
        """Return the greatest entry, of all or along an axis."""
        return self.matrix.max() if axis is None else self.matrix.max(axis=axis).toarray().ravel()

    def setflags(self, *, write: bool) -> None:
        """Allow or forbid changing the values."""
        self.matrix.data.setflags(write=write)

    def mapped(self, change: Callable[[np.ndarray], np.ndarray]) -> Any:
        """Return the rows that a function makes of dense ones, which it gets a few at a time."""
        starts = range(0, len(self), self.dense_together)
        changed = [self.of(change(self[at : at + self.dense_together]), self.has_words) for at in starts]
        return concatenated(changed) if changed else self

    def records(self) -> Iterator[bytes]:
        """Yield each row's canonical bytes: the width and its entries' columns as u32, then their values."""
        width = struct.pack("<I", self.shape[1])
        columns, values = self.matrix.indices.astype("<u4"), self.matrix.data.astype("<f4")
        for start, end in pairwise(self.matrix.indptr.tolist()):
            yield width + columns[start:end].tobytes() + values[start:end].tobytes()


def concatenated(parts: Sequence[Any]) -> Any:
    """Return the samples of all parts one after another; they are sparse if any part is."""
    sparse = [part for part in parts if isinstance(part, SparseRows)]
    if not sparse:
        return np.concatenate(parts)
    from scipy.sparse import vstack

    matrices = [(part if isinstance(part, SparseRows) else SparseRows.of(part)).matrix for part in parts]
    return SparseRows(vstack(matrices, format="csr"), sparse[0].has_words)
