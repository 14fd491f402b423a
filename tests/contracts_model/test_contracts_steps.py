"""Plays of honest and tardy peers: phases, deadlines, which gradients count, rest, seats."""

from __future__ import annotations

import pytest

from contracts_model import Finding, Phase, Withheld
from contracts_model.court import Kind
from contracts_model.draw import draw_validators
from contracts_model.storage import members
from simdfl.crypto.signatures import Keypair
from tests.support.contract_stage import DEPOSIT, PHASE_S, POT, REWARD, Stage, h

STRANGER = Keypair.from_seed(h("stranger")).address
OTHER_BEACONS = [Withheld.SKIP, Withheld.TRUSTED]

# ---- an honest job


@pytest.mark.parametrize(
    "changed", [{}, {"threshold_percent": 66}, *({"withheld": kind} for kind in OTHER_BEACONS)], ids=str
)
def test_an_honest_job_runs_to_its_end_and_everybody_gets_its_deposit_and_its_rewards(changed):
    stage = Stage(**changed).until_done()
    assert [e["state"] for e in stage.events("StateAgreed")] == [stage.state(step) for step in range(4)]
    assert all(e["counted"] for e in stage.events("Counted"))
    assert not stage.events("Rests")
    stage.refuse("cases may still be opened", 0, "ledger.withdraw")
    stage.now += PHASE_S + 1
    for peer in range(6):
        before = stage.balance(peer)
        stage.do(peer, "ledger.withdraw")
        assert stage.balance(peer) - before == DEPOSIT + 4 * REWARD  # three steps and the closing one
        stage.refuse("nothing to take", peer, "ledger.withdraw")
    assert stage.job.treasury.held_wei() == POT - 6 * 4 * REWARD


def test_a_phase_ends_as_soon_as_all_have_acted_and_not_before():
    stage = Stage().until_step(0)
    stage.deal_ahead()
    stage.commit(0, 1, 2, 3, 4)
    assert stage.phase == Phase.COMMIT
    stage.refuse("nothing is overdue", 0, "ledger.advance")
    stage.now = stage.job.ledger.clock.deadline_s
    stage.refuse("nothing is overdue", 0, "ledger.advance")
    stage.commit(5)
    assert stage.phase == Phase.REVEAL
    assert stage.now < stage.job.ledger.clock.deadline_s == stage.now + PHASE_S


def test_everybody_acts_once_in_its_step_and_as_it_was_drawn():
    stage = Stage().until_step(1)
    validator, suspect, checked = next(iter(stage.draws().values()))
    assert checked == 0
    line = (h("root"), stage.state(1))
    stage.refuse("not the present step", suspect, "ledger.commit", 0, *line)
    stage.refuse("not the present step", suspect, "ledger.commit", 2**255, *line)
    stage.refuse("a root is needed", suspect, "ledger.commit", 1, bytes(32), stage.state(1))
    stage.refuse("a validator does not contribute", validator, "ledger.commit", 1, *line)
    stage.refuse("not drawn", suspect, "ledger.attest", 1, Finding.GUILTY, stage.state(1))
    stage.refuse("no such finding", validator, "ledger.attest", 1, 0, stage.state(1))
    stage.refuse("all can be seen", validator, "ledger.attest", 1, Finding.NOT_SHOWN, stage.state(1))
    stage.refuse("not registered", STRANGER, "ledger.commit", 1, *line)
    stage.commit(suspect, validator)
    stage.refuse("acted already", suspect, "ledger.commit", 1, *line)
    stage.refuse("acted already", validator, "ledger.attest", 1, Finding.NOT_GUILTY, stage.state(1))


def test_more_than_half_of_those_at_work_agree_on_the_weights():
    stage = Stage().until_step(0)
    for peer, state in enumerate("bbaaaa"):
        stage.do(peer, "ledger.commit", 0, h("root", peer), h(state))
        assert len(stage.events("StateAgreed")) == (peer == 5)
    assert stage.last("StateAgreed")["state"] == h("a")


def test_the_draw_is_what_everybody_computes_from_the_output():
    stage = Stage(9, validators=2).until_step(1)
    opened, locked = stage.last("StepOpened"), stage.last("Locked")
    assert opened["randomness"] == stage.last("Output")["value"] == stage.job.beacon.outputs[1]
    draws = draw_validators(opened["randomness"], range(9), stage.peers("Locked", "makers"), 0, 2)
    assert {draw.validator: draw for draw in draws} == stage.draws()
    assert locked["at_work"] == opened["at_work"]


def test_an_epoch_waits_until_its_dealings_have_been_checked():
    stage = Stage(epoch_outputs=2, deal_s=1000, commit_s=10).until_step(1)
    began = stage.job.beacon.since_s
    stage.now = began + 5
    stage.commit()
    assert stage.phase == Phase.COMMIT
    assert stage.last("Phase")["deadline"] == began + 999
    stage.refuse("nothing is overdue", 0, "ledger.advance")
    stage.now = began + 1000
    stage.do(0, "ledger.advance")
    assert stage.phase == Phase.REVEAL


# ---- gradients that did not arrive


def test_a_gradient_counts_if_more_than_half_have_got_it():
    stage = Stage(7).until_step(0).until_opening()
    stage.reveal(0, 1, 2, missing=(6,))
    stage.reveal(3, missing=(5, 6))
    stage.reveal(4, 5, 6)
    assert stage.peers("Counted", "counted") == [0, 1, 2, 3, 4, 5]
    assert stage.peers("Rests", "peers") == [6]
    assert stage.last("Rests")["until"] == 2 + stage.terms.window
    assert 6 in stage.job.ledger.awaited  # the rest begins with the next lock


def test_half_of_those_at_work_are_not_enough():
    stage = Stage(8).until_step(0).until_opening()
    stage.reveal(0, 1, 2, 3, missing=(7,))
    stage.reveal()
    assert stage.peers("Counted", "counted") == list(range(7))


def test_a_gradient_that_only_liars_have_does_not_count():
    """Where few have dealt, liars can be most of those who say what they have got."""
    stage = Stage(8, byzantine=3).until_deal()
    stage.deal(0, 0, 1, 2, 3, 4)
    while stage.phase == Phase.DEAL:
        stage.deadline()
    stage.reveal()
    stage.until_opening()
    stage.reveal(0, 1, 2)
    stage.reveal(3, 4, missing=(7,))
    assert stage.peers("Counted", "counted") == list(range(7))


def test_too_few_gradients_leave_the_weights_as_they_are():
    stage = Stage(7, byzantine=2).until_step(0).until_opening()
    stage.reveal(missing=(0, 1, 2))
    assert stage.peers("Counted", "counted") == []
    assert stage.phase == Phase.COMMIT


def test_who_opens_nothing_has_got_nothing():
    stage = Stage(7).until_step(0).until_opening()
    stage.reveal(0, 1, 2, missing=(6,))
    stage.reveal(3, 4, 5)
    stage.deadline()
    stage.recover(6)
    assert stage.peers("Counted", "counted") == [0, 1, 2, 3, 4, 5]  # three of seven are no majority


def test_no_gradient_counts_if_only_half_say_what_they_have_got():
    stage = Stage(8).until_step(0).until_opening()
    stage.reveal(0, 1, 2, 3)
    stage.deadline()
    for silent in (4, 5, 6, 7):
        stage.recover(silent)
    assert stage.peers("Counted", "counted") == []


# ---- deadlines, rest and seats


def test_who_misses_a_deadline_rests_and_keeps_seat_and_deposit():
    stage = Stage(7, steps=12, window=3).until_step(0)
    stage.deal_ahead()
    stage.commit(0, 1, 2, 3, 4, 5)
    stage.deadline()
    assert (stage.standing(6), stage.deposit(6)) == ("resting", DEPOSIT)
    assert 6 not in stage.awaited  # it has nothing to open
    stage.reveal()
    for step in (1, 2, 3):
        assert stage.current == step
        assert 6 not in stage.awaited
        stage.play_step()
    assert 6 in stage.awaited
    assert stage.standing(6) == "seated"


def test_a_deadline_missed_again_in_the_first_step_back_costs_the_seat():
    stage = Stage(7, steps=12, window=2).until_step(0)
    for expected in ("resting", "out"):
        stage.deal_ahead()
        stage.commit(*(peer for peer in stage.awaited if peer != 6))
        stage.deadline()
        assert (stage.standing(6), stage.deposit(6)) == (expected, DEPOSIT)
        stage.reveal()
        while stage.standing(6) == "resting" and 6 not in stage.awaited:
            stage.play_step()
    assert stage.last("Unseated") == {"peer": 6, "reason": "no commitment"}


def test_a_later_miss_is_a_first_one_again():
    stage = Stage(7, steps=12, window=2).until_step(0)
    for _ in range(2):
        stage.deal_ahead()
        stage.commit(*(peer for peer in stage.awaited if peer != 6))
        stage.deadline()
        assert stage.standing(6) == "resting"
        stage.reveal()
        while 6 not in stage.awaited:
            stage.play_step()
        stage.play_step()


def test_seats_are_safe_while_more_than_b_miss_a_deadline_together():
    """More than b cannot all be liars: somebody held back their calls."""
    stage = Stage(9, steps=12, window=2).until_step(0)
    for _ in range(2):
        stage.deal_ahead()
        stage.commit(*(peer for peer in stage.awaited if peer < 7))
        stage.deadline()
        assert {stage.standing(peer) for peer in (7, 8)} == {"resting"}
        stage.reveal()
        while 7 not in stage.awaited:
            stage.play_step()


def test_all_come_back_from_their_rest_if_too_few_are_at_work():
    stage = Stage(5, steps=6).until_step(0)
    stage.deal_ahead()
    stage.commit(0, 1, 2)
    stage.deadline()
    stage.reveal()
    assert stage.awaited == [0, 1, 2, 3, 4]


def test_a_job_ends_when_liars_could_be_half_of_the_contributors():
    stage = Stage(5, steps=6).until_step(0)
    for peer in (3, 4):
        stage.do(peer, "registry.leave")
    stage.commit()
    assert stage.phase == Phase.ABORTED
    assert b"half of the contributors" in stage.last("Aborted")["reason"]


def test_who_is_much_later_than_the_others_rests():
    """Attack: be late in turns, together with colluding peers. If only repeated lateness led to suspension, every
    step would take as long as the deadline allows.
    """
    stage = Stage(7, steps=12, window=4).until_step(0)
    began = stage.job.ledger.clock.began_s
    stage.now = began + 5
    stage.commit(*(peer for peer in stage.awaited if peer != 6))
    stage.now = began + PHASE_S // 2 + 1
    stage.commit(6)
    assert stage.standing(6) == "resting"
    stage.reveal()
    assert 6 not in stage.awaited


@pytest.mark.parametrize("shows", [True, False])
def test_a_suspect_that_can_make_its_validator_late_rests_with_it(shows):
    """Attack: disclose the evidence at the last moment, and fill two blocks. Without the defence, the validator
    would be suspended, and the attacker would not.
    """
    stage = Stage(9, byzantine=1, steps=12, shows=shows).until_step(1)
    [(validator, suspect, _)] = stage.draws().values()
    stage.deal_ahead()
    stage.commit(*(peer for peer in stage.awaited if peer != validator))
    stage.now = stage.job.ledger.clock.began_s + PHASE_S // 2 + 1
    stage.attest(validator, Finding.NOT_GUILTY)
    assert stage.peers("Rests", "peers") == sorted([validator, *[suspect] * shows])


def test_no_validator_is_late_that_had_to_wait_for_a_peer_on_probation():
    """That one cannot rest, and could do the same in every step."""
    stage = Stage(9, byzantine=1, latecomers=(8,), probation_steps=99, steps=40, shows=True).until_step(0)
    stage.register(8)
    while not (waiting := [draw.validator for draw in stage.draws().values() if draw.suspect == 8]):
        stage.do(8, "ledger.probe", stage.current, h("probe"))
        stage.play_step()
    stage.commit(*(peer for peer in stage.awaited if peer not in waiting))
    stage.now = stage.job.ledger.clock.began_s + PHASE_S // 2 + 1
    stage.attest(*waiting)
    assert not stage.events("Rests")


def test_a_liar_that_rests_makes_no_second_peer_rest():
    """A suspended peer's last gradient can still be drawn. Withholding its evidence must not get that validator
    suspended too.
    """
    stage = Stage(9, byzantine=1, steps=12, shows=True).until_step(0).until_opening()
    twin = stage.copy()
    twin.reveal()
    [(validator, suspect, _)] = twin.draws().values()
    stage.reveal(missing=(suspect,))
    stage.attest(validator, Finding.NOT_SHOWN)
    assert (stage.standing(suspect), stage.standing(validator)) == ("resting", "seated")
    assert stage.last("Accused")["suspect"] == suspect


@pytest.mark.parametrize("pace_s, took_s", [(5, PHASE_S // 2), (20, 60)])
def test_who_is_slow_like_the_others_or_in_the_first_half_is_not_late(pace_s, took_s):
    stage = Stage(7, steps=12).until_step(0)
    for _ in range(4):
        stage.deal_ahead()
        began = stage.job.ledger.clock.began_s
        stage.now = began + pace_s
        stage.commit(*(peer for peer in stage.awaited if peer != 6))
        stage.now = began + took_s
        stage.commit(6)
        if stage.phase == Phase.COMMIT:
            stage.deadline()
        stage.reveal()
    assert not stage.events("Rests")


def test_who_is_as_slow_as_the_others_is_not_late_though_a_ban_takes_the_place_of_an_act():
    """Attack: three Byzantine peers each get banned just when the transaction that sets the pace is due. No
    honest peer may be suspended for that.
    """
    stage = Stage(12, steps=12, byzantine=3, window=6).until_step(1)
    for liar in (9, 10, 11):
        while not stage.job.ledger.made_gradient(stage.current - 1, liar):
            stage.play_step()
        stage.deal_ahead()
        stage.do(0, "court.accuse", Kind.GRADIENT, stage.current - 1, liar)
        case = stage.job.court.n_cases
        judges = [peer for peer in members(stage.job.court.judges[case].mask()) if peer < 9]
        clock = stage.job.ledger.clock
        stage.vote(case, Finding.GUILTY, *judges[: (clock.workers) // 2])
        stage.now = clock.began_s + 60
        honest = [peer for peer in stage.awaited if peer < 9]
        stage.commit(*honest[: 2 * clock.liars])
        stage.vote(case, Finding.GUILTY, *judges[clock.workers // 2 :])
        assert stage.standing(liar) == "banned"
        stage.commit()
        if stage.phase == Phase.COMMIT:
            stage.deadline()
        stage.reveal()
    assert not stage.events("Rests")


def test_a_secret_is_in_time_until_its_deadline():
    """If it counted as late any earlier, attackers would have to fill fewer blocks to get honest
    peers suspended.
    """
    stage = Stage(7, steps=12).until_step(0)
    stage.until_opening()
    stage.reveal(*(peer for peer in stage.awaited if peer != 6))
    stage.now = stage.job.ledger.clock.deadline_s
    stage.reveal(6)
    assert stage.phase == Phase.COMMIT
    assert not stage.events("Rests")


# ---- validators that do not look


def test_a_validator_says_right_or_wrong():
    """With anything between them, who has not looked would be paid, and no planted error could convict it."""
    stage = Stage(8, steps=6, canary_permille=100).until_step(1)
    [validator] = stage.draws()
    stage.refuse("no such finding", validator, "ledger.attest", 1, Finding.NEITHER, stage.state(1))


def test_a_validator_that_keeps_silent_rests():
    """It gains no more by that than by a false finding."""
    stage = Stage(8, steps=6).until_step(1)
    [validator] = stage.draws()
    stage.deal_ahead()
    stage.commit(*(peer for peer in stage.awaited if peer != validator))
    stage.deadline()
    assert stage.standing(validator) == "resting"
    stage.reveal()
    assert [draw.step for draw in stage.draws().values()] == [1]
    assert validator not in stage.draws()


# ---- before the first step


def test_registration_is_by_invitation_with_the_exact_deposit_and_a_proof():
    stage = Stage()
    public, proof = stage.registration(0)
    for value in (0, DEPOSIT - 1, DEPOSIT + 1):
        stage.refuse("deposit must be exact", 0, "registry.register", public, proof, value=value)
    stage.refuse("no proof of possession", 1, "registry.register", public, proof, value=DEPOSIT)
    stage.refuse("no proof of possession", 0, "registry.register", public, proof[:-1], value=DEPOSIT)
    stage.refuse("not invited", STRANGER, "registry.register", public, proof)
    stage.register(0)
    stage.refuse("already registered", 0, "registry.register", *stage.registration(1), value=DEPOSIT)
    stage.refuse("no proof of possession", 1, "registry.register", public, proof, value=DEPOSIT)


def test_the_job_begins_without_founders_that_stay_away():
    stage = Stage(7).fund()
    stage.register(0, 1, 2, 3, 4)
    stage.deadline()
    assert stage.phase == Phase.DEAL
    stage.deal_ahead()
    stage.deadline()
    assert stage.awaited == [0, 1, 2, 3, 4]


def test_no_job_begins_that_cannot_pay():
    stage = Stage()
    stage.do(stage.terms.owner, "treasury.fund", value=stage.terms.promised_wei - 1)
    stage.register()
    stage.deadline()
    assert stage.phase == Phase.ABORTED
    stage.now += PHASE_S + 1
    stage.do(0, "ledger.withdraw")
    assert stage.balance(0) == 10 * DEPOSIT


def test_no_job_ends_because_its_owner_pays_after_the_last_founder():
    """A liar that made the first block could leave the owner's call out of it."""
    stage = Stage()
    stage.register()
    stage.fund().deadline()
    assert stage.phase == Phase.DEAL


@pytest.mark.parametrize(
    "changed",
    [
        {"run": b"short"},
        {"byzantine": 3},
        {"byzantine": -1},
        {"latecomers": (6,)},
        {"latecomers": (0, 1, 2)},
        {"members": (STRANGER,) * 6},
        {"steps": 0},
        {"epoch_outputs": 1},
        {"reporter_percent": 51},
        {"window": 1},
        {"validators": -1},
        {"deposit_wei": -1},
        {"vote_s": 0},
        {"contribution_percent": 1001},
        {"contribution_every": 4},
        {"proves_dealings": True, "withheld": Withheld.SKIP},
        {"proves_dealings": True, "threshold_percent": 66},
    ],
    ids=str,
)
def test_terms_that_cannot_work_are_refused(changed):
    with pytest.raises(ValueError):
        Stage(**changed)


def test_a_lock_costs_the_same_whatever_peers_have_missed_before():
    """Otherwise, in a job of thousands of peers, Byzantine peers could report enough gradients as missing to make
    every lock run out of gas.
    """
    spent = []
    for missing in ((), range(9)):
        stage = Stage(9, steps=6, epoch_outputs=8).until_step(0).until_opening()
        stage.reveal(8, missing=tuple(missing))
        stage.reveal()
        last = next(peer for peer in stage.awaited if peer not in stage.draws())
        stage.commit(*(peer for peer in stage.awaited if peer != last))
        spent.append(stage.call(last, "ledger.commit", 1, stage.root(1, last), stage.state(1)).gas_used)
    assert spent[1] == pytest.approx(spent[0], abs=5_000)


def test_most_of_those_whom_an_anchor_names_are_honest():
    """Otherwise, Byzantine peers could get honest ones ejected between a lock and its anchor, and sign the next
    anchor alone.
    """
    stage = Stage(9, byzantine=3, steps=6).until_step(0).until_opening()
    stage.reveal(*range(6))
    stage.deadline()
    for offline in (6, 7, 8):
        stage.recover(offline)
    assert (stage.current, stage.job.registry.seated.mask()) == (1, 0b111111)
    assert stage.job.ledger.deciders() == 0b111111111
    stage.do(0, "court.accuse", 1, 0, 1)
    stage.vote(1, Finding.GUILTY)
    assert stage.job.ledger.deciders() == 0b111111101


def test_a_validator_that_acts_last_ends_the_phase():
    stage = Stage(7, steps=6, epoch_outputs=8).until_step(1)
    [validator] = stage.draws()
    stage.commit(*(peer for peer in stage.awaited if peer != validator))
    stage.attest(validator)
    assert stage.phase == Phase.REVEAL


def test_nobody_waits_for_who_is_banned_while_secrets_open():
    stage = Stage(7, steps=6, epoch_outputs=8).until_step(1).until_opening()
    stage.do(1, "court.accuse", 1, 0, 0)
    stage.vote(1, Finding.GUILTY)
    stage.reveal()
    assert stage.awaited == list(range(1, 7))


def test_nobody_rests_for_a_missing_gradient_if_few_have_said_what_they_got():
    """Those few may be liars."""
    stage = Stage(9, byzantine=2, steps=6, epoch_outputs=8).until_step(0).until_opening()
    stage.reveal(7, 8, missing=(0,))
    stage.deadline()
    stage.reveal()
    assert (stage.peers("Counted", "counted"), stage.events("Rests")) == ([], [])


def test_strangers_end_no_phase():
    stage = Stage(7).until_step(0)
    stage.now += PHASE_S + 1
    stage.refuse("not registered", stage.terms.owner, "ledger.advance")


def test_who_ends_a_phase_gets_gas_back():
    stage = Stage(7, base_fee_wei=1, epoch_outputs=8).until_step(0)
    del stage.refunds[:]
    stage.play_step()
    assert [where for where, *_ in stage.refunds] == ["ledger.commit", "beacon.reveal"]


def test_one_can_accuse_while_a_deadline_is_overdue():
    stage = Stage(7, steps=6).until_step(1)
    stage.now += PHASE_S + 1
    assert "Accused" in stage.do(1, "court.accuse", 1, 0, 0)


def test_who_was_late_cannot_commit_after_the_lock():
    """It could have seen all other gradients by then."""
    stage = Stage().until_step(0)
    stage.deal_ahead()
    late, *others = [peer for peer in stage.awaited if peer not in stage.draws()]
    stage.commit(*others)
    while stage.phase == Phase.COMMIT:
        stage.deadline(others[0])
    stage.refuse("not in the commit phase", late, "ledger.commit", 0, stage.root(0, late), stage.state(0))
