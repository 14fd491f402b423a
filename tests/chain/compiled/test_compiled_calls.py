"""Calls, views, events, reasons and money of compiled contracts."""

import json
import sys

import numpy as np
import pytest

from contracts_model.abi import AbiError
from contracts_model.deployment import Call
from contracts_model.keccak import keccak256
from contracts_model.runtime import Contract, Revert, external
from simdfl.chain.compiled.settings import GENESIS_TIMESTAMP_S
from simdfl.errors import UserError
from simdfl.protocols.node import Compiled
from simdfl.units import ETHER
from tests.support.compiled import (
    ALICE,
    BALANCE_WEI,
    BOB,
    OWNER,
    POOL_WEI,
    REWARD_WEI,
    Stage,
    of_probe,
    probe_and_bank,
)

ENTRY = (BOB, -2, ("é", ""))


@pytest.fixture
def stage():
    return Stage(probe_and_bank())


def test_an_inner_call_moves_money_and_logs_under_the_callees_name(stage):
    deposited, posted = stage.send("post", 5, value_wei=100).events
    assert deposited == ("bank", "Deposited", {"from": stage.job.addresses["probe"], "amount": 100 - REWARD_WEI})
    block = {"number": 1, "time": GENESIS_TIMESTAMP_S + 12, "fee": 9, "parent": (1000).to_bytes(32)}
    assert posted == ("probe", "Posted", {"step": 5, "who": ALICE} | block)
    assert stage.balance("bank") == BALANCE_WEI - stage.balance(ALICE) == 100 - REWARD_WEI


def test_a_revert_undoes_storage_money_and_events_and_names_the_callees_error(stage):
    outcome = stage.send("post", 0, value_wei=2 * ETHER + REWARD_WEI)
    assert outcome.reason == f"TooMuch(wanted={2 * ETHER}, who=0x{ALICE.hex()})"
    assert (outcome.events, stage.read("posts"), stage.balance(ALICE)) == ((), 0, BALANCE_WEI)


def test_a_caught_revert_undoes_only_the_inner_call(stage):
    assert stage.send("attempt", value_wei=2 * ETHER)[1:] == ("", ())
    assert (stage.read("cells", 0), stage.balance("probe")) == (0, POOL_WEI + 2 * ETHER)


@pytest.mark.parametrize(
    ("how", "reason"),
    [
        (0, "told you"),
        (1, "without a reason"),
        (2, "without a reason"),
        (3, "underflow"),
        (4, "by zero"),
        (6, "0xfe"),
    ],
)
def test_transactions_and_views_tell_why_they_fail(stage, how, reason):
    assert reason in stage.send("fail", how).reason
    with pytest.raises(Revert, match=reason):
        stage.read("fail", how)


def test_gas_runs_out_before_within_and_below_a_call(stage):
    for gas_limit in (21_000, 60_000):
        assert stage.send("fill", 3, 1, b"", gas_limit=gas_limit) == (gas_limit, "out of gas", ())
    assert stage.read("cells", 0) == 0
    assert stage.send("fail", 5, gas_limit=40_000).reason == "out of gas"


def test_value_needs_a_payable_function_and_a_balance(stage):
    assert "takes no value" in stage.send("pick", "a", value_wei=1).reason
    assert "balance" in stage.send("receive", value_wei=BALANCE_WEI + 1).reason
    assert stage.send("receive", value_wei=3).succeeded
    assert stage.balance("probe") == POOL_WEI + 3


def test_money_that_a_contract_destroys_goes_to_address_zero(stage):
    for heir in (BOB, bytes(20), BOB):
        assert stage.send("spawn", heir, value_wei=5).succeeded
    assert (stage.balance(BOB), stage.balance(bytes(20))) == (BALANCE_WEI + 10, 5)


def test_a_created_contract_logs_under_the_name_of_the_one_called(stage):
    assert [event[:2] for event in stage.send("branch").events] == [("probe", "Deposited")]


def test_a_contracts_own_abi_names_the_fields_of_an_event_that_two_declare():
    bank = of_probe("Bank")
    other = Compiled(json.dumps(bank.abi).replace('"amount"', '"wei"'), bank.bytecode)
    stage = Stage({"bank": bank, "other": other})
    for name, field in (("bank", "amount"), ("other", "wei")):
        assert stage.send("deposit", to=name, value_wei=2).events[0].fields[field] == 2


def test_indexed_unnamed_and_anonymous_fields(stage):
    mixed, hidden = stage.send("show", ENTRY).events
    assert mixed.fields == {"label": keccak256(b"label"), "_1": -3, "sign": -1, "entry": ENTRY}
    assert hidden[1:] == ("Log", {"topics": (), "data": (7).to_bytes(32)})


def test_structs_arrays_and_numpy_values_come_back_as_plain_ones(stage):
    by_name = {"tags": ["é", ""], "score": np.int64(-2), "who": f"0x{BOB.hex()}"}
    echoed = stage.read("echo", [ENTRY, by_name], np.array([[1, 2]]), b"abcd", np.True_)
    assert echoed == ((ENTRY, ENTRY), ((1, 2),), b"abcd", True)


def test_an_overload_is_chosen_by_its_arguments_or_its_signature(stage):
    for function, value, chosen in (
        ("pick", "a", "string"),
        ("pick", 256, "uint256"),
        ("pick(uint8)", 1, "uint8"),
    ):
        assert stage.send(function, value).events[0].fields == {"overload": chosen}


@pytest.mark.parametrize(
    ("call", "told"),
    [
        (("pick", 1), r"2 of its overloads.*pick\(uint8\)"),
        (("pick", -1), "none of its overloads"),
        (("psot", 1), "did you mean 'post'"),
        (("post",), r"must be \[step\]"),
        (("post", 0.5), "step must be a whole number"),
        (("pay", 3), "to must be an address"),
        (("pay", "bnak"), "to must be an address"),
        (("show", (BOB, 2**15, [])), "entry.score must be .* int16"),
        (("show", (BOB, 1, "ab")), "entry.tags must be a list"),
        (("echo", [], [[1]], b"abcd", True), r"pairs\[0\]"),
        (("echo", [], [], b"abc", True), "tag must be 4 bytes"),
        (("echo", [], [], b"abcd", 2), "flag must be a bool"),
    ],
)
def test_a_wrong_call_names_its_mistake(stage, call, told):
    with pytest.raises(AbiError, match=told):
        stage.read(*call)


def test_a_view_sees_the_state_after_its_block_and_changes_nothing(stage):
    stage.send("fill", 1, 4, b"")
    stage.send("receive", value_wei=3)
    stage.send("fill", 1, 0, b"")
    assert stage.read("fill", 1, 9, b"") is None
    assert [stage.read("cells", 0, after=number) for number in range(4)] == [0, 4, 4, 0]
    for number, balance in enumerate([POOL_WEI, POOL_WEI, POOL_WEI + 3]):
        assert stage.read("status", after=number)[:3] == (max(1, number), balance, ALICE)


def test_a_call_that_an_adversary_only_tries_leaves_nothing(stage):
    stage.send("receive")
    with stage.job.taken_back():
        assert stage.job.execute(Call(ALICE, "probe", "post", (0,), 100), 12, 10**6).succeeded
    assert (stage.read("posts"), stage.balance(ALICE)) == (0, BALANCE_WEI)


def test_only_the_256_blocks_before_have_a_hash(stage):
    for _ in range(259):
        stage.send("receive", gas_limit=0)
    hashes = [int.from_bytes(stage.read("hashOf", number, after=258)) for number in (1, 2, 257, 258)]
    assert hashes == [0, 1002, 1257, 0]


def test_calls_nest_as_deep_as_gas_allows(stage):
    assert stage.read("depth", 380) == 380


class Purse(Contract):
    @external
    def held(self, ctx):
        return self.balance_wei()

    @external
    def give(self, ctx, to: bytes):
        self.pay(to, self.balance_wei())


def test_python_and_compiled_contracts_pay_each_other():
    stage = Stage(probe_and_bank() | {"purse": Purse})
    stage.send("pay", "purse", value_wei=8)
    stage.send("give", stage.job.addresses["probe"], to="purse")
    assert [stage.read("held", to="purse", after=number) for number in range(3)] == [0, 8, 0]
    assert stage.read("status")[1] == POOL_WEI + 8


def test_only_a_first_contract_with_a_payable_constructor_gets_the_pool(stage):
    assert stage.balance("probe") == BALANCE_WEI - stage.balance(OWNER) == POOL_WEI
    assert Stage(dict(reversed(probe_and_bank().items()))).balance(OWNER) == BALANCE_WEI


def test_the_constructor_takes_the_terms_and_arguments_by_name():
    stage = Stage(probe_and_bank(lambda terms: {"reward_": terms.n_peers, "bank_": terms.members[1]}))
    assert (stage.read("reward"), stage.read("bank")) == (2, BOB)


@pytest.mark.parametrize(
    ("kind", "told"),
    [
        (of_probe("Probe"), r"must be \[bank_, reward_\]"),
        (of_probe("Probe", lambda terms: 3), "got 3"),
        (of_probe("Probe", [BOB, -1]), "reward_ must be"),
        (of_probe("Probe", [BOB, 13]), "reverts with 'unlucky'"),
        (Compiled([], "00"), "creation bytecode"),
        (Compiled([], "5f1e"), "0x1e.*prague"),  # CLZ came with Osaka
        (Compiled([], "63ffffffff51"), "16,777,216 gas"),  # loads memory at 4 GB
        (Compiled([], "60ef5f5360015ff3"), "0xEF"),
        (Compiled([], "6160015ff3"), "24,577 bytes"),
        (Compiled([], bytes(49_153)), "49,153 bytes"),
    ],
)
def test_a_failed_deployment_gets_one_sentence(kind, told):
    with pytest.raises(UserError, match=rf"\A.*'mine' cannot be deployed.*{told}.*\Z"):
        Stage({"mine": kind})


def test_a_missing_extra_is_named(monkeypatch):
    monkeypatch.setitem(sys.modules, "eth", None)
    with pytest.raises(UserError, match=r"simdfl\[compiled\]"):
        Stage(probe_and_bank())
