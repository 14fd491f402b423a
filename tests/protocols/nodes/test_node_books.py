"""Views, receipts, accounts and events of a node's contracts, also where a server owns them."""

import json

import pytest

from contracts_model.runtime import Contract, external, payable, require
from contracts_model.storage import Mapping, Variable
from simdfl.errors import UserError
from simdfl.results.metrics.run_metrics import run_figures
from tests.support.conservation import check_conservation
from tests.support.nodes import (
    STEPS,
    N,
    PlainFedAvg,
    codes,
    each_step,
    noticed_keys,
    notices,
    recorded,
    run,
    world_of,
)

ONCE = {"protocol.steps": 1}


class Bank(Contract):
    paid = Mapping()
    total = Variable()

    @payable
    def deposit(self, ctx):
        require(ctx.value_wei, "nothing paid")
        self.paid[ctx.sender] += ctx.value_wei
        self.total += ctx.value_wei

    @external
    def take(self, ctx, amount_wei: int):
        self.pay(ctx.sender, amount_wei)
        self.log(ctx, "Taken", amount_wei=amount_wei)
        self.log(ctx, "Thanked", note=b"\x01")

    @external
    def grow(self, ctx, more: int):
        require(more, "no growth")
        self.total += more
        return self.total

    @external
    def reward(self, ctx, step: int, peer: int):
        require(ctx.sender == self.terms.owner, "not the owner")
        self.pay(self.terms.members[peer], self.terms.reward_wei)
        self.log(ctx, "Rewarded", step=step)


def banking(body, *changes, **attributes):
    return run(each_step(body, contracts={"bank": Bank}, **attributes), ONCE, *changes)


def paying(taken_wei):
    def body(node):
        yield from node.receipt(node.submit("bank", "deposit", value_wei=100))
        yield from node.receipt(node.submit("bank", "take", taken_wei))

    return body


def test_a_view_changes_nothing_and_shows_only_blocks_that_have_arrived():
    seen = set()

    def body(node):
        sent = node.submit("bank", "deposit", value_wei=5)
        yield from node.sleep(2.1)  # the block exists, and is under way
        before = node.read("bank", "total")
        yield from node.receipt(sent)
        own = node.read("bank", "paid", node.terms.members[node.index])
        seen.add((before, own, node.read("bank", "grow", 1), node.read("bank", "total")))

    banking(body, {"chain.block_time_s": 2, "network.access_latency_ms": 300})
    assert seen == {(0, 5, 5 * N + 1, 5 * N)}


def test_a_view_that_reverts_tells_its_reason():
    with pytest.raises(UserError, match="no growth"):
        banking(lambda node: node.sleep(node.read("bank", "grow", 0)))


@pytest.mark.parametrize(
    ("how", "reason"),
    [({"value_wei": 1}, ""), ({}, "nothing paid"), ({"value_wei": 1, "gas_limit": 25_000}, "out of gas")],
)
def test_a_receipt_has_the_reason_and_a_failed_payment_is_no_stake(how, reason):
    def body(node):
        return (yield from node.receipt(node.submit("bank", "deposit", **how))).reason == reason

    result = banking(body)
    assert recorded(result) == [True] * N
    assert {row["deposit_in_wei"] for row in result.accounts} == {"0" if reason else "1"}
    assert ("gas_limit" in notices(result)) == ("gas_limit" in how)


@pytest.mark.parametrize(
    ("taken_wei", "removes_peers", "returned_reward_slashed_held"),
    [
        (130, True, ["100", "30", "0", "0"]),
        (0, True, ["0", "0", "0", "100"]),
        (0, False, ["0", "0", None, None]),
        (40, True, [None, None, "0", None]),
    ],
)
def test_accounts_split_payments_and_leave_unknown_amounts_empty(
    taken_wei, removes_peers, returned_reward_slashed_held
):
    result = banking(paying(taken_wei), removes_peers=removes_peers)
    row = result.accounts[0]
    assert [
        row[f"{key}_wei"] for key in ("deposit_out", "reward", "slashed", "held")
    ] == returned_reward_slashed_held
    fees_wei = sum(int(event["fee_wei"] or 0) for event in result.events if event["sender"] == 0)
    assert int(result.peers[0]["balance_wei"]) == 1000 * 10**18 - 100 + taken_wei - fees_wei
    assert run_figures(result)["honest_banned"] == (0 if removes_peers else None)


def test_the_table_of_events_has_each_transactions_gas_once():
    result = banking(paying(7), {"protocol.steps": 2})
    own = [(row["step"], row["name"], json.loads(row["fields"])) for row in result.events if row["sender"] == 3]
    events = [("", {}), ("Taken", {"amount_wei": 7}), ("Thanked", {"note": "01"})]
    assert own == [(step, *event) for step in (0, 1) for event in events]
    assert sum(row["gas"] or 0 for row in result.events) == sum(row["gas"] for row in result.calls)


def test_a_stake_that_no_code_reads_is_said_to_have_no_effect():
    stake = {"contracts.deposit_wei": 3}
    assert "contracts.deposit_wei" in noticed_keys(banking(paying(0), stake))
    assert "contracts.deposit_wei" not in noticed_keys(
        banking(lambda node: node.sleep(node.terms.deposit_wei), stake)
    )


def test_a_server_owns_the_contracts_pays_their_fees_and_waits_for_blocks():
    class Paying(PlainFedAvg):
        contracts = {"bank": Bank}
        has_store = True

        def combine(self, updates):
            self.submit("bank", "reward", self.step, 2)
            yield from self.events("Rewarded")
            return (yield from self.get((yield from self.put((yield from self.aggregate(updates))))))

    world = world_of(Paying, {"contracts.reward_wei": 11, "chain.block_time_s": 6})
    result = world.run()
    check_conservation(world.chain.job)
    assert (result.params == run(PlainFedAvg).params).all()
    assert [int(row["net_wei"]) for row in result.accounts] == [0, 0, 11 * STEPS, *[0] * (N - 3)]
    assert {row["sender"] for row in result.events} == {-1}
    assert 5 < run_figures(result)["chain_s"] < run_figures(result)["step_s"] == pytest.approx(6, abs=0.1)


class Lists(Contract):
    held = Mapping()
    last = Variable(empty=-1)

    @external
    def append(self, ctx, value: int):
        self.held[0] = self.held[0] or [9]
        self.held[0].append(value)
        self.last = value
        self.log(ctx, "Held", values=self.held[0])
        require(value < 5, "")

    @external
    def by_address(self, ctx):
        self.log(ctx, "Odd", stakes={ctx.sender: 1})


def listing(body):
    return run(each_step(body, contracts={"lists": Lists}), ONCE)


def test_stored_lists_and_defaults_are_reverted_and_events_keep_their_values():
    seen = []

    def body(node):
        for value in (7, 0, 8, 1) if node.index == 0 else ():
            receipt = yield from node.receipt(node.submit("lists", "append", value))
            seen.append((bool(receipt.reason), node.read("lists", "held", 0), node.read("lists", "last")))

    result = listing(body)
    assert seen == [(True, 0, -1), (False, [9, 0], 0), (True, [9, 0], 0), (False, [9, 0, 1], 1)]
    assert [json.loads(row["fields"])["values"] for row in result.events if row["name"]] == [[9, 0], [9, 0, 1]]
    assert "plain_state" in codes(result)


@pytest.mark.parametrize(
    ("body", "named"),
    [
        (lambda node: node.sleep(node.read("lists", "held", 1, 2)), "lists.held"),
        (lambda node: node.receipt(node.submit("lists", "by_address")), "Odd"),
    ],
)
def test_a_wrong_number_of_keys_and_an_event_without_encoding_are_refused(body, named):
    with pytest.raises(UserError, match=named):
        listing(body)


def test_a_model_in_an_event_counts_as_each_peers_download():
    class Board(Contract):
        @external
        def post(self, ctx, model: bytes):
            self.log(ctx, "Posted", model=model, size=len(model))

    def body(node):
        node.submit("board", "post", bytes(3_200))
        yield from node.events("Posted", N)

    figures = run_figures(run(each_step(body, contracts={"board": Board}), ONCE))
    assert figures["honest_served_bytes"] == N * (3_200 + 32)
