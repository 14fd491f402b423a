"""Attacks on BTARD's aggregation: by aggregators on their partition, and by contributors on their reports."""

import math
from typing import Any

import numpy as np

from adversaries.checks import require, require_positive
from adversaries.crowd import fixed_direction
from adversaries.targets import draw_victims
from simdfl.peers.behaviour import Byzantine, ShiftOracle, Turn

FIXED_ONE = 1 << 40
"""Reported numbers count in units of 2^-40."""


class CoveredShift(Byzantine):
    """Base of attacks that shift the own partition, while colluding peers falsify projections to hide it."""

    def craft(self, turn: Turn) -> np.ndarray:
        """Contribute honestly, and register as a covering peer."""
        self._accomplices("covering", turn.step).add(turn.peer)
        return turn.own_gradient()

    def aggregate(self, turn: Turn, value: np.ndarray) -> np.ndarray:
        """Return the shifted partition (d_part,)."""
        if not self.is_attacking(turn.step) or not self._accomplices("covering", turn.step):
            return value
        direction = fixed_direction(self.coalition, "aggregation_shift", turn.peer, size=len(value))
        length = self._length(turn, value, direction)
        if length == 0.0:
            return value
        self._accomplices("shifting", turn.step).add(turn.peer)
        return (value + length * direction).astype(np.float32)

    def _length(self, turn: Turn, value: np.ndarray, direction: np.ndarray) -> float:
        """Return how far to shift the partition along a unit vector (d_part,)."""
        return 0.0

    def report(
        self, turn: Turn, projections: np.ndarray, norms: np.ndarray, shift: ShiftOracle
    ) -> tuple[np.ndarray, np.ndarray]:
        """Subtract one's share of the excess from the own projections on every shifted partition."""
        covering, shifting = (self._accomplices(role, turn.step) for role in ("covering", "shifting"))
        sharing = [peer for peer in turn.contributors if peer in covering]
        if turn.peer not in sharing:
            return projections, norms
        rank, bent = sharing.index(turn.peer), projections.copy()
        for position, owner in enumerate(turn.roster):
            if owner in shifting:
                whole, rest = np.divmod(shift(owner), len(sharing))
                bent[position] -= whole + (rank < rest)
        return bent, norms

    def _accomplices(self, role: str, step: int) -> set[int]:
        """Return the set, shared by the coalition, of who has this role in this step."""
        return self.coalition.once(("aggregation_shift", role, step), set)


class AggregationShift(CoveredShift):
    """Shift the own aggregated partition, while colluding peers falsify their projections to hide it.

    The aggregator publishes ``ghat[j] + e``, where e is a random direction that stays constant while its
    partition keeps its size. The colluding contributors split the excess of the true sum among them, exactly in
    integers, so verification V2 passes. The aggregator accuses none of them, so V1 passes. V3 fails if most
    contributors are farther than Delta_max from the result. A validator that checks a colluder finds its
    projections false, and CheckAveraging then finds the aggregator.

    It needs a contributor with the same attack, and is inactive in steps without one.

    Parameters
    ----------
    size : float
        Norm of e.
    relative : bool
        Whether `size` is in norms of the correct partition instead of gradient units. With absolute units, a size
        of Delta_max less the honest distances just passes V3.

    References
    ----------
    Gorbunov et al., ICML 2022, section 3 (aggregation attack; verifications 1 to 3).
    """

    def __init__(self, *, size: float = 1.0, relative: bool = True, **base: Any) -> None:
        super().__init__(**base)
        require_positive("aggregation_shift.size", size)
        self.size = size
        self.relative = relative

    def _length(self, turn: Turn, value: np.ndarray, direction: np.ndarray) -> float:
        """Return the norm of e."""
        return self.size * (float(np.linalg.norm(value)) if self.relative else 1.0)


class LyingProjections(Byzantine):
    """Falsify the own projections on the partition of one honest aggregator, sampled anew in every step.

    With `offset` added, the sum on that partition no longer vanishes, which frames the aggregator. But the
    aggregator holds the partition and knows the correct values (V1), so CheckAveraging bans the false reporter.

    Parameters
    ----------
    offset : float
        In gradient units, not zero.

    References
    ----------
    Gorbunov et al., ICML 2022, section 3, verification 1.
    """

    def __init__(self, *, offset: float = 1.0, **base: Any) -> None:
        super().__init__(**base)
        is_possible = math.isfinite(offset) and 1.0 <= abs(offset) * FIXED_ONE < 2.0**62
        require(is_possible, "lying_projections.offset", offset, "at least 2^-40 and below 2^22, with any sign")
        self.offset = offset

    def report(
        self, turn: Turn, projections: np.ndarray, norms: np.ndarray, shift: ShiftOracle
    ) -> tuple[np.ndarray, np.ndarray]:
        """Falsify one row of the projections."""
        victims = draw_victims(self.coalition, turn, turn.roster)
        if not self.is_attacking(turn.step) or not victims:
            return projections, norms
        bent = projections.copy()
        bent[list(turn.roster).index(victims[0])] += round(self.offset * FIXED_ONE)
        return bent, norms


class ShiftUnderV3(CoveredShift):
    """Shift the own aggregated partition by the largest amount that BTARD's verification V3 accepts.

    That is until half of the contributors are at `max_deviation` from it; all else is as in
    ``aggregation_shift``. It shows the slack that V3 leaves to colluders until a validator checks one of them.

    Parameters
    ----------
    max_deviation : float
        The job's Delta_max, in gradient units.

    References
    ----------
    Gorbunov et al., ICML 2022, section 3, verification 3.
    """

    MARGIN = 0.999

    def __init__(self, *, max_deviation: float = 10.0, **base: Any) -> None:
        super().__init__(**base)
        require_positive("shift_under_v3.max_deviation", max_deviation)
        self.max_deviation = max_deviation

    def _length(self, turn: Turn, value: np.ndarray, direction: np.ndarray) -> float:
        """Return the largest length at which at least half of the honest contributors do not complain."""
        watching = [peer for peer in turn.contributors if peer not in self.coalition.members]
        honest = np.stack([turn.gradient_of(peer) for peer in watching or [turn.peer]])
        size, position = len(value), list(turn.roster).index(turn.peer)
        padded = np.zeros((len(honest), size * len(turn.roster)))
        padded[:, : honest.shape[1]] = honest
        apart = padded[:, position * size : (position + 1) * size] - value
        along = apart @ direction
        across = np.sum(apart * apart, axis=1) - along**2
        room = (self.MARGIN * self.max_deviation) ** 2 - across
        limits = np.sort(along + np.sqrt(np.maximum(room, 0.0)))
        silent = sum(peer in self.coalition.members for peer in turn.contributors)
        quiet = max(0, (len(turn.contributors) + 1) // 2 - silent)
        return float(max(0.0, limits[len(limits) - quiet])) if 0 < quiet <= len(limits) else float(limits[-1])


class LyingNorm(Byzantine):
    """Under-report the own distances by a factor, so that the V3 complaints of others look unfounded.

    Detected by V1: every aggregator knows the correct distance on its own partition.

    Parameters
    ----------
    factor : float
        Between 0 and 1.

    References
    ----------
    Gorbunov et al., ICML 2022, section 3, verifications 1 and 3.
    """

    def __init__(self, *, factor: float = 0.5, **base: Any) -> None:
        super().__init__(**base)
        require(0 <= factor < 1, "lying_norm.factor", factor, "at least 0 and below 1")
        self.factor = factor

    def report(
        self, turn: Turn, projections: np.ndarray, norms: np.ndarray, shift: ShiftOracle
    ) -> tuple[np.ndarray, np.ndarray]:
        """Understate the norms (parts,)."""
        if not self.is_attacking(turn.step):
            return projections, norms
        return projections, (norms * self.factor).astype(np.int64)


class EquivocateAggregate(Byzantine):
    """Send every second peer an aggregated partition that differs from the committed one.

    A partition that does not match its commitment counts as not sent, and its receiver fetches the correct one
    from other peers.
    """

    def aggregate_for(self, turn: Turn, receiver: int, value: np.ndarray) -> np.ndarray:
        """Return the negated partition (d_part,) for odd receivers."""
        return -value if self.is_attacking(turn.step) and receiver % 2 else value
