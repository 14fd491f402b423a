"""Lesson 7: one lie plants a backdoor, spot checks may miss it, checkers find it, and a rollback removes it."""

from __future__ import annotations

import asyncio
import json
from functools import cache
from typing import Any

import numpy as np
import pytest
from chromium import ADDRESS, Tab, needs_chromium

from simdfl.lab import export
from simdfl.lab.backdoor import stream_backdoor
from simdfl.lab.lessons import BACKDOOR, LESSONS
from simdfl.lab.settings import Settings, Turn
from simdfl.lab.workers import tell_run
from simdfl.simulation import RunResult, build

pytestmark = pytest.mark.extended


@cache
def played(**rules: Any) -> tuple[RunResult, dict[str, Any]]:
    settings = BACKDOOR.model_copy(update=rules)
    return stream_backdoor(settings, settings.scenario(), lambda line: None)


def read_by_hand(params: np.ndarray, images: np.ndarray) -> np.ndarray:
    """The lab's model in NumPy: 64 pixels, 64 hidden units, 10 digits."""
    first, first_bias, second, second_bias = np.split(params, [4096, 4160, 4800])
    hidden = np.maximum(images.reshape(-1, 64) @ first.reshape(64, 64) + first_bias, 0)
    return np.argmax(hidden @ second.reshape(64, 10) + second_bias, axis=1)


def lies_kept(run: RunResult) -> list[int]:
    return [row["invalid_gradients_kept"] for row in run.steps]


@pytest.mark.parametrize("defence", ["check", "undo"])
def test_the_page_shows_what_the_model_of_the_run_reads(defence: str) -> None:
    run, shown = played(defence=defence)
    data = build(BACKDOOR.scenario()).training.engine.dataset
    plain = np.array([data.x_test[data.y_test == digit][0].ravel() for digit in range(6)])
    marked = plain.copy()
    marked[:, shown["mark"]] = 2.5
    pictures = [[int(shade, 16) / 15 for shade in image] for image in shown["images"]]
    assert shown["mark"] == [0, 1, 8, 9]
    np.testing.assert_allclose(pictures, plain, atol=0.04)
    assert shown["run"][-1]["plain"] == read_by_hand(run.params, plain).tolist()
    assert shown["run"][-1]["marked"] == read_by_hand(run.params, marked).tolist()
    for reading, row in zip(shown["run"], run.steps, strict=True):
        measured = (row["accuracy"], row["attack_success"])
        assert (reading["accuracy"], reading["fooled"]) == pytest.approx(measured, abs=1e-3)


def test_the_question_shows_a_digit_and_the_mark_of_the_run() -> None:
    example, shown = LESSONS[7].example, played(defence="check")[1]
    assert example["shades"] == shown["images"][example["digit"]]
    assert (example["mark"], example["target"]) == (shown["mark"], shown["target"])


def test_the_twin_is_the_same_training_without_liars_and_checks() -> None:
    twin = build(Settings(liars=0, steps=BACKDOOR.steps).scenario()).run()
    shown = [reading["accuracy"] for reading in played(defence="check")[1]["twin"]]
    assert shown == pytest.approx([row["accuracy"] for row in twin.steps], abs=1e-3)


def test_one_lie_plants_a_backdoor_that_accuracy_does_not_show() -> None:
    run, shown = played(defence="check")
    own, twin = shown["run"][-1], shown["twin"][-1]
    assert lies_kept(run)[-1] == 1
    assert own["accuracy"] == pytest.approx(twin["accuracy"], abs=0.04)
    assert twin["fooled"] < 0.1 < 0.9 < own["fooled"]


def test_the_first_run_that_students_see_is_one_that_spot_checks_miss() -> None:
    """Six of seven seeds are such. If new draws make this one the seventh, the lesson needs another."""
    run, shown = played(defence="check")
    assert run.removals == []
    assert "found nothing" in shown["outcome"]


def test_checkers_convict_the_liar_and_leave_its_backdoor() -> None:
    run, shown = played(defence="all")
    assert [(row["byzantine"], row["disputed_step"]) for row in run.removals] == [(True, 16)]
    assert lies_kept(run) == [0] * 16 + [1] * 8
    assert shown["run"][-1]["fooled"] > 0.9
    assert "stays" in shown["outcome"]


def test_the_rollback_brings_back_the_model_from_before_the_lie() -> None:
    run, shown = played(defence="undo")
    before, struck, restored = shown["run"][15:18]
    assert shown["strike"] == 16
    assert lies_kept(run) == [0] * 16 + [1] + [0] * 7
    assert restored == before
    assert struck["fooled"] > before["fooled"] + 0.1
    assert shown["run"][-1]["fooled"] < 0.1
    assert "rollback" in shown["outcome"]


def test_a_lie_in_the_last_step_is_undone_in_what_the_page_shows() -> None:
    _, shown = played(defence="undo", steps=3)
    assert shown["run"][2] == shown["run"][1]


def test_every_lie_of_the_most_liars_has_an_honest_checker() -> None:
    run, _ = played(defence="undo", liars=3, steps=6)
    assert run.terms is not None
    assert run.terms.checks >= 3
    assert (len(run.removals), lies_kept(run)[-1]) == (3, 0)


def test_a_peer_that_turns_lies_once_too() -> None:
    run, shown = played(defence="clip", liars=0, steps=6, turns=(Turn(peer=2, step=2, becomes="lies"),))
    assert lies_kept(run) == [0, 0, 1, 1, 1, 1]
    assert shown["strike"] == 2


def test_a_page_has_the_digits_before_the_end_of_the_run() -> None:
    told: list[bytes] = []
    assert tell_run(Settings(send="backdoor", steps=3), told.append)
    assert [next(iter(json.loads(line))) for line in told[-2:]] == ["backdoor", "end"]


SHARES = "#backdoor td.share"


async def play_the_lesson(tab: Tab, address: str, width: int, height: int) -> None:
    """The guess is judged by the backdoor, and the table follows the time."""
    await tab.start(f"{address}#lesson=7", "#answers button", width, height)
    assert len(await tab.texts("#question .stain")) == 4
    await tab.click("#answers button:last-child")
    await tab.until("!document.querySelector('#backdoor').hidden")
    await tab.run("document.activeElement.blur()")
    await tab.press("End")
    await tab.until("document.querySelector('#verdict').innerText.includes('guessed right')")
    assert int((await tab.texts(SHARES))[-1].split()[0]) > 90
    for one in ("#verdict", "#backdoor"):
        box = f"document.querySelector({one!r}).getBoundingClientRect()"
        controls = "document.querySelector('#run-controls').getBoundingClientRect()"
        await tab.until(f"{box}.height && {box}.top >= 0 && {box}.bottom <= {controls}.top + 1", 5)
    assert await tab.run("document.documentElement.scrollWidth") <= width
    if width > 1000:
        boxes = "['#backdoor', '.stage'].map((one) => document.querySelector(one))"
        digits, stage = await tab.run(f"{boxes}.map((box) => box.offsetWidth * box.offsetHeight)")
        assert digits > 2 * stage
        assert await tab.run(OVERLAPS) == []
    _, shown = played(defence="undo")
    for step in (17, 18):  # as a step begins, the model is that of the step before
        await tab.start(f"{address}#lesson=7&defence=undo&step={step}", "#backdoor:not([hidden])", width, height)
        now = (await tab.texts(SHARES))[-1]
        assert int(now.split()[0]) == pytest.approx(100 * shown["run"][step - 1]["fooled"], abs=1)


@pytest.mark.slow
@needs_chromium
@pytest.mark.parametrize("width, height", [(390, 844), (1366, 768)])
def test_the_lesson_plays_in_the_lab(visit, width: int, height: int) -> None:
    visit(lambda tab: play_the_lesson(tab, ADDRESS, width, height))


@pytest.mark.slow
@needs_chromium
def test_the_lesson_plays_without_a_server(browser, tmp_path) -> None:
    runs = [LESSONS[7].settings, BACKDOOR.model_copy(update={"defence": "undo"})]
    export.export_page(tmp_path / "lesson.html", runs, lesson=7)

    async def play() -> None:
        tab = await browser.tab()
        await play_the_lesson(tab, (tmp_path / "lesson.html").as_uri(), 1366, 768)
        await tab.close()
        assert tab.complaints == []

    asyncio.run(play())


OVERLAPS = """(() => {
  const found = [];
  for (const scene of document.querySelectorAll(".player .scene")) {
    const shapes = [...scene.querySelectorAll(".peer .body, .ledger rect")];
    const boxes = shapes.map((one) => one.getBoundingClientRect());
    const meet = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
    boxes.forEach((a, k) => boxes.slice(0, k).forEach((b, other) => meet(a, b) && found.push([other, k])));
    if (boxes.length !== 9) found.push("eight peers and the chain are expected");
  }
  return found;
})()"""
NARROWEST_GAP = """(() => {
  const inkOf = (cell) => {
    const range = document.createRange();
    range.selectNodeContents(cell);
    return range.getBoundingClientRect();
  };
  const areInOneLine = (a, b) => a.bottom > b.top + 2 && b.bottom > a.top + 2;
  const gap = (a, b) => (areInOneLine(a, b) ? Math.max(a.left - b.right, b.left - a.right) : 999);
  const inks = (selector) => [...document.querySelectorAll(selector)].map(inkOf);
  const shares = inks("#backdoor td.share"), digits = inks("#backdoor td:not(.share)");
  return Math.min(...shares.flatMap((a) => digits.map((b) => gap(a, b))));
})()"""


@pytest.mark.slow
@needs_chromium
@pytest.mark.parametrize("width, height", [(1366, 768), (1280, 640), (390, 844)])
def test_nothing_overlaps_in_the_exercise(visit, width: int, height: int) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#exercise=7&seed=7", "#backdoor:not([hidden])", width, height)
        await tab.until("document.querySelector('#answers button') && document.querySelector('.peer')")
        await tab.run("document.activeElement.blur()")
        await tab.press("End")
        await tab.until("document.querySelector('.gone')")
        assert await tab.run(OVERLAPS) == []
        assert await tab.run(NARROWEST_GAP) >= 8
        assert await tab.texts(".gone") == ["peer 3 out"]
        for _ in range(80):  # back to the conviction, phase by phase
            await tab.press("ArrowLeft")
            assert await tab.run(OVERLAPS) == []
            if await tab.texts(".ledger .written") == ["guilty: peer 3"]:
                return
        pytest.fail("the chain never names the convicted peer")

    visit(play)


@pytest.mark.slow
@needs_chromium
def test_a_wrong_answer_is_handed_in_as_the_students_own(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#exercise=7&seed=7", "#answers button")
        chosen = await tab.text("#answers button")
        await tab.click("#answers button")
        assert chosen not in await tab.text("#verdict")
        assert await tab.text("#line") == f"lesson 7, seed 7: {chosen}"

    visit(play)
