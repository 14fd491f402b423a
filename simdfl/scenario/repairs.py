"""From the first refusal of a scenario to all its conflicts, and to a copy in which they are resolved.

A refusal may carry its cure as data. It is applied to a copy of the scenario, which is checked again, until the
copy passes or only the user can choose. So the conflicts that a cure would bring are found too.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Collection, Iterator, Mapping
from copy import deepcopy
from dataclasses import dataclass, field, replace

from simdfl.errors import REMOVE, UserError, WithoutEffect, concerning, on_one_line, unknown_name
from simdfl.scenario.applicability import is_within, protocol_traits
from simdfl.scenario.catalogue import catalogue_key, names_at
from simdfl.scenario.fields import Path
from simdfl.scenario.inert_keys import protocol_for
from simdfl.scenario.load import finish
from simdfl.scenario.parsing.conflicts import Conflict, path_of
from simdfl.scenario.parsing.edits import cured
from simdfl.scenario.parsing.locate import Origin, Tree, dotted
from simdfl.scenario.parsing.misplaced import IN_ITS_PLACE, is_unknown_name, with_cure
from simdfl.scenario.parsing.normalise import tidy
from simdfl.scenario.parsing.overrides import baseline_tree
from simdfl.scenario.schema import RESERVED_BASELINE, Scenario
from simdfl.support.trees import value_at

MOST_CURES = 30

Trial = Callable[[Mapping[str, Scenario]], object]
"""Raises the error that these runs would meet while they are assembled."""


@dataclass(frozen=True)
class Requirements:
    """All that a copy of a scenario must pass.

    Parameters
    ----------
    trial : callable, optional
        Without it, only the schema is checked.
    baselines : collection of str, optional
        Those that are loaded; all unless given.
    keeps_arithmetic : bool
        Whether the user would edit the file, so that a shipped scenario's arithmetic does not give way.
    """

    trial: Trial | None
    baselines: Collection[str] | None
    keeps_arithmetic: bool = True
    _passed: list[dict[str, Scenario]] = field(default_factory=list)

    def refusal(self, tree: Tree, written: Collection[str] = (), baseline: str = "") -> UserError | None:
        """Return the refusal of a scenario, if any, after a cure has `written` keys in it or in a `baseline`."""
        try:
            loaded = finish(deepcopy(tree), "scenario", self.baselines, keeps_arithmetic=self.keeps_arithmetic)
            with concerning(baseline):
                _check_used(loaded.baselines.get(baseline, loaded.scenario), written)
            runs = {RESERVED_BASELINE: loaded.scenario, **loaded.baselines}
            if self.trial is not None and runs not in self._passed:
                self.trial(runs)
                self._passed.append(runs)
        except UserError as error:
            return error
        return None


@dataclass(frozen=True)
class Repair:
    """A copy of a scenario, the conflicts that are resolved in it, and those that only the user can resolve."""

    draft: Tree
    resolved: list[Conflict]
    left: list[Conflict]
    is_slip: bool = False
    """Whether the only mistake is a misspelt key, and the copy was not assembled."""

    @property
    def sentences(self) -> list[str]:
        """A line for each conflict; none advises a value that a later one refuses."""
        conflicts = [*self.resolved, *self.left]
        lines = []
        for index, conflict in enumerate(conflicts):
            later = (dotted(other.path) for other in conflicts[index + 1 :])
            is_refused = any(is_within(key, _written_by(conflict)) for key in later)
            lines.append(conflict.sentence.partition(IN_ITS_PLACE)[0] if is_refused else conflict.sentence)
        return list(dict.fromkeys(lines))


def repaired(tree: Tree, first: UserError, requirements: Requirements, trusts_slips: bool = False) -> Repair:
    """Cure a scenario as far as that goes; with `trusts_slips`, a misspelt key is answered without a trial."""
    draft = tree
    resolved: list[Conflict] = []
    left, baseline = _conflicts(first, tree)
    while len(resolved) < MOST_CURES:
        conflict = next((one for one in left if one.cure and one not in resolved), None)
        if conflict is None:
            break
        attempt = cured(draft, conflict.cure, conflict.path, baseline)
        is_slip = trusts_slips and conflict.is_misspelling and not resolved
        if not resolved and not is_slip and sys.stderr.isatty():  # a large model takes long to assemble
            print(f"simdfl: checking a cure for {on_one_line(dotted(conflict.path))} …", file=sys.stderr)
        now = replace(requirements, trial=None) if is_slip else requirements
        error = now.refusal(attempt, _written_by(conflict), baseline)
        if is_slip and error is None:  # answered at once, without loading JAX
            return Repair(attempt, [conflict], [], is_slip=True)
        found, run = ([], "") if error is None else _conflicts(error, attempt)
        if conflict in found:
            left = [replace(one, cure={}) if one == conflict else one for one in left]
            continue
        if misfits := [one for one in found if one not in left and _refuses_cure(one, conflict)]:
            place = left.index(conflict)
            refused = replace(conflict, sentence=conflict.sentence.partition(IN_ITS_PLACE)[0], cure={})
            left[place : place + 1] = [refused, *misfits]
            continue
        resolved.append(conflict)
        draft = attempt
        left = found
        baseline = run
    if left:
        left += [one for one in _unknown_names(draft) if all(one.path != other.path for other in left)]
    return Repair(draft, resolved, left)


def _refuses_cure(found: Conflict, cause: Conflict) -> bool:
    """Return whether a value that a cure has moved is wrong in its new place, and only the user can choose."""
    return not found.cure and found.path != cause.path and dotted(found.path) in cause.cure


def origin_of(tree: Tree, path: Path) -> Origin:
    """Return where a value was written; an option that has changed a part of it counts before the file."""
    parts = (origin for key, origin in tree.origins.items() if key[: len(path)] == path)
    return next((origin for origin in parts if not origin.is_in_file), tree.origin(path))


def _written_by(conflict: Conflict) -> list[str]:
    return [key for key, value in conflict.cure.items() if value is not REMOVE]


def _check_used(scenario: Scenario, keys: Collection[str]) -> None:
    """Refuse a cure that has moved a value to a key that the protocol ignores; the value would be lost."""
    for key in keys:
        if not protocol_traits(scenario).uses(key) and (user := protocol_for(key)):
            why = f"{key}: has no effect in the protocol {scenario.protocol.name!r}; use {user}"
            raise UserError(why).cured_by({"protocol.name": user})


def _conflicts(error: UserError, tree: Tree) -> tuple[list[Conflict], str]:
    """Return the conflicts behind an error, and the baseline that has them, if it is not the scenario itself."""
    baseline = error.run if value_at(tree.value, ("baselines", error.run)) is not None else ""
    if error.conflicts:
        return list(error.conflicts), baseline
    key = key_of(error)
    path = path_of(key)
    if path[0] not in Scenario.model_fields:
        return [Conflict((), str(error))], baseline
    here = baseline_tree(tree, baseline) if baseline else deepcopy(tree)
    tidy(here)
    for name in _unknown_names(here):  # some errors name only the section
        if name.path[:-1] == path and repr(value_at(here.value, name.path)) in str(error):
            path = name.path
    origin = origin_of(here, path)
    is_written = bool(baseline) or path[:1] in here.origins
    place = origin.at(path) if origin.is_in_file and is_written else key
    cure = error.cure or getattr(error.__cause__, "cure", {})
    is_left_behind = origin.is_in_file and tree.is_change(("protocol", "name")) and path[0] != "adversaries"
    if isinstance(error, WithoutEffect) and is_left_behind:
        cure = {key: REMOVE}
    return [with_cure(Conflict(path, place + str(error).removeprefix(key), cure), here)], baseline


def key_of(error: UserError) -> str:
    """Return the key with which an error of the assembly begins; no file's name and line are taken for one."""
    found = re.match(r"[\w.]+(?=:? )", str(error))
    return found[0] if found else ""


def _unknown_names(tree: Tree) -> Iterator[Conflict]:
    """Yield the names that the catalogue lacks, for a scenario that cannot be assembled to find them."""
    for path, origin in tree.origins.items():
        if is_unknown_name(path, name := value_at(tree.value, path)):
            error = unknown_name(origin.at(path), name, names_at(catalogue_key(path)))
            yield with_cure(Conflict(path, str(error)), tree)
