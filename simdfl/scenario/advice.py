"""Corrected changes of a scenario, tried before they are advised.

They are read as the user would give them, and have passed the schema and the assembly of every run. They also
cure what would undercut them, so that they lead to no further advice.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Collection
from copy import deepcopy
from dataclasses import dataclass, replace

from simdfl.errors import UserError, on_one_line
from simdfl.notices import collecting
from simdfl.scenario.load import SHIPPED, Loaded, finish
from simdfl.scenario.parsing.conflicts import path_of
from simdfl.scenario.parsing.edits import cured
from simdfl.scenario.parsing.locate import Tree
from simdfl.scenario.parsing.normalise import tidy
from simdfl.scenario.parsing.requests import Request, Settings
from simdfl.scenario.repairs import Requirements, Trial, repaired
from simdfl.scenario.undercuts import Undercut, undercuts
from simdfl.support.trees import value_at

MOST_ROUNDS = 4
"""Times that settings are read back and repaired again."""
MEANT = "If you did not mean that, use:"


@dataclass(frozen=True)
class Advice:
    """Settings that pass, the scenario that they make, and why they hold more than the user has asked for."""

    settings: Settings
    tree: Tree
    undercuts: list[Undercut]
    reasons: list[str]

    def lines(self, request: Request, said: Collection[str]) -> list[str]:
        """Return what to type, and below it the reasons that were not yet `said`."""
        further = [reason.removeprefix(f"{SHIPPED}{os.sep}") for reason in self.reasons if reason not in said]
        return [f"  {request.worded(self.settings)}", *(f"  ({on_one_line(reason)})" for reason in further)]


def advised(request: Request, draft: Tree, requirements: Requirements) -> Advice | None:
    """Return the settings for a repaired scenario; None if no settings can ask for it."""
    advice = _passing(request, draft, requirements, restores=True)
    return advice and _without_undercuts(request, advice, requirements)


def _passing(request: Request, draft: Tree, requirements: Requirements, restores: bool = False) -> Advice | None:
    reasons: list[str] = []
    for attempt in range(MOST_ROUNDS):
        try:
            if (settings := request.settings_for(draft, restores and not attempt)) is None:
                return None
            tree = request.tree_with(settings)
        except UserError:  # a value has no form as an option
            return None
        if (error := requirements.refusal(tree)) is None:
            scenario = finish(deepcopy(tree), "scenario", ()).scenario
            return Advice(settings, tree, undercuts(tree, scenario), reasons)
        repair = repaired(tree, error, requirements)
        if repair.left:
            return None
        draft = repair.draft
        reasons += repair.sentences
    return None


def _without_undercuts(request: Request, advice: Advice, requirements: Requirements) -> Advice:
    """Add each cure that passes, takes its undercut away, and brings back none that was cured."""
    tried: set[str] = set()
    gone: set[str] = set()
    while undercut := next((one for one in advice.undercuts if one.cure and one.key not in tried), None):
        tried.add(undercut.key)
        draft = cured(advice.tree, undercut.cure, ())
        better = _passing(request, draft, requirements)
        if better is None or _is_undone(undercut, draft, better.tree):
            continue
        if any(one.key in {*gone, undercut.key} for one in better.undercuts):
            continue
        gone.add(undercut.key)
        advice = replace(better, reasons=[*advice.reasons, undercut.sentence, *better.reasons])
    return advice


def _is_undone(undercut: Undercut, draft: Tree, passing: Tree) -> bool:
    """Return whether a number or a name of a cure had to be changed again, for the scenario to pass."""
    tidy(draft)
    paths = [path_of(key) for key, value in undercut.cure.items() if isinstance(value, int | float | str)]
    return any(value_at(draft.value, path) != value_at(passing.value, path) for path in paths)


def forewarn(
    request: Request,
    loaded: Loaded,
    trial: Trial,
    baselines: Collection[str] | None,
    said: set[str] | None = None,
) -> Loaded:
    """Print why the changes will not do what they seem to say, and what would; return the run with its notices.

    These are no Python warnings, as a program that turns warnings into errors must go on running. Nothing is
    printed on the keys in `said`, and those of the printed notes are added to it.

    Raises
    ------
    UserError
        If the search for a cure shows that the run would be refused anyway.
    """
    said = set() if said is None else said
    tree = request.tree_with_changes()
    found = undercuts(tree, loaded.scenario)
    if new := [one.sentence for one in found if one.key not in said]:
        with collecting():  # notices about a copy would mislead
            cure = _cure_lines(request, tree, found, Requirements(trial, baselines, keeps_arithmetic=False))
        said.update(one.key for one in found)
        notes = [f"simdfl: note: {on_one_line(sentence)}" for sentence in new]
        print(*notes, *cure, sep="\n", file=sys.stderr, flush=True)
    pinned = [one.notice for one in found if one.is_pin]
    return replace(loaded, notices=(*loaded.notices, *pinned))


def _cure_lines(request: Request, tree: Tree, found: list[Undercut], requirements: Requirements) -> list[str]:
    advice = _without_undercuts(request, Advice([], tree, found, []), requirements)
    known = {one.sentence for one in found}
    is_plain_cure = set(advice.reasons) == known
    if not is_plain_cure and (error := requirements.refusal(tree)):
        raise error
    return [MEANT, *advice.lines(request, known)] if advice.reasons else []
