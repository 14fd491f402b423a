"""Which values of a scenario name files, and where these are looked for (see :mod:`simdfl.inputs.named_files`).

A name in a scenario or sweep file is looked for beside that file, then in the working folder. A name from the
command line or from Python is looked for in the working folder, then beside the scenario. Training data may also
lie in the data folder.
"""

import re
from collections.abc import Callable
from pathlib import Path as FilePath
from typing import Any, BinaryIO

from simdfl.data.files.data_folders import look_for_data_folder
from simdfl.data.readers import name_of_reader, reader_named
from simdfl.errors import UserError
from simdfl.inputs.named_files import (
    NamedFile,
    data_folder,
    files_in,
    in_memory,
    look_for,
    look_for_folder,
    renamed,
)
from simdfl.inputs.open_files import Buffered
from simdfl.plugins.foreign import foreign_name
from simdfl.plugins.references import Reference
from simdfl.plugins.spelling import match
from simdfl.scenario.catalogue import names_at
from simdfl.scenario.fields import Path
from simdfl.scenario.keys import DATASET, PARTITION, PATH_BEGINNINGS
from simdfl.scenario.parsing.locate import Origin, Tree
from simdfl.scenario.resolve.site_files import matching, told_apart
from simdfl.support.trees import value_at

FILE_KEYS = {"peers.table", "learning.initial_weights"}
"""Keys outside ``params`` whose text always names a file."""
FOLDER_KEYS = {"learning.model.params.base", "learning.dataset.params.tokenizer"}
"""Keys whose text is a name on a model hub, or a folder. A folder counts by its content and is never copied."""
NAME_OR_FILE_KEYS = {
    *("topology", "topology.name", "network.latency", "peers.device"),
    *("learning.dataset", "learning.dataset.name", "learning.partition", "learning.partition.name"),
}
"""Keys whose text is a registered name, ``module:Name`` or a file."""
DATA_KEY = re.compile(r"learning\.dataset(\.name|(?P<parameter>\.params\.(test_)?file(\..*)?))?")
"""Keys that take data files, also as a list or a pattern."""
TABLE_KEY = re.compile(r"peers\.(table|device)|learning\.partition(\.name)?")
"""Other keys whose files have the limit of data files."""
GRAPH_KEYS = {"topology.params.graphs": "graph_sequence", "topology.params.matrix": "mixing_matrix"}
"""Parameters that take files of graphs, with the topology that has them."""
FILE_PARAMETER = re.compile(r"(.*_)?(file|path)s?")
"""Parameters that name a file. Others do if their text has an ending and there is such a file."""
NO_INPUT = re.compile(r"(.*_)?(secret|password|credentials?|token|key|log|out|output)(_.*)?")
"""Parameters of a user's own code whose files are written, or must not be published: they stay plain texts."""
ENDINGS = {
    *(".csv", ".tsv", ".txt", ".parquet", ".xlsx", ".json", ".jsonl", ".ndjson", ".npy", ".npz"),
    *(".gz", ".bz2", ".xz", ".zip"),
    *(".edges", ".edgelist", ".adjlist", ".graphml", ".gml", ".gexf", ".dot", ".gv", ".mtx", ".net"),
}
"""With these, a name is meant as a file even if there is none."""


def find_files(tree: Tree) -> None:
    """Put a `NamedFile` in place of every text that names a file, baselines too."""
    _visit(tree, tree.value, (), files_in(tree.value))


def name_readers(tree: Tree) -> None:
    """Write out the sections that are named by their files, as the name that reads these and its parameter."""
    section = value_at(tree.value, DATASET)
    name, params = value_at(section, ("name",)), value_at(section, ("params",))
    first = name[0] if _are_files(name) else name
    if isinstance(first, NamedFile):
        _read_by(section, name_of_reader(first, params if isinstance(params, dict) else {}), "file")
    for path, reader, parameter in ((PARTITION, "indices", "file"), (("topology",), "from_file", "path")):
        if isinstance(value_at(tree.value, (*path, "name")), NamedFile):
            _read_by(value_at(tree.value, path), reader, parameter)
    if _are_files(graphs := tree.value.get("topology")):
        tree.value["topology"] = {"name": "graph_sequence", "params": {"graphs": graphs}}
    peers = tree.value.get("peers")
    if isinstance(value_at(peers, ("device",)), NamedFile) and peers.get("table") is None:
        peers["table"] = peers.pop("device")


def _are_files(value: Any) -> bool:
    return isinstance(value, list) and bool(value) and all(isinstance(file, NamedFile) for file in value)


def _read_by(section: dict[str, Any], reader: str, parameter: str) -> None:
    if isinstance(params := section.get("params", {}), dict):
        section |= {"name": reader, "params": {parameter: section["name"], **params}}


def _visit(tree: Tree, holder: Any, path: Path, known: list[NamedFile]) -> None:
    for key, value in list(holder.items() if isinstance(holder, dict) else enumerate(holder)):
        names_data = isinstance(value, (str, list)) and _names_data(tree, (*path, key))
        if names_data and isinstance(holder, dict):
            value = holder[key] = _expanded(tree, (*path, key), value)
        if isinstance(value, (dict, list)):
            _visit(tree, value, (*path, key), known)
            if names_data and isinstance(value, list) and (apart := told_apart(value)) is not value:
                holder[key] = [renamed(file, known) for file in apart]
                known += holder[key]
        elif isinstance(value, str) and not isinstance(value, Reference):
            file = _file_at(tree, (*path, key), value)
            if file is not None:
                holder[key] = renamed(file, known)
                known.append(holder[key])


def _words(path: Path) -> list[str]:
    """Return the parts of a key, without a baseline's name and places in lists."""
    written = path[2:] if path[0] == "baselines" else path
    return [word for part in written for word in str(part).lower().split(".") if not word.isdecimal()]


def _names_data(tree: Tree, path: Path) -> bool:
    """Return whether a key takes files that simdfl's own readers get; a user's code gets what is written."""
    key = DATA_KEY.fullmatch(".".join(_words(path)))
    if key is None or not key["parameter"]:
        return key is not None
    name = value_at(tree.value, (*DATASET, "name"))
    is_file = isinstance(name, (NamedFile, list)) or FilePath(str(name)).suffix in ENDINGS
    return is_file or reader_named(name) is not None


def _takes_folder(tree: Tree, path: Path) -> bool:
    """Return whether a key can name a folder of images."""
    key = DATA_KEY.fullmatch(".".join(_words(path)))
    if key is None or not key["parameter"]:
        return key is not None
    name = value_at(tree.value, (*DATASET, "name"))
    if reader := reader_named(name):
        return reader.takes_folders
    return not isinstance(name, str) or not _is_name("learning.dataset.name", name)


def _expanded(tree: Tree, path: Path, value: Any) -> Any:
    """Return a value with the names of the files that match in place of each pattern."""
    if isinstance(value, list):
        parts = [_expanded(tree, path, item) for item in value]
        return [name for item, part in zip(value, parts) for name in ([item] if part == item else part)]
    if isinstance(value, NamedFile) and value.path is None:
        value = value.written
    if type(value) is not str or "\0" in value or not {".", "/", "*"} & set(value):
        return value
    try:
        return matching(value, [*_folders(tree, path), data_folder()], _takes_folder(tree, path)) or value
    except UserError as error:
        raise UserError(f"{tree.origin(path).at(path)}: {error}") from error


def _check_size(file: BinaryIO, name: str) -> None:
    from simdfl.data.files.sizes import check_size  # the package imports NumPy

    check_size(file, name)


def _screen_graph(file: BinaryIO, name: str) -> None:
    from topologies.screening import screen_graph

    screen_graph(file, name)


def _screen_latencies(file: BinaryIO, name: str) -> None:
    from simdfl.network.latency_tables import screen_latencies

    screen_latencies(file, name)


def _check_at(tree: Tree, key: str, names_data: bool) -> Callable[[BinaryIO, str], None] | None:
    """Return what refuses a file at a key if it is beyond its limits; those of a user's own code have none."""
    topology = tree.value.get("topology")
    is_from_file = isinstance(topology, dict) and topology.get("name") == "from_file"
    if key in ("topology", "topology.name") or (key == "topology.params.path" and is_from_file):
        return _screen_graph
    if isinstance(topology, dict) and GRAPH_KEYS.get(key) == topology.get("name", ""):
        return _screen_graph
    if key == "network.latency":
        return _screen_latencies
    return _check_size if names_data or TABLE_KEY.fullmatch(key) else None


def _file_at(tree: Tree, path: Path, text: str) -> NamedFile | None:
    """Return the file that a text names, or None if it names none."""
    words, names_data = _words(path), _names_data(tree, path)
    key, ending = ".".join(words), FilePath(text).suffix.lower()
    if isinstance(text, Buffered):
        return in_memory(text, _check_at(tree, key, names_data))
    is_parameter = "params" in words[:-1] and not NO_INPUT.fullmatch(words[-1])
    if key in NAME_OR_FILE_KEYS:
        is_meant = ending in ENDINGS or text.startswith(PATH_BEGINNINGS) or text.endswith("/")
    else:
        is_meant = (
            names_data or key in FILE_KEYS or (is_parameter and FILE_PARAMETER.fullmatch(words[-1]) is not None)
        )
    may_be = (bool(ending) and is_parameter) or _is_whole_graph(key, path)
    if key in NAME_OR_FILE_KEYS:
        may_be = bool(ending) or not _is_name(key, text)
    if not (is_meant or may_be or key in FOLDER_KEYS) or not text.strip() or "\0" in text:
        return None
    folders = _folders(tree, path)
    if key in FOLDER_KEYS and (folder := look_for_folder(text, folders)) is not None:
        return folder
    check = _check_at(tree, key, names_data)
    file = look_for(text, folders, data_folder() if words[0] == "learning" else None, check)
    if file.path is None and _takes_folder(tree, path):
        try:
            file = look_for_data_folder(text, [*folders, data_folder()]) or file
        except UserError as error:
            raise UserError(f"{tree.origin(path).at(path)}: {error}") from error
    return file if is_meant or file.path is not None else None


def _is_whole_graph(key: str, path: Path) -> bool:
    """Return whether a text stands for a graph or matrix, and not for a node or number within one."""
    return key in GRAPH_KEYS and not all(isinstance(part, int) for part in path[-2:])


def _is_name(key: str, text: str) -> bool:
    """Return whether a text is registered at a key or names code, which comes before a file without an ending."""
    names = names_at(key) or names_at(f"{key}.name")
    return ":" in text or match(text, names) is not None or bool(foreign_name(text, names))


def _folders(tree: Tree, path: Path) -> list[FilePath]:
    return list(dict.fromkeys([_folder(tree.origin(path)), FilePath(), _folder(tree.origin(()))]))


def _folder(origin: Origin) -> FilePath:
    """Return the folder of the file in which a value was written; the working folder if it is from none."""
    return FilePath(origin.source.rpartition(":")[0]).parent
