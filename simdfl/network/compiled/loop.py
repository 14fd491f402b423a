"""The event loop of the compiled engine.

These are plain functions on integer arrays, which numba compiles and caches on disk. The arithmetic is that of
:mod:`simdfl.network.event`, statement by statement. Copies that only jitter delays take a fast path with
identical results.

The loop returns to Python when a message wakes or calls an actor, a relay filter must run, or an array is full.
"""

import numpy as np

from simdfl.network.clock import NEVER_NS
from simdfl.network.compiled.code import entry_point, machine_code
from simdfl.network.compiled.kept import is_awaited, keep, release
from simdfl.network.compiled.lines import arrive, is_new
from simdfl.network.compiled.links import depart, ends_of, fan_out, has_room, push
from simdfl.network.compiled.queue import head_time, settle, take
from simdfl.network.compiled.rows import (
    AGAIN,
    ARRIVE,
    ASKS,
    COMPLETE,
    DELIVERED,
    DONE,
    END_LINK,
    FIRST_LINK,
    FULL,
    IS_CHECKED,
    IS_DOWN,
    LINK_MASK,
    LINK_SHIFT,
    LONGEST_QUEUE,
    LOSSY,
    MAY_REFUSE,
    MESSAGE_MASK,
    MESSAGE_SHIFT,
    N_KEPT,
    NO_INBOX,
    RELAY,
    SPLIT,
    STOP_LINK,
    STOP_MESSAGE,
    STOP_TIME,
    TARGET,
    UP_SHORT,
    VALIDATE,
)


@machine_code
def complete(s, time, link, message):  # type: ignore[no-untyped-def]
    """Deliver; return whether Python has to do it, or to keep it for a peer that is offline."""
    target = np.int64(s.ends[link, TARGET])
    if s.hosts[target, IS_DOWN]:
        return True
    done = 1
    if s.messages[message, VALIDATE] >= 0:
        push(s, time + s.messages[message, VALIDATE], RELAY, link, message)
        done = 0
    awaited = is_awaited(s, target, message)
    if not awaited and s.hosts[target, N_KEPT] != NO_INBOX:
        keep(s, target, message)
        done -= 1
    release(s, message, done)
    return awaited


@machine_code
def relay(s, time, link, message):  # type: ignore[no-untyped-def]
    """Relay a broadcast to all neighbours but the one it came from."""
    source, host = ends_of(s, link)
    if s.hosts[host, IS_DOWN] or s.hosts[host, UP_SHORT] - time > s.hosts[host, LONGEST_QUEUE]:
        return
    if not (s.numbers[LOSSY] or s.numbers[SPLIT]):
        fan_out(s, time, host, source, message)
        return
    for other in range(s.hosts[host, FIRST_LINK], s.hosts[host, END_LINK]):
        if s.ends[other, TARGET] != source:
            depart(s, time, other, message)


@entry_point
def advance(s, limit, spare):  # type: ignore[no-untyped-def]
    """Process events before `limit`; return why the loop stopped.

    Every event adds at most `spare` entries to the queue. A message whose relay Python has to ask is released by
    Python, when it is done with it.
    """
    while True:
        if not has_room(s, spare):
            return FULL
        time = head_time(s)
        if time >= limit:
            if time < NEVER_NS:
                return DONE
            if not settle(s):
                return FULL
            time = head_time(s)
            if time >= limit:
                return DONE
        packed = take(s, time)
        what, link = packed & 3, (packed >> LINK_SHIFT) & LINK_MASK
        message = (packed >> MESSAGE_SHIFT) & MESSAGE_MASK
        stop = DONE
        if what == ARRIVE:
            arrive(s, time, link, message)
        elif what == COMPLETE:
            if complete(s, time, link, message):
                stop = DELIVERED
        elif what == AGAIN:
            if not is_new(s, np.int64(s.ends[link, TARGET]), message):
                release(s, message, 1)
            elif complete(s, time, link, message):
                stop = DELIVERED
        elif s.hosts[s.ends[link, TARGET], MAY_REFUSE] or s.messages[message, IS_CHECKED]:
            stop = ASKS
        else:
            relay(s, time, link, message)
            release(s, message, 1)
        if stop != DONE:
            s.numbers[STOP_TIME], s.numbers[STOP_LINK], s.numbers[STOP_MESSAGE] = time, link, message
            return stop
