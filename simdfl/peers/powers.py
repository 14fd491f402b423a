"""What a Byzantine peer can see and do beside its protocol's process: everything but break keys."""

from collections.abc import Mapping, Sequence
from copy import deepcopy
from dataclasses import replace
from typing import Any, Protocol

from simpy.events import Event

from contracts_model import Call
from contracts_model.deployment import Deployment, Outcome
from contracts_model.runtime import Contract
from simdfl.chain.block import Block
from simdfl.chain.blockchain import Blockchain
from simdfl.chain.client import ChainClient
from simdfl.crypto.signatures import Keypair
from simdfl.errors import UserError
from simdfl.kernel import Environment, Inbox
from simdfl.network import Message, Network, Traffic
from simdfl.network.data import as_data

ALL_GAS = 30_000_000


def _copy(message: Any) -> Any:
    """Return a message for somebody who may write into it: honest peers read the same one."""
    if isinstance(message, Message):
        return replace(message, content=as_data(message.content))
    return deepcopy(message)


class Owner(Protocol):
    """What :class:`Powers` needs of a :class:`~simdfl.peers.peer.Peer`."""

    env: Environment
    index: int
    keypair: Keypair
    network: Network
    inbox: Inbox
    chain: ChainClient
    behaviour: Any

    def least_bytes(self, content: Any) -> int:
        """Return how many bytes it takes at least to send something."""
        ...


class Powers:
    """A peer's unrestricted actions, given to :meth:`~simdfl.peers.behaviour.Behaviour.acts_freely`.

    Parameters
    ----------
    peer : Owner
        Whose network access, keys and account are used.
    """

    def __init__(self, peer: Owner) -> None:
        self._peer = peer
        self._until_block: list[Event] | None = None

    # ---- who and when

    @property
    def index(self) -> int:
        """The peer's index."""
        return self._peer.index

    @property
    def keypair(self) -> Keypair:
        """The own key: signs whatever it is given."""
        return self._peer.keypair

    @property
    def now_s(self) -> float:
        """Simulated time, seconds."""
        return self._peer.env.now

    def sleep(self, duration_s: float) -> Event:
        """Return what to ``yield`` to wait for `duration_s` simulated seconds."""
        event: Event = self._peer.env.sleep(duration_s)
        return event

    # ---- messages

    def send(
        self,
        receivers: int | Sequence[int],
        topic: str,
        step: int,
        content: Any,
        *,
        sender: int | None = None,
        digest: bytes = b"",
        signature: bytes = b"",
        size_bytes: int = 64,
        traffic: Traffic = Traffic.CONTROL,
    ) -> None:
        """Send anything to anyone over the own links.

        Parameters
        ----------
        receivers : int or sequence of int
            Peers.
        topic, step : str, int
            The slot that the message is to take at the receiver.
        content : object
            What the receiver reads, if it is data (:func:`~simdfl.network.data.as_data`); else it reads None.
        sender : int, optional
            In whose name; one's own by default.
        digest, signature : bytes
            What stands where signed messages have their digest and signature.
        size_bytes : int
            Size of the content on the wire. Gradients, transcripts and evidence take at least their true size.
        traffic : Traffic
            The class under which the bytes are counted.
        """
        name = self.index if sender is None else sender
        header, signed = (str(topic), int(step), int(name)), (bytes(digest), bytes(signature))
        data = as_data(content)
        size_bytes = max(int(size_bytes), self._peer.least_bytes(data))
        message = Message(*header, data, size_bytes, Traffic(traffic), *signed)
        for receiver in [receivers] if isinstance(receivers, int) else receivers:
            self._peer.network.send(message, receiver, source=self.index)

    def heard(self, topic: str, step: int) -> Mapping[int, Any]:
        """Return the messages that have reached this peer in a slot, by sender."""
        return {sender: _copy(message) for sender, message in self._peer.inbox.peek(topic, step).items()}

    def messages(self) -> list[Message]:
        """Return all messages that have reached this peer and are still kept."""
        return [_copy(message) for message in self._peer.inbox.everything() if isinstance(message, Message)]

    # ---- the chain

    @property
    def _client(self) -> ChainClient:
        client = self._peer.chain
        if client is None:
            raise UserError("adversary: this protocol has no contracts to call or read; use verified")
        return client

    @property
    def _chain(self) -> Blockchain:
        return self._client.blockchain

    @property
    def deployment(self) -> Deployment:
        """The contracts with terms and balances, as of the newest block; to be read, not written."""
        return self._chain.job

    @property
    def contracts(self) -> Mapping[str, Contract]:
        """The contracts by name, with their storage."""
        return self.deployment.contracts

    def call(self, contract: str, function: str, *args: Any, **more: Any) -> None:
        """Send a call to a contract in a transaction of one's own.

        ``more`` may name ``value_wei``, ``gas_limit`` and ``tips`` (a factor on the usual priority fee).
        """
        self._client.submit(contract, function, *args, **more)

    def try_call(self, contract: str, function: str, *args: Any, value_wei: int = 0) -> Outcome:
        """Return what a call would do if it ran now; nothing happens."""
        job = self.deployment
        call = Call(self.keypair.address, contract, function, args, value_wei)
        with job.taken_back():
            return job.execute(call, int(self.now_s), ALL_GAS)

    def waiting_calls(self) -> list[Call]:
        """Return all peers' transactions in the mempool."""
        return [transaction.call for transaction in self._chain.mempool.pending()]

    def blocks(self, after: int = 0) -> list[Block]:
        """Return all blocks so far, or those after the one with this number.

        A block has `events`, and a receipt for each transaction in `receipts`, whose `reason` says why it failed.
        """
        return deepcopy(self._chain.blocks[after:])

    def next_block(self) -> Event:
        """Return what to ``yield`` to wait for the next block, which is its value."""
        if self._until_block is None:
            self._until_block = []
            self._chain.on_block.append(self._wake)
        event = Event(self._peer.env)
        self._until_block.append(event)
        return event

    def _wake(self, block: Block) -> None:
        waiting, self._until_block = self._until_block or [], []
        for event in waiting:
            event.succeed(deepcopy(block))

    def open_secrets(self, output: int) -> dict[int, int]:
        """Return the secrets of a beacon output that are known by now, by dealer.

        These are the coalition's own, those that the chain has, and those in the mempool.
        """
        known: dict[int, int] = dict(self._peer.behaviour.shared_notes().get(("secrets", output), {}))
        known |= self._chain.history.secrets[output]
        members = {member: peer for peer, member in enumerate(self._chain.job.terms.members)}
        for call in self.waiting_calls():
            if (call.contract, call.function) == ("beacon", "reveal") and call.args[0] == output:
                known[members[call.sender]] = call.args[1]
        return known
