"""One data file for each site: patterns become lists, and files of one name are told apart by their folders."""

import glob
import os
import re
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from simdfl.data.files.data_folders import PACKED
from simdfl.data.files.folder_layout import is_image
from simdfl.data.sites import natural_key
from simdfl.data.split_names import ROLES, words_of
from simdfl.errors import UserError
from simdfl.inputs.named_files import NamedFile, is_file, portable_name

DESCRIPTION = re.compile(r"(^|/)(readme|licen[cs]e)[^/]*$|\.md$", re.IGNORECASE)
"""Files that lie beside the folders of sites, and hold no samples."""


def matching(pattern: str, folders: Sequence[Path], or_folders: bool = False) -> list[str] | None:
    """Return the files that a pattern matches in the first folder that has any; None if it is no pattern.

    With `or_folders`, a pattern that matches folders of images and no data file stands for these folders.

    Raises
    ------
    UserError
        If it matches none.
    """
    spelt = os.path.expanduser(pattern).replace("\\", "/")
    if glob.escape(spelt) == spelt or any(os.path.exists(folder / spelt) for folder in folders):
        return None
    for folder in folders:
        matches = glob.glob(spelt, root_dir=folder, recursive=True)
        names = [name for name in matches if is_file(folder / name)]
        if or_folders and "**" not in spelt and all(DESCRIPTION.search(name) for name in names):
            names = [name.rstrip("/") for name in matches if _holds_images(folder / name)] or names
        if names:
            return sorted(sorted(names), key=natural_key)
    raise UserError(f"no file matches {pattern}; give a pattern relative to the scenario file")


def _holds_images(folder: Path) -> bool:
    return any(is_image(name) for _, _, names in os.walk(folder, followlinks=True) for name in names)


def told_apart(files: list[Any]) -> list[Any]:
    """Return files named with the folders that were left out of their names, if these tell sites or roles."""
    paths = [file.path for file in files if isinstance(file, NamedFile) and file.path is not None]
    if (
        len(files) < 2
        or len(set(paths)) < len(files)
        or any("/" in portable_name(file.written) for file in files)
    ):
        return files
    common = os.path.commonpath(paths)
    names = [portable_name(os.path.relpath(path, common)) for path in paths]
    has_roles = any(word in ROLES for name in names for word in words_of(os.path.dirname(name)))
    if len({path.name for path in paths}) == len(paths) and not has_roles:
        return files
    endings = [PACKED if path.is_dir() and file.found.is_copied else "" for file, path in zip(files, paths)]
    return [NamedFile(replace(file.found, name=name + end)) for file, name, end in zip(files, names, endings)]
