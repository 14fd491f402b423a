"""Asynchronous gossip: each peer trains at its own pace and gives its model away; nobody waits for anybody.

Peer i repeats, ``steps`` times:

1. merge the models that have arrived since its last step into x_i;
2. compute the gradient at x_i and step along it;
3. send x_i to one neighbour drawn at random.

Models carry the weights of GoSGD, a sum-weight gossip: each peer starts with weight 1; a message takes half of
its sender's weight along, and a receiver of weight a that merges a model of weight b moves by b / (a + b)
towards it and keeps a + b. No weight is lost, so that a model counts for as much as went into it although nothing
is symmetric. The paper sends with probability p to any peer; here a message goes to a neighbour after every step.
Models that wait together are merged together, by the gossip rule.

A peer pushes at most once per latency of its last push, as with a blocking send. That only paces a model whose
step is shorter than a latency, and which would otherwise finish its training before any other model arrives.

Weights are the sender's word; nobody can check them. The pairwise averaging of AD-PSGD, in which both
sides change at once, is not offered: a message moves its receiver alone.

References
----------
Blot, Picard, Cord, Thome, "Gossip training for deep learning", arXiv 1611.09726, 2016, section 3 (GoSGD).
Lian, Zhang, Zhang, Liu, "Asynchronous decentralized parallel stochastic gradient descent", ICML 2018 (AD-PSGD).
"""

from dataclasses import dataclass

import numpy as np

from simdfl.kernel.actor import Life
from simdfl.network import Message, Traffic
from simdfl.peers.peer import Seat
from simdfl.protocols.gossip import GossipJob, GossipPeer, read

WEIGHT_BYTES = 8
LEAST_WEIGHT = 1e-300
"""A peer that only gives would halve its weight to nothing in a thousand steps."""


@dataclass(frozen=True, eq=False)
class Parcel:
    """A model on its way: the vector (d,) and the weight that its sender claims."""

    vector: np.ndarray
    weight: float


class AsyncGossipPeer(GossipPeer):
    """One peer of asynchronous gossip."""

    def __init__(self, seat: Seat, job: GossipJob) -> None:
        super().__init__(seat, job)
        self.weight = 1.0
        self.pushed = 0
        self.merged = 0
        self._next_push_s = 0.0
        self._arrived: list[Message] = []
        self.inbox.listen("PUSH", lambda step, sender, message: self._arrived.append(message))

    def run(self) -> Life:
        """Merge, learn, push; when done, take no more models."""
        for step in range(self.job.steps):
            if self.has_crashed(step):
                break
            yield from self.merge(step)
            yield from self.compute(step)
            self.finish(step, self.adapt(step, self.state.params))
            yield from self.push(step)
        self.inbox.listen("PUSH", lambda step, sender, message: None)

    def merge(self, step: int) -> Life:
        """Take in what has arrived."""
        if not self._arrived:
            return
        messages, self._arrived = self._arrived, []
        parcels, senders = [one.content for one in messages], [one.sender for one in messages]
        self.merged += len(messages)
        weights = np.array([self.weight, *(parcel.weight for parcel in parcels)])
        vectors = [parcel.vector for parcel in parcels]
        mixed, duration_s = self.mix(step, self.state.params, vectors, weights / weights.sum(), senders)
        self.weight = float(weights.sum())
        self.adopt(mixed, self.state.opt_state)
        yield self.spend("aggregation", duration_s)

    def push(self, step: int) -> Life:
        """Give the model to a neighbour drawn at random, and with it half of the weight."""
        targets = self.job.partners.targets(step, self.index)
        if not targets:  # a sink of a directed graph
            return
        turn = self.turn(step)
        yield from self.hold_back(turn)
        if self.env.now < self._next_push_s:
            yield self.env.until_time(self._next_push_s)
        self.weight = max(self.weight / 2, LEAST_WEIGHT)
        draw = self.job.rng.stream("push", self.index, step)
        neighbour = int(draw.choice(targets, 1, replace=False)[0])
        self._next_push_s = self.env.now + self.network.conditions.one_way_s(self.index, neighbour)
        if self.sends_part(turn, neighbour):
            vector = self.tell(turn, neighbour)
            size_bytes = self.job.training.message_bytes(vector.size) + WEIGHT_BYTES
            parcel = Parcel(read(vector), self.weight)
            message = Message("PUSH", step, self.index, parcel, size_bytes, Traffic.GRADIENT)
            self.network.send(message, neighbour)
            self.pushed += 1
