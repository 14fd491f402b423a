"""A convicted liar makes a copy of the chain with its own key alone, and deals other secrets in it."""

from __future__ import annotations

from collections import deque
from functools import cache
from itertools import count
from pathlib import Path
from typing import Any

from audited_run import audit, publish, signed

from contracts_model.deployment import Call
from contracts_model.draw import read_draws
from contracts_model.formats import dealing_context, dealing_leaf
from contracts_model.merkle import merkle_path, merkle_root
from simdfl.auditing.chain import Chain
from simdfl.auditing.published import open_published
from simdfl.auditing.report import MAY_LACK_VERDICTS, as_text
from simdfl.crypto.hashing import sha256
from simdfl.results.publication import signed_call, write_lines
from simdfl.scenario import loads
from simdfl.simulation import build

STEPS, JUNK, GAS = 12, b"no transcript", 10**8


@cache
def convicted_of(step: int) -> tuple[Any, Any, int]:
    """Return a run with the usual settings in which one liar lies in one step, and is convicted."""
    for liar in range(16):  # until a validator is drawn for it
        lies = f"adversaries=[{{name: sign_flip, peers: [{liar}], start_step: {step}, stop_step: {step + 1}}}]"
        world = build(loads("name: x", "x", (f"protocol.steps={STEPS}", lies), seed=1).scenario)
        result = world.run()
        if world.chain.history.banned:
            return world, result, liar
    raise AssertionError


class Copy:
    """A chain that one liar puts together of the others' true calls and its own. It uses no other key."""

    def __init__(self, folder: Path, world: Any, result: Any, liar: int) -> None:
        self.folder, self.liar, self.group = folder, liar, world.job.scheme.group
        self.job, self.history = Chain(open_published(folder), "chain").job, world.chain.history
        self.job.beacon._require_dealt = lambda *shown: None  # it deals when it knows which secrets it needs
        self.me, self.time_s, self.calls, self.secrets = self.job.terms.members[liar], 0, [], {}
        receipts = [receipt for block in result.blocks for receipt in block.receipts]
        self.waiting = {r.sender: deque(x for x in receipts if x.sender == r.sender) for r in receipts}
        for block in result.blocks:  # all is true until the first output is locked
            for receipt in block.receipts:
                if self.job.beacon.next:
                    del self.waiting[self.me]
                    return
                self.time_s, call = block.timestamp_s, self.take(receipt.sender, block.timestamp_s)
                if call.sender == self.me:
                    self.calls[-1] = self.time_s, call

    def take(self, sender: bytes, time_s: int) -> Call:
        """Add somebody's next true call."""
        receipt = self.waiting[sender].popleft()
        call = self.job.decode_call(sender, receipt.contract, receipt.calldata, receipt.value_wei)
        self.job.execute(call, time_s, receipt.gas_limit)
        self.calls.append((time_s, receipt))
        return call

    def others(self, functions: tuple[str, ...], number: int, but: int = -1) -> None:
        """Add the calls of all others up to one of these for a step or an output."""
        for peer, sender in enumerate(self.job.terms.members):
            wanted = [
                at
                for at, receipt in enumerate(self.waiting.get(sender, ()))
                if receipt.function in functions and int.from_bytes(receipt.calldata[4:36]) == number
            ]
            for _ in range(wanted[0] + 1 if wanted and peer != but else 0):
                self.take(sender, self.time_s)

    def own(self, *words: Any) -> Any:
        """Add a call of the liar."""
        call = Call(self.me, *words[:2], words[2:])
        self.calls.append((self.time_s, call))
        return self.job.execute(call, self.time_s, GAS)

    def point(self, secret: int) -> bytes:
        """Return the commitment to a secret."""
        return bytes(self.group.encode(self.group.mul(secret, self.group.g)))

    def open(self, output: int, validators: set[int] | None) -> set[int]:
        """Open a secret with which just these and the liar validate, or the true one; return who validates."""
        for secret in [self.history.secrets[output][self.liar]] if validators is None else count(1):
            args = output, secret, [], bytes(32), self.point(secret), []
            with self.job.taken_back():
                events = self.job.execute(Call(self.me, "beacon", "reveal", args), self.time_s, GAS).events
            [draws] = (read_draws(event.fields["draws"]) for event in events if event.name == "StepOpened")
            drawn = {draw.validator for draw in draws}
            if validators is None or drawn - {self.liar} == validators:
                break
        self.secrets[output] = secret
        self.own("beacon", "reveal", *args)
        return drawn

    def write(self) -> None:
        """Deal the secrets that were needed, sign the own calls, and write the chain."""
        run, lines, nonce = self.job.terms.run, [], 0
        points = {output: self.point(secret) for output, secret in self.secrets.items()}
        leaves = [dealing_leaf(dealing_context(run, k, self.liar), sha256(JUNK), points[k]) for k in points]
        for time_s, call in self.calls:
            if isinstance(call, Call):
                k, args = (*call.args, 0)[0], call.args
                if call.function == "deal":
                    args = 0, merkle_root(leaves)
                elif call.function == "reveal":
                    args = k, self.secrets[k], [], sha256(JUNK), points[k], merkle_path(leaves, k)
                elif call.function == "dispute":
                    args = k, self.liar, JUNK, points[k], merkle_path(leaves, k)
                calldata = self.job.calldata(Call(self.me, call.contract, call.function, args))
                text = signed(self.folder, self.liar, nonce, call.contract, calldata)
                text = self.registration if call.function == "register" else text
                nonce += 1
            else:
                text = signed_call(call).hex()
            lines.append({"header": [len(lines) + 1, time_s, 0], "calls": [text]})
        lines.append({"header": [len(lines) + 1, self.time_s + 10_000, 0], "calls": []})
        write_lines(self.folder / "chain.jsonl.gz", lines)
        (self.folder / "exceptions.bin").write_bytes(b"")


def forge(folder: Path, lie: int, is_redrawn: bool) -> Path:
    """Publish a run in which a liar was convicted, and let that liar make a copy of it."""
    world, result, liar = convicted_of(lie)
    assert audit(publish(folder, result)).verdict == "derived with lies"
    copy, history, me = Copy(folder, world, result, liar), world.chain.history, world.job.terms.members[liar]
    own = (r for block in result.blocks for r in block.receipts if r.sender == me and r.function == "register")
    copy.registration = signed_call(next(own)).hex()
    [accuser] = (draw.validator for draw in history.draws[lie + 1] if draw.suspect == liar)
    for step in range(STEPS + 1):
        copy.others(("reveal",), step)
        real = {draw.validator for draw in history.draws[step]} - {liar} - {accuser if step == lie + 1 else -1}
        real = {peer for peer in real if peer in copy.job.ledger.at_work}
        drawn = copy.open(step, real if is_redrawn and step > lie else None)
        copy.others(("commit", "attest"), step, but=accuser if step == lie + 1 else -1)
        said = 2 if liar in drawn else history.roots[step].get(liar, bytes([step < STEPS]) * 32)
        copy.own("ledger", "attest" if liar in drawn else "commit", step, said, history.states[step])
        if step == lie + 1:
            copy.time_s = copy.job.ledger.clock.deadline_s + 1
            copy.own("ledger", "advance")
    if not is_redrawn:
        copy.own("beacon", "dispute", STEPS, liar, JUNK, b"", [])
    copy.write()
    return folder


def test_a_copy_in_which_the_liar_was_never_checked(tmp_path: Path) -> None:
    """Level 0 cannot see that. Its report warns of it, and level 2 and the head both turn the copy away."""
    copy, (_, result, _) = forge(tmp_path / "copy", 2, is_redrawn=True), convicted_of(2)
    assert MAY_LACK_VERDICTS in as_text(audit(copy))
    assert not audit(copy, 2).is_derived
    assert not audit(copy, head=result.blocks[-1].hash.hex()).is_derived


def test_a_copy_without_the_objection_in_which_the_liar_is_banned(tmp_path: Path) -> None:
    """The liar leaves out its validator's call, and then proves its own dealing wrong. Level 0 was clean."""
    assert audit(forge(tmp_path / "copy", STEPS - 1, is_redrawn=False)).verdict == "not derived"
