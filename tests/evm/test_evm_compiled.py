"""A compiled contract's gas, logs and money equal anvil's under the Prague fork (skips without anvil)."""

from random import Random

import pytest
import rlp

from simdfl.chain.compiled import deployment
from simdfl.chain.compiled.evm import Evm
from simdfl.crypto.hashing import keccak256
from simdfl.units import ETHER
from tests.evm.anvil import HOW_TO_GET, Anvil, find_anvil
from tests.evm.twins import OWNER
from tests.support.compiled import ALICE, BALANCE_WEI, BOB, Stage, probe_and_bank
from tests.support.solidity_committee import TROUBLED, SolidityCommittee, committee_world


@pytest.fixture
def anvil():
    if (program := find_anvil()) is None:
        pytest.skip(HOW_TO_GET)
    chain = Anvil(program, "prague")
    yield chain
    chain.close()


def created_by(owner, nonce):
    return keccak256(rlp.encode([owner, nonce]))[12:]


def mirror(monkeypatch, anvil):
    """Repeat every transaction of the EVM on anvil, and assert equal receipts; return the list of their gas."""
    compared = []

    def repeating(method):
        def repeat(evm, sender, to, data, value_wei, gas_limit):
            ours = method(evm, sender, to, data, value_wei, gas_limit)
            fields = {"from": sender, "input": data} | ({"to": to} if method.__name__ == "send" else {})
            transaction = {key: f"0x{value.hex()}" for key, value in fields.items()}
            transaction |= {"value": hex(value_wei), "gas": hex(gas_limit), "gasPrice": "0x0"}
            anvil.ask("eth_sendTransaction", transaction)
            anvil.ask("evm_mine", evm._header.timestamp_s)
            [theirs] = anvil.ask("eth_getBlockReceipts", "latest")
            assert (ours.gas_used, ours.succeeded) == (int(theirs["gasUsed"], 16), theirs["status"] == "0x1")
            logs = [[f"0x{part.hex()}" for part in (log.address, *log.topics)] for log in ours.logs]
            assert logs == [[log["address"], *log["topics"]] for log in theirs["logs"]]
            compared.append(ours.gas_used)
            return ours

        return repeat

    monkeypatch.setattr(Evm, "create", repeating(Evm.create))
    monkeypatch.setattr(Evm, "send", repeating(Evm.send))
    return compared


def drawn_calls(rng):
    """Return a call of each kind, with its value."""
    account = rng.choice([ALICE, BOB, "bank", "probe", rng.randbytes(20), (4).to_bytes(20)])
    wei = rng.choice([0, 100, 100, 2 * ETHER])
    padding = rng.randbytes(rng.choice([0, 300, 1000, 2000]))  # around the calldata floor
    return [
        (("post", 1), wei),
        (("attempt",), wei),
        (("receive",), wei),
        (("branch",), wei),
        (("pay", account), wei),
        (("spawn", rng.choice([account, bytes(20)])), wei),
        (("fill", rng.randrange(9), rng.randrange(1, 3), b""), 0),
        (("fill", rng.randrange(9), 0, padding), 0),
        (("flicker", *rng.choices(range(3), k=3)), 0),
        (("digest", padding, account), 0),
        (("show", (account, -1, ["a" * 40])), rng.choice([0, wei])),
        (("depth", rng.randrange(9)), 0),
        (("fail", rng.randrange(7)), 0),
    ]


@pytest.mark.parametrize("rounds", [8, pytest.param(100, marks=pytest.mark.slow)])
def test_drawn_transactions_cost_and_do_the_same(anvil, monkeypatch, rounds):
    addresses = {"probe": created_by(OWNER, 0), "bank": created_by(OWNER, 1)}
    monkeypatch.setattr(deployment, "address_of", addresses.get)
    for account in (ALICE, BOB, OWNER):
        anvil.fund(account, BALANCE_WEI)
    compared = mirror(monkeypatch, anvil)
    stage = Stage(probe_and_bank(), OWNER)
    assert list(stage.job.creation_gas.values()) == compared
    rng = Random(rounds)
    for _ in range(rounds):
        for call, wei in drawn_calls(rng):
            gas_limit = rng.choice([105_000, 300_000, 300_000])
            assert stage.send(*call, value_wei=wei, gas_limit=gas_limit).gas_used == compared[-1]
        assert stage.read("posts") == anvil.storage(addresses["probe"], 0)
        assert stage.read("cells", 1) == anvil.storage(
            addresses["probe"], int.from_bytes(keccak256((1).to_bytes(32) * 2))
        )
    assert len(compared) == 2 + 13 * rounds
    for account, wei in stage.job.wallets.balances.items():
        assert account == bytes(20) or anvil.balance(account) == wei


@pytest.mark.slow
@pytest.mark.parametrize("changes", [TROUBLED, {}], ids=["troubled", "shipped"])
def test_every_transaction_of_a_committees_run_costs_the_same(anvil, monkeypatch, changes):
    job = committee_world(SolidityCommittee, changes).chain.job
    for account, wei in job.balances.items():
        anvil.fund(account, wei)
    address = created_by(job.terms.owner, 0)
    monkeypatch.setattr(deployment, "address_of", lambda name: address)
    compared = mirror(monkeypatch, anvil)
    world = committee_world(SolidityCommittee, changes)
    assert sum(row["gas"] for row in world.run().calls) == sum(compared) > 0
    assert anvil.balance(address) == world.chain.job.wallets.of(address)
