"""What follows from a user's graph, table of devices or sites' data when a scenario is read: the number of peers.

networkx and NumPy are imported only for a scenario that names one of them.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING, Any

from simdfl.errors import UserError
from simdfl.inputs.named_files import NamedFile, named_file
from simdfl.inputs.readers import reader_named
from simdfl.plugins.references import Reference
from simdfl.plugins.registry import bind_rest, find, is_own, parameters_of, read_parameters
from simdfl.scenario.data_forms import dataset_of_file
from simdfl.scenario.parsing.locate import Tree
from simdfl.scenario.sections import Peers

if TYPE_CHECKING:
    from simdfl.network.device_tables import Device

FEWEST, MOST = 2, 100_000
"""The bounds of ``peers.count``."""
FEWEST_NUMBERED = 4
"""A table of fewer numbered devices is about some of the peers, and does not give their number."""
LINE_BYTES = 1_000
"""Of a table's line at most, while its beginning is looked at."""
AS_SEQUENCE = "for a graph in each step, give a list as in {name: graph_sequence, params: {graphs: […]}}"
LARGE_BYTES = 500_000
"""A graph file of more is compared with the number of peers at once, before anything else is set up."""


def with_own_peers(tree: Tree) -> dict[str, Any]:
    """Return a scenario's data with short forms of files written out, and ``peers.count`` if it follows from one.

    The tree is not changed, since a baseline or the next point of a sweep may have another graph.

    Raises
    ------
    UserError
        If the number is needed and the file cannot be read, or has too few or too many peers.
    """
    value: dict[str, Any] = dict(tree.value)
    topology, peers = value.get("topology"), value.get("peers", {})
    if isinstance(topology, list) and topology and all(isinstance(graph, NamedFile) for graph in topology):
        topology = value["topology"] = {"name": "graph_sequence", "params": {"graphs": topology}}
    if isinstance(topology, list):
        raise UserError(
            f"{tree.origin(('topology',)).at(('topology',))}: got a list; save the links or the matrix as a file "
            f"and name that; {AS_SEQUENCE}"
        )
    topology = {"name": topology} if isinstance(topology, NamedFile) else topology
    if isinstance(topology, dict) and isinstance(topology.get("name"), NamedFile):
        params = topology.get("params", {})
        params = {**params, "path": topology["name"]} if isinstance(params, dict) else params
        topology = value["topology"] = topology | {"name": "from_file", "params": params}
    if isinstance(topology, dict) and isinstance(topology.get("name"), Reference):
        topology = value["topology"] = topology | {"name": _as_graph(tree, topology["name"])}
    if not isinstance(peers, dict):
        return value
    peers = dict(peers)
    if isinstance(peers.get("device"), NamedFile) and peers.get("table") is None:
        peers["table"] = peers.pop("device")
    given = peers.get("count")
    count = _nodes(tree, topology, given) if isinstance(topology, dict) else None
    if given is None and count is None and _is_table(peers.get("table")):
        count = _rows(tree, peers["table"])
    if given is None and count is None and (sites := _sites(value.get("learning"))) >= FEWEST:
        count = min(sites, MOST)
    if given is None and count is not None:
        peers["count"] = count
    return value | {"peers": peers} if peers else value


def _as_graph(tree: Tree, name: Reference) -> Reference:
    """Return a networkx graph in place of a container of links, and a graph or function as it is."""
    import networkx as nx

    from topologies import TopologyError
    from topologies.objects import as_graph

    given = name.target
    if isinstance(given, nx.Graph) or (callable(given) and not isinstance(given, Collection)):
        return name
    try:
        return Reference(as_graph(given, "the graph"))
    except TopologyError as error:
        other = f"; {AS_SEQUENCE}" if isinstance(given, (list, tuple, dict)) else ""
        raise UserError(f"{tree.origin(('topology',)).at(('topology',))}: {error}{other}") from error


def _sites(learning: Any) -> int:
    """Return for how many peers the data come in parts; 0 if they do not, or are partitioned anew."""
    section = dataset_of_file(learning.get("dataset")) if isinstance(learning, dict) else None
    if not isinstance(section, dict) or not isinstance(params := section.get("params", {}), dict):
        return 0
    partition, name = learning.get("partition"), section.get("name")
    is_by_site = partition is None or (isinstance(partition, dict) and partition.get("name") == "users")
    if not is_by_site or params.get("user") is not None:
        return 0
    if reader := reader_named(name):
        return reader.count_sites(params)
    if not isinstance(name, Reference) or callable(name.target):
        return 0
    from simdfl.learning.loaders.containers import count_sites

    # More users than the default number of peers are drawn to these.
    return min(count_sites(name.target, params.get("test") is not None), int(Peers.model_fields["count"].default))


def _nodes(tree: Tree, topology: dict[str, Any], given: Any) -> int | None:
    """Return how many nodes the user's graph has; None if there is none, or if it need not be read yet."""
    name, params = topology.get("name"), topology.get("params", {})
    if not isinstance(name, str) or not isinstance(params, dict):
        return None
    if name in ("graph_sequence", "mixing_matrix") and given is None:
        return _planned_nodes(tree, name, params)
    path = params.get("path")
    is_file = name == "from_file" and isinstance(path, NamedFile)
    is_large = is_file and isinstance(path, NamedFile) and path.found.size_bytes > LARGE_BYTES
    if not (is_file or is_own(name)) or not (given is None or (is_large and type(given) is int)):
        return None
    import networkx as nx

    from topologies import TopologyError
    from topologies.files import from_file, load_overlay
    from topologies.overlays import as_overlay

    where = tree.origin(("topology",)).at(("topology",))
    try:
        if is_file:
            options: Any = bind_rest("topology.params", from_file, params, ("n", "rng"))
            count = len(load_overlay(most_nodes=given or MOST, **options.keywords))
        elif isinstance(graph := _ready(name), nx.Graph):
            count = len(as_overlay(graph, "the graph", **graph_options(params)))
        else:
            return None
    except TopologyError as error:
        raise UserError(f"{where}: {error}") from error
    return _within_bounds(count, f"{where}: {path if is_file else 'the graph'} has {count:_} nodes")


def _planned_nodes(tree: Tree, name: str, params: dict[str, Any]) -> int:
    """Return how many nodes a sequence of graphs or a mixing matrix has."""
    from topologies import TOPOLOGIES, TopologyError
    from topologies.mixing_matrices import read_mixing
    from topologies.sequences import read_sequence

    where = tree.origin(("topology",)).at(("topology",))
    options: Any = bind_rest("topology.params", TOPOLOGIES[name], params, ("n", "rng"))
    read: Any = read_sequence if name == "graph_sequence" else read_mixing
    try:
        count = len(read(**options.keywords))
    except TopologyError as error:
        raise UserError(f"{where}: {error}") from error
    return _within_bounds(count, f"{where}: has {count:_} nodes")


def _ready(name: str) -> Any:
    """Return the object that a name stands for; None if it cannot be imported yet, which the run will tell."""
    try:
        return find("topology.name", name, {}, ready=object)
    except UserError:
        return None


def graph_options(params: Mapping[str, Any]) -> dict[str, Any]:
    """Return those of a topology's parameters that a networkx graph takes, checked."""
    from topologies.files import from_file

    offered = {key: parameters_of(from_file)[key] for key in ("directed", "attributes", "largest_component")}
    return read_parameters("topology.params", offered, {key: params[key] for key in params if key in offered})


def _is_table(value: Any) -> bool:
    return isinstance(value, (Reference, dict)) or (
        isinstance(value, list) and all(isinstance(row, dict) for row in value)
    )


def _rows(tree: Tree, table: Any) -> int | None:
    """Return how many peers a table of devices lists; None if it is about a few numbered ones only."""
    where = tree.origin(("peers", "table")).at(("peers", "table"))
    if isinstance(table, NamedFile) and (least := _peers_at_the_beginning(table)) > MOST:
        return _within_bounds(least, f"{where}: {table.name} lists at least {least:_} peers")
    try:
        name, devices, _ = devices_in(table)
    except UserError as error:
        raise UserError(f"{where}: {str(error).removeprefix('peers.table: ')}") from error
    count = _listed_peers(devices)
    return None if count is None else _within_bounds(count, f"{where}: {name} lists {count:_} peers")


def _peers_at_the_beginning(file: NamedFile) -> int:
    """Return how many peers the first lines of a table list, if it has more lines than a run has peers."""
    from simdfl.tabular.rows import SAMPLE_ROWS, unpacking

    with suppress(OSError, UserError), file.open() as packed, unpacking(packed, file.name) as content:
        lines = list(islice(iter(partial(content.readline, LINE_BYTES), b""), MOST + SAMPLE_ROWS))
        if content.read(1):
            return _listed_peers(devices_in(b"".join(lines))[1]) or 0
    return 0


def _listed_peers(devices: list[Device]) -> int | None:
    labels = sorted(device.label or "" for device in devices)
    count = len(labels)
    is_whole = any(labels == sorted(map(str, range(first, first + count))) for first in (0, 1))
    if all(label.isdecimal() for label in labels) and (count < FEWEST_NUMBERED or not is_whole):
        return None
    return count


def _within_bounds(count: int, what: str) -> int:
    if not FEWEST <= count <= MOST:
        raise UserError(
            f"{what}, and a run has {FEWEST} to {MOST:_} peers; give {'more' if count < FEWEST else 'fewer'}"
        )
    return count


def devices_in(table: Any) -> tuple[str, list[Device], list[str]]:
    """Return the name of what ``peers.table`` holds, its devices, and notes on how they were read.

    Raises
    ------
    UserError
        If it cannot be read.
    """
    from simdfl.network.device_tables import as_table, read_devices

    name = "peers.table"
    if isinstance(table, str) and (isinstance(table, NamedFile) or not isinstance(table, Reference)):
        file = named_file(table, name)
        name, table = file.name, file.read()
    return name, *read_devices(as_table(table.target if isinstance(table, Reference) else table, name))
