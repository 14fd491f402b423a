"""``contracts.absence: penalise``: every phase ends on time, and absence costs membership and stake."""

from contracts_model import beacon, registry
from contracts_model.absence import Undecided
from contracts_model.ledger import StepLedger
from contracts_model.runtime import Context, require
from contracts_model.storage import members


class Penalise:
    """An :class:`~contracts_model.absence.Absence` for peers that are always online.

    If more than b peers miss a deadline together, some are honest and were censored, so nobody is punished.
    """

    def __init__(self, ledger: StepLedger) -> None:
        self._ledger, self._registry = ledger, ledger.registry

    def suspension_end(self, usual: int) -> int:
        """Return the end of one dispute window."""
        return usual

    def missed_deadline(self, ctx: Context, peers: int, step: int, reason: str) -> None:
        """Eject those that have just come off a suspension."""
        if step and peers.bit_count() <= self._registry.liars():
            for peer in members(peers & self._registry.rested[step - 1].mask()):
                self._registry.unseat(ctx, peer, reason)

    def too_late(self, peers: int) -> int:
        """Return all of them."""
        return peers

    def at_lock(self, ctx: Context, silent: int) -> int:
        """Return all of them."""
        return silent

    def at_count(self, counted: int, undelivered: int) -> int:
        """Return all of them."""
        return undelivered

    def keep_seat(self, peer: int) -> None:
        """Spare a peer that ejection. Nobody waits for a suspended peer, so the adversary can make it lag."""
        back = self._registry.rested[self._ledger.step()]
        require(peer in back and peer in self._registry.seated, "not just back from a rest")
        back.discard(peer)

    def withheld(self, ctx: Context, peer: int, gas: int) -> None:
        """Eject the dealer, and fine it an eighth of its stake."""
        self._registry.unseat(ctx, peer, registry.WITHHELD)
        amount = self._registry.treasury.slash(peer, registry.SECRET_SHARE, b"")
        self._registry.log(ctx, "Fined", peer=peer, amount=amount)

    def blamed(self, silent: int, b: int) -> int:
        """Return all of them, if they are at most b."""
        return silent if silent.bit_count() <= b else 0

    def dealing_chances(self, dealers: int, b: int) -> int:
        """Return a fixed number."""
        return beacon.MOST_CHANCES

    def state_agreed(self, step: int) -> None:
        """Do nothing: no phase waits for that."""

    def prolongs(self, ctx: Context) -> bool:
        """Return False: the phase ends."""
        return False

    def after_act(self, ctx: Context) -> None:
        """Do nothing: the deadline stays."""

    def reward(self, peer: int, earned_wei: int) -> int:
        """Return all of them."""
        return earned_wei

    def undecided(self, ctx: Context, is_accused: bool, cleared_by: int) -> Undecided:
        """Dismiss the dispute."""
        return Undecided.DISMISS

    def adjourned(self, ctx: Context, suspect: int, reason: str) -> None:
        """Eject the peer."""
        self._registry.unseat(ctx, suspect, reason)
