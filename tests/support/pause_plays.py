"""Plays on contracts that pause. Each takes a maker of stages, so that the Vyper twins can play along."""

from contracts_model import Finding, Phase
from contracts_model.beacon import MOST_CHANCES, RECOVERY_GAS, SHARE_GAS
from contracts_model.terms import ENDED
from tests.support.contract_stage import DEPOSIT, PHASE_S, REWARD, Stage, h

PAUSE_S = 2000
JOB = {"n": 9, "byzantine": 2, "validators": 2, "steps": 7, "epoch_outputs": 8, "pause_s": PAUSE_S}
"""A step needs six peers, an update five contributors, a recovery five shares and a verdict five votes."""
PLAYS = []


def play(function):
    PLAYS.append(function)
    return function


def roles(stage):
    return [peer for peer in stage.awaited if peer not in stage.draws()], list(stage.draws())


def left_s(stage):
    return stage.job.ledger.clock.deadline_s - stage.now


def step_without(stage, *absent):
    stage.commit(*(peer for peer in stage.awaited if peer not in absent))
    assert "Locked" in stage.deadline()
    stage.reveal()


def wait_out(stage):
    while stage.phase not in ENDED:
        stage.deadline()
    return stage.now


def paid(stage, peer):
    stage.now = max(stage.now, stage.job.ledger.clock.deadline_s + 1)
    stage.do(peer, "ledger.withdraw")
    return stage.last("Withdrawn")["amount"]


def close(stage):
    stage.now += PHASE_S + 1
    return stage.do(0, "court.close", 1)


def dispute(stage, finding=Finding.GUILTY):
    validator, suspect, _ = next(iter(stage.until_step(1).draws().values()))
    stage.attest(validator, finding)
    stage.until_step(2)
    return validator, suspect


@play
def an_absent_peer_is_awaited_again_when_it_reports_back_but_only_once_in_a_window(make):
    stage = make(**JOB).until_step(0)
    stage.refuse("not resting", 8, "registry.keep_seat")
    step_without(stage, 8)
    stage.do(8, "registry.keep_seat")
    assert 8 not in stage.awaited
    assert 8 in stage.until_step(2).awaited
    step_without(stage, 8)
    stage.until_step(4).refuse("cannot return yet", 8, "registry.keep_seat")
    stage.until_step(5).do(8, "registry.keep_seat")
    assert paid(stage.until_done(), 8) == DEPOSIT + 2 * REWARD


@play
def nobody_waits_twice_for_a_peer_that_stays_away(make):
    stage = make(**JOB).until_step(0)
    step_without(stage, 8)
    assert all(8 not in stage.until_step(step).awaited for step in range(1, 8))


@play
def a_pause_recalls_the_suspended_and_ends_soon_after_its_quorum(make):
    stage = make(**JOB).until_step(0)
    step_without(stage, 8)
    contributors, validators = roles(stage)
    stage.commit(*validators, *contributors[:4])
    assert "Locked" not in stage.deadline()
    assert (stage.peers("Paused", "peers"), left_s(stage)) == ([8], PAUSE_S // 4 - 1)
    stage.commit(8)
    assert left_s(stage) == PHASE_S
    stage.deadline()
    stage.reveal()
    assert stage.peers("Counted", "counted") == [*contributors[:4], 8]


@play
def after_a_quarter_a_step_goes_on_without_its_update(make):
    stage = make(**JOB).until_step(1)
    contributors, validators = roles(stage)
    stage.commit(*validators, *contributors[:4])
    assert "Paused" in stage.deadline()
    assert "Locked" in stage.deadline()
    stage.reveal()
    assert stage.peers("Counted", "counted") == []
    assert len(stage.play_step().peers("Counted", "counted")) == 5


@play
def wrong_weights_fill_no_quorum(make):
    stage = make(**JOB).until_step(0)
    stage.commit(0, 1, 2, 3)
    for liar in (7, 8):
        stage.do(liar, "ledger.commit", 0, h("root"), h("other weights"))
    assert "Paused" in stage.deadline()


@play
def without_a_quorum_the_job_ends_after_the_pause_and_stakes_return(make):
    stage = make(**JOB).until_step(1)
    contributors, validators = roles(stage)
    stage.commit(*contributors[:5])
    began_s = stage.now
    assert wait_out(stage) == began_s + PHASE_S + PAUSE_S + 1
    assert (stage.phase, stage.last("StateAgreed")["step"]) == (Phase.ABORTED, 1)
    assert len(stage.peers("Unchecked", "suspects")) == len(validators)
    assert all(paid(stage, peer) > DEPOSIT for peer in range(9))


@play
def reveal_and_recovery_share_one_pause(make):
    stage = make(**JOB).until_step(0).until_opening()
    stage.reveal(0, 1, 2, 3)
    began_s = stage.now
    assert ["Withheld" in stage.deadline() for _ in range(3)] == [False, False, True]
    assert wait_out(stage) == began_s + PHASE_S + PAUSE_S + 1
    assert all(paid(stage, peer) == DEPOSIT + REWARD for peer in range(9))


@play
def false_reports_skip_no_update_while_honest_peers_are_away(make):
    stage = make(**JOB).until_step(0).until_opening()
    stage.reveal(7, 8, missing=tuple(range(7)))
    stage.reveal(0, 1, 2, 3)
    assert "Paused" in stage.deadline()
    stage.reveal(4)
    assert left_s(stage) == PHASE_S
    stage.deadline()
    stage.recover(5)
    stage.reveal(6)
    assert len(stage.peers("Counted", "counted")) == 9


@play
def nobody_waits_for_reports_that_cannot_save_the_update(make):
    stage = make(**JOB).until_step(0).until_opening()
    stage.reveal(*range(5), missing=tuple(range(5)))
    assert "Withheld" in stage.deadline()


@play
def withholders_pay_from_their_rewards_and_change_no_output(make):
    stage = make(**JOB).until_step(0).until_opening()
    stage.reveal(*range(6))
    stage.deadline()
    assert "Paused" in stage.deadline()
    for dealer in (6, 7, 8):
        stage.recover(dealer)
    if type(stage) is Stage:  # the twins' stand-in for a verifier has no algebra
        assert stage.last("StepOpened") == make(**JOB).until_step(1).last("StepOpened")
    assert stage.standing(8) == "resting"
    cost = REWARD + stage.base_fee_wei * (RECOVERY_GAS + 5 * SHARE_GAS)
    assert stage.events("Charged") == [{"peer": peer, "amount": cost} for peer in (6, 7, 8)]
    assert paid(stage.until_done(), 8) == DEPOSIT + max(0, 2 * REWARD - cost)


@play
def a_peer_that_withholds_twice_owes_both_charges(make):
    stage = make(**JOB)
    for step in (0, 3):
        stage.until_step(step).until_opening()
        stage.reveal(*range(8))
        stage.deadline()
        stage.recover(8)
        if step == 0:
            stage.do(8, "registry.keep_seat")
    cost = REWARD + stage.base_fee_wei * (RECOVERY_GAS + 5 * SHARE_GAS)
    assert stage.job.registry.debts[8] == 2 * cost
    assert paid(stage.until_done(), 8) == DEPOSIT + max(0, 5 * REWARD - 2 * cost)  # it worked in steps 0 to 4


@play
def registration_and_dealing_wait_too(make):
    stage = make(**JOB).fund()
    stage.register(*range(6))
    assert "Paused" in stage.deadline()
    assert "EpochOpened" in stage.deadline()
    stage.deal(0, *range(4))
    assert all("DealingReopened" in stage.deadline() for _ in range(MOST_CHANCES + 2))
    stage.deal(0, 4, 5)
    assert "Locked" in stage.deadline()


@play
def an_outage_acquits_neither_cheater_nor_false_challenger(make):
    for finding in (Finding.GUILTY, Finding.NOT_GUILTY):
        validator, suspect = dispute(stage := make(**JOB))
        assert all("Hearing" in close(stage) for _ in range(30))
        stage.vote(1, finding)
        assert stage.last("Banned")["peer"] == (suspect if finding == Finding.GUILTY else validator)


@play
def long_after_the_job_an_accused_peer_needs_one_honest_vote_for_its_stake(make):
    for votes in (2, 3):
        validator, suspect = dispute(stage := make(**JOB))
        stage.vote(1, Finding.NOT_GUILTY, *range(votes))
        ended_s = stage.until_done().now
        while "Hearing" in close(stage):
            stage.refuse("case of the sender", validator, "ledger.withdraw")
        assert 0 < stage.now - ended_s - PAUSE_S <= PHASE_S + 1
        assert paid(stage, validator) > DEPOSIT
        assert stage.call(suspect, "ledger.withdraw").succeeded == (votes == 3)


@play
def a_peer_whose_evidence_is_late_keeps_its_seat(make):
    _, suspect = dispute(stage := make(**JOB, shows=True))
    stage.vote(1, Finding.NOT_SHOWN)
    assert "Adjourned" in close(stage) + close(stage)
    assert stage.standing(suspect) == "resting"
    stage.refuse("cannot return yet", suspect, "registry.keep_seat")
    stage.vote(1, Finding.NEITHER)
    stage.do(suspect, "registry.keep_seat")
    assert stage.standing(suspect) == "seated"


@play
def peers_for_which_a_reveal_has_waited_in_vain_cause_no_second_pause(make):
    stage = make(**JOB).until_step(0).until_opening()
    assert "Paused" in stage.deadline()
    stage.deadline()
    stage.reveal()
    contributors, validators = roles(stage)
    stage.commit(*validators, *contributors[:4])
    assert "Locked" in stage.deadline()


@play
def the_first_peer_back_from_a_long_blackout_cannot_skip_the_update(make):
    stage = make(**JOB).until_step(0).until_opening()
    stage.now += PHASE_S + PAUSE_S // 2 + 50
    assert "Paused" in stage.deadline()
