"""Which samples the sampler of a PyTorch ``DataLoader`` can draw."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator
from itertools import chain, islice
from typing import Any

from simdfl.data.libraries.yielded import check_limits
from simdfl.limits import DATA_ITEMS

WHOLE_SAMPLERS = ("SequentialSampler", "RandomSampler", "WeightedRandomSampler")
"""Those of PyTorch that draw from all samples of their source, or from all that have a weight."""
PATIENCE = 50
"""Draws in a row without a new sample, for each one found, after which a sampler is taken to have no more."""
FEWEST_DRAWS = 1_000
"""Fewer draws than this tell too little of a sampler."""


def drawable(loader: Any) -> list[Any]:
    """Return the index of each sample that a loader can draw, once, and in the order of its data set."""
    batches = loader.batch_sampler
    sampler: Any = getattr(batches, "sampler", None)
    most = len(loader.dataset) if hasattr(loader.dataset, "__len__") else DATA_ITEMS + 1
    if not _iterates_as(batches, "BatchSampler"):
        return _found(_pieces(batches, most, are_batches=True), most)
    if any(_iterates_as(sampler, name) for name in WHOLE_SAMPLERS):
        return source_indices(sampler, loader.dataset)
    if _iterates_as(sampler, "SubsetRandomSampler"):
        return _found([list(map(_listed, _listed(sampler.indices)))], most)
    return _found(_pieces(sampler, most, are_batches=False), most)


def _iterates_as(sampler: Any, name: str) -> bool:
    """Return whether a sampler is torch's of this name, or a subclass that draws in the same way."""
    return getattr(type(sampler), "__iter__", None) is getattr(sys.modules["torch.utils.data"], name).__iter__


def source_indices(sampler: Any, dataset: Any) -> list[int]:
    """Return the indices that one of the :data:`WHOLE_SAMPLERS` can draw."""
    if hasattr(sampler, "weights") and not hasattr(sampler, "data_source"):
        return list(sampler.weights.nonzero().flatten().tolist())
    return list(range(len(getattr(sampler, "data_source", dataset))))


def _pieces(sampler: Any, length: int, are_batches: bool) -> Iterator[list[Any]]:
    """Yield the draws of epoch after epoch, in pieces, as an epoch may have no end."""
    previous: set[Any] = set()
    while True:
        draws = chain.from_iterable(map(_listed, sampler)) if are_batches else iter(_listed(sampler))
        epoch: set[Any] = set()
        while piece := list(islice(draws, length)):
            keys = piece if type(piece[0]) is int else list(map(_listed, piece))
            epoch.update(keys)
            yield keys
        is_fixed = len(epoch) >= FEWEST_DRAWS and epoch == previous
        if is_fixed or not epoch:
            return
        previous = epoch


def _listed(value: Any) -> Any:
    """Return an array or a tensor in Python's own numbers."""
    return value.tolist() if hasattr(value, "tolist") else value


def _found(pieces: Iterable[list[Any]], most: int) -> list[Any]:
    """Return the different draws, once they are all samples or no new one comes."""
    found: dict[Any, None] = {}
    in_vain = 0
    for piece in pieces:
        known = len(found)
        found.update(dict.fromkeys(piece))
        in_vain = in_vain + len(piece) if len(found) == known else 0
        if len(found) >= most or in_vain >= max(FEWEST_DRAWS, PATIENCE * known):
            break
    check_limits(len(found) if most == DATA_ITEMS + 1 else 0, 0)
    are_numbers = all(isinstance(key, int) for key in found)
    return sorted(found) if are_numbers else list(found)
