"""A peer's access to the chain: signed transactions out, blocks in, events into its inbox."""

from collections.abc import Callable
from typing import Any

from contracts_model import Call, Event
from contracts_model.abi import AbiError
from simdfl.chain import mempool
from simdfl.chain.account import Account
from simdfl.chain.block import WAKING_EVENTS, Block
from simdfl.chain.blockchain import Blockchain, sync_digest
from simdfl.chain.profiles import ChainProfile
from simdfl.chain.transaction import Transaction
from simdfl.chain.view import SharedView
from simdfl.crypto.signatures import Keypair
from simdfl.errors import UserError
from simdfl.kernel import Inbox
from simdfl.kernel.actor import Life
from simdfl.network import Message, Network, Traffic
from simdfl.parameters import (
    BUMP_BLOCKS,
    DEFAULT_GAS_LIMIT,
    NAMED_GAS_LIMIT,
    ORDINARY_GAS,
    PEER_GAS_LIMIT,
    SOON,
    VALIDATOR_GAS_LIMIT,
)


class ChainClient(Account):
    """One peer's client: the simulator's adapter of the port :class:`~simdfl.peers.ports.Chain`.

    Parameters
    ----------
    peer : int
        The peer's index in the network.
    chain : Blockchain
        Where calldata is encoded (a local computation) and where transactions go.
    inbox : Inbox
        Receives events as ``<chain>:<name>``.
    view : SharedView, optional
        What the peer knows of the chain; by default the index and storage that all peers share.
    """

    def __init__(
        self,
        peer: int,
        keypair: Keypair,
        chain: Blockchain,
        network: Network,
        inbox: Inbox,
        view: SharedView | None = None,
    ) -> None:
        super().__init__(keypair, chain)
        self.peer = peer
        self._view = view or SharedView(chain)
        self.history, self.storage = self._view.history, self._view.storage
        self.head = 0
        self.on_head: Callable[[int], object] = lambda head: None
        """Called with a block's number after its events have reached the inbox."""
        self._early: dict[int, Block] = {}
        self._fetched = 0
        self.opened_in: dict[int, Block] = {}
        """By step, the block that opened it."""
        self._needed: dict[int, Callable[[], bool]] = {}
        """By nonce, whether a transaction that any peer could submit is still needed."""
        self._network = network
        self._inbox = inbox
        self.raised: set[bytes] = set()
        """Signatures of the own fee-bumped transactions."""
        network.on_return(peer, self._fetch)
        self._listen()
        for name in WAKING_EVENTS:  # chain events come only from blocks, never from peers
            inbox.reserve(f"{chain.name}:{name}")
        for event in chain.job.genesis_events:
            self._take(event)

    def _listen(self) -> None:
        self._take_blocks(f"BLOCK:{self._chain.name}")

    def _take_blocks(self, topic: str) -> None:
        """Take the blocks that come on a topic, if the chain has agreed on them, as a light client can check."""
        self._inbox.admit(topic, lambda step, sender, message: self._chain.has_made(message.content))
        self._inbox.listen(topic, self._receive)

    @property
    def blockchain(self) -> Blockchain:
        """The chain itself: its mempool, blocks and storage are public."""
        return self._chain

    @property
    def profile(self) -> ChainProfile:
        """The chain's public parameters."""
        return self._chain.profile

    @property
    def stopped_s(self) -> float:
        """Total time for which the chain's clock has stalled."""
        return self._chain.stopped_s

    @property
    def busy_until_s(self) -> float:
        """When all own transactions so far will have been sent."""
        return self._chain.busy_until_s(self.peer)

    def on_block(self, handler: Callable[[Block], None]) -> None:
        """Call ``handler(block)`` as soon as ``history`` and ``storage`` include a block."""
        self._view.handlers.append(handler)

    def calldata(self, contract: str, function: str, *args: Any) -> bytes:
        """Return the ABI encoding of a call."""
        return self._chain.job.calldata(Call(self.keypair.address, contract, function, args))

    def arguments(self, contract: str, calldata: bytes) -> tuple[Any, ...]:
        """Return the arguments that `calldata` encodes."""
        return self._chain.job.decode_call(b"", contract, calldata).args

    @property
    def block_time_s(self) -> float:
        """Seconds between blocks."""
        return self._chain.profile.block_time_s

    @property
    def pause_s(self) -> float:
        """Seconds after which a peer repeats an unanswered request."""
        return self._chain.profile.pause_s

    def gas_limit(self, named: int = 0, more: int = 0) -> int:
        """Return the gas limit of a transaction that names `named` peers and needs `more` extra gas.

        It covers ending a phase, which any transaction may do.
        """
        terms = self._chain.job.terms
        for_peers = max(PEER_GAS_LIMIT * terms.n_peers, NAMED_GAS_LIMIT * named)
        gas_limit = DEFAULT_GAS_LIMIT + for_peers + VALIDATOR_GAS_LIMIT * terms.validators + more
        return min(gas_limit, self._chain.profile.tx_gas_cap)

    @property
    def inclusion_s(self) -> float:
        """Seconds within which a transaction sent now is typically included, allowing for forks."""
        return self._chain.profile.inclusion_s()

    @property
    def answer_s(self) -> float:
        """Seconds within which a transaction sent now is typically included and seen by peers."""
        return self._chain.profile.answer_s()

    @property
    def confirmation_s(self) -> float:
        """Typical seconds from a block until it is final."""
        return self._chain.profile.confirmations * self.block_time_s

    def when_s(self, timestamp_s: float) -> float:
        """Return the simulated time at which the chain's clock shows `timestamp_s`, unless it stalls first."""
        return timestamp_s + self._chain.stopped_s

    def sleep(self, seconds: float) -> Life:
        """Let `seconds` pass on the chain's clock."""
        chain, env, stopped_s = self._chain, self._chain.env, self._chain.stopped_s
        ends_s = env.now + seconds
        yield env.sleep(max(0.0, seconds))
        while chain.stopped_s > stopped_s and (left_s := ends_s + chain.stopped_s - stopped_s - env.now) > 0.0:
            yield env.sleep(max(left_s, self.block_time_s))

    def submit(
        self,
        contract: str,
        function: str,
        *args: Any,
        value_wei: int = 0,
        gas_limit: int | None = None,
        tips: int = 1,
        is_needed: Callable[[], bool] | None = None,
    ) -> int:
        """Sign and send a transaction with `tips` times the usual priority fee; return its nonce.

        If `is_needed` turns false while it is pending, a no-op replaces it.
        """
        self._forget_taken()
        transaction = self.sign(contract, function, args, value_wei, gas_limit, tips)
        if is_needed is not None:
            self._needed[transaction.nonce] = is_needed
        self._post(transaction)
        return transaction.nonce

    def insist(self, contract: str, function: str, *args: Any, value_wei: int = 0) -> None:
        """Submit a transaction in a retry loop, unless it is still pending: the mempool has a quota."""
        self._forget_taken()
        call = Call(self.keypair.address, contract, function, args, value_wei)
        if all(waiting.call != call for waiting in self._waiting.values()):
            self.submit(contract, function, *args, value_wei=value_wei)

    def has_waiting_calls(self, function: str | None = None) -> bool:
        """Return whether this peer has pending transactions, at all or for one function."""
        self._forget_taken()
        return any(function in (None, waiting.call.function) for waiting in self._waiting.values())

    def _forget_taken(self) -> None:
        super()._forget_taken()
        self._needed = {nonce: is_needed for nonce, is_needed in self._needed.items() if nonce in self._waiting}

    def _post(self, transaction: Transaction) -> None:
        """Send a transaction once the mempool has room for it, and monitor it if it can be outbid.

        A transaction that the mempool dropped would leave a nonce gap, and block all later ones.
        """
        self._waiting[transaction.nonce] = transaction
        if transaction.nonce >= self._chain.nonces.get(self.keypair.address, 0) + mempool.MOST_WAITING:
            self._chain.env.at(self._chain.env.now + self.block_time_s, lambda: self._post(transaction))
            return
        size = transaction.size_bytes
        self._chain.post(Message("TX", transaction.nonce, self.peer, transaction, size, Traffic.CHAIN))
        if self._chain.profile.base_fee_wei or self._chain.profile.may_wait:
            self._look_after(transaction, self._chain.tree.head.number + BUMP_BLOCKS)

    def _look_after(self, transaction: Transaction, last: int) -> None:
        """Check a pending transaction shortly after block `last` is expected.

        A bump just before a block would miss it, and fees would then grow only with every other block.
        """
        env, head = self._chain.env, self._chain.tree.head
        begun_s = env.now - (env.now - head.at_s) % self.block_time_s
        env.at(begun_s + (last - head.number + SOON) * self.block_time_s, lambda: self._bump(transaction, last))

    def _bump(self, transaction: Transaction, last: int) -> None:
        """Replace a pending transaction by one with higher fees.

        With forks, a block that is not final yet may already include the old one, which then stands.
        """
        self._forget_taken()
        if self._waiting.get(transaction.nonce) is not transaction:
            return
        if self._chain.tree.head.number < last:
            self._look_after(transaction, last)
            return
        if self._network.is_down(self.peer):  # on reconnection: a block later it may be down again
            self._network.when_back(self.peer, lambda: self._bump(transaction, last))
            return
        is_needed = self._needed.get(transaction.nonce, lambda: True)()
        spare_gas = self.gas_limit() - ORDINARY_GAS
        raised = self._raise_bid(transaction, spare_gas) if is_needed else self._take_back(transaction)
        if raised is not transaction:
            self.raised.add(raised.signature)
        self._post(raised)

    def _take_back(self, transaction: Transaction) -> Transaction:
        """Return a no-op that pays just enough to replace a pending transaction."""
        del self._needed[transaction.nonce]
        call, tip_wei = Call(self.keypair.address, "treasury", "fund"), transaction.replacing_tip_wei
        fees_wei = transaction.max_fee_wei + tip_wei - transaction.priority_fee_wei, tip_wei
        calldata = self._chain.job.calldata(call)
        return self._signed(Transaction(call, calldata, transaction.nonce, ORDINARY_GAS, *fees_wei))

    def sign(
        self,
        contract: str,
        function: str,
        args: tuple[Any, ...],
        value_wei: int,
        gas_limit: int | None,
        tips: int = 1,
    ) -> Transaction:
        """Return the signed transaction."""
        try:
            limit = self.gas_limit() if gas_limit is None else gas_limit
            return super().sign(contract, function, args, value_wei, limit, tips)
        except AbiError as error:
            raise UserError(f"adversary: peer {self.peer} calls {contract}.{function} with {error}") from error

    def _fetch(self) -> None:
        """Ask for the blocks after one's head."""
        self._fetched += 1
        signature = self.keypair.sign(sync_digest(self._chain.chain_id, self.head, self._fetched))
        request = Message("SYNC", self.head, self.peer, self._fetched, 8, Traffic.CHAIN, signature=signature)
        self._network.send(request, self._network.host)

    def _receive(self, step: int, sender: int, message: Message) -> None:
        """Act on blocks in chain order, buffering those that arrive before their parent."""
        block = message.content
        if block.number > self.head:
            self._early[block.number] = block
        while self._early and self._chain.before(first := min(self._early)) <= self.head:
            self._act_on(self._early.pop(first))

    def _act_on(self, block: Block) -> None:
        """Take the events of a block."""
        self._view.reach(block)
        self.head = block.number
        for event in block.waking_events:
            if event.name == "StepOpened":
                self.opened_in[event.fields["step"]] = block
            self._take(event)
        self.on_head(block.number)

    def _take(self, event: Event) -> None:
        fields = WAKING_EVENTS.get(event.name)
        if fields is not None:
            source = event.fields[fields[0]] if fields[0] else 0
            slot = event.fields[fields[1]] if fields[1] else 0
            topic = f"{self._chain.name}:{event.name}"
            self._inbox.learn(topic, slot, source, event)
