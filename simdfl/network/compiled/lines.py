"""Arrival on a downlink in the compiled engine; see :mod:`simdfl.network.event`."""

import numpy as np

from simdfl.network.compiled.code import entry_point, machine_code
from simdfl.network.compiled.kept import release
from simdfl.network.compiled.links import has_room, push, transmission
from simdfl.network.compiled.rows import (
    AGAIN,
    COMPLETE,
    DOWN_GIVEN,
    DOWN_PS,
    DOWN_SHORT,
    NONE,
    RECEIVED,
    SEEN_ROW,
    SIZE,
    SOURCE,
    TARGET,
    TRAFFIC,
    UP_PS,
)


@machine_code
def is_new(s, target, message):  # type: ignore[no-untyped-def]
    """Mark a message as seen by a host; return whether this is its first copy."""
    seen = s.messages[message, SEEN_ROW]
    if seen == NONE:
        return True
    byte, bit = np.int64(s.seen[seen, target >> 3]), 1 << (target & 7)
    s.seen[seen, target >> 3] = byte | bit
    return byte & bit == 0


@machine_code
def arrive(s, time, link, message):  # type: ignore[no-untyped-def]
    """Carry a copy over the downlink; a duplicate takes its time too, and is then forgotten."""
    target, size = np.int64(s.ends[link, TARGET]), s.messages[message, SIZE]
    s.hosts[target, RECEIVED + s.messages[message, TRAFFIC]] += size
    own = transmission(size, s.hosts[target, DOWN_PS])
    end = max(time, s.hosts[target, DOWN_SHORT]) + own
    s.hosts[target, DOWN_SHORT] = end
    s.hosts[target, DOWN_GIVEN] += own
    if is_new(s, target, message):
        last_bit = time + transmission(size, s.hosts[s.ends[link, SOURCE], UP_PS])
        push(s, max(end, last_bit), COMPLETE, link, message)
    else:
        release(s, message, 1)


@entry_point
def end_again(s, time, link, message):  # type: ignore[no-untyped-def]
    """Schedule the redelivery of a missed copy; return whether the queue had room."""
    if not has_room(s, 1):
        return False
    push(s, time, AGAIN, link, message)
    return True
