"""A convicted peer, with only its own key, forges a copy of the chain in which it is not convicted."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from contracts_model.court import Kind
from contracts_model.deployment import Call
from contracts_model.terms import Finding
from simdfl.auditing.inspection import Request, inspect
from simdfl.results.storage.publication import block_record, signed_call, write_lines
from tests.support.audited_run import Forger, audit, audit_with_head, build_run, convicted_of, publish, signed
from tests.support.small_runs import NO_ROLLBACKS, PENALISING, SAMPLED

LAST = 7
CLOSING = (NO_ROLLBACKS, PENALISING)
"""The invalid gradient stays, and a dispute that lacks votes gets no further voting periods."""


def copy_without(
    tmp_path: Path, keeps: Any, own: list[list[tuple[Any, ...]]], settings: tuple[str, ...] = CLOSING
) -> Path:
    """Return a copy with only some of the last calls, and later blocks with calls that the liar signs."""
    world, result, liar = convicted_of(LAST, LAST + 1, *settings)
    real, me = publish(tmp_path / "real", result), world.job.terms.members[liar]
    assert audit(real).verdict == "derived with lies"
    lines, stopped, nonce = [], set(), 0
    for block in result.blocks:
        calls = []
        for receipt in block.receipts:
            if receipt.sender in stopped or not keeps(receipt, me):
                stopped.add(receipt.sender)
            else:
                calls.append(signed_call(receipt).hex())
                nonce += receipt.sender == me
        lines.append({"header": [block.number, block.timestamp_s, block.base_fee_wei], "calls": calls})
    for calls in [*own, []]:
        number, time_s, _ = lines[-1]["header"]
        lines.append({"header": [number + 1, time_s + 1000, 0], "calls": []})
        for contract, function, *arguments in calls:
            calldata = world.chain.job.calldata(Call(me, contract, function, tuple(arguments)))
            lines[-1]["calls"].append(signed(real, liar, nonce, contract, calldata))
            nonce += 1
    copy = Forger(real, tmp_path / "copy").blocks(lambda old: old.__setitem__(slice(None), lines))
    (copy / "exceptions.bin").write_bytes(b"")
    return copy


@pytest.mark.slow
@pytest.mark.parametrize("says", [[("court", "vote", 1, int(Finding.NOT_SHOWN))], []])
def test_a_forged_chain_in_which_the_conviction_becomes_an_adjournment_is_not_clean(
    says: list[Any], tmp_path: Path
) -> None:
    """The attacker drops half of the votes, and may itself vote that evidence was unavailable."""
    votes = []

    def keeps(receipt: Any, me: bytes) -> bool:
        if receipt.function == "vote" and receipt.sender != me:
            votes.append(receipt)
            return len(votes) <= 8
        return receipt.function not in ("vote", "withdraw")

    own = [[*says, ("court", "close", 1)], [("court", "close", 1)]]
    copy = copy_without(tmp_path, keeps, own)
    assert audit(copy).verdict == "not derived"
    believed = audit(copy, head=audit(copy).head)  # so nothing else is wrong with it
    assert (believed.verdict, [lie.is_hidden for lie in believed.wrong]) == ("derived with lies", [True])


@pytest.mark.slow
@pytest.mark.parametrize(("honest_votes", "verdict"), [(0, "consistent"), (1, "derived with lies")])
def test_a_chain_only_audit_reports_an_undecided_gradient_only_if_guilty_votes_exceed_the_byzantine_bound(
    honest_votes: int, verdict: str, tmp_path: Path
) -> None:
    """Otherwise, Byzantine voters could discredit any run while the others are offline."""
    liars, votes = convicted_of(LAST, LAST + 1, *CLOSING)[0].job.terms.byzantine, []

    def keeps(receipt: Any, me: bytes) -> bool:
        if receipt.function == "vote" and receipt.sender != me:
            votes.append(receipt)
            return len(votes) <= liars + honest_votes
        return receipt.function not in ("vote", "withdraw")

    copy = copy_without(tmp_path, keeps, [[("court", "close", 1)]] * 2)
    assert audit(copy, head=audit(copy).head).verdict == verdict


@pytest.mark.parametrize("level", [0, 1])
def test_a_forged_chain_without_the_validators_challenge_is_not_clean(level: int, tmp_path: Path) -> None:
    """The attacker drops the attestation, and ends the closing step by its deadline."""

    def keeps(receipt: Any, me: bytes) -> bool:
        return receipt.function not in ("vote", "withdraw") and "Accused" not in [e.name for e in receipt.events]

    copy = copy_without(tmp_path, keeps, [[("ledger", "advance")]], (SAMPLED,))
    assert 0 not in {inspect(Request(copy, level, steps=3, coin=coin)).exit_status for coin in range(3)}


def test_a_forged_chain_that_bans_the_validator_instead_of_the_attacker_is_not_clean(tmp_path: Path) -> None:
    """The attacker drops the challenge, accuses the validator of approving a canary, and reuses the
    guilty votes.
    """
    world, result, liar = convicted_of(LAST, LAST + 1, SAMPLED)
    folder, members = publish(tmp_path / "copy", result), world.job.terms.members
    assert audit(folder).verdict == "derived with lies"
    [validator] = (draw.validator for draw in world.chain.history.draws[LAST + 1] if draw.suspect == liar)
    opened = world.peers[0].chain.opened_in[LAST + 1]
    true, later = result.blocks[: opened.number], result.blocks[opened.number :]
    nonce = sum(receipt.sender == members[liar] for block in true for receipt in block.receipts)

    def own(number: int, contract: str, function: str, *args: int) -> str:
        calldata = world.chain.job.calldata(Call(members[liar], contract, function, args))
        return signed(folder, liar, nonce + number, contract, calldata)

    others = [
        signed_call(receipt).hex()
        for block in later
        for receipt in block.receipts
        if receipt.sender not in (members[liar], members[validator]) and receipt.function != "withdraw"
    ]
    ends = (
        [own(0, "court", "accuse", int(Kind.CANARY), LAST, validator), *others],
        [own(1, "ledger", "advance")],
        [],
    )
    lines = [block_record(block) for block in true]
    for number, calls in enumerate(ends):
        lines.append({"header": [len(lines) + 1, opened.timestamp_s + 1000 * number, 0], "calls": calls})
    write_lines(folder / "chain.jsonl.gz", lines)
    (folder / "exceptions.bin").write_bytes(b"")
    assert audit(folder).exit_status != 0


@pytest.mark.parametrize(("step", "verdict"), [(3, "consistent"), (6, "not derived")])
def test_a_chain_only_audit_without_a_trusted_head_accepts_no_acquittal_in_the_closing_step(
    step: int, verdict: str, tmp_path: Path
) -> None:
    """Votes name only a dispute's number, so a forged copy can acquit an attacker with another
    dispute's votes.
    """
    world = build_run()
    history = world.chain.history

    def accuse_falsely(block: Any) -> None:
        if any(event.name == "StepOpened" and event.fields["step"] == step for event in block.events):
            suspect = max(history.counted[step - 1])
            world.peers[0].chain.submit("court", "accuse", int(Kind.GRADIENT), step - 1, suspect)

    world.chain.on_block.append(accuse_falsely)
    result = world.run()
    assert set(history.banned) == {0}
    assert audit(publish(tmp_path / "copy", result)).verdict == verdict
    assert audit(tmp_path / "copy", 1).verdict == "clean"
    assert audit_with_head(tmp_path / "real", result, 0).verdict == "consistent"
