"""What PyTorch's data sets and loaders yield, as arrays."""

import math
import sys
from collections.abc import Iterable, Iterator, Mapping
from copy import copy
from itertools import islice
from typing import Any

from simdfl.data.libraries.global_draws import Place, are_same, read_seeded, seeded
from simdfl.data.libraries.samplers import drawable, weights_of
from simdfl.data.libraries.yielded import (
    WHERE,
    Reading,
    as_numpy,
    bounded,
    check_limits,
    in_memory,
    is_of,
    is_pil_image,
    is_tensor,
    size_bytes_of,
    values_in,
)
from simdfl.errors import UserError
from simdfl.notices import INPUT_NOTE, Notice

TOOLS = "torch.utils.data"
LABEL_KEYS = ("label", "labels", "target", "y")
READ_TOGETHER = 256


def is_stream(data: Any) -> bool:
    """Return whether data are an ``IterableDataset``."""
    return is_of(data, TOOLS, "IterableDataset")


def is_map_style(data: Any) -> bool:
    """Return whether data are a ``Dataset`` with a length and items by number."""
    return is_of(data, TOOLS, "Dataset") and hasattr(data, "__len__") and not is_stream(data)


def read_dataset(dataset: Any, place: Place) -> tuple[list[Any], Reading]:
    """Return the items of a ``Dataset``, or of any object that a loader would take for one.

    Raises
    ------
    UserError
        If they are no samples with labels, or beyond the limit.
    """
    is_of_torch = is_of(dataset, TOOLS, "Dataset")

    def copy_of(item: Any) -> Any:
        nonlocal is_of_torch
        is_of_torch = is_of_torch or any(map(is_tensor, values_in(item)))
        if is_of_torch:
            _check_item(item)
        return in_memory(item)

    def read(count: int | None) -> list[Any]:
        items = dataset if is_stream(dataset) else map(dataset.__getitem__, range(len(dataset)))
        return list(bounded(map(copy_of, islice(items, count)), is_stream(dataset)))

    items, notices = read_seeded(read, place)
    if not items:
        raise UserError(f"{WHERE}: the Dataset yields no sample; give one that does")
    has_images = any(map(is_pil_image, values_in(items[0])))
    return items, Reading(notices, are_tensors=is_of_torch and not has_images)


def _check_item(item: Any) -> None:
    has_parts = isinstance(item, (tuple, list))
    if (has_parts and len(item) == 2) or isinstance(item, Mapping):
        return
    got = f"has {len(item)} parts" if has_parts else f"is a single {type(item).__name__}"
    raise UserError(
        f"{WHERE}: an item of the Dataset {got}; let it be (sample, label), as in TensorDataset(x, y)"
    )


def read_loader(loader: Any, place: Place) -> tuple[tuple[Any, Any], Reading, list[float] | None]:
    """Return the samples that a ``DataLoader`` can draw and their labels, as its ``collate_fn`` makes them.

    The last result has the samples' weights, unless it draws all alike.

    Raises
    ------
    UserError
        If its batches are no samples with labels, differ in shape, or are beyond the limit.
    """
    if loader.batch_sampler is None:
        raise UserError(f"{WHERE}: the DataLoader has no batch_size; give it one, or give its dataset")
    with seeded((*place, "sampler")):
        indices = None if is_stream(loader.dataset) else drawable(loader)
        batch_size = _batch_size(loader, indices)
    left_out: dict[str, None] = {}

    def read(count: int | None) -> tuple[Any, Any]:
        return _joined(_batches(loader, indices, batch_size, count), left_out)

    pair, notices = read_seeded(read, place)
    if left_out:
        sentence = f"{WHERE}: the entries {', '.join(left_out):.200} of the DataLoader's batches are left out."
        notices += (Notice(sentence, INPUT_NOTE, WHERE),)
    with seeded((*place, "weights")):
        weights = None if indices is None else weights_of(loader, indices)
    return pair, Reading(notices, are_tensors=True), weights


def collate_samples(loader: Any, indices: list[Any] | None, batch_size: int) -> tuple[Any, Any]:
    """Return the samples at some indices of a loader, or all of its stream, and their labels."""
    return _joined(_batches(loader, indices, batch_size, None), {})


def _batch_size(loader: Any, indices: list[Any] | None) -> int:
    """Return how many samples are collated together: many, unless their values depend on their batch."""
    import numpy as np

    is_plain = indices is not None and not _has_own_iteration(loader)
    if is_plain and loader.collate_fn is sys.modules[TOOLS].default_collate:
        return READ_TOGETHER
    own = loader.batch_size or len(next(iter(loader.batch_sampler), ())) or 1
    if not is_plain:  # a stream may not be read twice
        return int(own)
    try:
        with seeded(()):
            few = _joined(_batches(loader, indices, own, own), {})
        with seeded(()):
            many = _joined(_batches(loader, indices, READ_TOGETHER, READ_TOGETHER), {})
    except Exception:  # the collate_fn may count on its own size; any other mistake shows when all are read
        return int(own)
    is_padded = few[0].shape[1:] != many[0].shape[1:]
    agree = all(np.array_equal(side, more[: len(side)]) for side, more in zip(few, many))
    return READ_TOGETHER if agree or is_padded else int(own)


def _batches(loader: Any, indices: list[Any] | None, size: int, count: int | None) -> Iterator[Any]:
    """Yield the first `count` samples, or all, in batches of a size."""
    torch = sys.modules["torch"]

    def collate(samples: list[Any]) -> Any:
        batch = loader.collate_fn(samples)
        is_new = loader.collate_fn is torch.utils.data.default_collate
        return batch if is_new else in_memory(batch)  # another may fill one buffer again and again

    if _has_own_iteration(loader):
        yield from _own_batches(loader, indices, size, count)
        return
    if indices is None:
        samples = islice(bounded(loader.dataset), count)
        while batch := list(islice(samples, size)):
            yield collate(batch)
        return
    batches = _in_pieces(indices[:count], size)
    # With a generator of its own, the loader takes nothing from the global one.
    yield from torch.utils.data.DataLoader(
        loader.dataset, batch_sampler=batches, collate_fn=collate, generator=torch.Generator()
    )


def _in_pieces(indices: list[Any], size: int) -> list[list[Any]]:
    return [indices[start : start + size] for start in range(0, len(indices), size)]


def _has_own_iteration(loader: Any) -> bool:
    """Return whether a subclass of ``DataLoader`` may change the batches that torch gives it."""
    return type(loader).__iter__ is not sys.modules[TOOLS].DataLoader.__iter__


def _own_batches(loader: Any, indices: list[Any] | None, size: int, count: int | None) -> Iterator[Any]:
    """Yield one epoch, or its beginning, from a copy of a subclass's loader that is given each sample once."""
    settings = {"num_workers": 0, "drop_last": False, "generator": sys.modules["torch"].Generator()}
    epoch = None
    if indices is not None:
        settings["batch_sampler"] = _in_pieces(indices, size)
        epoch = len(settings["batch_sampler"])
    once = copy(loader)
    vars(once).update(settings)  # a loader refuses to have these set
    batches = islice(map(in_memory, once), None if count is None else math.ceil(count / size))
    first = None
    for number, batch in enumerate(bounded(batches)):
        if number == 0:
            first = batch
        elif number == epoch and are_same(batch, first):  # it begins anew, and has no end
            return
        yield batch


def _joined(batches: Iterable[Any], left_out: dict[str, None]) -> tuple[Any, Any]:
    import numpy as np

    xs, ys, size_bytes = [], [], 0
    for batch in batches:
        samples, labels = _pair_in_dict(batch, left_out) if isinstance(batch, Mapping) else _pair_of(batch)
        if isinstance(labels, (list, tuple, Mapping)) and any(
            getattr(one, "ndim", 0) for one in values_in(labels)
        ):
            raise UserError(f"{WHERE}: the DataLoader's labels come in several parts; let each be one tensor")
        x, y = as_numpy(samples), as_numpy(labels)
        if x.shape[:1] != y.shape[:1] or not x.ndim:
            raise UserError(
                f"{WHERE}: a batch of the DataLoader has samples of shape {x.shape} and labels of shape "
                f"{y.shape}; let the first axis of both count the samples"
            )
        xs.append(x)
        ys.append(y)
        size_bytes += size_bytes_of((x, y))
        check_limits(0, size_bytes)
    if not xs:
        raise UserError(f"{WHERE}: the DataLoader yields no sample; give one that does")
    if len({(x.shape[1:], y.shape[1:]) for x, y in zip(xs, ys)}) > 1:
        raise UserError(f"{WHERE}: the DataLoader's batches differ in shape; resize or pad all samples alike")
    return np.concatenate(xs), np.concatenate(ys)


def _pair_in_dict(batch: Mapping[Any, Any], left_out: dict[str, None]) -> tuple[Any, Any]:
    labels = [key for key in batch if str(key).lower() in LABEL_KEYS]
    others = [key for key in batch if key not in labels]
    samples = [key for key in others if getattr(batch[key], "ndim", 0) > 1]
    if len(labels) != 1 or len(samples) != 1:
        raise _other_batch(f"the keys {', '.join(map(str, batch))}")
    left_out.update({repr(key): None for key in others if key not in samples})
    return batch[samples[0]], batch[labels[0]]


def _pair_of(batch: Any) -> tuple[Any, Any]:
    if not isinstance(batch, (list, tuple)):
        raise _other_batch(f"the type {type(batch).__name__}")
    if len(batch) != 2:
        raise _other_batch(f"{len(batch)} parts")
    if not hasattr(batch[0], "ndim"):
        raise _other_batch(f"its samples in a {type(batch[0]).__name__}, and not in one tensor")
    return batch[0], batch[1]


def _other_batch(got: str) -> UserError:
    return UserError(
        f"{WHERE}: a batch of the DataLoader has {got}; let it yield (samples, labels), or a dict of one array "
        "of samples and 'label'"
    )
