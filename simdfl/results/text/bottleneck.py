"""The sentences that say what limited a run's transfers most, and which exchange would be faster."""

from typing import Any

from simdfl.results.metrics.overhead import MOSTLY
from simdfl.results.storage.tables import RunTables

CAUSES = {
    "access_link": "access links",
    "graph_link": "links of the graph",
    "socket_buffer": "the socket buffer",
    "loss": "packet loss",
    "latency": "latency and slow start",
    "host": "the hosts' handling of messages",
}
TUNING = "network.socket_buffer_mb and network.connections describe a tuned host"


def bottleneck_sentence(tables: RunTables) -> str:
    """Return what the main run's steps waited for, beside computing and blocks; nothing if that is unknown."""
    shares = tables.figures(tables.main).get("transfer_limits")
    if (timeouts := tables.figures(tables.main).get("timeout_share") or 0.0) > MOSTLY:
        return f"Steps waited most for peers that missed contracts.reveal_s ({100 * timeouts:.0f} % of the time)."
    if not shares:
        return ""
    cause = max(CAUSES, key=lambda cause: shares.get(cause, 0.0))
    sentence = f"Transfers were limited most by {CAUSES[cause]} ({100 * shares[cause]:.0f} % of their time)"
    if cause == "socket_buffer":
        return f"{sentence}; {TUNING}."
    if cause == "host":
        return f"{sentence}; network.host describes other software."
    links = tables.rows(tables.main, "links") if cause.endswith("_link") else []
    links = [link for link in links if (link["kind"] == "graph") == (cause == "graph_link")]
    if not links:
        return f"{sentence}."
    worst = max(links, key=lambda link: (link.get("awaited_s") or 0.0, link["limiting_s"]))
    return f"{sentence}, led by {link_name(tables, worst)}."


def exchange_sentence(tables: RunTables) -> str:
    """Return how much time the other exchange would save the main run; nothing unless that is much."""
    figures = tables.figures(tables.main)
    if not (faster := figures.get("faster_exchange")):
        return ""
    share = faster["saves_s"] / figures["step_s"]
    return f"protocol.exchange: {faster['name']} would save about {5 * round(20 * share)} % of a step's time."


def link_name(tables: RunTables, link: dict[str, Any]) -> str:
    """Return what a row of the table ``links`` is called in a sentence."""
    names = {row["peer"]: row["name"] for row in tables.rows(tables.main, "peers")}
    if link["kind"] == "graph":
        return f"the link from {names[link['source']]} to {names[link['target']]}"
    host = max(link["source"], link["target"])
    if host in names:
        return f"the {link['kind']} of peer {names[host]}"
    return f"the {link['kind']} of the {tables.traits(tables.main).host_name}"
