"""The files of a pretrained model: in a folder, in Hugging Face's cache, or downloaded into that."""

import hashlib
import json
import os
import re
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import lru_cache
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any

from simdfl.errors import UserError, on_one_line
from simdfl.learning.pretrained.architectures import read_architecture

if TYPE_CHECKING:
    from simdfl.scenario.sections.learning import Learning

CONFIG, TOKENIZER, WEIGHTS = "config.json", "tokenizer.json", "model.safetensors"
INDEX = f"{WEIGHTS}.index.json"
HUB_NAME = re.compile(r"(\w[\w.-]*/)?\w[\w.-]*", re.ASCII)
REVISION = re.compile(r"\w[\w.+@-]*(/\w[\w.+@-]*)*")
"""No part of it begins with a dot, so it names no path outside the cache."""
COMMIT = re.compile(r"[0-9a-f]{40}")
BASES = {"model": ("pretrained", "base"), "dataset": ("tokens", "tokenizer")}
"""By section of ``learning``: the name with which it reads a repository, and the parameter that names that."""
SHARD = re.compile(r"\w[\w.-]*\.safetensors", re.ASCII)


class MissingExtra(UserError):
    """A library of the extra ``pretrained`` is not installed."""


def library(name: str) -> Any:
    """Import a library of the extra ``pretrained``.

    Raises
    ------
    UserError
        If it is not installed.
    """
    try:
        return import_module(name)
    except ModuleNotFoundError as error:
        raise MissingExtra(
            f"this needs the library {name.partition('.')[0]}; run pip install 'simdfl[pretrained]'"
        ) from error


@dataclass(frozen=True)
class Repository:
    """A folder, or else a repository on the Hub.

    Parameters
    ----------
    name : str
        The folder's path, or a name such as ``distilbert/distilgpt2``.
    revision : str, optional
        A commit, tag or branch on the Hub; ``main`` if not given.
    """

    name: str
    revision: str | None = None

    @property
    def is_folder(self) -> bool:
        """Return whether the files lie in a folder of the user's."""
        return os.path.isdir(os.path.expanduser(self.name))

    def find(self, file: str) -> Path | None:
        """Return the path of a file, downloaded first if the cache lacks it; None if there is no such file.

        Raises
        ------
        UserError
            If there is no such folder or repository, or the Hub cannot be reached.
        """
        if self.is_folder:
            path = Path(self.name).expanduser() / file
            return path if path.is_file() else None
        if not HUB_NAME.fullmatch(self.name):
            raise UserError(f"{self.name!r} is neither a folder nor a name such as distilbert/distilgpt2")
        hub, errors = library("huggingface_hub"), library("huggingface_hub.errors")
        try:
            known = hub.try_to_load_from_cache(self.name, file, revision=self.revision)
            if known is not None:  # so a run needs no network once it has its files
                return Path(known) if isinstance(known, str) else None
            return Path(hub.hf_hub_download(self.name, file, revision=self.revision))
        except errors.RemoteEntryNotFoundError:
            return None
        except Exception as error:  # the library passes on the errors of its HTTP client and of Xet
            reason = on_one_line(str(error).strip().partition("\n")[0])[:120] or type(error).__name__
            raise UserError(
                f"{self.name!r} is no folder, and its {file} cannot be downloaded ({reason}); check the "
                "connection, name and revision, log in with 'hf auth login' if the model is gated, or "
                "give a folder"
            ) from error

    def need(self, file: str) -> Path:
        """Return the path of a file that must be there."""
        path = self.find(file)
        if path is None:
            raise UserError(f"{self.name} has no {file}; give a model as transformers' save_pretrained writes it")
        return path

    def weight_files(self) -> list[Path]:
        """Return the safetensors file, or all its shards."""
        if whole := self.find(WEIGHTS):
            return [whole]
        index = self.find(INDEX)
        if index is None:
            raise UserError(
                f"{self.name} has no {WEIGHTS}, and pickled weights are not read as they can run code; "
                "load it with transformers and write it with save_pretrained"
            )
        shards = read_json(index).get("weight_map")
        names = list(shards.values()) if isinstance(shards, dict) else []
        if not names or not all(isinstance(name, str) and SHARD.fullmatch(name) for name in names):
            raise UserError(
                f"{index}: its weight_map must name safetensors files beside it; save the model again"
            )
        return [self.need(name) for name in sorted(set(names))]

    def cached_folder(self) -> Path | None:
        """Return where Hugging Face's cache has the repository of this name; nothing is downloaded."""
        if not (HUB_NAME.fullmatch(self.name) and REVISION.fullmatch(self.revision or "main")):
            return None
        look: Callable[..., object] = library("huggingface_hub").try_to_load_from_cache
        try:
            known = look(self.name, TOKENIZER, revision=self.revision)
        except OSError, ValueError:
            return None
        return Path(known).parent if isinstance(known, str) else None


def commits_of(section: Learning) -> dict[str, str | None]:
    """Return the cached commits that the settings ``learning`` read, by section; None for a folder."""
    commits: dict[str, str | None] = {}
    for key, (name, parameter) in BASES.items():
        if (chosen := getattr(section, key)).name == name:
            base = chosen.params.get(parameter)
            repository = Repository(str(base), chosen.params.get("revision"))
            is_folder = type(base) is not str or repository.is_folder  # a folder that was found is a NamedFile
            cached = None if is_folder else repository.cached_folder()
            commits[key] = None if cached is None else cached.name
    return commits


def download_base(params: Mapping[str, Any]) -> None:
    """Download what is missing of the model with these parameters, once and with a bar, before workers start.

    A mistake is left for the run to report, with its key.
    """
    with suppress(UserError):
        base, revision = params.get("base"), params.get("revision")
        if type(base) is str and isinstance(revision, str | None):  # a folder that was found is a NamedFile
            repository = Repository(base, revision)
            read_architecture(read_json(repository.need(CONFIG)))  # before gigabytes are fetched in vain
            repository.need(TOKENIZER)
            repository.weight_files()


def read_json(path: Path) -> dict[str, Any]:
    """Return the object in a JSON file.

    Raises
    ------
    UserError
        If it holds anything else.
    """
    try:
        found = json.loads(path.read_bytes())
    except (OSError, ValueError, RecursionError) as error:
        raise UserError(f"{path}: cannot be read as JSON ({error}); get the file again") from error
    if not isinstance(found, dict):
        raise UserError(f"{path}: holds no JSON object; get the file again")
    return found


def hashes_of(paths: Iterable[Path]) -> dict[str, str]:
    """Return the SHA-256 of files by their names, hexadecimal."""
    return {path.name: _hash_of(path, path.stat().st_size, path.stat().st_ctime_ns) for path in sorted(paths)}


@lru_cache(maxsize=64)
def _hash_of(path: Path, size: int, changed_ns: int) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()
