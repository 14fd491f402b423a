"""A stored run's data, read as its release read them."""

from __future__ import annotations

from collections.abc import Callable

from simdfl.learning.data import Dataset
from simdfl.learning.partitioning.peer_data import load_samples


def data_reader(revision: str) -> Callable[..., Dataset]:
    """Return what stands for :func:`~simdfl.learning.partitioning.peer_data.load_samples` under a revision."""
    return load_samples
