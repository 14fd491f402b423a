"""A stage on which every call is made twice: to the contracts in Python and to their compiled twins on an EVM."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cache
from typing import Any

from contracts_model import Call, Job, Outcome
from contracts_model.accounts import Accounts
from contracts_model.storage import Mapping
from contracts_model.treasury import VAULT
from simdfl.crypto.signatures import Keypair
from tests.evm import eels
from tests.evm.rehearsal import RehearsalHost, Scheme
from tests.evm.twins import OWNER, REHEARSAL, Twins, as_logged, deploy, value_word
from tests.support.contract_stage import DEPOSIT, POT, Stage, h, make_terms


@dataclass(frozen=True)
class Measured:
    """What a call to some code cost, here and on the EVM."""

    code: str
    call: Call
    outcome: Outcome
    gas_used: int


STRANGER = Keypair.from_seed(h("stranger")).address
START_S = 1_000
RICH = 10**30


class EelsEvm:
    """Ethereum's execution specifications, with exact gas."""

    def __init__(self) -> None:
        self.chain = eels.Chain(time_s=START_S)
        self.chain.fund(OWNER, RICH)

    def fund(self, account: bytes, wei: int) -> None:
        self.chain.fund(account, wei)

    def deploy(self, init_code: bytes) -> bytes:
        receipt = self.chain.deploy(init_code, sender=OWNER)
        assert receipt.success, receipt.error
        return receipt.contract

    def send(self, sender: bytes, to: bytes, data: bytes, value: int, time_s: int) -> tuple[bool, str, list, int]:
        """Return success, reason, logs as (account, topic, data), and gas used."""
        self.chain.time_s = time_s
        receipt = self.chain.transact(to, data, sender=sender, value=value)
        logs = [(bytes(log.address), bytes(log.topics[0]), bytes(log.data)) for log in receipt.logs]
        return receipt.success, receipt.error, logs if receipt.success else [], receipt.gas_used

    def storage(self, account: bytes, slot: int) -> int:
        return self.chain.storage(account, slot)

    def put(self, account: bytes, slot: int, value: int) -> None:
        self.chain.put(account, slot, value)

    def balance(self, account: bytes) -> int:
        return self.chain.balance(account)


@cache
def rehearsal_host() -> RehearsalHost:
    """Return a host that asks a compiled verifier for prices; one for all stages, since it remembers them."""
    pricing = eels.Chain()
    return RehearsalHost(pricing, pricing.deploy(eels.compile_vyper(REHEARSAL).init_code).contract)


class Double(Stage):
    """A job in Python and on an EVM; any difference between the two is a failure."""

    def __init__(self, evm: Any, n: int = 6, **changed: Any) -> None:
        self.keys = [Keypair.from_seed(h("peer", peer)) for peer in range(n)]
        self.scheme = Scheme()
        self.terms = make_terms(self.keys, **changed)
        self.beacon_keys = [self.scheme.make_key(h("beacon", peer)) for peer in range(n)]
        balances = {key.address: 10 * DEPOSIT for key in self.keys}
        balances |= {self.terms.owner: 10 * POT, STRANGER: 10 * DEPOSIT}
        self.evm = evm
        for account, wei in balances.items():
            evm.fund(account, wei)
        self.now, self.base_fee_wei = START_S, 0
        self.transcripts, self.secrets = {}, {}
        self.books = Accounts(self.terms)
        self.made: list[str] = []
        self.rows: list[Measured] = []
        self.job, self.twins = self._deploy(balances)
        self.log = list(self.job.genesis_events)
        self.contract_at = {address: name for name, address in self.twins.addresses.items()}

    def _deploy(self, balances: dict[bytes, int]) -> tuple[Any, Twins]:
        """Deploy both versions of the contracts."""
        job = Job(self.terms, rehearsal_host(), balances, timestamp_s=START_S)
        return job, deploy(self.evm, self.terms, first_nonce=0)

    def call(self, who: int | bytes, where: str, *args: Any, value: int = 0, gas: int = 1 << 24) -> Outcome:
        contract, function = where.split(".")
        sender = who if isinstance(who, bytes) else self.keys[who].address
        call = Call(sender, contract, function, args, value)
        self.job.journal = []
        outcome = self.job.execute(call, self.now, 1 << 24)
        self.log.extend(outcome.events)
        self.made.append(where)
        to, data = self.twins.addresses[contract], self.job.calldata(call)
        success, reason, logs, gas_used = self.evm.send(sender, to, data, value, self.now)
        self._compare(call, outcome, success, reason, logs)
        self.rows.append(Measured(self.job.source_of(call), call, outcome, gas_used))
        return outcome

    def _compare(self, call: Call, outcome: Outcome, success: bool, reason: str, logs: list) -> None:
        assert success == outcome.succeeded, (call, outcome.reason, reason)
        if reason not in ("", "Revert"):  # a guard in Python can be the compiler's on an EVM
            assert reason == outcome.reason, (call, outcome.reason, reason)
        seen = [self.twins.read_log(self.contract_at[account], topic, data) for account, topic, data in logs]
        assert seen == [as_logged(event) for event in outcome.events], (call, seen, outcome.events)
        names = {id(slots): name for name, slots in self.job.machine.storage.items()}
        for change in self.job.journal or []:
            slots, before = change.func.__self__, change.args[0]
            if isinstance(slots, Mapping):
                for key in before:
                    account, slot = self.twins.slot_of(names[id(slots)], slots, key)
                    mine = value_word(slots.data.get(key, 0))
                    assert self.evm.storage(account, slot) == mine, (call, names[id(slots)], key)
        assert self.evm.balance(self.twins.addresses["treasury"]) == self.job.wallets.of(VAULT)
        assert self.evm.balance(call.sender) == self.job.wallets.of(call.sender)
