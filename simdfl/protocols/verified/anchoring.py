"""Anchors: where the contracts run among the peers, a blockchain holds deposits and one hash an epoch.

An anchor is the hash of the channel's block that ended the epoch, who had a seat at its lock, and who was banned.
All peers sign it; one of them posts it with the signatures of more than half. The last one names the first
block after which the job and its court are over, and what everybody is owed.

All of this follows from the blocks, and not from when a peer looks. Else a liar that makes a block could hand it
to half of the others just then: they would sign different anchors, and none would have a majority.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from contracts_model.anchor import SLOWEST_CLOCK, anchor_body
from contracts_model.formats import mask_words
from contracts_model.storage import mask_of, members
from contracts_model.terms import Phase
from simdfl.chain.block import Block
from simdfl.chain.blockchain import Blockchain
from simdfl.chain.channel import make_client
from simdfl.crypto.hashing import sha256
from simdfl.kernel.actor import Life
from simdfl.network import Message, Traffic
from simdfl.protocols.verified.peer import Member

ANCHOR_BYTES = 96
TICK_S = 1.0
"""Of the clock of the blocks."""
Content = tuple[bytes, list[int], list[int], list[int]]
"""Hash of a block, who must sign the next anchor, banned peers, amounts in wei."""


def anchor_gas_limit(n_peers: int) -> int:
    """Return a gas limit for any anchor: the last one stores what every peer gets."""
    return 400_000 + 27_000 * n_peers


class Anchoring:
    """One peer's side of the base chain.

    Parameters
    ----------
    peer : Member
        Whose side it is.
    base : Blockchain
        Where the anchor contract is deployed.
    """

    def __init__(self, peer: Member, base: Blockchain) -> None:
        self._peer = peer
        self._contents: dict[int, Content] = {}
        """By block, what to sign about it."""
        self._last = 0
        """The block that the last anchor is about."""
        self._passed_on: dict[int, int] = {}
        """By signer, the newest epoch whose signature this peer has passed on."""
        peer.chain.blockchain.on_block.append(self._note)
        peer.network.check_broadcasts(peer.index, "ANCHOR", self._let_pass)
        peer.inbox.admit("ANCHOR", self._is_signed)
        self.base = make_client(peer.index, peer.keypair, base, peer.network, peer.inbox)

    def _is_signed(self, epoch: int, signer: int, message: Message) -> bool:
        """Return whether a peer has signed an anchor of an epoch that there is."""
        terms = self._peer.job.terms
        can_be = epoch <= terms.steps // terms.epoch_outputs and message.payload_bytes <= ANCHOR_BYTES
        return can_be and self._peer.job.messenger.is_authentic(message)

    def _let_pass(self, message: Message) -> bool:
        """Return whether to pass on a signature, and note it: once, and only of this epoch or the one before."""
        epoch, signer, newest = message.step, message.sender, self._peer.newest_epoch
        is_new = newest - 1 <= epoch <= newest and epoch > self._passed_on.get(signer, -1)
        if not (is_new and self._is_signed(epoch, signer, message)):
            return False
        self._passed_on[signer] = epoch
        return True

    def run(self) -> Life:
        """Pay in the deposit, anchor every epoch, settle, and take out what is owed."""
        peer, terms = self._peer, self._peer.job.terms
        self.base.submit("anchor", "register", value_wei=terms.deposit_wei)
        for step in range(terms.epoch_outputs, terms.steps + 1, terms.epoch_outputs):
            peer.also(self._anchor_epoch(step // terms.epoch_outputs - 1, step))
        yield from self._until_over()
        if not peer.over.triggered:
            # No anchor has come in time, and all get their stakes back. Bans would cost nothing, so the job ends.
            peer.over.succeed()
        else:
            yield from self._until_last_block()
            if self._last:
                yield from self._insist(peer.newest_epoch, self._contents[self._last])
        yield from self._until_settled()
        self.base.submit("anchor", "withdraw")
        until_s = peer.env.now + terms.register_s  # a fork can put the call off, and liars can hold it up
        while self.base.has_waiting_calls() and peer.env.now < until_s:
            yield peer.env.sleep(self.base.block_time_s)

    def _until_last_block(self) -> Life:
        """Wait for the block that the last anchor is about, as long as the base chain waits for that.

        There is no block without a call. So if a case has waited for its suspect in vain, close the books.
        """
        peer = self._peer
        ends_s = peer.contracts["ledger"].clock.deadline_s + peer.job.terms.court_s + peer.tick_s
        while not 0 < self._last <= peer.chain.head and peer.env.now <= self._contract.until_s:
            if not self._last and peer.env.now > peer.chain.when_s(ends_s):
                peer.chain.insist("ledger", "close_books")
                ends_s += peer.job.terms.vote_s
            yield peer.env.sleep(peer.chain.block_time_s)

    def _until_settled(self) -> Life:
        """Wait for the last anchor, or until the contract takes none any more.

        A late one may be in a block that does not count yet, and the clock of the blocks has whole seconds.
        """
        env, contract = self._peer.env, self._contract
        while not contract.is_settled and env.now < (over_s := contract.until_s + self.base.answer_s + TICK_S):
            yield env.sleep(over_s + TICK_S - env.now)

    def _until_over(self) -> Life:
        """Wait for the end of the job; but no longer than for an anchor, if too many have gone for good."""
        peer, contract = self._peer, self._contract
        left_s = float(contract.window_s)
        while not peer.over.triggered and left_s > 0.0:
            yield peer.over | peer.env.sleep(left_s)
            left_s = contract.until_s + self.base.answer_s - peer.env.now

    def _insist(self, epoch: int, content: Content) -> Life:
        """Sign an anchor until it or a later one has come, or it is too late: an offline peer misses signatures.

        The pauses become longer, as every call that fails costs fees; but none is longer than an epoch that uses
        every deadline. Gossip loses signatures where lines are interrupted, so from the second time on they go
        straight to all.
        """
        peer, contract, pause_s = self._peer, self._contract, 3.0 * self.base.inclusion_s
        send: Callable[[Message], None] = peer.network.broadcast
        while contract.epochs <= epoch and peer.env.now <= contract.until_s:
            yield from self._anchor(epoch, content, send)
            send = partial(peer.network.send_each, targets=range(peer.job.terms.n_peers))
            yield peer.env.sleep(min(pause_s, 1.0 + max(0.0, contract.until_s - peer.env.now)))
            pause_s = min(2.0 * pause_s, contract.window_s / SLOWEST_CLOCK)

    @property
    def _contract(self) -> Any:
        """The contract on the base chain, to be read: it is public."""
        return self.base.blockchain.job.contracts["anchor"]

    def _anchor_epoch(self, epoch: int, step: int) -> Life:
        """Anchor the block that opens a step, the first one after an epoch."""
        if (yield from self._peer.happens("StepOpened", step)):
            yield from self._insist(epoch, self._contents[self._peer.chain.opened_in[step].number])

    def _note(self, block: Block) -> None:
        """Note what to sign about a block that has just been executed, if it is one that is anchored."""
        peer, clock = self._peer, self._peer.contracts["ledger"].clock
        if self._last or not block.receipts:  # nobody gets a block without calls
            return
        if clock.phase < Phase.DONE:
            opened = [event.fields["step"] for event in block.waking_events if event.name == "StepOpened"]
            if any(step % peer.job.terms.epoch_outputs == 0 for step in opened):
                self._contents[block.number] = self._content(block, ())
        elif amounts := peer.job.settlement(block.timestamp_s):
            self._last = block.number
            self._contents[block.number] = self._content(block, amounts)

    def _content(self, block: Block, amounts: tuple[int, ...]) -> Content:
        """Return what to sign about the newest block."""
        deciders, banned = self._peer.contracts["ledger"].deciders(), self._peer.history.banned
        return block.hash, mask_words(deciders), mask_words(mask_of(banned)), list(amounts)

    def _anchor(self, epoch: int, content: Content, send: Callable[[Message], None]) -> Life:
        """Sign an anchor and send it round; post it in turn, with the signatures of more than half."""
        peer = self._peer
        root, roster, bans, amounts = peer.behaviour.anchors(epoch, content)
        body = anchor_body(sha256, root, roster, bans, amounts)
        message = peer.job.messenger.make(peer, "ANCHOR", epoch, None, ANCHOR_BYTES, body, Traffic.CHAIN)
        send(message)
        yield peer.env.sleep(peer.turns_before("anchor", epoch) * self.base.inclusion_s)
        if epoch in self.base.history.anchors:
            return
        signed = yield from self._signatures(epoch, body)
        if signed and epoch not in self.base.history.anchors:
            signers = sorted(signed)
            call = (epoch, root, roster, bans, amounts, signers, [signed[who].signature for who in signers])
            self.base.submit("anchor", "anchor", *call, gas_limit=anchor_gas_limit(peer.job.terms.n_peers))

    def _signatures(self, epoch: int, body: bytes) -> Life:
        """Collect signatures on one anchor; return none if they do not come.

        More than half of those must sign whom the last anchor has named: the contract knows no others.
        """
        peer = self._peer
        roster = set(members(self._contract.roster.mask()))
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
