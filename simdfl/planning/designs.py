"""A job, and the designs that could carry it out. A key that the job states is the same in all of them."""

import math
from collections.abc import Iterator, Mapping
from copy import deepcopy
from dataclasses import dataclass
from fractions import Fraction
from itertools import product
from typing import Any, NamedTuple

from contracts_model.incentives import finding_probability
from contracts_model.terms import most_byzantine
from simdfl.errors import UserError
from simdfl.planning.goal import Goal
from simdfl.scenario import Scenario
from simdfl.scenario.applicability import overlaps
from simdfl.scenario.conflicts import needs_evidence
from simdfl.scenario.contract_terms import assumed_byzantine, count_checkers
from simdfl.scenario.load import finish
from simdfl.scenario.parsing.locate import Origin, Tree, path_of
from simdfl.scenario.parsing.overrides import AFTER_ALL_LINES, apply, flatten
from simdfl.scenario.rates import rounds_factor
from simdfl.scenario.twin import PROTOCOL as TRUSTED
from simdfl.scenario.verification import VALIDATORS
from simdfl.support.formatting import count_of
from simdfl.support.trees import value_at
from simdfl.units import ETHER

Changes = Mapping[str, Any]

COMPRESSIONS: dict[str, Changes] = {
    "float32": {},
    "int8": {"learning.compression.name": "int8"},
    "3 bits": {"learning.compression": {"name": "stochastic", "params": {"bits": 3}}},
}
"""From the exact one to the smallest. None has a residual, so each works with any checkers."""
EXCHANGES = ("whole", "partitioned")
OF_LEVEL = ("checks", "validators", "canary_permille", "verification")
"""A job that states one of these keys of ``protocol`` has chosen who verifies."""
MOST_DOUBLINGS = 4
MOST_OVERLAP_GAIN = 2
"""Overlap hides the shorter of computing and exchanging behind the longer, so it at most halves a round."""
PLANNER = Origin("the planner", AFTER_ALL_LINES)


class Odds(NamedTuple):
    """The probabilities that an invalid gradient stays in the model, and that its sender is convicted.

    They add up to 1, unless convictions undo nothing.
    """

    escape: float
    detection: float


@dataclass(frozen=True)
class Design:
    """One way to carry out a job.

    Parameters
    ----------
    checkers : int
        Of each gradient.
    compression : str
        A key of :data:`COMPRESSIONS`, or the name that the job states.
    lossiness : int
        Its place among these; 0 for a stated one.
    escape : Fraction
        The probability that no honest peer recomputes an invalid gradient, by arithmetic.
    rounds : int
        Until the loss that the job reaches as it is stated.
    is_trusted : bool
        Whether it is plain all-reduce, which verifies nothing.
    """

    checkers: int
    validators: int
    exchange: str
    compression: str
    lossiness: int
    overlap: bool
    escape: Fraction
    rounds: int
    is_trusted: bool

    @property
    def odds(self) -> Odds:
        """The best that a run of it can have."""
        return _odds(self.escape)

    @property
    def name(self) -> str:
        """Its choices in words."""
        verifiers = {"checker": self.checkers, "validator": self.validators}
        who = ["trusted"] if self.is_trusted else [count_of(n, noun) for noun, n in verifiers.items() if n]
        partitioned = "partitioned" if self.exchange == "partitioned" else ""
        return ", ".join(filter(None, [*who, self.compression, partitioned, "overlap" * self.overlap]))

    def is_no_slower_than(self, other: Design) -> bool:
        """Return whether it differs from another design only by fewer checkers or fewer bits, if at all."""
        shared = ("validators", "exchange", "overlap", "is_trusted")
        is_related = all(getattr(self, field) == getattr(other, field) for field in shared)
        return is_related and self.checkers <= other.checkers and self.lossiness >= other.lossiness


def _odds(escape: Fraction) -> Odds:
    return Odds(float(escape), float(1 - escape))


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
        if not self.scenario.traits.has_stakes:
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

    def states(self, key: str) -> bool:
        """Return whether the job's own file has a value at a dotted key."""
        return value_at(self._tree.value, path_of(key)) is not None

    def stake_eth(self, odds: Odds, gain_eth: float) -> float:
        """Return the least stake at which an invalid gradient of this worth is a loss; infinite if none is.

        A colluding reporter returns its share of a slashed stake.
        """
        lost = odds.detection * (1 - self.scenario.contracts.reporter_percent / 100)
        return gain_eth * odds.escape / lost if lost else math.inf

    def deters(self, odds: Odds, gain_eth: float) -> bool:
        """Return whether the job's own stake makes an invalid gradient of this worth a loss."""
        return bool(self.stake_eth(odds, gain_eth) * ETHER <= self.scenario.contracts.deposit_wei)

    def accepts(self, goal: Goal, odds: Odds) -> bool:
        """Return whether a goal states limits on the risk, and these odds keep them."""
        is_rare = goal.escape is None or odds.escape <= goal.escape
        return goal.accepts_risk and is_rare and (goal.gain_eth is None or self.deters(odds, goal.gain_eth))

    def designs(self, goal: Goal) -> dict[Design, Changes]:
        """Return the verified and trusted designs that this job can have, each with the changes that make it."""
        stated, own = self.scenario.protocol.model_fields_set, self.scenario.learning.compression
        exchanges = [{}] if "exchange" in stated else [{"protocol.exchange": name} for name in EXCHANGES]
        overlapping = [{}] if "overlap" in stated else [{}, {"protocol.overlap": True}]
        compressions = COMPRESSIONS
        if "name" in own.model_fields_set:
            compressions = {"float32" if own.name == "none" else own.name: {}}
        tolerated = {"contracts.assumed_byzantine": self.byzantine}
        verified = [{**tolerated, **level, **exchange} for level in self._levels(goal) for exchange in exchanges]
        found: dict[Design, Changes] = {}
        for protocol, (lossiness, compression), overlap in product(
            [*verified, {"protocol.name": TRUSTED}], enumerate(compressions), overlapping
        ):
            changes = {**protocol, **compressions[compression], **overlap}
            if design := self._design(changes, compression, lossiness):
                found[design] = changes
        return found

    def _design(self, changes: Changes, compression: str, lossiness: int) -> Design | None:
        """Return the design that some changes make, unless the job cannot have it."""
        try:
            scenario = self.scenario_with(changes)
        except UserError:  # the job itself is valid, so this combination is not
            return None
        protocol = scenario.protocol
        # A job that states overlap has also stated the rounds for it.
        more = rounds_factor(scenario) if "protocol.overlap" in changes else 1
        if more >= MOST_OVERLAP_GAIN or protocol.overlap != overlaps(scenario):
            return None
        training = compression, lossiness, protocol.overlap
        rounds = round(protocol.steps * more)
        if not scenario.traits.has_stakes:
            return Design(0, 0, "whole", *training, Fraction(1), rounds, is_trusted=True)
        if not self._tolerates(scenario):
            return None
        checkers = count_checkers(scenario, self.peers, self.byzantine)
        escape = self._escape(checkers, protocol.validators)
        return Design(
            checkers, protocol.validators, protocol.exchange, *training, escape, rounds, is_trusted=False
        )

    def _levels(self, goal: Goal) -> Iterator[Changes]:
        """Yield who may verify: powers of two, enough for certainty, and the fewest that the goal accepts."""
        protocol = self.scenario.protocol
        doublings = {2**power for power in range(MOST_DOUBLINGS)}
        if protocol.model_fields_set.intersection(OF_LEVEL):
            yield {}
        elif protocol.checks:
            yield {"protocol.checks": 0}
            few = range(1, self.byzantine)
            accepted = [count for count in few if self.accepts(goal, _odds(self._escape(count, 0)))]
            # Stalling keeps honest checkers out of a step, so the fewest may turn out to be too few.
            yield from ({"protocol.checks": k} for k in few if k in doublings or k in accepted[:2])
            yield {"protocol.checks": "all"}
        else:
            counts = range(1, self.peers // 2)
            possible = [count for count in counts if self._most_byzantine(count) >= self.byzantine]
            accepted = [count for count in possible if self.accepts(goal, _odds(self._escape(0, count)))]
            chosen = {VALIDATORS * doubling for doubling in doublings} | {*accepted[:2], *possible[-1:]}
            yield from ({"protocol.validators": count} for count in possible if count in chosen)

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
