"""The fidelity ``kernel``, compiled part: a copy comes in by a downlink; see :mod:`simdfl.network.event`."""

from __future__ import annotations

import numpy as np

from simdfl.network.compiled.code import entry_point, machine_code
from simdfl.network.compiled.kept import release
from simdfl.network.compiled.links import carry_flow, free_row, has_room, join, push, take_row, transmission
from simdfl.network.compiled.queue import put
from simdfl.network.compiled.rows import (
    BEGUN,
    COMPLETE,
    DOWN_END,
    DOWN_FREE,
    DOWN_PS,
    DOWN_SHORT,
    FLOW,
    FLOW_LINK,
    FLOW_MESSAGE,
    LATE,
    LINK_SHIFT,
    NONE,
    RECEIVED,
    SEEN_ROW,
    SIZE,
    SOURCE,
    SPAN,
    TARGET,
    TRAFFIC,
    UP_PS,
)


@machine_code
def is_new(s, target, message):  # type: ignore[no-untyped-def]
    """Return whether a copy is the first one that a host has; it has it from now on."""
    seen = s.messages[message, SEEN_ROW]
    if seen == NONE:
        return True
    byte, bit = np.int64(s.seen[seen, target >> 3]), 1 << (target & 7)
    s.seen[seen, target >> 3] = byte | bit
    return byte & bit == 0


@machine_code
def arrive(s, time, link, message):  # type: ignore[no-untyped-def]
    """Carry a short copy over the downlink; a duplicate takes its time too, and is then forgotten."""
    target, size = np.int64(s.ends[link, TARGET]), s.messages[message, SIZE]
    s.hosts[target, RECEIVED + s.messages[message, TRAFFIC]] += size
    own = transmission(size, s.hosts[target, DOWN_PS])
    end = max(time, s.hosts[target, DOWN_SHORT]) + own
    s.hosts[target, DOWN_SHORT] = end
    s.hosts[target, DOWN_FREE] = max(time, s.hosts[target, DOWN_FREE]) + own
    if is_new(s, target, message):
        last_bit = time + transmission(size, s.hosts[s.ends[link, SOURCE], UP_PS])
        push(s, max(end, last_bit), COMPLETE, link, message)
    else:
        release(s, message, 1)


@machine_code
def begin(s, time, flow):  # type: ignore[no-untyped-def]
    """Let a flow share the downlink from its first bit on."""
    link, message = s.flows[flow, FLOW_LINK], s.flows[flow, FLOW_MESSAGE]
    target, size = np.int64(s.ends[link, TARGET]), s.messages[message, SIZE]
    s.hosts[target, RECEIVED + s.messages[message, TRAFFIC]] += size
    own = transmission(size, s.hosts[target, DOWN_PS])
    join(s, 2 * target + 1, target, DOWN_FREE, DOWN_SHORT, time, own)
    end = carry_flow(s, 2 * target + 1, target, DOWN_FREE, DOWN_SHORT, link, DOWN_END, time, own)
    put(s, max(end, time + s.flows[flow, SPAN]) + s.flows[flow, LATE], FLOW | (flow << LINK_SHIFT))
    s.flows[flow, SPAN] = BEGUN


@machine_code
def end(s, flow):  # type: ignore[no-untyped-def]
    """Forget a flow that is through; return its link, its message, and whether it is new to the host."""
    link, message = s.flows[flow, FLOW_LINK], s.flows[flow, FLOW_MESSAGE]
    free_row(s, flow)
    if is_new(s, np.int64(s.ends[link, TARGET]), message):
        return link, message, True
    release(s, message, 1)
    return link, message, False


@entry_point
def end_again(s, time, link, message):  # type: ignore[no-untyped-def]
    """Let the end of a copy that was missed come again; return whether there was room for that."""
    if not has_room(s, 1):
        return False
    flow = take_row(s)
    s.flows[flow, FLOW_LINK], s.flows[flow, FLOW_MESSAGE], s.flows[flow, SPAN] = link, message, BEGUN
    put(s, time, FLOW | (flow << LINK_SHIFT))
    return True
