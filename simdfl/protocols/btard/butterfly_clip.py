"""ButterflyClip (BTARD's algorithm 2): an all-reduce in which peer j aggregates part j by CenteredClip."""

from collections.abc import Mapping
from dataclasses import replace
from itertools import groupby
from typing import Any

from simdfl.kernel.actor import Life
from simdfl.learning.optimisation.compression import bounded
from simdfl.network import Message, Traffic
from simdfl.peers.behaviour import Turn
from simdfl.protocols.btard.participant import Participant, StepRecord
from simdfl.protocols.parts import Aggregate, Commitment, make_aggregate, own_first, part_size


class ButterflyClip:
    """One peer's side of the all-reduce, with ELIMINATE for messages that do not arrive."""

    def __init__(self, peer: Participant) -> None:
        self._peer, self._job = peer, peer.job

    def run(self, record: StepRecord) -> Life:
        """Aggregate every part at its owner and share the result; restart whenever a peer is removed."""
        self.send_parts(record)
        while True:
            active = len(self._peer.active)
            record.contributors = [peer for peer in record.commitments if peer in self._peer.active]
            hashes = yield from self.aggregate(record)
            if len(self._peer.active) == active:
                yield from self.receive_aggregates(record, hashes)
            if len(self._peer.active) == active:
                return

    def send_parts(self, record: StepRecord) -> None:
        """Send part j of the own gradient to peer j."""
        commitment = record.commitments.get(self._peer.index)
        if commitment is None:
            return
        turn = self._peer.turn(record)
        instead = self._peer.behaviour.sent_gradient(turn)
        sent = commitment if instead is None else self._peer.commit_to(record, instead)
        size = self._job.training.message_bytes(commitment.parts.shape[1], len(commitment.parts))
        # Every owner reads its own part of what is sent.
        message = Message("PART", record.step, self._peer.index, sent, size, Traffic.GRADIENT)
        around = own_first(record.owners, self._peer.index)
        self._peer.network.scatter(message, [peer for peer in around if self._peer.sends_part(turn, peer)])

    def aggregate(self, record: StepRecord) -> Life:
        """Aggregate the own part by CenteredClip, broadcast its hash and send it; return all owners' hashes."""
        turn = self._peer.turn(record)
        missing = yield from self._peer.await_all(
            "PART", record.contributors, lambda: self._missing_parts(record), self._job.reveal_s / 2
        )
        yield self._peer.spend("hash", self._peer.device.hash_s(self._peer.inputs_bytes(record)))
        accused = self._peer.behaviour.eliminates(turn, missing)
        if accused:
            self._peer.say("AGGREGATE", int(accused[0]))
        else:
            yield self._peer.spend("aggregation", self._peer.aggregation_s(record))
            self._publish_aggregate(record, turn)
        known = set(self._peer.active)  # a complaint holds also if its peer turns out to have gone offline
        said = yield from self._peer.hear_all("AGGREGATE", self._job.reveal_s)
        for peer in [peer for peer, value in said.items() if not isinstance(value, bytes)]:
            if said[peer] not in known:
                self._peer.remove(peer, "banned", "sent neither an aggregate nor a complaint")
        self.eliminate(said, "its part did not arrive")
        return {owner: value for owner, value in said.items() if isinstance(value, bytes)}

    def _missing_parts(self, record: StepRecord) -> list[int]:
        """Return the contributors from which no part with the committed hash has arrived."""
        position = record.owners.index(self._peer.index)

        def has_come(peer: int) -> bool:
            committed = record.commitments[peer]
            return any(
                part is committed
                or (
                    isinstance(part, Commitment)
                    and part.parts.shape == committed.parts.shape
                    and part.hashes[position] == committed.hashes[position]
                )
                for part in (message.content for message in self._peer.received("PART", peer))
            )

        return [peer for peer in record.contributors if not has_come(peer)]

    def _publish_aggregate(self, record: StepRecord, turn: Turn) -> None:
        commitments = [record.commitments[peer] for peer in record.contributors]
        right = self._job.math.aggregate(commitments)[record.owners.index(self._peer.index)]
        values = self._peer.behaviour.aggregate(turn, right.values)
        aggregate = right if values is right.values else make_aggregate(bounded(values))
        self._peer.say("AGGREGATE", aggregate.hash)
        size = self._job.training.sizes.part_bytes(len(record.owners), len(aggregate.values))
        message = Message(
            self._peer.slot("VALUE"), record.step, self._peer.index, aggregate, size, Traffic.GRADIENT
        )

        def message_for(peer: int) -> Message:
            sent = (
                values
                if peer == self._peer.index
                else self._peer.behaviour.aggregate_for(turn, peer, aggregate.values)
            )
            return message if sent is aggregate.values else replace(message, content=make_aggregate(sent))

        around = own_first(self._peer.active, self._peer.index)
        receivers = [peer for peer in around if self._peer.sends_aggregate(turn, peer)]
        for sent, peers in groupby(receivers, message_for):
            self._peer.network.send_each(sent, list(peers))

    def receive_aggregates(self, record: StepRecord, hashes: Mapping[int, bytes]) -> Life:
        """Wait for all aggregated parts, and broadcast a complaint if one is missing."""
        slot, size = self._peer.slot("VALUE"), part_size(self._job.training.n_parameters, len(record.owners))
        values: dict[int, Aggregate] = {}

        def missing() -> list[int]:
            for owner, expected in hashes.items():
                for value in (message.content for message in self._peer.received(slot, owner)):
                    if isinstance(value, Aggregate) and value.hash == expected and value.values.shape == (size,):
                        values[owner] = value
            return [owner for owner in hashes if owner not in values]

        lacking = yield from self._peer.await_all(slot, hashes.keys(), missing, self._job.reveal_s / 2)
        accused = self._peer.behaviour.eliminates(self._peer.turn(record), lacking)
        self._peer.say("RECEIVED", int(accused[0]) if accused else ())
        said = yield from self._peer.hear_all("RECEIVED", self._job.reveal_s)
        self.eliminate(said, "its aggregate did not arrive")
        record.aggregates = [values.get(owner) for owner in record.owners]

    def eliminate(self, said: Mapping[int, Any], reason: str) -> None:
        """ELIMINATE: a missing message cannot be attributed, so both sender and receiver are removed.

        If more than half of the peers complain, only the sender is. `said` maps each complaining peer to the
        sender whose message it lacks.
        """
        most = len(self._peer.active) // 2
        claims = {
            peer: about for peer, about in said.items() if isinstance(about, int) and about in self._peer.active
        }
        for accused in sorted(set(claims.values())):
            claimants = [peer for peer, about in claims.items() if about == accused and peer in self._peer.active]
            if accused not in self._peer.active or not claimants:
                continue
            if len(claimants) > most:
                self._peer.remove(accused, "unseated", reason)
                continue
            self._peer.remove(accused, "unseated", "eliminated as a pair", claimants[0])
            self._peer.remove(claimants[0], "unseated", "eliminated as a pair")
