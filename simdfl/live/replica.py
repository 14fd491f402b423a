"""A peer's own replica of the job's chain, which follows the Ethereum node as a full node does.

It executes every real transaction again on the Python contracts, and checks status and logs against the node's
receipt. So a peer has its own index and storage, which end at the last block that it has received, and every live
run compares the two implementations of the contracts. Gas and fees are the node's.
"""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from contracts_model import Event
from contracts_model.abi import WORD, encode
from contracts_model.draw import Draws, read_draws
from contracts_model.runtime import Logged, Mask
from simdfl.chain.block import Block, block_hash
from simdfl.chain.blockchain import Blockchain
from simdfl.chain.client import ChainClient
from simdfl.chain.ethereum import EthereumJob, Fields
from simdfl.chain.execution import next_base_fee_wei
from simdfl.chain.sources import Found
from simdfl.chain.transaction import Receipt, Transaction
from simdfl.crypto.signatures import ADDRESS_BYTES
from simdfl.errors import SimdflError
from simdfl.kernel import Environment
from simdfl.live.deployment import Deployed
from simdfl.live.rpc import Json, from_hex
from simdfl.network import Message
from simdfl.scenario.contract_terms import name_manifest
from simdfl.simulation import World
from simdfl.trace import Tracer


class Divergence(SimdflError):
    """The Vyper contracts and the Python ones disagree: one of them has a bug."""


class Replica(Blockchain):
    """A job's chain, as far as one process has followed it.

    Parameters
    ----------
    world : World
        A run that has not started; the replica takes its contracts.
    tracer : Tracer
        Receives blocks and contract events.

    Attributes
    ----------
    submit : callable
        ``submit(transaction, raw)`` takes each own transaction to the node.
    """

    def __init__(self, world: World, env: Environment, tracer: Tracer) -> None:
        assert world.chain is not None
        job, profile, manifest = world.chain.job, world.chain.profile, name_manifest(world.manifest)
        super().__init__(env, world.network, job, profile, tracer, manifest=manifest)
        self.history = world.chain.history
        self.place = EthereumJob(self.chain_id)
        self.submit: Callable[[Transaction, bytes], object] = lambda transaction, raw: None
        self._contracts = {address: name for name, address in self.place.addresses.items()}

    # ---- own transactions

    def signing_digest(self, transaction: Transaction) -> bytes:
        """Return the digest of the Ethereum transaction with these fields."""
        return self.place.signing_digest(self._fields(transaction))

    def _fields(self, sent: Transaction) -> Fields:
        fees, to = (sent.priority_fee_wei, sent.max_fee_wei), self.place.addresses[sent.call.contract]
        return Fields(sent.nonce, *fees, sent.gas_limit, to, sent.call.value_wei, sent.calldata)

    def post(self, message: Message) -> None:
        """Send a peer's transaction to the node, unless it is already pending there."""
        self.admit(message.content)

    def admit(self, transaction: Transaction) -> None:
        """Send a transaction to the node, unless it is already pending there."""
        if self._pool(transaction):
            self.submit(transaction, self.place.raw(self._fields(transaction), transaction.signature))

    def note_arrival(self, sender: bytes, nonce: int) -> None:
        """Record that the transaction of another process reaches the node now."""
        self._called_s.setdefault((sender, nonce), self.env.now)

    # ---- the node's blocks

    def follow(self, real: Json, deployed: Deployed, at_s: float) -> Block:
        """Append the node's next block, which was made at `at_s`; see :meth:`~simdfl.live.rpc.Rpc.block`.

        The block's hash is the one that an auditor derives: it covers the gas of the Python contracts.

        Raises
        ------
        Divergence
            If a transaction has another status or other logs than on the Python contracts.
        """
        number = self.tree.place(Found(at_s)).number
        self.tree.settle()
        timestamp_s, base_fee_wei, gas = (int(real[key], 16) for key in ("timestamp", "baseFeePerGas", "gasUsed"))
        self.execution.base_fee_wei = base_fee_wei
        receipts, modelled = list[Receipt](), list[Receipt]()
        for sent, told in zip(real["transactions"], real["receipts"], strict=True):
            transaction = self._transaction(sent)
            call = transaction.call
            outcome = self.job.execute(
                call, timestamp_s, transaction.gas_limit, transaction.calldata, base_fee_wei
            )
            used = outcome._replace(gas_used=int(told["gasUsed"], 16))
            receipts.append(self.execution.settle(transaction, used, number, len(receipts)))
            modelled.append(replace(receipts[-1], gas_used=outcome.gas_used))
            self._compare(receipts[-1], told, deployed)
        self.mempool.remove_included(self.nonces)
        self.execution.base_fee_wei = next_base_fee_wei(base_fee_wei, gas, self.profile.gas_limit)
        self._note_barriers(receipts)
        parent = self.blocks[-1].hash if self.blocks else self.chain_id
        name = block_hash(number, timestamp_s, parent, base_fee_wei, modelled)
        events = tuple(event for receipt in receipts for event in receipt.events)
        block = Block(number, timestamp_s, parent, name, base_fee_wei, gas, tuple(receipts), events)
        self._append(block, at_s)
        return block

    def _transaction(self, sent: Json) -> Transaction:
        """Return a transaction of the node's block. Only members and the owner have funds to send one."""
        contract, calldata = self._contracts[from_hex(sent["to"])], from_hex(sent["input"])
        call = self.job.decode_call(from_hex(sent["from"]), contract, calldata, int(sent["value"], 16))
        numbers = (int(sent[key], 16) for key in ("nonce", "gas", "maxFeePerGas", "maxPriorityFeePerGas"))
        r, s, parity = (int(sent[key], 16) for key in ("r", "s", "yParity"))
        nonce, gas_limit, max_fee_wei, tip_wei = numbers
        signature = r.to_bytes(WORD) + s.to_bytes(WORD) + bytes([parity])
        return Transaction(call, calldata, nonce, gas_limit, max_fee_wei, tip_wei, signature)

    def _compare(self, receipt: Receipt, told: Json, deployed: Deployed) -> None:
        logs = [tuple(map(from_hex, (log["address"], log["topics"][0], log["data"]))) for log in told["logs"]]
        expected = [
            (self.place.addresses[event.contract], deployed.topics[event.contract, event.name], log_data(event))
            for event in receipt.events
        ]
        if (bool(int(told["status"], 16)), logs) != (not receipt.reason, expected):
            raise Divergence(
                f"{receipt.contract}.{receipt.function} in block {receipt.block} has status {told['status']} and "
                f"{len(logs)} logs on the node, but {receipt.reason or receipt.events} in Python"
            )


class ReplicaClient(ChainClient):
    """The simulator's client, with its nonces and fee bumps, on a peer's own :class:`Replica`."""

    def _listen(self) -> None:
        """Take no blocks from peers."""
        self._inbox.reserve(f"BLOCK:{self._chain.name}")

    def take_block(self, block: Block) -> None:
        """Act on the block that the replica has just appended."""
        self._act_on(block)


def log_data(event: Event) -> bytes:
    """Return the data with which the Vyper contracts log an event."""
    typed = [_typed(value) for value in event.fields.values()]
    return encode([kind for kind, _ in typed], [value for _, value in typed])


def _typed(value: Any) -> tuple[str, Any]:
    """Return an ABI type that encodes a field of an event, and the field as a value of that type."""
    match value:
        case Mask():
            return "uint256", int.from_bytes(value, "little")
        case Draws():
            return "uint256[]", [one << 64 | other << 32 | step for one, other, step in read_draws(value)]
        case Logged():
            return "bytes", value
        case str():
            return "bytes32", value.encode().ljust(WORD, b"\0")
        case bytes():
            return "bytes32", value.rjust(WORD, b"\0") if len(value) == ADDRESS_BYTES else value
    return "uint256", value % (1 << 8 * WORD)
