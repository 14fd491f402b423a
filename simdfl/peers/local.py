"""``network.knowledge: local``: adapters that give simulated peers only what real ones know.

* A peer's index and storage of the chain end at the last block delivered to it.
* A message carries its author's newest block, and waits at a receiver that lacks it (:mod:`simdfl.peers.early`).
  A bulk message waits after its header, as TCP's flow control allows.
* Every bulk message passes the receiver's admission control, and its sender does not learn the verdict. A
  rejected one occupies both links with the bytes that leave before the reset arrives.
"""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Any
from weakref import WeakKeyDictionary

from simdfl.chain.blockchain import Blockchain
from simdfl.chain.channel import make_client
from simdfl.chain.client import ChainClient
from simdfl.chain.view import LocalView, StateChanges
from simdfl.kernel import Inbox
from simdfl.kernel.inbox import Backlog
from simdfl.network import Message, Network
from simdfl.network.message import HEADER_BYTES
from simdfl.network.tcp import FIRST_WINDOW, SHORT_BYTES
from simdfl.peers.adapters import SimulatedTransport
from simdfl.peers.early import EarlyMessages
from simdfl.peers.peer import Seat


class LocalKnowledge:
    """The local adapters of all peers of a run.

    Parameters
    ----------
    chains : sequence of Blockchain
        The run's chains, before their first block. Messages refer to the blocks of the first.
    """

    def __init__(self, network: Network, chains: Sequence[Blockchain]) -> None:
        self.network, self._main = network, chains[0]
        self._changes = {chain.name: StateChanges(chain) for chain in chains}
        self.early = [EarlyMessages() for _ in range(network.n_peers)]
        """By peer, the messages that wait for a block."""
        self.block_of: WeakKeyDictionary[Message, int] = WeakKeyDictionary()
        """The header field that simulated messages lack: the author's newest block."""
        self.backlogs: list[Backlog] = []
        self._clients: dict[int, ChainClient] = {}
        self._topics: set[str] = set()
        network.on_rejected = self._waste

    def seat(self, seat: Seat) -> Seat:
        """Return a seat with the local adapters."""
        return replace(seat, transport=LocalTransport(self, seat.index), connect=partial(self._connect, seat))

    def _connect(self, seat: Seat, chain: Blockchain, inbox: Inbox) -> ChainClient:
        view = LocalView(self._changes[chain.name])
        client = make_client(seat.index, seat.keypair, chain, self.network, inbox, view)
        if chain is self._main:
            self._clients[seat.index], client.on_head = client, self.early[seat.index].advance
        return client

    def stamp(self, message: Message, peer: int) -> int:
        """Return the block that a message refers to; a peer that sends it first names its own newest."""
        if message.topic not in self._topics:  # the compiled engine must not deliver it past the buffer
            self._topics.add(message.topic)
            for backlog in self.backlogs:
                backlog.listen(message.topic)
        return self.block_of.setdefault(message, self._clients[peer].head)

    def _waste(self, message: Message, source: int, target: int) -> None:
        """Send what leaves of a rejected message: one round trip's worth, and at least TCP's initial window."""
        if self.network.is_down(source):
            return
        links = self.network.conditions
        bps = min(links.up_bps[source], links.down_bps[target], links.link_bps(source, target))
        round_trip_s = links.round_trip_s(source, target)
        bps = min(bps, 8.0 * links.goodput(source, target, round_trip_s, links.loss).bytes_per_s)
        in_flight = bps / 8.0 * round_trip_s if round_trip_s else 0.0
        size_bytes = int(min(message.size_bytes, max(FIRST_WINDOW, in_flight)))
        stub = Message("JUNK", message.step, source, None, size_bytes - HEADER_BYTES, message.traffic)
        self.network.carry(stub, source, (target,))


class LocalTransport(SimulatedTransport):
    """One peer's :class:`~simdfl.peers.ports.Transport`, which knows nothing of a receiver's verdict."""

    # ruff: noqa: D102

    def __init__(self, knowledge: LocalKnowledge, index: int) -> None:
        super().__init__(knowledge.network, index)
        self._knowledge = knowledge

    def attach(self, inbox: Inbox) -> None:
        buffered: Any = _BufferedInbox(self._knowledge, self._index, inbox)
        super().attach(buffered)

    def send(self, message: Message, target: int) -> bool:
        block, send = self._knowledge.stamp(message, self._index), partial(super().send, message, target)
        if self.is_offline and target != self._index:
            self._network.when_back(self._index, partial(self.send, message, target))
        elif message.size_bytes > SHORT_BYTES and 0 <= target < self._network.n_peers:
            self._knowledge.early[target].offer(self._index, block, HEADER_BYTES, send)
        else:
            send()
        return True

    def send_each(self, message: Message, targets: Sequence[int]) -> None:
        self._knowledge.stamp(message, self._index)
        if message.size_bytes <= SHORT_BYTES:
            super().send_each(message, targets)
        else:
            self._network.share(message)
            for target in targets:
                self.send(message, target)

    def broadcast(self, message: Message) -> None:
        self._knowledge.stamp(message, self._index)
        super().broadcast(message)


class _BufferedInbox:
    """An inbox as the network sees it: deliveries pass through the buffer of early messages."""

    def __init__(self, knowledge: LocalKnowledge, index: int, inbox: Inbox) -> None:
        self._knowledge, self._early, self._inbox = knowledge, knowledge.early[index], inbox

    def __getattr__(self, name: str) -> Any:
        return getattr(self._inbox, name)

    def take_from(self, backlog: Backlog) -> None:
        self._knowledge.backlogs.append(backlog)
        self._inbox.take_from(backlog)

    def deliver(self, topic: str, step: int, sender: int, message: Message) -> None:
        take = partial(self._inbox.deliver, topic, step, sender, message)
        self._early.offer(sender, self._knowledge.block_of.get(message, 0), message.size_bytes, take)
