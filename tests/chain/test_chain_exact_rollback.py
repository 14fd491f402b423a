"""Exact rollbacks on scripted events, with a window of eight steps and the contributors 0, 1 and 2."""

import pytest

from contracts_model import Finding
from contracts_model.court import NO_VERDICT, Kind
from simdfl.chain.rollback import ExactRollbacks
from tests.chain import test_chain_rollback


class Script(test_chain_rollback.Script):
    def __init__(self):
        super().__init__()
        self.rule = ExactRollbacks(8)

    def challenge(self, step, peer=2, kind=Kind.GRADIENT):
        self.cases += 1
        return self.log("Accused", case=self.cases, kind=kind, step=step, suspect=peer)

    def tally(self, is_valid=False, case=None):
        return self.log("Tallied", case=case or self.cases, is_valid=int(is_valid))


@pytest.mark.parametrize("invalid", [12, 19])
def test_a_guilty_tally_undoes_the_steps_from_its_gradient_on_once(invalid):
    rule = Script().until(20).challenge(invalid).tally().until(25).close().until(40).rule
    assert rule.targets == {21: invalid}
    assert (rule.dropped(40), rule.result(40), rule.culprits) == (set(range(invalid, 21)), 40, {2})


@pytest.mark.parametrize(
    "happen",
    [
        lambda script: script.log("Banned", peer=2),
        lambda script: script.challenge(4).tally(is_valid=True).close(Finding.NOT_GUILTY).log("Banned", peer=1),
        lambda script: script.challenge(4).tally(is_valid=True).close(NO_VERDICT),
        lambda script: script.challenge(4).tally(is_valid=True).adjourn(),
        lambda script: script.challenge(4, kind=Kind.CANARY).close(),
        lambda script: script.challenge(4, peer=3).tally().close(),
        lambda script: script.challenge(4, peer=3),
    ],
    ids=["ban", "false challenge", "dismissed", "adjourned", "lazy validator", "not included", "that, undecided"],
)
def test_nothing_is_undone_without_an_invalid_gradient_in_the_model(happen):
    rule = happen(Script().until(5)).until(30).rule
    assert (rule.dropped(30), rule.marks(30).settled) == (set(), 22)


@pytest.mark.parametrize("end", [lambda script: script.close(NO_VERDICT), Script.adjourn])
def test_a_gradient_that_nobody_has_cleared_is_undone_when_its_dispute_stops(end):
    assert end(Script().until(5).challenge(3).until(7)).until(30).rule.targets == {8: 3}


def test_a_doubted_step_neither_settles_nor_enters_the_result_until_its_tally():
    script = Script().until(5).challenge(3).until(30)
    rule = script.rule
    assert (rule.marks(30).settled, rule.result(30), rule.targets) == (3, 3, {})
    assert rule.on_request(30) == {3, *range(22, 31)}
    script.tally(is_valid=True)
    assert rule.result(30) == 30
    assert script.until(31).rule.marks(31).settled == 23


def test_a_late_tally_restores_the_state_that_was_held_for_it_and_lagging_peers_can_fetch_it():
    rule = Script().until(5).challenge(3).until(30).tally().until(41).rule
    assert rule.targets == {31: 3}
    assert [3 in rule.on_request(step) for step in (39, 40)] == [True, False]
    state, saved = rule.carry(31, "updated", {3: "old", 30: "undone"})
    assert (state, saved) == ("old", {3: "old", 31: "old"})


def test_a_step_that_is_undone_already_causes_no_second_rollback_but_an_older_one_does():
    script = Script().until(10).challenge(8).tally().until(12).challenge(9).tally().until(13)
    assert script.rule.targets == {11: 8}
    rule = script.challenge(6).tally().until(15).challenge(14).tally().until(20).rule
    assert rule.targets == {11: 8, 14: 6, 16: 14}
    assert rule.spans(20) == [range(6, 14), range(14, 16)]
    assert rule.spans(13) == [range(6, 13)]  # had the job ended there


def test_a_conviction_after_the_last_step_has_opened_shortens_the_result():
    rule = Script().until(20).challenge(19).tally().challenge(18, peer=1).tally().rule
    assert (rule.targets, rule.result(20), rule.dropped(20), rule.is_late(20)) == ({}, 18, {18, 19}, False)


def test_only_a_state_that_a_majority_has_confirmed_is_restored_or_settled():
    script = Script().until(5).until(7, is_confirmed=False).until(14)
    assert script.rule.marks(14).settled == 4
    assert script.challenge(6).tally().rule.result(14) == 4
    assert 4 in script.rule.on_request(14)
    assert script.until(15).rule.targets == {15: 4}
