"""The lab as a class has it: the real command, a real browser, and keys alone."""

from __future__ import annotations

from pathlib import Path

import axe_core_python
import pytest
from chromium import ADDRESS, Tab, needs_chromium

from simdfl.lab.export import write_pages
from simdfl.lab.lessons import LESSONS
from simdfl.lab.settings import Settings, Turn

pytestmark = [pytest.mark.slow, needs_chromium]

FOCUS = "document.activeElement"
CLICK = "{}.dispatchEvent(new MouseEvent('click', {{ bubbles: true }}))"


async def tab_to(tab: Tab, what: str) -> None:
    """Press Tab until something has the focus."""
    for _ in range(60):
        await tab.press("Tab")
        if await tab.run(f"{FOCUS}.matches({what!r})"):
            return
    raise AssertionError(f"the Tab key never comes to {what}")


def test_keys_alone_play_a_lesson_and_change_a_peer(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.open(f"{ADDRESS}#lesson=1&seed=3")
        assert "One of the eight lies" in await tab.run("document.body.innerText")
        assert await tab.run("document.querySelectorAll('.player').length") == 0
        await tab_to(tab, "#answers button")
        await tab.press("Enter")
        await tab.until("document.querySelector('.player .scene')")
        await tab.press("ArrowDown")
        await tab.press("ArrowDown")
        await tab_to(tab, "[data-peer]")
        first = await tab.run(f"{FOCUS}.dataset.peer")
        await tab.press("ArrowRight")
        peer = await tab.run(f"{FOCUS}.dataset.peer")
        assert int(peer) == (int(first) + 1) % 8
        await tab.press("Enter")
        await tab_to(tab, ".turn button")
        assert await tab.run(f"{FOCUS}.innerText") == "lies"
        await tab.press("Enter")
        await tab.until("document.querySelectorAll('.player .scene').length === 2")
        await tab.until("location.hash.includes('turn=')")
        assert f"turn={peer}.lies." in await tab.run("location.hash")
        await tab.until("!document.querySelector('#verdict').hidden")
        told = await tab.run("document.querySelector('#verdict').innerText")
        assert "(as it was)" in told
        assert f"(peer {peer} lies)" in told
        assert "You guess" in told  # right or wrong

    visit(play)


def test_the_page_says_that_it_computes_until_an_exercise_can_ask(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.open(f"{ADDRESS}#exercise=3&seed=41")
        await tab.until("document.querySelector('.waiting') && !document.querySelector('#question').offsetParent")
        assert await tab.run("document.querySelectorAll('.player').length") == 0
        await tab.until("document.querySelector('#question').offsetParent && document.querySelector('.player')")

    visit(play)


def test_a_link_brings_back_rules_change_and_step(visit) -> None:
    async def play(tab: Tab) -> None:
        link = "v=1&liars=2&defence=check&turn=5.crashes.4&hide=send&step=7"
        await tab.open(f"{ADDRESS}#{link}&colour=red")
        await tab.until("document.querySelector('.player.second')")
        await tab.until("document.querySelector('.place').innerText.startsWith('Step 7')")
        assert "play" in await tab.run("document.querySelector('[data-does=play]').innerText")
        assert "colour" in await tab.run("document.querySelector('#notice').innerText")
        assert await tab.run("document.querySelector('[data-rule=send]')") is None
        await tab.run("document.querySelector('#copy').click()")
        assert await tab.run("document.querySelector('#address').value") == f"{ADDRESS}#{link}"

    visit(play)


def test_liars_who_could_steer_the_job_are_refused_on_the_button(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.open(f"{ADDRESS}#liars=3&defence=check&step=0")
        await tab.until("document.querySelector('[data-peer]')")
        await tab.run(CLICK.format("document.querySelector('[data-peer]')"))
        buttons = await tab.run(
            "[...document.querySelectorAll('.turn button')].map((one) => [one.innerText, one.disabled])"
        )
        assert buttons == [["lies", True], ["crashes", True], ["leaves", True], ["keeps its secret", True]]
        assert "steer" in await tab.run("document.querySelector('.turn').innerText")

    visit(play)


@pytest.mark.parametrize("width, height", [(375, 740), (1280, 640), (1920, 1080)])
def test_pages_fit_the_screen_and_hide_nothing(visit, width, height) -> None:
    texts = "[...document.querySelectorAll('.title, .legend')]"
    cut = f"{texts}.filter((one) => one.scrollHeight > one.clientHeight + 1).map((one) => one.className)"

    async def play(tab: Tab) -> None:
        for place, shows in (("", "#answers button"), ("#defence=check&turn=5.lies.2&step=3", ".second .title")):
            await tab.open(f"{ADDRESS}{place}", width, height)
            await tab.until(f"document.querySelector({shows!r})")
            assert await tab.run("document.documentElement.scrollWidth") <= width
            assert await tab.run(cut) == []
            await tab.open("about:blank")

    visit(play)


def test_on_a_phone_the_controls_do_not_cover_what_was_right(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.open(f"{ADDRESS}#exercise=3&seed=7", 390, 844)
        await tab.until("document.querySelector('#answers button')")
        await tab.run("document.querySelector('#answers button').click()")
        ends = "document.querySelector('#verdict').getBoundingClientRect().bottom"
        begin = "document.querySelector('.controls').getBoundingClientRect().top"
        await tab.until(f"!document.querySelector('#verdict').hidden && {ends} <= {begin}", within_s=5)

    visit(play)


def test_two_futures_stand_side_by_side_with_all_their_words(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.open(f"{ADDRESS}#lesson=3&turn=5.lies.0&step=15", 1280, 720)
        await tab.until("document.querySelector('#verdict').innerText.includes('3 of 3 (peer 5 lies)')")
        players = "[...document.querySelectorAll('.player')]"
        assert await tab.run(f"{players}.map((one) => one.scrollHeight <= one.clientHeight)") == [True, True]

    visit(play)


def test_a_question_about_liars_is_decided_by_who_is_out(visit) -> None:
    """With these secrets that are left out nobody can be caught, so "Nobody" is right and the others are not."""

    async def play(tab: Tab) -> None:
        for choice, verdict in ((0, "You guessed right."), (2, "You guessed: both of them.")):
            await tab.open("about:blank")
            await tab.open(f"{ADDRESS}#lesson=4&seed=3")
            await tab.until("document.querySelectorAll('#answers button').length === 3")
            await tab.run(f"document.querySelectorAll('#answers button')[{choice}].click()")
            await tab.run("document.querySelector('[data-does=pace]').value = 'hurry'")
            await tab.until("!document.querySelector('#verdict').hidden")
            said = await tab.run("document.querySelector('#verdict').innerText")
            assert said.startswith("0 of 2 are out.")
            assert verdict in said

    visit(play)


def test_keys_alone_answer_an_exercise_and_nothing_is_told_before(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.open(f"{ADDRESS}#exercise=3&seed=17")
        await tab.until("document.querySelectorAll('#question:not([hidden]) #answers button').length === 4")
        for _ in range(30):
            await tab.press("ArrowDown")
        shown = await tab.run("document.querySelector('.place').innerText")
        assert await tab.run("document.querySelectorAll('.peer.out').length") == 0
        await tab_to(tab, "#answers button")
        await tab.press("Enter")
        await tab.until("!document.querySelector('#verdict').hidden")
        assert "lesson 3, seed 17: " in await tab.text("#hand-in")
        assert await tab.run("document.querySelector('#question').hidden")
        for _ in range(30):
            await tab.press("ArrowDown")
        assert await tab.run("document.querySelector('.place').innerText") != shown
        assert await tab.run("document.querySelectorAll('.peer.out').length") > 0

    visit(play)


@pytest.mark.parametrize("width", [390, 1366])
def test_nobody_is_shut_out_of_a_lesson(visit, width) -> None:
    axe = Path(axe_core_python.__file__).with_name("axe.min.js").read_text(encoding="utf-8")
    complain = "axe.run().then((told) => told.violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`))"

    async def play(tab: Tab) -> None:
        for place in ("#lesson=4", "#exercise=6&seed=3", "#exercise=4&seed=17"):
            await tab.open("about:blank")
            await tab.open(f"{ADDRESS}{place}", width, 800)
            await tab.until("document.querySelectorAll('#answers button').length > 2")
            await tab.run(f"{axe}; 0")
            assert await tab.run(complain) == []
            assert await tab.run("document.documentElement.scrollWidth") <= width
        await tab.run("document.querySelector('#answers button').click()")
        await tab.until("!document.querySelector('#verdict').hidden")
        assert await tab.run(complain) == []
        await tab.run("document.querySelector('.word').click()")
        assert await tab.run(complain) == []

    visit(play)


def test_a_link_carries_what_was_changed_after_an_exercise(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.open(f"{ADDRESS}#exercise=1&seed=17")
        await tab.until("document.querySelectorAll('#answers button').length === 4")
        await tab.run("document.querySelector('#answers button').click()")
        await tab.until("document.querySelector('.player .scene')")
        await tab.run(CLICK.format("[...document.querySelectorAll('[data-peer]')].at(-1)"))
        await tab.run("[...document.querySelectorAll('.turn button')].find((one) => !one.disabled).click()")
        await tab.until("document.querySelectorAll('.player .scene').length === 2")
        sentence = "[...document.querySelectorAll('[data-turn]')].map((one) => one.value).join()"
        changed = await tab.run(sentence)
        await tab.run("document.querySelector('#copy').click()")
        link = await tab.run("document.querySelector('#address').value")
        assert "exercise=1&seed=17&turn=" in link
        await tab.open("about:blank")
        await tab.open(link)
        await tab.until("document.querySelectorAll('.player .scene').length === 2")
        assert await tab.run(sentence) == changed

    visit(play)


def test_a_written_lesson_needs_no_server(visit, tmp_path) -> None:
    page = tmp_path / "lesson.html"
    runs = [Settings(), Settings(liars=0), Settings(liars=0, turns=(Turn(peer=5, step=8, becomes="lies"),))]
    runs.append(LESSONS[1].exercise.settings(7).model_copy(update={"exercise": 1}))
    write_pages({page: (1, runs)})

    async def play(tab: Tab) -> None:
        await tab.open(page.as_uri())
        await tab.until("document.querySelector('#answers button')")
        await tab.run("document.querySelector('#answers button').click()")
        await tab.until("document.querySelector('.player .scene')")
        assert await tab.run("[...document.querySelectorAll('[data-rule]')].map((one) => one.innerText)") == [
            "0",
            "1",
        ]
        await tab.run("document.querySelector('[data-rule=\"liars=0\"]').click()")
        await tab.until("document.querySelector('.player .scene')")
        await tab.run(CLICK.format("document.querySelector('[data-peer=\"5\"]')"))
        await tab.run("document.querySelector('.turn button').click()")
        await tab.until("document.querySelectorAll('.player .scene').length === 2")
        await tab.until("location.hash.includes('liars=0&turn=5.lies.8')")
        await tab.run("location.hash = 'exercise=1&seed=7'")
        await tab.until("document.querySelectorAll('#answers button').length === 4")
        await tab.run("location.hash = 'exercise=1&seed=8'")
        await tab.until("document.querySelector('#notice').innerText.includes('does not carry')")

    visit(play)
