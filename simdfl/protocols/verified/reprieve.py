"""How a peer catches up in a job with a grace, if the links are never idle.

Following a step then takes all of a link, so nothing is left for a checkpoint or for a backlog, and a grace waits
for nobody. A peer that stays behind therefore stops following, lets its downloads drain, and reports back. It
delays the grace of the first step that awaits it, and downloads that step's checkpoint while the links rest.
"""

from math import ceil

from contracts_model import Phase
from simdfl.kernel.actor import Life
from simdfl.parameters import OUTRUN_STEPS, RETURN_STEPS
from simdfl.protocols.verified.peer import Member


class Reprieve:
    """One peer's requests for time."""

    def __init__(self, peer: Member) -> None:
        self._peer = peer
        self._behind_since: int | None = None
        """The newest step when this peer began to lag; None if it has begun its last step in time."""
        self._was_offline = False
        peer.transport.on_reconnect(self._reconnect)

    def _reconnect(self) -> None:
        self._was_offline = True

    def note_begin(self, step: int) -> None:
        """Take note of whether this peer is ready for a step while its COMMIT lasts."""
        peer = self._peer
        if peer.has_weights and peer.phase[:2] == (Phase.COMMIT, step + 1):
            self._behind_since = None
        elif self._behind_since is None:
            self._behind_since = peer.newest_step

    def is_due(self, is_syncing: bool) -> bool:
        """Return whether this peer has lagged for long, and can get a step to await it.

        Without an outage or a checkpoint, the cause of a lag is a slow device or link, which no delay cures.
        """
        peer, newest = self._peer, self._peer.newest_step
        if not peer.job.terms.grace_percent or self._behind_since is None:
            return False
        is_outrun = newest - self._behind_since >= OUTRUN_STEPS and (is_syncing or self._was_offline)
        if not is_outrun or peer.index not in peer.history.seated:
            return False
        return peer.index in peer.history.at_work[newest] or peer.chain.storage.may_return(peer.index, newest)

    def ask(self, download_s: float) -> Life:
        """Wait for a step that leaves `download_s` for its checkpoint; stop if the job pauses or ends."""
        self._peer.drains_link = True
        if (yield from self._drain()) and (yield from self._report_back()):
            yield from self._delay_grace(download_s)
        self._peer.drains_link = False
        self._behind_since = self._peer.newest_step

    def _next_step(self) -> Life:
        """Wait for the next step; return False if the job pauses or ends first."""
        peer, step = self._peer, self._peer.newest_step
        opened = peer.inbox.collect("chain:StepOpened", step + 1, 1)
        yield opened | peer.recalled(step) | peer.over
        return opened.triggered

    def _drain(self) -> Life:
        """Wait for the downloads under way, which would delay new ones; a sender can stall them for a window."""
        peer = self._peer
        for _ in range(peer.job.terms.window):
            earlier = range(peer.newest_step)
            if not any(
                peer.transport.downloads(topic, step) for topic in ("GRADIENT", "STATE") for step in earlier
            ):
                break
            if not (yield from self._next_step()):
                return False
        return True

    def _report_back(self) -> Life:
        """End a suspension; return whether a step has then opened that awaits this peer."""
        peer = self._peer
        if peer.chain.storage.may_return(peer.index, peer.newest_step):
            peer.chain.insist("registry", "keep_seat")
        for _ in range(RETURN_STEPS):
            if not (yield from self._next_step()):
                return False
            if peer.index in peer.history.at_work[peer.newest_step]:
                return True
        return False

    def _delay_grace(self, download_s: float) -> Life:
        """Ask for time in this step's COMMIT, and wait until the others have confirmed its weights."""
        peer, step = self._peer, self._peer.newest_step
        work_s = peer.job.terms.work_s
        others_s = 0.0 if peer.job.training.overlaps else work_s  # with overlap, they work while links are busy
        needs_s = others_s + download_s + work_s
        peer.chain.submit("ledger", "delay_grace", step, ceil(needs_s))
        agreed = peer.inbox.collect("chain:StateAgreed", step, 1)
        yield agreed | peer.inbox.collect("chain:Locked", step + 1, 1) | peer.recalled(step) | peer.over
