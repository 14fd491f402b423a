"""Which samples the sampler of a PyTorch ``DataLoader`` can draw, and how often it draws each."""

import math
import sys
from collections import Counter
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
COUNTED_DRAWS, LEAST_EPOCHS, MOST_EPOCHS = 2_000_000, 10, 100
"""The weights of a user's own sampler are counted in this many draws, within these bounds for each sample."""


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


def weights_of(loader: Any, indices: list[Any]) -> list[float] | None:
    """Return in what proportions a loader draws the samples at its :func:`drawable` indices; None if alike."""
    batches = loader.batch_sampler
    is_plain = _iterates_as(batches, "BatchSampler")
    sampler = batches.sampler if is_plain else batches
    if _iterates_as(sampler, "SequentialSampler") or _iterates_as(sampler, "RandomSampler") or not indices:
        return None
    if _iterates_as(sampler, "WeightedRandomSampler") and sampler.replacement:
        weights = sampler.weights[indices].tolist()
        return weights if len(set(weights)) > 1 else None
    return _counted_weights(chain.from_iterable(_pieces(sampler, len(indices), not is_plain, False)), indices)


def _counted_weights(draws: Iterator[Any], indices: list[Any]) -> list[float] | None:
    """Return how often each index is drawn, unless the counts differ no more than chance explains."""
    n = len(indices)
    counts = Counter(islice(draws, n))
    if len(counts) == n:
        return None
    counts.update(islice(draws, n * min(MOST_EPOCHS, max(LEAST_EPOCHS, COUNTED_DRAWS // n))))
    mean = counts.total() / n
    chi_square = math.fsum((counts[index] - mean) ** 2 for index in indices) / (mean or 1)
    if chi_square < n + 6 * math.sqrt(2 * n):
        return None
    return [max(1.0, counts[index]) for index in indices]


def _iterates_as(sampler: Any, name: str) -> bool:
    """Return whether a sampler is torch's of this name, or a subclass that draws in the same way."""
    return getattr(type(sampler), "__iter__", None) is getattr(sys.modules["torch.utils.data"], name).__iter__


def source_indices(sampler: Any, dataset: Any) -> list[int]:
    """Return the indices that one of the :data:`WHOLE_SAMPLERS` can draw."""
    if hasattr(sampler, "weights") and not hasattr(sampler, "data_source"):
        return list(sampler.weights.nonzero().flatten().tolist())
    return list(range(len(getattr(sampler, "data_source", dataset))))


def _pieces(sampler: Any, length: int, are_batches: bool, ends_if_fixed: bool = True) -> Iterator[list[Any]]:
    """Yield the draws of epoch after epoch, in pieces, as an epoch may have no end."""
    previous: set[Any] = set()
    while True:
        draws = chain.from_iterable(map(_listed, sampler)) if are_batches else iter(_listed(sampler))
        epoch: set[Any] = set()
        while piece := list(islice(draws, length)):
            keys = piece if type(piece[0]) is int else list(map(_listed, piece))
            epoch.update(keys)
            yield keys
        is_fixed = ends_if_fixed and len(epoch) >= FEWEST_DRAWS and epoch == previous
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
