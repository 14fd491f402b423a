"""Data that produce their samples on demand, read once: the data sets and loaders of PyTorch and Hugging Face.

A scenario holds what they yield, so that its digest covers the samples and not the names of their files. This
module finds them among sites and splits; ``torch_samples`` and ``hugging_face`` read them.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence, ValuesView
from dataclasses import dataclass
from typing import Any

from simdfl.data.doubts import refuse_guess
from simdfl.data.libraries.global_draws import FROZEN, Place, seeded
from simdfl.data.libraries.hugging_face import read_stream, read_table, stores_tensors, yields_pil_images
from simdfl.data.libraries.torch_samples import TOOLS, is_map_style, is_stream, read_dataset, read_loader
from simdfl.data.libraries.yielded import READING, WHERE, Reading, as_numpy, is_of, is_tensor
from simdfl.data.split_names import ROLES, TRAIN, words_of
from simdfl.errors import UserError
from simdfl.notices import notify

SPLITS = {2: ("train", "test"), 3: ("train", "validation", "test")}
"""What the loaders in one site's tuple are, by their number."""
MOST_UNLIKE = 1_000
"""The items of a longer list are taken to be all like its first, as records and samples are."""
OF_TORCH = Reading(are_tensors=True)


class Batches(tuple[Any, Any]):
    """The samples and labels of a ``DataLoader``."""

    reading = OF_TORCH
    drops_last = False
    batch_size: int | None = None
    weights: Any = None
    """In what proportions (n,) its sampler draws them, unless it draws all alike."""


class Samples:
    """The items of a ``Dataset`` of PyTorch, with arrays for tensors; a list could be taken for sites."""

    reading = OF_TORCH

    def __init__(self, items: Iterable[Any]) -> None:
        self._items = list(items)

    def __len__(self) -> int:
        """Return the number of samples."""
        return len(self._items)

    def __getitem__(self, index: int) -> Any:
        """Return one sample."""
        return self._items[index]


def read_once(data: Any, keeps_datasets: bool = False, place: Place = ()) -> Any:
    """Return a scenario's value with the samples in place of each loader, stream, transform or image's path.

    A parameter `keeps_datasets` of PyTorch, as a user's own code may need their type. Its `place` gives it
    other draws than the data set has.
    """
    return SourceSearch(keeps_datasets=keeps_datasets).read(data, place)


def read_for_run(data: Any, place: Place, for_torch_module: bool) -> Any:
    """Return what :func:`read_once` does, for a value that is known to be data, and once the model is known."""
    return SourceSearch(is_data=True, for_torch_module=for_torch_module).read(data, place)


def note_loaders(data: Any) -> None:
    """Say what was left out when data were read, and what may differ in another reading."""
    for part in _parts_of(data):
        for notice in reading_of(part).notices:
            if notice != FROZEN:
                notify(notice)


def refuse_lost_draws(data: Any, may_draw_once: bool) -> None:
    """Refuse training samples that their source would draw anew, or weigh in a way that cannot be followed."""
    for part in _trained_parts(data):
        if FROZEN in reading_of(part).notices and not may_draw_once:
            refuse_guess(FROZEN)
        if isinstance(part, Batches) and part.weights is not None and len(part.weights) != len(part[1]):
            refuse_guess(
                f"{WHERE}: the DataLoader yields {len(part[1]):,} samples for the {len(part.weights):,} that its "
                "sampler weighs; let it yield one for each, or remove the sampler"
            )


def training_loaders(data: Any) -> list[Batches]:
    """Return what was read of the loaders among some data that are trained on."""
    return [part for part in _trained_parts(data) if isinstance(part, Batches)]


def drop_last_of(data: Any) -> frozenset[bool]:
    """Return the values of ``drop_last`` that the training loaders among some data have."""
    return frozenset(loader.drops_last for loader in training_loaders(data))


def _trained_parts(data: Any) -> Iterator[Any]:
    """Yield what was read from a library's sources, apart from test and validation data."""
    if _is_read(data):
        yield data
    elif any(map(_is_read, _parts_of(data))):
        if isinstance(data, Mapping):
            data = [part for key, part in data.items() if {*map(ROLES.get, words_of(str(key)))} <= {TRAIN, None}]
        elif isinstance(data, tuple) and len(data) in SPLITS:
            data = data[:1]
        for part in data:
            yield from _trained_parts(part)


def holds_tensors(data: Any) -> bool:
    """Return whether data have samples that torch would hand to a module as they are."""
    return any(
        stores_tensors(part) if is_of(part, "datasets", "Dataset") else reading_of(part).are_tensors
        for part in _parts_of(data)
    )


def holds_pil_images(data: Any) -> bool:
    """Return whether a site or a split is a table of Hugging Face that yields images, and no tensors."""
    return any(is_of(part, "datasets", "Dataset") and yields_pil_images(part) for part in _parts_of(data))


def reading_of(part: Any) -> Reading:
    """Return what a site or a split has kept of its source."""
    if isinstance(part, (Batches, Samples)):
        return part.reading
    if is_of(part, "pandas", "DataFrame"):
        return part.attrs.get(READING) or Reading()
    return Reading(are_tensors=is_tensor(part) and part.ndim > 1)


def _parts_of(data: Any) -> Iterator[Any]:
    if isinstance(data, Batches) or not isinstance(data, (Mapping, list, tuple)) or _is_row(data):
        yield data
        return
    parts = list(data.values()) if isinstance(data, Mapping) else data
    is_long = len(parts) > MOST_UNLIKE and not _is_read(next(_parts_of(parts[0]), None))
    for part in parts[:1] if is_long else parts:
        yield from _parts_of(part)


def _is_row(data: Any) -> bool:
    return isinstance(data, (list, tuple)) and len(data) > 0 and isinstance(data[0], (int, float))


def _is_read(part: Any) -> bool:
    return isinstance(part, (Batches, Samples)) or is_of(part, "pandas", "DataFrame")


@dataclass(frozen=True, kw_only=True)
class SourceSearch:
    """Reads the sources in nested lists and mappings. Unless the value `is_data`, it may be any setting."""

    keeps_datasets: bool = False
    is_data: bool = False
    for_torch_module: bool = False

    def read(self, data: Any, place: Place) -> Any:
        """Return a source's samples, or a container with those of the sources in it."""
        if isinstance(data, (Batches, Samples)):
            return data
        if isinstance(data, (Mapping, list, tuple)) and not _is_source(data):
            return self._read_parts(data, place)
        return self.read_source(data, place)

    def read_source(self, data: Any, place: Place) -> Any:
        """Return the samples of a loader, a data set or an iterator, and anything else as it is."""
        if is_of(data, TOOLS, "DataLoader"):
            pair, reading, weights = read_loader(data, place)
            batches = Batches(pair)
            batches.batch_size = getattr(data.batch_sampler, "batch_size", None)
            if weights is not None:
                batches.weights = as_numpy(weights)
            if getattr(data.batch_sampler, "drop_last", False):  # else it stays out of the scenario's digest
                batches.drops_last = True
            return _with_reading(batches, reading)
        if is_of(data, "datasets", "IterableDataset"):
            return read_stream(data, place)
        if is_of(data, "datasets", "Dataset"):
            return read_table(data, place, self.for_torch_module)
        is_read = is_map_style(data) and not self.keeps_datasets
        if is_read or is_stream(data) or (self.is_data and _is_like_dataset(data)):
            items, reading = read_dataset(data, place)
            return _with_reading(Samples(items), reading)
        if self.is_data and isinstance(data, (Iterator, ValuesView)):
            with seeded(place):
                parts = list(data)
            return self._read_parts(parts, place)
        return data

    def _read_parts(self, data: Any, place: Place) -> Any:
        keys = list(data) if isinstance(data, Mapping) else range(len(data))
        parts = list(data.values()) if isinstance(data, Mapping) else data
        looked_at = parts if self.is_data and len(parts) <= MOST_UNLIKE else parts[:1]
        if _is_row(data) or not any(map(_may_hold_source, looked_at)):
            return data
        if not self.keeps_datasets and (named := _with_inner_names(keys, parts)):
            return self.read(named, place)
        read = []
        for key, part in zip(keys, parts):
            read.append(self.read(part, place if key == "name" else (*place, str(key))))
            if len(parts) > MOST_UNLIKE and len(read) == 1 and read[0] is part and not _is_source(part):
                return data
        if all(new is old for new, old in zip(read, parts)):
            return data
        if isinstance(data, Mapping):
            return dict(zip(keys, read))
        return tuple(read) if isinstance(data, tuple) else read


def _with_reading[Read: (Batches, Samples)](samples: Read, reading: Reading) -> Read:
    if reading != OF_TORCH:  # the usual one stays out of the scenario's digest
        samples.reading = reading
    return samples


def _is_source(data: Any) -> bool:
    kinds = ((TOOLS, "Dataset"), (TOOLS, "DataLoader"), ("datasets", "Dataset"), ("datasets", "IterableDataset"))
    return any(is_of(data, module, name) for module, name in kinds)


def _is_like_dataset(data: Any) -> bool:
    """Return whether an object of a user's own class has a length and items, which is all that a loader asks."""
    is_container = type(data).__module__ in ("builtins", "collections") or isinstance(data, (str, bytes, Mapping))
    is_table = hasattr(data, "ndim") or hasattr(data, "to_pandas")
    return hasattr(data, "__getitem__") and hasattr(data, "__len__") and not is_container and not is_table


def _may_hold_source(part: Any) -> bool:
    """Return False for a sample or a cell, which need not be looked into."""
    has_items = hasattr(part, "__iter__") or hasattr(part, "__getitem__")
    return has_items and not isinstance(part, (str, bytes)) and not hasattr(part, "ndim")


def _with_inner_names(keys: Sequence[Any], parts: Sequence[Any]) -> dict[Any, Any] | None:
    """Return a dict in place of each inner sequence of sources: the sites of a split, or the splits of a site."""
    if "name" in keys:  # a section of a scenario
        return None
    if all(str(key).lower() in ROLES for key in keys) and any(map(_are_sources, parts)):
        return {key: dict(enumerate(part)) if _are_sources(part) else part for key, part in zip(keys, parts)}
    if all(map(_are_sources, parts)):
        return {key: _named_splits(part) for key, part in zip(keys, parts)}
    return None


def _are_sources(part: Any) -> bool:
    return isinstance(part, (tuple, list)) and len(part) > 0 and all(map(_is_source, part))


def _named_splits(sources: Any) -> dict[str, Any]:
    """Return one site's loaders or data sets by their roles; a list could as well hold one for each site."""
    if not isinstance(sources, tuple) or len(sources) not in SPLITS:
        raise UserError(
            f"{WHERE}: has a {type(sources).__name__} of {len(sources)} loaders or data sets for a part; give "
            "each site a tuple (training loader, test loader), or a dict with 'train' and 'test'"
        )
    return dict(zip(SPLITS[len(sources)], sources))
