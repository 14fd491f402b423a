"""Liars that did more harm than an audit saw, or were more than it counted."""

from __future__ import annotations

from pathlib import Path

import numpy as np
import pytest
from audited_run import audit, build_run, publish

from simdfl.learning.datasets import load_dataset
from simdfl.learning.models import mlp
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.rng import Rng
from simdfl.scenario import loads
from simdfl.simulation import build


class Silencer(Byzantine):
    """Switch off most units of the last hidden layer, with a single gradient in the first step."""

    def craft(self, turn: Turn) -> np.ndarray:
        """Return a long one: clipping shortens it."""
        model = mlp((8, 8, 1), 10, hidden=(128, 16))
        first, biases, second, *_ = model.unflatten(model.init(Rng(1).stream("initial-weights")))
        pixels = load_dataset("digits", {}, Rng(1).stream("dataset")).x_train.reshape(-1, 64)
        hidden = np.maximum(pixels @ first + biases, 0)
        with_ones = np.hstack([hidden, np.ones((len(hidden), 1))])
        mean = with_ones.mean(0)
        needed = np.maximum((hidden @ second / (with_ones @ mean)[:, None]).max(0), 0)
        return 1e4 * np.pad(np.outer(mean, needed + 0.3 * needed.mean()).ravel(), (65 * 128, 170))


@pytest.mark.slow
def test_early_lies_that_keep_the_model_from_learning(tmp_path: Path) -> None:
    """It had learned nothing that it could lose, and weight decay made its way long."""
    learning = ("learning.optimiser.params={decay: 0.01}", "learning.model.params={hidden: [128, 16]}")
    liars = f"adversaries=[{{name: '{__name__}:Silencer', count: 4, stop_step: 1}}]"
    settings = (*learning, "protocol.clip_radius=18", "beacon.group=ideal", liars)
    outcome = audit(publish(tmp_path / "run", build(loads("name: x", "x", settings).scenario).run()), 2)
    assert outcome.effect < 0.5
    assert outcome.tested.right < 0.35 < 0.9 < outcome.tested.right_without_lies
    assert outcome.verdict == "not derived"


@pytest.mark.parametrize("compression", ["{name: none}", "{name: top_k, error_feedback: 0.9}"])
def test_the_model_without_lies_is_the_one_that_honest_peers_train(compression: str, tmp_path: Path) -> None:
    """The liar is never checked here, so all peers use the same examples in both runs."""
    job = ("learning.dataset.name=digits", "protocol.validators=0", f"learning.compression={compression}")
    liar = "adversaries=[{name: sign_flip, count: 2, stop_step: 1}]"
    calm, attacked = (
        audit(publish(tmp_path / name, build_run(*job, "protocol.steps=24", *more).run()), 2).tested
        for name, more in (("calm", ()), ("attacked", (liar,)))
    )
    assert attacked.right_without_lies == calm.right != attacked.right


def test_too_few_test_records_excuse_no_lies(tmp_path: Path) -> None:
    """The model called every digit a seven, and with four records that could have been chance."""
    settings = ("protocol.steps=30", "protocol.clip_radius=15", "contracts.assumed_byzantine=2")
    data = "learning.dataset={name: digits, params: {test_fraction: 0.002}}"
    liars = "adversaries=[{name: 'test_auditing_liars:AlwaysSeven', count: 2, start_step: 27}]"
    outcome = audit(publish(tmp_path / "run", build_run(*settings, data, liars).run()), 2)
    assert any("too few test records" in what for what in outcome.findings.not_derived)


class Newcomer(Byzantine):
    """Join late, and lie when one has a seat."""

    def joins_in(self) -> int:
        """Join at once."""
        return 1

    def craft(self, turn: Turn) -> np.ndarray:
        """Turn the gradient."""
        return -turn.own_gradient()


@pytest.mark.slow
def test_latecomers_with_a_seat_count_among_the_liars(tmp_path: Path) -> None:
    """The report named three banned peers, and said what holds if no more than one has lied."""
    job = ("peers.count=12", "protocol.steps=50", "beacon.epoch_outputs=4", "contracts.deal_s=40")
    late = ("contracts.assumed_byzantine=1", "contracts.probation_steps=1")
    liars = f"adversaries=[{{name: '{__name__}:Newcomer', count: 3, start_step: 14}}]"
    outcome = audit(publish(tmp_path / "run", build_run(*job, *late, liars).run()))
    assert len(outcome.banned) > outcome.liars
    assert outcome.verdict == "not derived"
