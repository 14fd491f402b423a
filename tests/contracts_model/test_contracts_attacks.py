"""Attacks on the contracts, as plays: each fails, and each would succeed without the rule that it meets."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from contracts_model import Finding, Phase, registry
from contracts_model.beacon import Beacon
from contracts_model.court import Court, Kind
from contracts_model.ledger import StepLedger, Work
from contracts_model.registry import Registry
from contracts_model.rewards import Rewards, payout_digest
from contracts_model.runtime import require
from contracts_model.storage import members
from contracts_model.treasury import Treasury
from tests.support.contract_stage import DEPOSIT, PHASE_S, Stage, h

Attack = Callable[[], None]
ATTACKS: dict[str, tuple[Attack, Callable[[pytest.MonkeyPatch], None] | None]] = {}


def attack(without: Callable[[pytest.MonkeyPatch], None] | None = None) -> Callable[[Attack], Attack]:
    """Register a play that asserts that its attack fails, and how to switch off the rule that it meets."""

    def register(play: Attack) -> Attack:
        ATTACKS[play.__name__] = play, without
        return play

    return register


def allow(module: str, *refused: str) -> Callable[[pytest.MonkeyPatch], None]:
    """Return how to let a contract take the calls that it refuses for these reasons."""

    def changed(condition: object, reason: str) -> None:
        require(condition or reason in refused, reason)

    return lambda patch: patch.setattr(f"contracts_model.{module}.require", changed)


# ---- sealed before opened


def draw_among_the_seated(patch: pytest.MonkeyPatch) -> None:
    """Draw among those who have a seat when the output opens."""
    drawn = StepLedger._draw

    def draw(ledger, ctx, clock, randomness, at_work):
        seated = ledger.registry.seated.mask()
        ledger.contributors.write(ledger.contributors.mask() & seated)
        return drawn(ledger, ctx, clock, randomness, at_work & seated)

    patch.setattr(StepLedger, "_draw", draw)


@attack(without=draw_among_the_seated)
def a_liar_leaves_when_it_sees_that_it_will_be_checked():
    """Attack: leave before one is checked, with one's deposit."""
    stage = Stage(9, steps=6).until_step(0).until_opening()
    twin = stage.copy()
    stage.reveal()
    _, suspect, _ = next(iter(stage.draws().values()))
    twin.reveal(*(peer for peer in range(9) if peer != suspect))
    twin.do(suspect, "registry.leave")
    twin.reveal(suspect)
    assert twin.last("StepOpened") == stage.last("StepOpened")


@attack(without=draw_among_the_seated)
def a_liar_gives_up_its_seat_rather_than_open_the_output_that_names_it():
    stage = Stage(9, steps=6).until_step(0).until_opening()
    twin = stage.copy()
    stage.reveal()
    _, suspect, _ = next(iter(stage.draws().values()))
    twin.reveal(*(peer for peer in range(9) if peer != suspect))
    twin.deadline()
    twin.recover(suspect)
    assert twin.draws() == stage.draws()


@attack(without=allow("ledger", "not in the commit phase of this step"))
def a_candidate_computes_only_when_nobody_will_look():
    """Attack: on probation, send nonsense when one knows that nobody will look."""
    stage = Stage(7, latecomers=(6,), probation_steps=1, steps=6).until_step(0)
    stage.register(6)
    stage.until_opening()
    stage.refuse("not in the commit phase", 6, "ledger.probe", 0, h("garbage"))


def only_what_counted_can_be_checked(patch: pytest.MonkeyPatch) -> None:
    count = StepLedger._count_gradients

    def changed(ledger, ctx, clock):
        count(ledger, ctx, clock)
        makers = ledger.makers[ledger._place(clock.round - 1)]
        makers.write(makers.mask() & ~ledger.registry.resting.mask())

    patch.setattr(StepLedger, "_count_gradients", changed)


@attack(without=only_what_counted_can_be_checked)
def a_liar_has_its_gradient_voided_when_it_sees_who_will_check_it():
    """Sent to few, a gradient counts or not as accomplices say, who open their secrets last."""
    stage = Stage(9, byzantine=3, steps=6).until_step(0).until_opening()
    twin = stage.copy()
    stage.reveal()
    _, suspect, _ = next(iter(stage.draws().values()))
    twin.reveal(missing=(suspect,))
    assert suspect not in twin.peers("Counted", "counted")
    assert twin.draws() == stage.draws()


# ---- money leaves last


def forget_the_last_step(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(StepLedger, "_note_work", lambda ledger, peer, *_: ledger.work.__setitem__(peer, Work(-99, 1)))


@attack(without=forget_the_last_step)
def a_liar_takes_its_deposit_before_it_is_judged():
    stage = Stage(9, steps=6).until_step(1)
    validator, suspect, _ = next(iter(stage.draws().values()))
    stage.do(suspect, "registry.leave")
    stage.play_step().play_step()
    stage.call(suspect, "ledger.withdraw")
    stage.do(validator, "court.accuse", Kind.GRADIENT, 0, suspect)
    stage.vote(1, Finding.GUILTY)
    assert stage.last("Banned")["slashed"] == DEPOSIT


@attack(without=lambda patch: patch.setattr(Court, "is_free", lambda *args: True))
def a_liar_takes_its_deposit_while_its_case_is_heard():
    stage = Stage(9, steps=12, window=2).until_step(1)
    validator, suspect, _ = next(iter(stage.draws().values()))
    stage.do(suspect, "registry.leave")
    stage.attest(validator, Finding.GUILTY)
    while stage.current < 7:
        stage.play_step()
    stage.call(suspect, "ledger.withdraw")
    stage.now = stage.job.court.cases[1].deadline_s
    stage.vote(1, Finding.GUILTY)
    assert stage.last("Banned")["slashed"] == DEPOSIT


def spare_who_is_not_at_work(patch: pytest.MonkeyPatch) -> None:
    ban = Registry.ban

    def changed(registry, ctx, peer, *why):
        if peer not in registry.resting:
            ban(registry, ctx, peer, *why)

    patch.setattr(Registry, "ban", changed)


@attack(without=spare_who_is_not_at_work)
def a_liar_poisons_a_step_and_misses_the_next_deadline():
    """It rests, it is checked all the same, and its deposit waits."""
    stage = Stage(9, steps=6).until_step(1)
    validator, suspect, _ = next(iter(stage.draws().values()))
    stage.attest(validator, Finding.GUILTY)
    stage.deal_ahead()
    stage.commit(*(peer for peer in stage.awaited if peer != suspect))
    stage.deadline()
    stage.reveal()
    stage.do(0, "court.close", 1)
    stage.vote(1, Finding.GUILTY)
    assert (stage.standing(suspect), stage.deposit(suspect)) == ("banned", 0)


@attack()
def accusations_hold_an_honest_deposit_hostage():
    """Every one of them costs its accuser a deposit."""
    stage = Stage(9, byzantine=2, steps=6).until_step(2)
    made = stage.job.ledger.made_gradient
    suspect = next(peer for peer in range(7) if made(0, peer) and made(1, peer))
    for accuser in (7, 8):
        stage.do(accuser, "court.accuse", Kind.GRADIENT, accuser - 7, suspect)
        stage.vote(accuser - 6, Finding.NOT_GUILTY)
    assert [stage.deposit(accuser) for accuser in (7, 8)] == [0, 0]
    assert stage.job.court.open_cases[0] == 0


# ---- who was there decides


def electorate_of_today(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(StepLedger, "electorate", lambda ledger, ctx, step: ledger.registry.seated.mask())
    patch.setattr(Rewards, "_electorate", lambda rewards, ctx, round: rewards.registry.seated.mask() | 0b1111)


@attack(without=electorate_of_today)
def a_minority_votes_on_payouts_and_leaves():
    """If only those who are still there counted, four of nine could become a majority."""
    stage = Stage(9, contribution_percent=50, contribution_every=1, byzantine=1, steps=6).until_step(1)
    loot = payout_digest(stage.job.host.sha256, 0, [1] * 9)
    for liar in (0, 1, 2):
        stage.do(liar, "rewards.post", 0, loot)
    for gone in (0, 1, 2, 4, 5):
        stage.do(gone, "registry.leave")
    stage.do(3, "rewards.post", 0, loot)
    assert not stage.events("ContributionAgreed")


@attack(without=electorate_of_today)
def judges_join_after_the_step_that_they_judge():
    """Attack: let peers judge a step that was before they came."""
    stage = Stage(8, latecomers=(6, 7), probation_steps=1, steps=12, window=6).until_step(0)
    stage.register(6, 7)
    for peer in (6, 7):
        stage.do(peer, "ledger.probe", 0, h("probe", peer))
    while stage.standing(6) != "seated":
        stage.play_step()
    stage.do(0, "court.accuse", Kind.GRADIENT, 0, 1)
    assert stage.peers("Hearing", "judges") == [0, 1, 2, 3, 4, 5]


@attack(without=allow("registry", "the founders register first"))
def late_members_take_the_seats_of_founders():
    """Attack: take the seats of the founders."""
    stage = Stage(8, latecomers=(6, 7), probation_steps=1).fund()
    for late in (6, 7):
        stage.refuse(
            "founders register first", late, "registry.register", *stage.registration(late), value=DEPOSIT
        )
    stage.register()
    assert stage.phase == Phase.DEAL


# ---- nobody waits long, or pays for others


@attack(without=lambda patch: patch.setattr(StepLedger, "_keep_time", lambda *args: None))
def a_peer_acts_at_the_last_moment_in_every_step():
    """Attack: do everything in the last moment."""
    stage = Stage(9, steps=12, window=6).until_step(0)
    delayed = 0
    for _ in range(7):
        stage.deal_ahead()
        began = stage.job.ledger.clock.began_s
        stage.commit(*(peer for peer in stage.awaited if peer != 8))
        if stage.phase == Phase.COMMIT and 8 in stage.awaited:
            delayed += 1
            stage.now = began + PHASE_S
            stage.commit(8)
        if stage.phase == Phase.COMMIT:
            stage.deadline()
        stage.reveal()
    assert delayed == 1


@attack(without=lambda patch: patch.setattr(registry, "SECRET_SHARE", 1))
def an_honest_peer_is_offline_when_its_secret_is_due():
    """One late secret must cost an honest peer at most an eighth of its stake."""
    stage = Stage(7).until_reveal()
    stage.reveal(0, 1, 2, 3, 4, 5)
    stage.deadline()
    stage.recover(6)
    assert stage.deposit(6) >= DEPOSIT * 7 // 8


def blame_all_who_are_late(patch: pytest.MonkeyPatch) -> None:
    miss_deadline = Registry.miss_deadline

    def changed(registry, *missed):
        with patch.context() as here:
            here.setattr(registry, "liars", lambda: 99)
            miss_deadline(registry, *missed)

    patch.setattr(Registry, "miss_deadline", changed)


@attack(without=blame_all_who_are_late)
def block_makers_hold_back_the_calls_of_many():
    stage = Stage(9, steps=12, window=2).until_step(0)
    for _ in range(2):
        stage.deal_ahead()
        stage.commit(*(peer for peer in stage.awaited if peer < 6))
        if stage.phase == Phase.COMMIT:
            stage.deadline()
        stage.reveal()
        while 7 not in stage.awaited:
            stage.play_step()
    assert not stage.events("Unseated")


def believe_one_peer(patch: pytest.MonkeyPatch) -> None:
    opened = StepLedger.after_opening

    def changed(ledger, ctx, missing, left):
        for maker in members(missing & ledger.contributors.mask()):
            ledger.missed_by[ledger.clock.round, maker] += ledger.terms.n_peers
        opened(ledger, ctx, missing, left)

    patch.setattr(StepLedger, "after_opening", changed)


@attack(without=believe_one_peer)
def one_slow_link_costs_two_peers_their_seats():
    """Attack: let one slow link, or one lie, cost two peers their seats."""
    stage = Stage(7).until_step(0).until_opening()
    stage.reveal(3, missing=(5,))
    stage.reveal()
    assert stage.peers("Counted", "counted") == list(range(7))
    assert not stage.events("Rests")


def look_at_all_cases_when_a_step_opens(patch: pytest.MonkeyPatch) -> None:
    open_step = StepLedger._open_step

    def changed(ledger, ctx):
        for number in range(ledger.court.n_cases):
            ledger.court.judges[number + 1].mask()
        open_step(ledger, ctx)

    patch.setattr(StepLedger, "_open_step", changed)


@attack(without=look_at_all_cases_when_a_step_opens)
def many_cases_make_the_last_opening_run_out_of_gas():
    """Attack: open so many cases that the last secret of a step runs out of gas."""
    spent = []
    for cases in (0, 8):
        stage = Stage(12, byzantine=3, steps=9, window=6).until_step(3)
        for accuser in range(cases):
            stage.do(accuser, "court.accuse", Kind.GRADIENT, accuser % 3, accuser + 1)
        stage.until_opening()
        output = stage.job.beacon.next - 1
        [*others, last] = stage.awaited
        stage.reveal(*others)
        spent.append(stage.call(last, "beacon.reveal", *stage.reveal_args(last, output)).gas_used)
    assert spent[0] == spent[1]


def refund_without_limit(patch: pytest.MonkeyPatch) -> None:
    refund = Treasury.refund.__wrapped__
    patch.setattr(Treasury, "refund", lambda treasury, ctx, gas: refund(treasury, ctx, 10 * gas))


@attack(without=refund_without_limit)
def somebody_lives_on_refunds():
    """What the pot gives back for a call is never more than the call costs."""
    stage = Stage(9, steps=4, base_fee_wei=1, byzantine=1).until_step(1)
    [validator] = stage.draws()
    stage.attest(validator, Finding.GUILTY)
    stage.vote(1, Finding.GUILTY)
    stage.until_opening()
    stage.reveal(*stage.awaited[1:])
    stage.deadline()
    stage.recover(stage.awaited[0], by=3)
    assert len(stage.refunds) > 8
    for where, gas, refund in stage.refunds:
        assert refund <= gas, where


# ---- nothing made for one deployment counts in another


@attack()
def a_proof_of_possession_is_used_again():
    first, second = Stage(), Stage(run=h("another run"))
    second.refuse("no proof", 0, "registry.register", *first.registration(0), value=DEPOSIT)


def believe_any_bytes(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Beacon, "_require_dealt", lambda *args: None)


@attack(without=believe_any_bytes)
def what_honest_peers_made_for_an_earlier_deployment_convicts_them():
    """Attack: convict honest peers by what they made for an earlier job."""
    earlier, stage = Stage(run=h("earlier")).until_reveal(), Stage().until_deal()
    stage.deal(0)
    stage.call(5, "beacon.dispute", 0, 1, *earlier.shown(1, 0)[1:])
    assert stage.standing(1) == "seated"


@pytest.mark.parametrize("name", ATTACKS)
def test_it_fails(name):
    ATTACKS[name][0]()


@pytest.mark.parametrize("name", [name for name, (_, without) in ATTACKS.items() if without])
def test_it_succeeds_without_its_rule(name, monkeypatch):
    play, without = ATTACKS[name]
    without(monkeypatch)
    with pytest.raises(AssertionError):
        play()
