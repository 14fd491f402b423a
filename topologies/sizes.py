"""The limits of a graph file, which are checked before its links are parsed."""

from topologies.errors import require, too_large

FILE_BYTES = 200_000_000
MOST_LINKS = 2_000_000
QUICK_LINKS = 20_000
"""Up to this many links a file is parsed before its size is compared with the number of peers."""


def check_links(links: int, name: str, most_nodes: int | None = None) -> None:
    """Refuse a file with more links than the limit, or far more than `most_nodes` can have."""
    if links > QUICK_LINKS and most_nodes is not None and links > 2 * most_nodes**2:
        raise too_large(name, f"about {links:_} links, far more than {most_nodes:_} nodes can have")
    require(
        links <= MOST_LINKS,
        f"{name} holds about {links:_} links, and the limit is {MOST_LINKS:_}; use a smaller graph",
    )


def check_nodes(nodes: int, name: str, most_nodes: int | None = None) -> None:
    """Refuse a file that declares far too many nodes, before they are made."""
    if nodes > max(QUICK_LINKS, most_nodes or MOST_LINKS):
        raise too_large(name, f"{nodes:_} nodes, more than {most_nodes or MOST_LINKS:_}")
