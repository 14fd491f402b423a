"""Attacks on message delivery: withheld partitions, aggregates and reports, and equivocation."""

from typing import Any

import numpy as np

from adversaries.checks import require_count
from adversaries.targets import draw_victims
from simdfl.peers.behaviour import Byzantine, Turn


class WithholdPart(Byzantine):
    """Withhold the own gradient's partitions from some honest aggregators, sampled anew in every step.

    The fault is not attributable, so in BTARD the aggregator eliminates both itself and the attacker (ELIMINATE).
    Nobody is slashed, and an honest majority is preserved.

    Parameters
    ----------
    victims : int
        Number of aggregators that get no partition from this peer.

    References
    ----------
    Gorbunov et al., ICML 2022, section 3 (ELIMINATE).
    """

    def __init__(self, *, victims: int = 1, **base: Any) -> None:
        super().__init__(**base)
        require_count("withhold_part.victims", victims)
        self.victims = victims

    def sends_part(self, turn: Turn, receiver: int) -> bool:
        """Send to all but the victims."""
        attacked = self.is_attacking(turn.step)
        return not attacked or receiver not in draw_victims(self.coalition, turn, turn.roster, self.victims)


class WrongPart(Byzantine):
    """Commit to the own gradient, but send the partitions of its negation.

    They do not match the commitments, so an aggregator treats them as missing and eliminates itself and the
    attacker. Without that check it would aggregate a gradient that nobody committed to.

    References
    ----------
    Gorbunov et al., ICML 2022, section 3 (parts are checked against the broadcast hashes).
    """

    def sent_gradient(self, turn: Turn) -> np.ndarray | None:
        """Return the negative of the own gradient (d,)."""
        return -turn.own_gradient() if self.is_attacking(turn.step) else None


class WithholdAggregate(Byzantine):
    """Commit to the own aggregated partition, but send it to nobody.

    Peers request it from each other in vain and vote it absent. A majority voids the partition and ejects the
    aggregator, and the step continues with zeros in its place.
    """

    def sends_aggregate(self, turn: Turn, receiver: int) -> bool:
        """Send to nobody."""
        return not self.is_attacking(turn.step)


class WithholdReport(Byzantine):
    """Publish no projections and norms after the beacon output is revealed.

    A majority votes the report absent and ejects the peer. The sums of V2 prove nothing without it, so every
    aggregation of the step is recomputed.
    """

    def sends_report(self, turn: Turn) -> bool:
        """Send no report."""
        return not self.is_attacking(turn.step)


class Equivocate(Byzantine):
    """Equivocate: commit to the own gradient towards some neighbours, and to its negation towards the others.

    Gossip delivers both signed messages to every honest peer. Two signatures for one slot are a publicly
    verifiable proof of misbehaviour.

    References
    ----------
    Gorbunov et al., ICML 2022, section 3 (contradicting messages).
    """

    def other_gradient(self, turn: Turn) -> np.ndarray | None:
        """Return the negative of the own gradient (d,)."""
        return -turn.own_gradient() if self.is_attacking(turn.step) else None
