"""Sparse training samples on a device, where a compiled program makes each batch dense."""

from dataclasses import dataclass, field
from typing import Any

import jax
import jax.numpy as jnp
import numpy as np
from jax import Array

from simdfl.data.sparse_rows import SparseRows


@jax.tree_util.register_dataclass
@dataclass(frozen=True)
class DeviceRows:
    """A matrix in compressed sparse rows, which kernels index as they do an array of samples.

    Row i has the `values` from ``starts[i]`` to ``starts[i + 1]`` in those `columns`, at most `longest` of them.
    """

    starts: Array
    columns: Array
    values: Array
    width: int = field(metadata={"static": True})
    longest: int = field(metadata={"static": True})

    def __getitem__(self, indices: Any) -> Array:
        """Return dense rows (…, width). Numbers are only moved, so they have the same bits on every device."""
        rows = jnp.ravel(indices)
        places = self.starts[rows][:, None] + jnp.arange(self.longest, dtype=np.int32)
        columns = jnp.where(places < self.starts[rows + 1][:, None], self.columns[places], self.width)
        dense = jnp.zeros((len(rows), self.width), np.float32)
        dense = dense.at[np.arange(len(rows))[:, None], columns].set(self.values[places], mode="drop")
        return dense.reshape(*indices.shape, self.width)


def for_device(x: np.ndarray | SparseRows) -> Any:
    """Return samples as a pytree that can be put on a device."""
    if not isinstance(x, SparseRows):
        return x
    starts, columns, values = x.matrix.indptr, x.matrix.indices, x.matrix.data
    return DeviceRows(
        starts.astype(np.int32), columns.astype(np.int32), values, x.shape[1], int(np.diff(starts).max())
    )
