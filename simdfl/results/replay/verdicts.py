"""What the court decided, and who had to leave, in words."""

from __future__ import annotations

from contracts_model.court import HELD_BACK, Kind
from simdfl.results.reasons import readable
from simdfl.results.replay.story import Case, Removal, Step
from simdfl.results.replay.words import FEW
from simdfl.units import format_wei

CHARGES = {
    Kind.GRADIENT: "a wrong gradient",
    Kind.CANARY: "looking away from a planted error",
}


def court_sentence(step: Step) -> str:
    """Return what came of a step's cases, and who else had to leave."""
    texts: list[str] = []
    told: set[int] = set()
    for case in step.cases:
        texts.append(_case(case, step, is_told=set(case.guilty) <= told))
        told.update(case.guilty)
    others = [removal for removal in step.removals if not removal.in_recovery and removal.peer not in told]
    texts += [_removal(removal) for removal in others]
    texts += [f"Peer {one.peer} loses {format_wei(one.slashed_wei)}: {one.reason}." for one in step.fines]
    more = [f"And {len(texts) - FEW} more."] if len(texts) > FEW else []
    return " ".join([*texts[:FEW], *more])


def _case(case: Case, step: Step, is_told: bool) -> str:
    text = _charge(case)
    if case.verdict == "guilty":
        fines = [_fine(removal) for removal in step.removals if removal.peer in case.guilty and not is_told]
        return " ".join([f"{text}: guilty.", *fines])
    endings = {
        "refuted": f"{text}: not true. Peer {case.accuser} is banned for it.",
        "clean": f"{text}: nothing is wrong.",
        "neither": f"{text}: nobody is to blame.",
        "undecided": f"{text}: too few judges agree, and nobody is punished.",
        "waiting": f"{text}: the case waits for more votes.",
    }
    return endings.get(case.verdict, f"{text}: judges recompute, {case.votes} of {len(case.judges)} have voted.")


def _charge(case: Case) -> str:
    if case.accuser >= 0:
        charge = CHARGES[Kind(case.kind)]
        return f"Peer {case.accuser} accuses peer {case.target} of {charge} in step {case.checked}"
    return f"No validator has seen the gradient of peer {case.target} in step {case.checked}"


def _fine(removal: Removal) -> str:
    reward = f", {format_wei(removal.reward_wei)} of it to peer {removal.reporter}" if removal.reward_wei else ""
    lost = f" and loses {format_wei(removal.slashed_wei)}{reward}" if removal.slashed_wei else ""
    return f"Peer {removal.peer} is out{lost}."


def _removal(removal: Removal) -> str:
    if removal.is_ban:
        return f"{_fine(removal)[:-1]}: {readable(removal.reason)}."
    if removal.reason in HELD_BACK:
        return f"Peer {removal.peer} loses its seat, and its stake is held back: {readable(removal.reason)}."
    return f"Peer {removal.peer} loses its seat and keeps its stake: {readable(removal.reason)}."
