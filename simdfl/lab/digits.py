"""Ten handwritten digits with the model's answers, with and without an attack, for the end of lesson 1."""

from typing import Any

import numpy as np

from simdfl.lab.lessons import LESSONS
from simdfl.lab.settings import Settings
from simdfl.simulation import RunResult, build

DARKEST = 15
"""A pixel is sent as one hexadecimal digit."""


def has_digits(settings: Settings) -> bool:
    """Return whether this is lesson 1, undefended, with any of its own controls; the digits cost a second run."""
    free = {"liars", "send", "times", "deposit", "network", "turns", "seed"}
    return settings.model_dump(exclude=free) == LESSONS[1].settings.model_dump(exclude=free)


def read_digits(settings: Settings, result: RunResult) -> dict[str, Any]:
    """Return the first test image of each digit, and rows of answers: the unharmed model's, then this run's."""
    title, unharmed = _unharmed(settings)
    world = build(unharmed.scenario())
    engine = world.training.engine
    _, chosen = np.unique(engine.dataset.y_test, return_index=True)

    def row(title: str, run: RunResult) -> dict[str, Any]:
        answers = engine.test_outputs(run.params)[chosen].argmax(axis=1)
        return {"title": title, "answers": answers.tolist(), "accuracy": run.accuracy}

    if unharmed == settings:
        rows = [row("In the end it reads", result)]
    else:
        rows = [row(title, world.run()), row("After the attack it reads", result)]
    return {"images": as_shades(engine.dataset.x_test[chosen]), "rows": rows}


def as_shades(images: np.ndarray) -> list[str]:
    """Return images (n, *shape) as texts with one sign for each pixel."""
    pixels = images.reshape(len(images), -1)
    shades = np.rint(DARKEST * (pixels - pixels.min()) / np.ptp(pixels)).astype(int)
    return ["".join(f"{shade:x}" for shade in image) for image in shades]


def _unharmed(settings: Settings) -> tuple[str, Settings]:
    """Return the run up to the attack; or the whole run without it, if nothing was learned before it."""
    first = (
        0 if settings.liars else min((turn.step for turn in settings.turns if turn.becomes == "lies"), default=0)
    )
    steps = first or settings.steps
    turns = tuple(turn for turn in settings.turns if turn.becomes != "lies" and turn.step < steps)
    title = "Before the attack it reads" if first else "Without liars, the twin reads"
    return title, settings.model_copy(update={"liars": 0, "steps": steps, "turns": turns})
