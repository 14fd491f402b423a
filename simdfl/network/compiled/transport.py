"""The Python side of the engine ``kernel``, which runs the model of ``event`` in compiled loops over arrays.

Between two SimPy events the compiled loop runs alone. It buffers deliveries that no actor awaits, and an inbox
pulls them when it is read. The loop returns to Python for a delivery that can end a wait, has a listener or a
check, or may be an equivocation, and for relay filters and validators.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from functools import partial
from operator import itemgetter

import numpy as np

from simdfl.kernel import Environment, Inbox
from simdfl.network.clock import NEVER_NS
from simdfl.network.compiled import kept as compiled_kept
from simdfl.network.compiled import lines as compiled_lines
from simdfl.network.compiled import links as compiled_links
from simdfl.network.compiled import loop as compiled
from simdfl.network.compiled import queue as q
from simdfl.network.compiled import rows as c
from simdfl.network.compiled.code import Called
from simdfl.network.compiled.state import (
    START,
    grown,
    make_room,
    make_state,
    open_links,
    write_lines,
    write_links,
)
from simdfl.network.conditions import Conditions
from simdfl.network.message import Message
from simdfl.network.transport import NOT_RELAYED, Relays, Sending, Transport
from simdfl.rng import Rng

_advance, _accept = Called(compiled.advance), Called(compiled_links.accept)
_end_again = Called(compiled_lines.end_again)
_pull, _settle = Called(compiled_kept.pull), Called(q.settle)
_LATER = [q.N_RING, q.N_FAR]
Batch = tuple[list[int], list[Message]]
"""Senders and messages of one slot."""


class CompiledTransport(Transport):
    """See :class:`~simdfl.network.transport.Transport`."""

    name = "kernel"

    def __init__(
        self, env: Environment, conditions: Conditions, neighbours: Sequence[Sequence[int]], rng: Rng
    ) -> None:
        super().__init__(env, conditions, neighbours, rng)
        self._state, self._link_rows = make_state(self.links, neighbours)
        self._n_links = len(self._link_rows)
        write_links(self._state, self.links, range(self._n_links))
        write_lines(self._state, self.links)
        self.sent = self._state.hosts[:, c.SENT : c.SENT + c.TRAFFIC_COLUMNS].T
        self.received = self._state.hosts[:, c.RECEIVED : c.RECEIVED + c.TRAFFIC_COLUMNS].T
        starts = range(0, self._state.hosts.size, c.HOST_COLUMNS)
        places = [(start + c.UP_GIVEN, start + c.UP_SHORT) for start in starts]
        places += [(start + c.DOWN_GIVEN, start + c.DOWN_SHORT) for start in starts]
        self._open_bulk(self._state.hosts.reshape(-1).data, places, is_compiled=True)
        self._spare = 2 + max((len(targets) for targets in neighbours), default=0)
        self._messages = np.full(START, None, dtype=object)
        self._senders = np.full(START, None, dtype=object)
        self._origins: dict[int, int] = {}
        """By the place of a message, the host that has sent it first."""
        self._in_flight: dict[tuple[str, int, int], set[int]] = {}
        self._new_ends: list[tuple[int, int]] = []
        self._latest: dict[tuple[int, int], tuple[Sequence[int], list[int]]] = {}
        """By source and number, to whom a message went last, and over which links."""
        self._frames: set[int] = set()
        self._free_messages = list(range(START - 1, -1, -1))
        self._free_seen = list(range(len(self._state.seen) - 1, -1, -1))
        self._free_rows = list(range(len(self._state.remaining) - 1, -1, -1))
        self._slots: dict[tuple[str, int], int] = {}
        self._reports = Reports()

    def _control_copies(self) -> int:
        return int(self._state.numbers[c.TRANSMISSIONS])

    def _control_bytes(self) -> Iterable[Sequence[int]]:
        used = np.flatnonzero(self._state.links[:, c.CARRIED])
        return zip(*self._state.ends[used].T.tolist(), self._state.links[used, c.CARRIED].tolist())

    def meter(self, hosts: Collection[int]) -> None:
        """Add what these hosts send from now on to :attr:`metered_bytes`."""
        super().meter(hosts)
        self._state.hosts[list(hosts), c.IS_METERED] = 1

    @property
    def metered_bytes(self) -> int:
        """Bytes that the metered hosts have sent; the compiled loop counts those of control messages."""
        return super().metered_bytes + int(self._state.numbers[c.METERED])

    # ---- handing over

    def _accept_bulk(self, sending: Sending) -> None:
        if not sending.is_frame and self._reports.fills_twice(sending):
            self._report_all(sending.message)
        super()._accept_bulk(sending)

    def _accept(self, sendings: list[Sending]) -> None:
        self._reclaim()
        times_ns: list[int] = []
        links: list[int] = []
        copied: list[int] = []
        places: list[int] = []
        rows: list[tuple[int, ...]] = []
        twice: list[Message] = []
        for sending in sendings:
            place, row = self._register(sending)
            places.append(place)
            rows.append(row)
            ways = self._links_to(sending.source, sending.targets)
            times_ns += [*[sending.time_ns] * len(ways), 0]
            links += [*ways, c.NONE]
            copied += [place] * (len(ways) + 1)
            if not sending.is_frame and self._reports.fills_twice(sending):
                twice.append(sending.message)
        self._state.messages[places] = rows
        for message in twice:
            self._report_all(message)
        floods = [(row[c.SEEN_ROW], sending.source) for row, sending in zip(rows, sendings, strict=True)]
        self._mark_seen([flood for flood in floods if flood[0] != c.NONE])
        self._put_on_uplinks(times_ns, links, copied)

    def _put_on_uplinks(self, times_ns: list[int], links: list[int], places: list[int]) -> None:
        """Let copies leave: of each, the time, the link and the place of its message."""
        self._write_new_links()
        table = np.array((times_ns, links, places), dtype=np.int64).T.copy()
        done = 0
        while (done := _accept(self._state, table, done)) < len(table):
            self._state = make_room(self._state, self._spare)

    def _register(self, sending: Sending) -> tuple[int, tuple[int, ...]]:
        """Return a place for a message and its row there."""
        message = sending.message
        place = self._free_place()
        self._messages[place], self._senders[place] = message, message.sender
        self._origins[place] = sending.source
        self._in_flight.setdefault(_slot_and_sender(message), set()).add(place)
        is_reported = sending.is_frame or self.on_delivery is not None or self._reports.is_heard(message.topic)
        if sending.is_frame:
            self._frames.add(place)
        seen = c.NONE if sending.validate_ns == NOT_RELAYED else self._free_seen_row()
        slot = self._slot(message.topic, message.step)
        return place, (
            message.size_bytes,
            sending.validate_ns,
            slot,
            is_reported,
            message.traffic,
            seen,
            0,
            self.is_checked(message, sending.source),
        )

    def _report_all(self, message: Message) -> None:
        """Report all that is in flight of a slot and sender."""
        self._state.messages[list(self._in_flight.get(_slot_and_sender(message), ())), c.REPORTED] = 1

    def _mark_seen(self, floods: list[tuple[int, int]]) -> None:
        """Note in the given rows that only the source has seen a broadcast."""
        if floods:
            rows, sources = np.array(floods).T
            self._state.seen[rows] = 0
            self._state.seen[rows, sources >> 3] = 1 << (sources & 7)

    # ---- places and rows

    def _reclaim(self) -> None:
        """Take back the places of messages that nobody needs any more."""
        state = self._state
        finished = state.finished[: state.numbers[c.N_FINISHED]]
        if not len(finished):
            return
        rows = state.messages[finished, c.SEEN_ROW]
        self._free_seen += rows[rows != c.NONE].tolist()
        for place in finished.tolist():
            key = _slot_and_sender(self._messages[place])
            self._in_flight[key].discard(place)
            if not self._in_flight[key]:
                del self._in_flight[key]
            self._messages[place] = self._senders[place] = None
            self._frames.discard(place)
            self._free_messages.append(place)
        state.numbers[c.N_FINISHED] = 0

    def _free_place(self) -> int:
        if not self._free_messages:
            size = len(self._messages)
            self._state = self._state._replace(
                messages=grown(self._state.messages, size + 1), finished=grown(self._state.finished, size + 1)
            )
            self._free_messages = list(range(2 * size - 1, size - 1, -1))
            self._messages = np.append(self._messages, np.full(size, None, dtype=object))
            self._senders = np.append(self._senders, np.full(size, None, dtype=object))
        return self._free_messages.pop()

    def _free_seen_row(self) -> int:
        if not self._free_seen:
            size = len(self._state.seen)
            self._state = self._state._replace(seen=grown(self._state.seen, size + 1))
            self._free_seen = list(range(2 * size - 1, size - 1, -1))
        return self._free_seen.pop()

    def _slot(self, topic: str, step: int) -> int:
        slot = self._slots.setdefault((topic, step), len(self._slots))
        if slot >= len(self._state.row_of_slot):
            self._state = self._state._replace(row_of_slot=grown(self._state.row_of_slot, slot + 1, c.NONE))
        return slot

    def _links_to(self, source: int, targets: Sequence[int]) -> list[int]:
        """Return the links to all targets. They are cached: a host typically sends to the same ones again."""
        known = self._latest.get((source, len(targets)))
        if known is None or known[0] != targets:
            known = self._latest[source, len(targets)] = targets, [self._link(source, to) for to in targets]
        return known[1]

    def _link(self, source: int, target: int) -> int:
        key = source * self._n + target
        row = self._link_rows.get(key)
        if row is None:
            row = self._link_rows[key] = self._n_links
            self._n_links += 1
            self._new_ends.append((source, target))
        return row

    def _write_new_links(self) -> None:
        """Write the links that have got a row since the last time, all at once."""
        if not self._new_ends:
            return
        ends, first = np.array(self._new_ends), self._n_links - len(self._new_ends)
        state = self._state = self._state._replace(
            ends=grown(self._state.ends, self._n_links),
            links=grown(self._state.links, self._n_links),
        )
        state.ends[first : self._n_links] = ends
        open_links(state, range(first, self._n_links))
        write_links(state, self.links, range(first, self._n_links))
        self._new_ends.clear()

    # ---- running

    def _head_ns(self) -> int:
        while (head_ns := self._present_ns()) == NEVER_NS and any(map(self._state.queue.item, _LATER)):
            if not _settle(self._state):
                self._state = make_room(self._state, self._spare)
        return head_ns

    def control_ns(self, link: int) -> tuple[int, int]:
        """Return a link's total transmission time of control messages, and when their queue drains."""
        read = self._state.hosts.item
        if link < self._n:
            return read(link, c.UP_GIVEN), read(link, c.UP_SHORT)
        return read(link - self._n, c.DOWN_GIVEN), read(link - self._n, c.DOWN_SHORT)

    def _present_ns(self) -> int:
        """Return what ``compiled_queue.head_time`` does; calling that would take ten times as long."""
        state = self._state
        return min(state.run.item(state.queue.item(q.RUN_AT), 0), state.near.item(0))

    def _advance(self, limit_ns: int) -> bool:
        while True:
            reason = _advance(self._state, limit_ns, self._spare)
            if reason == c.FULL:
                self._state = make_room(self._state, self._spare)
                continue
            if reason == c.DONE:
                return False
            time_ns, link, place = self._state.numbers[c.STOP_TIME : c.STOP_MESSAGE + 1].tolist()
            source, target = self._state.ends[link].tolist()
            message = self._messages[place]
            if target in self.down and reason == c.DELIVERED:
                self._unsee(target, place)  # a copy from any neighbour will do
                self._miss(time_ns, source, target, message, (link, place))
                return True
            if reason == c.DELIVERED:
                self._deliver(time_ns, source, target, message, place in self._frames)
                return True
            self._ask(time_ns, source, target, place)
            compiled_kept.release(self._state, place, 1)

    def _ask(self, time_ns: int, source: int, target: int, place: int) -> None:
        """Relay a broadcast to the neighbours that the relay's filter allows."""
        neighbours = self._onward(time_ns, source, target, self._messages[place], self._origins[place])
        onward = [self._link(target, neighbour) for neighbour in neighbours]
        self._put_on_uplinks([time_ns] * len(onward), onward, [place] * len(onward))

    def _unsee(self, host: int, place: int) -> None:
        seen = self._state.messages.item(place, c.SEEN_ROW)
        if seen != c.NONE:
            self._state.seen[seen, host >> 3] &= ~np.uint8(1 << (host & 7))

    def _end_again(self, time_ns: int, handle: tuple[int, int]) -> None:
        while not _end_again(self._state, time_ns, *handle):
            self._state = make_room(self._state, self._spare)

    def _forget(self, handle: tuple[int, int]) -> None:
        compiled_kept.release(self._state, handle[1], 1)

    # ---- hosts

    def attach(self, host: int, inbox: Inbox) -> None:
        """Deliver what arrives at `host` to `inbox`, which takes what is kept back for it."""
        super().attach(host, inbox)
        self._state.hosts[host, c.N_KEPT] = 0
        inbox.take_from(Kept(self, host))

    def filter_relays(self, relays: Relays, may_refuse: frozenset[int]) -> None:
        """Consult the filter before one of `may_refuse` relays a broadcast."""
        super().filter_relays(relays, may_refuse)
        self._state.hosts[sorted(may_refuse), c.MAY_REFUSE] = 1

    def limit_queue(self, host: int, longest_ns: int) -> None:
        """Stop a host from relaying while control messages queue on its uplink for over `longest_ns`."""
        super().limit_queue(host, longest_ns)
        self._state.hosts[host, c.LONGEST_QUEUE] = longest_ns

    def set_down(self, host: int, is_down: bool) -> None:
        """Take a host off the network, or back on it."""
        self._hand_over()
        self._state.hosts[host, c.IS_DOWN] = is_down
        super().set_down(host, is_down)

    def _links_changed(self) -> None:
        write_links(self._state, self.links, range(self._n_links))
        write_lines(self._state, self.links)

    def _restart_streams(self) -> None:
        self._state.links[: self._n_links, [c.WINDOW, c.CREDIT, c.FREE]] = 0

    # ---- what is kept back

    def counter_of(self, host: int) -> Callable[[], int]:
        """Return the counter of a host's buffered deliveries."""
        return partial(self._state.hosts[host].item, c.N_KEPT)

    def pull(self, host: int) -> list[Batch]:
        """Remove and return a host's buffered deliveries by slot, oldest first."""
        count = self._state.hosts.item(host, c.N_KEPT)
        places, slots = np.empty((2, count), dtype=np.int64)
        if _pull(self._state, host, places, slots):
            return [self._batch(places)]
        order = np.argsort(slots, kind="stable")
        cuts = np.flatnonzero(np.diff(slots[order])) + 1
        by_first_arrival = sorted(np.split(order, cuts), key=itemgetter(0))
        return [self._batch(places[arrivals]) for arrivals in by_first_arrival]

    def _batch(self, places: np.ndarray) -> Batch:
        """Return senders and messages; as arrays of objects many are taken at once."""
        return self._senders[places].tolist(), self._messages[places].tolist()

    def watch(self, host: int, topic: str, step: int, missing: int) -> None:
        """Report the `missing`-th next delivery of a slot to a host."""
        slot = self._slot(topic, step)
        row = self._state.row_of_slot.item(slot)
        if row == c.NONE:
            if not missing:
                return
            row = self._state.row_of_slot[slot] = self._free_row()
        self._state.remaining[row, host] = missing

    def _free_row(self) -> int:
        """Return a row of waits, of a slot on which nobody waits any more if there is one."""
        if not self._free_rows:
            state = self._state
            idle = np.logical_not(np.any(state.remaining, axis=1)).reshape(-1)
            state.row_of_slot[np.isin(state.row_of_slot, np.flatnonzero(idle))] = c.NONE
            self._free_rows = np.flatnonzero(idle).tolist()
            if 2 * len(self._free_rows) < len(idle):
                self._state = state._replace(remaining=grown(state.remaining, len(idle) + 1))
                self._free_rows += range(len(idle), 2 * len(idle))
        return self._free_rows.pop()

    def listen(self, topic: str) -> None:
        """Report every message of a topic."""
        if self._reports.is_heard(topic):
            return
        self._reports.listen(topic)
        for place, message in enumerate(self._messages.tolist()):
            if message is not None and message.topic == topic:
                self._state.messages[place, c.REPORTED] = 1


def _slot_and_sender(message: Message) -> tuple[str, int, int]:
    """Return the slot and the sender of a message."""
    return message.topic, message.step, message.sender


class Kept:
    """What the network keeps back for one host: the backlog of its inbox."""

    def __init__(self, transport: CompiledTransport, host: int) -> None:
        self._transport, self._host = transport, host
        self.count = transport.counter_of(host)

    def pull(self) -> list[Batch]:
        """Return what is kept back by slot, each oldest first."""
        return self._transport.pull(self._host)

    def watch(self, topic: str, step: int, missing: int) -> None:
        """Report the `missing`-th next message of a slot."""
        self._transport.watch(self._host, topic, step, missing)

    def listen(self, topic: str) -> None:
        """Report every message of a topic."""
        self._transport.listen(topic)


Slot = tuple[str, int]


class Reports:
    """Topics that somebody listens to, and slots that are filled twice.

    Two messages of one sender in one slot may be an equivocation, which calls who holds both. Every message of
    the slot and sender is then reported. For direct messages the receiver counts: others' are no second fill.
    """

    def __init__(self) -> None:
        self._topics: set[str] = set()
        self._filled: dict[Slot, dict[int, Collection[int] | None]] = {}

    def listen(self, topic: str) -> None:
        """Report every message of a topic."""
        self._topics.add(topic)

    def is_heard(self, topic: str) -> bool:
        """Return whether somebody listens to a topic."""
        return topic in self._topics

    def fills_twice(self, sending: Sending) -> bool:
        """Note a sending; return whether a receiver may get a second message of its slot and sender."""
        message: Message = sending.message
        senders = self._filled.setdefault((message.topic, message.step), {})
        is_new = message.sender not in senders
        if sending.validate_ns != NOT_RELAYED:
            senders[message.sender] = None
            return not is_new
        if is_new:  # typically the only send, so its receivers are compared only if another follows
            senders[message.sender] = sending.targets
            return message.sender in sending.targets
        receivers = senders[message.sender]
        if receivers is None:
            return True
        if not isinstance(receivers, set):
            receivers = senders[message.sender] = set(receivers)
        is_second = message.sender in sending.targets or not receivers.isdisjoint(sending.targets)
        receivers.update(sending.targets)
        return is_second
