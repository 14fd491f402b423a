"""Byzantine peers choose a canary seed that excuses an error, by dealing it late or again in a forged chain."""

from __future__ import annotations

from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from contracts_model.deployment import Call
from contracts_model.draw import canary_output, is_canary
from contracts_model.formats import dealing_context, dealing_leaf
from contracts_model.merkle import merkle_path, merkle_root
from simdfl.auditing.chain import Chain
from simdfl.auditing.published import open_published
from simdfl.crypto.hashing import digest
from simdfl.learning.sampling import batch_indices, batch_seed
from simdfl.peers.adapters import SeededSecrets
from simdfl.rng import Rng
from simdfl.support.canonical_bytes import Writer
from tests.support.audited_run import Forger, audit, build_run, left_open, publish, run_once
from tests.support.draws import never_draw
from tests.support.small_runs import SAMPLED


def deal_after_the_draw(liar: Any) -> None:
    """Let a liar send a planted error in the last step but one of each epoch, before it has dealt its lot.

    If it is drawn to be checked, it deals the secret that asks for just this error; else another one. It uses
    nothing but its own secrets and the chain, and all its dealings are valid and in time.
    """
    secrets, history, preparation = liar.secrets, liar.history, liar.preparation
    terms, deal, excuses = liar.job.terms, preparation._deal, {}

    def make(epoch: int, variant: int) -> Any:
        receivers = history.receivers[epoch]
        liar.secrets = SeededSecrets(Rng(10**6 + variant), liar.index)
        dealt = preparation._make_dealings(epoch, receivers, terms.threshold(len(receivers)))
        liar.secrets = secrets
        return dealt

    def drawn_canary_seed(turn: Any, record: Any) -> int | None:
        output = canary_output(record.step)
        epoch, position = divmod(output, terms.epoch_outputs)
        for variant in count(1) if not position and output <= terms.steps else ():
            make(epoch, variant)
            lot = liar.beacon.secrets[output]
            if is_canary(terms.run, history.randomness[record.step], record.step, lot, terms.canary_permille):
                excuses[epoch] = variant
                return lot
        return None

    def deal_late(epoch: int, receivers: list[int]) -> Any:
        if not epoch:
            return (yield from deal(epoch, receivers))
        step = epoch * terms.epoch_outputs - 2
        liar.beacon.dealt[epoch] = make(epoch, 0)
        yield from liar.happens("StepOpened", step + 1)
        is_drawn = liar.index in [draw.suspect for draw in history.draws[step + 1]]
        dealt = liar.beacon.dealt[epoch] = make(epoch, excuses[epoch] if is_drawn else 0)
        liar.chain.submit("beacon", "deal", epoch, dealt.root)

    liar.choice.drawn_canary_seed, preparation._deal = drawn_canary_seed, deal_late


@pytest.mark.slow
def test_a_canary_seed_dealt_after_validator_sampling_excuses_no_error(tmp_path: Path) -> None:
    """A canary is a deliberate error that tests validators. The attacker picks a seed for one only when it is
    checked.

    It must be banned, and the audit must report its gradients as invalid.
    """
    job = ("protocol.steps=30", "protocol.validators=3", "protocol.canary_permille=200")
    world = build_run(SAMPLED, *job, "beacon.epoch_outputs=3", "contracts.deal_s=null")
    deal_after_the_draw(world.peers[0])
    world.observer.note_byzantine(0)
    result = world.run()
    assert [(row["peer"], row["kind"]) for row in result.removals] == [(0, "banned")]
    outcome = audit(publish(tmp_path / "run", result), 2, head=result.blocks[-1].hash.hex())
    assert (outcome.verdict, {one.maker for one in outcome.wrong}) == ("derived with lies", {0})


def leave_out_a_class(world: Any, liar: Any, label: int) -> dict[int, int]:
    """Let a liar drop a record of one class from its batches; return by output the lots that would excuse it.

    It has never dealt these: it searches for them when it knows its examples.
    """
    engine, terms, excuses = world.training.engine, liar.job.terms, {}

    def drawn_canary_seed(turn: Any, record: Any) -> int | None:
        def how_many(lot: int | None) -> int:
            seed = batch_seed(record.randomness, record.step, liar.index, lot)
            records = batch_indices(seed, engine.dataset.n_train, engine.batch_size)
            return int((engine.dataset.y_train[records] == label).sum())

        if canary_output(record.step) > terms.steps or not 0 < how_many(None) < engine.batch_size:
            return None
        asks = partial(is_canary, terms.run, record.randomness, record.step)
        lots = (lot for lot in count(1) if asks(lot, terms.canary_permille))
        excuses[canary_output(record.step)] = lot = next(lot for lot in lots if how_many(lot) < how_many(None))
        return lot

    liar.choice.drawn_canary_seed = drawn_canary_seed
    return excuses


def deal_again(world: Any, result: Any, forger: Forger, excuses: dict[int, int]) -> Path:
    """Give peer 0 these secrets in a copy, and peer 1 such that no output changes. No other key is used."""
    chain = Chain(open_published(forger.folder), "chain")
    job, group, changed = chain.job, world.job.scheme.group, {}
    receipts = [receipt for block in result.blocks for receipt in block.receipts]
    real = world.chain.history.secrets
    for peer in (0, 1):
        key = world.peers[peer].keypair
        own = [receipt for receipt in receipts if receipt.sender == key.address]
        secrets = {output: real[output][peer] for output in range(job.terms.steps + 1)}
        for output, lot in excuses.items():
            secrets[output] = lot if peer == 0 else (real[output][0] + real[output][1] - lot) % group.order
        points = [group.encode(group.mul(secret, group.g)) for secret in secrets.values()]
        leaves = [dealing_leaf(dealing_context(job.terms.run, k, peer), bytes(32), points[k]) for k in secrets]
        for receipt in (receipt for receipt in own if receipt.function in ("deal", "reveal")):
            k, _, *rest = job.decode_call(key.address, "beacon", receipt.calldata).args
            args: tuple[Any, ...] = (0, merkle_root(leaves))
            if receipt.function == "reveal":
                args = (k, secrets[k], rest[0], bytes(32), points[k], merkle_path(leaves, k))
            calldata = job.calldata(Call(key.address, "beacon", receipt.function, args))
            body = Writer().u64(receipt.nonce, receipt.gas_limit, receipt.max_fee_wei, receipt.priority_fee_wei)
            signed = body.var(b"beacon").raw(bytes(32)).var(calldata).done()
            signature = key.sign(digest("simdfl/transaction", chain.id, signed))
            changed[receipt.signature.hex()] = (signature + signed).hex()

    def replace_calls(lines: list[dict[str, Any]]) -> None:
        for line in lines:
            line["calls"] = [changed.get(call[:130], call) for call in line["calls"]]

    (forger.folder / "exceptions.bin").write_bytes(b"")
    (forger.folder / "lots.jsonl.gz").unlink(missing_ok=True)
    return forger.blocks(replace_calls)


@pytest.mark.slow
def test_a_forged_chain_that_turns_invalid_gradients_into_canaries_fails_the_audit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Two colluding peers replace their secrets in a copy, and keep the beacon outputs.

    The audit must report `unconfirmed_chain`.
    """
    job = ("peers.count=12", "protocol.validators=1", "protocol.steps=14", "beacon.group=bls12_381")
    never_draw(monkeypatch, {0})
    world = build_run(
        SAMPLED, *job, "protocol.canary_permille=1", "learning.batch_size=4", "contracts.deal_s=null"
    )
    excuses = leave_out_a_class(world, world.peers[0], label=0)
    world.observer.note_byzantine(0)
    result = world.run()
    folder = publish(tmp_path / "run", result)
    real = audit(folder, 2, head=result.blocks[-1].hash.hex())
    assert (real.verdict, real.byzantine_bound, real.banned) == ("derived with lies", 3, [])
    assert len(real.wrong) == len(excuses) > 5

    copy = audit(deal_again(world, result, Forger(folder, tmp_path / "copy"), excuses), 2)
    assert (copy.weights, copy.wrong, left_open(copy)) == (real.weights, [], ["unconfirmed_chain"])


def test_an_honest_run_with_canaries_is_clean_without_a_trusted_head(tmp_path: Path) -> None:
    """Canaries are deliberate errors that test validators."""
    result = run_once("protocol.canary_permille=1000")
    assert audit(publish(tmp_path / "copy", result), 2).verdict == "clean"
