"""The rollback rule on scripted events, with K = 10 and the contributors 0, 1 and 2."""

import pytest

from contracts_model import Event, Finding
from contracts_model.court import Kind
from contracts_model.formats import mask_bytes
from simdfl.chain.rollback import Rollbacks


class Script:
    def __init__(self, steps=10, has_checkers=False):
        self.rule = Rollbacks(steps, has_checkers)
        self.step = 0
        self.cases = 0

    def log(self, name, **fields):
        self.rule.record(Event("any", name, fields))
        return self

    def until(self, step, included=0b111, is_confirmed=True):
        while self.step < step:
            if is_confirmed:
                self.log("StateAgreed", step=self.step)
            self.log("Counted", step=self.step, counted=mask_bytes(included))
            self.step += 1
            self.log("StepOpened", step=self.step)
        return self

    def accuse(self, peer=2, kind=Kind.GRADIENT):
        self.cases += 1
        return self.log("Accused", case=self.cases, kind=kind, step=self.step - 1, suspect=peer)

    def close(self, finding=Finding.GUILTY):
        return self.log("Closed", case=self.cases, finding=finding)

    def adjourn(self):
        return self.log("Adjourned", case=self.cases)


def test_a_state_is_settled_k_steps_after_it_became_the_candidate():
    rule = Script().until(30).rule
    assert [rule.marks(step) for step in (9, 10, 19, 20, 30)] == [(0, 0), (0, 10), (0, 10), (10, 20), (20, 30)]


@pytest.mark.parametrize(("step", "target"), [(3, 0), (19, 0), (20, 10), (29, 10)])
def test_a_conviction_undoes_up_to_2k_steps_and_restarts_the_count(step, target):
    rule = Script().until(step).accuse().close().until(step + 1).until(60, 0b011).rule
    assert rule.targets == {step + 1: target}
    assert rule.undone(step + 1) == rule.undone(60) == set(range(target, step + 1))
    assert not rule.undone(step)
    assert (rule.marks(step + 10), rule.marks(step + 11)) == ((target, target), (target, step + 11))
    assert rule.carry(step + 1, "updated", {target: "settled", 20: "other"}) == ("settled", {target: "settled"})
    assert not rule.carries_over(step, step + 1)
    assert rule.carries_over(step + 1, step + 2)


@pytest.mark.parametrize(
    "happen",
    [
        lambda script: script.accuse().close(Finding.NOT_GUILTY).log("Banned", peer=1),
        lambda script: script.accuse().close(Finding.NEITHER),
        lambda script: script.accuse(kind=Kind.CANARY).close(),
        lambda script: script.accuse(peer=5).close(),
        lambda script: script.log("Banned", peer=2),
        lambda script: script.log("Unseated", peer=2),
    ],
    ids=["false challenger", "canary", "lazy validator", "probation", "invalid transcript", "absence"],
)
def test_an_offence_that_put_no_invalid_gradient_into_the_model_undoes_nothing(happen):
    assert not happen(Script().until(15)).until(30).rule.targets


def test_a_ban_for_another_offence_does_not_save_a_sampled_gradient():
    script = Script().until(15).log("Banned", peer=2).log("Attested", suspect=2, finding=Finding.GUILTY)
    assert script.until(30, 0b011).rule.targets == {16: 0}


def test_an_open_dispute_keeps_the_candidate_from_being_settled():
    assert Script().until(18).accuse().until(45).close().until(46).rule.targets == {46: 0}
    assert Script().until(18).accuse().until(45).close(Finding.NEITHER).until(46).rule.marks(46) == (10, 46)


def test_disputes_over_later_steps_cannot_keep_it_waiting():
    script = Script().until(18).accuse().until(25).close(Finding.NEITHER).accuse()
    assert script.until(26).rule.marks(26) == (10, 26)


def test_an_adjournment_rolls_back_once_for_each_peer():
    script = Script().until(5).accuse().adjourn().until(30, 0b011)
    assert script.rule.marks(30) == (16, 26)  # the open dispute is over an undone step
    script.close(Finding.NEITHER).until(33).accuse().adjourn().until(60, 0b011)
    assert script.rule.targets == {6: 0}
    assert (script.rule.marks(60).settled, script.rule.is_late(60)) == (16, True)


def test_no_update_survives_that_includes_the_culprit_after_its_rollback():
    assert Script().until(5).accuse().adjourn().until(7).until(30, 0b011).rule.undone(30) == set(range(7))


def test_a_state_that_no_majority_confirmed_is_never_settled():
    assert Script().until(10).until(11, is_confirmed=False).until(21).rule.marks(21) == (11, 21)


def test_without_k_nothing_is_saved_or_undone():
    rule = Script(0).until(25).accuse().close().until(40).rule
    assert (rule.targets, rule.marks(40), rule.is_late(40)) == ({}, (0, 0), True)


def test_a_peer_that_a_pause_recalls_during_its_adjournment_causes_no_further_rollback():
    rule = Script().until(5).accuse().adjourn().until(12, 0b011).until(15).rule
    assert (rule.targets, rule.is_late(15)) == ({6: 0}, True)


def test_a_dispute_whose_verdict_could_undo_nothing_delays_no_settling():
    assert Script().until(5).accuse(peer=5).adjourn().until(40).rule.marks(40) == (30, 40)


@pytest.mark.parametrize(("has_checkers", "targets"), [(False, {}), (True, {26: 10})])
def test_with_checkers_every_ban_rolls_back_once_even_of_a_peer_without_gradients(has_checkers, targets):
    """A colluding peer can shield a gradient by a false challenge, without having contributed itself."""
    rule = Script(has_checkers=has_checkers).until(25).log("Banned", peer=7).until(60).rule
    assert rule.targets == targets
    assert rule.undone(26) == (set(range(10, 26)) if has_checkers else set())
    assert not rule.is_late(60)


@pytest.mark.parametrize("has_checkers", [False, True])
def test_with_checkers_any_ban_in_the_closing_step_is_a_late_conviction(has_checkers):
    assert Script(has_checkers=has_checkers).until(25).log("Banned", peer=7).rule.is_late(25) == has_checkers


def test_a_ban_before_the_first_step_undoes_nothing():
    script = Script(has_checkers=True).log("Banned", peer=7).log("StepOpened", step=0)
    assert not script.until(5).rule.targets
