"""A job, and the designs that could carry it out. A key that the job states is the same in all of them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from copy import deepcopy
from dataclasses import dataclass
from fractions import Fraction
from itertools import product
from typing import Any

from contracts_model.incentives import derive_deposit, finding_probability
from contracts_model.terms import most_byzantine
from simdfl.errors import UserError
from simdfl.planning.goal import Goal
from simdfl.scenario import Scenario
from simdfl.scenario.applicability import needs_evidence, overlaps
from simdfl.scenario.contract_terms import assumed_byzantine, count_checkers
from simdfl.scenario.load import finish
from simdfl.scenario.parsing.locate import Origin, Tree
from simdfl.scenario.parsing.overrides import AFTER_ALL_LINES, apply, flatten
from simdfl.scenario.rates import rounds_factor
from simdfl.scenario.verification import VALIDATORS
from simdfl.units import ETHER

Changes = Mapping[str, Any]

COMPRESSIONS: dict[str, Changes] = {
    "float32": {},
    "int8": {"learning.compression.name": "int8"},
    "3 bits": {"learning.compression": {"name": "stochastic", "params": {"bits": 3}}},
}
"""From the exact one to the smallest. None has a residual, so each works with any checkers."""
EXCHANGES = ("whole", "partitioned")
OF_LEVEL = frozenset({"checks", "validators", "canary_permille", "verification"})
"""A job that states one of these keys of ``protocol`` has chosen who verifies."""
MOST_DOUBLINGS = 4
MOST_OVERLAP_GAIN = 2
"""Overlap hides the shorter of computing and exchanging behind the longer, so it at most halves a round."""
PLANNER = Origin("the planner", AFTER_ALL_LINES)


@dataclass(frozen=True)
class Design:
    """One way to carry out a job.

    Parameters
    ----------
    checkers : int
        Of each gradient.
    compression : str
        A key of :data:`COMPRESSIONS`, or the name that the job states.
    escape : Fraction
        The probability that no honest peer recomputes an invalid gradient, by arithmetic.
    rounds : int
        Until the loss that the job reaches without overlap.
    is_trusted : bool
        Whether it is the twin of such a design, which verifies nothing.
    """

    checkers: int
    validators: int
    exchange: str
    compression: str
    overlap: bool
    escape: Fraction
    rounds: int
    is_trusted: bool = False

    @property
    def lossiness(self) -> int:
        """The place of its compression, from 0 for the exact or stated one."""
        return list(COMPRESSIONS).index(self.compression) if self.compression in COMPRESSIONS else 0

    @property
    def name(self) -> str:
        """Its choices in words."""
        verifiers = [_counted(self.checkers, "checker"), _counted(self.validators, "validator")]
        who = ["trusted"] if self.is_trusted else verifiers
        partitioned = "partitioned" if self.exchange == "partitioned" and not self.is_trusted else ""
        return ", ".join(filter(None, [*who, self.compression, partitioned, "overlap" * self.overlap]))

    def is_no_slower_than(self, other: Design) -> bool:
        """Return whether it differs from another design only by fewer checkers or fewer bits, if at all."""
        shared = ("validators", "exchange", "overlap", "is_trusted")
        is_related = all(getattr(self, field) == getattr(other, field) for field in shared)
        return is_related and self.checkers <= other.checkers and self.lossiness >= other.lossiness


def _counted(count: int, noun: str) -> str:
    return f"{count} {noun}{'s' * (count > 1)}" if count else ""


class Job:
    """A scenario as the planner reads it.

    Attributes
    ----------
    scenario : Scenario
        As it would run without the planner.
    byzantine : int
        The Byzantine peers that every design must tolerate.

    Raises
    ------
    UserError
        For a mistake in the scenario, or if no verified job can have these peers.
    """

    def __init__(self, tree: Tree) -> None:
        self._tree = tree
        self.scenario = finish(tree, "job", ()).scenario
        if self.scenario.protocol.name != "verified":
            raise UserError("protocol.name: the planner designs a job of the protocol verified; leave this out")
        self.peers = self.scenario.peers.count
        self.byzantine = assumed_byzantine(self.scenario, self.peers)
        if not self._tolerates(self.scenario):
            raise UserError(self._too_many_byzantine())

    def changed(self, changes: Changes) -> Tree:
        """Return the job's own keys with some changes."""
        tree = deepcopy(self._tree)
        apply(tree, list(flatten((), dict(changes), PLANNER)))
        return tree

    def scenario_with(self, changes: Changes) -> Scenario:
        """Return the job with some changes, and without its baselines."""
        return finish(self.changed(changes), "job", ()).scenario

    def stake_wei(self, escape: float | Fraction, gain_eth: float) -> int | None:
        """Return the least stake at which an invalid gradient of this worth is a loss; None if none suffices."""
        if escape == 1:
            return None
        share = self.scenario.contracts.reporter_percent
        return derive_deposit(round(gain_eth * ETHER), 1 - Fraction(escape), share)

    def deters(self, escape: float | Fraction, gain_eth: float) -> bool:
        """Return whether the job's own stake makes an invalid gradient of this worth a loss."""
        stake_wei = self.stake_wei(escape, gain_eth)
        return stake_wei is not None and stake_wei <= self.scenario.contracts.deposit_wei

    def designs(self, goal: Goal) -> dict[Design, Changes]:
        """Return the verified designs that this job can have, each with the changes that make it."""
        protocol, learning = self.scenario.protocol, self.scenario.learning
        stated = protocol.model_fields_set
        exchanges = [{}] if "exchange" in stated else [{"protocol.exchange": name} for name in EXCHANGES]
        overlapping = [{}] if "overlap" in stated else [{}, {"protocol.overlap": True}]
        is_compressed = "name" in learning.compression.model_fields_set
        compressions = {learning.compression.name: {}} if is_compressed else COMPRESSIONS
        tolerated = {"contracts.assumed_byzantine": self.byzantine}
        found = {}
        for level, exchange, compression, overlap in product(
            self._levels(goal), exchanges, compressions, overlapping
        ):
            changes = {**tolerated, **level, **exchange, **compressions[compression], **overlap}
            if design := self._design(changes, compression):
                found[design] = changes
        return found

    def _design(self, changes: Changes, compression: str) -> Design | None:
        """Return the design that some changes make, unless the job cannot have it."""
        try:
            scenario = self.scenario_with(changes)
        except UserError:  # the job itself is valid, so this combination is not
            return None
        protocol = scenario.protocol
        if protocol.overlap != overlaps(scenario) or not self._tolerates(scenario):
            return None
        checkers = count_checkers(scenario, self.peers, self.byzantine)
        # A job that states overlap has also stated the rounds for it.
        more = rounds_factor(scenario) if "protocol.overlap" in changes else 1
        if more >= MOST_OVERLAP_GAIN:
            return None
        escape = self._escape(checkers, protocol.validators)
        rounds = round(protocol.steps * more)
        return Design(
            checkers, protocol.validators, protocol.exchange, compression, protocol.overlap, escape, rounds
        )

    def _levels(self, goal: Goal) -> Iterator[Changes]:
        """Yield who may verify: powers of two, enough for certainty, and the fewest that the goal accepts."""
        protocol = self.scenario.protocol
        doublings = {2**power for power in range(MOST_DOUBLINGS)}
        if OF_LEVEL & protocol.model_fields_set:
            yield {}
        elif protocol.checks:
            yield {"protocol.checks": 0}
            few = range(1, self.byzantine)
            accepted = [count for count in few if self.accepts(goal, self._escape(count, 0))]
            # Stalling keeps honest checkers out of a step, so the fewest may turn out to be too few.
            yield from ({"protocol.checks": k} for k in few if k in doublings or k in accepted[:2])
            yield {"protocol.checks": "all"}
        else:
            counts = range(1, self.peers // 2)
            possible = [count for count in counts if self._most_byzantine(count) >= self.byzantine]
            accepted = [count for count in possible if self.accepts(goal, self._escape(0, count))]
            chosen = {VALIDATORS * doubling for doubling in doublings} | {*accepted[:2], *possible[-1:]}
            yield from ({"protocol.validators": count} for count in possible if count in chosen)

    def accepts(self, goal: Goal, escape: float | Fraction) -> bool:
        """Return whether a goal states limits on the risk, and this probability of an escape keeps them."""
        is_rare = goal.escape is None or float(escape) <= goal.escape
        return goal.accepts_risk and is_rare and (goal.gain_eth is None or self.deters(escape, goal.gain_eth))

    def _escape(self, checkers: int, validators: int) -> Fraction:
        rounds = self.scenario.learning.local_steps
        stretches = rounds.stretches if rounds else 1
        return 1 - finding_probability(self.peers, self.byzantine, validators, stretches, checkers)

    def _most_byzantine(self, validators: int) -> int:
        return most_byzantine(self.peers, validators, shows=needs_evidence(self.scenario))

    def _tolerates(self, scenario: Scenario) -> bool:
        return self._most_byzantine(scenario.protocol.validators) >= self.byzantine

    def _too_many_byzantine(self) -> str:
        validators = self.scenario.protocol.validators
        factor = 4 if needs_evidence(self.scenario) else 3
        return (
            f"contracts.assumed_byzantine: got {self.byzantine}, but {self.peers} peers tolerate at most "
            f"{self._most_byzantine(validators)}; assume fewer, or use "
            f"{factor * self.byzantine + validators + 1} peers"
        )
