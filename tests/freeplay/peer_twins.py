"""Two copies of one peer, with the same keys: both run honest code, and each knows another half of the others.

Nothing in their code is wrong, so they show what follows from a divided view alone (Twins: Bano et al.,
OPODIS 2021).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from simdfl.network import Message, Network
from simdfl.peers import Behaviour
from simdfl.peers.adapters import SimulatedTransport
from simdfl.peers.peer import Seat
from simdfl.protocols.verified import VerifiedPeer
from simdfl.simulation import World


class HalfNetwork:
    """A peer's network access that reaches some of the others only."""

    def __init__(self, network: Network, reached: frozenset[int]) -> None:
        self._network, self._reached = network, reached

    def __getattr__(self, name: str) -> Any:
        return getattr(self._network, name)

    def attach(self, host: int, inbox: Any) -> None:
        """Attach nothing: :class:`TwoInboxes` is attached for both copies."""

    def neighbours(self, peer: int) -> list[int]:
        """Return the neighbours that are reached."""
        return [neighbour for neighbour in self._network.neighbours(peer) if neighbour in self._reached]

    def send(self, message: Message, target: int, source: int | None = None) -> bool:
        """Send, if the target is reached."""
        return target in self._reached and self._network.send(message, target, source)

    def send_each(self, message: Message, targets: Sequence[int]) -> None:
        """Send to the targets that are reached."""
        self._network.send_each(message, [target for target in targets if target in self._reached])

    def broadcast(self, message: Message, first_hops: Sequence[int] | None = None) -> None:
        """Broadcast by way of the neighbours that are reached."""
        hops = self.neighbours(message.sender) if first_hops is None else first_hops
        self._network.broadcast(message, [hop for hop in hops if hop in self._reached])


class TwoInboxes:
    """Hands what arrives to the copy that knows its sender; what no peer sends, to both."""

    is_selective = False

    def __init__(self, copies: list[tuple[frozenset[int], Any]]) -> None:
        self._copies = copies

    def deliver(self, topic: str, step: int, sender: int, message: Any) -> None:
        """Take a message."""
        for known, inbox in self._copies:
            if sender in known:
                inbox.deliver(topic, step, sender, message)


def add_twin(world: World, index: int) -> None:
    """Add a second copy of a peer to a world that has not begun; the first copy becomes honest too."""
    assert world.chain is not None
    first = world.peers[index]
    assert isinstance(first, VerifiedPeer)
    n = world.network.n_peers
    halves = [frozenset({index, world.network.host, *range(side, n, 2)}) for side in (0, 1)]
    first.behaviour = Behaviour()
    seat = Seat(
        first.env,
        index,
        first.keypair,
        Behaviour(),
        first.device,
        first.slowness,
        HalfNetwork(world.network, halves[1]),  # type: ignore[arg-type]
    )
    second = VerifiedPeer(seat, world.chain, first.job)
    first.network = HalfNetwork(world.network, halves[0])  # type: ignore[assignment]
    first.transport = SimulatedTransport(first.network, index)
    world.network.transport.inboxes[index] = TwoInboxes(  # type: ignore[call-overload]
        [(halves[0], first.inbox), (halves[1], second.inbox)]
    )
    world.others.append(second)
