"""Who earned and lost what: the table adds up with the contracts."""

from __future__ import annotations

from functools import cache
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from contracts_model import Event, Terms
from contracts_model.accounts import Accounts, total
from contracts_model.formats import mask_bytes
from simdfl.results.storage.collecting import collect
from simdfl.results.text.run_sentences import accounts_sentence
from simdfl.scenario import loads
from simdfl.simulation import RunResult, build
from simdfl.simulation.analysis.books import keep_accounts
from simdfl.simulation.world import World
from simdfl.units import ETHER, format_wei
from tests.support.conservation import check_conservation

TEXT = """
name: books
protocol: {steps: 6, anchoring: {policy: POLICY}}
peers: {count: 10}
beacon: {group: ideal, epoch_outputs: 70}
contracts: {deal_s: 60}
learning: {model: {name: logistic}, evaluate_every: 2}
adversaries: [{name: sign_flip, count: 3}]
chain: {source: {name: rollup, params: {l1_fee_wei_per_byte: 1000}}}
"""


@cache
def lived(policy: str) -> tuple[World, RunResult]:
    """Return a run that has ended."""
    world = build(loads(TEXT.replace("POLICY", policy), "books").scenario)
    return world, world.run()


@pytest.mark.parametrize("policy", ["step", "epoch"])
def test_the_books_give_the_balances_and_what_the_treasury_holds(policy: str) -> None:
    world, _ = lived(policy)
    assert world.chains is not None
    for chain in world.chains.all:
        check_conservation(chain.job)
        accounts, treasury = keep_accounts(chain), chain.job.treasury
        for peer, account in enumerate(accounts.peers):
            before = chain.job.balances[chain.job.terms.members[peer]]
            assert chain.job.wallets.of(chain.job.terms.members[peer]) == before + account.paid_wei
            assert account.held_wei == treasury.deposits.data.get(peer, 0)
        sums = total(accounts.peers)
        assert sums.slashed_wei >= sums.forfeited_wei
        events = [event for block in chain.blocks for receipt in block.receipts for event in receipt.events]
        funded, refunded = (
            sum(event.fields["amount"] for event in events if event.name == name)
            for name in ("Funded", "Refunded")
        )
        owner = chain.job.terms.owner
        owner_wei = sum(r.fee_wei for b in chain.blocks for r in b.receipts if r.sender == owner)
        rest = chain.job.wallets.of(owner) - chain.job.balances[owner] + funded + owner_wei
        assert rest >= 0
        paid = (
            sums.deposit_out_wei + sums.reward_wei + sums.reporter_wei + sums.contribution_wei + refunded + rest
        )
        assert sums.deposit_in_wei + funded == paid + treasury.held_wei()
        if chain is world.chains.paid:
            assert sums.gas_fee_wei + sums.data_fee_wei + owner_wei == chain.fees_wei


def test_who_lied_has_lost_its_deposit_and_who_proved_it_has_the_share() -> None:
    _, result = lived("step")
    rows = {row["peer"]: row for row in result.accounts}
    banned = {row["peer"] for row in result.removals if row["kind"] == "banned"}
    assert banned
    for peer in banned:
        row = rows[peer]
        assert row["byzantine"]
        assert row["role"] == "sign_flip"
        assert row["standing"] == "banned"
        assert int(row["slashed_wei"]) == 32 * ETHER
        assert int(row["net_wei"]) < -32 * ETHER + int(row["reporter_wei"]) + 1
    for removal in result.removals:
        if removal["reporter"] >= 0:
            assert int(rows[removal["reporter"]]["reporter_wei"]) >= 8 * ETHER
    honest = [row for row in rows.values() if not row["byzantine"]]
    assert {row["role"] for row in honest} == {"honest"}
    assert all(int(row["reward_wei"]) > 0 for row in honest)
    assert all(int(row["data_fee_wei"]) > 0 for row in honest)


@pytest.mark.parametrize("policy", ["step", "epoch"])
def test_the_summary_says_where_lost_deposits_went(policy: str) -> None:
    """With or without anchors, it must give both the reward pool's and the reporters' shares of the slashed
    stakes.
    """
    _, result = lived(policy)
    banned = sum(row["kind"] == "banned" for row in result.removals)
    tables = collect(loads(TEXT.replace("POLICY", policy), "books"), {"main": result}, 1.0)
    lost, shares = (format_wei(each * ETHER * banned) for each in (24, 8))
    assert f"{lost} went into the reward pool and {shares} to" in accounts_sentence(tables)
    assert f"Slashing took {format_wei(32 * ETHER * banned)} from" in accounts_sentence(tables)


# ---- the books by themselves

SEATS = tuple(bytes([seat + 1]) * 20 for seat in range(4))


def terms(percent: int) -> Terms:
    seconds = ("register_s", "deal_s", "commit_s", "reveal_s", "recover_s", "vote_s")
    rest: dict[str, Any] = dict.fromkeys(seconds, 10)
    rest |= {"steps": 2, "validators": 1, "byzantine": 1, "epoch_outputs": 2, "window": 3}
    rest |= {"deposit_wei": 100, "reward_wei": 1}
    return Terms(bytes(32), bytes(20), SEATS, reporter_percent=percent, **rest)


BANS = st.lists(st.tuples(st.integers(0, 3), st.integers(-1, 3)), max_size=4, unique_by=lambda ban: ban[0])


@given(bans=BANS, percent=st.integers(0, 50), rewards=st.lists(st.integers(0, 50), min_size=4, max_size=4))
def test_nothing_appears_or_vanishes_in_the_books(
    bans: list[tuple[int, int]], percent: int, rewards: list[int]
) -> None:
    accounts = Accounts(terms(percent))
    for peer, seat in enumerate(SEATS):
        joined = Event("registry", "Registered", {"peer": peer, "account": seat})
        accounts.record(seat, 100, 7, 1, [joined])
    for peer, reporter in bans:
        fields = {"peer": peer, "reason": "", "slashed": 100, "reporter": reporter}
        accounts.record(SEATS[0], 0, 3, 0, [Event("registry", "Banned", fields)])
    stays = [peer for peer in range(4) if peer not in {banned for banned, _ in bans}]
    for peer in stays:
        out = Event("ledger", "Withdrawn", {"peer": peer, "amount": 100 + rewards[peer]})
        accounts.record(SEATS[peer], 0, 2, 0, [out])
    sums = total(accounts.peers)
    paid = sum(rewards[peer] for peer in stays)
    fees = 8 * 4 + 3 * len(bans) + 2 * len(stays)
    assert sums.net_wei == paid - sums.forfeited_wei - fees
    assert sums.forfeited_wei + sums.reporter_wei == sums.slashed_wei == 100 * len(bans)
    assert sums.held_wei == 0


def test_the_last_anchor_divides_what_was_lost() -> None:
    """Nobody brings a banned peer's stake back: it is lost once an anchor says that the peer is banned."""
    accounts = Accounts(terms(25))
    for peer in range(4):
        accounts.record(SEATS[peer], 100, 0, 0, [Event("anchor", "Staked", {"peer": peer})])
    for epoch in range(2):
        banned = Event("anchor", "Anchored", {"epoch": epoch, "bans": mask_bytes(0b0100)})
        accounts.record(SEATS[0], 0, 0, 0, [banned])
    for peer, amount in ((0, 130), (1, 80)):
        accounts.record(SEATS[peer], 0, 0, 0, [Event("anchor", "Withdrawn", {"peer": peer, "amount": amount})])
    assert [account.net_wei for account in accounts.peers] == [30, -20, -100, 0]
    assert [account.forfeited_wei for account in accounts.peers] == [0, 20, 100, 0]
    assert [account.held_wei for account in accounts.peers] == [0, 0, 0, 100]
