"""One exception, and how a wrong name is answered."""

from collections.abc import Iterable

from simdfl.errors import nearest


class TopologyError(ValueError):
    """An impossible request; the message is one sentence that says what is allowed."""


def unknown(kind: str, name: str, known: Iterable[str]) -> TopologyError:
    """Build the error for an unknown name, with the nearest known one.

    >>> print(unknown("topology", "rnig", ["ring", "star"]))
    unknown topology 'rnig' (did you mean 'ring'?); known: ring, star
    """
    names = sorted(known)
    return TopologyError(f"unknown {kind} {name!r}{nearest(name, names)}; known: {', '.join(names) or 'none'}")


def require(holds: bool, sentence: str) -> None:
    """Raise a :class:`TopologyError` unless `holds`."""
    if not holds:
        raise TopologyError(sentence)


def too_large(name: str, what: str) -> TopologyError:
    """Build the error for a file that holds `what`, and is not read further as it cannot fit the peers."""
    return TopologyError(f"{name} holds {what}; give a graph with one node for each peer (peers.count)")
