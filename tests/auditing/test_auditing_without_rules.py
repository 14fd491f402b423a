"""The tests of forgeries are effective: each fails if the audit's check against it is switched off."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from functools import partial

import pytest

from contracts_model.terms import Finding
from simdfl.auditing import inspection
from simdfl.auditing.findings import Findings, Unusable
from simdfl.auditing.published import open_published
from tests.auditing import test_auditing_forged_runs as with_all_keys
from tests.auditing import test_auditing_strangers as without_a_key

SwitchOff = Callable[[pytest.MonkeyPatch], None]


def believe(claim: str) -> SwitchOff:
    """Return how to let an audit take something for true without looking."""
    require = Findings.require

    def changed(findings, what, holds, *otherwise):
        return require(findings, what, holds or what == claim, *otherwise)

    return lambda patch: patch.setattr(Findings, "require", changed)


def believe_any_end(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(inspection, "_has_honest_end", lambda terms, facts: True)
    patch.setattr(inspection, "_is_signed_by_many", lambda terms, facts: True)


def repeat_what_is_wrong(patch: pytest.MonkeyPatch) -> None:
    def changed(folder):
        try:
            return open_published(folder)
        except Unusable as error:
            raise Unusable((folder / "manifest.json").read_bytes().decode("unicode_escape")) from error

    patch.setattr(inspection, "open_published", changed)


FORGERIES = {
    "an invented run": (
        with_all_keys.test_forged_aggregates_are_a_violation_even_if_the_invalid_gradients_are_unpublished,
        believe("aggregates"),
    ),
    "other weights": (
        without_a_key.test_a_truncated_chain_with_changed_weights_is_a_violation,
        believe("final weights"),
    ),
    "false payouts": (with_all_keys.test_an_anchor_with_false_payouts_is_a_violation, believe("anchors")),
    "wrong verdicts": (
        partial(with_all_keys.test_a_wrong_verdict_in_a_dispute_is_a_violation_from_level_1_on, Finding.GUILTY),
        believe("verdicts"),
    ),
    "an invented end": (
        without_a_key.test_a_chain_that_one_member_has_forged_to_abort_early_is_not_derived,
        believe_any_end,
    ),
    "terminal escapes": (
        without_a_key.test_terminal_escape_codes_in_a_folder_never_reach_the_report,
        repeat_what_is_wrong,
    ),
}


@pytest.mark.parametrize("name", FORGERIES)
def test_each_forgery_test_fails_when_its_audit_check_is_disabled(
    name: str, monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest
) -> None:
    play, switch_off = FORGERIES[name]
    fixtures = [request.getfixturevalue(needed) for needed in inspect.signature(play).parameters]
    switch_off(monkeypatch)
    with pytest.raises(AssertionError):
        play(*fixtures)
