"""Attacks on the randomness beacon."""

from itertools import combinations
from typing import Any

from adversaries.gradient import SignFlip
from simdfl.peers.behaviour import Byzantine, Dealer, ForesightSource, Turn

MOST_ENUMERATED = 10
"""Maximum number k of members whose 2^k subsets are tried; in a larger coalition the first k decide."""


class WithholdReveal(Byzantine):
    """Withhold the own secret in the beacon's reveal phase.

    With PVSS, t other peers reconstruct it: the output is unchanged, and the withholder is ejected and fined an
    eighth of its stake. ``commit_reveal`` and ``randao`` skip the secret, which lets the last revealer choose
    between two outputs.

    References
    ----------
    Cascudo and David, "SCRAPE: scalable randomness attested by public entities", ACNS 2017.
    """

    def reveals(self, turn: Turn) -> bool:
        """Withhold the secret."""
        return not self.is_attacking(turn.step)


class InvalidDealing(Byzantine):
    """Publish a PVSS transcript with an invalid proof, for the outputs in the schedule.

    Such a secret could not be reconstructed, so withholding it would halt or bias the beacon. Every peer verifies
    every transcript before its output is locked, and one fraud proof gets the dealer banned.

    References
    ----------
    Cascudo and David, "SCRAPE: scalable randomness attested by public entities", ACNS 2017 (verification).
    """

    def transcript(self, dealer: Dealer) -> bytes:
        """Change the last byte, which belongs to the proof's last response."""
        right = dealer.transcript
        return right[:-1] + bytes([right[-1] ^ 1]) if self.is_attacking(dealer.output) else right


class HighDegreeDealing(Byzantine):
    """Share a polynomial of too high a degree, so that different sets of shares give different secrets.

    Every verifier detects it: the low-degree proof, the dual-code test, or the committed coefficients do not fit.

    References
    ----------
    Cascudo and David, ACNS 2017 (SCRAPE's test); Cascudo and David, ASIACRYPT 2020 (LDEI).
    """

    def transcript(self, dealer: Dealer) -> bytes:
        """Deal with one coefficient too many."""
        return dealer.of_degree(dealer.threshold) if self.is_attacking(dealer.output) else dealer.transcript


class ReplayedDealing(Byzantine):
    """Replay a valid PVSS transcript that was made for another output.

    Its proof is bound to the other context and fails here, so a fraud proof gets the dealer banned. Without that
    binding, old and possibly revealed secrets could be dealt again.
    """

    def transcript(self, dealer: Dealer) -> bytes:
        """Deal what was dealt elsewhere."""
        return dealer.in_other_context() if self.is_attacking(dealer.output) else dealer.transcript


class CopiedDealing(Byzantine):
    """Publish an honest dealer's transcript as one's own, to make two secrets equal.

    The attacker deals after the others. The proof is bound to its dealer, so the copy fails verification.
    """

    def deals_late(self, epoch: int) -> bool:
        """Wait for something to copy."""
        return True

    def transcript(self, dealer: Dealer) -> bytes:
        """Copy the first honest dealer's."""
        if not self.is_attacking(dealer.output):
            return dealer.transcript
        honest = [peer for peer in range(self.coalition.n_peers) if peer not in self.coalition.members]
        copies = [copy for peer in honest if (copy := dealer.copied(peer)) is not None]
        return copies[0] if copies else dealer.transcript


class BadShare(Byzantine):
    """Publish invalid decrypted shares in a reconstruction, which one member provokes by withholding.

    Every share carries a proof. An invalid one is ignored, and reconstruction proceeds with t valid ones.

    References
    ----------
    Schoenmakers, CRYPTO 1999, section 3.2 (proof of correct decryption).
    """

    def reveals(self, turn: Turn) -> bool:
        """Make a recovery necessary."""
        first = min(self.coalition.group_of(turn.peer).members)
        return not (self.is_attacking(turn.step) and turn.peer == first)

    def opened_share(self, output: int, dealer: int, share: bytes) -> bytes | None:
        """Change the last byte, which belongs to the proof's response."""
        return share[:-1] + bytes([share[-1] ^ 1]) if self.is_attacking(output - 1) else share


class BiasBeacon(SignFlip):
    """Last-revealer attack: flip the gradient's sign, and bias the beacon so that no honest validator checks.

    The coalition waits until all other secrets are revealed, then computes who would validate whom. Where
    withheld secrets are skipped, it reveals the subset that suits it best: for free with ``randao``, and at the
    price of one stake per withheld secret with ``commit_reveal``. With PVSS withholding changes nothing, so it
    reveals, unless it is `stubborn`.

    Parameters
    ----------
    scale : float
        As for ``sign_flip``.
    stubborn : bool
        Whether a member that is about to be checked withholds its secret even if that cannot help.

    References
    ----------
    Gorbunov et al., ICML 2022, appendix (the coin toss that somebody leaves).
    """

    def __init__(self, *, stubborn: bool = False, **base: Any) -> None:
        super().__init__(**base)
        self.stubborn = stubborn

    def holds_back(self, turn: Turn) -> bool:
        """Reveal last."""
        return self.is_attacking(turn.step)

    def opens(self, turn: Turn, foresight: ForesightSource) -> bool:
        """Reveal, unless the coalition decided to withhold this secret."""
        withheld: frozenset[int] = self.coalition.group_of(turn.peer).once(
            ("bias_beacon", turn.step), lambda: self._choose(turn, foresight)
        )
        return turn.peer not in withheld

    def _choose(self, turn: Turn, foresight: ForesightSource) -> frozenset[int]:
        """Return the smallest set of members to withhold that exposes the fewest."""
        members = sorted(self.coalition.group_of(turn.peer).members & set(turn.roster))[:MOST_ENUMERATED]
        best, exposed = frozenset[int](), self._exposed(turn, foresight, ())
        if exposed == 0:
            return best
        for size in range(1, len(members) + 1):
            for subset in combinations(members, size):
                count = self._exposed(turn, foresight, subset)
                if count is None:  # an unknown output is better than a known bad one
                    return frozenset(subset)
                if exposed is None or count < exposed:
                    best, exposed = frozenset(subset), count
                if exposed == 0:
                    return best
        if self.stubborn and not best:
            pairs = foresight.pairs(()) or ()
            return frozenset(whom for by, whom in pairs if whom in members and by not in self.coalition.members)
        return best

    def _exposed(self, turn: Turn, foresight: ForesightSource, withholding: tuple[int, ...]) -> int | None:
        """Return how many members honest validators would check."""
        pairs = foresight.pairs(withholding)
        if pairs is None:
            return None
        members = self.coalition.members
        return sum(target in members and validator not in members for validator, target in pairs)


class EarlyDecryption(SignFlip):
    """Reconstruct the beacon output early, and flip the gradient's sign only if no honest validator checks.

    It takes t colluding peers, whose decrypted shares give every dealer's secret. The threat model excludes that
    (b < t), so with the default threshold the attacker learns nothing and stays honest. With a lower
    ``beacon.threshold_percent``, or more peers than packed sharings tolerate, it succeeds. Validators catch it
    only if a late or returning peer spoils its forecast of the draw; checkers always do. The attack demonstrates
    this boundary of the threat model.

    Parameters
    ----------
    scale : float
        As for ``sign_flip``.

    References
    ----------
    Schoenmakers, CRYPTO 1999 (secrecy against fewer than t receivers).
    """

    def craft(self, turn: Turn) -> Any:
        """Return the flipped gradient (d,) where that is safe, and the correct one otherwise."""
        pairs = turn.foresight.pairs() if turn.foresight is not None else None
        if pairs is None:
            return turn.own_gradient()
        members = self.coalition.members
        is_watched = any(target == turn.peer and validator not in members for validator, target in pairs)
        return turn.own_gradient() if is_watched else super().craft(turn)
