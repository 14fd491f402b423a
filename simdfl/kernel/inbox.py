"""Inboxes: an actor waits for a quorum of messages on a topic and step, never for single messages.

Messages are stored by (topic, step) and sender; the first copy from a sender counts. So the network may
deliver a flood of n² copies with one dictionary access each and wake each actor once.

A network may keep deliveries back that wake and call nobody, and that no check must admit (a :class:`Backlog`).
The inbox takes them before anybody looks into it, and tells the network after how many more a wait can end.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Protocol

from simpy.events import Event

from simdfl.kernel.environment import DEADLINE, Environment

Slot = tuple[str, int]
IsPast = Callable[[str, int], bool]
"""``is_past(topic, step)`` tells whether an inbox has just forgotten a slot."""


@dataclass(frozen=True)
class Collected:
    """What a wait brought, and whether all that was asked for came in time."""

    held: dict[int, Any]
    complete: bool

    @cached_property
    def messages(self) -> dict[int, Any]:
        """Messages by sender, in ascending order; many who wait never look."""
        return {sender: self.held[sender] for sender in _ascending(self.held)}


@dataclass(eq=False)
class _Wait:
    event: Event
    need: int
    senders: frozenset[int] | None
    deadline: Event | None = None
    began_s: float = 0.0


class Backlog(Protocol):
    """Deliveries to one inbox that a network keeps back."""

    count: Callable[[], int]
    """Tells how many are kept back."""

    def pull(self) -> Iterable[tuple[Sequence[int], Sequence[Any]]]:
        """Return the senders and messages kept back, slot by slot, each in the order of arrival.

        They are then no longer kept.
        """

    def watch(self, topic: str, step: int, missing: int) -> None:
        """Deliver, and do not keep back, the `missing`-th next message of a slot; 0 ends the watch."""

    def listen(self, topic: str) -> None:
        """Keep back nothing of a topic."""


class Inbox:
    """The messages of one actor."""

    def __init__(self, env: Environment) -> None:
        self._env = env
        self._slots: dict[Slot, dict[int, Any]] = {}
        self._waits: dict[Slot, list[_Wait]] = {}
        self._listeners: dict[str, Callable[[int, int, Any], object]] = {}
        self._checks: dict[str, Callable[[int, int, Any], bool]] = {}
        self._expects: dict[str, Callable[[int, int, int], bool]] = {}
        self.asked: Counter[tuple[int, str, int, int]] = Counter()
        """By whom, topic, step and sender, how many bulk messages somebody may send because it was asked."""
        self.taken: Counter[tuple[int, str, int, int]] = Counter()
        """How many of them it has sent."""
        self.on_taken: Callable[[str, int], None] = lambda topic, size_bytes: None
        """Is told the topic and the size of each long message that the actor begins to read."""
        self._forgotten: dict[tuple[str, ...], tuple[int, Collection[int]]] = {}
        """By the beginnings of topics, before which step all is forgotten, but for some steps."""
        self.on_forget: list[Callable[[IsPast], None]] = []
        """Called by :meth:`forget`, so that an actor prunes its other records of a slot with its messages."""
        self._conflicts: Callable[[str, int, int, Any, Any], None] | None = None
        self._backlog: Backlog | None = None
        self.timed_out_s = 0.0
        """The total length of the waits that have ended at their deadlines."""
        self._is_selective = False

    @property
    def is_selective(self) -> bool:
        """Whether to take only what is admitted or listened to: else anybody could fill the memory."""
        return self._is_selective

    @is_selective.setter
    def is_selective(self, is_selective: bool) -> None:
        self._pull()
        self._is_selective = is_selective

    def take_from(self, backlog: Backlog) -> None:
        """Take what the network keeps back before anybody looks."""
        self._backlog = backlog
        for topic in (*self._listeners, *self._checks):
            backlog.listen(topic)
        for slot in self._waits:
            self._watch(slot)

    def _pull(self) -> None:
        """Store what was kept back: it wakes and calls nobody.

        Where no sender is known yet and none comes twice, and so it is as a rule, a slot takes all at once.
        """
        if self._backlog is None or not self._backlog.count():
            return
        for senders, messages in self._backlog.pull():
            if self._is_selective:
                continue
            slot = self._slots.setdefault((messages[0].topic, messages[0].step), {})
            fresh = dict(zip(senders, messages, strict=True))
            if len(fresh) == len(messages) and slot.keys().isdisjoint(fresh):
                slot.update(fresh)
                continue
            for sender, message in zip(senders, messages, strict=True):
                slot.setdefault(sender, message)

    def _watch(self, key: Slot) -> None:
        """Tell the network how many more messages the nearest wait on a slot needs."""
        if self._backlog is None or key[0] in self._checks:
            return
        slot = self._slots.get(key, {})
        missing = [self._lacks(slot, wait) for wait in self._waits.get(key, ())]
        self._backlog.watch(*key, max(1, min(missing)) if missing else 0)

    def listen(self, topic: str, handler: Callable[[int, int, Any], object]) -> None:
        """Hand every message of `topic` to ``handler(step, sender, message)`` instead of storing it."""
        self._pull()
        self._listeners[topic] = handler
        if self._backlog is not None:
            self._backlog.listen(topic)

    def admit(
        self,
        topic: str,
        fits: Callable[[int, int, Any], bool],
        expects: Callable[[int, int, int], bool] = lambda step, sender, size_bytes: False,
    ) -> None:
        """Take a message of `topic` only if ``fits(step, sender, message)``; whoever sent it.

        Only its end shows that. A long one is read to its end if ``expects(step, sender, size_bytes)``.
        """
        self._pull()
        self._checks[topic], self._expects[topic] = fits, expects
        if self._backlog is not None:
            self._backlog.listen(topic)  # the verdict depends on what the actor knows when a message arrives

    def reserve(self, topic: str) -> None:
        """Take nothing of `topic` that is sent: the actor alone tells it, by :meth:`learn`."""
        self.admit(topic, lambda step, sender, message: False)

    def learn(self, topic: str, step: int, sender: int, message: Any) -> None:
        """Take what the actor has found out itself, in place of what it knew before."""
        if topic in self._listeners:
            self._listeners[topic](step, sender, message)
            return
        self._pull()
        slot = self._slots.setdefault((topic, step), {})
        slot[sender] = message
        self._wake((topic, step), slot)

    def admits(self, topic: str, step: int, sender: int, message: Any) -> bool:
        """Return whether a message would be taken if its sender had not sent one before."""
        fits = self._checks.get(topic)
        if fits is None:
            return topic in self._listeners or not self._is_selective
        return fits(step, sender, message)

    def expects(self, topic: str, step: int, sender: int, size_bytes: int) -> bool:
        """Return whether a long message may be what the actor lacks, as far as its header tells."""
        if topic not in self._expects or sender in self.peek(topic, step):
            return False
        for topics, (before_step, but) in self._forgotten.items():
            if step < before_step and step not in but and topic.startswith(topics):
                return False
        return self._expects[topic](step, sender, size_bytes)

    def on_conflict(self, handler: Callable[[str, int, int, Any, Any], None]) -> None:
        """Call ``handler(topic, step, sender, first, second)`` when a slot is filled twice, differently."""
        self._conflicts = handler

    def deliver(self, topic: str, step: int, sender: int, message: Any) -> None:
        """Take a message that arrives now; the first from a sender in a slot counts."""
        if topic in self._listeners:
            if self.admits(topic, step, sender, message):
                self._listeners[topic](step, sender, message)
            return
        if self._backlog is not None:
            self._pull()
        key, fits = (topic, step), self._checks.get(topic)
        if fits is None:
            if self._is_selective:
                self._watch(key)
                return
        elif sender in self._slots.get(key, ()) or not fits(step, sender, message):
            return
        slot = self._slots.setdefault(key, {})
        first = slot.setdefault(sender, message)
        if first is message:
            self._wake(key, slot)
        elif self._conflicts is not None and first != message:
            self._conflicts(topic, step, sender, first, message)

    def _end_waits(self, key: Slot) -> None:
        """Take note that waits on a slot have ended."""
        if not self._waits[key]:
            del self._waits[key]
        self._watch(key)

    def _wake(self, key: Slot, slot: dict[int, Any]) -> None:
        """End the waits on a slot that has got what they need."""
        waits = self._waits.get(key)
        if not waits:
            return
        for wait in tuple(waits):
            if len(slot) >= wait.need and self._lacks(slot, wait) <= 0:
                waits.remove(wait)
                if wait.deadline is not None:
                    wait.deadline.callbacks.clear()  # else what was collected is kept until then
                wait.event.succeed(self._collected(slot, wait, complete=True))
        if not waits or self._backlog is not None:
            self._end_waits(key)

    @staticmethod
    def _lacks(slot: dict[int, Any], wait: _Wait) -> int:
        """Return a lower bound on the messages that a wait needs, which is positive unless it has all.

        Senders are compared only once there are enough, so that a delivery takes constant time until then.
        """
        if wait.senders is None or len(slot) < wait.need:
            return wait.need - len(slot)
        return len(wait.senders.difference(slot))

    @staticmethod
    def _collected(slot: dict[int, Any], wait: _Wait, complete: bool) -> Collected:
        if wait.senders is None or wait.senders == slot.keys():
            return Collected(slot.copy(), complete)
        return Collected({sender: slot[sender] for sender in wait.senders if sender in slot}, complete)

    def collect(
        self,
        topic: str,
        step: int,
        need: int | Collection[int],
        deadline_s: float | None = None,
    ) -> Event:
        """Wait for a quorum.

        Parameters
        ----------
        topic, step : str, int
            The slot to wait on.
        need : int or collection of int
            How many distinct senders must have been heard, or exactly which.
        deadline_s : float, optional
            Absolute time at which the wait ends all the same. A message that arrives then still counts.

        Returns
        -------
        Event
            Its value is a :class:`Collected`.
        """
        self._pull()
        wait = self._make_wait(need)
        slot = self._slots.get((topic, step), {})
        if self._lacks(slot, wait) <= 0:
            return wait.event.succeed(self._collected(slot, wait, complete=True))
        if deadline_s is not None and deadline_s < self._env.now:
            return wait.event.succeed(self._collected(slot, wait, complete=False))
        self._waits.setdefault((topic, step), []).append(wait)
        self._watch((topic, step))
        if deadline_s is not None:
            wait.began_s = self._env.now
            wait.deadline = self._env.at(deadline_s, lambda: self._give_up(topic, step, wait), DEADLINE)
        return wait.event

    def _make_wait(self, need: int | Collection[int]) -> _Wait:
        if isinstance(need, int):
            return _Wait(Event(self._env), need, None)
        return _Wait(Event(self._env), len(need), frozenset(need))

    def _give_up(self, topic: str, step: int, wait: _Wait) -> None:
        self._pull()
        self.timed_out_s += self._env.now - wait.began_s
        waits = self._waits.get((topic, step), [])
        if wait in waits:
            waits.remove(wait)
            self._end_waits((topic, step))
        slot = self._slots.get((topic, step), {})
        wait.event.succeed(self._collected(slot, wait, complete=False))

    def peek(self, topic: str, step: int) -> dict[int, Any]:
        """Return what has arrived on a slot, by sender, without waiting; ask again after a ``yield``."""
        if self._backlog is not None:
            self._pull()
        return self._slots.get((topic, step), {})

    def everything(self) -> list[Any]:
        """Return all messages that are kept, slot by slot in the order in which the slots were first filled."""
        self._pull()
        return [message for slot in self._slots.values() for message in slot.values()]

    def discard(self, topic: str, step: int, sender: int) -> None:
        """Drop a message that turned out to be worthless, so that another copy can take its slot."""
        self._pull()
        self._slots.get((topic, step), {}).pop(sender, None)

    def forget(self, topics: tuple[str, ...], before_step: int, but: Collection[int] = ()) -> None:
        """Drop messages and waits of steps before `before_step` on topics that begin with one of `topics`.

        Those of some steps are kept.
        """
        self._pull()
        self._forgotten[topics] = before_step, but

        def is_past(topic: str, step: int) -> bool:
            return step < before_step and step not in but and topic.startswith(topics)

        for table in (self._slots, self._waits):
            for slot in [s for s in table if s[1] < before_step and is_past(*s)]:
                del table[slot]
                if table is self._waits:
                    self._watch(slot)
        for counts in (self.asked, self.taken):
            for key in [key for key in counts if key[2] < before_step and is_past(key[1], key[2])]:
                del counts[key]
        for handler in self.on_forget:
            handler(is_past)


def _ascending(slot: dict[int, Any]) -> Iterable[int]:
    """Return the senders of a slot in ascending order; where none is missing, without sorting."""
    is_full = bool(slot) and min(slot) == 0 and max(slot) == len(slot) - 1
    return range(len(slot)) if is_full else sorted(slot)
