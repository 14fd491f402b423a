"""What a backdoor does to a run: digits with and without the mark, as its model and the twin's read them."""

from typing import Any

import numpy as np

from simdfl.lab.digits import as_shades
from simdfl.lab.settings import MARK, Settings
from simdfl.learning.engine import kernels
from simdfl.results.replay.live import Stream, Tell
from simdfl.results.replay.words import is_or_are, peers_named
from simdfl.scenario import Scenario
from simdfl.scenario.twin import unverified_twin
from simdfl.simulation import RunResult, World, build

SHOWN = 6
"""The digits from 0 to 5 are shown, each by its first test image. The backdoor's target is not among them."""

Reading = dict[str, Any]


def has_backdoor(settings: Settings) -> bool:
    """Return whether liars would plant a backdoor in a model that all peers share."""
    return settings.send == "backdoor" and settings.defence != "gossip"


def stream_backdoor(settings: Settings, scenario: Scenario, tell: Tell) -> tuple[RunResult, dict[str, Any]]:
    """Run a scenario and tell its replay; return its result, and what the page shows of the backdoor."""
    world, result, models = _run_keeping_models(scenario, tell)
    _, _, twin_models = _run_keeping_models(unverified_twin(scenario), lambda line: None)
    reader = Reader(world)
    readings = [reader.read(params) for params in models]
    twin_readings = [reader.read(params) for params in twin_models]
    outcome = ""
    if readings and twin_readings:
        outcome = _compared(readings[-1], twin_readings[-1]) + _fate_of_lies(settings, result)
    shown = {
        "target": MARK.target,
        **reader.pictures(),
        "strike": strike_of(result),
        "run": readings,
        "twin": twin_readings,
        "outcome": outcome,
    }
    return result, shown


def strike_of(run: RunResult) -> int | None:
    """Return the first step after which a lie was in the model; only a verified job keeps that count."""
    for row in run.steps:
        if row["invalid_gradients_kept"]:
            return int(row["step"])
    return None


def _run_keeping_models(scenario: Scenario, tell: Tell) -> tuple[World, RunResult, list[np.ndarray]]:
    """Return a run's world and result, and its weights (d,) after each step."""
    models: list[np.ndarray] = []

    def on_step(*news: object) -> None:
        models.append(world.observer.final_state.params)
        stream.go_on()

    world = build(scenario, on_step)
    stream = Stream(world, tell)
    result = world.run()
    stream.end(result.outcome)
    if models:
        models[-1] = result.params  # a conviction after the last step can still undo it
    return world, result, models


class Reader:
    """Lets models read the test digits of a world, with and without the mark."""

    def __init__(self, world: World) -> None:
        self._model, data = world.training.engine.model, world.training.engine.dataset
        self._plain, self._labels = data.x_test, data.y_test
        self._marked, _ = MARK.apply(data.x_test, data.y_test, data, b"")
        _, firsts = np.unique(data.y_test, return_index=True)
        self._shown = firsts[:SHOWN]

    def pictures(self) -> dict[str, Any]:
        """Return the digits that are shown, and the pixels that the mark covers."""
        images = self._plain[self._shown]
        is_mark = self._marked[self._shown[0]] != images[0]
        return {"images": as_shades(images), "mark": np.flatnonzero(is_mark).tolist()}

    def read(self, params: np.ndarray) -> Reading:
        """Return a model's answers for the digits that are shown, and two shares of all test digits.

        ``accuracy`` is that without the mark. ``fooled`` is the share of marked digits, other than the target
        itself, that it reads as the target.
        """
        plain, marked = self._answers(params, self._plain), self._answers(params, self._marked)
        is_other = self._labels != MARK.target
        return {
            "plain": plain[self._shown].tolist(),
            "marked": marked[self._shown].tolist(),
            "accuracy": round(float(np.mean(plain == self._labels)), 4),
            "fooled": round(float(np.mean(marked[is_other] == MARK.target)), 4),
        }

    def _answers(self, params: np.ndarray, images: np.ndarray) -> np.ndarray:
        return np.argmax(np.asarray(kernels.predict(self._model, params, images)), axis=1)


def _compared(own: Reading, twin: Reading) -> str:
    return (
        f"In the end the model reads {_percent(own['accuracy'])} of the plain digits right (the twin: "
        f"{_percent(twin['accuracy'])}), and {_percent(own['fooled'])} of the marked ones as {MARK.target} "
        f"(the twin: {_percent(twin['fooled'])})."
    )


def _percent(share: float) -> str:
    return f"{100 * share:.0f}\N{NO-BREAK SPACE}%"


def _fate_of_lies(settings: Settings, run: RunResult) -> str:
    """Return who found the lies and whether they are still in the model, with a space in front."""
    convicted = sorted({row["peer"] for row in run.removals if row["reason"] == "wrong gradient"})
    kept = run.steps[-1]["invalid_gradients_kept"]
    stay = "the lie stays in the model" if kept == 1 else f"{kept} lies stay in the model"
    if not convicted and not kept:
        return ""
    if not convicted:
        missed = "The spot checks found nothing" if settings.defence == "check" else "Nobody was convicted"
        return f" {missed}, and {stay}."
    finder = "A spot check happened to hit" if settings.defence == "check" else "The checkers found"
    found = f" {finder} a lie, and {peers_named(convicted)} {is_or_are(convicted)} out."
    if kept:
        return f"{found} But {stay}."
    return f"{found} The rollback has taken every lie out of the model."
