"""Other peers' residuals and moments under ``protocol.replay_steps``: derived from public history, never sent.

All carried state restarts when a period begins, so a peer can replay anybody's updates from there. A checker
keeps a *replica* of each of its contributors' states, and then needs one recomputation for each of their updates.
An update is valid if it equals this replay, whatever its contributor has committed to before.
"""

from collections.abc import Callable
from typing import NamedTuple

from simpy.events import Event

from simdfl.kernel.actor import Life
from simdfl.learning.engine.peer_state import Carried
from simdfl.protocols.verified.job import Gradient, StepRecord
from simdfl.protocols.verified.peer import Member


class Replica(NamedTuple):
    """What a contributor carries after its valid update of a step."""

    step: int
    carried: Carried


class Replicas:
    """One peer's replays. Each replayed update is also compared with its commitment, so none is computed twice.

    Parameters
    ----------
    weights_of, compute_again, is_committed : callable
        Fetch a step's record without its header, spend the time of a contributor's update, and compare one with
        the chain.
    """

    def __init__(
        self,
        peer: Member,
        weights_of: Callable[[int], Life],
        compute_again: Callable[[int], Life],
        is_committed: Callable[[StepRecord, int, Gradient], bool],
    ) -> None:
        self._peer, self._weights_of = peer, weights_of
        self._compute_again, self._is_committed = compute_again, is_committed
        self._replicas: dict[tuple[int, int], Replica] = {}
        """By contributor, and by the step in which its state has restarted."""
        self._is_valid: dict[tuple[int, int], bool] = {}
        """By step and contributor, the results of the replays."""
        self._running: dict[int, Event] = {}
        """By contributor, the last replay that has begun. Checks and votes wait for it, and build on it."""

    def is_valid(
        self, record: StepRecord, contributor: int, is_wanted: Callable[[], bool] = lambda: True
    ) -> Life:
        """Return whether an update equals the honest replay; None if weights are missing, or it is not wanted."""
        while (running := self._running.get(contributor)) is not None and not running.triggered:
            yield running
        if (record.step, contributor) not in self._is_valid:
            self._forget()
            self._running[contributor] = self._peer.also(self._replay(record, contributor, is_wanted))
            yield self._running[contributor]
        return self._is_valid.get((record.step, contributor))

    def _replay(self, last: StepRecord, contributor: int, is_wanted: Callable[[], bool]) -> Life:
        """Recompute a contributor's updates up to a step: from its replica, or else from its last restart."""
        peer, history = self._peer, self._peer.history
        steps = history.steps_to_replay(last.step, contributor)
        key = contributor, steps[0]
        replica = self._replicas.get(key)
        carried = Carried()
        if replica is not None and replica.step in steps[:-1]:
            carried = replica.carried
            steps = [step for step in steps if step > replica.step]
        for step in steps:
            record = last if step == last.step else (yield from self._weights_of(step))
            if record is None or not is_wanted():
                return
            yield from self._compute_again(contributor)
            owed, carried = peer.job.replay(record, contributor, carried)
            if record.header is not None or not history.is_summed(step):  # else its report is unknown here
                self._is_valid[step, contributor] = self._is_committed(record, contributor, owed)
            self._replicas[key] = Replica(step, carried)
            peer.counters.most_replicas = max(peer.counters.most_replicas, len(self._replicas))
        if history.rollbacks.last_restart(last.step + 1) > last.step:  # no update builds on this one
            self._replicas.pop(key, None)

    def _forget(self) -> None:
        """Drop the replicas that no check has needed for a dispute window, and the results of old steps."""
        peer = self._peer
        disputed = [case["step"] for case in peer.history.open_cases.values()]
        oldest = min([peer.newest_step - peer.job.terms.window, *disputed])
        self._replicas = {key: replica for key, replica in self._replicas.items() if replica.step >= oldest}
        self._is_valid = {slot: is_valid for slot, is_valid in self._is_valid.items() if slot[0] >= oldest}
