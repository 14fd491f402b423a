"""Evidence: the inputs that validators and voters cannot derive, and the checked peer must disclose.

A peer discloses its gradient, its private samples, the error-feedback residual of its previous update, the
sampled segment of a round, or a canary's secret seed. Evidence is accepted only if it matches the commitments on
chain.

A voter downloads evidence for one dispute at a time, on half of its downlink, round-robin among challenged peers.
The other half is reserved for gradients and for its work as a validator. This stops a bandwidth DoS in which a
Byzantine peer with many disputes answers every request with bulk junk.
"""

from collections.abc import Callable
from typing import Any

from contracts_model.draw import canary_output
from simdfl.crypto.hashing import sha256
from simdfl.kernel.actor import Life
from simdfl.learning.partitioning.private_shards import BatchOpening
from simdfl.learning.sampling import stretch_seed
from simdfl.network import Message, Traffic
from simdfl.network.flow.shares import SHOWING_SLOWDOWN
from simdfl.protocols.training import Training
from simdfl.protocols.verified.beacon.state import Beacon, ShownSecret
from simdfl.protocols.verified.disputes.stretches import Stretch, drawn_stretch
from simdfl.protocols.verified.job import Gradient, Job, LeftOut
from simdfl.protocols.verified.peer import Member
from simdfl.protocols.verified.requests import Requests

EVIDENCE = {"GRADIENT": "GRADIENT"} | {name: f"SHOWN {name}" for name in ("BATCH", "LEFT OUT", "STRETCH", "LOT")}
"""The kinds of evidence and their message topics. The gradient is one, as it may have been missed in the
exchange.

It comes first, because a segment can be verified only against the gradient.
"""
SHOWN_SECRET_BYTES = 300
"""A secret, two hashes or points, and a short path."""


def evidence_bytes(training: Training, shown: object) -> int:
    """Return the size of a piece of evidence on the wire; 0 for any other object."""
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
    """Return the maximum size of a kind of evidence; the exchange bounds gradients itself."""
    return {
        "BATCH": training.records_bytes(),
        "LEFT OUT": training.left_out_bytes() + 32,  # with one hash of the Merkle path
        "STRETCH": training.places_bytes(),
        "LOT": SHOWN_SECRET_BYTES,
    }[what]


def needed_kinds(job: Job) -> set[str]:
    """Return the kinds of evidence that a check in this job can need."""
    is_needed = {
        "GRADIENT": job.arithmetic.shows,
        "BATCH": job.training.shards is not None,
        "LEFT OUT": job.training.packing.feedback > 0 and not job.terms.replay_steps,
        "STRETCH": job.shows_rounds,
        "LOT": job.terms.canary_permille > 0,
    }
    return {what for what in EVIDENCE if is_needed[what]}


def showing_all_s(peer: Member) -> float:
    """Return the time to disclose one dispute's evidence to all voters, over the slowest link."""
    size_bytes = peer.job.training.shown_bytes(peer.job.arithmetic.shows)
    link_s = SHOWING_SLOWDOWN * 8.0 * peer.job.terms.n_peers * size_bytes / peer.transport.slowest_bps
    return max(link_s, peer.connection_s(size_bytes))


class Evidence:
    """One peer's requests for evidence, and its disclosures to others.

    Parameters
    ----------
    beacon : Beacon
        Holds its secrets, and the dealings of others.
    """

    def __init__(self, peer: Member, beacon: Beacon, requests: Requests) -> None:
        self._peer, self._beacon, self._requests = peer, beacon, requests
        self._kinds = needed_kinds(peer.job)
        self._requests.serve("SHOW", self._serve)
        self._take("BATCH", self._is_batch)
        self._take("LOT", self._take_canary_seed)
        self._take("LEFT OUT", self._is_left_out)
        self._take("STRETCH", self._is_stretch)
        for topic in EVIDENCE.values():
            peer.transport.read_in_turn(topic, self._is_for_a_case, self._turn_s)
            requests.may_wait[topic] = self._may_see

    # ---- requesting

    def get(self, step: int, whom: int, until_s: float, *what: str) -> Life:
        """Fetch evidence from a peer; return whether all that is needed arrived by `until_s`.

        All requests go out at once, since the adversary can delay every round trip.
        """
        if self._kinds.isdisjoint(what):
            return True
        self.request(step, whom, *what)
        for one in what:
            if self._is_lacking(step, whom, one):
                shown = yield self._peer.inbox.collect(EVIDENCE[one], step, {whom}, until_s)
                if not shown.complete:
                    return False
        return True

    def request(self, step: int, whom: int, *what: str) -> None:
        """Request the evidence that is needed and has not arrived."""
        for one in what:
            if self._is_lacking(step, whom, one):
                self._requests.ask(whom, "SHOW", EVIDENCE[one], step, one)

    def _is_lacking(self, step: int, whom: int, what: str) -> bool:
        """Return whether something is needed, and not here yet."""
        return self._is_needed(step, whom, what) and whom not in self._peer.inbox.peek(EVIDENCE[what], step)

    def _is_needed(self, step: int, whom: int, what: str) -> bool:
        """Return whether a check needs this evidence: no other is requested, disclosed or accepted."""
        if what not in self._kinds:
            return False
        # An update includes the residual of the previous one, if there is one.
        return what != "LEFT OUT" or self._peer.history.residual_step(step, whom) is not None

    def shown(self, step: int, whom: int, what: str) -> Any:
        """Return a peer's evidence for a step, which must have arrived unless it is the own."""
        arrived = self._peer.inbox.peek(EVIDENCE[what], step)
        if whom == self._peer.index and whom not in arrived:
            return self._find(step, what)
        return arrived[whom].content

    def left_out_before(self, step: int, whom: int) -> bytes:
        """Return the residual of a peer's previous update; empty before its first one."""
        is_needed = self._is_needed(step, whom, "LEFT OUT")
        return self.shown(step, whom, "LEFT OUT").content if is_needed else b""

    def drawn_stretch_of(self, step: int, suspect: int) -> int:
        """Return the index of the sampled segment of a peer's round."""
        peer = self._peer
        return drawn_stretch(peer.history.randomness[step + 1], suspect, peer.job.training.stretches)

    def _checked_seed(self, step: int, suspect: int) -> bytes:
        """Return the seed of the batches under check: those of the sampled segment."""
        seed = self._peer.batches(step).seed(suspect)
        return stretch_seed(seed, self.drawn_stretch_of(step, suspect))

    # ---- rate-limited downloads

    def _is_for_a_case(self, message: Message, source: int) -> bool:
        """Return whether this peer needs a bulk message only as a voter, so that it is rate-limited.

        A validator has a single peer to check and a short deadline, so its first message of each kind is exempt.
        So is a gradient that this peer will aggregate.
        """
        peer, step = self._peer, message.step
        is_to_use = message.topic == EVIDENCE["GRADIENT"] and step >= peer.own_step
        is_first = peer.inbox.taken[source, message.topic, step, message.sender] == 1
        return not (is_to_use or (is_first and peer.history.validates(peer.index, message.sender, step)))

    def _turn_s(self, message: Message) -> float:
        """Return the delay until the next download: at least that for a whole dispute's evidence."""
        job = self._peer.job
        case_bytes = max(job.training.shown_bytes(job.arithmetic.shows), message.size_bytes)
        return SHOWING_SLOWDOWN * self._peer.receiving_s(case_bytes)

    # ---- verification against the commitments on chain

    def _take(self, what: str, fits: Callable[[int, int, Any], bool]) -> None:
        """Admit a kind of evidence only if it is needed for a check, within its size limit, and `fits`."""
        peer, job = self._peer, self._peer.job

        def is_expected(step: int, contributor: int, size_bytes: int) -> bool:
            is_needed = peer.history.may_ask(peer.index, contributor, step) and self._is_needed(
                step, contributor, what
            )
            return is_needed and size_bytes <= longest_bytes(job.training, what)

        def is_right(step: int, contributor: int, message: Message) -> bool:
            return is_expected(step, contributor, message.payload_bytes) and fits(
                step, contributor, message.content
            )

        peer.inbox.admit(EVIDENCE[what], is_right, is_expected)

    def _is_batch(self, step: int, suspect: int, batch: object) -> bool:
        """Return whether this is the private batch that the checked peer's seed samples from its shard."""
        training, root = self._peer.job.training, self._peer.history.shard_roots.get(suspect)
        if root is None or type(batch) is not BatchOpening:
            return False
        return training.is_batch_open(suspect, self._checked_seed(step, suspect), root, batch)

    def _take_canary_seed(self, step: int, canary: int, shown: object) -> bool:
        """Return whether a canary seed is the one that was dealt."""
        return self._beacon.is_dealt(canary_output(step), canary, shown)

    def _is_left_out(self, step: int, suspect: int, shown: object) -> bool:
        """Return whether this is the residual that a peer's previous commitment binds."""
        history, job = self._peer.history, self._peer.job
        earlier = history.residual_step(step, suspect)
        if earlier is None or type(shown) is not LeftOut or not job.training.packing.is_remainder(shown.content):
            return False
        return shown.is_bound(history.roots[earlier][suspect], job.terms.run, earlier, suspect, len(job.lengths))

    def _is_stretch(self, step: int, suspect: int, shown: object) -> bool:
        """Return whether these are the committed checkpoints of the sampled segment and the round's end."""
        peer = self._peer
        sent = peer.inbox.peek("GRADIENT", step).get(suspect)
        if sent is None or type(shown) is not Stretch:
            return False
        if not all(place.is_in(peer.job.training.genesis) for place in (shown.start, shown.end, shown.last)):
            return False
        number, bound = self.drawn_stretch_of(step, suspect), sent.content.bound[-peer.job.training.stretches :]
        places = (sha256(bytes(shown.start.moved.nbytes)), *bound)  # a round begins at zero displacement
        hashes = tuple(place.hash for place in (shown.start, shown.end, shown.last))
        return hashes == (places[number], places[number + 1], places[-1])

    # ---- disclosing

    def _serve(self, step: int, sender: int, message: Message) -> None:
        """Serve a request for evidence from a sampled validator or a voter of this peer."""
        what = message.content
        if what in EVIDENCE and self._peer.history.may_ask(sender, self._peer.index, step):
            self.show(step, sender, what)

    def _may_see(self, shown: Message, asker: int) -> bool:
        """Return whether this is the own evidence, and `asker` is still its validator or voter."""
        return shown.sender == self._peer.index and self._peer.history.may_ask(asker, shown.sender, shown.step)

    def show(self, step: int, whom: int, what: str) -> None:
        """Queue evidence on a step for a peer, if it is needed and still stored.

        Queueing keeps voters' downloads from delaying the own next gradient. A validator goes first, as its
        deadline is shorter.
        """
        peer, record = self._peer, self._peer.records.get(step)
        if record is None or not self._is_needed(step, peer.index, what):
            return
        content = self._find(step, what) if peer.behaviour.shows(peer.turn(record), whom) else None
        if content is not None:
            self._send(step, whom, what, content)

    def _send(self, step: int, whom: int, what: str, content: Any) -> None:
        peer, size_bytes = self._peer, evidence_bytes(self._peer.job.training, content)
        message = Message(EVIDENCE[what], step, peer.index, content, size_bytes, Traffic.CONTROL)
        is_validator = peer.history.was_drawn(whom, peer.index, step)
        case = max(peer.history.cases_about(peer.index, step), default=0)
        self._requests.answer(whom, message, step, is_urgent=is_validator, case=case)

    def _find(self, step: int, what: str) -> Any:
        """Return this peer's evidence of one kind for a step, or None."""
        peer, training = self._peer, self._peer.job.training
        if what == "GRADIENT":
            return peer.own_gradients.get(step)
        if what == "LOT":
            # Until that output is revealed, a validator must not learn whether it checks a canary.
            is_open = canary_output(step) in peer.history.randomness or peer.history.abort_reason
            return self._beacon.show(canary_output(step)) if is_open else None
        if what == "LEFT OUT":
            earlier = peer.history.residual_step(step, peer.index)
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
