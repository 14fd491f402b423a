"""Transactions in Ethereum's form, and a replica that follows a node which this test plays."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import replace

import pytest

rlp = pytest.importorskip("rlp")
pytest.importorskip("eth_abi")

from simdfl.chain import ethereum  # noqa: E402
from simdfl.chain.account import Owner  # noqa: E402
from simdfl.crypto.hashing import keccak256  # noqa: E402
from simdfl.crypto.signatures import recover  # noqa: E402
from simdfl.live.deployment import Deployed  # noqa: E402
from simdfl.live.replica import Divergence, Replica  # noqa: E402
from simdfl.live.rpc import to_hex  # noqa: E402

TOPIC = keccak256(b"Funded(uint256)")
DEPLOYED = Deployed(6, defaultdict(lambda: TOPIC))


@pytest.mark.parametrize("size", [0, 1, 54, 55, 56, 255, 256])
def test_rlp_is_that_of_ethereums_library(size: int) -> None:
    item = [b"\x7f" * size, b"\x80" * size, size, 2**256 - 1, [], [[b"a"] * size]]
    assert ethereum.rlp(item) == rlp.encode(item)


def test_contracts_stand_where_ethereum_creates_them_and_elsewhere_for_each_job() -> None:
    sender = bytes.fromhex("6ac7ea33f8831ea9dcc53393aaa88b25a785dbf0")
    assert ethereum.created(sender, 0).hex() == "cd234a471b72ba2f1ccf0a70fcaba648a5eecd8d"
    one, other = (ethereum.EthereumJob(bytes(31) + bytes([last])) for last in (0, 1))
    assert not {*one.addresses.values()} & {*other.addresses.values()}


def funded(world) -> tuple[Replica, dict, bytes]:
    """Return a fresh replica, and the block in which a node has taken 5 wei of peer 0 for the reward pool."""
    replica, keypair, sent = Replica(world, world.env, lambda *_: None), world.peers[0].keypair, []
    replica.job = replica.execution.job = replica.job.copy()
    replica.submit = lambda transaction, raw: sent.append(raw)
    Owner(keypair, replica).call("treasury", "fund", gas_limit=90_000, value_wei=5)
    [raw] = sent
    fields = rlp.decode(raw[1:])
    signature = fields[10].rjust(32, b"\0") + fields[11].rjust(32, b"\0") + fields[9].rjust(1, b"\0")
    assert recover(keccak256(b"\x02" + rlp.encode(fields[:9])), signature) == keypair.address
    keys = [
        "chainId",
        "nonce",
        "maxPriorityFeePerGas",
        "maxFeePerGas",
        "gas",
        "to",
        "value",
        "input",
        "accessList",
        "yParity",
        "r",
        "s",
    ]
    told = {key: to_hex(field or b"\0") for key, field in zip(keys, fields)} | {"from": to_hex(keypair.address)}
    log = {"address": told["to"], "topics": [to_hex(TOPIC)], "data": to_hex((5).to_bytes(32))}
    header = {"timestamp": "0x1", "baseFeePerGas": "0x7", "gasUsed": hex(50_000)}
    receipt = {"status": "0x1", "gasUsed": hex(50_000), "logs": [log]}
    return replica, header | {"transactions": [told], "receipts": [receipt]}, signature


def test_gas_and_fees_are_the_nodes_and_the_hash_is_the_auditors(world) -> None:
    replica, real, signature = funded(world)
    address = world.peers[0].keypair.address
    before_wei = replica.job.wallets.of(address)
    block = replica.follow(real, DEPLOYED, 1.0)
    [receipt] = block.receipts
    assert (receipt.gas_used, receipt.signature, replica.job.treasury.pot) == (50_000, signature, 5)
    assert before_wei - replica.job.wallets.of(address) == 5 + 50_000 * (7 + replica.profile.priority_fee_wei)
    assert not len(replica.mempool)
    again, dearer, _ = funded(world)
    dearer["receipts"][0]["gasUsed"] = hex(60_000)
    assert replace(again.follow(dearer, DEPLOYED, 1.0), receipts=block.receipts) == block


@pytest.mark.parametrize("key, other", [("status", "0x0"), ("logs", []), ("data", "0x06"), ("topics", ["0x00"])])
def test_a_node_that_says_otherwise_is_a_divergence(world, key: str, other: object) -> None:
    replica, real, _ = funded(world)
    [receipt] = real["receipts"]
    (receipt if key in receipt else receipt["logs"][0])[key] = other
    with pytest.raises(Divergence):
        replica.follow(real, DEPLOYED, 1.0)
