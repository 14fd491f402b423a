"""What the checkers of a finished run have covered, step by step: less than declared where honest ones failed."""

from collections import Counter
from collections.abc import Iterable
from fractions import Fraction
from typing import NamedTuple

from contracts_model import Terms
from contracts_model.incentives import finding_probability
from simdfl.chain.history import ChainHistory
from simdfl.protocols.verified.disputes.substitutes import (
    assign_with_substitutes,
    attendance,
    drawn_checkers,
    due_steps,
)
from simdfl.simulation.world import World


class Coverage(NamedTuple):
    """Among how many `peers` a step's checkers were drawn, and the fewest `checks` that a gradient has had."""

    peers: int
    checks: int


def declared_probability(world: World, terms: Terms) -> Fraction:
    """Return the probability that an invalid gradient is detected if all honest peers keep up."""
    # Until latecomers are there, the founders are alone, and the contracts may draw fewer validators among them.
    return _lowest(world, terms, [Coverage(peers, terms.checks) for peers in (terms.n_founders, terms.n_peers)])


def detection_probability(world: World, terms: Terms) -> Fraction:
    """Return that probability in the step of the run that was covered worst."""
    return min(declared_probability(world, terms), _lowest(world, terms, _coverages(world, terms)))


def _lowest(world: World, terms: Terms, coverages: Iterable[Coverage]) -> Fraction:
    b, stretches = terms.byzantine, world.training.stretches
    attackers = len(world.peers) - len(world.honest)
    probabilities = (
        finding_probability(peers, b, terms.validators, stretches, checks, attackers)
        if peers > b
        else Fraction(0)
        for peers, checks in set(coverages)
    )
    return min(probabilities, default=Fraction(1))


def _coverages(world: World, terms: Terms) -> list[Coverage]:
    """Return the coverage of each step whose update stands, and whose time for checks has run out."""
    if world.chain is None or not terms.checks:
        return []
    history = world.chain.history
    opened = history.open_step
    has_ended = opened == history.closing_step(terms) or bool(history.abort_reason)
    undone = history.rollbacks.undone(opened)
    steps = range(opened if has_ended else opened - terms.window)
    standing = [step for step in steps if history.counted[step] and step not in undone]
    return [_coverage(world, terms, history, step) for step in standing]


def _coverage(world: World, terms: Terms, history: ChainHistory, step: int) -> Coverage:
    """Return a step's coverage. A Byzantine checker counts whatever it did, as the probability allows for it."""
    acted = history.acted(step)
    missing = set(world.honest - acted)
    if terms.exact_rollbacks:
        closing = history.closing_step(terms)
        due = due_steps(step, min(history.open_step, step + terms.window), closing, is_over=True)
        owed = assign_with_substitutes(history, terms, step, due)
        for first in due[:1]:  # a substitute can be Byzantine, so it is as if these had never been in the ring
            missing |= world.honest - attendance(history, first, closing).finished
    else:
        owed = drawn_checkers(history, terms, step)
    unconvicted = set(history.counted[step]) - history.banned  # the checks of the others can be moot
    checks = Counter[int]()
    for checker, contributors in owed.items():
        recomputed = world.peers[checker].counters.recomputed.get(step, ())
        unmade = unconvicted.intersection(contributors).difference(recomputed) if checker in world.honest else ()
        checks.update(contributor for contributor in contributors if contributor not in unmade)
        if unmade and terms.exact_rollbacks:
            missing.add(checker)
    fewest = min([terms.checks, *(checks[peer] for peer in unconvicted)])
    return Coverage(terms.n_peers - len(missing), fewest)
