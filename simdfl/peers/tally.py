"""Counts what became of the updates that peers owed: used, late or skipped. No protocol reads it."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator

import numpy as np

from simdfl.aggregation.rows import is_usable
from simdfl.peers.weight_log import WeightLog

FATES = USED, LATE, SKIPPED = "updates_used", "updates_late", "updates_skipped"


class UpdateTally:
    """What peers have sent, and what their aggregators had at their deadlines.

    An update is *used* if at least half of the aggregators that waited for it had it, and else *late*.
    It is *skipped* if it was never sent, or was dropped.

    >>> tally = UpdateTally()
    >>> for peer in (0, 1):
    ...     tally.sent(0, peer)
    >>> tally.collected(0, due=[0, 1, 2], arrived=[0])
    >>> [fate for step, peer, fate in tally.fates()]
    ['updates_used', 'updates_late', 'updates_skipped']
    """

    def __init__(self) -> None:
        self.fewest_inputs: dict[int, int] = {}
        """By step, the least number of usable inputs on which an aggregator ran."""
        self.crashes: set[tuple[int, int]] = set()
        """The step and the peer of each crash with a return."""
        self.weights = WeightLog()
        """What the aggregators have made of the updates that they had."""
        self._sent: dict[int, set[int]] = defaultdict(set)
        self._dropped: dict[int, set[int]] = defaultdict(set)
        self._dropped_out: set[tuple[int, int]] = set()
        self._due: dict[int, Counter[int]] = defaultdict(Counter)
        self._missed: dict[int, Counter[int]] = defaultdict(Counter)

    def sent(self, step: int, peer: int, update: np.ndarray | None = None) -> None:
        """Note that a peer has sent its update (d,); aggregators drop one that is not finite."""
        self._sent[step].add(peer)
        if update is not None and not is_usable(np.ravel(update)):
            self.dropped(step, [peer])

    def dropped(self, step: int, peers: Iterable[int]) -> None:
        """Note that these peers' updates are left out even if they arrive."""
        self._dropped[step].update(peers)

    def chosen(self, step: int, peers: Collection[int]) -> None:
        """Note that all aggregators take only these peers' updates, of those that were sent."""
        others = self._sent[step].difference(peers)
        self.collected(step, others, others)
        self.dropped(step, others)

    def dropped_out(self, step: int, peer: int) -> None:
        """Note that a peer has fallen silent within a step: an update of it that is missing is not late."""
        self._dropped_out.add((step, peer))

    def collected(self, step: int, due: Collection[int], arrived: Collection[int]) -> None:
        """Note whose updates one aggregator has waited for, and which of these it has."""
        self._due[step].update(due)
        if missed := set(due).difference(arrived):
            self._missed[step].update(missed)

    def aggregated(self, step: int, peers: Collection[int]) -> None:
        """Note on whose inputs one aggregator runs."""
        count = len(peers) - sum(peer in peers for peer in self._dropped.get(step, ()))
        self.fewest_inputs[step] = min(count, self.fewest_inputs.get(step, count))

    def count_sent(self) -> int:
        """Return how many updates were sent in all."""
        return sum(map(len, self._sent.values()))

    def has_gaps(self, step: int) -> bool:
        """Return whether an aggregator has missed an update of this step."""
        return step in self._missed

    def was_missed(self, step: int, peer: int) -> bool:
        """Return whether an aggregator has gone on without a peer's update."""
        return peer in self._missed.get(step, ())

    def unsent(self, step: int) -> set[int]:
        """Return the peers whose update an aggregator has waited for, and who have not sent it so far."""
        return self._due.get(step, Counter()).keys() - self._sent.get(step, set())

    def of_step(self, step: int) -> UpdateTally:
        """Return a copy that knows only one step."""
        copy = UpdateTally()
        copy._sent[step].update(self._sent.get(step, ()))
        copy._dropped[step].update(self._dropped.get(step, ()))
        copy._due[step].update(self._due.get(step, ()))
        copy._missed[step].update(self._missed.get(step, ()))
        copy._dropped_out = self._dropped_out
        return copy

    def missed(self) -> Iterator[tuple[int, int]]:
        """Yield the step and the peer of each update that was sent, and that any aggregator has missed."""
        return ((step, peer) for step, peers in self._missed.items() for peer in peers.keys() & self._sent[step])

    def fates(self) -> Iterator[tuple[int, int, str]]:
        """Yield the step, the peer and one of :data:`FATES` for each update that was due."""
        for step, due in self._due.items():
            missed = self._missed.get(step, Counter())
            for peer, waiting in due.items():
                if peer in self._dropped[step] or peer not in self._sent[step]:
                    yield step, peer, SKIPPED
                elif 2 * missed[peer] > waiting:
                    yield step, peer, SKIPPED if (step, peer) in self._dropped_out else LATE
                else:
                    yield step, peer, USED
