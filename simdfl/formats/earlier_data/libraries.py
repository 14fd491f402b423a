"""A user's functions, and data sets and loaders of PyTorch and Hugging Face, as read before ``AS_YIELDED``.

Every part was read under torch's seed 0, and nothing else was seeded. Samples were not known to be tensors.
"""

import sys
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from itertools import chain
from typing import Any

from simdfl.data.libraries.global_draws import Place
from simdfl.data.libraries.hugging_face import frame_of_rows, with_files_read
from simdfl.data.libraries.loaded_samples import Samples, SourceSearch
from simdfl.data.libraries.samplers import WHOLE_SAMPLERS, source_indices
from simdfl.data.libraries.torch_samples import TOOLS, collate_samples, is_map_style, is_stream
from simdfl.data.libraries.yielded import Reading, bounded, in_memory, is_of
from simdfl.formats.earlier_data.stored import KEYS, Params, StoredRun
from simdfl.formats.revisions import IMAGES_AS_STORED
from simdfl.inputs.named_files import data_folder
from simdfl.plugins.binding import bind, parameters_of

COLLATED_TOGETHER = 256
"""Samples of a loader, whatever its batch size. Those of a stream were collated one by one."""


def read_samples(run: StoredRun, found: Any, params: Params) -> tuple[Any, Params]:
    """Return in memory what a function returns or an object yields, and the parameters that are left."""
    if callable(found):
        offered = {"rng": run.rng, "folder": data_folder()}
        given = {key: value for key, value in offered.items() if key in parameters_of(found)}
        found, params = bind(KEYS, found, params, given), {}
    return _EarlierSearch(run=run).read(found, ()), params


@dataclass(frozen=True, kw_only=True)
class _EarlierSearch(SourceSearch):
    """Finds sources as today's search does, and reads them as a stored `run` did."""

    run: StoredRun

    def read_source(self, data: Any, place: Place) -> Any:
        """Return the samples of a loader or a data set, and anything else as it is."""
        if is_of(data, TOOLS, "DataLoader"):
            return _read_loader(data)
        if is_of(data, "datasets", "IterableDataset"):
            rows = list(bounded(data.with_format(None)))
            return with_files_read(sys.modules["datasets"].Dataset.from_list(rows, features=data.features))
        if is_stream(data):
            return _as_samples(data, is_streamed=True)
        if self.run.is_before(IMAGES_AS_STORED):
            return data
        if is_of(data, "datasets", "Dataset"):
            has_transform = data.format["type"] == "custom"
            return frame_of_rows(data, _drawn(data), Reading()) if has_transform else with_files_read(data)
        if is_map_style(data):
            return _as_samples(map(data.__getitem__, range(len(data))), is_streamed=False)
        return data


@contextmanager
def _torch_seeded() -> Iterator[None]:
    with ExitStack() as restoring:
        if torch := sys.modules.get("torch"):
            restoring.callback(torch.set_rng_state, torch.get_rng_state())
            torch.default_generator.manual_seed(0)
        yield


def _drawn(items: Iterable[Any], is_streamed: bool = True) -> list[Any]:
    with _torch_seeded():
        return list(bounded(map(in_memory, items), is_streamed))


def _as_samples(items: Iterable[Any], is_streamed: bool) -> Samples:
    samples = Samples(_drawn(items, is_streamed))
    samples.reading = Reading(are_tensors=False)
    return samples


def _read_loader(loader: Any) -> tuple[Any, Any]:
    """Return the samples of one epoch, each once, and their labels; a subclass's ``__iter__`` was passed over."""
    with _torch_seeded():
        indices = None if is_stream(loader.dataset) else _indices_of_epoch(loader)
    plain = sys.modules[TOOLS].DataLoader(loader.dataset, collate_fn=loader.collate_fn)
    with _torch_seeded():
        return collate_samples(plain, indices, 1 if indices is None else COLLATED_TOGETHER)


def _indices_of_epoch(loader: Any) -> list[int]:
    sampler = getattr(loader.batch_sampler, "sampler", None)
    if type(sampler).__name__ in WHOLE_SAMPLERS:
        return source_indices(sampler, loader.dataset)
    return sorted(set(map(int, sampler or chain.from_iterable(loader.batch_sampler))))
