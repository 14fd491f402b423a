"""Private shards with their Merkle commitments and batch openings, and the IID and Dirichlet splits.

Each peer commits to the Merkle root of its shard before training. Its batches are drawn from the shard by the
public seed, so a validator that is shown the samples of a batch, with their paths, can recompute the gradient;
everybody else learns nothing but the gradient. What a root cannot say is whether the samples are true: labels
that were flipped before the commitment stay flipped.

References
----------
Hsu, Qi, Brown, "Measuring the effects of non-identical data distribution for federated visual classification",
arXiv:1909.06335, section 3 (Dirichlet partition).
"""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property

import numpy as np

from contracts_model.merkle import merkle_paths, merkle_root, verify_path
from simdfl.data.dataset import Dataset, leaves_of
from simdfl.errors import UserError
from simdfl.units import HASH_BYTES

DRAWS = 100


def partition_iid(labels: np.ndarray, n_peers: int, rng: np.random.Generator) -> list[np.ndarray]:
    """Give each peer an equal, random share of the samples.

    Raises
    ------
    UserError
        If there are fewer samples than peers.
    """
    if len(labels) < n_peers:
        raise UserError(
            f"learning.partition: {len(labels)} samples are too few for {n_peers} peers; use fewer peers"
        )
    return [np.sort(shard) for shard in np.array_split(rng.permutation(len(labels)), n_peers)]


def partition_dirichlet(
    labels: np.ndarray,
    n_peers: int,
    alpha: float,
    rng: np.random.Generator,
    capped: bool = False,
    fills: bool = False,
) -> list[np.ndarray]:
    """Return the samples of each peer: every class is dealt out in proportions drawn from Dir(alpha, …, alpha).

    Parameters
    ----------
    labels : (n_train,) int array
    n_peers : int
    alpha : float
        Concentration: 100 is nearly IID, 0.1 leaves most peers with one or two classes.
    rng : np.random.Generator
    capped : bool
        Whether a peer gets no further class once it has the mean number of samples.
    fills : bool
        Whether peers that the last draw leaves without a sample get a single one.

    Notes
    -----
    The draw is repeated until every peer has a sample, up to 100 times.
    """
    classes = [np.flatnonzero(labels == label) for label in np.unique(labels)]
    holders = np.empty(len(labels), dtype=np.int64)
    for _ in range(DRAWS):
        sizes = np.zeros(n_peers, dtype=np.int64)
        for members in classes:
            takers = np.flatnonzero(sizes * n_peers < len(labels)) if capped else np.arange(n_peers)
            records = rng.permutation(members)
            shares = np.cumsum(rng.dirichlet(np.full(len(takers), alpha)))[:-1]
            ends = (shares * len(records)).astype(int)
            holders[records] = takers[np.searchsorted(ends, np.arange(len(records)), side="right")]
            sizes += np.bincount(holders[records], minlength=n_peers)
        if sizes.all():
            break
    shards = np.split(np.argsort(holders, kind="stable"), np.cumsum(sizes)[:-1])
    if fills:
        _fill_empty(shards, sizes, rng)
    return shards


def _fill_empty(shards: list[np.ndarray], sizes: np.ndarray, rng: np.random.Generator) -> None:
    """Move a sample of the largest shard into each empty one; where nobody has two, it is a copy."""
    for peer in np.flatnonzero(sizes == 0):
        giver = int(sizes.argmax() if sizes.max() > 1 else rng.choice(np.flatnonzero(sizes)))
        place = rng.integers(sizes[giver])
        shards[peer], sizes[peer] = shards[giver][place : place + 1], 1
        if sizes[giver] > 1:
            shards[giver], sizes[giver] = np.delete(shards[giver], place), sizes[giver] - 1


@dataclass(frozen=True)
class BatchOpening:
    """A disclosed batch: the leaf and the Merkle path of each sample."""

    leaves: tuple[bytes, ...]
    paths: tuple[tuple[bytes, ...], ...]

    @property
    def size_bytes(self) -> int:
        """Size on the wire."""
        return sum(map(len, self.leaves)) + HASH_BYTES * sum(map(len, self.paths))


class Shards:
    """The private samples of all peers.

    Parameters
    ----------
    indices : list of (k_i,) int arrays
        Samples of each peer, an index into the training samples.
    """

    def __init__(self, dataset: Dataset, indices: Sequence[np.ndarray]) -> None:
        self.indices = [np.asarray(shard, dtype=np.int32) for shard in indices]
        self._dataset = dataset

    def __len__(self) -> int:
        return len(self.indices)

    @cached_property
    def _leaves(self) -> list[list[bytes]]:
        x, y = self._dataset.x_train, self._dataset.y_train
        return [leaves_of(b"train", x.take(shard, axis=0), y[shard]) for shard in self.indices]

    @cached_property
    def roots(self) -> list[bytes]:
        """The 32-byte commitments, which also bind the sizes."""
        return [merkle_root(leaves) for leaves in self._leaves]

    def opening_bytes(self, records: int) -> int:
        """Return the maximum size of an opening of `records` samples."""
        longest_path = (max(map(len, self.indices)) - 1).bit_length()
        return records * (self._longest_leaf + HASH_BYTES * longest_path)

    @cached_property
    def _longest_leaf(self) -> int:
        return max(len(leaf) for leaves in self._leaves for leaf in leaves)

    @cached_property
    def _paths(self) -> list[list[tuple[bytes, ...]]]:
        return [merkle_paths(leaves) for leaves in self._leaves]

    def open(self, peer: int, places: np.ndarray) -> BatchOpening:
        """Return the opening of the samples at these positions of a peer's shard."""
        leaves, paths = self._leaves[peer], self._paths[peer]
        return BatchOpening(
            tuple(leaves[int(place)] for place in places), tuple(paths[int(place)] for place in places)
        )

    def is_right(self, peer: int, root: bytes, places: np.ndarray, opening: BatchOpening) -> bool:
        """Return whether an opening proves the samples at these positions of the shard under `root`."""
        if not len(opening.leaves) == len(opening.paths) == len(places):
            return False
        size = len(self.indices[peer])
        return all(
            verify_path(root, leaf, int(place), size, path)
            for leaf, path, place in zip(opening.leaves, opening.paths, places)
        )
