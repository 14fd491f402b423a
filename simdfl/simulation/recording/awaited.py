"""What limited the transfers that steps have waited for.

A bulk message is *awaited* if its arrival wakes its receiver or is passed on, and the job has not gone on without
it. Each instant counts once, for the awaited message on its way that arrives last. So one slow client outweighs
any number of fast ones.
"""

from collections import defaultdict, deque
from typing import NamedTuple

from simdfl.network import Message, Traffic
from simdfl.network.bulk.limits import Limits
from simdfl.simulation.recording.observer import Observer

OPEN_SPANS = 4096
"""Older spans are added up, and a later arrival no longer replaces them."""


class _Span(NamedTuple):
    begin_ns: int
    end_ns: int
    shares: dict[int | str, float]


class AwaitedTransfers:
    """Adds up the time of awaited transfers by their limits."""

    def __init__(self, observer: Observer) -> None:
        self._observer = observer
        self._spans: deque[_Span] = deque()
        self._closed_ns = 0
        self._totals_ns: dict[int | str, float] = defaultdict(float)

    def note(self, now_ns: int, target: int, message: Message, limits: Limits) -> None:
        """Take a message whose arrival has had an effect."""
        if message.traffic == Traffic.GRADIENT and self._is_left_behind(message.step, target):
            return
        spans = self._spans
        begin_ns = max(limits.asked_ns, self._closed_ns)
        while spans and spans[-1].begin_ns >= begin_ns:
            spans.pop()
        if spans and spans[-1].end_ns > begin_ns:
            spans[-1] = spans[-1]._replace(end_ns=begin_ns)
        spans.append(_Span(begin_ns, now_ns, limits.shares))
        if len(spans) > OPEN_SPANS:
            self._close_oldest()

    def _is_left_behind(self, step: int, target: int) -> bool:
        observer = self._observer
        return step + 1 in observer.steps or (observer.has_server and observer.tally.was_missed(step, target))

    def _close_oldest(self) -> None:
        span = self._spans.popleft()
        self._closed_ns = span.end_ns
        for limit, share in span.shares.items():
            self._totals_ns[limit] += share * (span.end_ns - span.begin_ns)

    def totals_ns(self) -> dict[int | str, float]:
        """Return the times by limit, as in :class:`~simdfl.network.bulk.limits.Limits`, once the run is over."""
        while self._spans:
            self._close_oldest()
        return self._totals_ns
