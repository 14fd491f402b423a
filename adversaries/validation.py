"""Attacks by validators. Besides these, every adversary covers for its coalition (see ``Byzantine``)."""

from typing import Any

import numpy as np

from simdfl.peers.behaviour import Byzantine, Turn


class LazyValidator(Byzantine):
    """As a validator, approve every gradient without recomputing it.

    An invalid gradient that it checks goes undetected. Canaries expose the lazy validator. Without them it is
    never detected, and the cheater only by a later honest validator.
    """

    def attests(self, turn: Turn, target: int, is_right: bool) -> bool | None:
        """Attest that the gradient is valid."""
        return True if self.is_attacking(turn.step) else super().attests(turn, target, is_right)


class SilentValidator(Byzantine):
    """As a validator, post no attestation.

    All voters check the gradient in its place. The validator is suspended, and ejected if it is silent again in
    the first step after its suspension.
    """

    def attests(self, turn: Turn, target: int, is_right: bool) -> bool | None:
        """Keep silent."""
        return None if self.is_attacking(turn.step) else super().attests(turn, target, is_right)


class ColludingValidator(Byzantine):
    """As a validator, approve every gradient of a colluding peer, and otherwise behave honestly.

    Every adversary covers for its coalition in this way. This one does nothing else, for coalitions in which only
    some members attack. BTARD's CheckAveraging finds reporters that covered; a validator's cover alone leaves no
    trace.
    """

    def attests(self, turn: Turn, target: int, is_right: bool) -> bool | None:
        """Cover for colluding peers."""
        return True if target in self.coalition.members and self.is_attacking(turn.step) else is_right


class FalseAttestation(Byzantine):
    """As a validator, attest that an honest peer's gradient is invalid.

    The voters recompute the gradient, find it valid, and ban the validator.

    References
    ----------
    Gorbunov et al., ICML 2022, section 3 (a wrong accuser is banned).
    """

    def attests(self, turn: Turn, target: int, is_right: bool) -> bool | None:
        """Accuse the honest."""
        is_honest = target not in self.coalition.members
        return False if is_honest and self.is_attacking(turn.step) else super().attests(turn, target, is_right)


class RefuseToShow(Byzantine):
    """Send a flipped gradient, and withhold the evidence from validators and voters.

    The validator attests that the evidence is unavailable, and both peers are suspended. As the attacker
    withholds it from the voters too, it is ejected, and its stake is frozen until it discloses.
    """

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the negative of the own gradient (d,)."""
        return -turn.own_gradient()

    def shows(self, turn: Turn, validator: int) -> bool:
        """Refuse."""
        return not self.is_attacking(turn.step)

    def opens_parts(self, case: dict[str, Any]) -> bool:
        """Refuse in a dispute too."""
        return not self.is_attacking(case["step"])
