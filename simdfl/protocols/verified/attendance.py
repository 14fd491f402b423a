"""How a suspended peer gets back to work in a job that can pause (:mod:`contracts_model.absence.pause`)."""

from simdfl.kernel.actor import Life
from simdfl.parameters import WAITING_SHARE
from simdfl.protocols.verified.job import StepRecord
from simdfl.protocols.verified.peer import Member


class Attendance:
    """One peer's returns from suspension."""

    def __init__(self, peer: Member) -> None:
        self._peer = peer
        self._worked_in, self._worked_s = 0, 0.0
        """The last step in which this peer has worked, and how long that took."""

    def attend(self, record: StepRecord, work: Life) -> Life:
        """Do the `work` of a COMMIT phase; a suspended peer reports back, and steps in if the job pauses."""
        peer, step = self._peer, record.step
        if peer.job.terms.pause_s and peer.index in peer.history.seated and peer.newest_step == step:
            if peer.chain.storage.may_return(peer.index, step) and self._keeps_up(record):
                peer.chain.insist("registry", "keep_seat")
            if peer.index not in record.at_work:
                yield peer.recalled(step) | peer.inbox.collect("chain:Locked", step + 1, 1) | peer.over
                record.at_work = peer.history.at_work[step]
        began_s = peer.env.now
        yield from work
        if peer.env.now > began_s:
            self._worked_in, self._worked_s = step, peer.env.now - began_s

    def _keeps_up(self, record: StepRecord) -> bool:
        """Return whether the others should wait for this peer again; a slow one tries once in a window."""
        peer, terms = self._peer, self._peer.job.terms
        if peer.index in record.at_work:  # being late now would use up the return
            return record.step + 1 not in peer.history.dealers and peer.env.now + self._worked_s < peer.latest_s()
        return self._worked_s < WAITING_SHARE * terms.commit_s or record.step >= self._worked_in + terms.window
