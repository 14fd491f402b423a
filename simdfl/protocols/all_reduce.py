"""Butterfly all-reduce: everybody aggregates one part, nobody checks anything.

It is the twin against which overhead is measured, so a mean takes its cheapest form: the butterfly, the
same with relays that add (:mod:`~simdfl.protocols.partial_sums`), or an all-gather of sparse updates.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

import numpy as np

from simdfl.crypto.hashing import digest
from simdfl.kernel.actor import Life
from simdfl.learning.optimisation.compression import bounded
from simdfl.network import Message, Traffic
from simdfl.peers.peer import Seat
from simdfl.protocols.baseline import BaselineJob, BaselinePeer
from simdfl.protocols.parts import filled_entries, make_aggregate, own_first, part_size, split_parts
from simdfl.support.canonical_bytes import canonical_float32
from simdfl.support.memo import Memo


class AllReducePeer(BaselinePeer):
    """One peer of the unverified all-reduce.

    A rule sees one part of every gradient: a rule for whole vectors acts on the part as if it were one.
    """

    def __init__(self, seat: Seat, job: BaselineJob) -> None:
        super().__init__(seat, job)
        self._session = job.session(seat.index)
        own_entries = filled_entries(job.training.n_parameters, job.n_peers)[seat.index]
        self._session.watch = partial(job.tally.weights.add, size=own_entries)
        self._session.sampled_entries //= job.n_peers
        self.incomplete_steps = 0
        """Steps in which a partition of the aggregate did not arrive."""
        self.scatter: Callable[[Message, list[int]], None] = self.network.scatter
        """Sends each of some aggregators its partition."""
        self.send_each: Callable[[Message, list[int]], None] = self.network.send_each
        """Sends its aggregate to some peers."""
        self._sent_s = 0.0

    def run(self) -> Life:
        """Compute, exchange, aggregate one's own part, collect all parts, update."""
        for step in range(self.job.steps):
            if self.has_crashed(step):
                self.network.retire(self.index)
                return
            yield from self.during("COMPUTE", self.compute(step))
            yield from self.during("EXCHANGE", self.exchange(step))
            yield from self.during("AGGREGATE", self.aggregate(step))
            yield from self.during("UPDATE", self.collect(step))

    def exchange(self, step: int) -> Life:
        """EXCHANGE: send part j of one's gradient to aggregator j."""
        n = self.job.n_peers
        gradient = self.contribution(step)
        parts = split_parts(gradient, n)
        size = self.job.training.message_bytes(parts.shape[1], n)
        turn = self.turn(step)
        # Every owner reads its own part of what is sent.
        self.scatter(
            Message("PART", step, self.index, parts, size, Traffic.GRADIENT),
            [owner for owner in own_first(range(n), self.index) if self.sends_part(turn, owner)],
        )
        self._sent_s = self.env.now
        yield self.inbox.collect("PART", step, n, self.env.now + self.job.wait_s)

    def aggregate(self, step: int) -> Life:
        """AGGREGATE one's own part over whatever arrived and send it to all."""
        n = self.job.n_peers
        arrived = {peer: message.content[self.index] for peer, message in self.inbox.peek("PART", step).items()}
        self.show_inputs(step, arrived, range(n))
        sizes = self.job.training.sizes
        added = sum(sizes.part_entries(n, part.size) for part in arrived.values())
        yield self.spend("aggregation", self.device.work_s(added))
        turn = self.turn(step)
        root = self.job.root(self.state, step)
        own_root = None if root is None else split_parts(root, n)[self.index]
        own_weights = split_parts(self.state.params, n)[self.index]
        own_weights.flags.writeable = False
        right = self._session.aggregate(step, arrived, n, own_root, model=own_weights)
        values = self.behaviour.aggregate(turn, right)
        aggregate = make_aggregate(self.job.training.packing.pass_on_sum(bounded(values), n, sizes.nominal))
        size = self.job.training.sum_bytes(n, aggregate.values.size, n)
        message = Message("VALUE", step, self.index, aggregate, size, Traffic.GRADIENT)
        receivers = [peer for peer in own_first(range(n), self.index) if self.sends_aggregate(turn, peer)]
        if self.absence.dropped_in == step and 2 * len(receivers) <= n:  # it stays with the majority's model
            receivers.remove(self.index)
        self.send_each(message, receivers)

    def collect(self, step: int) -> Life:
        """Collect the aggregated parts and update; a part that does not come counts as zero."""
        n = self.job.n_peers
        # Another aggregator may have waited out its deadline before it has sent its part.
        deadline_s = max(self.env.now, self._sent_s + self.job.wait_s) + self.job.wait_s
        got = yield self.inbox.collect("VALUE", step, n, deadline_s)
        self.incomplete_steps += len(got.messages) < n
        vector = np.zeros((n, part_size(self.job.training.n_parameters, n)), dtype=np.float32)
        for owner, message in got.messages.items():
            vector[owner] = message.content.values
        hashes = [got.messages[owner].content.hash if owner in got.messages else b"" for owner in range(n)]
        aggregate = vector.reshape(-1)[: self.job.training.n_parameters]
        self.finish(step, aggregate, digest("simdfl/aggregate", *hashes))


class AllGatherPeer(BaselinePeer):
    """A peer that sends its sparse update to all, as a sum of such updates would be no shorter than its terms.

    It takes a :class:`BaselinePeer`'s arguments, and a memo of `means` that all peers share.
    """

    def __init__(self, seat: Seat, job: BaselineJob, means: Memo) -> None:
        super().__init__(seat, job)
        self._means = means

    def run(self) -> Life:
        """Compute, exchange whole updates, and step along their mean."""
        for step in range(self.job.steps):
            if self.has_crashed(step):
                self.network.retire(self.index)
                return
            yield from self.during("COMPUTE", self.compute(step))
            arrived = yield from self.during("EXCHANGE", self.exchange(step))
            yield from self.during("UPDATE", self.update(step, arrived))

    def exchange(self, step: int) -> Life:
        """EXCHANGE: return the updates (d,) that have arrived by the deadline, by peer."""
        n = self.job.n_peers
        gradient = self.contribution(step)
        size = self.job.training.message_bytes(gradient.size)
        turn = self.turn(step)
        self.network.send_each(
            Message("GRADIENT", step, self.index, gradient, size, Traffic.GRADIENT),
            [peer for peer in own_first(range(n), self.index) if self.sends_part(turn, peer)],
        )
        got = yield self.inbox.collect("GRADIENT", step, n, self.env.now + self.job.wait_s)
        return {peer: message.content for peer, message in got.messages.items()}

    def update(self, step: int, arrived: dict[int, np.ndarray]) -> Life:
        """UPDATE; together, the sparse updates have no more entries to add than one dense vector."""
        self.show_inputs(step, arrived, range(self.job.n_peers))
        yield self.spend("aggregation", self.device.work_s(self.job.training.sizes.nominal))

        def mean() -> tuple[np.ndarray, bytes]:
            values = bounded(self.job.session(self.index).aggregate(step, arrived, self.job.n_peers))
            return values, digest("simdfl/aggregate", canonical_float32(values))

        self.finish(step, *self._means.get((step, *arrived), mean))
