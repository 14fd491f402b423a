"""Lesson 1 ends with digits and the model's answers, and its result is in view on any screen."""

from __future__ import annotations

import json

import numpy as np
import pytest
from chromium import ADDRESS, Tab, needs_chromium
from sklearn.datasets import load_digits

from simdfl.lab.settings import Settings, Turn
from simdfl.lab.workers import tell_run

pytestmark = pytest.mark.extended


def told(**rules) -> list[dict]:
    lines: list[bytes] = []
    assert tell_run(Settings(**rules), lines.append)
    return [json.loads(line) for line in lines]


def right(row: dict) -> int:
    return sum(read == digit for digit, read in enumerate(row["answers"]))


def test_each_image_is_one_of_its_digit_and_the_attack_spoils_the_answers() -> None:
    digits = told(liars=1)[-2]["digits"]
    images, labels = load_digits(return_X_y=True)
    for digit, shades in enumerate(digits["images"]):
        errors = np.abs(images / 16 - [int(shade, 16) / 15 for shade in shades]).max(axis=1)
        assert errors.min() < 0.04
        assert labels[errors.argmin()] == digit
    without, after = digits["rows"]
    [honest] = told(liars=0)[-2]["digits"]["rows"]
    assert without["answers"] == honest["answers"]
    assert right(after) <= 2 < 7 <= right(without)


def test_before_a_later_attack_stands_the_model_of_the_step_before() -> None:
    lines = told(liars=0, turns=[Turn(peer=2, step=8, becomes="lies")])
    curve = {step["number"]: step.get("accuracy") for line in lines for step in line.get("steps", ())}
    accuracies = [row["accuracy"] for row in lines[-2]["digits"]["rows"]]
    assert accuracies == pytest.approx([curve[7], curve[15]], abs=1e-3)


def test_a_job_other_than_the_first_lesson_has_no_digits() -> None:
    assert not any("digits" in line for line in told(liars=1, latency=50, steps=2))


@pytest.mark.slow
@needs_chromium
@pytest.mark.parametrize("width, height", [(390, 844), (820, 700), (1280, 720)])
def test_result_digits_and_curve_are_in_view_when_the_run_ends(visit, width, height) -> None:
    def box(selector: str) -> str:
        return f"document.querySelector({selector!r}).getBoundingClientRect()"

    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#lesson=1", "#answers button", width, height)
        await tab.click("#answers button")
        await tab.until("document.querySelector('.player .scene')")
        assert await tab.run("document.querySelector('#digits').hidden")
        await tab.until("document.querySelector('#players').innerText.includes('Training is over')")
        for one in map(box, ("#verdict", "#digits", "[data-does=curve]")):
            await tab.until(f"{one}.height && {one}.top >= 0 && {one}.bottom <= {box('#run-controls')}.top", 5)
        assert len(await tab.texts("#digits td")) == 20
        assert 8 <= len(await tab.texts("#digits .wrong")) <= 13
        assert await tab.run("document.documentElement.scrollWidth") <= width

    visit(play)
