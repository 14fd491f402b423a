"""Byzantine peers forge a copy of the chain from their own keys and the true transactions of all others."""

from __future__ import annotations

from collections import deque
from dataclasses import replace
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from contracts_model.deployment import Call
from contracts_model.draw import read_draws
from contracts_model.formats import dealing_context, dealing_leaf, gradient_root
from contracts_model.merkle import merkle_path, merkle_root
from simdfl.auditing.chain import Chain
from simdfl.auditing.published import open_published
from simdfl.auditing.report import MAY_LACK_VERDICTS, as_text
from simdfl.crypto.hashing import sha256
from simdfl.results.storage.publication import signed_call, write_lines
from simdfl.scenario import loads
from simdfl.simulation import build
from tests.support.audited_run import audit, audit_with_head, build_run, convicted_of, left_open, publish, signed
from tests.support.draws import search
from tests.support.small_runs import BARE, SAMPLED

STEPS, JUNK, GAS = 12, b"no transcript", 10**8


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
    world, result, liar = convicted_of(lie, STEPS, SAMPLED)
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


@pytest.mark.slow
@pytest.mark.parametrize("lie", [2, STEPS - 1])
def test_a_forged_chain_in_which_the_attacker_is_never_checked_fails_the_audit(lie: int, tmp_path: Path) -> None:
    """It replaces its beacon secrets so that no validator is sampled for it.

    The audit must report `unconfirmed_chain`.
    """
    assert "unconfirmed_chain" in left_open(audit(forge(tmp_path / "copy", lie, is_redrawn=True)))


@pytest.mark.slow
def test_a_forged_chain_that_bans_the_attacker_for_another_offence_fails_the_audit(tmp_path: Path) -> None:
    """It drops its validator's challenge, and proves its own PVSS transcript invalid.

    The audit must report `unconfirmed_verdict`.
    """
    outcome = audit(forge(tmp_path / "copy", STEPS - 1, is_redrawn=False))
    assert outcome.verdict == "not derived"
    assert "unconfirmed_verdict" in left_open(outcome), "not only as it is unsigned"


def run_with_a_stand_in(liar: int, first: int) -> tuple[Any, Any]:
    """From step `first` on, a liar uses the examples of the next peer, its accomplice, which has left."""
    leaves = f"turns=[{{peer: {liar + 1}, step: {first - 1}, becomes: leave}}]"
    world = build(loads(BARE, "x", (SAMPLED, f"protocol.steps={STEPS}", leaves), seed=1).scenario)
    world.peers[liar].behaviour.gradient = lambda turn: turn.gradient_of(liar + (turn.step >= first))
    return world, world.run()


def change_places(folder: Path, world: Any, result: Any, liar: int, first: int) -> None:
    """Write a copy in which the liar has left, and its accomplice has stayed. Only these two sign anything."""
    job, other = world.chain.job, liar + 1
    run, members = job.terms.run, job.terms.members
    lies = {step: content for step, _, content in result.publication.exceptions}
    blocks: list[tuple[int, list[Any]]] = []
    silenced, opened = set(), {}
    for block in result.blocks:
        blocks.append((block.timestamp_s, []))
        for receipt in block.receipts:
            if any(event.name == "Accused" for event in receipt.events):
                silenced.add(receipt.sender)
            if receipt.sender not in (members[liar], members[other]) or receipt.function == "register":
                blocks[-1][1].extend([receipt] * (receipt.sender not in silenced))
                continue
            call = job.decode_call(receipt.sender, receipt.contract, receipt.calldata)
            who = members.index(call.sender)
            if call.function == "leave":
                who = liar
            elif call.function in ("commit", "attest", "reveal"):
                who = other if call.args[0] >= first + (call.function == "reveal") else who
            if call.function == "commit" and call.args[0] in lies:
                step, _, state = call.args
                call = replace(call, args=(step, gradient_root(run, step, other, [lies[step]]), state))
            if call.function == "reveal" and who == other:
                opened[call.args[0]] = call.args[3:5]
            blocks[-1][1].append((who, call))
    end_s = blocks[-1][0]
    blocks += [(end_s + 1000, [(other, Call(b"", "ledger", "advance"))]), (end_s + 2000, [])]
    leaves = [dealing_leaf(dealing_context(run, k, other), *opened[k]) for k in range(STEPS + 1)]
    nonces, lines = {liar: 1, other: 1}, []
    for time_s, calls in blocks:
        lines.append({"header": [len(lines) + 1, time_s, 0], "calls": []})
        for each in calls:
            if not isinstance(each, tuple):
                lines[-1]["calls"].append(signed_call(each).hex())
                continue
            who, call = each
            if (who, call.function) == (other, "deal"):
                call = replace(call, args=(0, merkle_root(leaves)))
            if (who, call.function) == (other, "reveal"):
                call = replace(call, args=(*call.args[:5], merkle_path(leaves, call.args[0])))
            lines[-1]["calls"].append(signed(folder, who, nonces[who], call.contract, job.calldata(call)))
            nonces[who] += 1
    write_lines(folder / "chain.jsonl.gz", lines)
    (folder / "exceptions.bin").write_bytes(b"")


@pytest.mark.slow
@pytest.mark.parametrize(("first", "is_convicted"), [(2, False), (STEPS - 1, True)])
def test_a_forged_chain_in_which_two_colluding_peers_swap_roles_fails_the_audit(
    tmp_path: Path, first: int, is_convicted: bool
) -> None:
    """One trains on the other's batches, which are the right ones after the swap.

    The audit must report `unconfirmed_chain`.
    """

    def is_drawn_as_needed(case: tuple[int, Any, Any]) -> bool:
        _, world, result = case
        return bool(world.chain.history.cases) == is_convicted and bool(result.publication.exceptions)

    liar, world, result = search(
        lambda liar: (liar, *run_with_a_stand_in(liar, first)), is_drawn_as_needed, among=range(15)
    )
    folder = tmp_path / "run"
    real, weights = audit_with_head(folder, result), (folder / "model.npy").read_bytes()
    assert (real.verdict, real.banned) == ("derived with lies", [liar] * is_convicted)
    change_places(folder, world, result, liar, first)
    assert (folder / "model.npy").read_bytes() == weights
    assert left_open(audit(folder, 2)) == ["unconfirmed_chain"]


@pytest.mark.parametrize(("others", "verdict"), [(0, "not derived"), (1, "consistent")])
def test_without_a_trusted_head_the_chains_signers_must_exceed_the_byzantine_bound(
    others: int, verdict: str, tmp_path: Path
) -> None:
    """With as many signers as tolerated Byzantine peers, the audit is inconclusive; with one more, clean."""
    world, signers = build_run(), []

    def sign(submit: Any, contract: str, function: str, *args: Any, **more: Any) -> Any:
        if function == "commit" and args[0] == world.job.terms.steps:
            signers.append(submit)
            args = args if len(signers) <= world.job.terms.byzantine + others else (args[0], bytes(32), args[2])
        return submit(contract, function, *args, **more)

    for peer in world.peers:
        peer.chain.submit = partial(sign, peer.chain.submit)
    result = world.run()
    copy = audit(publish(tmp_path / "copy", result))
    assert copy.verdict == verdict
    assert (MAY_LACK_VERDICTS in as_text(copy)) == copy.is_derived
    assert audit_with_head(tmp_path / "run", result).verdict == "clean"
