"""Which values of a scenario name files, and where these are looked for (see :mod:`simdfl.inputs.named_files`).

A name in a scenario or sweep file is looked for beside that file, then in the working folder. A name from the
command line or from Python is looked for in the working folder, then beside the scenario. Training data may also
lie in the data folder.
"""

from __future__ import annotations

import re
from pathlib import Path as FilePath
from typing import Any

from simdfl.inputs.named_files import NamedFile, data_folder, files_in, look_for, look_for_folder, renamed
from simdfl.plugins.references import Reference
from simdfl.scenario.fields import Path
from simdfl.scenario.locate import Origin, Tree

FILE_KEYS = {"peers.table", "learning.initial_weights"}
"""Keys outside ``params`` whose text always names a file."""
FOLDER_KEYS = {"learning.model.params.base", "learning.dataset.params.tokenizer"}
"""Keys whose text is a name on a model hub, or a folder. A folder counts by its content and is never copied."""
NAME_OR_FILE_KEYS = {
    *("topology", "topology.name", "network.latency", "peers.device"),
    *("learning.dataset", "learning.dataset.name", "learning.partition", "learning.partition.name"),
    "learning.privacy.partition",
}
"""Keys whose text is a registered name, ``module:Name`` or a file."""
FILE_PARAMETER = re.compile(r"(.*_)?(file|path)s?")
"""Parameters that name a file. Others do if their text has an ending and there is such a file."""
NO_INPUT = re.compile(r"(.*_)?(secret|password|credentials?|token|key|log|out|output)(_.*)?")
"""Parameters of a user's own code whose files are written, or must not be published: they stay plain texts."""
ENDINGS = {
    *(".csv", ".tsv", ".txt", ".parquet", ".xlsx", ".json", ".npy", ".gz", ".bz2", ".xz", ".zip"),
    *(".edges", ".edgelist", ".adjlist", ".graphml", ".gml", ".gexf", ".dot", ".gv", ".mtx", ".net"),
}
"""With these, a name is meant as a file even if there is none."""


def find_files(tree: Tree) -> None:
    """Put a `NamedFile` in place of every text that names a file, baselines too."""
    _visit(tree, tree.value, (), files_in(tree.value))


def _visit(tree: Tree, holder: Any, path: Path, known: list[NamedFile]) -> None:
    for key, value in list(holder.items() if isinstance(holder, dict) else enumerate(holder)):
        if isinstance(value, (dict, list)):
            _visit(tree, value, (*path, key), known)
        elif isinstance(value, str) and not isinstance(value, Reference):
            file = _file_at(tree, (*path, key), value)
            if file is not None:
                holder[key] = renamed(file, known)
                known.append(holder[key])


def _file_at(tree: Tree, path: Path, text: str) -> NamedFile | None:
    """Return the file that a text names, or None if it names none."""
    written = path[2:] if path[0] == "baselines" else path
    words = [word for part in written for word in str(part).lower().split(".") if not word.isdecimal()]
    key, ending = ".".join(words), FilePath(text).suffix.lower()
    is_parameter = "params" in words[:-1] and not NO_INPUT.fullmatch(words[-1])
    if key in NAME_OR_FILE_KEYS:
        is_meant = ending in ENDINGS
    else:
        is_meant = key in FILE_KEYS or (is_parameter and FILE_PARAMETER.fullmatch(words[-1]) is not None)
    may_be = bool(ending) and (is_parameter or key in NAME_OR_FILE_KEYS)
    if not (is_meant or may_be or key in FOLDER_KEYS) or not text.strip() or "\0" in text:
        return None
    folders = list(dict.fromkeys([_folder(tree.origin(path)), FilePath(), _folder(tree.origin(()))]))
    if key in FOLDER_KEYS and (folder := look_for_folder(text, folders)) is not None:
        return folder
    file = look_for(text, folders, data_folder() if words[0] == "learning" else None)
    return file if is_meant or file.path is not None else None


def _folder(origin: Origin) -> FilePath:
    """Return the folder of the file in which a value was written; the working folder if it is from none."""
    return FilePath(origin.source.rpartition(":")[0]).parent
