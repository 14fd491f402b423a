"""How peers prepare the random outputs of an epoch: each deals its secrets, and checks those of the others.

The chain has only the roots of dealings, which peers send each other. Each peer tells the contract which ones it
has got and found right, and shows it a wrong one. Where each dealer proves its dealings on chain, nobody else has
to check them.
"""

from __future__ import annotations

from collections import defaultdict
from math import ceil, inf

from contracts_model.formats import mask_words, read_mask
from contracts_model.runtime import Event
from contracts_model.storage import mask_of
from simdfl.chain.prices import ProofPrices
from simdfl.chain.profiles import ChainProfile
from simdfl.crypto.beacon import BeaconScheme
from simdfl.kernel.actor import Life
from simdfl.network import Message, Traffic
from simdfl.protocols.verified.beacon import Beacon, DealtEpoch
from simdfl.protocols.verified.false_dealings import DealingView
from simdfl.protocols.verified.peer import PROOFS_SHARE, Member


def proof_turn_s(chain: ChainProfile, gas: int) -> float:
    """Return how long after one dealer the next one sends a proof of so much gas."""
    return gas / (PROOFS_SHARE * chain.gas_limit) * chain.block_time_s


class Preparation:
    """One peer's part in preparing outputs.

    Parameters
    ----------
    peer : Member
        Whose part it is.
    beacon : Beacon
        Has its secrets, and what others have dealt.
    """

    def __init__(self, peer: Member, beacon: Beacon) -> None:
        self._peer, self._beacon = peer, beacon
        self._prices = ProofPrices(peer.job.scheme)
        self._confirmed: dict[int, set[int]] = defaultdict(set)
        """By epoch, whose dealings this peer has found right."""
        self._asked: set[tuple[int, int, int]] = set()
        """Epochs, receivers and dealers of the confirmations after which this peer has asked for dealings."""
        peer.inbox.listen("chain:Confirmed", self._get_confirmed)
        peer.inbox.listen("chain:Dealt", lambda epoch, dealer, event: self._send(epoch, dealer))
        peer.inbox.listen("chain:DealingReopened", lambda epoch, source, event: self._check_again(epoch))

    def run(self) -> Life:
        """Deal for every epoch that one is a receiver of, and check what the others have dealt."""
        peer = self._peer
        epoch = max(peer.history.receivers, default=0)
        while True:
            yield peer.inbox.collect("chain:EpochOpened", epoch, 1)
            receivers = peer.history.receivers[epoch]
            self._confirmed.pop(epoch - 1, None)  # one can confirm only for the newest epoch
            self._asked.clear()
            if peer.index in receivers:
                if self._peers_check:
                    peer.also(self._check(epoch, receivers))
                yield from self._deal(epoch, receivers)
            epoch += 1

    def _check_again(self, epoch: int) -> None:
        """Check what others have dealt when they get another chance: more may have come meanwhile."""
        if epoch in self._beacon.dealt and self._peers_check:
            self._peer.also(self._confirm_late_dealings(epoch))
            self._peer.also(self._check(epoch, self._peer.history.receivers[epoch]))

    @property
    def _peers_check(self) -> bool:
        """Whether peers send each other their dealings, and check them."""
        job = self._peer.job
        return isinstance(job.scheme, BeaconScheme) and not job.terms.proves_dealings

    # ---- dealing

    def _deal(self, epoch: int, receivers: list[int]) -> Life:
        """Deal for an epoch, and post the root of one's dealings."""
        peer, job = self._peer, self._peer.job
        threshold = job.terms.threshold(len(receivers))
        if peer.behaviour.deals_late(epoch):
            yield peer.env.sleep(2.0 * peer.chain.block_time_s)
        each = job.scheme.deal_exponentiations(len(receivers), threshold)
        yield peer.spend("beacon", each * self._beacon.sharings(epoch) * peer.device.group_exp_s)
        dealt = self._beacon.dealt[epoch] = self._make_dealings(epoch, receivers, threshold)
        peer.chain.submit("beacon", "deal", epoch, dealt.root)
        if job.terms.proves_dealings:
            yield from self._prove_all(epoch, dealt)

    def _make_dealings(self, epoch: int, receivers: list[int], threshold: int) -> DealtEpoch:
        """Return what this peer publishes for an epoch; a liar publishes something else than it should."""
        peer, job, beacon = self._peer, self._peer.job, self._beacon
        keys, outputs = beacon.keys(receivers), job.terms.outputs_of(epoch)
        places = {output: beacon.place(output, peer.index, receivers) for output in outputs}
        contexts = {output: context for output, (context, coordinate) in places.items() if not coordinate}
        seeds = [job.rng.key("dealing", peer.index, output) for output in contexts]
        dealings = job.scheme.deal_all(list(contexts.values()), keys, threshold, seeds)
        fresh = zip(seeds, dealings, strict=True)
        transcripts: list[bytes] = []
        commitments: list[bytes] = []
        for output, (context, coordinate) in places.items():
            if not coordinate:
                seed, dealing = next(fresh)
                view = DealingView(job, output, context, keys, threshold, seed, dealing)
                published = job.transcripts[output, peer.index] = peer.behaviour.transcript(view)
            beacon.secrets[output] = dealing.secrets[coordinate]
            transcripts.append(published)
            commitments.append(job.scheme.commitment(len(receivers), threshold, dealing.transcript, coordinate))
        peer.behaviour.learns_secrets(peer.index, {output: beacon.secrets[output] for output in outputs})
        peer.behaviour.learns_key(peer.index, beacon.secret_key)
        return DealtEpoch(job.terms.run, peer.index, outputs, tuple(transcripts), tuple(commitments))

    def _send(self, epoch: int, dealer: int) -> None:
        """Send one's dealings to all when their root stands on chain."""
        peer, dealt = self._peer, self._beacon.dealt.get(epoch)
        if dealer == peer.index and dealt is not None and self._peers_check:
            message = Message("DEALING", epoch, dealer, dealt, dealt.size_bytes, Traffic.BEACON)
            peer.broadcast(message)

    def _prove_all(self, epoch: int, dealt: DealtEpoch) -> Life:
        """Prove one's dealings to the contract, one after the other: none counts before.

        Dealers take turns by the clock, and who has missed its turn waits for the next one. Else their proofs
        would fill blocks, and they would outbid each other: liars could multiply what all pay.
        """
        peer, receivers = self._peer, self._peer.history.receivers[epoch]
        turn_s = proof_turn_s(peer.chain.blockchain.profile, self._proof_gas(epoch, dealt.transcripts[0]))
        too_late, turn = peer.inbox.collect("chain:EpochOpened", epoch + 1, 1), -1
        for position, output in enumerate(dealt.outputs):
            turn = max(turn + 1, ceil((peer.env.now - peer.chain.block_time_s) / turn_s))  # a block late will do
            turn += (receivers.index(peer.index) - turn) % len(receivers)
            if turn * turn_s > peer.env.now:
                yield peer.env.until_time(turn * turn_s) | too_late | peer.over
            if too_late.triggered or peer.over.triggered:
                return  # the epoch has begun without them
            proof = dealt.proof(position)
            peer.chain.submit("beacon", "prove", output, *proof, gas_limit=self._proof_gas(epoch, proof[0]))
            yield peer.inbox.collect("chain:Proven", output, {peer.index}) | too_late | peer.over

    def _proof_gas(self, epoch: int, transcript: bytes) -> int:
        """Return a gas limit for a call in which the contract verifies a dealing."""
        receivers = len(self._peer.history.receivers[epoch])
        return self._prices.proof_gas_limit(receivers, self._peer.job.terms.threshold(receivers), len(transcript))

    # ---- checking what others have dealt

    def _closes_s(self, epoch: int) -> float:
        """Return when the dealings of an epoch must have come."""
        chain = self._peer.chain
        return chain.when_s(self._peer.history.dealing_ends.get(epoch, -inf)) + chain.answer_s

    def _check(self, epoch: int, receivers: list[int]) -> Life:
        """Check what all others deal, and tell the contract what is right: nothing else counts.

        A peer should not vouch for dealings that no other honest one has, as it may go offline. So it gives the
        others a moment to ask for what they lack. And a peer that was offline until the time was over vouches for
        nothing: they may have stopped asking. Nor have they asked for a root that came after that time.
        """
        peer, job, beacon = self._peer, self._peer.job, self._beacon
        closed_s, posted, asked = self._closes_s(epoch), peer.history.dealing_roots[epoch], set[int]()
        times_s, stopped_s = [(peer.env.now + closed_s) / 2, closed_s], peer.chain.blockchain.stopped_s
        is_in_time, have_asked_s = peer.env.now <= closed_s, min(times_s[0] + peer.chain.pause_s, closed_s)
        while times_s:
            got = yield peer.inbox.collect("DEALING", epoch, receivers, times_s.pop(0))
            until_s = closed_s + (peer.chain.blockchain.stopped_s - stopped_s)
            # A liar may have sent them to few, who could not recover its secrets alone.
            for dealer in peer.shuffled(posted.keys() - asked, "ask for dealings", epoch, len(times_s)):
                peer.also(beacon.get(epoch, dealer, until_s + job.terms.deal_s))
            asked |= posted.keys()
            clock_is_behind = until_s > max(closed_s, peer.env.now)
            if clock_is_behind and not times_s and not got.complete:
                times_s.append(max(until_s, peer.env.now + peer.chain.block_time_s))
        yield peer.spend("beacon", len(receivers) * self._checking_s(epoch))
        wrong = {dealer: place for dealer in posted if (place := self._find_wrong(epoch, dealer)) is not None}
        right = {dealer for dealer in asked if dealer not in wrong and beacon.dealt_by(dealer, epoch)}
        for number, dealer in enumerate(sorted(wrong)):
            self._dispute(number, epoch, dealer, wrong[dealer])
        if peer.env.now < have_asked_s:
            yield peer.env.until_time(have_asked_s)
        if is_in_time:
            self._confirm(epoch, right)

    def _confirm_late_dealings(self, epoch: int) -> Life:
        """When a new chance begins, confirm at once what came too late for the last one.

        Liars can make all wait for their own dealings until half of the time is over. If peers confirmed only
        then, few blocks would be left, and it would be cheap to pay for them all. Newer roots have to wait, even
        if this peer knows them already: the others do not ask for these dealings yet.
        """
        peer, beacon, closed_s = self._peer, self._beacon, self._closes_s(epoch)
        if peer.env.now > closed_s:
            return
        late = peer.history.dealt_before_reopening[epoch] - self._confirmed[epoch]
        for dealer in peer.shuffled(late, "ask for late dealings", epoch):
            peer.also(beacon.get(epoch, dealer, closed_s))
        yield peer.env.sleep(peer.chain.pause_s)  # the others ask, too
        arrived = {dealer for dealer in late if beacon.dealt_by(dealer, epoch)}
        yield peer.spend("beacon", len(arrived) * self._checking_s(epoch))
        right = {dealer for dealer in arrived if self._find_wrong(epoch, dealer) is None}
        if right - self._confirmed[epoch]:
            self._confirm(epoch, right)

    def _checking_s(self, epoch: int) -> float:
        """Return how long it takes to check what one peer has dealt for an epoch."""
        job, count = self._peer.job, len(self._peer.history.receivers[epoch])
        each = job.scheme.verify_exponentiations(count, job.terms.threshold(count))
        return each * self._beacon.sharings(epoch) * self._peer.device.group_exp_s

    def _confirm(self, epoch: int, right: set[int]) -> None:
        """Tell the contract that these dealings are right, and those that one has confirmed before."""
        peer = self._peer
        self._confirmed[epoch] |= right
        if peer.index in peer.history.seated:  # nothing else counts
            peer.chain.submit("beacon", "confirm", epoch, mask_words(mask_of(self._confirmed[epoch])))

    def _get_confirmed(self, epoch: int, receiver: int, event: Event) -> None:
        """Ask a peer for the dealings that it has confirmed, and that are not here.

        One honest confirmation and those of the liars make a dealing count. So that peer must not remain the only
        one that has it, whenever and however it has got it.
        """
        peer, beacon = self._peer, self._beacon
        if not self._peers_check or epoch not in beacon.dealt or receiver == peer.index:
            return
        missing = peer.history.dealing_roots[epoch].keys() - peer.inbox.peek("DEALING", epoch).keys()
        for dealer in sorted(missing - {peer.index}):
            if (epoch, receiver, dealer) not in self._asked and dealer in read_mask(event.fields["dealers"]):
                self._asked.add((epoch, receiver, dealer))
                peer.also(beacon.get(epoch, dealer, peer.env.now + peer.job.terms.deal_s, receiver))

    def _find_wrong(self, epoch: int, dealer: int) -> int | None:
        """Return the position of a dealer's last invalid dealing in an epoch, or None if one finds nothing wrong.

        The last one can be disputed longest.
        """
        beacon, dealt = self._beacon, self._beacon.dealt_by(dealer, epoch)
        if dealt is None or not self._peer.behaviour.disputes(dealer):
            return None
        outputs = reversed(list(enumerate(dealt.outputs)))

        def look() -> int | None:
            return next((place for place, output in outputs if not beacon.is_right(output, dealer)), None)

        return self._peer.job.computed.get(("wrong", dealt.root), look)

    def _dispute(self, number: int, epoch: int, dealer: int, position: int) -> None:
        """Prove to the contract that a dealing is wrong, unless somebody else does."""
        peer, dealt = self._peer, self._beacon.dealt_by(dealer, epoch)
        assert dealt is not None
        output, proof = dealt.outputs[position], dealt.proof(position)

        def is_needed() -> bool:
            return output + 1 >= peer.contracts["beacon"].next and dealer not in peer.history.banned

        gas_limit = self._proof_gas(epoch, proof[0])
        peer.also(peer.call_for_all(number, is_needed, gas_limit, "dispute", output, dealer, *proof))
