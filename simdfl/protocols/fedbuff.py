"""FedBuff, written on the public interface of :class:`~simdfl.protocols.node.Node` alone."""

from collections.abc import Collection

import numpy as np

from simdfl.errors import UserError
from simdfl.plugins.protocols import with_traits_of
from simdfl.plugins.registry import is_own
from simdfl.protocols.node import Node, Wait
from simdfl.scenario import Scenario

USUAL_BUFFER = 10
LEAST_BUFFER = 3
"""The fewest updates among which a robust aggregator has a majority."""


@with_traits_of("fedbuff")
class FedBuff(Node):
    """Asynchronous FedAvg: the server steps whenever a buffer of updates is full, however stale they are.

    `protocol.participation` is the share of the clients that train at any time. When one has answered, the server
    draws another. A client contributes at most once to a buffer, and is given up after `contracts.reveal_s`.

    Parameters
    ----------
    buffer_size : int, optional
        Updates for a step (K); by default 10, or half of the clients that train at a time if that is less,
        but at least 3, which a robust aggregator needs.
    staleness_exponent : float
        An update from the model of s steps ago is multiplied by ``(1 + s) ** -staleness_exponent``.

    References
    ----------
    Nguyen et al., "Federated learning with buffered asynchronous aggregation", AISTATS 2022, algorithms 1 and 2.
    """

    def __init__(self, buffer_size: int | None = None, staleness_exponent: float = 0.5) -> None:
        self.buffer_size, self.staleness_exponent = buffer_size, staleness_exponent

    def check_scenario(self, scenario: Scenario) -> None:
        """Refuse a buffer that cannot fill, and a weight that grows with staleness."""
        if self.buffer_size is not None and not 1 <= self.buffer_size <= scenario.peers.count:
            raise UserError(
                f"protocol.params.buffer_size: must be from 1 to peers.count, {scenario.peers.count}, "
                f"got {self.buffer_size}"
            )
        size, rule = self.buffer_size or scenario.peers.count, scenario.protocol.rule
        compares = rule.name not in ("mean", "weighted_mean", "norm_clip") and not is_own(rule.name)
        if compares and size < LEAST_BUFFER:
            key = "protocol.params.buffer_size" if self.buffer_size else "peers.count"
            raise UserError(
                f"{key}: in a buffer of {size}, protocol.rule has no majority to compare an update with; use at "
                f"least {LEAST_BUFFER}"
            )
        if not self.staleness_exponent >= 0:
            raise UserError(
                f"protocol.params.staleness_exponent: must be at least 0, got {self.staleness_exponent}"
            )

    def size_for(self, concurrency: int) -> int:
        """Return the size of the buffer, given how many clients train at a time."""
        return self.buffer_size or min(self.n_peers, max(LEAST_BUFFER, min(USUAL_BUFFER, concurrency // 2)))

    def run(self) -> Wait:
        """Answer each model with a round of local steps."""
        while True:
            x = (yield from self.next_message("model")).content
            self.send(self.server, "update", (yield from self.local_update(x)))
            del x  # an idle client holds no model

    def serve(self) -> Wait:
        """Fill a buffer, and step along its aggregate."""
        x, self.concurrency = self.initial_weights, len(self.cohort)
        size = self.size_for(self.concurrency)
        self.training: dict[int, tuple[int, float]] = {}
        """By client, oldest first: the step whose model it has, and when it is given up."""
        for _ in range(self.steps):
            buffer = yield from self.fill(x, size)
            x = self.descend(x, (yield from self.aggregate(buffer, expected=size)))
            self.finish(x)

    def fill(self, x: np.ndarray, size: int) -> Wait:
        """Return `size` weighted updates by client, or fewer if no other client answers."""
        buffer: dict[int, np.ndarray] = {}
        done: set[int] = set()
        while len(buffer) < size and self.invite(x, done):
            client, (_, deadline_s) = next(iter(self.training.items()))
            got = yield from self.next_message("update", timeout_s=max(0.0, deadline_s - self.now_s))
            if got is None:
                self.give_up(client)
                self.notify(
                    "fedbuff has given up on clients that did not answer in time (figure recorded_given_up); "
                    "raise contracts.reveal_s to wait longer.",
                    "clients_given_up",
                    "contracts.reveal_s",
                )
            elif got.sender in self.training and got.step == self.training[got.sender][0]:
                client, staleness = got.sender, self.step - got.step
                buffer[client] = got.content * (1 + staleness) ** -self.staleness_exponent
                self.record("staleness", staleness)
            else:
                continue  # it was given up before
            self.record("given_up", got is None)
            done.add(client)
            del self.training[client]
        return buffer

    def invite(self, x: np.ndarray, done: Collection[int]) -> bool:
        """Send x to idle clients, drawn uniformly, until enough train; return whether any does."""
        while len(self.training) < min(self.concurrency, self.n_peers - len(done)):
            client = int(self.rng.integers(self.n_peers))
            if client not in self.training and client not in done:
                self.send(client, "model", x)
                self.training[client] = self.step, self.now_s + self.timeout_s
        return bool(self.training)
