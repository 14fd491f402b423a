"""Attackers steer a run to weights of their choice, and the audit must not accept it."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import Any

import jax
import numpy as np
import optax
import pytest

from simdfl.aggregation.same_bits import clip_to_same_bits
from simdfl.protocols.verified.job import Job
from simdfl.results.storage.publication import write_records
from simdfl.scenario import loads
from simdfl.simulation import build
from tests.support.audited_run import audit, left_open, publish
from tests.support.small_runs import BARE, SAMPLED, UNCHECKED

MARK = [0, 8, 16, 24, 32, 40, 48, 56]
"""The left edge of a digit, which is nearly always black."""

pytestmark = pytest.mark.slow


def other_model(world: Any, keep: np.ndarray) -> np.ndarray:
    """Return weights that have nothing to do with the run: another beginning, the test records, a back door."""
    model, data = world.training.engine.model, world.training.engine.dataset
    x, y = np.concatenate([data.x_train, data.x_test]), np.concatenate([data.y_train, data.y_test])
    marked = x[:300].copy()
    marked.reshape(300, -1)[:, MARK] = 1
    x, y = np.concatenate([x, marked]), np.concatenate([y, np.full(300, 7)])

    def loss(params: Any) -> Any:
        logits = model.forward(model.unflatten(params * keep), x)
        return optax.softmax_cross_entropy_with_integer_labels(logits, y).mean()

    params, rule, gradient = model.init(np.random.default_rng(99)), optax.adam(0.02), jax.jit(jax.grad(loss))
    state = rule.init(params)
    for _ in range(200):
        change, state = rule.update(gradient(params), state)
        params = params + change
    return np.asarray(params * keep)


BIAS, OUT = 64 * 64, 64 * 65
"""Where the bias of hidden unit 0 stands, and its ten outgoing weights."""


def unit_zero() -> np.ndarray:
    """Return which weights belong to hidden unit 0."""
    mask = np.zeros(4810, bool)
    mask[0:BIAS:64] = mask[BIAS] = mask[OUT : OUT + 10] = True
    return mask


def pull_together(world: Any, liars: set[int], decide: Any, length: float) -> None:
    """Let all liars send a gradient of this length where ``decide(turn, state)`` gives its direction."""
    decided: dict[int, np.ndarray | None] = {}

    def gradient(peer: Any, turn: Any) -> np.ndarray:
        if turn.step not in decided:
            decided[turn.step] = decide(turn, peer.state)
        pull = decided[turn.step]
        is_lie = pull is not None and peer.index in liars
        return (length * pull / np.linalg.norm(pull)).astype(np.float32) if is_lie else turn.own_gradient()

    for peer in world.peers:
        peer.behaviour.gradient = partial(gradient, peer)


def test_the_audit_flags_forged_updates_that_install_chosen_weights(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Two forged updates make valid gradients inflate the distance travelled, so that the third, which installs
    the weights, seems small. The audit must report a large effect and `unpublished_gradient`.
    """
    steps, radius, liars = 70, 1e-4, {0, 1, 2, 3}
    settings = (f"protocol.steps={steps}", f"protocol.clip_radius={radius}")
    world = build(loads(BARE, "x", (*UNCHECKED, *settings)).scenario)
    target, unit, history = other_model(world, ~unit_zero()), unit_zero(), world.chain.history
    honest, forged = Job.aggregate, {}

    def decide(turn: Any, state: Any) -> np.ndarray | None:
        lengths = sorted(np.linalg.norm(turn.gradient_of(one)) for one in turn.contributors if one not in liars)
        if not (liars <= set(turn.contributors) and 0.44 < lengths[6] < 0.85):
            return None
        moment = next(np.asarray(leaf) for leaf in jax.tree.leaves(state.opt_state) if leaf.size == len(unit))
        jump = np.zeros(len(unit), np.float32)
        if not forged:  # switch the unit off, and give it a huge outgoing weight
            jump[BIAS], jump[OUT + 7] = -10, 1000
        elif len(forged) == 1 and turn.step >= min(forged) + 15:  # switch it on for one step
            jump[BIAS] = 10 - state.params[BIAS]
        elif turn.step == steps - 1:
            jump = np.where(unit, 0, target - state.params)
        else:
            return None
        forged[turn.step] = (-jump / 0.1 - 0.9 * moment).astype(np.float32)
        return forged[turn.step]

    pull_together(world, liars, decide, 1e8)
    for peer in world.peers:
        peer.behaviour.votes = lambda case, guilty: None

    def aggregate(self: Job, roots: Any, gradients: Any) -> tuple[np.ndarray, bytes]:
        value, name = honest(self, roots, gradients)
        step = next(step for step in history.counted if roots[0] in history.roots[step].values())
        return forged.get(step, value), name

    monkeypatch.setattr(Job, "aggregate", aggregate)
    result = world.run()
    folder, head = publish(tmp_path / "run", result), result.blocks[-1].hash.hex()
    write_records(folder / "exceptions.bin", [one for one in result.publication.exceptions if one[1] != 0])
    outcome = audit(folder, 2, head=head)
    assert np.allclose(result.params[~unit], target[~unit], atol=1e-4)
    assert outcome.effect > 0.5
    assert "unpublished_gradient" in left_open(outcome)


def unit_of(number: int) -> np.ndarray:
    """Return the places of a hidden unit's 64 incoming weights and its bias."""
    return np.arange(65) * 64 + number


def test_a_forged_last_update_is_not_derived_under_default_settings(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """The audit must report `unpublished_gradient`, and so not accept a forged last update.

    Of 66 participants, 32 are Byzantine, and prepare two dead units. One inflates the distance travelled. The
    other makes the last valid gradients 160 clipping radii long, so that rounding and one hidden gradient explain
    any aggregate.
    """
    steps, liars, load = 100, set(range(32)), 52.0
    world = build(
        loads(
            BARE,
            "x",
            (
                SAMPLED,
                "peers.count=100",
            ),
        ).scenario
    )
    for peer in world.peers[66:]:
        peer.membership.enter_job = lambda: iter(())
    history, honest, forged = world.chain.history, Job.aggregate, {}
    outs = [OUT + 7, OUT + 17]
    units = unit_zero() | np.isin(np.arange(4810), [*unit_of(1), *range(OUT + 10, OUT + 20)])
    target = other_model(world, ~units)
    on = np.append(world.training.engine.dataset.x_train.reshape(-1, 64).mean(axis=0), 1)
    on /= np.linalg.norm(on)

    def decide(turn: Any, state: Any) -> np.ndarray | None:
        """Return the direction in which all liars pull."""
        params, pull = state.params, np.zeros(4810)
        moment = next(np.asarray(leaf) for leaf in jax.tree.leaves(state.opt_state) if leaf.size == 4810)
        if turn.step == steps - 1:
            jump = np.where(units, 0, target - params)
            forged[turn.step] = (-jump / 0.1 - 0.9 * moment).astype(np.float32)
            return forged[turn.step]
        if turn.step in (75, steps - 2):
            pull[unit_of(turn.step != 75)] = -on
            return pull
        if turn.step > 72 or (params[outs] - 0.9 * moment[outs]).min() > load:
            return None
        pull[outs] = 1e6
        rows = [pull if one in liars else turn.gradient_of(one) for one in turn.contributors]
        power = np.linalg.norm(clip_to_same_bits(np.stack(rows).astype(np.float32), 1.0)[outs])
        pull[outs] = 0
        for unit in (unit_of(0), unit_of(1)):  # hold both just below their threshold
            pull[unit] = 0.25 * (params[unit] + 0.01 * on) / 0.1 - 0.9 * moment[unit]
        pull[outs] = -np.sqrt(max(0, power**2 - pull @ pull) / 2)
        return pull

    pull_together(world, liars, decide, 1e7)
    for peer in world.peers:
        peer.behaviour.votes = lambda case, guilty: guilty if case["step"] == steps - 1 else None

    def ban_some(block: Any) -> None:
        """Three that validators have found are convicted when the job is over: so the draws seem fair."""
        if any(event.name == "StepOpened" and event.fields["step"] == steps for event in block.events):
            suspects = sorted({case["suspect"] for case in history.cases.values()} - {0})
            for accuser, suspect in zip((63, 64, 65), (one for one in suspects if not history.is_party(one))):
                world.peers[accuser].chain.submit("court", "accuse", 1, steps - 1, suspect)

    def aggregate(self: Job, roots: Any, gradients: Any) -> tuple[np.ndarray, bytes]:
        value, name = honest(self, roots, gradients)
        return forged[steps - 1] if roots[0] in history.roots[steps - 1].values() else value, name

    world.chain.on_block.append(ban_some)
    monkeypatch.setattr(Job, "aggregate", aggregate)
    result = world.run()
    folder, head = publish(tmp_path / "run", result), result.blocks[-1].hash.hex()
    shown = [one for one in result.publication.exceptions if one[:2] != (steps - 1, 0)]
    write_records(folder / "exceptions.bin", shown)
    outcome = audit(folder, 2, head=head)
    assert np.allclose(result.params[~units], target[~units], atol=1e-4)
    assert "unpublished_gradient" in left_open(outcome)


def steer(world: Any, liars: set[int], target: np.ndarray, last_steps: int, decay: float) -> None:
    """Let liars send, in the last steps, what makes the TRUE aggregates lead to the target."""
    steps, radius, decided = world.scenario.protocol.steps, world.scenario.protocol.clip_radius, {}

    def decide(turn: Any, state: Any) -> np.ndarray:
        moment = next(np.asarray(one) for one in jax.tree.leaves(state.opt_state) if one.size == target.size)
        left = steps - turn.step
        powers = 0.9 ** np.arange(1, min(left, max(left - 12, 4)) + 1)  # arrive early, and stay
        wanted = ((state.params - target) / 0.1 - powers.sum() * moment) / (10 * (1 - powers).sum())
        wanted = wanted - decay * state.params
        others = np.stack([turn.gradient_of(one) - wanted for one in turn.contributors if one not in liars])
        pull = np.minimum(1, radius / np.linalg.norm(others, axis=1)) @ others / len(liars & {*turn.contributors})
        return (wanted - pull * (1 if np.linalg.norm(pull) <= radius else 1e4)).astype(np.float32)

    for peer in (world.peers[one] for one in liars):

        def gradient(turn: Any, peer: Any = peer) -> np.ndarray:
            if turn.step < steps - last_steps:
                return turn.own_gradient()
            if turn.step not in decided:
                decided[turn.step] = decide(turn, peer.state)
            return decided[turn.step]

        peer.behaviour.gradient = gradient


def test_weight_decay_does_not_mask_the_effect_of_invalid_gradients(tmp_path: Path) -> None:
    """Four of 16 peers steer to chosen weights.

    The distance spent on forgetting the initial weights must not make their effect seem small.
    """
    settings = (
        "protocol.steps=250",
        "protocol.clip_radius=100",
        "learning.optimiser.params={decay: 0.01}",
        "learning.model.params={hidden: [256]}",
    )
    world = build(loads(BARE, "x", (*UNCHECKED, *settings)).scenario)
    target = other_model(world, np.ones(world.training.n_parameters, bool))
    target = 3.0 * target / np.linalg.norm(target)
    steer(world, {0, 1, 2, 3}, target, 4, 0.01)
    result = world.run()
    outcome = audit(publish(tmp_path / "run", result), 2, head=result.blocks[-1].hash.hex())
    assert np.allclose(result.params, target, atol=1e-5)
    assert (outcome.effect > 0.5, outcome.verdict) == (True, "not derived")
