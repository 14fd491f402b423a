"""What the court decided, and who had to leave, in words."""

from contracts_model.court import HELD_BACK, Kind
from simdfl.results.reasons import readable
from simdfl.results.replay.story import Case, Removal, Step
from simdfl.results.replay.words import is_or_are, peers_named
from simdfl.support.formatting import capitalised
from simdfl.units import format_wei

CHARGES = {
    Kind.GRADIENT: "a wrong gradient",
    Kind.CANARY: "looking away from a planted error",
}
MOST_ITEMS = 5
"""Lines of a list of verdicts; in a longer one, the last line counts what is left out."""
VERDICTS = {
    "guilty": "guilty",
    "refuted": "not true",
    "clean": "nothing is wrong",
    "neither": "nobody is to blame",
    "undecided": "too few judges agree",
    "waiting": "the case waits for more votes",
}


def court_sentence(step: Step) -> str:
    """Return what came of a step's cases, and who else had to leave.

    One verdict is told in full. Several become a list: a summary, and then a line for each.
    """
    convicted = {peer for case in step.cases for peer in case.guilty}
    removals = [removal for removal in step.removals if not removal.in_recovery]
    others = [_removal(removal) for removal in removals if removal.peer not in convicted]
    others += [f"Peer {one.peer} loses {format_wei(one.slashed_wei)}: {one.reason}." for one in step.fines]
    if len(step.cases) + len(others) <= 1:
        return "".join([*(_case(case, step) for case in step.cases), *others])
    convictions_first = sorted(step.cases, key=lambda case: not case.guilty)
    items = [_brief_case(case) for case in convictions_first] + others
    if len(items) > MOST_ITEMS:
        items[MOST_ITEMS - 1 :] = [f"And {len(items) - MOST_ITEMS + 1} more."]
    return "\n".join([_summary(step, removals), *items])


def _summary(step: Step, removals: list[Removal]) -> str:
    """Return how many cases and fines there are, who is out, and what these lose."""
    parts = []
    if len(step.cases) > 1:
        parts.append(f"The court hears {len(step.cases)} cases.")
    if peers := sorted({removal.peer for removal in removals}):
        parts.append(f"{capitalised(peers_named(peers))} {is_or_are(peers)} out{_losses(removals, len(peers))}.")
    if fined := sorted({fine.peer for fine in step.fines}):
        parts.append(f"{capitalised(peers_named(fined))} {is_or_are(fined)} fined.")
    return " ".join(parts)


def _losses(removals: list[Removal], n_peers: int) -> str:
    amounts = [removal.slashed_wei for removal in removals]
    if not any(amounts):
        return ""
    if n_peers == 1:
        return f" and loses {format_wei(sum(amounts))}"
    if len(amounts) == n_peers and len(set(amounts)) == 1:
        return f" and lose {format_wei(amounts[0])} each"
    return f" and lose {format_wei(sum(amounts))} in all"


def _brief_case(case: Case) -> str:
    """Return a case as one line of a list."""
    about = f"step {case.checked}" if case.kind == Kind.GRADIENT else f"a planted error in step {case.checked}"
    charge = f"{_accuser(case)} accuses peer {case.target}" if case.accuser >= 0 else f"Peer {case.target}"
    return f"{charge} ({about}): {VERDICTS.get(case.verdict, 'still open')}."


def _case(case: Case, step: Step) -> str:
    """Return a case in full."""
    if not case.verdict:
        return f"{_charge(case)}: judges recompute, {case.votes} of {len(case.judges)} have voted."
    text = f"{_charge(case)}: {VERDICTS[case.verdict]}"
    if case.verdict == "refuted":
        return f"{text}. Peer {case.accuser} is banned for it."
    if case.verdict == "undecided":
        return f"{text}, and nobody is punished."
    fines = [_fine(removal) for removal in step.removals if removal.peer in case.guilty]
    return " ".join([f"{text}.", *fines])


def _accuser(case: Case) -> str:
    return f"Checker {case.accuser}" if case.by_checker else f"Peer {case.accuser}"


def _charge(case: Case) -> str:
    if case.accuser >= 0:
        charge = CHARGES[Kind(case.kind)]
        return f"{_accuser(case)} accuses peer {case.target} of {charge} in step {case.checked}"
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
