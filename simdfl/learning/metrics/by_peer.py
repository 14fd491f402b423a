"""Each peer's test distribution: the held-out samples of its users, or the test set in its mix of classes.

Both are mixtures of groups of test samples, which are users or classes. So one pass over the test set gives the
accuracy of a model for every peer, and no training sample has to be set aside.
"""

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np

from simdfl.data.dataset import Dataset
from simdfl.learning.metrics.by_class import ratio


@dataclass(frozen=True, eq=False)
class PeerTests:
    """A sparse matrix of what each group of test samples weighs for each peer.

    Parameters
    ----------
    kind : {"own_samples", "class_mix", "test_set"}
    group_of : (n_test,) int array
        The group of each test sample.
    peers, groups, weights : (m,) arrays
        The entries of the matrix; every peer has at least one.
    """

    kind: str
    group_of: np.ndarray
    peers: np.ndarray
    groups: np.ndarray
    weights: np.ndarray

    def accuracies(self, hits: np.ndarray) -> np.ndarray:
        """Return each peer's accuracy from that on each test sample (n_test,); NaN for a peer without any."""
        sizes = self._sums()
        weights = self.weights * (sizes > 0)
        right = weights * self._sums(hits) / np.maximum(sizes, 1)
        return ratio(np.bincount(self.peers, right), np.bincount(self.peers, weights))

    def samples_of(self, peer: int) -> np.ndarray:
        """Return which test samples (n_test,) bool count for a peer."""
        return np.isin(self.group_of, self.groups[self.peers == peer])

    def sizes(self) -> np.ndarray:
        """Return on how many test samples each peer's accuracy rests."""
        return np.bincount(self.peers, self._sums()).astype(np.int64)

    def _sums(self, values: np.ndarray | None = None) -> np.ndarray:
        """Return for each entry the sum of `values` (n_test,) over its group, or the size of that group."""
        return np.bincount(self.group_of, values, minlength=self.groups.max() + 1)[self.groups]


def peer_tests(dataset: Dataset, partition: Sequence[np.ndarray] | None, n_peers: int) -> PeerTests | None:
    """Return the peers' test distributions; None for data with neither users' test samples nor classes."""
    owners = dataset.test_users  # outdated if a program has replaced the test samples
    if partition and dataset.users is not None and owners is not None and len(owners) == len(dataset.y_test):
        peers, users, counts = _holdings(partition, dataset.users)
        owned = np.bincount(dataset.users)
        if (counts == owned[users]).all():  # else the partition has cut across the users
            group_of = np.where(owners < 0, len(owned), owners)
            held_out = np.bincount(group_of, minlength=len(owned))
            return PeerTests("own_samples", group_of, peers, users, held_out[users])
    if not dataset.has_classes:
        return None
    if partition is None:
        everyone, one_group = np.arange(n_peers), np.zeros_like(dataset.y_test)
        return PeerTests("test_set", one_group, everyone, np.zeros_like(everyone), np.ones(n_peers))
    return PeerTests("class_mix", dataset.y_test, *_holdings(partition, dataset.y_train))


def _holdings(partition: Sequence[np.ndarray], group_of: np.ndarray) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Return peer, group and number of training samples, for each group (n_train,) of which a peer has any."""
    width = int(group_of.max()) + 1
    holders = np.repeat(np.arange(len(partition)), list(map(len, partition)))
    pairs, counts = np.unique(holders * width + group_of[np.concatenate(partition)], return_counts=True)
    return pairs // width, pairs % width, counts
