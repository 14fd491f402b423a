"""The view of the contracts: each transaction with its storage before and after, its events, gas and source.

The run's blocks are executed again, one transaction after the other, on a copy of the contracts as deployed.
"""

from collections.abc import Hashable, Iterator, Sequence
from contextlib import suppress
from itertools import groupby
from types import CodeType
from typing import Any

from contracts_model.court import Kind
from contracts_model.deployment import Deployment
from contracts_model.draw import read_draws
from contracts_model.gas import intrinsic_and_floor_gas
from contracts_model.storage import PeerSet, PeerSets, members
from contracts_model.terms import Finding, Phase
from simdfl.chain.block import Block
from simdfl.chain.execution import FEE_BURN
from simdfl.chain.transaction import Receipt
from simdfl.lab.settings import Settings
from simdfl.lab.views.observed import about
from simdfl.lab.views.source import Path, comments_of, following, functions_of, source_of
from simdfl.lab.what_if import scenario_to_run
from simdfl.plugins.binding import signature_of
from simdfl.results.replay.calls import Call, told_blocks
from simdfl.results.replay.story import SETUP
from simdfl.results.replay.words import short
from simdfl.simulation import build
from simdfl.units import format_wei

NAMED = {"phase": Phase, "finding": Finding, "kind": Kind}
"""Fields, arguments and slots whose numbers have names."""
IN_WEI = {"amount", "slashed", "pot", "paid", "kept", "deposits", "debts"}
FINDINGS = {
    "Accused": "Peer {suspect} is accused",
    "Banned": "Peer {peer} is banned",
    "Unseated": "Peer {peer} is ejected",
    "Withheld": "Peer {each} withheld its secret",
    "Skipped": "Peer {each} withheld its secret",
    "Recovered": "The secret of peer {dealer} is reconstructed",
    "Rests": "Peer {each} is suspended",
    "Aborted": "The job is aborted",
}
"""What an event says, from its fields; ``each`` is each of the peers that it lists."""
UNUSUAL = set(FINDINGS)
"""Events that do not happen in every step."""
ROLLBACK = "Peers roll back to the start of step {}"
"""No event says this: peers derive it from the court's events when the next step opens."""


def show(settings: Settings) -> dict[str, Any]:
    """Return the transactions of a run by step, the storage as deployed, and the source that they ran."""
    world = build(scenario_to_run(settings))
    assert world.chain is not None
    replay = Replay(world.chain.job.copy())
    run = world.run()
    for peer in world.peers:
        replay.known |= peer.behaviour.shared_notes()
    targets = world.chain.history.rollbacks.targets
    deployed = [[slot, name, after] for slot, name, _, after in replay.changes()]
    steps: list[dict[str, Any]] = [{"number": SETUP, "transactions": []}]
    for block, told in zip(run.blocks, told_blocks(run.blocks, replay.job.terms.members), strict=True):
        for receipt, call in zip(block.receipts, told.calls, strict=True):
            transaction = replay.execute(block, receipt, call)
            steps[-1]["transactions"].append(transaction)
            opened = [event.fields["step"] for event in call.events if event.name == "StepOpened"]
            transaction["findings"][:0] = [ROLLBACK.format(targets[step]) for step in opened if step in targets]
            steps += [{"number": step, "transactions": []} for step in opened]
    return about(run, settings.steps) | {
        "steps": [step for step in steps if step["transactions"]],
        "deployed": deployed,
        "comments": {
            f"{name}.{label}": text
            for name, contract in replay.job.contracts.items()
            for label, text in comments_of(contract).items()
        },
        "sources": [source_of(code) for code in replay.sources],
        "paths": list(replay.paths),
    }


class Replay:
    """Executes transactions again, and tells what each has done.

    Parameters
    ----------
    job : Deployment
        The contracts before the first block.

    Attributes
    ----------
    sources, paths : dict
        Numbers for the functions that ran, and for the ways through them: many transactions take the same.
    known : dict
        The notes of the adversary, with the secrets that it has withheld.
    """

    def __init__(self, job: Deployment) -> None:
        self.job = job
        self.sources: dict[CodeType, int] = {}
        self.paths: dict[tuple[Any, ...], int] = {}
        self.known: dict[Any, Any] = {}
        self._functions = functions_of(job.contracts.values())
        self._storage: dict[str, dict[Hashable, Any]] = {slot: {} for slot in job.machine.storage}

    def execute(self, block: Block, receipt: Receipt, told: Call) -> dict[str, Any]:
        """Execute the next transaction; `told` is its receipt with peers by their numbers."""
        call = self.job.decode_call(receipt.sender, receipt.contract, receipt.calldata, receipt.value_wei)
        draws = self._both_draws(block, receipt, told)
        with following(self._functions) as path:
            outcome = self.job.execute(
                call, block.timestamp_s, receipt.gas_limit, receipt.calldata, block.base_fee_wei
            )
        self.job.wallets.move(receipt.sender, FEE_BURN, receipt.fee_wei)
        _, *names = signature_of(self.job.function_of(call)).parameters
        return {
            "block": block.number,
            "time_s": block.timestamp_s,
            "sender": told.sender,
            "contract": call.contract,
            "function": call.function,
            "arguments": [[name, as_text(name, value)] for name, value in zip(names, call.args, strict=True)],
            "value": format_wei(call.value_wei) if call.value_wei else "",
            "gas": outcome.gas_used,
            "intrinsic_gas": intrinsic_and_floor_gas(receipt.calldata)[0],
            "fee_gwei": told.fee_gwei,
            "reverted": outcome.reason,
            "changes": list(self.changes()),
            "events": [
                [event.name, [[name, as_text(name, value)] for name, value in event.fields.items()]]
                for event in told.events
            ],
            "unusual": [event.name for event in told.events if event.name in UNUSUAL],
            "findings": list(_findings(told)),
            "draws": draws,
            "path": self._number(path),
        }

    def _both_draws(self, block: Block, receipt: Receipt, told: Call) -> dict[str, str] | None:
        """Return the draw of a transaction that skips the adversary's secrets, and the one with these secrets."""
        events = {event.name: event.fields for event in told.events}
        if not {"Skipped", "StepOpened"} <= events.keys():
            return None
        dealers, secrets = (
            events["Skipped"]["dealers"],
            self.known.get(("secrets", events["Skipped"]["output"]), {}),
        )
        if not set(dealers) <= secrets.keys():
            return None
        job: Any = self.job.copy()
        for dealer in dealers:
            job.beacon.sum = job.host.add_secrets(job.beacon.sum, secrets[dealer])
            job.beacon.awaited.discard(dealer)
        call = job.decode_call(receipt.sender, receipt.contract, receipt.calldata)
        outcome = job.execute(call, block.timestamp_s, receipt.gas_limit, receipt.calldata, block.base_fee_wei)
        for event in outcome.events:
            if event.name == "StepOpened":
                revealed, withheld = read_draws(event.fields["draws"]), events["StepOpened"]["draws"]
                return {"revealed": as_text("draws", revealed), "withheld": as_text("draws", withheld)}
        return None

    def changes(self) -> Iterator[tuple[str, str, str, str]]:
        """Yield what has changed in storage since the last call: declaration, entry, before and after."""
        for slot, mapping in self.job.machine.storage.items():
            before, after = self._storage[slot], mapping.data
            if before != after:
                self._storage[slot] = dict(after)
                for key in before | after:
                    if before.get(key) != after.get(key):
                        yield from self._change(slot, key, before.get(key), after.get(key))

    def _change(self, slot: str, key: Any, before: Any, after: Any) -> Iterator[tuple[str, str, str, str]]:
        """Yield the change of one entry; a record that is packed into one slot changes field by field."""
        contract, label = slot.split(".")
        is_set = isinstance(getattr(type(self.job.contracts[contract]), label), (PeerSet, PeerSets))
        mapping = self.job.machine.storage[slot]
        keys = [] if not mapping.keys else _flat(key[0] if is_set else key)  # a set's last key is its word
        name = label + (f"[{', '.join(as_text('', each) for each in keys)}]" if keys else "")
        if is_set:
            yield slot, name, *(as_text(label, list(members(mask or 0))) for mask in (before, after))  # type: ignore[misc]
        elif fields := getattr(before or after, "_fields", ()):
            for field in fields:
                old, new = (as_text(field, getattr(record, field, None)) for record in (before, after))
                if old != new:
                    yield slot, f"{name}.{field}", old, new
        else:
            old, new = (as_text(label, value or mapping.empty) for value in (before, after))
            if old == new and label in IN_WEI:  # a change beyond the decimals of ETH
                old, new = f"{before:,} wei", f"{after:,} wei"
            yield slot, name, old, new

    def _number(self, path: Path) -> int:
        """Return the number of a path: for each function its number, its lines, and the one that reverted."""
        code_raised, line_raised = path.raised or (None, 0)
        way = tuple(
            (
                self.sources.setdefault(code, len(self.sources)),
                (*sorted(lines),),
                line_raised * (code is code_raised),
            )
            for code, lines in path.lines.items()
        )
        return self.paths.setdefault(way, len(self.paths))


def _findings(told: Call) -> Iterator[str]:
    for event in told.events:
        if event.name in FINDINGS:
            for peer in event.fields.get("dealers", event.fields.get("peers", [None])):
                yield FINDINGS[event.name].format(each=peer, **event.fields)


def _flat(key: Any) -> Sequence[Any]:
    return key if isinstance(key, tuple) else [key]


def as_text(name: str, value: Any) -> str:
    """Return an argument, the field of an event or a stored value as the view shows it.

    >>> as_text("phase", 2), as_text("pot", 10**18), as_text("dealers", [0, 3]), as_text("root", bytes(32))
    ('COMMIT', '1 ETH', '{0, 3}', '0x00000000…')
    """
    if value is None or value in (b"", ""):
        return "empty"
    if isinstance(value, int):
        with suppress(KeyError, ValueError):
            return NAMED[name](value).name
        return format_wei(value) if name in IN_WEI else str(value) if value < 10**12 else _hex(f"{value:x}")
    if isinstance(value, (bytes, str)):
        return value if name == "reason" and isinstance(value, str) else _hex(value)
    if name == "draws":
        return ", ".join(f"{validator} checks {suspect}" for validator, suspect, _ in value) or "none"
    if isinstance(value, list) and all(isinstance(item, int) for item in value):
        return "{" + ", ".join(_ranges(value)) + "}"
    return "[" + ", ".join(as_text("", item) for item in value[:2]) + (", …" if len(value) > 2 else "") + "]"


def _ranges(numbers: Sequence[int]) -> Iterator[str]:
    """Yield ascending numbers, three or more in a row as a range.

    >>> list(_ranges([0, 1, 2, 4, 5, 7]))
    ['0–2', '4', '5', '7']
    """
    for _, group in groupby(enumerate(numbers), lambda pair: pair[1] - pair[0]):
        row = [str(number) for _, number in group]
        yield from [f"{row[0]}–{row[-1]}"] if len(row) > 2 else row


def _hex(value: bytes | str) -> str:
    digits = value.hex() if isinstance(value, bytes) else value
    return f"0x{short(digits)}" + ("…" if digits != short(digits) else "")
