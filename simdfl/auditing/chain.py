"""Re-execution of a published chain: the auditor deploys the contracts and replays the signed transactions.

Phases, validator samples, beacon outputs, votes, verdicts and payouts all come from this execution, never from
the publisher's account of them.
"""

import time
from collections.abc import Iterator
from typing import Any, NamedTuple

from contracts_model.abi import AbiError, decode
from contracts_model.anchor import AnchorJob, anchor_window_s
from contracts_model.deployment import SELECTOR_BYTES, Call, Deployment
from contracts_model.gas import intrinsic_and_floor_gas
from contracts_model.job import Job
from contracts_model.runtime import Event
from simdfl.auditing.codes import Code
from simdfl.auditing.findings import Findings, Unusable
from simdfl.auditing.published import Header, Published, SignedCall
from simdfl.chain.block import first_hash
from simdfl.chain.ethereum import EthereumJob, Fields
from simdfl.chain.host import ChainHost
from simdfl.crypto.beacon import job_beacon
from simdfl.crypto.hashing import digest
from simdfl.crypto.signatures import recover
from simdfl.scenario.contract_terms import name_manifest
from simdfl.support.canonical import canonical_json

FUNDS_WEI = 1 << 257
"""Initial balance of every account, above any stake: the real chain has already checked solvency."""
OTHER_JOB = "the first transaction is not signed for this job: it, manifest.json or deployment.json was changed"


class Executed(NamedTuple):
    """A transaction and its result; the revert reason is empty if it succeeded."""

    sender: bytes
    function: str
    arguments: tuple[Any, ...]
    gas_used: int
    fee_wei: int
    reason: str
    events: tuple[Event, ...]


class Chain:
    """One chain of a run.

    Parameters
    ----------
    name : str
        ``chain`` or ``base``.
    """

    def __init__(self, published: Published, name: str, findings: Findings | None = None) -> None:
        self._published, self.name = published, name
        self._findings = Findings() if findings is None else findings
        terms = published.terms
        balances = dict.fromkeys((*terms.members, terms.owner), FUNDS_WEI)
        self._is_channel = published.is_anchored and name == "chain"
        if self._is_channel:  # on the sidechain, members own only their stakes
            balances |= dict.fromkeys(terms.members, terms.deposit_wei)
        host = ChainHost(job_beacon(published.settings))
        self.job: Deployment = (
            AnchorJob(terms, host, balances, 0, anchor_window_s(terms))
            if name == "base"
            else Job(terms, host, balances)
        )
        self._functions = {}
        for contract, function, types, _ in self.job.functions():
            selector = host.keccak256(f"{function}({','.join(types)})".encode())[:SELECTOR_BYTES]
            self._functions[contract, selector] = function, types
        self._nonces: dict[bytes, int] = {}
        self.time_s = 0
        self.id = self.head = first_hash(name, terms.run, name_manifest(published.manifest))
        self._ethereum = EthereumJob(self.id) if published.is_on_ethereum else None

    def blocks(self) -> Iterator[tuple[Header, list[Executed]]]:
        """Execute block after block; ``head`` is the hash of the last one."""
        for number, (header, calls) in enumerate(self._published.blocks(self.name), 1):
            in_order = header.number == number and header.time_s >= self.time_s
            self._findings.require(
                "blocks", in_order, f"block {number} of {self.name} is out of order", code=Code.BLOCK_ORDER
            )
            if self._is_channel:  # gas is free there, so the reward pool must not refund it
                self._findings.require(
                    "blocks",
                    not header.base_fee_wei,
                    f"block {number} of the sidechain has a fee",
                    code=Code.SIDECHAIN_FEE,
                )
            self.time_s = header.time_s
            executed = [self._execute(header, call) for call in calls]
            numbers = [value.to_bytes(16, "little") for value in (*header[:3], *header.more)]
            receipts = [_receipt_hash(call, outcome) for call, outcome in zip(calls, executed)]
            self.head = digest("simdfl/block", b"".join(numbers), self.head, *receipts)
            yield header, executed

    def calls_until(self, until_s: float) -> Iterator[list[Executed]]:
        """Yield each block's executed transactions, but give up when :func:`time.monotonic` passes `until_s`."""
        for _, calls in self.blocks():
            if time.monotonic() > until_s:
                raise Unusable(
                    "the time limit was reached before the chain was re-executed; raise it with --time",
                    code=Code.TIMEOUT,
                )
            yield calls

    def _signed_digest(self, signed: SignedCall) -> bytes:
        """Return the digest that a transaction's sender signed."""
        if self._ethereum is None:
            return digest("simdfl/transaction", self.id, signed.body)
        numbers = signed.nonce, signed.tip_wei, signed.max_fee_wei, signed.gas_limit
        to = self._ethereum.addresses.get(signed.contract, b"")
        return self._ethereum.signing_digest(Fields(*numbers, to, signed.value_wei, signed.calldata))

    def _execute(self, header: Header, signed: SignedCall) -> Executed:
        place = f"block {header.number} of {self.name}"
        sender = recover(self._signed_digest(signed), signed.signature) or b""
        fits = max(intrinsic_and_floor_gas(signed.calldata)) <= signed.gas_limit
        is_next = signed.nonce == self._nonces.get(sender, 0)
        if sender not in self.job.balances and not self._nonces:
            self._findings.require("calls", False, f"{place}: {OTHER_JOB}", code=Code.OTHER_JOB)
            raise Unusable(
                "the chain cannot be re-executed, so nothing else was checked", code=Code.UNEXECUTED_CHAIN
            )
        self._findings.require(
            "calls",
            sender in self.job.balances and is_next and fits,
            f"{place}: a transaction has a wrong signature or nonce, or too little gas for its bytes",
            code=Code.INVALID_TRANSACTION,
        )
        self._nonces[sender] = signed.nonce + 1
        function, types = self._functions.get((signed.contract, signed.calldata[:SELECTOR_BYTES]), ("", ()))
        try:
            arguments = decode(types, signed.calldata[SELECTOR_BYTES:])
        except AbiError:
            function = ""
        if not self._findings.require(
            "calls", function, f"{place}: a transaction calls no known function", code=Code.UNKNOWN_FUNCTION
        ):
            return Executed(sender, "", (), 0, 0, "", ())
        call = Call(sender, signed.contract, function, arguments, signed.value_wei)
        outcome = self.job.execute(call, header.time_s, signed.gas_limit, signed.calldata, header.base_fee_wei)
        price_wei = min(signed.max_fee_wei, header.base_fee_wei + signed.tip_wei)
        fee_wei = outcome.gas_used * price_wei
        return Executed(sender, function, arguments, outcome.gas_used, fee_wei, outcome.reason, outcome.events)


def _receipt_hash(signed: SignedCall, executed: Executed) -> bytes:
    """Return the hash by which a block commits to a transaction and its result."""
    events = [event.name.encode() + canonical_json(_plain(event)) for event in executed.events]
    gas = executed.gas_used.to_bytes(8, "little")
    return digest("simdfl/receipt", signed.signature, signed.calldata, gas, executed.reason.encode(), *events)


def _plain(event: Event) -> dict[str, object]:
    return {key: value.hex() if isinstance(value, bytes) else value for key, value in event.fields.items()}
