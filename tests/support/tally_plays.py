"""Plays on a court that tallies. Each takes a maker of stages, so that the Vyper twins can play along."""

from contracts_model import Finding
from contracts_model.court import DOUBTED, HEARINGS, NO_VERDICT, Kind
from tests.support.contract_stage import DEPOSIT
from tests.support.pause_plays import close

JOB = {"n": 9, "byzantine": 2, "validators": 0, "steps": 12, "window": 4, "exact_rollbacks": True}
"""A tally needs three votes, and a verdict five."""
PLAYS = []


def play(function):
    PLAYS.append(function)
    return function


def challenge(stage, challenger, step, suspect):
    return stage.do(challenger, "court.accuse", Kind.GRADIENT, step, suspect)


def refuse_challenge(stage, reason, challenger, step, suspect):
    stage.refuse(reason, challenger, "court.accuse", Kind.GRADIENT, step, suspect)


@play
def more_than_b_votes_tally_once_and_suspend_but_only_a_majority_slashes(make):
    stage = make(**JOB).until_step(2)
    challenge(stage, 0, 1, 8)
    stage.vote(1, Finding.GUILTY, 0, 1)
    assert not stage.events("Tallied")
    stage.vote(1, Finding.GUILTY, 2, 3)
    assert stage.events("Tallied") == [{"case": 1, "is_valid": 0}]
    assert (stage.standing(8), stage.deposit(8)) == ("resting", DEPOSIT)
    assert (stage.last("Rests")["reason"], stage.last("Rests")["until"]) == (DOUBTED, 7)
    stage.vote(1, Finding.GUILTY, 4)
    assert stage.standing(8) == "banned"


@play
def votes_that_clear_a_gradient_add_up_and_suspend_nobody(make):
    stage = make(**JOB).until_step(2)
    challenge(stage, 0, 1, 8)
    stage.vote(1, Finding.GUILTY, 0, 1)
    stage.vote(1, Finding.NOT_GUILTY, 2, 3)
    stage.vote(1, Finding.NEITHER, 4)
    assert stage.events("Tallied") == [{"case": 1, "is_valid": 1}]
    assert not stage.events("Rests")
    refuse_challenge(stage, "last case is open", 0, 1, 7)


@play
def the_votes_of_banned_peers_do_not_count_and_each_ban_lowers_the_threshold(make):
    stage = make(**JOB).until_step(2)
    challenge(stage, 0, 1, 8)
    stage.vote(1, Finding.GUILTY, 7)
    challenge(stage, 1, 1, 7)
    stage.vote(2, Finding.GUILTY)
    stage.vote(1, Finding.GUILTY, 0)
    assert stage.last("Tallied")["case"] == 2
    stage.vote(1, Finding.GUILTY, 1)
    assert stage.last("Tallied") == {"case": 1, "is_valid": 0}


@play
def neither_a_dispute_nor_a_ban_shields_a_gradient(make):
    stage = make(**JOB).until_step(3)
    stage.do(8, "court.accuse", Kind.CANARY, 1, 7)
    assert "Accused" in challenge(stage, 0, 2, 8)
    stage.vote(2, Finding.GUILTY)
    assert "Accused" in challenge(stage, 0, 1, 8)
    stage.vote(3, Finding.GUILTY)
    assert stage.last("Tallied") == {"case": 3, "is_valid": 0}
    assert [ban["peer"] for ban in stage.events("Banned")] == [8]


@play
def a_false_challenge_of_a_banned_peer_costs_the_stake(make):
    stage = make(**JOB).until_step(3)
    challenge(stage, 0, 2, 8)
    stage.vote(1, Finding.GUILTY)
    challenge(stage, 7, 1, 8)
    stage.vote(2, Finding.NOT_GUILTY)
    assert stage.standing(7) == "banned"


@play
def a_peer_has_one_challenge_for_each_step_and_another_once_it_was_right(make):
    stage = make(**JOB).until_step(6)
    for step in range(2, 6):
        challenge(stage, 0, step, 8)
    refuse_challenge(stage, "not a recent step", 0, 1, 8)
    refuse_challenge(stage, "last case is open", 0, 2, 7)
    refuse_challenge(stage, "such a case already", 1, 2, 8)
    stage.vote(1, Finding.GUILTY, 0, 1, 2)
    challenge(stage, 0, 2, 7)
    stage.vote(1, Finding.GUILTY)
    refuse_challenge(stage, "last case is open", 0, 2, 6)  # the first one's verdict frees nothing
    stage.vote(5, Finding.NEITHER)
    challenge(stage, 0, 2, 6)


@play
def without_a_tally_a_dispute_is_dismissed_only_after_periods_for_a_whole_window(make):
    for votes, periods in ((2, HEARINGS * JOB["window"]), (3, HEARINGS)):
        stage = make(**JOB).until_step(2)
        challenge(stage, 0, 0, 8)
        stage.vote(1, Finding.NOT_GUILTY, *range(votes))
        assert all(close(stage) == ["Hearing"] for _ in range(periods - 1))
        close(stage)
        assert stage.last("Closed") == {"case": 1, "finding": NO_VERDICT}


@play
def other_jobs_tally_nothing(make):
    stage = make(**JOB | {"exact_rollbacks": False}).until_step(3)
    challenge(stage, 0, 2, 8)
    refuse_challenge(stage, "last case is open", 0, 1, 7)
    stage.vote(1, Finding.GUILTY)
    assert not stage.events("Tallied")
    assert challenge(stage, 0, 1, 8) == []
