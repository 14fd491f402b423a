"""The chain as an actor: it admits transactions, makes blocks as its source finds them, and sends them to peers.

A block is executed on the contracts once it is final (:mod:`simdfl.chain.forks`), and carries its parent's hash.
Two things are idealised. All peers use one entry point, so they never see different heads. And Byzantine
proposers choose what to censor only at execution, so they know slightly more than they really could.
"""

from bisect import bisect_right
from collections.abc import Callable, Sequence

from contracts_model import Event
from contracts_model.deployment import Deployment
from contracts_model.gas import intrinsic_and_floor_gas
from contracts_model.runtime import Revert
from simdfl.chain.block import Block, BlockProduced, ContractEvent, block_hash, event_json, first_hash
from simdfl.chain.demand import Demand
from simdfl.chain.execution import Execution
from simdfl.chain.forks import Header, Tree
from simdfl.chain.history import ChainHistory
from simdfl.chain.mempool import Precedence, by_tip
from simdfl.chain.profiles import ChainProfile
from simdfl.chain.proposer import ProposerPolicy
from simdfl.chain.rollback import make_rollbacks
from simdfl.chain.sources import Found
from simdfl.chain.transaction import Receipt, Transaction
from simdfl.crypto.hashing import digest
from simdfl.crypto.signatures import recover
from simdfl.errors import CryptoError
from simdfl.kernel import Actor, Environment
from simdfl.kernel.actor import Life
from simdfl.network import Message, Network, Traffic
from simdfl.network.transport import LASTS_S
from simdfl.rng import Rng
from simdfl.support.memo import Memo
from simdfl.trace import Tracer

BLOCK_HEADER_BYTES = 512
EVENT_BYTES = 96
"""A log entry as a light client receives it: topic, address and the proof's share."""
BARRIERS = {"Locked", "Summed", "StepOpened"}
"""Events that let a step go on: all commitments, the votes on a sum, or the beacon's output are there."""


def is_call(nonce: int, sender: int, message: Message) -> bool:
    """Return whether a message holds a transaction."""
    return isinstance(message.content, Transaction)


def sync_digest(chain_id: bytes, head: int, count: int) -> bytes:
    """Return what a peer signs to request the blocks after its head; `count` is a sequence number."""
    return digest("simdfl/sync", chain_id, head.to_bytes(8, "little"), count.to_bytes(8, "little"))


class Blockchain(Actor):
    """The block source, with the job's contracts deployed on it.

    Parameters
    ----------
    network : Network
        Transactions arrive at its infrastructure host; blocks leave from there.
    tracer : Tracer
        Receives blocks and contract events.
    name : str
        Tells apart the chains of one run: their messages, events and signatures.
    manifest : bytes
        Digest of the job's manifest. Every signature and every block binds it.
    """

    def __init__(
        self,
        env: Environment,
        network: Network,
        job: Deployment,
        profile: ChainProfile,
        tracer: Tracer,
        name: str = "chain",
        rng: Rng | None = None,
        manifest: bytes = b"",
    ) -> None:
        super().__init__(env)
        self._network = network
        self.job = job
        self.profile = profile
        self._trace = tracer
        self.name = name
        self.chain_id = first_hash(name, job.terms.run, manifest)
        self.seed = job.terms.run + name.encode()
        """Seeds the proposer selection, identically on every machine."""
        self.blocks: list[Block] = []
        """The final blocks."""
        rng = rng or Rng(0)
        others = None  # background traffic
        if profile.demand is not None:
            stream = rng.stream("outside-demand", name)
            others = Demand(profile.demand, profile.gas_limit, profile.block_time_s, stream, profile.elasticity)
        self.execution = Execution(job, profile, others)
        self.mempool, self.nonces = self.execution.mempool, self.execution.nonces
        self.tree = Tree(profile.timing.delay_s, profile.depth)
        self.rejected = self.expired = 0
        self._rng = rng.stream("blocks", name)
        self._forced = list(profile.reorgs)
        self._published_s: list[float] = []
        """Since when peers may act on each published block."""
        self._times_s: list[float] = []
        self.barriers_s: list[tuple[float, float]] = []
        self.waits_s: list[tuple[bytes, float]] = []
        self._arrived_s: dict[bytes, float] = {}
        """By signature, when a pending transaction arrived."""
        self._called_s: dict[tuple[bytes, int], float] = {}
        """By sender and nonce, when a pending transaction first arrived, before any fee bump."""
        self.history = ChainHistory(rollbacks=make_rollbacks(job.terms))
        self.on_block: list[Callable[[Block], None]] = []
        self.proposers: ProposerPolicy | None = None
        self._proposer = 0
        self._before = Memo(64)
        self._asked: dict[int, int] = {}
        """By peer, the sequence number of its last sync request."""
        self._sent_again_s: dict[tuple[int, int], float] = {}
        """By peer and block number, when the block was last resent on request."""
        for event in job.genesis_events:
            self.history.record(event)
        self._connect()

    def _connect(self) -> None:
        """Listen at the chain's entry point."""
        self._network.attach(self._network.host, self.inbox)
        self.inbox.admit("TX", is_call)
        self.inbox.listen("TX", self._receive)
        self.inbox.admit("SYNC", self._is_from_member)
        self.inbox.listen("SYNC", self._serve_sync)

    def signing_digest(self, transaction: Transaction) -> bytes:
        """Return the digest that the sender of a transaction signs for this chain."""
        return transaction.signing_digest(self.chain_id)

    def post(self, message: Message) -> None:
        """Send a peer's transaction to the chain's entry point, unless it is already pending there."""
        if not self.mempool.has(message.content):
            self._network.send(message, self._network.host)

    def busy_until_s(self, peer: int) -> float:
        """Return when all of a peer's transactions so far have been sent: here they leave at once."""
        return 0.0

    def _receive(self, step: int, sender: int, message: Message) -> None:
        """Admit a transaction to the mempool if its calldata are right and its sender has an account."""
        transaction: Transaction = message.content
        if not self._is_valid(transaction) or not self._pool(transaction):
            self.rejected += 1

    def admit(self, transaction: Transaction) -> None:
        """Add a transaction to the mempool without the network: the owner is located at this host."""
        self._pool(transaction)

    def blocks_since(self, transaction: Transaction) -> list[Block]:
        """Return the final blocks made since a transaction's first bid arrived."""
        called_s = self._called_s.get((transaction.call.sender, transaction.nonce), self.env.now)
        return self.blocks[bisect_right(self._times_s, called_s) :]

    def blocks_waited(self, transaction: Transaction) -> int:
        """Return how many blocks a transaction's latest bid has waited, including those not final yet.

        The result is 1 if no final block is younger than the first bid. Testing the latest bid instead would let
        an attacker match each priority fee just before it is offered, and slow the escalation.
        """
        now_s, times_s = self.env.now, self._times_s
        if not self.blocks_since(transaction):
            return 1
        waited = len(times_s) - bisect_right(times_s, self._arrived_s.get(transaction.signature, now_s))
        return max(1, waited) + self.tree.head.number - len(self.blocks)

    def _pool(self, transaction: Transaction) -> bool:
        """Add a transaction to the mempool; return whether it is new there.

        Anybody can replay a peer's old transactions, so included ones are evicted when its quota is full.
        """
        if self.mempool.is_full(transaction.call.sender):
            self.mempool.remove_included(self.nonces)
        self._called_s.setdefault((transaction.call.sender, transaction.nonce), self.env.now)
        is_new = self.mempool.add(transaction)
        if is_new:
            self._arrived_s[transaction.signature] = self.env.now
        return is_new

    def _is_valid(self, transaction: Transaction) -> bool:
        numbers = transaction.nonce, transaction.gas_limit, transaction.max_fee_wei, transaction.priority_fee_wei
        if any(type(number) is not int for number in (*numbers, transaction.call.value_wei)):
            return False  # True is signed as 1, but would appear in the block as True
        if type(transaction.call.contract) is not str or type(transaction.call.function) is not str:
            return False  # a subclass of str could be signed under another name
        if transaction.priority_fee_wei > transaction.max_fee_wei:
            return False  # EIP-1559
        try:
            signer = recover(self.signing_digest(transaction), transaction.signature)
            encoded = self.job.calldata(transaction.call)
        except CryptoError, OverflowError, Revert, ValueError:
            return False
        calldata_gas = max(intrinsic_and_floor_gas(transaction.calldata))
        within = calldata_gas <= transaction.gas_limit <= self.profile.tx_gas_cap
        bound = encoded == transaction.calldata
        return within and bound and signer == transaction.call.sender and signer in self.job.balances

    @property
    def base_fee_wei(self) -> int:
        """Base fee of the next block, wei per gas."""
        return self.execution.base_fee_wei

    def published_by(self, at_s: float) -> int:
        """Return the number of the newest block on which peers could act at a time."""
        return bisect_right(self._published_s, at_s)

    @property
    def stale(self) -> int:
        """Number of blocks that were made but are not on the canonical chain."""
        return self.tree.made - self.tree.head.number

    @property
    def fees_wei(self) -> int:
        """Fees paid so far."""
        return self.execution.fees_wei

    def run(self) -> Life:
        """Take the blocks that the source finds, for ever."""
        for found in self.profile.timing.found(self._rng):
            yield self.env.until_time(found.at_s)
            self._take(found)

    @property
    def stopped_s(self) -> float:
        """Total time for which the chain's clock has stalled; only the sidechain's clock does."""
        return 0.0

    def _take(self, found: Found) -> None:
        """Add a block to the tree, and execute those that have become final."""
        if self._forced and found.at_s >= self._forced[0][0] and self.tree.head.number:
            header = self.tree.overtake(found, self._forced.pop(0)[1])
        else:
            header = self.tree.place(found)
        self._propose(header)
        header.arrivals = self.mempool.arrivals
        for settled in self.tree.settle():
            self._produce(settled)
        self._publish()

    def _produce(self, header: Header) -> None:
        """Execute a block, with the transactions that its proposer had received."""
        number, clock_s, base_fee_wei = header.number, header.at_s - self.stopped_s, self.base_fee_wei
        timestamp_s = int(clock_s)
        self._proposer = self._proposer_of(header)
        self._let_expire(header.at_s)
        receipts = self.execution.execute(
            number, clock_s, header.arrivals, self._includes, self._precedence(header)
        )
        leader = header.maker if self.profile.timing.elects else None
        events: tuple[Event, ...] = ()
        own_gas, outside_gas = 0, self.execution.outside_gas
        if receipts:  # most blocks of a job are empty
            self._note_barriers(receipts)
            events = tuple(event for receipt in receipts for event in receipt.events)
            own_gas = sum(receipt.gas_used for receipt in receipts)
        parent = self.blocks[-1].hash if self.blocks else self.chain_id
        block = Block(
            number,
            timestamp_s,
            parent,
            block_hash(number, timestamp_s, parent, base_fee_wei, receipts, outside_gas, leader),
            base_fee_wei,
            own_gas + outside_gas,
            tuple(receipts),
            events,
            outside_gas,
            leader,
            self.execution.outside_tips_wei,
        )
        self._append(block, header.at_s)

    def _append(self, block: Block, at_s: float) -> None:
        """Add an executed block that was made at `at_s` to the chain, its index and the trace."""
        self.blocks.append(block)
        self._times_s.append(at_s)
        if block.receipts:
            own_gas = block.gas_used - block.outside_gas
            self._trace(self.env.now, BlockProduced(block.number, block.hash, len(block.receipts), own_gas))
        for receipt in block.receipts:
            self.history.take(receipt)
        for event in block.events:
            self._trace(self.env.now, ContractEvent(event.name, event_json(event.fields)))
        for watcher in self.on_block:
            watcher(block)

    def _let_expire(self, at_s: float) -> None:
        """Drop the transactions that had expired when a block was made."""
        if self.profile.expiry_s is None:
            return
        earliest_s = at_s - self.profile.expiry_s
        self.expired += self.mempool.drop(lambda t: self._arrived_s.get(t.signature, at_s) < earliest_s)

    def _note_barriers(self, receipts: Sequence[Receipt]) -> None:
        """Record the latency of every transaction that ended a phase, until peers may act on it.

        With elected leaders, also record the inclusion delay of every transaction.
        """
        profile, now_s = self.profile, self.env.now
        later_s = profile.timing.settled_at(now_s) - now_s
        later_s += (profile.confirmations - profile.depth) * profile.block_time_s
        for receipt in receipts:
            called_s = self._called_s.get((receipt.sender, receipt.nonce), now_s)
            if self.profile.timing.elects:
                self.waits_s.append((receipt.sender, now_s - called_s))
            self._arrived_s.pop(receipt.signature, None)
            self._called_s.pop((receipt.sender, receipt.nonce), None)
            self._note_latency(receipt, now_s - called_s + later_s)

    def _note_latency(self, receipt: Receipt, latency_s: float) -> None:
        if any(event.name in BARRIERS for event in receipt.events):
            self.barriers_s.append((self.env.now, latency_s))

    def _proposer_of(self, header: Header) -> int:
        """Return the proposer of a block."""
        return 0 if self.proposers is None else self.proposers.draw(self.seed, header)

    def _propose(self, header: Header) -> None:
        """Let a block's proposer add its front-running copies."""
        if self.proposers is not None:
            for copy in self.proposers.copies(self._proposer_of(header), self.mempool.pending()):
                self.mempool.add(copy)

    def _includes(self, transaction: Transaction) -> bool:
        """Return whether this block's proposer includes an executable transaction."""
        return self.proposers is None or self.proposers.includes(self._proposer, transaction)

    def _precedence(self, header: Header) -> Precedence:
        """Return how the proposer of this block orders it."""
        if self.proposers is None:
            return by_tip
        return self.proposers.precedence(self._proposer, header.at_s)

    def has_made(self, block: object) -> bool:
        """Return whether this is one of the chain's final blocks."""
        return any(known is block for known in reversed(self.blocks))

    def _publish(self) -> None:
        """Send peers the blocks on which they may act now; those without events tell them nothing."""
        last, settled_at = self.tree.head.number - self.profile.confirmations, self.profile.timing.settled_at
        while (place := len(self._published_s)) < last and settled_at(self._times_s[place]) <= self.env.now:
            block = self.blocks[place]
            self._published_s.append(self.env.now)
            if self._is_news(block):
                self._network.send_each(self._block_message(block), self._followers())

    def _followers(self) -> range:
        """Return the hosts that are sent blocks."""
        return range(self._network.n_peers)

    def _is_news(self, block: Block) -> bool:
        """Return whether they are sent this one."""
        return bool(block.events)

    def before(self, number: int) -> int:
        """Return the last block before `number` that peers are sent, 0 for none: those without events are not."""
        earlier = (at for at in range(number - 1, 0, -1) if self._is_news(self.blocks[at - 1]))
        return self._before.get(number, lambda: next(earlier, 0))

    def _block_message(self, block: Block) -> Message:
        """Return the message with a block's header and events."""
        size = BLOCK_HEADER_BYTES + EVENT_BYTES * len(block.events)
        size += self._further_bytes(block)
        return Message(f"BLOCK:{self.name}", block.number, self._network.host, block, size, Traffic.CHAIN)

    def _further_bytes(self, block: Block) -> int:
        """Return what peers download beside the events: the transactions that proved a dealing."""
        return sum(
            len(receipt.calldata)
            for receipt in block.receipts
            if any(event.name == "Proven" for event in receipt.events)
        )

    def _is_from_member(self, head: int, sender: int, message: Message) -> bool:
        """Return whether a sync request is authentic and fresh; forged ones would allow bandwidth DoS."""
        members, count = self.job.terms.members, message.content
        is_new = type(count) is int and self._asked.get(sender, 0) < count < 1 << 64
        if not (is_new and 0 <= sender < len(members)):
            return False
        return recover(sync_digest(self.chain_id, head, count), message.signature) == members[sender]

    def _serve_sync(self, head: int, sender: int, message: Message) -> None:
        """Send a peer that was down the blocks after its head, as far as peers may act on them.

        Blocks sent in the last minute are still in transit, and are skipped. Otherwise an attacker could saturate
        this host's link by requests, and a peer's link by interrupting it. No request is refused for coming too
        early, because the adversary could replay it once thousands of blocks follow its head.
        """
        self._asked[sender] = message.content
        for block, published_s in zip(self.blocks[head:], self._published_s[head:], strict=False):
            sent_s = self._sent_again_s.get((sender, block.number), published_s)
            if self._is_news(block) and self.env.now > sent_s + LASTS_S:
                self._sent_again_s[sender, block.number] = self.env.now
                self._network.send(self._block_message(block), sender)
