"""Where attacks change the phase SUM: the decisions on partitions, sums and reports that ``btard`` asks too."""

from collections import defaultdict

import numpy as np

from simdfl.aggregation.checked_sum import Plan, as_int32, sketch
from simdfl.kernel.actor import Life
from simdfl.learning.optimisation.compression import bounded
from simdfl.parameters import STAGE_S
from simdfl.peers.behaviour import Turn, overrides
from simdfl.protocols.parts import part_size, split_parts
from simdfl.protocols.verified.partitioned.messages import REPORT
from simdfl.protocols.verified.partitioned.summing import PartitionedExchange
from simdfl.support.canonical_bytes import same_bits


class DeviantPartitionedExchange(PartitionedExchange):
    """Withheld, false and equivocal partitions, sums and reports."""

    def _sent_values(self, turn: Turn) -> np.ndarray:
        instead = self._peer.behaviour.sent_gradient(turn)
        return super()._sent_values(turn) if instead is None else bounded(instead)

    def _partitions(self, turn: Turn) -> dict[int, np.ndarray]:
        behaviour = self._peer.behaviour
        parts = super()._partitions(turn)
        if (other := behaviour.other_gradient(turn)) is not None:
            parts.update(zip(turn.roster[1::2], split_parts(other, len(turn.roster))[1::2], strict=True))
        return {to: part for to, part in parts.items() if self._peer.sends_part(turn, to)}

    def _totals(self, turn: Turn, plan: Plan, total: np.ndarray, receivers: list[int]) -> dict[bytes, list[int]]:
        behaviour = self._peer.behaviour
        if not (overrides(behaviour, "aggregate") or overrides(behaviour, "aggregate_for")):
            reached = [other for other in receivers if self._peer.sends_aggregate(turn, other)]
            return super()._totals(turn, plan, total, reached)
        right = plan.decode(total)

        def encode(values: np.ndarray) -> bytes:
            if values.shape != right.shape:
                return b""
            return as_int32(total + (bounded(values).astype(np.float64) - right) / plan.unit).tobytes()

        chosen = behaviour.aggregate(turn, right.copy())
        content = encode(chosen)
        excess = total.astype(np.int64) - np.frombuffer(content or total.tobytes(), "<i4")
        behaviour.shared_notes()["excess", turn.peer] = {turn.step: excess}
        sent = defaultdict(list, {content: [turn.peer]})
        for other in receivers:
            if other != turn.peer and self._peer.sends_aggregate(turn, other):
                values = behaviour.aggregate_for(turn, other, chosen)
                is_same = same_bits(values, chosen) or np.array_equal(values, chosen)
                sent[content if is_same else encode(values)].append(other)
        return sent

    def _tell_owners(self, turn: Turn, topic: str, *pieces: bytes) -> Life:
        """Hold a late report back until the other owners are about to object."""
        peer = self._peer
        if topic == REPORT and peer.behaviour.acts_late(turn, "report"):
            due_s = self._until_s if self._timetable is None else self._timetable.planned_s(REPORT)
            yield peer.env.sleep(max(0.0, due_s - STAGE_S - peer.env.now))
            self._works_from_s = peer.env.now
        yield from super()._tell_owners(turn, topic, *pieces)

    def _own_report(self, turn: Turn, plan: Plan, seed: bytes) -> bytes | None:
        """Show the behaviour the report as one row for each partition, and add up the rows that it returns."""
        peer = self._peer
        if not peer.behaviour.sends_report(turn):
            return None
        if not overrides(peer.behaviour, "report"):
            return super()._own_report(turn, plan, seed)
        term = plan.term(turn.contributors.index(turn.peer), peer.job.values(peer.own_gradients[turn.step]))
        positions, offsets = np.divmod(np.arange(len(term)), part_size(len(term), len(turn.roster)))

        def sketch_partition(owner: int, integers: np.ndarray | int) -> np.ndarray:
            return sketch(seed, np.where(positions == turn.roster.index(owner), integers, 0))

        def shift(part: int) -> np.ndarray:
            excess = peer.behaviour.shared_notes().get(("excess", part), {}).get(turn.step)
            return sketch_partition(part, 0 if excess is None else excess[offsets])

        rows = np.stack([sketch_partition(owner, term) for owner in turn.roster])
        told, _ = peer.behaviour.report(turn, rows, np.zeros(len(rows), np.int64), shift)
        return bytes(told.sum(axis=0).astype("<i8").tobytes())
