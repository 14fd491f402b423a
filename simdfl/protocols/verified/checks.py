"""What validators and judges compute: the gradient that a peer owed, to compare it with the one that it made.

If all devices compute the same bits, the two must have the same hash. If not, they must be close to each other,
and nobody is punished for a difference that is neither small nor large.
"""

from __future__ import annotations

from typing import Any

from contracts_model import Finding
from contracts_model.draw import is_canary, lot_output
from simdfl.kernel.actor import Life
from simdfl.learning.sampling import batch_seed
from simdfl.peers.behaviour import Turn
from simdfl.protocols.training import SHOWN_PLACES
from simdfl.protocols.verified.arithmetic import VISIBLE, is_within, tolerance
from simdfl.protocols.verified.evidence import Evidence
from simdfl.protocols.verified.job import StepRecord
from simdfl.protocols.verified.membership import Membership
from simdfl.protocols.verified.peer import Member
from simdfl.protocols.verified.stretches import Stretch, is_same_stretch, make_stretch

ACCUSATION_MARGIN, CONVICTION_MARGIN, ACQUITTAL_MARGIN = 2.0, 1.0, 0.5
"""A validator accuses beyond the first of these, in tolerances; a judge convicts beyond the second, and acquits
within the last.

So honest devices that differ by more than the tolerance, as a few do, are neither accused nor convicted of it.
A peer that plants an error is always accused. So judges compare its gradient with the planted one at the
validator's wider margin.
"""
SHOWING_BLOCKS = 4.0
"""So long a validator waits at least for what a suspect must show."""
JUDGES_PATIENCE = 0.5
"""Judges wait for it during this part of a hearing before they say that they were shown nothing."""


class Checks:
    """One peer's checks of others.

    Parameters
    ----------
    peer : Member
        Who checks.
    evidence : Evidence
        Gets what others must show.
    membership : Membership
        Gets the weights of a step at which this peer was not there.
    """

    def __init__(self, peer: Member, evidence: Evidence, membership: Membership) -> None:
        self._peer, self._evidence, self._membership = peer, evidence, membership

    # ---- validation

    def validate(self, record: StepRecord) -> Life:
        """Compute again what a suspect made in the step before, and return what one posts, or None."""
        peer, turn, suspect = self._peer, self._peer.turn(record), record.suspect
        if suspect is None or peer.newest_step > record.step:
            return None
        while (checked := (yield from self.record_of(record.step - 1))) is None:
            if record.step + 1 in peer.history.dealers or peer.over.triggered:
                return None  # nobody has given the weights in time
            yield peer.env.sleep(peer.chain.block_time_s)
        until_s = self._waits_until_s()
        found = yield from self._examine(checked, suspect, until_s, ACCUSATION_MARGIN, ACCUSATION_MARGIN)
        peer.validations += 1
        if peer.job.arithmetic.shows and found != Finding.NOT_SHOWN:
            peer.job.checks.append((checked.step, peer.index, suspect, found != Finding.GUILTY))
        return self._say(turn, suspect, found)

    def _waits_until_s(self) -> float:
        """Return how long a validator waits for what a suspect must show: it needs time to look at it.

        The suspect's line may be full of what others ask for.
        """
        peer = self._peer
        looking_s = peer.gradient_s(peer.job.training.engine) + peer.durations.binding_s(SHOWN_PLACES)
        return max(peer.env.now + SHOWING_BLOCKS * peer.chain.block_time_s, peer.latest_s() - looking_s)

    def _say(self, turn: Turn, suspect: int, found: Finding) -> Finding | None:
        """Return what a behaviour makes of a validator's finding."""
        behaviour = self._peer.behaviour
        if found == Finding.NOT_SHOWN or behaviour.claims_unshown(turn, suspect):
            return Finding.NOT_SHOWN if self._peer.job.terms.shows else Finding.GUILTY
        is_right = behaviour.attests(turn, suspect, found == Finding.NOT_GUILTY)
        return None if is_right is None else Finding.NOT_GUILTY if is_right else Finding.GUILTY

    def record_of(self, step: int) -> Life:
        """Return the record of a step that is to be checked, or None if nobody gives it.

        A peer that was not there asks others for its weights.
        """
        if step in self._peer.records:
            return self._peer.records[step]
        state, history = (yield from self._membership.fetch(step)), self._peer.history
        if state is None:
            return None
        return StepRecord(step, state, history.randomness[step], history.at_work[step])

    def _examine(self, record: StepRecord, suspect: int, until_s: float, wide: float, narrow: float) -> Life:
        """Return what a peer finds about the gradient that `suspect` committed to in a step.

        Where devices differ it is wrong beyond `wide` tolerances and right within `narrow` ones, and nobody can
        tell between them.
        """
        step = record.step
        if not self._peer.has_data(suspect):
            return Finding.GUILTY
        self._evidence.request(step, suspect, "LEFT OUT")  # it is needed only when this peer has computed
        if not (yield from self._evidence.get(step, suspect, until_s, "GRADIENT", "BATCH")):
            return Finding.NOT_SHOWN
        self._evidence.request(step, suspect, "STRETCH")  # it travels while this peer computes
        yield from self.compute_again()
        if not (yield from self._evidence.get(step, suspect, until_s, "STRETCH", "LEFT OUT")):
            return Finding.NOT_SHOWN
        if self._is_right(record, suspect, narrow):
            return Finding.NOT_GUILTY
        return Finding.NEITHER if self._is_right(record, suspect, wide) else Finding.GUILTY

    def compute_again(self) -> Life:
        """Take the time to compute somebody's gradient, or the part of its round that was drawn."""
        peer, job = self._peer, self._peer.job
        work_s = peer.gradient_s(job.training.engine) / (job.training.stretches if job.shows_rounds else 1)
        yield peer.spend("validation", work_s + peer.durations.binding_s(SHOWN_PLACES))
        peer.gradients_computed += 1

    def _is_right(self, record: StepRecord, suspect: int, margin: float, lot: int | None = None) -> bool:
        """Return whether a suspect has sent what it owed, within so many tolerances where devices differ.

        With a `lot`, it had to plant an error. All evidence must be here.
        """
        peer, job, slot = self._peer, self._peer.job, (record.step, suspect)
        before = self._evidence.left_out_before(*slot)
        if job.shows_rounds:
            shown = self._evidence.shown(*slot, "STRETCH")
            owed, _ = job.pack(shown.last.moved, before)
            was_sent = self._evidence.shown(*slot, "GRADIENT").parts[: len(owed.parts)] == owed.parts
            return was_sent and self._is_close(record, suspect, shown, margin, lot)
        owed, _ = job.owed(record, suspect, peer.index, before, lot)
        if job.arithmetic.shows:
            sent = job.values(self._evidence.shown(*slot, "GRADIENT"))
            return is_within(margin * tolerance(job.arithmetic, job.values(owed)), sent, job.values(owed))
        return owed.root(job.terms.run, *slot) == peer.history.roots[record.step][suspect]

    def _is_close(self, record: StepRecord, suspect: int, shown: Stretch, margin: float, lot: int | None) -> bool:
        """Return whether the drawn stretch leads from where the suspect began it to where it says.

        With a `lot`, it had to plant an error.
        """
        job, me, number = self._peer.job, self._peer.index, self._evidence.drawn_stretch_of(record.step, suspect)
        seed = batch_seed(record.randomness, record.step, suspect, lot)
        steps = make_stretch(job.training, job.arithmetic, record.state, seed, me, number, shown.start)
        return is_same_stretch(job.arithmetic, shown.start, shown.end, steps, margin)

    # ---- judgement

    def judge_gradient(self, case: dict[str, Any], wait_s: float) -> Life:
        """Return a judge's finding about a gradient that was called wrong, or None if it lacks the weights.

        An error that was planted, or that devices can make, is not the suspect's fault. Nor is it that of a
        validator that was drawn to look at it. But who accuses without having been drawn must be right: else
        liars could have all others compute for nothing, again and again.
        """
        record, suspect = (yield from self.record_of(case["step"])), case["suspect"]
        if record is None:
            return None
        until_s = self._peer.env.now + wait_s  # the suspect is asked only now, and must have all its time
        finding = yield from self._examine(record, suspect, until_s, CONVICTION_MARGIN, ACQUITTAL_MARGIN)
        if finding == Finding.GUILTY:
            finding = yield from self.judge_error(record, suspect, until_s)
        return Finding.NOT_GUILTY if finding == Finding.NEITHER and not case["was_drawn"] else finding

    def judge_error(self, record: StepRecord, suspect: int, until_s: float) -> Life:
        """Return the finding about a wrong gradient: it is not its maker's fault if its lot asked for it.

        The answer is ``GUILTY`` or ``NEITHER``, or ``NOT_SHOWN`` if the maker hides what would tell.
        """
        terms = self._peer.job.terms
        if not terms.canary_permille or lot_output(record.step) > terms.steps:
            return Finding.GUILTY
        if self._peer.newest_step < lot_output(record.step):
            yield from self._peer.happens("StepOpened", lot_output(record.step))
        if not self._peer.has_lot(suspect, record.step):
            return Finding.GUILTY
        lot = yield from self._lot_of(record.step, suspect, until_s)
        if lot is None:
            return Finding.NOT_SHOWN
        if not is_canary(terms.run, record.randomness, record.step, lot, terms.canary_permille):
            return Finding.GUILTY
        for needed in (("GRADIENT", "BATCH", "LEFT OUT"), ("STRETCH",)):  # a stretch must fit the gradient
            if not (yield from self._evidence.get(record.step, suspect, until_s, *needed)):
                return Finding.NOT_SHOWN
        was_planted = self._is_right(record, suspect, ACCUSATION_MARGIN, lot)
        return Finding.NEITHER if was_planted else Finding.GUILTY

    def is_visible(self, record: StepRecord, canary: int, margin: float = VISIBLE) -> bool:
        """Return whether everybody can see that a gradient has an error; all evidence must be here.

        If there is nothing more to learn, all examples give a gradient of zeros, and no error can be seen.
        """
        return not self._is_right(record, canary, margin)

    def _lot_of(self, step: int, canary: int, until_s: float) -> Life:
        """Return the lot of a peer, a secret that opens with the output after next; None if it does not show it.

        It must if it rested or had left by then.
        """
        lot = self._peer.history.secrets[lot_output(step)].get(canary)
        if lot is None and (yield from self._evidence.get(step, canary, until_s, "LOT")):
            lot = self._evidence.shown(step, canary, "LOT").secret
        return lot
