"""A user's contracts take ordinary types, and pay for their bytes in gas, bandwidth and time."""

import numpy as np
import pytest

from contracts_model.abi import AbiError, Address, Bytes32, Int, Uints, decode, encode
from contracts_model.runtime import Contract, external, payable, require
from simdfl.errors import UserError
from simdfl.protocols.node import Node
from tests.support.conservation import check_conservation
from tests.support.nodes import run, world_of

N, STEPS = 4, 3
TYPES = ("string", "bool", "int256", "address[]", "bytes32", "uint256[]", "string[][]")
VALUES = ("Qm→", True, -5, (b"a" * 20,), b"h" * 32, (1, 2), (("x", ""), ()))


class Board(Contract):
    @external
    def show(self, ctx, step: int, content: bytes):
        self.log(ctx, "Done", step=step, content=content)

    reveal = show

    @external
    def typed(
        self,
        ctx,
        step: int,
        a: str,
        b: bool,
        c: Int,
        d: list[Address],
        e: Bytes32,
        f: Uints,
        g: "list[list[str]]",  # noqa: UP037  (users may still quote a type)
    ):
        require((a, b, c, d, e, f, g) == VALUES, "other values")
        self.log(ctx, "Done", step=step, members=list(d), count=np.int64(3))

    @external
    def odd(self, ctx, step: int):
        self.log(ctx, "Done", members={1})


def calling(function, *args, **changes):
    class Caller(Node):
        pattern = "all"
        contracts = {"board": Board}

        def run(self):
            for step in range(self.steps):
                self.submit("board", function, step, *args)
                self.record("seen", len((yield from self.events("Done", N))))
                self.finish(self.initial_weights)

    return run(Caller, {"peers.count": N, "protocol.steps": STEPS}, changes)


def seen(result):
    return {row["value"] for row in result.recorded}


def gas(result):
    return result.calls[0]["gas"] / (N * STEPS)


def test_ordinary_types_reach_the_contract_and_its_events():
    assert Board.typed.abi_types[1:] == TYPES
    assert seen(calling("typed", *VALUES)) == {N}


def test_they_are_encoded_as_the_abi_says():
    words = encode(("int256", "bool", "address", "string"), (-1, True, b"\xaa" * 20, "é")).hex(" ", 32).split()
    assert words == ["ff" * 32, *(word.zfill(64) for word in ("1", "aa" * 20, "80", "2")), "c3a9".ljust(64, "0")]
    assert decode(TYPES, encode(TYPES, VALUES)) == VALUES


@pytest.mark.parametrize(
    ("kind", "value"), [("bool", 2), ("address", b"a"), ("int256", 2**255), ("string", b"a"), ("string[]", "ab")]
)
def test_a_value_of_another_type_is_refused(kind, value):
    with pytest.raises(AbiError):
        encode([kind], [value])


def test_an_unknown_type_is_refused_with_its_parameter():
    def score(self, ctx, accuracy: list[float]): ...

    with pytest.raises(AbiError, match="accuracy"):
        external(score)


def test_an_event_that_has_no_encoding_is_refused_by_name():
    with pytest.raises(UserError, match=r"Done.*set"):
        calling("odd")


def test_gas_does_not_depend_on_the_name_of_a_function():
    assert gas(calling("reveal", b"")) == pytest.approx(gas(calling("show", b"")), abs=24)


def test_logged_bytes_cost_eight_gas_each():
    """A zero byte of calldata costs 4, and a long field also has an offset and a length."""
    assert gas(calling("show", bytes(3200))) - gas(calling("show", b"")) == pytest.approx(
        3200 * 4 + (3200 + 32) * 8, abs=24
    )


def test_a_large_transaction_is_included_and_its_event_is_downloaded():
    result = calling("show", b"x" * 40_000, network={"downlink_mbps": 0.1})
    assert seen(result) == {N}
    assert result.peers[0]["received_chain_bytes"] == pytest.approx(N * STEPS * 40_000, rel=0.01)
    assert result.summary["step_s"] >= N * 40_000 * 8 / 1e5


def test_one_that_no_block_can_take_is_refused_with_the_limit():
    with pytest.raises(UserError, match="16,777,216"):
        calling("show", b"x" * 500_000)


@pytest.mark.parametrize("confirmations", [0, 12])
def test_peers_wait_for_finality_and_that_counts_as_waiting_for_blocks(confirmations):
    result = calling("show", b"", chain={"profile": "ethereum_l1", "finality_blocks": confirmations})
    assert seen(result) == {N}
    assert result.summary["chain_s"] == pytest.approx(12 * (1 + confirmations), abs=0.3)


def test_a_revert_tells_its_reason():
    notices = calling("typed", "other", *VALUES[1:]).summary["notices"]
    assert ["other values" in notice for notice in notices if notice.code == "reverted"] == [True]


class Bank(Contract):
    def __init__(self, *base):
        super().__init__(*base)
        self.kept = {"calls": []}

    @payable
    def keep(self, ctx, count: int, succeeds: bool):
        self.kept["calls"] += [1] * count
        self.pay(ctx.sender, 3)
        require(succeeds, "refused")


def banking(count, succeeds):
    class Saver(Node):
        pattern = "all"
        contracts = {"board": Board, "bank": Bank}

        def run(self):
            self.submit("bank", "keep", count, succeeds, value_wei=10)
            yield from self.sleep(10)
            self.finish(self.initial_weights)

    world = world_of(Saver, {"peers.count": N, "protocol.steps": 1})
    return world.run(), world.chain.job


@pytest.mark.parametrize("succeeds", [True, False])
def test_money_and_plain_attributes_change_only_if_a_call_succeeds(succeeds):
    _, job = banking(2, succeeds)
    assert job.contracts["bank"].balance_wei() == succeeds * N * (10 - 3)
    assert len(job.contracts["bank"].kept["calls"]) == succeeds * N * 2
    check_conservation(job)


def test_a_new_plain_entry_costs_a_cold_storage_slot():
    few, many = (banking(count, True)[0].calls[0]["gas"] for count in (1, 11))
    assert many - few == N * 10 * 22_100
