"""The engine ``event``: control messages on one heap in plain Python; the reference of the compiled engine."""

from array import array
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from heapq import heappop, heappush

from simdfl.kernel import Environment
from simdfl.network.clock import NEVER_NS, to_seconds
from simdfl.network.conditions import Conditions
from simdfl.network.links import BINARY_PLACES, MASK, PACE, first_place, transmission_ns
from simdfl.network.message import Copies, Copy
from simdfl.network.streams import Tcp, next_window
from simdfl.network.tcp import FIRST_WINDOW, MINIMUM_TIMEOUT_NS, resent_at
from simdfl.network.transport import Sending, Transport
from simdfl.rng import Rng

ARRIVE, COMPLETE, RELAY, AGAIN = range(4)


@dataclass(slots=True)
class Connection:
    """A directed pair of hosts, its position in the jitter table, and the bytes sent between them."""

    latency_ns: int
    spread_ns: int
    graph_links: Sequence[int]
    place: int
    carried: int = 0
    window: int = 0
    credit: int = 0
    opened_ns: int = 0
    """See :func:`~simdfl.network.streams.next_window`."""
    free_ns: int = 0
    """When its last message has left."""

    def admit(self, tcp: Tcp, start_ns: int, size_bytes: int, own_ns: int) -> int:
        """Return when TCP lets a message leave that has the uplink from `start_ns` on."""
        start_ns = max(start_ns, self.free_ns)
        idle_ns = start_ns - self.free_ns
        self.credit -= size_bytes
        if self.credit < 0 or (idle_ns > MINIMUM_TIMEOUT_NS and self.window > FIRST_WINDOW):
            self.window, self.credit, self.opened_ns = next_window(
                tcp, 2 * self.latency_ns, start_ns, idle_ns, self.window, self.credit, self.opened_ns
            )
            start_ns = max(start_ns, self.opened_ns)
        self.free_ns = start_ns + own_ns
        return start_ns


class EventTransport(Transport):
    """See :class:`~simdfl.network.transport.Transport`."""

    name = "event"

    def __init__(
        self, env: Environment, conditions: Conditions, neighbours: Sequence[Sequence[int]], rng: Rng
    ) -> None:
        super().__init__(env, conditions, neighbours, rng)
        n_links = len(self.links.byte_ps)
        times_ns = memoryview(array("q", [0] * 2 * n_links))
        self._given_ns = times_ns[:n_links]
        self._through_ns = times_ns[n_links:]
        """By link, the total transmission time of control messages, and when their queue drains."""
        places = [(link, n_links + link) for link in range(n_links)]
        self._open_bulk(times_ns, places, is_compiled=False)
        self._connections: dict[int, Connection] = {}
        self._heap: list[tuple[int, int, int, int, int, Copies]] = []
        self._sequence = 0
        self._transmissions = 0

    def _control_copies(self) -> int:
        return self._transmissions

    def _control_bytes(self) -> Iterator[tuple[int, int, int]]:
        return ((*divmod(key, self._n), connection.carried) for key, connection in self._connections.items())

    def control_ns(self, link: int) -> tuple[int, int]:
        """Return a link's total transmission time of control messages, and when their queue drains."""
        return self._given_ns[link], self._through_ns[link]

    def _carry(self, link: int, now_ns: int, own_ns: int) -> int:
        """Queue a message that needs `own_ns` on a link; return when it is through."""
        self._given_ns[link] += own_ns
        free_ns = self._through_ns[link]
        through_ns = self._through_ns[link] = (now_ns if now_ns > free_ns else free_ns) + own_ns
        return through_ns

    def _accept(self, sendings: list[Sending]) -> None:
        for time_ns, message, source, targets, validate_ns, is_frame in sendings:
            self._transmit(time_ns, source, targets, Copies(message, source, validate_ns, is_frame))

    def _connection(self, source: int, target: int) -> Connection:
        key, links = source * self._n + target, self.links
        found = self._connections.get(key)
        if found is None:
            found = Connection(*links.between(source, target), links.path(source, target)[1:-1], first_place(key))
            self._connections[key] = found
        return found

    def _links_changed(self) -> None:
        for key, connection in self._connections.items():
            connection.latency_ns, connection.spread_ns = self.links.between(*divmod(key, self._n))

    def _restart_streams(self) -> None:
        for connection in self._connections.values():
            connection.window = connection.credit = connection.free_ns = 0

    def _transmit(self, now_ns: int, source: int, targets: Sequence[int], copies: Copies) -> None:
        for target in () if source in self.down else targets:
            self._depart(now_ns, source, target, copies)

    def _depart(self, now_ns: int, source: int, target: int, copies: Copies) -> None:
        """Let the first bit of a copy leave; it arrives after the link's latency."""
        links, size, connection = self.links, copies.size_bytes, self._connection(source, target)
        own_ns, round_trip_ns = transmission_ns(size, links.up_ps[source]), 2 * connection.latency_ns
        start_ns = connection.admit(links.tcp, self._carry(source, now_ns, own_ns) - own_ns, size, own_ns)
        place, connection.place = connection.place, (connection.place + PACE) & MASK
        self.count_sent(copies.message.traffic, source, size)
        connection.carried += size
        self._transmissions += 1
        if links.is_cut(source, target):
            start_ns = resent_at(start_ns, round_trip_ns, links.heals_ns)
            if start_ns >= NEVER_NS:
                return
        needs_ns, late_ns, resent = max(own_ns, transmission_ns(size, links.down_ps[target])), 0, 0
        for link in connection.graph_links:
            link_ns = transmission_ns(size, links.byte_ps[link])
            late_ns = max(late_ns, max(link_ns, self._carry(link, now_ns, link_ns) - start_ns) - needs_ns)
        if links.is_lossy:
            repair_ns, _, resent = links.repair(size, needs_ns, round_trip_ns, place)
            self.count_sent(copies.message.traffic, source, resent)
            connection.carried += resent
            for link in (source, *connection.graph_links) if resent else ():
                self._carry(link, now_ns, transmission_ns(resent, links.byte_ps[link]))
            late_ns += repair_ns
        jitter_ns = (connection.spread_ns * links.jitter[place]) >> BINARY_PLACES
        arrives_ns = start_ns + connection.latency_ns + jitter_ns + late_ns
        if self.on_copy is not None:
            left_s = to_seconds(now_ns), to_seconds(start_ns), to_seconds(start_ns + own_ns)
            arrives_s = to_seconds(arrives_ns + needs_ns)
            self.on_copy(Copy(copies.message, source, target, *left_s, arrives_s, size + resent, resent > 0))
        self._push(arrives_ns, ARRIVE, source, target, copies)

    # ---- running

    def _push(self, time_ns: int, what: int, source: int, target: int, copies: Copies) -> None:
        self._sequence += 1
        heappush(self._heap, (time_ns, self._sequence, what, source, target, copies))

    def _head_ns(self) -> int:
        return self._heap[0][0] if self._heap else NEVER_NS

    def _advance(self, limit_ns: int) -> bool:
        heap = self._heap
        while heap and heap[0][0] < limit_ns:
            time_ns, _, what, source, target, copies = heappop(heap)
            if what == ARRIVE:
                self._arrive(time_ns, source, target, copies)
            elif what == RELAY:
                self._relay(time_ns, source, target, copies)
            elif what == COMPLETE or copies.is_new_to(target):
                self._complete(time_ns, source, target, copies)
                return True
        return False

    def _arrive(self, time_ns: int, source: int, target: int, copies: Copies) -> None:
        """Carry a copy over the downlink; a duplicate takes its time too."""
        links, size = self.links, copies.size_bytes
        self.received[copies.message.traffic, target] += size
        end_ns = self._carry(self._n + target, time_ns, transmission_ns(size, links.down_ps[target]))
        if copies.is_new_to(target):
            last_bit_ns = time_ns + transmission_ns(size, links.up_ps[source])
            self._push(max(end_ns, last_bit_ns), COMPLETE, source, target, copies)

    def _complete(self, time_ns: int, source: int, target: int, copies: Copies) -> None:
        """Hand the message over; a broadcast is relayed once it is validated."""
        if target in self.down:
            copies.seen.discard(target)  # a copy from any neighbour will do
            self._miss(time_ns, source, target, copies.message, (source, target, copies))
            return
        if copies.validate_ns >= 0:
            self._push(time_ns + copies.validate_ns, RELAY, source, target, copies)
        self._deliver(time_ns, source, target, copies.message, copies.is_frame)

    def _end_again(self, time_ns: int, handle: tuple[int, int, Copies]) -> None:
        self._push(time_ns, AGAIN, *handle)

    def _forget(self, handle: tuple[int, int, Copies]) -> None:
        """Do nothing: this engine holds no resources for a missed copy."""

    def _relay(self, time_ns: int, source: int, target: int, copies: Copies) -> None:
        onward = self._onward(time_ns, source, target, copies.message, copies.origin)
        self._transmit(time_ns, target, onward, copies)
