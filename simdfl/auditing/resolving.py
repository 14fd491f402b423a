"""From the names in a run's settings to the files, base and code that the auditor has.

A manifest is untrusted input. Nothing that it names is imported or downloaded, and no path in it is followed.
"""

import hashlib
import json
import os
import sys
from collections.abc import Iterable, Mapping
from pathlib import Path, PurePosixPath
from types import ModuleType
from typing import Any

from simdfl.auditing.codes import Code
from simdfl.auditing.findings import Unusable
from simdfl.auditing.provided import Provided
from simdfl.auditing.reading import read_provenance
from simdfl.data.readers import READERS
from simdfl.errors import on_one_line
from simdfl.inputs.named_files import data_folder, with_copies
from simdfl.learning.modules.making import framework_of
from simdfl.learning.own_sources import Keys, own_names
from simdfl.learning.pretrained.hub import BASES, COMMIT, Repository
from simdfl.scenario.sections.learning import Learning

PLAIN_TEXT = {"dataset": tuple(READERS), "partition": ("column",)}
"""Names whose parameters are prompts and column names: a colon in them names no code."""


def with_provided(
    section: Learning, folder: Path, provided: Provided, hashes: Mapping[str, str] | None
) -> Learning:
    """Return the settings ``learning`` with what the auditor has in place of what they name.

    Parameters
    ----------
    folder : Path
        The run folder, which may hold copies of the files that the settings name.
    hashes : mapping, optional
        What the manifest declares of the code, by module. Without a manifest, files are known by their names.

    Raises
    ------
    Unusable
        If they name something that the auditor has not provided.
    """
    declared = section.model_dump()
    names = list(own_names(declared))
    rest = declared
    for keys, _, _ in names:
        rest = _changed(rest, keys, None)
    for key, plain in PLAIN_TEXT.items():
        if declared[key] is not None and declared[key]["name"] in plain:
            rest = _changed(rest, (key, "params"), None)
    if ":" in json.dumps(rest, separators=(",", " ")):  # in whatever text, also of parameters
        raise Unusable(
            "manifest.json: names code of the run's own that is not bound to a file, which an audit does not "
            "load",
            code=Code.OWN_CODE,
        )
    changes = {keys: _trusted(module, name, provided.code, hashes) for keys, module, name in names}
    for key in ("dataset", "partition"):
        if getattr(section, key) is not None:
            changes[key, "params"] = with_copies(getattr(section, key).params, folder)
    changes["initial_weights",] = with_copies(section.initial_weights, folder)
    for key, (name, parameter) in BASES.items():
        chosen = getattr(section, key)
        if chosen.name == name:
            named, commit = str(chosen.params.get(parameter)), recorded_commits(folder).get(key)
            revisions = [commit, str(chosen.params.get("revision") or "main")]
            changes[key, "params", parameter] = _base(named, filter(None, revisions), provided)
            if commit is not None and provided.base == named:
                changes[key, "params", "revision"] = commit
    for keys, value in changes.items():
        section = _changed(section, keys, value)
    return section


def _changed(holder: Any, keys: Keys, value: Any) -> Any:
    """Return a section or a mapping with another value at a key path."""
    if not keys:
        return value
    if isinstance(holder, dict):
        return holder | {keys[0]: _changed(holder.get(keys[0]), keys[1:], value)}
    return holder.model_copy(update={keys[0]: _changed(getattr(holder, keys[0]), keys[1:], value)})


def recorded_commits(folder: Path) -> dict[str, str | None]:
    """Return the commits on the Hub that a run says it has read, by section; None for a folder.

    They only tell where to look: a manifest binds the files themselves.
    """
    try:
        said = read_provenance(folder).get("commits")
    except Unusable:
        return {}
    pairs = said.items() if isinstance(said, dict) else ()
    return {key: str(commit) if COMMIT.fullmatch(str(commit)) else None for key, commit in pairs}


def _base(name: str, revisions: Iterable[str], provided: Provided) -> str:
    """Return the auditor's base; else the folder of that name in the data folder, or in Hugging Face's cache."""
    if provided.base is not None:
        return provided.base
    last = PurePosixPath(name).name
    if last not in ("", "..") and os.path.isdir(data_folder() / last):
        return str(data_folder() / last)
    cached = next(filter(None, (Repository(name, revision).cached_folder() for revision in revisions)), None)
    if cached is None:
        raise Unusable(
            "the run's pretrained model is not on this machine, and nothing is downloaded unasked; give its "
            "folder or its name on the Hub with --base",
            code=Code.OTHER_BASE,
        )
    return str(cached)


def _trusted(module: str, name: str, place: Path | None, hashes: Mapping[str, str] | None) -> Any:
    """Return what the auditor's file defines under a name; not what it has imported, such as ``os.system``."""
    if hashes is not None and module not in hashes:
        raise Unusable(
            "manifest.json: names code of the run's own without its hash, which an audit does not load; audit "
            "at level 0, or have the run repeated with learning.bind_code: true",
            code=Code.OWN_CODE,
        )
    if place is None:
        raise Unusable(
            "the run names code of its own, which is never loaded from a run folder; read its file, and give "
            "that with --trust-code",
            code=Code.OWN_CODE,
        )
    loaded = _load(module, place, hashes)
    found = vars(loaded).get(name)
    is_module = framework_of(found) is not None and not isinstance(found, type)
    is_imported = callable(found) and getattr(found, "__module__", None) != loaded.__name__ and not is_module
    if found is None or is_imported:
        raise Unusable("the trusted code does not define what the run names", code=Code.OTHER_CODE)
    return found


def _load(module: str, place: Path, hashes: Mapping[str, str] | None) -> ModuleType:
    """Run the very bytes that have the declared hash, as a module whose name the manifest has not chosen."""
    for file in sorted(place.rglob("*.py")) if place.is_dir() else [place]:
        source = file.read_bytes()
        digest = hashlib.sha256(source).hexdigest()
        is_named = file.stem == module.rpartition(".")[2]
        is_wanted = is_named if hashes is None else digest == hashes[module]
        if is_wanted:
            break
    else:
        raise Unusable(
            "the code given with --trust-code is not the run's: no file there has the declared "
            + ("name" if hashes is None else "SHA-256"),
            code=Code.OTHER_CODE,
        )
    name = f"trusted_{digest[:16]}"
    if name not in sys.modules:
        if place.is_dir():
            sys.path.append(str(place))  # for the helpers that it imports
        loaded = sys.modules[name] = ModuleType(name)
        loaded.__file__ = str(file)
        try:
            exec(compile(source, str(file), "exec", dont_inherit=True), vars(loaded))
        except Exception as error:  # whatever the auditor's own file does
            del sys.modules[name]
            reason = on_one_line(f"{type(error).__name__}: {error}")
            raise Unusable(f"the trusted code fails ({reason:.200})", code=Code.CANNOT_SET_UP) from error
    return sys.modules[name]
