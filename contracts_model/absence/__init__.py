"""What a missed deadline means: the two policies behind ``contracts.absence``.

:mod:`~contracts_model.absence.penalise` ends every phase on time, and fines or ejects the absent.
:mod:`~contracts_model.absence.pause` waits for a quorum, and takes only rewards;
:mod:`~contracts_model.absence.grace` is its variant that hardly waits for the rest, and
:mod:`~contracts_model.absence.patience` lengthens that wait after a skipped update. A policy is a library: it
runs inside the contract that asks it, on that contract's storage.

It may import its parent's modules and the standard library.
"""

from enum import Enum, auto
from typing import Protocol

from contracts_model.runtime import Context


class Undecided(Enum):
    """What can become of a dispute without a majority."""

    DISMISS = auto()
    HEAR_AGAIN = auto()
    ADJOURN = auto()


class Absence(Protocol):
    """All that the contracts leave to their policy. Sets of peers are bit masks."""

    # ---- asked by the registry

    def suspension_end(self, usual: int) -> int:
        """Return the step at which a suspension ends by itself."""

    def missed_deadline(self, ctx: Context, peers: int, step: int, reason: str) -> None:
        """Deal with peers that have missed a deadline, beyond suspending them from `step` on."""

    def keep_seat(self, peer: int) -> None:
        """Take a peer's proof of liveness, or revert."""

    def withheld(self, ctx: Context, peer: int, gas: int) -> None:
        """Let a dealer pay for a late secret, whose recovery has cost `gas`."""

    # ---- asked by the beacon

    def blamed(self, silent: int, b: int) -> int:
        """Return which of the dealers that have not revealed in time must pay."""

    def dealing_chances(self, dealers: int, b: int) -> int:
        """Return how often the dealing phase may be reopened, given the accepted dealers."""

    # ---- asked by the ledger

    def state_agreed(self, step: int) -> None:
        """Note that a majority has confirmed the weights of a step."""

    def prolongs(self, ctx: Context) -> bool:
        """Return whether the policy has dealt with an overdue phase, which otherwise ends as usual."""

    def after_act(self, ctx: Context) -> None:
        """React to a commitment, endorsement, reveal or ban that has not completed its phase."""

    def too_late(self, peers: int) -> int:
        """Return which of the peers that have just acted late in COMMIT are to be suspended."""

    def at_lock(self, ctx: Context, silent: int) -> int:
        """Take note of a lock, and return which of the peers that have missed COMMIT are to be suspended."""

    def at_count(self, counted: int, undelivered: int) -> int:
        """Take note of the included gradients, and return which of the `undelivered` ones cost a suspension.

        `counted` is empty if the update is skipped.
        """

    def reward(self, peer: int, earned_wei: int) -> int:
        """Return what a peer that withdraws gets of its step rewards."""

    # ---- asked by the court

    def undecided(self, ctx: Context, is_accused: bool, cleared_by: int) -> Undecided:
        """Return what becomes of a dispute that lacks votes at its deadline.

        The peer `is_accused` if it has a challenger or a "guilty" vote; `cleared_by` counts the votes for it.
        """

    def adjourned(self, ctx: Context, suspect: int, reason: str) -> None:
        """Keep the challenged peer of an adjourned dispute from working."""
