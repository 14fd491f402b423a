"""Arbitrary calls by arbitrary senders as time goes by: nothing breaks, and no money moves unlawfully."""

from __future__ import annotations

import pytest
from hypothesis import HealthCheck, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from contracts_model import Call, Finding, Phase
from simdfl.crypto.signatures import Keypair
from tests.support.conservation import check_conservation
from tests.support.contract_stage import DEPOSIT, PHASE_S, POT, Stage, h

STRANGER = Keypair.from_seed(h("stranger")).address
N = 7
peers = st.integers(0, N - 1)
edges = st.sampled_from([6, 7, 255, 256, 2**32, 2**63, 2**64 - 1, 2**64, 2**255, 2**256 - 1])
uints = st.one_of(st.integers(0, 5), edges)
words = st.sampled_from([bytes(32), h("x"), h("y"), b"\xff" * 32])
VALUES = {
    "uint256": uints,
    "bytes32": words,
    "bytes": st.binary(max_size=40),
    "uint256[]": st.lists(uints, max_size=3),
    "bytes32[]": st.lists(words, max_size=3),
    "bytes[]": st.lists(st.binary(max_size=40), max_size=3),
}


class Anarchy(RuleBasedStateMachine):
    """Honest scenes move the job along; in between, anybody calls anything."""

    @initialize(step=st.integers(-1, 2), window=st.integers(2, 4))
    def begin(self, step, window):
        rewards = {"contribution_percent": 50, "contribution_every": 1}
        more = {"window": window, "shows": True, **rewards}
        self.stage = Stage(N, latecomers=(6,), probation_steps=1, steps=6, base_fee_wei=1, **more)
        if step >= 0:
            self.stage.until_step(step)
        self.functions = self.stage.job.functions()

    def try_call(self, who, where, *args, value=0, gas=16_000_000):
        before = self.stage.snapshot()
        outcome = self.stage.call(who, where, *args, value=value, gas=gas)
        assert 0 < outcome.gas_used <= gas
        if not outcome.succeeded:
            assert outcome.events == ()
            assert self.stage.snapshot() == before

    @rule(seconds=st.sampled_from([0, 1, PHASE_S // 2, PHASE_S + 1]))
    def time_passes(self, seconds):
        self.stage.now += seconds

    @rule(data=st.data(), who=st.one_of(peers, st.just(STRANGER)), gas=st.sampled_from([60_000, 16_000_000]))
    def anything(self, data, who, gas):
        function = data.draw(st.sampled_from(self.functions))
        args = [data.draw(VALUES[kind]) for kind in function.types]
        value = data.draw(st.sampled_from([0, 0, 0, 1, DEPOSIT]))
        self.try_call(who, f"{function.contract}.{function.name}", *args, value=value, gas=gas)

    @rule()
    def everybody_acts(self):
        if Phase.REGISTER < self.stage.phase < Phase.RECOVER:
            for peer in self.stage.awaited:
                self.somebody_acts(peer)

    @rule(who=peers)
    def somebody_acts(self, who):
        stage, output = self.stage, self.stage.job.beacon.next - 1
        if stage.phase == Phase.REGISTER or who == 6:
            self.try_call(who, "registry.register", *stage.registration(who), value=DEPOSIT)
        elif stage.phase == Phase.COMMIT:
            self.try_call(who, "ledger.commit", stage.current, stage.root(stage.current, who), h("state"))
            self.try_call(who, "ledger.attest", stage.current, 1 + who % 4, h("state"))
        elif stage.phase == Phase.REVEAL and (who, output) in stage.secrets:
            self.try_call(who, "beacon.reveal", *stage.reveal_args(who, output))
        epoch = stage.job.beacon.dealing - 1
        if epoch >= 0 and who in stage.receivers(epoch):
            self.try_call(who, "beacon.deal", epoch, stage.prepare(who, epoch))

    @rule(who=peers, case=st.integers(1, 3), finding=st.integers(1, 4))
    def votes(self, who, case, finding):
        self.try_call(who, "court.vote", case, finding)

    @rule(who=peers, suspect=peers, age=st.integers(1, 3))
    def accusations(self, who, suspect, age):
        self.try_call(who, "court.accuse", 1, max(0, self.stage.current - age), suspect)

    @rule(who=peers)
    def deadlines(self, who):
        self.stage.now += PHASE_S + 1
        self.try_call(who, "ledger.advance")

    @invariant()
    def money_is_conserved(self):
        if hasattr(self, "stage"):
            check_conservation(self.stage.job)

    @invariant()
    def every_wei_can_be_told_from_the_events(self):
        if hasattr(self, "stage"):
            for peer, account in enumerate(self.stage.books.peers):
                assert self.stage.balance(peer) == 10 * DEPOSIT + account.paid_wei
                assert self.stage.deposit(peer) == account.held_wei


Anarchy.TestCase.settings = settings(
    max_examples=60,
    stateful_step_count=30,
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow, HealthCheck.data_too_large],
)
TestAnarchy = pytest.mark.extended(Anarchy.TestCase)


@pytest.mark.parametrize(
    "where, args",
    [
        ("nowhere.deal", ()),
        ("beacon.nothing", ()),
        ("beacon.lock", (0, 0, 0, 0)),
        ("registry.terms", ()),
        ("registry.ban", (0, "x", 1)),
        ("treasury.slash", (0, 1, b"")),
        ("treasury.refund", (10**9,)),
        ("ledger.withdraw", (1,)),
        ("beacon.deal", (-1, bytes(32))),
        ("beacon.deal", (2**256, bytes(32))),
        ("beacon.deal", (0.5, bytes(32))),
        ("beacon.deal", (0, bytes(31))),
        ("beacon.deal", (0, None)),
        ("registry.register", (b"", "text")),
        ("beacon.dispute", (0, 0, b"", b"", 7)),
        ("beacon.dispute", (2**64, 0, b"", b"", [])),
        ("beacon.dispute", (0, 2**32, b"", b"", [])),
    ],
)
def test_malformed_calls_and_inner_functions_fail(where, args):
    stage = Stage().until_deal()
    stage.refuse("", 0, where, *args)
    contract, function = where.split(".")
    outcome = stage.job.execute(Call(stage.keys[0].address, contract, function, args), 0, 5_000)
    assert not outcome.succeeded
    assert outcome.gas_used == 5_000


def test_gas_is_paid_back_only_from_what_was_not_promised():
    stage = Stage(base_fee_wei=1)
    stage.do(stage.terms.owner, "treasury.fund", value=stage.terms.promised_wei + 60_000)
    stage.register()
    stage.deal(0)
    assert stage.deadline() == ["Refunded", "Locked", "Phase"]  # nothing is left for the lock
    assert stage.events("Refunded") == [{"account": stage.keys[0].address, "amount": 50_000}]
    assert stage.job.treasury.pot == stage.terms.promised_wei + 10_000


def test_gas_is_paid_back_also_after_rewards_were_paid():
    """What has been paid is no longer promised. Otherwise, one peer that leaves with its reward would end all
    refunds.
    """
    stage = Stage(7, steps=6, window=2, base_fee_wei=1, reward_wei=1_000_000)
    stage.do(stage.terms.owner, "treasury.fund", value=stage.terms.promised_wei + 2_900_000)
    stage.register()
    stage.deal(0)
    stage.deadline()
    stage.reveal()
    stage.until_step(2)
    stage.do(6, "registry.leave")
    stage.until_step(6)
    stage.do(6, "ledger.withdraw")
    assert "Refunded" in stage.deadline()


def test_value_goes_to_payable_functions_only():
    stage = Stage().until_deal()
    stage.refuse("takes no value", 0, "beacon.deal", 0, h(), value=1)
    stage.refuse("insufficient balance", 0, "treasury.fund", value=10**9)
    stage.refuse("insufficient balance", 0, "treasury.fund", value=-1)
    stage.do(0, "treasury.fund", value=5)


@pytest.mark.parametrize("is_given_up", [False, True])
def test_what_is_left_goes_back_to_the_owner(is_given_up: bool) -> None:
    """For an aborted job, that is most of its budget, which must not stay in the reward pool for ever."""
    stage = Stage(steps=3).until_step(1)
    if is_given_up:
        for leaver in (0, 1, 2):
            stage.do(leaver, "registry.leave")
        stage.until_opening()
        assert stage.phase == Phase.ABORTED
    else:
        stage.until_done()
    stage.now = stage.job.ledger.clock.deadline_s + 1
    stage.do(1, "ledger.withdraw")
    stage.refuse("its court may go on", 0, "ledger.close_books")
    stage.now += 4 * PHASE_S
    stage.do(0, "ledger.close_books")
    stage.refuse("nothing is left", 0, "ledger.close_books")
    for peer in (0, 2, 3, 4, 5):
        stage.do(peer, "ledger.withdraw")
    assert stage.job.treasury.held_wei() == 0
    earned = sum(stage.balance(peer) - 10 * DEPOSIT for peer in range(6))
    assert stage.job.wallets.of(stage.terms.owner) == 10 * POT - earned


def test_the_owner_gets_its_money_back_if_nobody_registers() -> None:
    """Attack: be invited like all others, and let nobody register. Without the defence, the owner of the job
    would never get its money back.
    """
    stage = Stage().fund()
    stage.now = stage.job.ledger.clock.deadline_s + 4 * PHASE_S
    stage.refuse("the job or its court may go on", stage.terms.owner, "ledger.close_books")
    stage.now += 1
    stage.do(stage.terms.owner, "ledger.close_books")
    assert stage.job.wallets.of(stage.terms.owner) == 10 * POT


def test_what_the_banned_have_lost_is_no_longer_owed_to_them() -> None:
    stage = Stage().until_step(1)
    stage.do(0, "court.accuse", 1, 0, 1)
    stage.vote(1, Finding.GUILTY)
    stage.until_done()
    stage.now = stage.job.ledger.clock.deadline_s + 4 * PHASE_S + 1
    stage.do(0, "ledger.close_books")
    for peer in (0, 2, 3, 4, 5):
        stage.do(peer, "ledger.withdraw")
    assert stage.job.treasury.held_wei() == 0


def test_nobody_is_paid_for_ending_phases_of_a_job_that_is_over():
    stage = Stage(base_fee_wei=1).until_done()
    stage.now += 100 * PHASE_S
    stage.refuse("nothing is overdue", 0, "ledger.advance")


def test_the_owner_cannot_empty_the_pot_of_a_job_that_is_only_late():
    stage = Stage().until_step(1)
    stage.now += 100 * PHASE_S
    stage.refuse("may go on", stage.terms.owner, "ledger.close_books")
