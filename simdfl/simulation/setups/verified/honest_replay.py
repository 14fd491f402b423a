"""What every peer of a job with ``protocol.replay_steps`` carries into a step if it is honest.

The simulator needs that for the moments of each peer's own round, for attackers that know the honest updates, and
for counting and publishing the invalid ones. Checkers and voters do not use it: they replay in simulated time.
"""

from collections.abc import Sequence

from simdfl.chain.history import ChainHistory
from simdfl.learning.engine.gradients import REMEMBERED_STEPS
from simdfl.learning.engine.peer_state import Carried
from simdfl.protocols.verified import VerifiedPeer
from simdfl.protocols.verified.job import StepRecord


class HonestReplay:
    """The replay of all contributors of a job, from the records that any of its peers holds."""

    def __init__(self, peers: Sequence[VerifiedPeer], history: ChainHistory) -> None:
        self._peers, self._history = peers, history
        self._after: dict[tuple[int, int], Carried] = {}
        """By step and contributor, what the latest valid updates have left."""

    def before(self, step: int, contributor: int) -> Carried:
        """Return what a contributor's valid update of a step builds on."""
        carried, missing = Carried(), list[int]()
        for earlier in reversed(self._history.steps_to_replay(step, contributor)[:-1]):
            if (earlier, contributor) in self._after:
                carried = self._after[earlier, contributor]
                break
            missing.append(earlier)
        for earlier in reversed(missing):
            if (record := self._record(earlier)) is None:
                return Carried()  # only a peer that is a dispute window behind asks, and its update is too late
            _, carried = self._peers[0].job.replay(record, contributor, carried)
            self._keep(earlier, contributor, carried)
        return carried

    def _record(self, step: int) -> StepRecord | None:
        """Return any peer's record of a step that has the confirmed weights."""
        records = (peer.records[step] for peer in self._peers if step in peer.records)
        confirmed = self._history.states.get(step)
        return next((record for record in records if confirmed in (None, record.state.digest)), None)

    def _keep(self, step: int, contributor: int, carried: Carried) -> None:
        self._after[step, contributor] = carried
        if len(self._after) > REMEMBERED_STEPS * len(self._peers):
            del self._after[next(iter(self._after))]
