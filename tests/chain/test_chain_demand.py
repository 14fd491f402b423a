"""Everybody else on the chain: they compete for gas, drive the base fee, and leave when it is too high."""

from __future__ import annotations

from dataclasses import replace
from statistics import NormalDist

import numpy as np
import pytest
from chain_stage import GWEI, ChainStage

from contracts_model import Call
from contracts_model.registry import SECRET_SHARE
from simdfl.chain import bidding
from simdfl.chain.account import Owner
from simdfl.chain.bidding import raise_bid
from simdfl.chain.demand import Demand, DemandProfile
from simdfl.chain.execution import next_base_fee_wei
from simdfl.chain.sources import Poisson
from simdfl.parameters import ORDINARY_GAS
from simdfl.rng import Rng

LIMIT = 60_000_000


@pytest.mark.parametrize("load", [1.25, 2.0, 4.0])
def test_the_base_fee_settles_where_as_many_stay_as_fit(load):
    profile = DemandProfile(load, 100_000, 4 * GWEI, GWEI // 10, 0.8)
    demand = Demand(profile, LIMIT, 2.0, Rng(5).stream("demand"))
    fee, fees = GWEI, []
    for number in range(1, 401):
        demand.open_block(2.0 * number, fee)
        used = demand.take(-1, LIMIT)
        demand.close_block()
        assert used <= LIMIT
        fee = next_base_fee_wei(fee, used, LIMIT)
        fees.append(fee)
    # The share 1 / load is willing to pay the fee at which the target is met.
    expected = 4 * GWEI * np.exp(-0.8 * NormalDist().inv_cdf(1 / load))
    assert np.mean(fees[100:]) == pytest.approx(expected, rel=0.05)


def test_without_load_there_is_nobody():
    demand = Demand(DemandProfile(0.0, 21_000, GWEI, GWEI, 1.0), LIMIT, 2.0, Rng(0).stream("demand"))
    demand.open_block(100.0, 1)
    assert demand.take(-1, LIMIT) == 0


def test_the_others_go_by_their_tips_and_wait_when_the_block_is_full():
    demand = Demand(DemandProfile(1.0, 100_000, 10 * GWEI, GWEI, 1.0), 2_000_000, 2.0, Rng(1).stream("demand"))
    demand.open_block(8.0, GWEI)
    waiting = demand.waiting
    tips = np.minimum(waiting.tips_wei, waiting.caps_wei - GWEI)
    above = int((tips > GWEI).sum())
    assert demand.take(GWEI, 10**9) == 100_000 * above
    assert demand.take(GWEI, 10**9) == 0
    assert demand.take(-1, 250_000) == 200_000
    demand.close_block()
    assert len(demand.waiting.caps_wei) == len(tips) - above - 2
    demand.open_block(8.0, 10**17)
    assert len(demand.waiting.caps_wei) == 0  # nobody pays that


def busy(load=6.0, **profile):
    """Return a stage whose blocks are full: six times the target is asked for, and most tip more than peers."""
    others = DemandProfile(load, 100_000, 20 * GWEI, 2 * GWEI, 0.5)
    return ChainStage(demand=others, **profile)


@pytest.fixture
def crowd_out(monkeypatch):
    def crowd(stage, gets_in, had_room=lambda: False):
        """Let blocks be full unless they `had_room`, and take only the calls of which `gets_in` holds."""
        stage.chain._includes = gets_in
        monkeypatch.setattr(bidding, "_offers_enough", lambda *call: had_room())

    return crowd


def test_a_low_tip_waits_and_a_high_tip_goes_first():
    stage = busy()
    stage.send(stage.make(0, 0, priority_fee_wei=GWEI // 100))
    stage.send(stage.make(1, 0, priority_fee_wei=9 * GWEI, max_fee_wei=100 * GWEI))
    assert stage.run(2.5) == [[(1, 0)]]
    (block,) = stage.chain.blocks
    (receipt,) = block.receipts
    assert block.gas_used == block.outside_gas + receipt.gas_used
    assert 900_000 < block.gas_used <= 1_000_000
    assert stage.chain.base_fee_wei == next_base_fee_wei(GWEI, block.gas_used, 1_000_000)


def test_a_client_raises_its_bid_until_its_calls_are_included():
    stage = busy(load=3.0)
    for _ in range(2):
        stage.clients[0].submit("treasury", "fund", value_wei=7)
    included = stage.run(300.0)
    assert [line for block in included for line in block] == [(0, 0), (0, 1)]
    assert stage.clients[0].raised
    assert stage.chain.rejected == 0
    first = next(block for block in stage.chain.blocks if block.receipts).receipts[0]
    assert first.priority_fee_wei > GWEI // 10
    assert first.block > 3
    assert stage.job.treasury.held_wei() == 14


def test_a_bid_is_raised_with_every_block_also_where_these_may_take_long():
    """Under proof of work, bids must rise quickly too. Otherwise, an attacker that fills all blocks could censor
    transactions for long.
    """
    stage = busy(load=50.0, source=Poisson(2.0, propagation_s=0.0))
    stage.clients[0].submit("treasury", "fund", value_wei=7)
    stage.run(60.0)
    [receipt] = [receipt for block in stage.chain.blocks for receipt in block.receipts]
    assert receipt.priority_fee_wei >= 4**4 * stage.chain.profile.priority_fee_wei


def test_all_calls_of_a_peer_that_wait_pay_more(crowd_out):
    """All pending transactions must be bumped together. Otherwise, an attacker that fills blocks could censor the
    second one twice as long as the first, and the third one three times as long.
    """
    stage = ChainStage(demand=DemandProfile(0.0, 100_000, GWEI, GWEI, 1.0))
    crowd_out(stage, lambda transaction: transaction.priority_fee_wei >= GWEI)
    for _ in range(3):
        stage.clients[0].submit("treasury", "fund", value_wei=7)
    included = [block for block in stage.run(60.0) if block]
    assert included == [[(0, 0), (0, 1), (0, 2)]]


def test_no_bid_rises_above_what_its_sender_can_pay(crowd_out):
    stage = ChainStage()
    crowd_out(stage, lambda transaction: stage.env.now > 200.0)
    for _ in range(3):
        stage.clients[0].submit("treasury", "fund", value_wei=7)
    stage.run(210.0)
    assert stage.job.treasury.held_wei() == 21


def test_a_call_that_has_waited_for_seven_blocks_pays_a_thousand_times_the_usual_tip(crowd_out):
    """Some deadlines leave only ten blocks, and usual tips are tiny."""
    stage = ChainStage()
    crowd_out(stage, lambda transaction: stage.env.now > 15.0)
    stage.clients[0].submit("treasury", "fund", value_wei=7)
    stage.run(20.0)
    [receipt] = [receipt for block in stage.chain.blocks for receipt in block.receipts]
    assert receipt.priority_fee_wei > 1000 * stage.chain.profile.priority_fee_wei


def test_calls_that_wait_together_share_what_it_would_cost_to_be_late(crowd_out):
    """Only one of them can end a phase. So twenty pay no more than that together, and not much less."""
    stage = ChainStage(deposit_wei=4 * 10**9 * GWEI)
    crowd_out(stage, lambda transaction: stage.env.now > 200.0)
    for _ in range(20):
        stage.clients[0].submit("treasury", "fund", value_wei=7)
    stage.run(199.0)
    calls, worth_wei = stage.chain.mempool.pending(), stage.job.terms.deposit_wei // SECRET_SHARE
    most_wei = calls[0].priority_fee_wei * (calls[0].gas_limit + 19 * ORDINARY_GAS)
    assert len(calls) == 20
    assert worth_wei / 2 < most_wei <= worth_wei


def test_nobody_pays_more_for_a_call_than_being_late_would_cost(crowd_out):
    """Without a cap on fee bumps, a peer that is censored for a hundred blocks would pay hundreds of ETH for the
    next one.
    """
    stage = ChainStage(deposit_wei=32 * 10**9 * GWEI)
    crowd_out(stage, lambda transaction: stage.env.now > 200.0)
    stage.clients[0].submit("treasury", "fund", value_wei=7)
    stage.run(210.0)
    [receipt] = [receipt for block in stage.chain.blocks for receipt in block.receipts]
    assert 0 < receipt.fee_wei <= stage.job.terms.deposit_wei // SECRET_SHARE


@pytest.mark.parametrize(
    ("bans_silence", "function", "share"), [(True, "reveal", 1), (True, "vote", 1 / 8), (False, "reveal", 1 / 8)]
)
def test_a_secret_is_worth_the_whole_deposit_where_silence_costs_that(bans_silence, function, share, crowd_out):
    """With a lower cap on bids, filling all blocks would cost an attacker less than its victims lose."""
    stage = ChainStage(deposit_wei=10**17)
    stage.job.terms = replace(stage.job.terms, bans_silence=bans_silence)
    crowd_out(stage, lambda transaction: False)
    call = stage.make(0, 0, call=Call(stage.keys[0].address, "beacon", function), calldata=b"", gas_limit=10**6)
    for _ in range(20):
        call = raise_bid(stage.chain, call, [call])
    assert call.priority_fee_wei * call.gas_limit == pytest.approx(share * 10**17, rel=0.1)


@pytest.mark.parametrize(
    ("call", "before_it", "profile", "is_raised"),
    [
        ({}, {}, {}, False),
        ({"max_fee_wei": GWEI // 10}, {}, {}, True),  # the base fee is higher
        ({}, {"gas_limit": 990_000}, {}, True),  # it waits behind a call for which there was no room
        ({}, {}, {"reorgs": ((100.0, 1),)}, False),  # the newest block that counts tells
        ({}, {"gas_limit": 990_000}, {"reorgs": ((100.0, 1),)}, True),
    ],
)
def test_when_a_block_had_room_a_higher_tip_does_not_help(call, before_it, profile, is_raised):
    stage = ChainStage(**profile)
    stage.send(stage.make(1, 0))
    stage.run(4.5 if profile else 2.5)
    waiting = [stage.make(0, 0, **before_it), stage.make(0, 1, **call)]
    assert stage.chain.blocks
    assert (raise_bid(stage.chain, waiting[1], waiting) is not waiting[1]) == is_raised


@pytest.mark.parametrize(("paid_wei", "is_raised"), [(0, False), (5 * GWEI, True)])
def test_only_tips_that_are_paid_keep_a_call_out(paid_wei, is_raised):
    """A liar can name a tip as high as its cap, and leave no room for it under the most that it pays."""
    stage = ChainStage()
    cap_wei = stage.chain.base_fee_wei + paid_wei
    stage.send(stage.make(1, 0, priority_fee_wei=min(5 * GWEI, cap_wei), max_fee_wei=cap_wei))
    stage.run(2.5)
    assert stage.chain.blocks[-1].receipts
    waiting = stage.make(0, 0, gas_limit=990_000)
    assert (raise_bid(stage.chain, waiting, [waiting]) is not waiting) == is_raised


@pytest.mark.parametrize(("tip_wei", "is_raised"), [(GWEI // 100, True), (15 * GWEI, False)])
def test_outsiders_that_tip_less_keep_no_call_out(tip_wei, is_raised):
    """Otherwise, attackers could delay transactions while cheap ones fill the blocks, and so make peers bid
    thousands of times the usual fee.
    """
    stage = busy()
    stage.run(2.5)
    assert stage.chain.blocks[-1].outside_gas == stage.chain.profile.gas_limit
    waiting = stage.make(0, 0, priority_fee_wei=tip_wei, max_fee_wei=100 * GWEI)
    assert (raise_bid(stage.chain, waiting, [waiting]) is not waiting) == is_raised


@pytest.mark.parametrize(
    ("own", "in_block", "reason", "shares", "is_raised"),
    [
        ("prove", "prove", "", [1.0], False),
        ("prove", "prove", "", [0.0, 1.0, 1.0, 1.0], False),
        ("prove", "prove", "", [0.0, 1.0, 1.0, 1.0, 1.0], True),
        ("prove", "prove", "", [1.0, 1.0, 1.0, 0.0, 1.0], True),  # liars put blocks of their own in between
        ("prove", "prove", "", [1.0, 0.5, 0.5, 1.0, 1.0], False),
        ("vote", "vote", "", [0.75], False),
        ("vote", "vote", "", [1.0, 0.6], True),
        ("vote", "vote", "no such case", [1.0], True),
        ("vote", "prove", "", [1.0], True),
        ("reveal", "reveal", "", [1.0], True),  # a liar can make its own as long as it likes
    ],
)
def test_peers_outbid_all_but_each_others_same_calls(own, in_block, reason, shares, is_raised):
    """Attack: briefly outbid honest peers with a flood of proofs. Without the defence, they would go on
    outbidding each other after the attacker has stopped.
    """
    stage = ChainStage()
    stage.send(stage.make(1, 0))
    stage.send(stage.make(0, 0, max_fee_wei=1, priority_fee_wei=1))  # the first offer: no block takes it
    stage.run(2.0 * len(shares) + 0.5)
    block, limit = stage.chain.blocks[0], stage.chain.profile.gas_limit
    for place, share in enumerate(shares):
        calls = replace(block.receipts[0], function=in_block, reason=reason, gas_used=int(share * limit))
        rest = replace(block.receipts[0], function="advance", gas_used=limit - calls.gas_used)
        stage.chain.blocks[place] = replace(block, receipts=(calls, rest), gas_used=limit)
    waiting = stage.make(0, 0, call=Call(stage.keys[0].address, "beacon", own), calldata=b"")
    assert (raise_bid(stage.chain, waiting, [waiting]) is not waiting) == is_raised


def test_after_a_full_block_a_peer_makes_up_for_those_that_had_room(crowd_out):
    """Otherwise, each block that an attacker proposes would make it four times cheaper to fill all later ones."""
    stage = ChainStage()
    crowd_out(stage, lambda transaction: stage.env.now > 13.0, had_room=lambda: stage.env.now < 9.0)
    stage.clients[0].submit("treasury", "fund", value_wei=7)
    stage.run(20.0)
    [receipt] = [receipt for block in stage.chain.blocks for receipt in block.receipts]
    assert receipt.priority_fee_wei // stage.chain.profile.priority_fee_wei == 4**3 * 4  # three at most


def test_where_forks_happen_a_full_block_from_before_the_last_offer_counts_fully(crowd_out):
    """The priority fee must grow 64-fold. Otherwise, attackers could pay each next fee just before it is offered,
    and hold its growth to fourfold.
    """
    stage = ChainStage(source=Poisson(2.0, propagation_s=0.5))
    crowd_out(stage, lambda transaction: False)
    stage.send(stage.make(0, 0))
    again = stage.send(stage.make(0, 0, priority_fee_wei=4 * GWEI, max_fee_wei=20 * GWEI), at_s=60.0)
    stage.run(60.5)
    assert raise_bid(stage.chain, again, [again]).priority_fee_wei // again.priority_fee_wei == 64


def test_who_is_offline_whenever_it_would_offer_more_does_so_when_it_is_back(crowd_out):
    """If it waited for another block, an attacker could keep its priority fee low by brief outages, and fill all
    blocks cheaply.
    """
    stage = ChainStage()
    usual_wei, block_s = stage.chain.profile.priority_fee_wei, stage.chain.profile.block_time_s
    crowd_out(stage, lambda transaction: transaction.priority_fee_wei > usual_wei)
    stage.clients[0].submit("treasury", "fund", value_wei=7)
    for block in range(1, 20):
        stage.env.at(block * block_s + 0.1, lambda: stage.network.set_down(0, True))
        stage.env.at(block * block_s + 0.3, lambda: stage.network.set_down(0, False))
    stage.run(10 * block_s)
    assert stage.job.treasury.held_wei() == 7


def test_a_call_that_offers_more_than_its_sender_has_keeps_no_later_one_out():
    """Otherwise, a brief spike of the base fee could block a peer's later transactions, including the withdrawal
    of its stake.
    """
    stage = ChainStage()
    client = stage.clients[0]
    wallet_wei = stage.job.wallets.of(client.keypair.address)
    stage.chain.execution.base_fee_wei = wallet_wei // client.gas_limit() * 3
    values_wei = [7, wallet_wei * 95 // 100, 1]
    for value_wei in values_wei:
        client.submit("treasury", "fund", value_wei=value_wei)
    stage.run(200.0)
    assert stage.job.treasury.held_wei() == sum(values_wei)
    receipts = [receipt for block in stage.chain.blocks for receipt in block.receipts]
    assert all(receipt.priority_fee_wei <= receipt.max_fee_wei for receipt in receipts)


def test_who_cannot_even_pay_the_tip_signs_no_call_with_a_cap_below_it():
    """No real node would take one (EIP-1559)."""
    stage = ChainStage()
    client = stage.clients[0]
    stage.chain.execution.base_fee_wei = 7
    client.submit("treasury", "fund", value_wei=stage.job.wallets.of(client.keypair.address) - 10**12)
    stage.run(20.0)
    [waiting] = stage.chain.mempool.pending()
    assert waiting.priority_fee_wei <= waiting.max_fee_wei


def test_the_owner_of_a_job_pays_more_as_well():
    """Otherwise, one attacker could censor the owner's funding, and the job would abort before it begins."""
    stage = busy(load=3.0)
    keypair = stage.clients[0].keypair
    Owner(keypair, stage.chain).call("treasury", "fund", gas_limit=200_000, value_wei=7)
    stage.run(300.0)
    assert stage.job.treasury.held_wei() == 7


def test_without_others_no_bid_is_raised():
    stage = ChainStage()
    stage.clients[0].submit("treasury", "fund", value_wei=7)
    stage.run(60.0)
    assert not stage.clients[0].raised


def test_what_waits_for_too_long_is_dropped_and_its_sender_sends_it_again():
    stage = ChainStage(expiry_s=5.0, base_fee_wei=GWEI)
    stage.send(stage.make(0, 0, max_fee_wei=GWEI // 2, priority_fee_wei=1))  # under the base fee
    stage.send(stage.make(1, 1))  # behind a gap in the nonces
    stage.run(7.9)
    assert (stage.chain.expired, len(stage.chain.mempool)) == (2, 0)
    stage = ChainStage(expiry_s=3.0, gas_limit=1_000_000)
    stage.chain._includes = lambda transaction: stage.env.now > 21.0  # censored for ten blocks
    stage.clients[0].submit("treasury", "fund", value_wei=7)
    stage.run(40.0)
    assert stage.job.treasury.held_wei() == 7


def test_what_was_dropped_and_is_sent_again_can_wait_as_long_as_before():
    stage = ChainStage(expiry_s=5.0)
    stage.chain._includes = lambda transaction: stage.env.now > 9.0
    again = stage.send(stage.make(0, 0))
    stage.send(again, at_s=8.5)
    assert [block for block in stage.run(12.5) if block] == [[(0, 0)]]
    assert stage.chain.expired == 1


def test_where_forks_happen_the_others_get_the_same_places_later():
    plain, later = busy(), busy(reorgs=((1e9, 2),))
    plain.run(7.0)
    later.run(11.0)
    assert [b.hash for b in plain.chain.blocks] == [b.hash for b in later.chain.blocks]


def test_a_small_deposit_does_not_stop_calls_when_all_get_dearer():
    """The cap of an eighth of the stake must not include the base fee. Otherwise, a rising base fee would stall a
    transaction, and all later ones behind it.
    """
    stage = busy(load=8.0, deposit_wei=10**6 * GWEI)
    for _ in range(3):
        stage.clients[0].submit("treasury", "fund", value_wei=7)
    stage.run(600.0)
    assert stage.job.treasury.held_wei() == 21
