"""What the user reads about a refused scenario: all its conflicts, and the edits that resolve them.

A mistake in the user's own file gets edits of that file. A mistake in the changes on top of a scenario gets these
changes again, corrected.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Iterator
from contextlib import contextmanager

from simdfl.errors import UserError, on_one_line
from simdfl.notices import collecting
from simdfl.scenario.advice import advised
from simdfl.scenario.load import SHIPPED
from simdfl.scenario.parsing.conflicts import path_of
from simdfl.scenario.parsing.edits import edits
from simdfl.scenario.parsing.locate import Tree
from simdfl.scenario.parsing.requests import Request
from simdfl.scenario.repairs import Repair, Requirements, Trial, key_of, origin_of, repaired
from simdfl.scenario.schema import Scenario

ALL_CURED = "These edits resolve that:"
SOME_CURED = "These edits resolve a part of that:"
CORRECTED = "This resolves that:"


@contextmanager
def reviewing(
    tree: Tree, trial: Trial, baselines: Collection[str] | None = None, request: Request | None = None
) -> Iterator[None]:
    """Let a refusal of this scenario within the block list all its conflicts, and what resolves them."""
    try:
        yield
    except UserError as error:
        if error.conflicts or path_of(key_of(error))[0] in Scenario.model_fields:
            with collecting():  # notices about a copy would mislead
                if request is not None and _is_about_changes(request, baselines):
                    lines = _review_changes(
                        request, error, Requirements(trial, baselines, keeps_arithmetic=False)
                    )
                else:
                    lines = _review_file(tree, error, Requirements(trial, baselines))
            error.args = ("\n".join(lines),)
        raise


def _is_about_changes(request: Request, baselines: Collection[str] | None) -> bool:
    """Return whether the scenario is not the user's to edit, or passes the schema without the changes."""
    if request.unchanged.origin(()).source.startswith(f"{SHIPPED}{os.sep}"):
        return True
    is_changed = request.asked.value != request.unchanged.value
    return is_changed and Requirements(None, baselines, keeps_arithmetic=False).refusal(request.unchanged) is None


def _review_changes(request: Request, first: UserError, requirements: Requirements) -> list[str]:
    """Return the conflicts, and the corrected request if that passes; one that helps only in part is left out."""
    repair = repaired(request.asked, first, requirements, trusts_slips=not request.is_command)
    # An installed file is not to be edited, so its folder does not matter.
    lines = [line.removeprefix(f"{SHIPPED}{os.sep}") for line in repair.sentences]
    is_wanted = request.is_command or _needs_edits(repair, request.asked)
    if is_wanted and not repair.left and (advice := advised(request, repair.draft, requirements)):
        lines += [CORRECTED, *advice.lines(request, repair.sentences)]
    return lines


def _review_file(tree: Tree, first: UserError, requirements: Requirements) -> list[str]:
    repair = repaired(tree, first, requirements, trusts_slips=True)
    if not _needs_edits(repair, tree):
        return repair.sentences
    heading = SOME_CURED if repair.left else ALL_CURED
    return [*repair.sentences, heading, *(f"  {on_one_line(edit)}" for edit in edits(tree, repair.draft))]


def _needs_edits(repair: Repair, tree: Tree) -> bool:
    """Return whether there is more to say than the one sentence on a slip, or on an option and its own value."""
    if not repair.resolved or repair.is_slip:
        return False
    path, cure = repair.resolved[0].path, repair.resolved[0].cure
    is_in_place = all(path_of(key)[: len(path)] == path for key in cure)
    return len(repair.sentences) > 1 or origin_of(tree, path).is_in_file or not is_in_place
