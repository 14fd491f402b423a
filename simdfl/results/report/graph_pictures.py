"""The figures that draw a run's graph: who is left on it, and what its links have carried."""

from functools import lru_cache

import networkx as nx
import numpy as np
import pandas as pd
from matplotlib.axes import Axes
from matplotlib.cm import ScalarMappable
from matplotlib.collections import LineCollection
from matplotlib.colors import Normalize
from matplotlib.lines import Line2D

from simdfl.results.report.drawing import BLUE, RED, Picture, canvas
from simdfl.results.storage.tables import RunTables
from simdfl.results.text.bottleneck import bottleneck_sentence
from simdfl.results.text.run_sentences import routing_sentence
from simdfl.units import format_bytes

MOST_LABELS = 64
MOST_HOSTS = 10_000
SPRING_ROUNDS = 200
LARGE, SMALL = (6.2, 9.0), (3.2, 6.0)
"""Height and width in inches of a graph that carries gradients, and of one that does not."""
WIDEST = 7.0
"""Points of the line that has carried most."""

# (Byzantine, fate) -> name, marker, fill: shape and fill tell what colour tells, for print in grey.
LOOKS = {
    (False, ""): ("honest", "o", "white", BLUE),
    (False, "out"): ("honest, out", "o", "#c6dbef", BLUE),
    (False, "banned"): ("honest, banned", "o", BLUE, "black"),
    (True, ""): ("Byzantine", "s", "white", RED),
    (True, "out"): ("Byzantine, out", "s", "#fdae6b", RED),
    (True, "banned"): ("Byzantine, banned", "s", RED, "black"),
}
FATES = {"banned": "banned", "out": "out", "unseated": "out", "ejected": "out", "left": "out"}
"""What a standing at the end says of a peer; whoever has another one is still there."""


def topology_picture(tables: RunTables) -> Picture | None:
    """Return the overlay with every peer's standing at the end; None where no links were recorded."""
    run = tables.main
    links, peers = tables.of(run, "topology"), tables.of(run, "peers")
    if links.empty:
        return None
    places = _layout(links, len(peers))
    figure, [axes] = canvas(1, *_size(tables))
    _draw_links(axes, links, places)
    _draw_peers(axes, peers, places)
    axes.set_axis_off()
    axes.set_aspect("equal")
    names = axes.get_legend_handles_labels()
    figure.legend(*names, loc="outside right center", fontsize=9, handlelength=2.6, markerscale=0.6)
    counts = ", ".join(
        f"{len(group)} {'Byzantine' if byzantine else 'honest'} {standing}"
        for (byzantine, standing), group in peers.groupby(["byzantine", "standing"])
    )
    return Picture(
        "topology",
        "Topology",
        f"Run {run}, every peer as it stands at the end. Dark lines are short links, light lines long ones; "
        f"a cross marks a banned peer.{routing_sentence(tables)}",
        f"Graph of {len(peers)} peers and {len(links)} links: {counts}.",
        figure,
        links[["peer", "neighbour", "latency_s"]],
    )


def _size(tables: RunTables) -> tuple[float, float]:
    is_direct = tables.settings(tables.main).get("network.routing") not in (None, "overlay")
    return SMALL if is_direct and tables.traits(tables.main).pattern == "all" else LARGE


def _scale(axes: Axes) -> float:
    """Return the factor on the area of a peer's mark, which shrinks with its figure."""
    return float(axes.figure.bbox.height / axes.figure.dpi / LARGE[0])


def _layout(links: pd.DataFrame, count: int) -> np.ndarray:
    """Return places (n, 2): springs that start from a circle, so that equal overlays look equal."""
    return _springs(tuple(zip(links["peer"], links["neighbour"])), count)


@lru_cache(1)  # both figures need it, and a large graph takes long
def _springs(edges: tuple[tuple[int, int], ...], count: int) -> np.ndarray:
    graph: nx.Graph[int] = nx.Graph()
    graph.add_nodes_from(range(count))
    graph.add_edges_from(edges)
    circle = nx.circular_layout(graph)
    places = nx.spring_layout(graph, pos=circle, iterations=SPRING_ROUNDS, seed=0, k=2.2 / np.sqrt(count))
    return np.array([places[peer] for peer in range(count)])


def _draw_links(axes: Axes, links: pd.DataFrame, places: np.ndarray) -> None:
    latency = links["latency_s"].to_numpy(dtype=float)
    reach = max(float(np.ptp(latency)), 1e-9)
    grey = 0.35 + 0.45 * (latency - latency.min()) / reach
    ends = np.stack([places[links["peer"]], places[links["neighbour"]]], axis=1)
    axes.add_collection(
        LineCollection(list(ends), colors=[str(shade) for shade in grey], linewidths=1.0, zorder=1)
    )
    for name, shade, value in (("shortest", "0.35", latency.min()), ("longest", "0.80", latency.max())):
        axes.add_line(Line2D([], [], color=shade, label=f"{name} link, {1e3 * value:.0f} ms"))


def _draw_peers(axes: Axes, peers: pd.DataFrame, places: np.ndarray) -> None:
    size = _scale(axes) * (260.0 if len(peers) <= MOST_LABELS else 30.0)
    fates = peers["standing"].map(FATES).fillna("")
    for look, (name, marker, fill, edge) in LOOKS.items():
        rows = peers[(peers["byzantine"] == look[0]) & (fates == look[1])]
        if rows.empty:
            continue
        x, y = places[rows["peer"]].T
        axes.scatter(x, y, s=size, marker=marker, c=fill, edgecolors=edge, linewidths=1.4, label=name, zorder=2)
        if look[1] == "banned":
            axes.scatter(x, y, s=2.2 * size, marker="x", c="black", linewidths=1.2, zorder=3)
        if len(peers) <= MOST_LABELS:
            dark = look[1] == "banned"
            for peer, (px, py) in zip(rows["peer"], places[rows["peer"]]):
                colour = "white" if dark else "black"
                axes.text(
                    px, py, str(peer), ha="center", va="center", fontsize=8, color=colour, weight="bold", zorder=4
                )


def links_picture(tables: RunTables) -> Picture | None:
    """Return the graph with the bytes and utilisation of its links; None where these are unknown or too many."""
    run = tables.main
    links, count = tables.of(run, "links"), len(tables.of(run, "peers"))
    if links.empty or count > MOST_HOSTS:
        return None
    ends = links[["source", "target"]]
    used = links.assign(peer=ends.min(axis=1), neighbour=ends.max(axis=1), percent=100 * links["utilisation"])
    used = used.groupby(["peer", "neighbour"], as_index=False).agg({"bytes": "sum", "percent": "max"})
    hosts = used[used["peer"] < 0]
    if tables.traits(run).is_star:
        edges = hosts[:count].assign(peer=count)
        places = np.array([*nx.circular_layout(nx.empty_graph(count)).values(), (0.0, 0.0)])
    else:
        edges, places = used[used["peer"] >= 0], _layout(tables.of(run, "topology"), count)
    hosts = hosts[: len(places)]
    highest = pd.concat([hosts, edges])["percent"].max()
    colours = ScalarMappable(Normalize(0.0, highest if highest > 0 else 100.0), "plasma_r")
    colours.set_cmap(colours.get_cmap().with_extremes(bad="0.75"))
    figure, [axes] = canvas(1, *_size(tables))
    _draw_loads(axes, edges, hosts, places, colours, count)
    figure.colorbar(colours, ax=axes, label="utilisation over the run,\nbusier direction, %", shrink=0.7)
    widest = f" The widest carried {format_bytes(edges['bytes'].max())}." if len(edges) else ""
    return Picture(
        "links",
        "Load on the links",
        f"Run {run}. A disc is a host's access link. A line is as wide as its bytes in both directions.{widest} "
        "Grey links have no bandwidth of their own, and direct connections between other peers bypass a graph "
        f"without values. {bottleneck_sentence(tables)}",
        f"Graph of {len(hosts)} access links and {len(edges)} used links, coloured by utilisation.",
        figure,
        links[["kind", "source", "target", "capacity_bps", "bytes", "utilisation", "limiting_s"]],
    )


def _draw_loads(
    axes: Axes, edges: pd.DataFrame, hosts: pd.DataFrame, places: np.ndarray, colours: ScalarMappable, server: int
) -> None:
    is_small = len(hosts) <= MOST_LABELS
    lines = np.stack([places[edges["peer"]], places[edges["neighbour"]]], axis=1)
    widths = 0.3 + (WIDEST if is_small else 1.0) * edges["bytes"] / max(1, edges["bytes"].max())
    on_edges, on_hosts = (colours.to_rgba(rows["percent"].to_numpy(dtype=float)) for rows in (edges, hosts))
    axes.add_collection(LineCollection(list(lines), colors=on_edges, linewidths=list(widths), zorder=1))
    x, y = places[: len(hosts)].T
    size = _scale(axes) * (380 if is_small else 30)
    axes.scatter(x, y, s=size, c=on_hosts, edgecolors="black", linewidths=0.8, zorder=2)
    for host in range(len(hosts)) if is_small else ():
        name, ink = "S" if host == server else str(host), "black" if on_hosts[host, 1] > 0.4 else "white"
        axes.text(x[host], y[host], name, ha="center", va="center", fontsize=8, color=ink, weight="bold")
    axes.set_axis_off()
    axes.set_aspect("equal")
