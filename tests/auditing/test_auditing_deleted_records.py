"""Deleting records from a run folder must neither improve its verdict nor incriminate an honest peer."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
import pytest

from contracts_model.terms import Finding
from simdfl.auditing.inspection import Request, inspect
from simdfl.auditing.report import as_record
from simdfl.auditing.weaknesses import LIMITS
from simdfl.protocols.events import StepFinished
from simdfl.results.storage.publication import write_records
from simdfl.scenario import load, loads
from simdfl.simulation import build
from tests.support.audited_run import audit, build_run, found, left_open, publish
from tests.support.draws import always_check, never_draw, script_draws
from tests.support.small_runs import BARE, ONE_VALIDATOR, SAMPLED

LIAR = "adversaries=[{name: sign_flip, peers: [0]}]"
TOP_K = "learning.compression={name: top_k, params: {chunk: 16, keep: 2}}"


def let_all_pass(world: Any) -> None:
    for peer in world.peers:
        peer.behaviour.attests = lambda turn, target, is_right: True


@pytest.mark.slow
def test_deleting_an_invalid_gradient_does_not_excuse_colluding_validators_when_weights_are_unconfirmed(
    tmp_path: Path,
) -> None:
    """The audit must not accept the run, although the deletion makes all later invalid gradients unverifiable.

    No majority commits to weights before the end, so the audit cannot confirm the weights after that step.
    """
    world = build(
        loads(
            BARE,
            "x",
            (
                SAMPLED,
                "adversaries=[{name: wrong_batch, peers: [0]}]",
            ),
        ).scenario
    )
    let_all_pass(world)

    def name_nothing(peer: int, submit: Any, *call: Any, **more: Any) -> Any:
        is_early = call[1] in ("commit", "attest") and call[2] < 100
        return submit(*((*call[:-1], bytes([peer]) * 32) if is_early else call), **more)

    for peer in world.peers:
        peer.chain.submit = partial(name_nothing, peer.index, peer.chain.submit)
    result = world.run()
    folder, head = publish(tmp_path / "run", result), result.blocks[-1].hash.hex()
    assert "too_many_byzantine" in left_open(audit(folder, 2, head=head))
    write_records(folder / "exceptions.bin", result.publication.exceptions[1:])
    outcome = audit(folder, 2, head=head)
    assert not outcome.is_derived


@pytest.mark.slow
def test_deleting_residuals_does_not_excuse_validators_that_approved_invalid_gradients(tmp_path: Path) -> None:
    """Anybody can delete error-feedback residuals, without a key. The audit must still not accept the run."""
    world = build_run(
        SAMPLED,
        "adversaries=[{name: wrong_batch, peers: [0]}]",
        "protocol.steps=14",
        "protocol.validators=3",
        TOP_K,
    )
    let_all_pass(world)
    result = world.run()
    folder, head = publish(tmp_path / "run", result), result.blocks[-1].hash.hex()
    assert "too_many_byzantine" in left_open(audit(folder, 2, head=head))
    write_records(folder / "remainders.bin", [one for one in result.publication.remainders if one[1] != 0])
    outcome = audit(folder, 2, head=head)
    assert not outcome.is_derived


@pytest.mark.slow
@pytest.mark.parametrize("convicts_accuser", [True, False])
def test_voters_that_acquit_an_invalid_gradient_count_as_byzantine(
    convicts_accuser: bool, tmp_path: Path
) -> None:
    """Half of the voters acquit, so nobody is banned. The audit must report `too_many_byzantine`."""
    world = build(loads(BARE, "x", (SAMPLED, LIAR, "protocol.steps=60")).scenario)
    for peer in world.peers[:8]:
        peer.behaviour.votes = lambda case, guilty: [case["accuser"]] * convicts_accuser
    result = world.run()
    outcome = audit(publish(tmp_path / "run", result), 2, head=result.blocks[-1].hash.hex())
    assert world.peers[0].history.closed
    assert (outcome.banned, outcome.byzantine_bound) == ([], 4)
    assert "too_many_byzantine" in left_open(outcome)


def test_a_ban_before_the_first_step_does_not_suppress_the_warning_about_low_stakes(tmp_path: Path) -> None:
    """After the ban only 2b + 1 peers work, but gradients are still validated, so the stake still matters."""
    job = ("contracts.deposit_wei=1", "contracts.assumed_byzantine=3", *ONE_VALIDATOR)
    for more in ((), ("adversaries=[{name: invalid_dealing, count: 1}]",)):
        outcome = audit(publish(tmp_path / str(len(more)), build_run(*job, *more).run()), 2)
        assert outcome.verdict == "clean"
        assert LIMITS["deposits"] in as_record(outcome)["limits"], more


@pytest.mark.slow
def test_deleting_residuals_cannot_get_an_honest_peer_named_for_invalid_gradients(tmp_path: Path) -> None:
    """Without a peer's error-feedback residuals, the audit cannot verify its gradients, and must blame nobody."""
    result = build(load("open_model", ["protocol.steps=8", "adversaries=[]"]).scenario).run()
    folder, head = publish(tmp_path / "run", result), result.blocks[-1].hash.hex()
    write_records(folder / "remainders.bin", [one for one in result.publication.remainders if one[1] != 3])
    outcome = audit(folder, 2, head=head)
    assert {one["maker"] for one in as_record(outcome)["exceptions"]} == {None}


def leave_behind(patch: pytest.MonkeyPatch, victim: int, step: int, *more: str) -> Any:
    """Return a world in which all but the victim leave peer 0's gradient of one step out of the aggregate."""
    lie = f"adversaries=[{{name: sign_flip, peers: [0], start_step: {step}, stop_step: {step + 1}}}]"
    world = build(loads(BARE, "x", (SAMPLED, lie, *more)).scenario)
    script_draws(patch, lambda draw: draw.validator != 0)
    world.observer._honest -= {victim}  # the majority publishes the run

    def update(peer: Any, true: Any, record: Any) -> Any:
        if record.step != step:
            return (yield from true(record))
        counted = peer.history.counted[step]
        assert 0 in counted
        yield from peer.exchange.fetch(record, counted)
        others = [maker for maker in counted if maker]
        roots = [peer.history.roots[step][maker] for maker in others]
        record.aggregate, name = peer.job.aggregate(roots, lambda: peer.arrived_gradients(step, others))
        peer.state = peer.job.training.update(record.state, record.aggregate, name)
        peer.job.trace(peer.env.now, StepFinished(step, peer.index, peer.state.digest))

    for peer in world.peers:
        if peer.index != victim:
            peer.update = partial(update, peer, peer.update)
    return world


def audit_without_the_lie(world: Any, tmp_path: Path) -> Any:
    """Run such a world, and audit it without the gradient that shows the false update."""
    result = world.run()
    folder, head = publish(tmp_path / "run", result), result.blocks[-1].hash.hex()
    assert "wrong_aggregate" in found(audit(folder, 2, head=head))
    write_records(folder / "exceptions.bin", [one for one in result.publication.exceptions if one[1] != 0])
    return audit(folder, 2, head=head)


@pytest.mark.slow
def test_a_run_fails_the_audit_if_a_forged_update_gets_an_honest_validator_banned(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The majority applies a forged update and deletes the evidence.

    The one honest peer then has other weights, challenges a gradient, and is banned for a false accusation.
    """
    victim = 7
    world = leave_behind(monkeypatch, victim, 3, "protocol.steps=40")
    for peer in world.peers:
        if peer.index != victim:
            peer.behaviour.attests = lambda turn, target, is_right: target == victim or is_right
    outcome = audit_without_the_lie(world, tmp_path)
    assert victim in outcome.banned
    assert not outcome.is_derived


@pytest.mark.slow
def test_a_run_fails_the_audit_if_a_forged_update_gets_an_honest_peers_stake_frozen(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The majority applies a forged update and challenges the one honest peer in the last step.

    Its voters claim to lack evidence, although this job needs none.
    """
    victim, steps = 7, 21
    world = leave_behind(monkeypatch, victim, steps - 2, f"protocol.steps={steps}")
    never_draw(monkeypatch, {0, victim})

    def accuse(block: Any) -> None:
        if any(event.name == "StepOpened" and event.fields["step"] == steps for event in block.events):
            world.peers[5].chain.submit("court", "accuse", 1, steps - 1, victim)

    world.chain.on_block.append(accuse)
    for peer in world.peers:
        if peer.index != victim:
            peer.court._vote = lambda case, right: Finding.NOT_SHOWN if case["suspect"] == victim else right
    outcome = audit_without_the_lie(world, tmp_path)
    assert world.peers[0].contracts["treasury"].deposits[victim]
    assert world.peers[0].history.waiting
    assert not outcome.is_derived


@pytest.mark.slow
def test_an_honest_peer_banned_after_a_forged_update_is_not_named_by_the_audit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It alone applies the true update, so its later gradients seem invalid to the majority."""
    outcome = audit_without_the_lie(leave_behind(monkeypatch, 7, 3, "protocol.steps=40"), tmp_path)
    assert 7 in outcome.banned
    assert not outcome.is_derived
    assert 7 not in {one["maker"] for one in as_record(outcome)["exceptions"]}


@pytest.mark.slow
@pytest.mark.parametrize(
    "more",
    [
        ("learning.dataset.params={separation: 1000000.0}", "learning.optimiser.learning_rate=1.0e-15"),
        ("learning.model.name=mlp", "protocol.clip_radius=.inf"),
    ],
)
def test_banning_a_peer_for_an_oversized_gradient_is_no_violation_in_tolerant_arithmetic(
    more: tuple[str, ...], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Honest devices limit a gradient to 65,504, but the auditor does not.

    A Byzantine peer sends the auditor's version, and is rightly banned.
    """
    always_check(monkeypatch, {3})
    world = build_run("protocol.arithmetic.name=tolerant", "protocol.steps=12", "protocol.validators=3", *more)
    job, liar = world.job, world.peers[3]

    def choose(record: Any) -> Any:
        gradient = job.owed(record, liar.index, None)[0]  # None: without the errors of a device
        return job.pack(1e8 * job.values(gradient))[0] if record.step == 0 and "mlp" in more[0] else gradient

    liar.choice.gradient = choose
    result = world.run()
    assert [row["peer"] for row in result.removals] == [3]
    assert found(audit(publish(tmp_path / "run", result), 2, head=result.blocks[-1].hash.hex())) == []


@pytest.mark.slow
def test_level_1_names_no_honest_peer_whose_weights_differ_after_a_forged_update(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An audit that recomputes only sampled steps (level 1) must not blame the victim of a forged update.

    The forged step may be outside the sample, but the victim has committed to its own weights.
    """
    victim = 7
    world = leave_behind(monkeypatch, victim, 3, "protocol.steps=100")
    script_draws(monkeypatch, lambda draw: draw.validator not in (0, victim))
    result = world.run()
    folder, head = publish(tmp_path / "run", result), result.blocks[-1].hash.hex()
    outcomes = [inspect(Request(folder, 1, coin=coin, head=head)) for coin in range(4)]
    assert {outcome.verdict for outcome in outcomes} == {"violation", "not derived"}
    assert victim not in {one["maker"] for outcome in outcomes for one in as_record(outcome)["exceptions"]}


@pytest.mark.slow
def test_a_full_audit_blames_no_honest_newcomer_whose_weights_differ_after_a_forged_update(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A peer on probation commits to no weights, so the chain does not show that it has other ones."""
    step = 4
    more = (
        *("protocol.steps=9", "contracts.probation_steps=20", "membership=[{count: 1, join_step: 1}]", "seed=3"),
        "learning.compression={name: top_k, params: {chunk: 16, keep: 2}}",
    )
    victim = build(loads(BARE, "x", (SAMPLED, *more, "adversaries=[{name: sign_flip, peers: [0]}]")).scenario)
    victim = victim.job.terms.latecomers[0]
    world = leave_behind(monkeypatch, victim, step, *more)
    assert world.job.terms.latecomers == (victim,)

    def name_nothing(peer: int, submit: Any, *call: Any, **rest: Any) -> Any:
        is_hit = call[1] in ("commit", "attest") and call[2] == step + 2
        return submit(*((*call[:-1], bytes([peer + 1]) * 32) if is_hit else call), **rest)

    for peer in world.peers:
        peer.chain.submit = partial(name_nothing, peer.index, peer.chain.submit)
        peer.behaviour.votes = lambda case, guilty: None
    result = world.run()
    folder, head = publish(tmp_path / "run", result), result.blocks[-1].hash.hex()
    write_records(folder / "exceptions.bin", [one for one in result.publication.exceptions if one[1] != 0])
    outcome = audit(folder, 2, head=head)
    assert victim not in {one["maker"] for one in as_record(outcome)["exceptions"]}


@pytest.mark.slow
def test_a_false_residual_given_to_the_publisher_does_not_leave_a_gradient_unpublished(tmp_path: Path) -> None:
    """Attack: disclose the true error-feedback residual, and a false one when the publisher asks again."""
    settings = (
        "protocol.steps=12",
        "adversaries=[{name: fewer_steps, count: 2, start_step: 2}]",
        "peers.count=16",
    )
    world = build(load("open_model", settings).scenario)
    liar = world.peers[min(world.honest)]
    world.observer.note_byzantine(liar.index)
    packing, true, lied = world.training.packing, liar.choice.left_out_before, []
    false = packing.remainder.pack(np.ones(packing.size, np.float32))

    def left_out_before(step: int) -> bytes:
        if step >= 3 and not lied:
            lied.append(step)
        return false if step in lied else true(step)

    liar.choice.left_out_before = left_out_before
    result = world.run()
    outcome = audit(publish(tmp_path / "run", result), 2, head=result.blocks[-1].hash.hex())
    assert "unpublished_gradient" not in left_open(outcome)
