"""Plays with the anchor contract: stakes, majorities that are handed on, the last anchor, and none at all."""

from __future__ import annotations

from hashlib import sha256
from typing import Any

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from contracts_model import Call, Outcome, Phase
from contracts_model.anchor import ANCHOR_TOPIC, AnchorJob, anchor_body, anchor_window_s
from contracts_model.formats import mask_words, message_digest
from contracts_model.storage import mask_of
from simdfl.chain.host import ChainHost
from simdfl.crypto.beacon import make_beacon
from simdfl.crypto.signatures import Keypair
from simdfl.protocols.verified.anchoring import anchor_gas_limit
from tests.support.conservation import check_conservation
from tests.support.contract_stage import DEPOSIT, POT, Stage, h, make_terms

WINDOW_S, GAS_LIMIT = 100, 8_000_000
ROOT, OTHER = h("root"), h("other root")


class Base:
    """A base chain with the anchor contract; the first members have founded the job."""

    def __init__(self, members: int = 5, staked: range = range(5), **terms: Any) -> None:
        self.keys = [Keypair.from_seed(h("peer", peer)) for peer in range(members)]
        made = make_terms(self.keys, latecomers=tuple(range(5, members)), probation_steps=1, **terms)
        balances = {key.address: 10 * DEPOSIT for key in self.keys} | {made.owner: POT}
        host = ChainHost(make_beacon("pvss_ldei", "ideal"))
        self.job = AnchorJob(made, host, balances, window_s=WINDOW_S)
        self.now = 0
        self.call(made.owner, "treasury.fund", value=POT)
        for peer in staked:
            self.do(peer, "register", value=DEPOSIT)

    def call(self, who: int | bytes, where: str, *args: Any, value: int = 0) -> Outcome:
        sender = who if isinstance(who, bytes) else self.keys[who].address
        outcome = self.job.execute(Call(sender, *where.split("."), args, value), self.now, GAS_LIMIT)
        check_conservation(self.job)
        return outcome

    def do(self, who: int, function: str, *args: Any, value: int = 0) -> list[str]:
        outcome = self.call(who, f"anchor.{function}", *args, value=value)
        assert outcome.succeeded, outcome.reason
        return [event.name for event in outcome.events]

    def refuse(self, reason: str, who: int | bytes, function: str, *args: Any, value: int = 0) -> None:
        assert reason in self.call(who, f"anchor.{function}", *args, value=value).reason

    def signed(
        self,
        epoch: int,
        signers: list[int],
        root: bytes = ROOT,
        roster: range | list[int] = range(5),
        bans: tuple[int, ...] = (),
        amounts: tuple[int, ...] = (),
    ) -> tuple[Any, ...]:
        def digest(data: bytes) -> bytes:
            return sha256(data).digest()

        said = root, mask_words(mask_of(roster)), mask_words(mask_of(bans)), list(amounts)
        signed = message_digest(digest, self.job.terms.run, ANCHOR_TOPIC, epoch, anchor_body(digest, *said))
        return epoch, *said, signers, [self.keys[peer].sign(signed) for peer in signers]

    def balance(self, peer: int) -> int:
        return self.job.wallets.of(self.keys[peer].address)


def test_more_than_half_anchor_one_epoch_after_the_other():
    base = Base()
    base.refuse("no majority", 0, "anchor", *base.signed(0, [0, 1]))
    assert base.do(0, "anchor", *base.signed(0, [0, 2, 4])) == ["Anchored"]
    base.refuse("there is a later anchor", 1, "anchor", *base.signed(0, [0, 1, 3], OTHER))
    base.do(1, "anchor", *base.signed(1, [0, 1, 3], OTHER))
    assert [base.job.anchor.roots[epoch] for epoch in (0, 1)] == [ROOT, OTHER]


def test_an_anchor_that_never_came_does_not_stop_the_next():
    """Attack: be silent when an epoch is anchored and others are away. Without the defence, no later anchor
    counts, and the banned keep their stakes.
    """
    base = Base()
    base.do(0, "anchor", *base.signed(1, [0, 1, 2]))
    base.refuse("there is a later anchor", 0, "anchor", *base.signed(0, [0, 1, 2]))
    base.now += WINDOW_S  # the last second in which the next one may come
    base.refuse("the next anchor may still come", 0, "withdraw")
    base.do(0, "anchor", *base.signed(2, [0, 1, 2]))


def test_signatures_count_once_for_this_epoch_and_this_run_only():
    base = Base()
    base.refuse("one signature a signer", 0, "anchor", *base.signed(0, [0, 0, 2]))
    base.refuse("not signed by that member", 0, "anchor", 0, *base.signed(1, [0, 1, 2])[1:])
    *said, _, proofs = base.signed(0, [0, 1, 2])
    base.refuse("not signed by that member", 0, "anchor", *said, [0, 1, 3], proofs)
    earlier = Base(run=h("an earlier deployment"))
    base.refuse("not signed by that member", 0, "anchor", *earlier.signed(0, [0, 1, 2]))


def test_an_anchor_names_somebody_to_sign_the_next_and_bans_nobody_before_it_has_a_stake():
    base = Base(members=9)
    base.refuse("only who has a stake", 0, "anchor", *base.signed(0, [0, 1, 2], roster=[]))
    base.refuse("only who has a stake", 0, "anchor", *base.signed(0, [0, 1, 2], bans=(8,)))


def test_every_majority_is_named_by_the_one_before():
    """Members that never staked, or lost their seat, have no say."""
    base = Base(members=9)
    base.refuse("no majority", 5, "anchor", *base.signed(0, [5, 6, 7, 8], amounts=(0,) * 8 + (POT,)))
    base.refuse("only who has a stake", 0, "anchor", *base.signed(0, [0, 1, 2], roster=[0, 1, 8]))
    base.do(0, "anchor", *base.signed(0, [0, 1, 2], roster=[0, 1, 2], bans=(3,)))
    base.refuse("no majority", 0, "anchor", *base.signed(1, [2, 3, 4]))
    base.do(0, "anchor", *base.signed(1, [1, 2]))


def test_who_stakes_first_does_not_decide_alone():
    """Without the defence, the first peer to stake could name itself the only member, let the others stake, and
    pay itself everything.
    """
    base = Base(staked=range(1))
    base.refuse("no majority", 0, "anchor", *base.signed(0, [0], roster=[0]))
    base.do(1, "register", value=DEPOSIT)
    base.refuse("no majority", 0, "anchor", *base.signed(0, [0, 1], roster=[0, 1]))
    for peer in range(2, 5):
        base.do(peer, "register", value=DEPOSIT)
    base.do(0, "anchor", *base.signed(0, [0, 2, 4]))


def test_the_last_anchor_pays_each_what_it_says():
    base = Base()
    amounts = (DEPOSIT + 500, DEPOSIT, 0, DEPOSIT // 2, DEPOSIT + 1)
    base.refuse("the next anchor may still come", 0, "withdraw")
    base.do(0, "anchor", *base.signed(0, [0, 1, 4], amounts=amounts))
    base.refuse("there is a later anchor", 0, "anchor", *base.signed(1, [0, 1, 4]))
    for peer, amount in enumerate(amounts):
        before = base.balance(peer)
        if amount:
            base.do(peer, "withdraw")
        base.refuse("nothing to take", peer, "withdraw")
        assert base.balance(peer) - before == amount


def test_without_a_last_anchor_stakes_are_paid_back_as_the_last_one_left_them():
    base = Base()
    base.do(0, "anchor", *base.signed(0, [0, 1, 4], roster=[0, 1, 2], bans=(3,)))  # 4 has left
    base.now += WINDOW_S + 1
    base.refuse("too late", 0, "anchor", *base.signed(1, [0, 1, 4], roster=[0], amounts=(POT, 0, 0, 0, 0)))
    base.refuse("nothing to take", 3, "withdraw")
    for peer in (0, 1, 2, 4):
        base.do(peer, "withdraw")
        assert base.balance(peer) == 10 * DEPOSIT
    assert base.job.wallets.of(base.job.terms.owner) == POT + DEPOSIT  # with what the banned has lost


def test_who_stakes_again_does_not_put_off_what_others_get_back():
    """Attack: take one's stake back when no anchor has come, and stake again. Without the defence, nobody else
    gets its own back.
    """
    base = Base()
    base.now += WINDOW_S + 1
    base.do(4, "withdraw")
    base.do(4, "register", value=DEPOSIT)
    for peer in range(5):
        base.do(peer, "withdraw")
        assert base.balance(peer) == 10 * DEPOSIT


def test_strangers_do_nothing():
    base = Base()
    stranger = Keypair.from_seed(h("stranger")).address
    base.refuse("not invited", stranger, "anchor", *base.signed(0, [0, 1, 2]))
    base.refuse("already registered", 0, "register", value=DEPOSIT)


@settings(max_examples=40, deadline=None)
@given(st.lists(st.integers(0, 2 * DEPOSIT + POT // 3), min_size=5, max_size=5))
@example([DEPOSIT + POT, *[DEPOSIT] * 4])
@example([DEPOSIT + POT + 1, *[DEPOSIT] * 4])
def test_nobody_is_promised_more_than_there_is(amounts):
    base = Base()
    settled = base.call(0, "anchor.anchor", *base.signed(0, [0, 1, 2], amounts=tuple(amounts)))
    assert settled.succeeded == (sum(amounts) <= POT + 5 * DEPOSIT)
    if settled.succeeded:
        for peer, amount in enumerate(amounts):
            assert base.call(peer, "anchor.withdraw").succeeded == (amount > 0)


@pytest.mark.parametrize("value", [0, DEPOSIT - 1, DEPOSIT + 1])
def test_stakes_are_exact(value):
    base = Base(members=6)
    base.refuse("exact", 5, "register", value=value)


@pytest.mark.parametrize("members", [5, 300])
def test_the_last_anchor_of_a_large_job_has_enough_gas(members: int) -> None:
    """Otherwise, no rewards would be paid, and banned peers would get their stakes back."""
    base, everybody = Base(members, range(members)), range(members)
    base.do(0, "anchor", *base.signed(0, [0, 1, 2], roster=everybody))
    most = list(everybody[: members // 2 + 1])
    last = base.signed(1, most, OTHER, everybody, amounts=(DEPOSIT - 1,) * members)
    outcome = base.job.execute(Call(base.keys[0].address, "anchor", "anchor", last), 0, anchor_gas_limit(members))
    assert outcome.succeeded, outcome.reason
    assert outcome.gas_used > 0.9 * anchor_gas_limit(members) - 400_000


def test_an_anchor_names_a_block_members_and_an_amount_for_each_or_none():
    base = Base(members=6)
    base.refuse("no such anchor", 0, "anchor", *base.signed(0, [0, 1, 2], bytes(32)))
    base.refuse("no such anchor", 0, "anchor", *base.signed(0, [0, 1, 2], amounts=(DEPOSIT,) * 5))
    *said, _, proofs = base.signed(0, [0, 1, 2])
    base.refuse("no such signer", 0, "anchor", *said, [0, 1, 2**200], proofs)


def test_nobody_stakes_after_the_last_anchor():
    base = Base(members=6)
    base.do(0, "anchor", *base.signed(0, [0, 1, 2], amounts=(DEPOSIT,) * 6))
    base.refuse("the job is settled", 5, "register", value=DEPOSIT)


def test_the_base_chain_waits_for_an_epoch_whose_dealing_begins_anew_again_and_again():
    """Otherwise, Byzantine peers could delay the first anchor past its deadline by dealing nothing, and get their
    stakes back.
    """
    stage = Stage(9, deal_s=10_000).until_deal()
    while stage.phase == Phase.DEAL:
        stage.deadline()
    assert 10.8 * stage.now < anchor_window_s(stage.terms), "liars can slow the channel's clock down so much"


def test_the_base_chain_waits_for_a_case_that_waits_at_the_end():
    stage = Stage(vote_s=100_000).until_step(0)
    while stage.phase < Phase.DONE:
        stage.deadline()
    ends_s = stage.job.ledger.clock.deadline_s + stage.terms.court_s
    assert 10.8 * ends_s < anchor_window_s(stage.terms), "liars can slow the channel's clock down so much"


def test_the_owner_gets_its_money_back_if_nobody_stakes() -> None:
    """Attack: let nobody stake. Without the defence, the owner of the job would never get its money back."""
    base = Base(staked=range(0))
    base.now, owner = 1, base.job.terms.owner
    base.refuse("not the owner", 0, "close_books")
    assert base.call(owner, "anchor.close_books").succeeded
    assert base.job.wallets.of(owner) == POT
    base.refuse("settled", 0, "register", value=DEPOSIT)


def test_the_owner_need_not_wait_for_liars_that_leave_their_stakes_there() -> None:
    base = Base(staked=range(2))
    base.now, owner = WINDOW_S, base.job.terms.owner
    base.refuse("may still come", owner, "close_books")
    base.now += 1
    assert base.call(owner, "anchor.close_books").succeeded
    assert base.job.wallets.of(owner) == POT
    base.do(0, "withdraw")
    assert base.job.wallets.of(base.keys[0].address) == 10 * DEPOSIT


def test_after_the_last_anchor_the_owner_takes_only_what_it_has_paid_since() -> None:
    """A late payment must not stay in the reward pool for ever, and its refund must leave the peers' payouts
    intact.
    """
    base = Base()
    base.do(0, "anchor", *base.signed(0, range(3), amounts=[DEPOSIT + 5] * 5))
    base.do(1, "withdraw")
    owner, wallets = base.job.terms.owner, base.job.wallets
    before = wallets.of(owner)
    assert base.call(owner, "treasury.fund", value=77).succeeded
    assert base.call(owner, "anchor.close_books").succeeded
    assert wallets.of(owner) == before
    for peer in (0, 2, 3, 4):
        base.do(peer, "withdraw")
        assert wallets.of(base.keys[peer].address) == 10 * DEPOSIT + 5
