"""A priority queue of numbered items whose times can change: an indexed binary heap in a table.

The heap begins at row 1, and the ``item`` of row 0 is its size. So n items need n + 1 rows.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from simdfl.network.clock import NEVER_NS


@dataclass(slots=True)
class Entry:
    """A row of an agenda."""

    time_ns: int = 0
    rank: int = 0
    """Breaks ties between equal times; the lower comes first."""
    item: int = 0
    place: int = 0
    """The index: the row that holds the item with this row's number, or 0."""


Agenda = Sequence[Entry]


def earliest_ns(agenda: Agenda) -> int:
    """Return the time of the first item, or ``NEVER_NS``."""
    return agenda[1].time_ns if agenda[0].item else NEVER_NS


def schedule(agenda: Agenda, item: int, time_ns: int, rank: int) -> None:
    """Add an item, or move it to another time."""
    place = agenda[item].place
    if not place:
        agenda[0].item += 1
        place = agenda[0].item
    _sift(agenda, place, item, time_ns, rank)


def unschedule(agenda: Agenda, item: int) -> None:
    """Remove an item, if it is there."""
    place = agenda[item].place
    if place:
        last = agenda[agenda[0].item]
        agenda[0].item -= 1
        agenda[item].place = 0
        if last.item != item:
            _sift(agenda, place, last.item, last.time_ns, last.rank)


def _sift(agenda: Agenda, place: int, item: int, time_ns: int, rank: int) -> None:
    """Move a vacant row up or down the heap until the item belongs there, and fill it."""
    size = agenda[0].item
    vacant = agenda[place]
    while True:
        onward = place >> 1
        other = agenda[onward]
        if not onward or other.time_ns < time_ns or (other.time_ns == time_ns and other.rank < rank):
            onward = 2 * place
            if onward > size:
                break
            other = agenda[onward]
            if onward < size:
                right = agenda[onward + 1]
                if right.time_ns < other.time_ns or (right.time_ns == other.time_ns and right.rank < other.rank):
                    onward += 1
                    other = right
            if time_ns < other.time_ns or (time_ns == other.time_ns and rank < other.rank):
                break
        vacant.time_ns = other.time_ns
        vacant.rank = other.rank
        vacant.item = other.item
        agenda[other.item].place = place
        place = onward
        vacant = other
    vacant.time_ns = time_ns
    vacant.rank = rank
    vacant.item = item
    agenda[item].place = place
