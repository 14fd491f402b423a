"""Rewards for contribution: a majority agrees, one call pays all or nobody, and money is conserved."""

from __future__ import annotations

from hashlib import sha256
from types import SimpleNamespace
from typing import Any

from contracts_model import Finding, Withheld
from contracts_model.rewards import payout_digest
from simdfl.chain.client import ChainClient
from simdfl.chain.profiles import PROFILES
from tests.support.contract_stage import POT, REWARD, Stage, h

BUDGET = REWARD * 6 * 50 // 100
AMOUNTS = [BUDGET // 2, 0, BUDGET // 4, 0, 1, 2]


def body(round: int, amounts: list[int]) -> bytes:
    return payout_digest(lambda data: sha256(data).digest(), round, amounts)


def stage(**changed: int) -> Stage:
    return Stage(contribution_percent=50, contribution_every=1, **changed).until_step(1)


def agree(made: Stage, amounts: list[int]) -> None:
    for peer in range(4):
        made.do(peer, "rewards.post", 0, body(0, amounts))
    assert made.last("ContributionAgreed")["digest"] == body(0, amounts)


def test_what_a_majority_posts_is_paid_at_once_and_once() -> None:
    made = stage()
    before = [made.job.wallets.of(key.address) for key in made.keys]
    made.do(5, "rewards.post", 0, body(0, [BUDGET] + [0] * 5))  # a liar
    for peer in range(3):
        assert made.do(peer, "rewards.post", 0, body(0, AMOUNTS)) == []
    made.refuse("nothing is agreed", 0, "rewards.pay", 0, AMOUNTS)
    assert made.do(3, "rewards.post", 0, body(0, AMOUNTS)) == ["ContributionAgreed"]
    made.refuse("not the agreed amounts", 5, "rewards.pay", 0, [BUDGET] + [0] * 5)
    made.refuse("one amount a member", 5, "rewards.pay", 0, AMOUNTS[:5])
    assert made.do(4, "rewards.pay", 0, AMOUNTS) == ["Contributed"] * 4 + ["ContributionPaid"]
    after = [made.job.wallets.of(key.address) for key in made.keys]
    assert [new - old for new, old in zip(after, before, strict=True)] == AMOUNTS
    assert made.job.treasury.pot == POT - sum(AMOUNTS)
    made.refuse("already paid", 0, "rewards.pay", 0, AMOUNTS)


def test_the_owner_cannot_take_back_what_is_agreed_and_not_paid_yet() -> None:
    """Otherwise, it could do so while all honest peers are offline, and the reward pool would be short when they
    return.
    """
    made = stage(steps=2)
    agree(made, AMOUNTS)
    made.until_done()
    made.now = made.job.ledger.clock.deadline_s + made.terms.court_s + 1
    made.do(5, "ledger.close_books")
    for peer in range(6):
        made.do(peer, "ledger.withdraw")
    assert made.job.treasury.held_wei() == BUDGET
    made.do(4, "rewards.pay", 0, AMOUNTS)
    made.do(5, "ledger.close_books")
    assert made.job.treasury.held_wei() == 0


def test_what_is_agreed_is_paid_however_many_steps_later() -> None:
    """Otherwise, Byzantine peers that are first in the back-off order could wait until nobody can
    pay any more.
    """
    made = stage(steps=14)
    agree(made, AMOUNTS)
    made.until_step(13)
    made.refuse("not a recent step", 4, "rewards.post", 0, body(0, AMOUNTS))
    assert made.do(4, "rewards.pay", 0, AMOUNTS) == ["Contributed"] * 4 + ["ContributionPaid"]


def test_everybody_posts_once_for_a_round_that_is_over() -> None:
    made = stage()
    made.do(0, "rewards.post", 0, h("a"))
    made.refuse("already posted", 0, "rewards.post", 0, h("b"))
    made.refuse("not a recent step", 0, "rewards.post", 1, h("a"))
    made.refuse("no such round", 0, "rewards.post", 3, h("a"))
    made.refuse("not registered", made.terms.owner, "rewards.post", 0, h("a"))


def test_no_majority_can_pay_more_than_the_budget() -> None:
    made = stage()
    greedy = [BUDGET, 1, 0, 0, 0, 0]
    agree(made, greedy)
    made.refuse("above the budget", 0, "rewards.pay", 0, greedy)


def test_who_was_banned_meanwhile_gets_nothing() -> None:
    made = stage()
    agree(made, AMOUNTS)
    made.do(1, "court.accuse", 1, 0, 0)
    made.vote(1, Finding.GUILTY)
    rich = made.balance(0)
    made.do(1, "rewards.pay", 0, AMOUNTS)
    assert made.balance(0) == rich
    made.refuse("banned", 0, "rewards.post", 0, h("a"))


def test_the_votes_of_the_banned_do_not_count() -> None:
    made = stage()
    for liar in (0, 1):
        made.do(liar, "rewards.post", 0, body(0, AMOUNTS))
        made.do(liar + 2, "court.accuse", 1, 0, liar)
        made.vote(liar + 1, Finding.GUILTY)
    made.do(2, "rewards.post", 0, body(0, AMOUNTS))
    assert not made.events("ContributionAgreed")  # one of the four that are left
    made.do(3, "rewards.post", 0, body(0, AMOUNTS))
    assert not made.events("ContributionAgreed")
    made.do(4, "rewards.post", 0, body(0, AMOUNTS))
    assert made.events("ContributionAgreed")


def test_without_the_option_there_is_no_such_contract() -> None:
    made = Stage()
    assert "rewards" not in made.job.contracts
    assert (made.terms.contribution_rounds, made.terms.contribution_wei) == (0, 0)


def test_many_peers_can_be_paid_with_the_gas_that_peers_ask_for() -> None:
    """The gas limit must grow with the number of peers, or a job of several hundred would pay no rewards."""
    made, n = stage(n=400, withheld=Withheld.TRUSTED, reward_wei=1_000), 400
    amounts = [1] * n
    for peer in range(n // 2 + 1):
        made.do(peer, "rewards.post", 0, body(0, amounts))
    client: Any = SimpleNamespace(_chain=SimpleNamespace(job=made.job, profile=PROFILES["app_chain"]))
    assert made.call(0, "rewards.pay", 0, amounts, gas=ChainClient.gas_limit(client, n)).succeeded


def test_who_had_no_seat_in_a_round_has_no_say_in_it() -> None:
    made = stage(n=7, latecomers=(6,), probation_steps=1)
    made.register(6)
    made.refuse("no seat in this round", 6, "rewards.post", 0, body(0, [1] * 7))


def test_a_payout_is_refunded_per_round_and_per_payment_and_below_its_gas() -> None:
    made = stage(base_fee_wei=1)
    agree(made, AMOUNTS)
    made.do(4, "rewards.pay", 0, AMOUNTS)
    function, used, refunded = made.refunds[-1]
    assert (function, refunded) == ("rewards.pay", 40_000 + 4 * 10_000)
    assert refunded < used
