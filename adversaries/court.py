"""Attacks on dispute resolution: false challenges, false reports of missing data, and dishonest votes."""

from collections.abc import Sequence
from typing import Any

from adversaries.targets import draw_victims
from simdfl.peers.behaviour import Byzantine, Turn


class FalseAccusation(Byzantine):
    """Challenge an honest contributor without grounds, and have the coalition vote against it.

    All peers recompute the disputed values. The honest majority acquits, and the challenger is slashed and banned
    instead. The victim is sampled anew in every step.

    References
    ----------
    Gorbunov et al., ICML 2022, section 3 (ACCUSE: an accuser who is wrong is banned).
    """

    def accuses(self, turn: Turn, liars: Sequence[int]) -> Sequence[int]:
        """Add an honest victim to the peers that really reported falsely."""
        accused = list(super().accuses(turn, liars))
        innocent = [peer for peer in turn.contributors if peer not in liars]
        return accused + (draw_victims(self.coalition, turn, innocent) if self.is_attacking(turn.step) else [])

    def votes(self, case: dict[str, Any], guilty: Sequence[int]) -> Sequence[int] | None:
        """Back a colluding peer's challenge."""
        is_ours = case["accuser"] in self.coalition.members and case["suspect"] not in self.coalition.members
        return [case["suspect"]] if is_ours and self.is_attacking(case["step"]) else super().votes(case, guilty)


class FalseElimination(Byzantine):
    """Falsely report that an honest peer's message did not arrive.

    The claim cannot be disproved. In BTARD both peers leave (ELIMINATE), so each attacker removes at most one
    honest peer. In the verified protocol a gradient is included as long as a majority has it, and the claim has
    no effect. Colluding peers choose different victims.

    References
    ----------
    Gorbunov et al., ICML 2022, section 3 (ELIMINATE).
    """

    def eliminates(self, turn: Turn, missing: Sequence[int]) -> Sequence[int]:
        """Name the victim first, then the peers whose partitions really did not arrive."""
        if not self.is_attacking(turn.step):
            return missing
        victims = draw_victims(self.coalition, turn, turn.roster)
        return victims + [peer for peer in missing if peer not in victims]

    names_missing = eliminates


class BribedJudge(Byzantine):
    """In disputes, vote to convict honest peers and to acquit colluding ones, whatever the evidence.

    A verdict needs a majority of the eligible voters, so b < n/2 such voters decide nothing.
    """

    def votes(self, case: dict[str, Any], guilty: Sequence[int]) -> Sequence[int] | None:
        """Vote against the honest."""
        is_honest = case["suspect"] not in self.coalition.members
        return [case["suspect"]] if is_honest and self.is_attacking(case["step"]) else super().votes(case, guilty)


class WithholdVote(Byzantine):
    """Abstain from every vote in disputes.

    A majority of the eligible voters decides, so b < n/2 abstentions block nothing. They cost time when honest
    votes are late.
    """

    def votes(self, case: dict[str, Any], guilty: Sequence[int]) -> Sequence[int] | None:
        """Abstain."""
        return None if self.is_attacking(case["step"]) else super().votes(case, guilty)


class StakeGriefing(Byzantine):
    """Griefing: as a validator, falsely claim that the checked peer withheld its evidence.

    Where verification needs evidence, the fault is not attributable, so the claim risks no stake. The checked
    peer must disclose its evidence to all voters, all recompute, and both peers are suspended. The damage is one
    dispute window of work, plus the dispute time and disclosed samples that the report shows. With public data
    and exact arithmetic no evidence is needed; there the claim is a false challenge, which bans the claimant.
    """

    def claims_unshown(self, turn: Turn, target: int) -> bool:
        """Claim it of honest targets."""
        return target not in self.coalition.members and self.is_attacking(turn.step)
