"""Judging a run as a whole: what the court decided, and whether its wrong gradients can have been bad luck."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import NamedTuple

from scipy.special import bdtr

from contracts_model.court import Kind
from contracts_model.draw import lot_output
from contracts_model.terms import Finding
from simdfl.auditing.codes import Code
from simdfl.auditing.facts import Case, Facts
from simdfl.auditing.findings import Findings

LUCK = 1e-6
"""Fair draws that miss more wrong gradients than this chance allows were not fair."""
HALF = 0.5
TOO_MANY_LIARS = "whether checks and verdicts were fair: more peers may be Byzantine than the job tolerates"
UNPUBLISHED = "some updates: exceptions.bin lacks an included gradient, or its bytes do not fit its commitment"
HIDDEN_VERDICTS = "verdicts on gradients that are hidden"
MOST_CATCHES = 3
"""So often a liar can be caught before an honest court has decided, if that need not wait for it."""


class Is(Enum):
    """What a gradient turned out to be."""

    OWED = "what its maker owed"
    PLANTED = "owed, but for the error that its maker had to plant"
    WRONG = "something else"
    UNSHOWN = "something else, which is not published"
    HIDDEN = "unknown: something that one needs to tell is not published"
    GIVEN = "as published: only its maker's device gives the same bits"


LIES = (Is.WRONG, Is.UNSHOWN, Is.HIDDEN)
"""What the report counts as a lie, including gradients that it cannot judge."""
Slot = tuple[int, int]
"""A step and a maker."""
CONVICTING = {Kind.GRADIENT: Is.WRONG, Kind.CANARY: Is.PLANTED}
"""By kind of case, what the gradient is if the suspect is guilty: it made that, or called it right."""


@dataclass(frozen=True)
class WrongGradient:
    """One that counted; or any wrong one, where later ones take in what compression has left out.

    ``was_caught`` says whether a draw brought it to court, and its maker was removed.
    Nobody can tell whether one that is *hidden* is wrong: the folder lacks it, or what was left out before it.
    """

    step: int
    maker: int
    was_caught: bool
    is_hidden: bool = False


class Quality(NamedTuple):
    """How many test records there are, and which part of them the model answers rightly.

    Where a model answers after every token of a text, each of these counts as a record.
    ``right_without_lies`` is that part for a model that is trained without any, if all steps were computed.
    """

    records: int
    right: float
    right_without_lies: float | None = None


def name_fault(wrong: Collection[WrongGradient]) -> str:
    """Return what can be said of these gradients."""
    return "invalid or hidden" if any(gradient.is_hidden for gradient in wrong) else "invalid"


# ---- verdicts


def disputed(facts: Facts) -> defaultdict[int, set[int]]:
    """Return by step whose gradients must be known to judge all cases again, also those without a verdict."""
    needed = defaultdict[int, set[int]](set)
    for step, maker in facts.unjudged:
        needed[step].add(maker)
    for case in facts.cases.values():
        slot = _gradient_of(facts, case)
        if slot is not None:
            needed[slot[0]].add(slot[1])
    return needed


def _gradient_of(facts: Facts, case: Case) -> Slot | None:
    """Return which gradient a case is about: the suspect's, or the one that an accused validator called right.

    The latter has missed nothing unless the secret is open on chain that says whether there was an error.
    """
    if case.kind == Kind.GRADIENT:
        return case.step, case.suspect
    said = (case.suspect, int(Finding.NOT_GUILTY))
    called_right = (slot for slot, found in facts.attested.items() if found == said and slot[0] == case.step - 1)
    return next(
        ((step, maker) for step, maker in called_right if (lot_output(step), maker) in facts.secrets), None
    )


def judge_cases(facts: Facts, known: Mapping[Slot, Is], findings: Findings) -> None:
    """Compare every verdict with what the gradients are; undecided cases have none."""
    for number, found in facts.verdicts.items():
        case = facts.cases[number]
        slot = _gradient_of(facts, case)
        gradient = None if slot is None else known[slot]
        if not found or gradient is Is.GIVEN:  # only its maker's device could tell
            continue
        right = _right_findings(case, Is.WRONG if gradient is Is.UNSHOWN else gradient)
        is_right = found in right
        if gradient is Is.HIDDEN or (gradient is Is.UNSHOWN and not is_right):
            # Somebody has deleted it, or some processors compute other bits.
            findings.leave_open(HIDDEN_VERDICTS, code=Code.HIDDEN_VERDICT)
        else:
            # No peer is named: in a copy of the chain, a liar can have put its own case first.
            banned = {Finding.GUILTY: "challenged peer", Finding.NOT_GUILTY: "challenger"}.get(Finding(found))
            what = f"slashed a {banned} that was right" if banned else "acquitted a Byzantine peer"
            findings.require("verdicts", is_right, f"dispute {number} {what}", case.step, code=Code.WRONG_VERDICT)


def judge_adjournments(facts: Facts, known: Mapping[Slot, Is], findings: Findings) -> None:
    """Look whether a suspect has lost its seat although it was right, and its judges needed nothing of it."""
    for number in sorted(facts.adjourned):
        case = facts.cases[number]
        slot = _gradient_of(facts, case)
        has_open_lot = case.kind == Kind.GRADIENT and (lot_output(case.step), case.suspect) in facts.secrets
        if slot is not None and known[slot] is Is.HIDDEN and has_open_lot:
            findings.leave_open(HIDDEN_VERDICTS, code=Code.HIDDEN_VERDICT)
        is_right = slot is None or known[slot] is Is.OWED or (known[slot] is Is.PLANTED and has_open_lot)
        otherwise = f"dispute {number} ejected a challenged peer that was right"
        findings.require("verdicts", not is_right, otherwise, case.step, code=Code.WRONG_EJECTION)


def _right_findings(case: Case, gradient: Is | None) -> set[Finding]:
    """Return what a court may find: then nobody is banned who was right, and no liar goes free."""
    if gradient is CONVICTING[Kind(case.kind)]:
        return {Finding.GUILTY}
    # A validator that was drawn must accuse, also for a planted error.
    if gradient is Is.PLANTED and case.was_drawn:
        return {Finding.NEITHER}
    return {Finding.NOT_GUILTY, Finding.NEITHER} if case.accuser < 0 else {Finding.NOT_GUILTY}


# ---- wrong gradients


def judge_exceptions(
    facts: Facts,
    wrong: Sequence[WrongGradient],
    effect: float,
    liars: int,
    findings: Findings,
    has_fair_draws: bool = True,
) -> None:
    """Say whether wrong gradients have made most of the weights, and whether chance can have hidden so many.

    A few liars can do much harm before they are caught. That breaks no rule, but then it is not the data that
    have made the weights. A small `effect` proves nothing: no distance tells what lies have taught a model.
    Without `has_fair_draws`, liars may know or choose who is checked.

    What is hidden counts as a lie: an honest folder lacks only what liars have not shown, and whoever deletes a
    file must not gain by it.
    """
    fault, question = name_fault(wrong), "whether the data have made these weights"
    if effect >= HALF:
        findings.leave_open(
            f"{question}, as {fault} gradients moved them by half of the distance or more", code=Code.LARGE_EFFECT
        )
    chances = [(gradient, chance_to_meet(facts, gradient.step, liars)) for gradient in wrong]
    drawn = [(gradient, chance) for gradient, chance in chances if chance]
    if not drawn:
        return
    times = Counter(gradient.maker for gradient, _ in drawn if gradient.was_caught)
    caught = sum(min(often, MOST_CATCHES) for often in times.values())
    # If chances differ, so few are met with less probability than if all had their mean (Hoeffding, 1956).
    mean = sum(chance for _, chance in drawn) / len(drawn)
    lucky = could_be_luck(len(drawn), caught, mean)
    accused = sum(facts.was_accused(gradient.step, gradient.maker) for gradient, _ in drawn)
    otherwise = f"{caught} of {len(drawn)} {fault} gradients were caught: fair sampling catches more"
    had_slow_court = could_be_luck(len(drawn), accused, mean)
    makers = {gradient.maker for gradient in wrong}
    # A liar that sends its lies to few can let just those count that nobody checks.
    could_choose = any(
        makers & step.roots.keys() - {*step.counted} for step in facts.steps.values() if step.counted is not None
    )
    is_unfair = could_choose or not has_fair_draws
    is_excused = had_slow_court or any(gradient.is_hidden for gradient in wrong) or is_unfair
    if lucky or not is_excused:
        findings.require("limits of wrong gradients", lucky, otherwise, code=Code.UNFAIR_SAMPLING)
    else:  # judges may have been offline, or somebody has deleted what shows that these gradients are right
        findings.leave_open(f"whether this is a violation: {otherwise}", code=Code.DOUBTFUL_SAMPLING)


def chance_to_meet(facts: Facts, step: int, liars: int) -> float:
    """Return how probably an honest validator was drawn for a wrong gradient of this step.

    A maker is checked only if it is not drawn as a validator itself. Peers on probation are never validators, so
    they can always be checked. If many are banned, fewer liars are left: the contracts see to it that most of
    those at work are honest. Nothing here may depend on the draw itself, as who has all keys chooses that.
    """
    makers, following = facts.steps[step].roots, facts.steps.get(step + 1)
    if following is None or len(following.at_work) < 2:
        return 0.0
    n, drawn = len(following.at_work), following.validators
    checkable = len(makers) - drawn / n * len(makers.keys() & following.at_work)
    return (1 - drawn / n) * min(1.0, drawn / max(checkable, 1.0)) * max(n - liars, n // 2 + 1) / (n - 1)


def could_be_luck(wrong: int, met: int, chance: float) -> bool:
    """Return whether fair draws meet so few of the wrong gradients with a probability of at least 10^-6.

    With 20 peers, of whom 8 lie and 2 validate, a wrong gradient is met with a chance of 7 %:

    >>> chance = 2 / 18 * 12 / 19
    >>> could_be_luck(189, 0, chance), could_be_luck(190, 0, chance), could_be_luck(421, 8, chance)
    (True, False, True)
    """
    return bool(bdtr(met, wrong, chance) >= LUCK)
