"""Attacks on the pace of a job that send only valid gradients, and so risk no stake."""

from collections.abc import Sequence
from math import inf
from typing import Any, Literal, get_args

from adversaries.checks import require
from simdfl.peers.behaviour import Byzantine, Turn

Strategy = Literal["sabotage", "starve", "late", "silent", "rush", "flood", "pump"]
RUSHING = 1e-3
"""The factor on a rushing peer's computing time: it has far faster hardware than the others."""
PUMPS, STALLS = 2, 8
"""After each skipped update, ``pump`` tries for `PUMPS` steps to force another, and then stalls for `STALLS`."""


class Staller(Byzantine):
    """Make steps as long as possible without risking a stake.

    Against ``verified``, each delay lasts until the last moment of the deadline, or of the grace
    (``contracts.grace_percent``). Other protocols have only its delay, its speed and, in ``btard``, the
    withholding, for which that protocol eliminates sender and victim alike; ``silent`` does nothing in them.

    Parameters
    ----------
    strategy : str
        ``late``: commit, report and reveal at the last moment. ``sabotage``: do so, and keep the own gradient
        from one honest peer, so that a partitioned exchange falls back. ``starve``: keep it from as many as leave
        it included, and ignore requests for gradients. ``flood``: starve, and keep the honest holders busy with
        requests; this is the strongest known strategy against a grace among equal peers. ``silent``: the
        attackers take turns at missing their commitment. ``rush``: commit at once, so that slow honest peers miss
        the grace, and send the gradient only on request if that makes the job skip the update. ``pump``: force
        skips, so that the job's patience grows, and then use it up by ``flood``; this is the strongest among
        unequal peers.
    """

    def __init__(self, *, strategy: Strategy = "sabotage", **base: Any) -> None:
        super().__init__(**base)
        require(strategy in get_args(Strategy), "staller.strategy", strategy, " or ".join(get_args(Strategy)))
        self.strategy = strategy

    def _plays(self, turn: Turn, *strategies: Strategy) -> bool:
        """Return whether it plays one of these in a step; ``pump`` counts as ``flood`` while it stalls."""
        is_stalling = self.strategy == "pump" and not self._is_pumping(turn)
        played = "flood" if is_stalling else self.strategy
        return played in strategies and self.is_attacking(turn.step)

    def _is_pumping(self, turn: Turn) -> bool:
        tries_from = max([self.start_step, *(step + 1 for step in turn.skipped)])
        return (turn.step - tries_from) % (PUMPS + STALLS) < PUMPS

    def delay_s(self, turn: Turn) -> float:
        """Return the longest delay while it is late."""
        return inf if self._plays(turn, "late", "sabotage", "starve", "flood") else 0.0

    def acts_late(self, turn: Turn, act: str) -> bool:
        """Be late with every act."""
        return self._plays(turn, "late", "sabotage", "starve", "flood")

    def slowness(self, turn: Turn) -> float:
        """Take next to no time while rushing."""
        return RUSHING if self._plays(turn, "rush", "pump") else 1.0

    def sends_commitment(self, turn: Turn) -> bool:
        """Miss the commitment when it is this peer's turn among the silent ones that are at work."""
        working = self._working(turn)
        is_my_turn = turn.peer in working and working.index(turn.peer) == turn.step % len(working)
        return not (is_my_turn and self._plays(turn, "silent"))

    def sends_part(self, turn: Turn, receiver: int) -> bool:
        """Send unasked to all but the victims of sabotage, and to nobody if that spoils a rushed update.

        Where it would not, ``pump`` starves b honest peers, so that these miss the next commitment.
        """
        if self._plays(turn, "sabotage", "starve", "flood"):
            return receiver not in self._victims(turn)
        if self._plays(turn, "pump"):
            b, honest = len(self.coalition.members), self._honest(turn)
            return len(honest) > 2 * b and receiver not in honest[:b]
        return not (self._plays(turn, "rush") and turn.peer in self._chokers(turn))

    def names_missing(self, turn: Turn, missing: Sequence[int]) -> Sequence[int]:
        """Report all honest gradients as missing while pumping, so that slow links decide against them."""
        return self._honest(turn) if self._plays(turn, "pump") else missing

    def serves_gradient(self, step: int, asker: int) -> bool:
        """Serve only the coalition while starving the others."""
        starves = self.strategy in ("starve", "flood", "pump") and self.is_attacking(step)
        return not starves or asker in self.coalition.members

    def floods_requests(self, turn: Turn) -> Sequence[int]:
        """Return the honest peers from which the starved ones must fetch the attackers' gradients."""
        if not self._plays(turn, "flood", "pump"):
            return ()
        return self._honest(turn)[len(self._victims(turn)) :]

    def _working(self, turn: Turn) -> list[int]:
        """Return the contributors that run this attack."""
        group = self.coalition.group_of(turn.peer).members
        return [peer for peer in turn.contributors if peer in group]

    def _honest(self, turn: Turn) -> list[int]:
        return [peer for peer in turn.contributors if peer not in self.coalition.members]

    def _victims(self, turn: Turn) -> list[int]:
        """Return the same honest contributors for all attackers; a majority must report having a gradient."""
        minority = (len(turn.contributors) - 1) // 2
        return self._honest(turn)[: 1 if self.strategy == "sabotage" else minority]

    def _chokers(self, turn: Turn) -> list[int]:
        """Return the fewest attackers without which an update lacks 2b + 1 gradients; none if it needs none.

        They take b for the size of their coalition.
        """
        working = self._working(turn)
        spare = len(turn.contributors) - 2 * len(self.coalition.members)
        return working[:spare] if 0 < spare <= len(working) else []
