"""Corpora as they were read before ``NAMED_SPLITS``, and before the texts of records were extracted."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from simdfl.data.dataset import Dataset
from simdfl.data.files.packing import unpack
from simdfl.data.loaders.text_files import read_texts
from simdfl.data.loaders.texts import load_text, text_dataset
from simdfl.formats.earlier_data.stored import HELD_OUT, Params, StoredRun, arguments_of, files_of, in_utf8
from simdfl.formats.revisions import AS_LIBRARIES_DO, NAMED_SPLITS
from simdfl.inputs.named_files import NamedFile, data_folder
from simdfl.learning.pretrained.tokens import load_tokens


def read_text_files(run: StoredRun, params: Params) -> Dataset:
    """Return the data set ``text``. At first, a file's bytes were its text, whatever its format."""
    given = _with_prose(arguments_of(load_text, params))
    if not run.is_before(NAMED_SPLITS):
        return load_text(run.rng, data_folder(), **given)
    files, sites = _renamed(run, files_of(given, "file"))
    if run.is_before(AS_LIBRARIES_DO):
        texts = {key: file.read() for key, file in files.items()}
    else:
        texts = read_texts(files, given["fields"], data_folder())
    del given["file"], given["fields"]
    return _with_sites(text_dataset("text", texts, run.rng, **given), sites)


def read_token_files(run: StoredRun, params: Params) -> Dataset:
    """Return the data set ``tokens``. At first, records were prose, with their syntax."""
    given = _with_prose(arguments_of(load_tokens, params))
    if given["file"] is None or not run.is_before(NAMED_SPLITS):
        return load_tokens(run.rng, data_folder(), **given)
    given["file"], sites = _renamed(run, files_of(given, "file"))
    if run.is_before(AS_LIBRARIES_DO):
        given.update(file={key: _as_prose(file) for key, file in given["file"].items()}, fields=[])
    return _with_sites(load_tokens(run.rng, data_folder(), **given), sites)


def _with_prose(given: dict[str, Any]) -> dict[str, Any]:
    """Return arguments under which JSON in a ``.txt`` file is prose, as it was before ``RIGHT_RESULTS``."""
    return given if given["file"] is None else given | {"fields": given["fields"] or []}


def _renamed(run: StoredRun, files: Mapping[str, NamedFile]) -> tuple[dict[str, Any], list[str]]:
    """Return the files under keys in which no word but a whole name gives a role, and the trained sites."""
    trained = list(run.divide(files, {})[0])
    has_train = [site.lower() for site in trained] == ["train"]
    kept = {site for site in files if site.lower() in ("train", *HELD_OUT) and (has_train or site not in trained)}
    renamed = {site if site in kept else f"site {number}": files[site] for number, site in enumerate(files)}
    return renamed, trained


def _with_sites(dataset: Dataset, sites: list[str]) -> Dataset:
    return replace(dataset, user_names=tuple(sites)) if dataset.user_names else dataset


def _as_prose(file: NamedFile) -> NamedFile:
    """Return a file as one that today's readers take for plain text."""
    content = in_utf8(unpack(file.read(), file.name), file.name)
    return NamedFile(replace(file.found, name="prose.txt", content=content))
