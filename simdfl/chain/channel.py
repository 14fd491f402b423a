"""The peers' own channel: blocks without a chain, made by the peers in turn and certified by a quorum.

Under the anchoring policy ``epoch`` the steps do not wait for a blockchain. Calls are gossiped;
in every round the next peer of the roster gossips a block of those that it has heard of; everybody executes it
and sends the proposer a signed vote; the proposer gossips the certificate, and on that peers act. A block comes
with the certificate of the one before, so with an honest majority and timely messages there is one history, and
nobody can hide it. What it lacks: it stops when too few vote or the network is split, and a proposer may leave
calls out for some seconds. Liars can stop it when at most 2 b honest peers have a seat and are online.

No deadline passes while liars hold a block up. A peer votes only for a block whose time is not later than that of
the one before, plus a second, plus the time for which it has had that one. So the clock of the blocks stands
still from a second after a block until a quorum has it. It is also set back by a round whose proposer is
missing, if a call has waited for some seconds.

Messages are those of a linear-communication BFT protocol (HotStuff, Yin et al., PODC 2019, section 4) with a
quorum of more than (n + b) / 2, which needs synchrony (Abraham et al., *Sync HotStuff*, S&P 2020). View changes
are as simple as can be: a silent proposer's round passes without a block, and if the certificate of a block does
not come to some peers, all send them their votes, and each of them makes a certificate for itself. A block that
its proposer hides is shown by another peer, where a real protocol would replace it with one of that peer. A peer
simply knows who lacks a block or one of its calls, where a real one would send the hash and wait to be asked; and
it knows which blocks are new.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass, field, replace
from functools import partial
from math import ceil, inf
from typing import Any

from contracts_model.formats import message_digest
from contracts_model.terms import Phase
from simdfl.chain.block import Block
from simdfl.chain.blockchain import BLOCK_HEADER_BYTES, Blockchain, is_call
from simdfl.chain.call_limits import CallLimits
from simdfl.chain.client import ChainClient
from simdfl.chain.forks import Header
from simdfl.chain.profiles import ChainProfile
from simdfl.chain.sources import Found, Slots
from simdfl.chain.transaction import Transaction
from simdfl.crypto.hashing import sha256
from simdfl.crypto.signatures import Keypair, recover
from simdfl.errors import UserError
from simdfl.kernel import Inbox
from simdfl.kernel.actor import Life
from simdfl.network import Message, Network, Traffic
from simdfl.network.message import SIGNATURE_BYTES
from simdfl.network.transport import LASTS_S

HASH_BYTES = 32
SETTLE_S = 3.0
"""A call's way through gossip, block, votes and certificate takes no longer, as a rule."""
USUAL_S = 1.0
"""For so long after a block the clock goes on, even if few peers have its certificate."""
CALLS_SHARE = 6
"""The calls of all liars take at most 1 / CALLS_SHARE of a line."""
BLOCKS_SHARE = 3
"""New blocks and their certificates may take 1 / BLOCKS_SHARE of the narrowest line."""
OLD_BLOCKS_SHARE = 18
"""Blocks that others have missed take at most 1 / OLD_BLOCKS_SHARE of a peer's line."""


def vote_digest(run: bytes, number: int, block: bytes) -> bytes:
    """Return what a vote for a block signs."""
    return message_digest(sha256, run, b"BLOCK", number, block)


class Rounds(Slots):
    """Rounds of the channel."""

    def span_s(self, blocks: int) -> float:
        """Return the time of so many blocks, of which one may need somebody else to collect the votes."""
        return super().span_s(blocks) + SETTLE_S


def quorum_of(peers: int, liars: int) -> int:
    """Return how many votes certify a block. If half were enough, a liar would get two blocks certified."""
    return (peers + liars) // 2 + 1


def _certificate_bytes(quorum: int) -> int:
    return HASH_BYTES + SIGNATURE_BYTES * quorum


def _proposal_bytes(calls: int, quorum: int) -> int:
    """Return the size of a signed block that names so many calls, with the certificate of the one before."""
    return BLOCK_HEADER_BYTES + SIGNATURE_BYTES + HASH_BYTES * calls + _certificate_bytes(quorum)


def channel_profile(round_s: float, network: Network, liars: int) -> ChainProfile:
    """Return a profile without gas prices and limits that matter, for a job with so many liars at most.

    Everybody sends each call to all neighbours but one, and calls cost nothing. So each peer has only its part of
    the slowest line.

    Raises
    ------
    UserError
        If the gossip can send a neighbour the same call more than once, or if a line is too narrow for a block in
        every round. One liar can cause so many blocks. A peer with such a line would fall behind, and the others
        cannot wait for it: liars could then slow the clock down.
    """
    if network.gossip is not None and not network.gossip.sends_once:
        raise UserError(
            f"network.gossip: with {type(network.gossip).__name__}, peers may pass on each call of their own "
            "channel many times, and liars could fill all lines for nothing; use flood, announce_pull, "
            "gossipsub, a class with sends_once = True, or protocol.anchoring.policy: step"
        )
    n = network.n_peers
    slowest_bps = network.conditions.narrowest_bps(n)
    copies, quorum = max(1, network.most_neighbours - 1), min(n, quorum_of(n, liars))
    round_bytes = _proposal_bytes(liars, quorum) + _certificate_bytes(quorum)
    least_bps = BLOCKS_SHARE * 8.0 * round_bytes * copies / round_s
    if slowest_bps < least_bps:
        raise UserError(
            f"protocol.anchoring.policy: in the peers' own channel, all of them need lines of "
            f"{ceil(least_bps / 1e4) / 100:g} Mbit/s; give them broader lines or fewer neighbours, or use step"
        )
    calls_bps = slowest_bps / (CALLS_SHARE * max(1, liars) * copies)
    return ChainProfile("peer_channel", round_s, 1 << 40, 0, 0, source=Rounds(round_s), calls_bps=calls_bps)


@dataclass
class _Round:
    """A block on its way to its certificate."""

    block: Block
    since_s: float
    quorum: int
    tries: int = 0
    """How often all have begun to collect the votes. Every second time they have longer."""
    votes: dict[int, set[int]] = field(default_factory=dict)
    """Who collects the votes until it has enough, and whose it has."""
    asked: list[int] = field(default_factory=list)
    """Who has still to vote again: one that is offline does so when it is back."""
    certified: bool = False
    holders: set[int] = field(default_factory=set)
    """Who has the block with its certificate."""


class PeerChannel(Blockchain):
    """The channel; the parameters are those of a :class:`~simdfl.chain.blockchain.Blockchain`."""

    has_stake: Callable[[bytes], bool]
    """Whether an account has a stake on the base chain."""
    is_funded: Callable[[], bool]
    """Whether the job's owner has paid there what it promises."""
    roster: list[int]
    """Who makes and certifies blocks."""

    def __init__(self, *args: Any, **more: Any) -> None:
        self.clients: dict[int, ChannelClient] = {}
        self._heard: dict[bytes, set[int]] = {}
        """By the signature of a call that has had its turn and is in no block yet, who has heard of it."""
        self._rounds: dict[int, _Round] = {}
        self.liars: Mapping[int, Any] = {}
        """Their behaviours. They vote for blocks that leave calls out, and choose whom they send what."""
        self._leader = 0
        self._turn: int | None = None
        """Whose turn it is, until that peer is online and has the last block; then it proposes any calls."""
        self._stood_s = 0.0
        """How long the clock has stood still, without the present stop."""
        self._stops_s = inf
        """When it stops, or has stopped, unless a quorum has the last block."""
        super().__init__(*args, **more)
        self.limits = CallLimits(self.env, self._network, self.profile, SETTLE_S)
        self._seat()

    def _connect(self) -> None:
        """Listen nowhere: every peer is its own entry point."""

    def post(self, message: Message) -> None:
        """Gossip a call as soon as its sender's rate allows."""
        self.limits.send_new(message, partial(self._gossip_call, message))

    def busy_until_s(self, peer: int) -> float:
        """Return when all calls that a peer has made so far are on their way."""
        return self.limits.made_s[peer]

    def _gossip_call(self, message: Message) -> bool:
        self._heard.setdefault(message.content.signature, set())
        self._network.broadcast(message)
        self._remind_later(message, SETTLE_S + self.profile.sending_s(message.size_bytes))
        return True

    def _remind_later(self, message: Message, pause_s: float) -> None:
        """Send a call that still waits straight to all who lack it, again and again.

        Gossip loses it where lines are interrupted. If few have heard of it, liars can keep it out of all blocks.
        Pauses grow, but stay shorter than a connection lasts: so a copy waits for every peer that comes back.
        """

        def remind() -> bool:
            call: Transaction = message.content
            heard = self._heard.get(call.signature, ())
            if message.sender not in heard or call.nonce < self.nonces.get(call.call.sender, 0):
                return False
            lacking = [peer for peer in self.roster if peer not in heard]
            self._network.send_each(message, lacking)
            self._remind_later(message, min(2.0 * pause_s, LASTS_S / 2))
            return bool(lacking)

        self.env.at(self.env.now + pause_s, partial(self.limits.send_late, message, remind))

    def admit(self, transaction: Transaction) -> None:
        """Let everybody have heard of a call."""
        self._heard.setdefault(transaction.signature, set())
        for peer in range(self._network.n_peers):
            self.hear(peer, transaction)

    def hear(self, peer: int, transaction: Transaction) -> None:
        """Note that a call has reached a peer, unless a block has it already.

        One that comes before its turn counts for nothing, and nobody would vote for a block with it: else liars
        could hand each other any number of calls, and make blocks that fill all lines.
        """
        heard = self._heard.get(transaction.signature)
        if heard is None or transaction.nonce < self.nonces.get(transaction.call.sender, 0):
            return
        if peer not in heard and self._is_valid(transaction):
            heard.add(peer)
            self._pool(transaction)

    def _is_valid(self, transaction: Transaction) -> bool:
        """Take no call that offers a fee: its sender would get less by the last anchor than the contracts say."""
        return not transaction.max_fee_wei and super()._is_valid(transaction)

    # ---- the clock

    @property
    def stopped_s(self) -> float:
        """How long the clock of the blocks has stood still so far."""
        return self._stood_s + max(0.0, self.env.now - self._stops_s)

    def _run_clock(self, until_s: float) -> None:
        """Let the clock go on until then."""
        self._stood_s, self._stops_s = self.stopped_s, until_s

    def note_holder(self, number: int, peer: int) -> None:
        """Note that a peer has a certified block; when a quorum has the last one, the clock goes on."""
        if number == len(self.blocks) and self._stops_s < inf:
            holders = self._rounds[number].holders
            holders.add(peer)
            if self._is_quorum(holders):
                self._run_clock(inf)

    # ---- rounds

    def _seat(self) -> None:
        """Work out the roster and its quorum after a block.

        While peers register it is everybody: else the first would decide alone whether anybody else can.
        """
        contracts: Any = self.job.contracts
        seated = [] if contracts["ledger"].phase() == Phase.REGISTER else sorted(self.history.seated)
        self.roster = seated or list(range(self._network.n_peers))
        self._quorum = quorum_of(len(self.roster), int(contracts["registry"].liars()))

    def has_made(self, block: object) -> bool:
        """Return whether this is a certified block."""
        return super().has_made(block) and isinstance(block, Block) and self._is_certified(block.number)

    def proposes(self, number: int, block: object) -> bool:
        """Return whether this is one of the last two blocks: for another one nobody votes."""
        current = self._rounds.get(number)
        return current is not None and current.block is block

    def is_new_and_true(self, message: Message) -> bool:
        """Return whether a message shows one of the last two blocks or its certificate, in its true size."""
        if not self.proposes(message.step, message.content):
            return False
        shown = self._rounds[message.step]
        if message.topic == "PROPOSAL":
            return message.payload_bytes <= _proposal_bytes(len(shown.block.receipts), shown.quorum)
        return shown.certified and message.payload_bytes <= _certificate_bytes(shown.quorum)

    def is_old(self, block: Block) -> bool:
        """Return whether a block was made over a minute ago, and is not one of the last two."""
        return block.number not in self._rounds and self.env.now > self._times_s[block.number - 1] + LASTS_S

    def run(self) -> Life:
        """Let the peers propose in turn, for ever; a round without calls, or without its proposer, passes.

        A turn that is not taken does not count on the clock if a call is overdue. Else liars could let theirs
        pass until a deadline, and interrupt the line of each honest peer just at its own. But the second after
        a block always counts: else they could stop the clock with blocks that they show to few.
        """
        for peer in range(self._network.n_peers):
            self._network.on_return(peer, partial(self._take_turn, peer))
        number = 0
        while True:
            number, began_s = number + 1, self.env.now - self.stopped_s
            follows_block = bool(self._times_s) and self.env.now < self._times_s[-1] + USUAL_S
            yield self.env.until_time(number * self.profile.block_time_s)
            is_missed = self._turn is not None and not follows_block
            if is_missed and any(map(self._is_overdue, self.mempool.pending())):
                self._stood_s += self.env.now - self.stopped_s - began_s
            self._turn = self.roster[number % len(self.roster)]
            self._take_over()
            self._take_turn(self._turn)

    def _take_turn(self, peer: int) -> None:
        """Let a peer propose a block if it is its turn, and it can."""
        if peer != self._turn or self._network.is_down(peer):
            return
        if not self._has_last(peer):
            self._show_hidden_block(peer)
            return
        self._turn = None
        if len(self.mempool):
            self._leader = peer
            self._take(Found(self.env.now, peer))

    def _take_over(self) -> None:
        """Let all who have had no certificate of the last block for long collect the votes on it.

        Its proposer may have fallen silent before or after it had enough of them, or have left some peers out. If
        one peer collected them after the other, liars could be several of these.
        """
        last = self._rounds.get(len(self.blocks))
        if last is None:
            return
        if self.env.now - last.since_s >= SETTLE_S * (1 + last.tries // 2):
            online = [peer for peer in self.clients if not self._network.seems_gone(peer)]
            if not all(map(self._has_last, online)):
                last.tries += 1
                last.since_s, last.asked = self.env.now, list(self.clients)
                last.votes = {
                    peer: last.votes.get(peer, set()) for peer in self.clients if not self._has_last(peer)
                }
        online = [peer for peer in last.asked if not self._network.seems_gone(peer)]
        last.asked = [peer for peer in last.asked if peer not in online]
        for peer in online:
            self.clients[peer].vote(last.block)
            self.clients[peer].pass_on(last.block)

    def _show_hidden_block(self, leader: int) -> None:
        """Let a leader that has heard of no block for long propose one: else a liar could hide one for ever.

        It proposes the hidden one, as the contracts have run that already.
        """
        last = self._rounds[len(self.blocks)]
        if last.tries and self.clients[leader].proposed < last.block.number:
            self._gossip(last.block, leader)

    def _has_last(self, peer: int) -> bool:
        """Return whether a peer has the last block with its certificate."""
        return self.clients[peer].head == len(self.blocks)

    def _includes(self, transaction: Transaction) -> bool:
        """Return whether a block has this call, and count it if so.

        Nobody votes for one that lets in who has not paid, or has too many calls of a sender, however overdue.
        """
        call = transaction.call
        match call.contract, call.function:
            case "registry", "register":
                has_paid = self.has_stake(call.sender)
            case "treasury", "fund":
                has_paid = self.is_funded()
            case _:
                has_paid = True
        was_heard = self._leader in self._heard.get(transaction.signature, ())
        is_chosen = self._is_overdue(transaction) or (was_heard and super()._includes(transaction))
        return has_paid and is_chosen and self.limits.let_in(call.sender)

    def _is_overdue(self, transaction: Transaction) -> bool:
        """Return whether no block without this call can get enough votes: too many have heard of it for long.

        Else liars could make all blocks for a while, and leave out others' secrets until these are due. Liars
        vote for such a block whatever they have heard.
        """
        if self.env.now < self._arrived_s.get(transaction.signature, self.env.now) + SETTLE_S:
            return False
        heard = self._heard.get(transaction.signature, ())
        willing = sum(peer not in heard or peer in self.liars for peer in self.roster)
        return willing < self._quorum

    def _maker(self, header: Header) -> int:
        """Return the leader of the round: it was drawn by the roster's turn."""
        return self._leader

    def _publish(self) -> None:
        """Gossip the block of this round; an empty one is dropped again."""
        block = self.blocks[-1]
        if not block.receipts:
            self.blocks.pop()
            self._times_s.pop()
            self.tree.drop()
            return
        self._seat()
        for receipt in block.receipts:
            self._heard.pop(receipt.signature, None)
        self._rounds.pop(block.number - 2, None)
        self._rounds[block.number] = _Round(block, self.env.now, self._quorum, votes={self._leader: set()})
        self._run_clock(self.env.now + USUAL_S)
        self._gossip(block, self._leader)

    def _gossip(self, block: Block, leader: int) -> None:
        """Gossip a block from a leader, who takes it first."""
        proposal = self.proposal(block, leader)
        self.clients[leader].gossip("shows_block", proposal)
        self.clients[leader].take_proposal(block.number, leader, proposal)

    def proposal(self, block: Block, sender: int) -> Message:
        """Return the message that shows a block, with the certificate of the one before."""
        size = _proposal_bytes(len(block.receipts), self._quorum)
        return Message("PROPOSAL", block.number, sender, block, size, Traffic.CHAIN)

    def before(self, number: int) -> int:
        """Return the block before `number`: all are sent."""
        return number - 1

    def hear_vote(self, message: Message, collector: int) -> None:
        """Take a vote, if its sender has signed it."""
        members, number = self.job.terms.members, message.step
        block = self._rounds.get(number)
        if block is None or not 0 <= message.sender < len(members):
            return
        signed = vote_digest(self.job.terms.run, number, block.block.hash)
        if recover(signed, message.signature) == members[message.sender]:
            self.count(number, message.sender, collector)

    def count(self, number: int, voter: int, collector: int) -> None:
        """Count a vote that has reached a collector; with enough of them, it has a certificate."""
        current = self._rounds.get(number)
        if current is None or collector not in current.votes:
            return
        current.votes[collector].add(voter)
        if self._is_quorum(current.votes[collector]):
            current.certified = True
            del current.votes[collector]
            certificate = self.certificate(current.block, collector)
            if current.tries:  # all others make their own
                self._network.send_each(certificate, [collector])
            else:
                self.clients[collector].gossip("shows_certificate", certificate)

    def certificate(self, block: Block, sender: int) -> Message:
        """Return the message that shows the votes of a quorum on a block."""
        return Message(
            "CERTIFICATE", block.number, sender, block, _certificate_bytes(self._quorum), Traffic.CHAIN
        )

    def _is_quorum(self, peers: set[int]) -> bool:
        return len(peers.intersection(self.roster)) >= self._quorum

    def collectors(self, number: int) -> list[int]:
        """Return who collects the votes on a block now."""
        current = self._rounds.get(number)
        return [] if current is None else list(current.votes)

    def passing_s(self, block: Block) -> float:
        """Return when a peer passes on what it has just got of a block: at once, if gossip has had its time."""
        is_new = self.env.now < self._times_s[block.number - 1] + USUAL_S
        return float(self.env.now + USUAL_S * is_new)

    def _is_certified(self, number: int) -> bool:
        current = self._rounds.get(number)
        return current is None or current.certified


class ChannelClient(ChainClient):
    """One peer's access to the channel: it relays, executes and votes, and acts on certified blocks."""

    _chain: PeerChannel
    proposed = 0
    """The newest block that somebody has proposed to this peer."""
    _asks_s = 0.0
    """When it asks its neighbours for blocks that it lacks, or has asked."""
    _is_giving = False
    """Whether it will look again for old blocks that it owes."""

    def _listen(self) -> None:
        self._chain.clients[self.peer] = self
        self._owed: dict[int, range] = {}
        """By neighbour that has asked, in the order of their turns, the places of the blocks that it will get."""
        self._network.check_broadcasts(self.peer, "TX", partial(self._chain.limits.let_pass, self.peer))
        self._passed_blocks = {"PROPOSAL": 0, "CERTIFICATE": 0}
        """By topic, the number of the newest one that this peer has passed on."""
        for topic in self._passed_blocks:
            self._network.check_broadcasts(self.peer, topic, self._let_block_pass, of_all=True)
        self._inbox.admit("TX", is_call)
        self._inbox.admit(
            "PROPOSAL", lambda number, sender, message: self._chain.proposes(number, message.content)
        )
        self._inbox.listen("TX", lambda step, sender, message: self._chain.hear(self.peer, message.content))
        self._inbox.listen("PROPOSAL", self.take_proposal)
        self._inbox.listen("VOTE", lambda number, sender, message: self._chain.hear_vote(message, self.peer))
        self._take_blocks("CERTIFICATE")

    def _let_block_pass(self, message: Message) -> bool:
        """Return whether to pass on a block or its certificate, and note it: once, and only while it is new.

        Else liars could keep thousands back, and let one peer pass them all on when its secret is due.
        """
        if message.step <= self._passed_blocks[message.topic] or not self._chain.is_new_and_true(message):
            return False
        self._passed_blocks[message.topic] = message.step
        return True

    def whom(self, decision: str, block: Block, peers: Sequence[int]) -> Sequence[int]:
        """Return to whom of these peers one sends something about a block: a liar decides that."""
        liar = self._chain.liars.get(self.peer)
        if liar is None or not peers:
            return peers
        chosen = set(getattr(liar, decision)(self.history.open_step, deepcopy(block), [*peers]))
        return [peer for peer in peers if peer in chosen]

    def gossip(self, decision: str, message: Message) -> None:
        """Gossip a block or its certificate. A liar may send it straight to some, so that nobody relays it."""
        others = [peer for peer in self._chain.clients if peer != self.peer]
        chosen = self.whom(decision, message.content, others)
        if chosen == others:
            self._network.broadcast(message)
        else:
            self._network.send_each(message, [self.peer, *chosen])

    def take_proposal(self, number: int, sender: int, message: Message) -> None:
        """Vote for a new block, and act on the one before: else liars could make all blocks, and show none."""
        if number > self.proposed:
            self.proposed = number
            if number > 1:
                self._receive(number - 1, sender, replace(message, content=self._chain.blocks[number - 2]))
            self.vote(message.content)
            self._chain.env.at(self._chain.passing_s(message.content), lambda: self.pass_on(message.content))

    def pass_on(self, block: Block) -> None:
        """Send the neighbours what one has of a block and they lack: itself, however long, and its certificate.

        They may have been offline, or a liar may have sent it straight to a quorum. Old blocks they must ask
        for: else a peer that is handed thousands would fill its line with them.
        """
        if self._chain.is_old(block):
            return
        chain, number, neighbours = self._chain, block.number, self._online_neighbours()
        lack_certificate = [peer for peer in neighbours if chain.clients[peer].head < number <= self.head]
        lack_block = [peer for peer in neighbours if chain.clients[peer].proposed < number <= self.proposed]
        if chosen := self.whom("shows_certificate", block, lack_certificate):
            self._network.send_each(chain.certificate(block, self.peer), chosen)
        if chosen := self.whom("shows_block", block, lack_block):
            self._network.send_each(chain.proposal(block, self.peer), chosen)

    def _online_neighbours(self) -> list[int]:
        return [peer for peer in self._network.neighbours(self.peer) if not self._network.seems_gone(peer)]

    def vote(self, block: Block) -> None:
        """Send all who collect votes on a block one's own, if one has that block."""
        number, collectors = block.number, self._chain.collectors(block.number)
        if collectors and number == self.proposed and self.peer in self._chain.roster:
            signature = self.keypair.sign(vote_digest(self._chain.job.terms.run, number, block.hash))
            vote = Message("VOTE", number, self.peer, None, HASH_BYTES, Traffic.CHAIN, block.hash, signature)
            others = [peer for peer in collectors if peer != self.peer]
            self._network.send_each(vote, self.whom("sends_vote", block, others))
            self._chain.count(number, self.peer, self.peer)

    def _receive(self, step: int, sender: int, message: Message) -> None:
        """Act on blocks; ask for one that does not come: all who could pass it on may have been offline."""
        super()._receive(step, sender, message)
        env = self._chain.env
        if self._early and env.now >= self._asks_s:
            self._asks_s = env.now + self.pause_s
            env.at(self._asks_s, self._ask_all)

    def _ask_all(self) -> None:
        """Ask all neighbours for the blocks that one still lacks: a single one may be a liar."""
        for neighbour in self._online_neighbours():
            self._ask(neighbour, max(self._early, default=1) - 1)

    def _act_on(self, block: Block) -> None:
        """Take the events of a block, and pass it on."""
        self._chain.note_holder(block.number, self.peer)
        self._chain.env.at(self._chain.passing_s(block), lambda: self.pass_on(block))
        super()._act_on(block)

    def _fetch(self) -> None:
        """Ask a neighbour for the blocks that one has missed, each time another one."""
        if neighbours := self._online_neighbours():
            self._ask(neighbours[self._fetched % len(neighbours)], len(self._chain.blocks))
            self._fetched += 1

    def _ask(self, neighbour: int, last: int) -> None:
        """Get from a neighbour what it has of the blocks between one's head and the last one."""
        giver = self._chain.clients[neighbour]
        giver._owed[self.peer] = range(self.head, min(last, giver.head))
        if not giver._is_giving:
            giver._give_next()

    def _give_next(self) -> None:
        """Send an old block to the neighbour whose turn it is, and pause.

        Else a liar could ask for thousands, and one's calls and votes would wait behind them.
        """
        self._owed = {asker: places for asker, places in self._owed.items() if places}
        self._is_giving = bool(self._owed)
        if self._owed and self._network.is_down(self.peer):
            self._network.when_back(self.peer, self._give_next)
        elif self._owed:
            asker = next(iter(self._owed))
            places = self._owed.pop(asker)
            self._owed[asker], block = places[1:], self._chain.blocks[places[0]]
            size = BLOCK_HEADER_BYTES + HASH_BYTES * len(block.receipts)
            copy = Message("CERTIFICATE", block.number, self.peer, block, size, Traffic.CHAIN)
            # The asker takes long ones too, as it has asked for them.
            self._network.send_each(copy, self.whom("shows_certificate", block, [asker]))
            sending_s = 8.0 * copy.size_bytes / float(self._network.conditions.up_bps[self.peer])
            self._chain.env.at(self._chain.env.now + OLD_BLOCKS_SHARE * sending_s, self._give_next)


def make_client(peer: int, keypair: Keypair, chain: Blockchain, network: Network, inbox: Inbox) -> ChainClient:
    """Return a peer's access to a chain or channel."""
    kind = ChannelClient if isinstance(chain, PeerChannel) else ChainClient
    return kind(peer, keypair, chain, network, inbox)
