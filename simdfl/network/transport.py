"""What all fidelities share: handing over what actors send, waking up, delivering, counting bytes.

The model: a copy leaves when the sender's uplink is free, holds it for size/bandwidth, travels for the link's
latency, and enters the receiver's downlink in the order of first bits; it is complete when both the downlink has
carried it and its last bit has left the sender (cut-through: one megabyte between equal lines takes one
transmission time, not two). The uplink is free again after transmission, not after arrival. A broadcast is
relayed once, after validation, to all neighbours but the one it came from.

What actors send is kept until the instant's other events have run, and then handed over in the order of sending.
A fidelity keeps copies in a queue of its own and is the engine of the :class:`~simdfl.kernel.Environment`: it
runs until the next event, or until an actor may have been woken or called.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from math import inf
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary

import numpy as np

from simdfl.kernel import Environment, Inbox
from simdfl.network.clock import NEVER_NS, duration_ns, first_ns, last_ns, to_seconds
from simdfl.network.conditions import Conditions
from simdfl.network.links import Links, transmission_ns
from simdfl.network.message import Message, Traffic
from simdfl.network.tcp import SHORT_BYTES
from simdfl.rng import Rng

Relays = Callable[[int, int, Message], bool]
Receives = Callable[[int, int, Message], object]
NOT_RELAYED = -1
LASTS_S = 60.0
"""So long a connection lasts while one of its ends is offline."""


@dataclass(frozen=True)
class Copy:
    """A copy on its way: asked to be sent, on the uplink from start to end, its last bit at the target.

    ``arrives_s`` leaves out what waits on the target's downlink before it.
    """

    message: Message
    source: int
    target: int
    asked_s: float
    start_s: float
    end_s: float
    arrives_s: float


class Sending(NamedTuple):
    """What an actor gave to the network: from when, whose, to whom first, and how long a relay checks it."""

    time_ns: int
    message: Message
    source: int
    targets: Sequence[int]
    validate_ns: int
    is_frame: bool


class Unfinished(NamedTuple):
    """A message to one host that was offline, and how long the part takes that it has missed."""

    message: Message
    source: int
    target: int
    is_frame: bool
    needs_ns: int = 0


class Transport(ABC):
    """Moves copies between hosts.

    Parameters
    ----------
    env : Environment
        The clock.
    conditions : Conditions
        Links of all hosts.
    neighbours : sequence of sequence of int
        Overlay neighbours of each host, ascending: where floods go.
    rng : Rng
        Root of the jitter and loss draws.
    """

    name: str

    def __init__(
        self, env: Environment, conditions: Conditions, neighbours: Sequence[Sequence[int]], rng: Rng
    ) -> None:
        self._env = env
        self._neighbours = neighbours
        self._n = conditions.n_hosts
        self.links = Links(conditions, rng)
        self._outbox: list[Sending] = []
        env.engine = self._run
        self.inboxes: list[Inbox | None] = [None] * self._n
        self._sent = np.zeros((len(Traffic), self._n), dtype=np.int64)
        self._received = np.zeros((len(Traffic), self._n), dtype=np.int64)
        self.down: set[int] = set()
        self.down_since_ns = [0] * self._n
        self.relays: Relays | None = None
        self.may_refuse: frozenset[int] = frozenset()
        self.on_delivery: Callable[[float, int, Message], None] | None = None
        self.on_copy: Callable[[Copy], None] | None = None
        self.on_frame: Receives | None = None
        self._lost: dict[int, deque[tuple[float, int, Any]]] = defaultdict(deque)
        """By host that is offline, until when copies that were lost are sent again, from whom, and what."""
        self._missed: WeakKeyDictionary[Message, set[tuple[int, int]]] = WeakKeyDictionary()
        """By broadcast, between which hosts a copy was lost."""

    # ---- sending

    def flood(
        self, message: Message, origin: int, validate_s: float, first_hops: Sequence[int] | None = None
    ) -> None:
        """Send a broadcast from `origin` to its neighbours (or `first_hops`); receivers relay it."""
        targets = self._neighbours[origin] if first_hops is None else first_hops
        self._post(message, origin, targets, duration_ns(validate_s))

    def direct(self, message: Message, source: int, targets: Sequence[int]) -> None:
        """Send each of `targets` a copy over a direct connection, one after the other."""
        self._post(message, source, targets, NOT_RELAYED)

    def frame(self, message: Message, source: int, target: int) -> None:
        """Send one copy that ``on_frame(source, target, message)`` receives in place of an inbox."""
        self._post(message, source, (target,), NOT_RELAYED, is_frame=True)

    def _post(
        self, message: Message, source: int, targets: Sequence[int], validate_ns: int, is_frame: bool = False
    ) -> None:
        if source in self.down:
            return
        now_s = self._env.now
        self._outbox.append(Sending(first_ns(now_s), message, source, targets, validate_ns, is_frame))
        self._env.engine_s = now_s

    # ---- running

    def _run(self) -> None:
        """Hand over what was sent, and let everything happen that is due now or before the next event."""
        env = self._env
        while True:
            self._hand_over()
            head_ns = self._head_ns()
            env.engine_s = to_seconds(head_ns) if head_ns < NEVER_NS else inf
            if env.now < env.engine_s >= env.peek():
                return
            self._advance(max(last_ns(env.now) + 1, first_ns(env.peek())))

    def _hand_over(self) -> None:
        if self._outbox:
            sendings, self._outbox = self._outbox, []
            self._accept(sendings)

    @abstractmethod
    def _accept(self, sendings: list[Sending]) -> None:
        """Put copies on the uplinks of their senders."""

    @abstractmethod
    def _head_ns(self) -> int:
        """Return when something happens next, or ``NEVER_NS``."""

    @abstractmethod
    def _advance(self, limit_ns: int) -> None:
        """Let things happen before `limit_ns`; stop when an actor may have been woken or called."""

    def _deliver(self, time_ns: int, source: int, target: int, message: Message, is_frame: bool) -> None:
        time_s = to_seconds(time_ns)
        self._env.move_to(time_s)
        if is_frame:
            if self.on_frame is not None and target not in self.down:
                self.on_frame(source, target, message)
            return
        inbox = self.inboxes[target]
        if inbox is not None:
            inbox.deliver(message.topic, message.step, message.sender, message)
        if self.on_delivery is not None:
            self.on_delivery(time_s, target, message)

    def deliver(self, target: int, message: Message) -> None:
        """Put a message that a gossip strategy has brought into an inbox, now."""
        self._deliver(last_ns(self._env.now), target, target, message, is_frame=False)

    # ---- hosts

    def attach(self, host: int, inbox: Inbox) -> None:
        """Deliver what arrives at `host` to `inbox`."""
        self.inboxes[host] = inbox

    def filter_relays(self, relays: Relays, may_refuse: frozenset[int]) -> None:
        """Ask ``relays(peer, neighbour, message)`` before one of `may_refuse` passes on a broadcast."""
        self.relays, self.may_refuse = relays, may_refuse

    def set_down(self, host: int, is_down: bool) -> None:
        """Take a host off the network, or back on it. What it has sent before is on its way."""
        self._hand_over()
        if is_down and host not in self.down:
            self.down_since_ns[host] = first_ns(self._env.now)
        (self.down.add if is_down else self.down.discard)(host)

    def resume(self, host: int) -> None:
        """Let a host that is back get what it has missed, if that is not long ago."""
        self._env.engine_s = self._env.now
        unfinished = []
        for until_s, source, copy in self._lost.pop(host, ()):
            if self._env.now > until_s:
                self._give_up(copy)
            elif source in self.down:
                self._lose(self._env.now, source, source, copy)
            elif type(copy) is Unfinished:
                unfinished.append(copy)
            else:
                self._send_again(copy)
        self._go_on_with(unfinished)

    def _go_on_with(self, unfinished: list[Unfinished]) -> None:
        """Let the missed parts of messages arrive as fast as their lines allow, short messages first.

        They take nothing from other messages, as their lines have carried them once. Else a liar could be offline
        whenever answers come, and have ever more of them sent again.
        """
        up_ns, down_ns, links = Counter[int](), Counter[int](), self.links
        for copy in sorted(unfinished, key=lambda copy: copy.needs_ns * (copy.message.size_bytes > SHORT_BYTES)):
            source, target = copy.source, copy.target
            up_ns[source] += copy.needs_ns
            down_ns[target] += copy.needs_ns * links.down_ps[target] // max(1, self._slower_ps(source, target))
            takes_ns = max(up_ns[source], down_ns[target]) + links.between(source, target)[0]
            ends_ns = first_ns(self._env.now) + takes_ns
            self._env.at(to_seconds(ends_ns), partial(self._finish, copy, ends_ns))

    def _slower_ps(self, source: int, target: int) -> int:
        """Return how long a byte takes on the slower of the two lines between two hosts, picoseconds."""
        return max(self.links.up_ps[source], self.links.down_ps[target])

    def _finish(self, copy: Unfinished, time_ns: int) -> None:
        """Deliver a message whose end comes now, or note how much of it a target that is offline has missed."""
        message, source, target, is_frame, _ = copy
        if target in self.down:
            whole_ns = transmission_ns(message.size_bytes, self._slower_ps(source, target))
            needs_ns = min(whole_ns, max(0, time_ns - self.down_since_ns[target]))
            self._lose(to_seconds(time_ns), target, source, copy._replace(needs_ns=needs_ns))
        else:
            self._deliver(time_ns, source, target, message, is_frame)

    def _miss_broadcast(self, time_ns: int, source: int, target: int, message: Message, copy: Any) -> None:
        """Keep a copy of a broadcast for a target that is offline, unless it has missed that one before."""
        missed = self._missed.setdefault(message, set())
        if (source, target) in missed:
            self._forget(copy)
        else:
            missed.add((source, target))
            self._lose(to_seconds(time_ns), target, source, copy)

    def _give_up(self, copy: Any) -> None:
        if type(copy) is not Unfinished:
            self._forget(copy)

    def _lose(self, now_s: float, absent: int, source: int, copy: Any) -> None:
        """Keep a copy until who is absent is back: a connection lasts for a while, as those of TCP do."""
        lost = self._lost[absent]
        while lost and lost[0][0] < now_s:
            self._give_up(lost.popleft()[2])
        lost.append((now_s + LASTS_S, source, copy))

    @abstractmethod
    def _send_again(self, copy: Any) -> None:
        """Send a copy that was lost."""

    @abstractmethod
    def _forget(self, copy: Any) -> None:
        """Keep a copy no longer."""

    def change_links(self, change: Callable[[Links], object]) -> None:
        """Change the links from now on; what was sent before left under the old conditions."""
        self._hand_over()
        change(self.links)
        self.links.refresh()

    # ---- counts

    @property
    def sent_bytes(self) -> np.ndarray:
        """Bytes sent so far, (traffic classes, hosts) int64."""
        self._hand_over()
        return self._sent

    @property
    def received_bytes(self) -> np.ndarray:
        """Bytes received so far, (traffic classes, hosts) int64."""
        self._hand_over()
        return self._received

    @property
    @abstractmethod
    def transmissions(self) -> int:
        """How many copies were put on links so far."""
