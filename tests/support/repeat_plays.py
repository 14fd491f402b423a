"""Plays on postponing the closing step. Each takes a maker of stages, so that the Vyper twins can play along."""

from contracts_model import Finding, Phase
from contracts_model.court import Kind
from tests.support.contract_stage import REWARD, h

JOB = {"n": 7, "byzantine": 2, "validators": 0, "steps": 3, "spare_steps": 4, "exact_rollbacks": True}
"""Three votes postpone the closing step, to step 7 at most. An epoch has two outputs."""
GRACE = {"pause_s": 1000, "grace_percent": 25, "least_grace_s": 3, "work_s": 20}
PLAYS = []


def play(function):
    PLAYS.append(function)
    return function


def postpone(stage, closing, *voters):
    for voter in voters:
        stage.do(voter, "ledger.postpone_closing", closing)


def last_step_of(stage):
    while stage.phase != Phase.DONE:
        stage.play_step()
    return stage.current


@play
def without_votes_the_spare_steps_are_not_made(make):
    stage = make(**JOB).until_step(0)
    assert last_step_of(stage) == 3
    assert [fields["epoch"] for fields in stage.events("EpochOpened")] == [0, 1]


@play
def it_takes_more_than_b_peers_that_name_the_same_step(make):
    stage = make(**JOB).until_step(1)
    postpone(stage, 7, 5, 6, 6)
    postpone(stage, 5, 0, 1)
    assert not stage.events("ClosingPostponed")
    postpone(stage, 5, 2, 3)
    assert stage.events("ClosingPostponed") == [{"step": 1, "closing": 5, "is_idle": 0}]
    assert last_step_of(stage) == 5
    assert stage.job.ledger.steps_worked(0) == 6
    assert stage.job.terms.promised_wei == 8 * 7 * REWARD


@play
def the_vote_of_a_peer_that_has_left_does_not_count(make):
    stage = make(**JOB).until_step(1)
    postpone(stage, 5, 6)
    stage.do(6, "registry.leave")
    postpone(stage, 5, 0, 1)
    assert not stage.events("ClosingPostponed")


@play
def the_closing_step_never_comes_earlier_or_beyond_the_limit(make):
    stage = make(**JOB).until_step(1)
    stage.refuse("beyond the limit", 0, "ledger.postpone_closing", 8)
    postpone(stage, 2, 0, 1, 2)
    postpone(stage, 7, 0, 1, 2)
    postpone(stage, 6, 0, 1, 2)
    assert [fields["closing"] for fields in stage.events("ClosingPostponed")] == [7]
    assert last_step_of(stage) == 7


@play
def an_ended_job_stays_ended(make):
    stage = make(**JOB).until_step(0)
    last_step_of(stage)
    postpone(stage, 5, 0, 1, 2)
    assert not stage.events("ClosingPostponed")


@play
def a_repeated_step_needs_a_root_like_any_other(make):
    stage = make(**JOB).until_step(2).until_opening()
    postpone(stage, 4, 0, 1, 2)
    stage.reveal()
    stage.refuse("a root is needed", 0, "ledger.commit", 3, bytes(32), stage.state(3))
    stage.play_step()
    assert stage.peers("Counted", "counted") == list(range(7))


@play
def what_peers_posted_in_an_open_closing_step_is_no_gradient(make):
    stage = make(**JOB, **GRACE).until_step(3)
    stage.do(0, "ledger.commit", 3, h("block"), stage.state(3))
    postpone(stage, 6, 0, 1, 2)
    assert stage.last("ClosingPostponed") == {"step": 3, "closing": 6, "is_idle": 1}
    assert stage.last("EpochOpened")["epoch"] == 2
    stage.until_step(4)
    assert stage.peers("Locked", "makers") == stage.peers("Counted", "counted") == []
    assert not stage.job.ledger.patience_ms
    stage.refuse("made no gradient", 6, "court.accuse", Kind.GRADIENT, 3, 0)
    assert last_step_of(stage) == 6


@play
def a_validator_of_an_idle_step_attests_and_the_next_step_has_none(make):
    stage = make(**JOB | {"validators": 1, "byzantine": 1}).until_step(3)
    [validator] = stage.draws()
    postpone(stage, 5, 0, 1)
    stage.attest(validator, Finding.NOT_GUILTY)
    assert not stage.until_step(4).draws()
    assert last_step_of(stage) == 5
