"""Plays in court: accusations, hearings, verdicts."""

from __future__ import annotations

from collections import Counter

import pytest

from contracts_model import Finding, Phase
from contracts_model.court import DOUBTED, HEARINGS, Kind
from contracts_model.storage import members
from tests.support.contract_stage import DEPOSIT, PHASE_S, Stage

GUILTY, NOT_GUILTY, NEITHER, NOT_SHOWN = Finding
GRADIENT, CANARY = Kind


def accused(n: int = 7, **changed) -> tuple[Stage, int, int]:
    """A validator has found its suspect's gradient wrong: case 1."""
    stage = Stage(n, steps=9, **changed).until_step(1)
    [(validator, suspect, _)] = stage.draws().values()
    stage.attest(validator, GUILTY)
    return stage, validator, suspect


def judges(stage: Stage, case: int = 1) -> list[int]:
    return list(members(stage.job.court.judges[case].mask()))


def closed(stage: Stage) -> int | None:
    found = stage.events("Closed")
    return found[-1]["finding"] if found else None


def let_time_run_out(stage: Stage, case: int = 1) -> None:
    """End both hearings."""
    stage.until_step(stage.job.court.cases[case].step + 2)
    for _ in range(HEARINGS):
        stage.now = max(stage.now, stage.job.court.cases[case].deadline_s + 1)
        stage.do(0, "court.close", case)


# ---- verdicts


def test_more_than_half_of_all_who_had_a_seat_convict_and_the_validator_gets_its_share():
    stage, validator, suspect = accused()
    assert judges(stage) == list(range(7))  # the parties too
    before = stage.balance(validator)
    for count, judge in enumerate([p for p in range(7) if p != suspect][:4], 1):
        stage.do(judge, "court.vote", 1, GUILTY)
        assert (closed(stage) == GUILTY) == (count == 4)
    assert stage.standing(suspect) == "banned"
    assert stage.deposit(suspect) == 0
    assert stage.balance(validator) - before == DEPOSIT // 2
    assert stage.last("Banned") == {
        "peer": suspect,
        "reason": "wrong gradient",
        "slashed": DEPOSIT,
        "reporter": validator,
    }


def test_a_false_accusation_costs_the_accuser_its_deposit():
    stage, validator, suspect = accused()
    stage.vote(1, NOT_GUILTY)
    assert (stage.standing(validator), stage.deposit(validator)) == ("banned", 0)
    assert (stage.standing(suspect), stage.deposit(suspect)) == ("seated", DEPOSIT)


def test_neither_side_pays_if_nobody_is_to_blame():
    stage, validator, suspect = accused()
    stage.vote(1, NEITHER)
    assert closed(stage) == NEITHER
    assert [stage.deposit(peer) for peer in (validator, suspect)] == [DEPOSIT] * 2


def test_any_member_accuses_with_its_deposit_behind_it_one_case_at_a_time():
    stage = Stage(7, steps=9).until_step(2)
    stage.refuse("no such suspect", 0, "court.accuse", GRADIENT, 1, 0)
    stage.refuse("no such suspect", 0, "court.accuse", GRADIENT, 1, 7)
    stage.refuse("unknown kind", 0, "court.accuse", 3, 1, 1)
    stage.refuse("not a recent step", 0, "court.accuse", GRADIENT, 2, 1)
    [validator] = {draw["validator"] for draw in stage.events("Attested")}
    accuser, suspect, other, third, *_ = (peer for peer in range(7) if peer != validator)
    stage.refuse("made no gradient", accuser, "court.accuse", GRADIENT, 1, validator)
    stage.do(accuser, "court.accuse", GRADIENT, 1, suspect)
    stage.refuse("last case is open", accuser, "court.accuse", GRADIENT, 1, other)
    stage.refuse("there is such a case", other, "court.accuse", GRADIENT, 1, suspect)
    stage.do(other, "court.accuse", CANARY, 1, validator)
    stage.vote(1, GUILTY)
    stage.do(accuser, "court.accuse", GRADIENT, 1, third)


def test_nobody_has_to_answer_many_accusers_at_once():
    """A peer faces one ordinary challenge at a time, as each makes it disclose gigabytes to all voters.

    With many at once, it would miss the deadline, and its challengers would leave with their stakes.
    """
    stage = Stage(9, steps=9, window=6).until_step(3)
    [(validator, suspect, checked)] = stage.draws().values()
    first, second, *_ = (peer for peer in range(9) if peer not in (validator, suspect))
    stage.do(first, "court.accuse", GRADIENT, 0, suspect)
    stage.refuse("in another case", second, "court.accuse", GRADIENT, checked, suspect)
    stage.do(second, "court.accuse", CANARY, 1, suspect)  # that shields nobody from who can convict it
    stage.attest(validator, GUILTY)
    assert [case["accuser"] for case in stage.events("Accused")] == [first, second, validator]


def test_nobody_judges_who_is_banned():
    """Otherwise, Byzantine peers could make all others recompute every invalid gradient of a banned colluder, for
    free.
    """
    stage = Stage(7, steps=9).until_step(2)
    [(validator, suspect, _)] = stage.draws().values()
    accuser = next(peer for peer in range(7) if peer not in (validator, suspect))
    stage.do(accuser, "court.accuse", GRADIENT, 1, suspect)
    stage.vote(1, GUILTY)
    assert stage.do(accuser, "court.accuse", GRADIENT, 0, suspect) == []
    stage.attest(validator, GUILTY)
    assert len(stage.events("Accused")) == 1
    assert stage.job.court.is_free(accuser)
    stage.do(accuser, "court.accuse", GRADIENT, 1, next(p for p in range(7) if p not in (accuser, suspect)))


def test_a_drawn_validator_is_always_heard():
    stage = Stage(7, steps=9).until_step(1)
    [(validator, suspect, _)] = stage.draws().values()
    other = next(peer for peer in range(7) if peer not in (validator, suspect))
    stage.do(validator, "court.accuse", GRADIENT, 0, other)
    stage.attest(validator, GUILTY)
    assert [case["suspect"] for case in stage.events("Accused")] == [other, suspect]


def test_a_step_can_be_disputed_for_a_window():
    stage = Stage(7, steps=9, window=3).until_step(4)
    stage.refuse("not a recent step", 0, "court.accuse", GRADIENT, 0, 1)
    stage.do(0, "court.accuse", GRADIENT, 1, 1)


def test_after_the_end_cases_are_opened_for_a_while_and_judged_to_their_end():
    stage = Stage(7).until_done()
    stage.now = stage.job.ledger.clock.deadline_s
    stage.do(0, "court.accuse", GRADIENT, 2, 1)
    stage.now += 1
    stage.refuse("the job has ended", 2, "court.accuse", GRADIENT, 2, 3)
    for party in (0, 1):
        stage.refuse("a case of the sender is open", party, "ledger.withdraw")
    stage.do(2, "ledger.withdraw")
    stage.vote(1, GUILTY)
    stage.do(0, "ledger.withdraw")
    stage.refuse("banned", 1, "ledger.withdraw")


def test_nobody_waits_for_a_banned_peer():
    stage = Stage(9, steps=9).until_step(2)
    stage.deal_ahead()
    validator, other = next(iter(stage.draws())), next(p for p in range(9) if p not in stage.draws())
    stage.commit(*(peer for peer in stage.awaited if peer != validator))
    stage.do(other, "court.accuse", CANARY, 1, validator)
    stage.vote(1, GUILTY)  # the last one that this step waits for
    assert stage.awaited == []
    assert stage.last("Phase")["deadline"] == stage.now
    stage.deadline()
    assert validator not in stage.awaited
    assert stage.draws() != {}
    suspect = next(p for p in stage.awaited if p != other)
    stage.do(other, "court.accuse", CANARY, 1, suspect)
    stage.vote(2, GUILTY)  # banned after the lock: it was to work in the next step
    stage.reveal()
    assert suspect in stage.peers("StepOpened", "at_work")
    assert suspect not in stage.awaited


def test_who_is_banned_after_it_has_acted_opens_nothing():
    stage = Stage(9, steps=9).until_step(1)
    stage.deal_ahead()
    suspect, accuser = (peer for peer in range(2, 4))
    stage.commit(suspect)
    stage.do(accuser, "court.accuse", CANARY, 0, suspect)
    stage.vote(1, GUILTY)
    stage.until_opening()
    assert suspect not in stage.peers("Locked", "dealers") + stage.peers("Locked", "contributors")


# ---- hearings


def hidden(finding: Finding = NOT_SHOWN) -> tuple[Stage, int, int]:
    """A suspect has shown nothing until the time was over: case 1 waits for it."""
    stage = Stage(7, steps=9, shows=True, probation_steps=1, epoch_outputs=10).until_step(1)
    [(validator, suspect, _)] = stage.draws().values()
    stage.attest(validator, finding)
    stage.vote(1, NOT_SHOWN, *[peer for peer in range(7) if peer != suspect][:4])
    let_time_run_out(stage)
    assert stage.last("Adjourned") == {"case": 1}
    return stage, validator, suspect


def test_who_shows_nothing_loses_its_seat_and_its_deposit_waits_for_what_it_hides():
    """Nobody can tell whether it hides something or is offline; who hides gets nothing back."""
    stage, validator, suspect = hidden(GUILTY)
    assert (stage.standing(suspect), stage.deposit(suspect)) == ("out", DEPOSIT)
    assert stage.job.court.is_free(validator)
    stage.refuse("a case of the sender is open", suspect, "registry.rejoin")
    stage.refuse("no hearing is overdue", suspect, "court.close", 1)
    stage.until_done()
    stage.now = stage.job.ledger.clock.deadline_s + 1
    stage.refuse("a case of the sender is open", suspect, "ledger.withdraw")
    stage.vote(1, GUILTY)
    assert stage.standing(suspect) == "banned"


def test_who_was_offline_gets_its_deposit_when_it_has_shown_its_gradient():
    stage, _, suspect = hidden()
    stage.vote(1, NOT_GUILTY)
    assert closed(stage) == NOT_GUILTY
    stage.do(suspect, "registry.rejoin")
    assert stage.deposit(suspect) == DEPOSIT


def test_who_is_cleared_at_last_gets_its_deposit_though_judges_differ_about_its_accuser():
    """In tolerant arithmetic, some voters find that a drawn validator could have been right. That split must not
    freeze the challenged peer's stake for ever.
    """
    stage, validator, suspect = hidden(GUILTY)
    stage.vote(1, NOT_GUILTY, 0, 1)
    stage.vote(1, NEITHER, 3)
    assert closed(stage) is None
    stage.vote(1, NEITHER, 4)
    assert closed(stage) == 0
    assert stage.standing(validator) == "seated"
    stage.do(suspect, "registry.rejoin")


def test_who_accuses_a_peer_that_needs_long_to_show_its_gradient_loses_its_deposit():
    """Otherwise, a Byzantine peer could get such peers ejected, one after the other."""
    stage, validator, suspect = hidden(GUILTY)
    stage.vote(1, NOT_GUILTY)
    assert (stage.standing(validator), stage.deposit(validator)) == ("banned", 0)
    stage.do(suspect, "registry.rejoin")


def test_nobody_is_convicted_for_what_judges_were_not_shown():
    """Otherwise, Byzantine peers could convict an honest one by challenging it while it is offline, or by keeping
    its evidence from some voters.
    """
    stage, _, suspect = accused(shows=True)
    stage.vote(1, NOT_SHOWN, *[peer for peer in range(7) if peer != suspect])
    stage.vote(1, GUILTY, suspect)
    assert closed(stage) is None
    let_time_run_out(stage)
    assert (stage.standing(suspect), stage.deposit(suspect)) == ("out", DEPOSIT)


def test_a_suspect_that_shows_its_gradient_in_time_keeps_its_seat():
    stage = Stage(7, steps=9, shows=True).until_step(1)
    [(validator, suspect, _)] = stage.draws().values()
    stage.attest(validator, NOT_SHOWN)
    assert stage.last("Accused")["accuser"] == -1
    assert stage.peers("Rests", "peers") == sorted([validator, suspect])
    stage.vote(1, NOT_SHOWN)
    stage.vote(1, NOT_GUILTY)
    assert closed(stage) == NOT_GUILTY
    assert [stage.deposit(peer) for peer in (validator, suspect)] == [DEPOSIT] * 2
    assert not stage.events("Unseated")


def test_a_suspect_that_has_just_left_rests_all_the_same():
    """Otherwise, it could rejoin at once, and one Byzantine peer could get honest peers suspended again and
    again.
    """
    stage = Stage(7, steps=9, shows=True).until_step(1)
    [(validator, suspect, _)] = stage.draws().values()
    stage.do(suspect, "registry.leave")
    stage.attest(validator, NOT_SHOWN)
    assert stage.peers("Rests", "peers") == sorted([validator, suspect])


def test_a_suspect_that_shows_its_gradient_to_some_judges_only_escapes_nothing():
    stage, _, suspect = accused(shows=True)
    stage.vote(1, NOT_GUILTY, 4, 5)  # its accomplices are the first
    stage.vote(1, NOT_SHOWN, 0, 1, 2)
    stage.vote(1, GUILTY, 3)
    let_time_run_out(stage)
    assert stage.standing(suspect) == "out"
    assert not stage.job.court.is_free(suspect)
    stage.vote(1, GUILTY, 0, 1, 2)
    assert stage.standing(suspect) == "banned"


def test_a_case_waits_for_silent_judges_if_an_honest_one_has_found_its_suspect_guilty():
    """Attack: keep suspended voters waiting for the weights, and send invalid gradients meanwhile. Without the
    defence, the disputes would end without a verdict.
    """
    stage, validator, suspect = accused()
    stage.vote(1, GUILTY, *range(stage.terms.byzantine + 1))
    let_time_run_out(stage)
    assert stage.last("Unseated") == {"peer": suspect, "reason": DOUBTED}
    stage.until_done()
    stage.now = stage.job.ledger.clock.deadline_s + 1
    stage.refuse("a case of the sender is open", suspect, "ledger.withdraw")
    stage.do(validator, "ledger.withdraw")
    stage.vote(1, GUILTY)
    assert stage.standing(suspect) == "banned"


@pytest.mark.parametrize(
    "n, banned, votes, waits",
    [
        pytest.param(10, 0, {GUILTY: 3, NOT_GUILTY: 4}, True, id="the silent ones would convict"),
        pytest.param(10, 0, {GUILTY: 3, NOT_GUILTY: 5}, False, id="they would only make a half"),
        pytest.param(10, 0, {GUILTY: 2, NOT_SHOWN: 1}, False, id="an honest judge was only shown nothing"),
        pytest.param(11, 1, {GUILTY: 2}, True, id="one liar fewer is left"),
        pytest.param(11, 1, {GUILTY: 3, NOT_GUILTY: 5}, False, id="a banned judge will never vote"),
    ],
)
def test_a_case_waits_only_for_judges_that_can_still_convict(n, banned, votes, waits):
    """Two peers may lie. One of them may be banned while the case is open."""
    stage, validator, suspect = accused(n, byzantine=2, shows=True)
    *voters, liar = (peer for peer in range(n) if peer not in (validator, suspect))
    if banned:
        stage.do(liar, "court.accuse", CANARY, 0, validator)
        stage.vote(2, NOT_GUILTY)
        assert stage.standing(liar) == "banned"
    for judge, finding in zip([validator, *voters], Counter(votes).elements(), strict=False):
        stage.vote(1, finding, judge)
    let_time_run_out(stage)
    assert (stage.standing(suspect), bool(stage.job.court.cases[1])) == ("out" if waits else "seated", waits)


def test_a_case_that_waits_ends_with_a_tie():
    """Once all voters have voted, a tie must close the dispute, or the challenged peer's stake
    would stay frozen.
    """
    stage, _, suspect = accused(8)
    stage.vote(1, GUILTY, 0, 1, 2)
    let_time_run_out(stage)
    stage.vote(1, NOT_GUILTY, 3, 4, 5, 6)
    assert closed(stage) is None  # the last judge can still find the accusation false
    stage.vote(1, GUILTY, 7)
    assert closed(stage) == 0
    stage.until_done()
    stage.now = stage.job.ledger.clock.deadline_s + 1
    stage.do(suspect, "ledger.withdraw")


@pytest.mark.parametrize("guilty, others", [((0,), ()), ((0, 1, 2), ((NEITHER, 3, 4), (NOT_GUILTY, 5, 6)))])
def test_a_case_without_a_majority_ends_undecided(guilty, others):
    """Only liars may have found the suspect guilty; or all judges have voted, and their devices differ."""
    stage, validator, suspect = accused()
    stage.refuse("no hearing is overdue", 0, "court.close", 1)
    stage.vote(1, GUILTY, *guilty)
    for finding, *judges in others:
        stage.vote(1, finding, *judges)
    let_time_run_out(stage)
    assert closed(stage) == 0
    assert [stage.deposit(peer) for peer in (validator, suspect)] == [DEPOSIT] * 2
    stage.refuse("no open case", 3, "court.vote", 1, GUILTY)


def test_a_case_does_not_end_before_judges_have_had_time_to_know_whether_the_error_was_planted():
    stage, *_ = accused()
    stage.now = stage.job.court.cases[1].deadline_s + 1
    stage.refuse("judges cannot know yet", 0, "court.close", 1)
    stage.until_step(2)
    stage.do(0, "court.close", 1)
    stage.now += PHASE_S
    stage.refuse("no hearing is overdue", 0, "court.close", 1)
    stage.vote(1, GUILTY)
    assert closed(stage) == GUILTY


def test_a_judge_votes_once_and_once_more_if_it_was_shown_nothing():
    stage, *_ = accused(shows=True)
    stage.refuse("no such finding", 1, "court.vote", 1, 5)
    stage.refuse("no open case", 1, "court.vote", 2, GUILTY)
    stage.vote(1, NOT_SHOWN, 0)
    stage.refuse("it has voted", 0, "court.vote", 1, NOT_SHOWN)
    stage.vote(1, GUILTY, 0)
    for finding in Finding:
        stage.refuse("it has voted", 0, "court.vote", 1, finding)


@pytest.mark.parametrize("step", [2, 4], ids=["in a step", "in the closing step"])
@pytest.mark.parametrize("finding", [GUILTY, NOT_GUILTY])
def test_what_a_silent_validator_had_to_check_all_judges_check(step, finding):
    """Who asks for that has accused nobody, and pays for nothing."""
    stage = Stage(9, base_fee_wei=1, steps=4, validators=2, byzantine=2).until_step(step)
    (silent, suspect, checked), (_, other, _) = stage.draws().values()
    asker = min(set(range(9)) - {suspect})
    stage.refuse("no check is missing", asker, "court.check", checked, suspect)
    stage.deal_ahead()
    stage.commit(*(peer for peer in stage.awaited if peer != silent))
    stage.deadline()
    assert (stage.last("Unchecked")["step"], stage.peers("Unchecked", "suspects")) == (checked, [suspect])
    stage.refuse("no check is missing", asker, "court.check", checked, other)
    stage.refuse("no check is missing", asker, "court.check", checked - 1, suspect)
    stage.do(asker, "court.check", checked, suspect)
    where, gas, refund = stage.refunds[-1]
    assert (where, gas / 2 < refund <= gas) == ("court.check", True)
    stage.refuse("there is such a case", asker, "court.check", checked, suspect)
    stage.vote(1, finding)
    assert [ban["peer"] for ban in stage.events("Banned")] == [suspect] * (finding == GUILTY)


def test_who_was_fined_has_too_little_at_stake_to_accuse():
    stage = Stage(7, steps=6).until_step(0).until_opening()
    stage.reveal(*range(6))
    stage.deadline()
    stage.recover(6)
    stage.refuse("deposit is not whole", 6, "court.accuse", GRADIENT, 0, 1)


def test_a_job_is_not_over_while_a_case_is_being_heard():
    """Hearings end by a call, which can come long after their time."""
    stage = Stage().until_step(1)
    stage.do(1, "court.accuse", 1, 0, 0)
    while stage.phase < Phase.DONE:
        stage.deadline()
    assert not stage.job.is_over(stage.now + 10**9)
    stage.vote(1, Finding.GUILTY)
    assert stage.job.is_over(stage.now + 10**9)
