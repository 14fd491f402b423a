"""Evidence: what validators and judges cannot compute, and the suspect must show them.

A peer shows its gradient, its private examples, what its last update has left out, the drawn stretch of a round,
or the secret that told it to plant an error. Only what fits the hashes on the chain is accepted.

A liar can be the suspect of many cases, and answer each request of its judges with long nonsense. So a judge
reads for one case at a time, with half of its line, and suspects take turns. The other half is left for its
gradients, and for what it must be shown as a validator.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from contracts_model.draw import lot_output
from simdfl.crypto.hashing import sha256
from simdfl.kernel.actor import Life
from simdfl.learning.partition import BatchOpening
from simdfl.learning.sampling import batch_seed, stretch_seed
from simdfl.network import Message, Traffic
from simdfl.protocols.training import Training
from simdfl.protocols.verified.beacon import Beacon, ShownSecret
from simdfl.protocols.verified.job import Gradient, LeftOut
from simdfl.protocols.verified.pauses import SHOWING_SLOWDOWN
from simdfl.protocols.verified.peer import Member
from simdfl.protocols.verified.requests import Requests
from simdfl.protocols.verified.stretches import Stretch, drawn_stretch

EVIDENCE = {"GRADIENT": "GRADIENT"} | {name: f"SHOWN {name}" for name in ("BATCH", "LEFT OUT", "STRETCH", "LOT")}
"""What can be shown, and the topic under which it arrives; a gradient may not have arrived in the exchange.

It comes first, as a stretch is taken only by who has the gradient.
"""
SHOWN_SECRET_BYTES = 300
"""A secret, two hashes or points, and a short path."""


def evidence_bytes(training: Training, shown: object) -> int:
    """Return how many bytes it takes to show something; 0 if it is no evidence."""
    match shown:
        case Gradient():
            return training.message_bytes()
        case BatchOpening():
            return shown.size_bytes
        case LeftOut():
            return longest_bytes(training, "LEFT OUT")
        case Stretch():
            vectors = {place.hash for place in (shown.start, shown.end, shown.last) if place.moved.any()}
            return len(vectors) * training.sizes.vector_bytes()
        case ShownSecret():
            return SHOWN_SECRET_BYTES
    return 0


def longest_bytes(training: Training, what: str) -> int:
    """Return how many bytes something that is shown can take; the exchange knows that of a gradient."""
    return {
        "BATCH": training.records_bytes(),
        "LEFT OUT": training.left_out_bytes() + 32,  # with the hash that leads to the root
        "STRETCH": training.places_bytes(),
        "LOT": SHOWN_SECRET_BYTES,
    }[what]


def showing_all_s(peer: Member) -> float:
    """Return how long it takes to show all judges of a case what they need, over the narrowest line."""
    job, n = peer.job, peer.job.terms.n_peers
    size_bytes = n * job.training.shown_bytes(job.arithmetic.shows)
    return SHOWING_SLOWDOWN * 8.0 * size_bytes / peer.network.conditions.narrowest_bps(n)


class Evidence:
    """One peer's side: it asks others, and shows them what they may see.

    Parameters
    ----------
    peer : Member
        Whose side it is.
    beacon : Beacon
        Has its secrets, and knows what others have dealt.
    requests : Requests
        Asks and answers for it.
    """

    def __init__(self, peer: Member, beacon: Beacon, requests: Requests) -> None:
        self._peer, self._beacon, self._requests = peer, beacon, requests
        self._requests.serve("SHOW", self._serve)
        self._take("BATCH", self._is_batch)
        self._take("LOT", self._take_lot)
        self._take("LEFT OUT", self._is_left_out)
        self._take("STRETCH", self._is_stretch)
        for topic in EVIDENCE.values():
            peer.network.read_in_turn(peer.index, topic, self._is_for_a_case, self._turn_s)
            requests.may_wait[topic] = self._may_see

    # ---- asking

    def get(self, step: int, whom: int, until_s: float, *what: str) -> Life:
        """Have a peer show some things; return whether all that is needed came in time.

        They are asked for at once, as liars can hold up each request and each answer.
        """
        self.request(step, whom, *what)
        for one in what:
            if self._is_lacking(step, whom, one):
                shown = yield self._peer.inbox.collect(EVIDENCE[one], step, {whom}, until_s)
                if not shown.complete:
                    return False
        return True

    def request(self, step: int, whom: int, *what: str) -> None:
        """Ask a peer to show what is needed and not here yet."""
        for one in what:
            if self._is_lacking(step, whom, one):
                self._requests.ask(whom, "SHOW", EVIDENCE[one], step, one)

    def _is_lacking(self, step: int, whom: int, what: str) -> bool:
        """Return whether something is needed, and not here yet."""
        return self._is_needed(step, whom, what) and whom not in self._peer.inbox.peek(EVIDENCE[what], step)

    def _is_needed(self, step: int, whom: int, what: str) -> bool:
        """Return whether others need this to check a gradient: nothing else is asked for, shown or taken."""
        job = self._peer.job
        if what == "LEFT OUT":  # an update takes in what the one before it has left out
            return job.training.packing.feedback > 0 and self._peer.history.posted_before(whom, step) is not None
        needed = {
            "GRADIENT": job.arithmetic.shows,
            "BATCH": job.training.shards is not None,
            "STRETCH": job.shows_rounds,
            "LOT": job.terms.canary_permille > 0,
        }
        return needed[what]

    def shown(self, step: int, whom: int, what: str) -> Any:
        """Return what a peer has shown about a step, or what this peer could show; it must be here."""
        arrived = self._peer.inbox.peek(EVIDENCE[what], step)
        if whom == self._peer.index and whom not in arrived:
            return self._find(step, what)
        return arrived[whom].content

    def left_out_before(self, step: int, whom: int) -> bytes:
        """Return what the update of a peer before this one has left out; nothing before the first one."""
        is_needed = self._is_needed(step, whom, "LEFT OUT")
        return self.shown(step, whom, "LEFT OUT").content if is_needed else b""

    def drawn_stretch_of(self, step: int, suspect: int) -> int:
        """Return the number of the stretch that was drawn of a suspect's round."""
        peer = self._peer
        return drawn_stretch(peer.history.randomness[step + 1], suspect, peer.job.training.stretches)

    def _checked_seed(self, step: int, suspect: int) -> bytes:
        """Return from which seed a suspect draws the batches that are checked: those of the drawn stretch."""
        peer = self._peer
        seed = batch_seed(peer.history.randomness[step], step, suspect)
        return stretch_seed(seed, self.drawn_stretch_of(step, suspect))

    # ---- reading

    def _is_for_a_case(self, message: Message, source: int) -> bool:
        """Return whether this peer needs a long message only as a judge.

        A validator has only one suspect, and little time: the first message of each kind does not wait. Nor does
        a gradient that this peer will use.
        """
        peer, step = self._peer, message.step
        is_to_use = message.topic == EVIDENCE["GRADIENT"] and step >= peer.own_step
        is_first = peer.inbox.taken[source, message.topic, step, message.sender] == 1
        return not (is_to_use or (is_first and peer.history.validates(peer.index, message.sender, step)))

    def _turn_s(self, message: Message) -> float:
        """Return how long the next message of this kind waits, however short this one is."""
        job = self._peer.job
        case_bytes = max(job.training.shown_bytes(job.arithmetic.shows), message.size_bytes)
        return SHOWING_SLOWDOWN * self._peer.receiving_s(case_bytes)

    # ---- does it fit what is on the chain?

    def _take(self, what: str, fits: Callable[[int, int, Any], bool]) -> None:
        """Take only what one needs to check a gradient, and what fits and is no longer than it can be."""
        peer, job = self._peer, self._peer.job

        def is_expected(step: int, maker: int, size_bytes: int) -> bool:
            is_needed = peer.history.may_ask(peer.index, maker, step) and self._is_needed(step, maker, what)
            return is_needed and size_bytes <= longest_bytes(job.training, what)

        def is_right(step: int, maker: int, message: Message) -> bool:
            return is_expected(step, maker, message.payload_bytes) and fits(step, maker, message.content)

        peer.inbox.admit(EVIDENCE[what], is_right, is_expected)

    def _is_batch(self, step: int, suspect: int, batch: object) -> bool:
        """Return whether this is the private batch that a suspect's seed draws from its shard."""
        training, root = self._peer.job.training, self._peer.history.shard_roots.get(suspect)
        if root is None or type(batch) is not BatchOpening:
            return False
        return training.is_batch_open(suspect, self._checked_seed(step, suspect), root, batch)

    def _take_lot(self, step: int, canary: int, shown: object) -> bool:
        """Keep a lot for auditors if its peer has dealt it for the output after next; return whether it has."""
        is_dealt = self._beacon.is_dealt(lot_output(step), canary, shown)
        if is_dealt:
            self._peer.job.shown_lots[step, canary] = shown
        return is_dealt

    def _is_left_out(self, step: int, suspect: int, shown: object) -> bool:
        """Return whether this is what a suspect's last root before this step binds."""
        history, job = self._peer.history, self._peer.job
        earlier = history.posted_before(suspect, step)
        if earlier is None or type(shown) is not LeftOut or not job.training.packing.is_remainder(shown.content):
            return False
        return shown.is_bound(history.roots[earlier][suspect], job.terms.run, earlier, suspect, len(job.lengths))

    def _is_stretch(self, step: int, suspect: int, shown: object) -> bool:
        """Return whether these are places to which a suspect has committed."""
        peer = self._peer
        sent = peer.inbox.peek("GRADIENT", step).get(suspect)
        if sent is None or type(shown) is not Stretch:
            return False
        if not all(place.is_in(peer.job.training.genesis) for place in (shown.start, shown.end, shown.last)):
            return False
        number, bound = self.drawn_stretch_of(step, suspect), sent.content.bound[-peer.job.training.stretches :]
        places = (sha256(bytes(shown.start.moved.nbytes)), *bound)  # a round begins with zeros
        hashes = tuple(place.hash for place in (shown.start, shown.end, shown.last))
        return hashes == (places[number], places[number + 1], places[-1])

    # ---- showing

    def _serve(self, step: int, sender: int, message: Message) -> None:
        """Show what a validator that was drawn for this peer, or a judge of it, asks for."""
        what = message.content
        if what in EVIDENCE and self._peer.history.may_ask(sender, self._peer.index, step):
            self.show(step, sender, what)

    def _may_see(self, shown: Message, asker: int) -> bool:
        """Return whether this is the own evidence, and a peer is still its validator or judge."""
        return shown.sender == self._peer.index and self._peer.history.may_ask(asker, shown.sender, shown.step)

    def show(self, step: int, whom: int, what: str) -> None:
        """Show a peer something about a step when its turn comes, if others need that, and it is still here.

        So one's next gradient does not wait for all that judges need. Nor does a validator, which has less time
        than they have.
        """
        peer, record = self._peer, self._peer.records.get(step)
        if record is None or not self._is_needed(step, peer.index, what):
            return
        content = self._find(step, what) if peer.behaviour.shows(peer.turn(record), whom) else None
        if content is not None:
            if what == "BATCH" and whom != peer.index:  # it is a judge of its own case
                peer.records_opened[step, whom] = len(content.leaves)
            size_bytes = evidence_bytes(peer.job.training, content)
            message = Message(EVIDENCE[what], step, peer.index, content, size_bytes, Traffic.CONTROL)
            is_validator = peer.history.was_drawn(whom, peer.index, step)
            case = max(peer.history.cases_about(peer.index, step), default=0)
            self._requests.answer(whom, message, step, is_urgent=is_validator, case=case)

    def _find(self, step: int, what: str) -> Any:
        """Return what this peer has of a step, or None."""
        peer, training = self._peer, self._peer.job.training
        if what == "GRADIENT":
            return peer.own_gradients.get(step)
        if what == "LOT":
            # Before that output is open, a validator must not know whether it looks at a planted error.
            is_open = lot_output(step) in peer.history.randomness or peer.history.abort_reason
            return self._beacon.show(lot_output(step)) if is_open else None
        if what == "LEFT OUT":
            earlier = peer.history.posted_before(peer.index, step)
            return None if earlier is None else peer.left_out.get(earlier)
        if what == "STRETCH":
            return self._find_stretch(step)
        return training.open_batch(peer.index, self._checked_seed(step, peer.index))

    def _find_stretch(self, step: int) -> Stretch | None:
        places = self._peer.rounds.get(step)
        if places is None:
            return None
        number = self.drawn_stretch_of(step, self._peer.index)
        return Stretch(places[number], places[number + 1], places[-1])
