"""Anchoring: the contracts run on the peers' sidechain, and a base chain holds stakes and checkpoints.

An anchor is one checkpoint per epoch: the hash of the sidechain block that ended the epoch, the active set at its
lock, and the banned peers. All peers sign it, and one posts it with a majority of signatures. The last anchor
names the first block after which the job and its disputes are over, and every member's payout.

The content is a function of the blocks alone, not of the time at which a peer reads them. This prevents a
split-view attack: a Byzantine proposer delivers a block to half of the peers at that moment, they sign different
anchors, and none gets a majority.
"""

from collections.abc import Callable
from functools import partial

from contracts_model.anchor import SLOWEST_CLOCK, anchor_body
from contracts_model.formats import mask_words
from contracts_model.storage import mask_of
from contracts_model.terms import ENDED
from simdfl.chain.block import Block
from simdfl.crypto.hashing import sha256
from simdfl.kernel.actor import Life
from simdfl.network import Message, Traffic
from simdfl.parameters import TICK_S
from simdfl.peers.fetch import backoff
from simdfl.protocols.verified.peer import Member

ANCHOR_BYTES = 96
Content = tuple[bytes, list[int], list[int], list[int]]
"""Block hash, signers of the next anchor, banned peers, and payouts in wei."""


def anchor_gas_limit(n_peers: int) -> int:
    """Return a gas limit that covers any anchor, including the last, which stores every peer's payout."""
    return 400_000 + 27_000 * n_peers


class Anchoring:
    """One peer's client of the anchor contract on the base chain.

    Parameters
    ----------
    base : object
        The chain on which the anchor contract is deployed.
    """

    def __init__(self, peer: Member, base: object) -> None:
        self._peer = peer
        self._contents: dict[int, Content] = {}
        """The anchor to sign, by block number."""
        self._last = 0
        """Number of the block that the final anchor refers to."""
        self._passed_on: dict[int, int] = {}
        """By signer, the newest epoch whose signature this peer has relayed."""
        peer.chain.on_block(self._note)
        peer.transport.relay_if("ANCHOR", self._let_pass)
        peer.inbox.admit("ANCHOR", self._is_signed)
        self.base = peer.client_of(base)

    def _is_signed(self, epoch: int, signer: int, message: Message) -> bool:
        """Return whether a message is an authentic signature of an anchor, for an epoch of this job."""
        terms = self._peer.job.terms
        can_be = epoch <= terms.last_step // terms.epoch_outputs and message.payload_bytes <= ANCHOR_BYTES
        return can_be and self._peer.job.messenger.is_authentic(message)

    def _let_pass(self, message: Message) -> bool:
        """Return whether to relay a signature, and record it: once, for this epoch or the previous one."""
        epoch, signer, newest = message.step, message.sender, self._peer.newest_epoch
        is_new = newest - 1 <= epoch <= newest and epoch > self._passed_on.get(signer, -1)
        if not (is_new and self._is_signed(epoch, signer, message)):
            return False
        self._passed_on[signer] = epoch
        return True

    def run(self) -> Life:
        """Pay in the stake, anchor every epoch, settle, and withdraw the payout."""
        peer, terms = self._peer, self._peer.job.terms
        self.base.submit("anchor", "register", value_wei=terms.deposit_wei)
        for step in range(terms.epoch_outputs, terms.last_step + 1, terms.epoch_outputs):
            peer.also(self._anchor_epoch(step // terms.epoch_outputs - 1, step))
        yield from self._until_over()
        if not peer.over.triggered:
            # No anchor came in time, so all stakes are refunded. Bans would cost nothing now: end the job.
            peer.over.succeed()
        else:
            yield from self._until_last_block()
            if self._last:
                yield from self._insist(peer.newest_epoch, self._contents[self._last])
        yield from self._until_settled()
        self.base.submit("anchor", "withdraw")
        until_s = peer.env.now + terms.register_s  # a fork or censorship can delay the transaction
        while self.base.has_waiting_calls() and peer.env.now < until_s:
            yield peer.env.sleep(self.base.block_time_s)

    def _until_last_block(self) -> Life:
        """Wait for the block of the final anchor, but no longer than the base chain does.

        The sidechain makes no block without a transaction. So if an adjourned dispute times out, ``close_books``
        is submitted to produce one.
        """
        peer = self._peer
        ends_s = peer.chain.storage.phase().deadline_s + peer.job.terms.court_s + peer.tick_s
        while not 0 < self._last <= peer.chain.head and peer.env.now <= self.base.storage.anchor_due_s():
            if not self._last and peer.env.now > peer.chain.when_s(ends_s):
                peer.chain.insist("ledger", "close_books")
                ends_s += peer.job.terms.vote_s
            yield peer.env.sleep(peer.chain.block_time_s)

    def _until_settled(self) -> Life:
        """Wait for the final anchor, or until the contract accepts none.

        The margin allows for a late anchor in a block that is not final yet, and for whole-second timestamps.
        """
        env, storage, answer_s = self._peer.env, self.base.storage, self.base.answer_s
        while not storage.is_settled() and env.now < (over_s := storage.anchor_due_s() + answer_s + TICK_S):
            yield env.sleep(over_s + TICK_S - env.now)

    def _until_over(self) -> Life:
        """Wait for the end of the job, or for the anchor deadline if too many peers are gone for good."""
        peer, storage = self._peer, self.base.storage
        left_s = float(storage.anchor_window_s())
        while not peer.over.triggered and left_s > 0.0:
            yield peer.over | peer.env.sleep(left_s)
            left_s = storage.anchor_due_s() + self.base.answer_s - peer.env.now

    def _insist(self, epoch: int, content: Content) -> Life:
        """Sign an anchor again until it or a later one is posted, or the deadline has passed.

        Retries are needed as an offline peer misses signatures. They back off exponentially, since failed
        transactions cost fees, up to the length of an epoch that uses every deadline. Gossip loses signatures
        during link outages, so retries are sent directly to all peers.
        """
        peer, storage = self._peer, self.base.storage
        pauses = backoff(3.0 * self.base.inclusion_s, storage.anchor_window_s() / SLOWEST_CLOCK)
        send: Callable[[Message], None] = peer.transport.broadcast
        while storage.anchored_epochs() <= epoch and peer.env.now <= storage.anchor_due_s():
            yield from self._anchor(epoch, content, send)
            send = partial(peer.transport.send_each, targets=range(peer.job.terms.n_peers))
            yield peer.env.sleep(min(next(pauses), 1.0 + max(0.0, storage.anchor_due_s() - peer.env.now)))

    def _anchor_epoch(self, epoch: int, step: int) -> Life:
        """Anchor the block that opens `step`, the first step after an epoch."""
        if (yield from self._peer.happens("StepOpened", step)):
            yield from self._insist(epoch, self._contents[self._peer.chain.opened_in[step].number])

    def _note(self, block: Block) -> None:
        """Record the anchor for the newest block of this peer's view, if that block is to be anchored."""
        peer, storage = self._peer, self._peer.chain.storage
        if self._last or not block.receipts:  # empty blocks are not delivered to peers
            return
        if storage.phase().phase not in ENDED:
            opened = [event.fields["step"] for event in block.waking_events if event.name == "StepOpened"]
            if any(step % peer.job.terms.epoch_outputs == 0 for step in opened):
                self._contents[block.number] = self._content(block, ())
        elif amounts := storage.settlement(block.timestamp_s):
            self._last = block.number
            self._contents[block.number] = self._content(block, amounts)

    def _content(self, block: Block, amounts: tuple[int, ...]) -> Content:
        """Return the anchor for the newest block."""
        deciders, banned = self._peer.chain.storage.deciders(), self._peer.history.banned
        return block.hash, mask_words(deciders), mask_words(mask_of(banned)), list(amounts)

    def _anchor(self, epoch: int, content: Content, send: Callable[[Message], None]) -> Life:
        """Sign and send an anchor; post it with a majority of signatures, in back-off order."""
        peer = self._peer
        root, roster, bans, amounts = peer.behaviour.anchors(epoch, content)
        body = anchor_body(sha256, root, roster, bans, amounts)
        message = peer.job.messenger.make(peer, "ANCHOR", epoch, None, ANCHOR_BYTES, body, Traffic.CHAIN)
        send(message)
        signed: dict[int, Message] = {}

        def collect() -> Life:
            if epoch not in self.base.history.anchors:
                signed.update((yield from self._signatures(epoch, body)))

        def post() -> None:
            signers = sorted(signed)
            call = (epoch, root, roster, bans, amounts, signers, [signed[who].signature for who in signers])
            self.base.submit("anchor", "anchor", *call, gas_limit=anchor_gas_limit(peer.job.terms.n_peers))

        yield from peer.share_duty(
            ("anchor", epoch),
            lambda: signed and epoch not in self.base.history.anchors,
            post,
            slot_s=self.base.inclusion_s,
            prepare=collect(),
        )

    def _signatures(self, epoch: int, body: bytes) -> Life:
        """Collect a majority of signatures on one anchor; return none on timeout.

        The majority is over the roster of the previous anchor, the only one that the contract knows.
        """
        peer = self._peer
        roster = self.base.storage.anchor_signers()
        need = len(roster) // 2 + 1
        deadline_s = peer.env.now + peer.job.terms.commit_s
        count = need
        while True:
            got = yield peer.inbox.collect("ANCHOR", epoch, count, deadline_s)
            alike: dict[int, Message] = {
                who: message for who, message in got.messages.items() if who in roster and message.digest == body
            }
            if len(alike) >= need:
                return dict(sorted(alike.items())[:need])
            if not got.complete:
                return {}
            count = len(got.messages) + 1
