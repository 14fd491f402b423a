"""From the settings of a run that was stored before ``RIGHT_RESULTS`` to its data set."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from typing import Any

from simdfl.data.dataset import Dataset
from simdfl.data.doubts import guessing
from simdfl.data.libraries.loaded_samples import drop_last_of, holds_tensors
from simdfl.data.loaders.containers import in_usual_form
from simdfl.data.loaders.image_arrays import ImageForm, is_image
from simdfl.data.loaders.tables import is_tables
from simdfl.data.readers import READERS
from simdfl.errors import reading_data
from simdfl.formats.earlier_data import arrays, libraries, tables, texts
from simdfl.formats.earlier_data.stored import KEYS, Params, StoredRun
from simdfl.formats.revisions import (
    AS_IN_SCRIPTS,
    AS_LIBRARIES_DO,
    AS_MEANT,
    AS_YIELDED,
    IMAGES_AS_STORED,
    is_before,
)
from simdfl.learning.datasets import DATASETS, as_sites, for_table, in_image_form, read_samples, split_form
from simdfl.learning.models import builds_torch_module
from simdfl.learning.own_sources import is_own_jax_model
from simdfl.learning.partitioning.peer_data import count_holders, load_named, scales_targets, user_column
from simdfl.plugins.registry import find, is_own
from simdfl.rng import Rng
from simdfl.scenario.sections import Learning

FILE_READERS: dict[str, Callable[[StoredRun, Params], Dataset]] = {
    "table": tables.read_table_files,
    "image_folder": tables.read_image_folders,
    "arrays": arrays.read_array_files,
    "leaf": arrays.read_leaf_files,
    "text": texts.read_text_files,
    "tokens": texts.read_token_files,
}
"""By the name of the data set. The other shipped data sets have always been read in one way."""


@reading_data()
@guessing()
def load_stored_samples(
    revision: str, section: Learning, n_peers: int, rng: Rng, classes: bool, byzantine: Collection[int]
) -> Dataset:
    """Return what :func:`~simdfl.learning.partitioning.peer_data.load_samples` did under a revision."""
    name = section.dataset.name
    params: Mapping[str, Any] = section.dataset.params
    if not is_before(revision, AS_MEANT) and (is_own(name) or name not in ("text", "tokens")):
        return replace(load_named(section, n_peers, rng, classes, byzantine, shape=_in_form), weights=None)
    if not is_own(name) and name not in FILE_READERS:
        return _without_source(load_named(section, n_peers, rng, classes, byzantine))
    run = StoredRun(revision, rng.stream("dataset"), classes)
    found: Any = find("learning.dataset.name", name, DATASETS, ready=object)
    reader = None if is_own(name) else READERS[name]
    form, params = (None, params) if run.is_before(IMAGES_AS_STORED) else split_form(found, params, KEYS)
    user = user_column(section)
    scale_target = scales_targets(section, classes) and not run.is_before(AS_LIBRARIES_DO)
    is_jax = is_own_jax_model(section.model.name)
    if not run.is_before(AS_IN_SCRIPTS):  # until then, no function was called to see what it builds
        is_jax = is_jax and not builds_torch_module(section.model.name, section.model.params)
    is_torch = is_own(section.model.name) and not is_jax
    are_tensors, drop_last = False, frozenset[bool]()
    if reader:
        if reader.has_columns:
            params = for_table(params, user, scale_target and reader.scales_targets)
        dataset = FILE_READERS[name](run, params)
    else:
        if run.is_before(AS_YIELDED):
            data, params = libraries.read_samples(run, found, params)
        else:
            data, params = read_samples(found, params, run.rng, KEYS, classes, is_torch)
            are_tensors, drop_last = holds_tensors(data), drop_last_of(data)
        data = as_sites(in_usual_form(data), params, count_holders(section, n_peers, byzantine))
        if is_tables(data):
            dataset = tables.of_frames(run, data, for_table(params, user, scale_target))
        else:
            dataset = _without_source(data) if isinstance(data, Dataset) else arrays.of_arrays(run, data, params)
    dataset = _in_form(dataset, form, reader, KEYS, is_jax, is_torch, are_tensors)
    if run.is_before(AS_IN_SCRIPTS):
        return replace(dataset, numbering=None)  # classes never got the numbers of their source back
    return replace(dataset, drop_last=drop_last or dataset.drop_last)


def _in_form(dataset: Dataset, form: ImageForm | None, *more: Any) -> Dataset:
    """Return what ``in_image_form`` did while it left the bytes of flattened images as they were."""
    if form is not None and form.divide_by is None and not is_image(dataset.input_shape):
        form = replace(form, divide_by=1)
    return in_image_form(dataset, form, *more)


def _without_source(dataset: Dataset) -> Dataset:
    """Return a shipped data set whose index lists count its training samples as they were shuffled or drawn."""
    return dataset if dataset.shuffled_rows is None else replace(dataset, trained_rows=None, shuffled_rows=None)
