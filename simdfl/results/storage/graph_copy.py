"""A networkx graph that was given in Python, as a file of the run folder, whose scenario then runs anywhere."""

import hashlib
import json
from pathlib import Path

from simdfl.inputs.named_files import Found, NamedFile, files_in, renamed
from simdfl.plugins.references import Reference
from simdfl.scenario import Scenario
from simdfl.scenario.resolve.peer_count import graph_options

NAME = "topology.json"


def with_graph_as_file(scenario: Scenario) -> Scenario:
    """Return the scenario with a node-link file of the overlay in place of a graph object; any other as it is."""
    section = scenario.topology
    if not isinstance(section.name, Reference):
        return scenario
    import networkx as nx

    from topologies.overlays import as_overlay, names_of

    if not isinstance(section.name.target, nx.Graph):
        return scenario
    overlay = as_overlay(section.name.target, "the graph", **graph_options(section.params))
    links = overlay.graph.get("arcs", overlay)
    node_link = {
        "directed": links.is_directed(),
        "nodes": [{"id": peer, "name": name} for peer, name in enumerate(names_of(overlay, overlay))],
        "edges": [{"source": a, "target": b, **values} for a, b, values in links.edges(data=True)],
    }
    content = json.dumps(node_link).encode()
    found = Found(NAME, NAME, Path(NAME), hashlib.sha256(content).hexdigest(), len(content), content)
    file = renamed(NamedFile(found), files_in(scenario.model_dump()))
    return scenario.with_value("topology.name", "from_file").with_value("topology.params", {"path": file})
