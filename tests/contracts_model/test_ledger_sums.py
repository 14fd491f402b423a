"""The phase SUM of the ledger, among six owners with b = 1: four endorsements are a quorum."""

import pytest

from contracts_model import Finding, Phase
from contracts_model.court import Kind
from contracts_model.ledger import OBJECTION
from tests.support.contract_stage import Stage, h

HEADER = h("header")


def in_sum(**terms):
    stage = Stage(sum_s=50, **terms).until_step(0)
    stage.commit(*stage.awaited)
    assert stage.phase == Phase.SUM
    return stage


def endorse(stage, *headers):
    for owner, header in enumerate(headers):
        assert stage.phase == Phase.SUM
        stage.do(owner, "ledger.endorse", stage.current, header)


@pytest.mark.parametrize(
    ("votes", "result"),
    [
        ([HEADER] * 4, HEADER),
        ([HEADER, h("other"), OBJECTION, HEADER, HEADER, HEADER], HEADER),
        ([OBJECTION] * 3, OBJECTION),
        ([HEADER, h("other")] * 3, OBJECTION),
    ],
)
def test_sum_ends_with_the_vote_that_makes_a_quorum_or_rules_it_out(votes, result):
    stage = in_sum()
    endorse(stage, *votes)
    assert (stage.phase, stage.last("Summed")["header"]) == (Phase.REVEAL, result)
    assert stage.do(5, "ledger.endorse", 0, HEADER) == []


def test_an_owner_votes_once_and_a_peer_that_missed_commit_never():
    stage = Stage(sum_s=50).until_step(0)
    stage.commit(*range(5))
    stage.deadline()
    endorse(stage, HEADER)
    for peer in (0, 5):
        stage.refuse("not an owner, or it has voted", peer, "ledger.endorse", 0, HEADER)


def test_no_secret_is_revealed_and_no_stake_withdrawn_during_sum():
    stage = in_sum()
    stage.refuse("no secrets are opened now", 0, "beacon.reveal", *stage.reveal_args(0, 1))
    stage.now += 10_000
    assert not stage.call(0, "ledger.withdraw").succeeded
    assert not stage.call(0, "ledger.close_books").succeeded
    assert not stage.job.is_over(stage.now)


@pytest.mark.parametrize("pause_s", [0, 1000])
def test_a_missed_deadline_falls_back_without_pause_or_penalty(pause_s):
    stage = in_sum(pause_s=pause_s)
    assert set(stage.deadline()) <= {"Summed", "Phase", "Refunded"}
    assert (stage.phase, stage.last("Summed")["header"]) == (Phase.REVEAL, OBJECTION)


@pytest.mark.parametrize(("votes", "included"), [([HEADER] * 4, 6), ([OBJECTION] * 3, 5)])
def test_reports_of_missing_gradients_count_only_after_a_fallback(votes, included):
    stage = in_sum()
    endorse(stage, *votes)
    stage.reveal(*stage.awaited, missing=(2,))
    assert len(stage.peers("Counted", "counted")) == included


def test_an_accepted_sum_stands_when_most_secrets_come_late():
    stage = in_sum()
    endorse(stage, *[HEADER] * 4)
    stage.deadline()
    stage.reveal(*stage.awaited)
    assert len(stage.peers("Counted", "counted")) == 6


def test_an_owner_that_is_banned_during_sum_still_votes():
    stage = in_sum(epoch_outputs=8)
    endorse(stage, *[HEADER] * 4)
    stage.reveal(*stage.awaited)
    stage.commit(*stage.awaited)
    stage.do(1, "court.accuse", Kind.GRADIENT, 0, 0)
    stage.vote(1, Finding.GUILTY, 1, 2, 3, 4)
    assert stage.last("Banned")["peer"] == 0
    endorse(stage, *[HEADER] * 4)
    assert stage.last("Summed") == {"step": 1, "header": HEADER}


def test_sum_needs_enough_contributors_for_an_update():
    stage = Stage(sum_s=50).until_step(0)
    stage.commit(0, 1)
    stage.deadline()
    assert stage.phase == Phase.REVEAL
    assert not stage.events("SumOpened")
