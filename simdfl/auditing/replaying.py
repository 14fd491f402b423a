"""The valid updates of a job with ``protocol.replay_steps``: each builds on the replay of those before it."""

from collections import defaultdict
from collections.abc import Collection, Mapping

from simdfl.auditing.facts import Facts
from simdfl.auditing.learning import Learning, Sent, State
from simdfl.learning.engine.peer_state import Carried


class Replaying:
    """The contributors' residuals and moments, for an audit that goes through the steps in order."""

    def __init__(self, facts: Facts, learning: Learning) -> None:
        self._facts, self._learning = facts, learning
        self._after: dict[int, Carried] = {}
        """By contributor, what its last replayed update has left."""

    def owed(self, state: State, step: int, contributors: Collection[int]) -> dict[int, Sent]:
        """Return the valid updates of a step as they are sent; those that they build on must be replayed."""
        continuing = [peer for peer in contributors if self._facts.posted_before(step, peer) is not None]
        before = dict.fromkeys(contributors, Carried()) | {peer: self._after[peer] for peer in continuing}
        sent = {}
        for peer, update in self._learning.request(state, self._facts, step, before).items():
            encoded, self._after[peer] = self._learning.learner.finish(update, before[peer])
            sent[peer] = self._learning.as_received(encoded)
        return sent


def with_earlier_updates(facts: Facts, wanted: Mapping[int, Collection[int]]) -> dict[int, set[int]]:
    """Return by step the `wanted` contributors, and those on whose update of that step a wanted one builds."""
    needed = defaultdict(set, {step: set(peers) for step, peers in wanted.items()})
    for step in sorted(wanted, reverse=True):
        for peer in needed[step]:
            if (earlier := facts.posted_before(step, peer)) is not None:
                needed[earlier].add(peer)
    return needed
