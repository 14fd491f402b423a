"""Nothing that a student did is lost, and the page shows the run that was chosen, on any screen."""

from __future__ import annotations

import re

import pytest
from chromium import ADDRESS, SETTLED, Tab, needs_chromium

pytestmark = [pytest.mark.slow, needs_chromium]

CHOICE = "#question:not([hidden]) #answers button"
PLAYER = ".player.first"
IS_PLAYING = "document.querySelector('[data-does=play]').innerText.includes('pause')"
PRESS_END = "(document.body.dispatchEvent(new KeyboardEvent('keydown', { key: 'End', bubbles: true })), true)"
NO_STORAGE = """Object.defineProperty(window, "localStorage", {
  get() { throw new DOMException("denied", "SecurityError"); } });"""
FULL_STORAGE = "Storage.prototype.setItem = () => { throw new DOMException('full', 'QuotaExceededError'); };"
PLAIN_HTTP = "delete Navigator.prototype.clipboard;"
CUT = """[...document.querySelectorAll("html, main, .player, .words, .title, .side")]
  .filter((one) => one.scrollHeight > one.clientHeight + 1 && one.clientHeight > 1).map((one) => one.className)"""


async def open_peer(tab: Tab, peer: int, future: str = "first") -> None:
    await tab.click(f'.{future} [data-peer="{peer}"]')


async def heights(tab: Tab, selector: str) -> list[float]:
    return await tab.run(f"[...document.querySelectorAll({selector!r})].map((one) => one.clientHeight)")


@pytest.mark.parametrize("browser_has", ["", NO_STORAGE, FULL_STORAGE], ids=["storage", "none", "full"])
def test_the_line_to_hand_in_stays(visit, browser_has: str) -> None:
    async def play(tab: Tab) -> None:
        await tab.before_each_page(browser_has)
        await tab.start(f"{ADDRESS}#exercise=1&seed=1", CHOICE)
        await tab.click('[data-rule="liars=2"]')  # which is chosen already
        line = f"lesson 1, seed 1: {await tab.text(CHOICE)}"
        await tab.click(CHOICE)
        verdict = await tab.text("#verdict")
        await tab.reload()
        await tab.until(SETTLED)
        assert (await tab.text("#line"), await tab.text("#verdict")) == (line, verdict)
        for control in ("[data-view=aggregation]", "[data-view=run]", '[data-rule="liars=0"]', "#other-part"):
            await tab.click(control)
            await tab.until(SETTLED)
            assert await tab.text("#line") == line
        await tab.until(f"document.querySelector('#verdict').innerText === {verdict!r}")

    visit(play)


@pytest.mark.parametrize("browser_has", ["", PLAIN_HTTP], ids=["clipboard", "plain-http"])
def test_a_button_copies_the_line(visit, browser_has: str) -> None:
    async def play(tab: Tab) -> None:
        await tab.before_each_page(browser_has)
        await tab.start(f"{ADDRESS}#exercise=1&seed=1", CHOICE)
        line = f"lesson 1, seed 1: {await tab.text(CHOICE)}"
        await tab.click(CHOICE)
        await tab.click("#copy-line")
        await tab.until("document.querySelector('#copy-line').innerText === 'Copied'")
        await tab.run("document.body.appendChild(document.createElement('textarea')).focus()")
        await tab.do("Input.dispatchKeyEvent", type="keyDown", commands=["paste"])
        assert await tab.run("document.activeElement.value") == line

    visit(play)


def test_a_guess_outlasts_a_reload_and_a_view_and_answers_can_be_deleted(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#lesson=1", CHOICE)
        await tab.click(CHOICE)
        await tab.click("[data-view=aggregation]")
        await tab.reload()
        await tab.click("[data-view=run]")
        await tab.until(f"{PRESS_END} && document.querySelector('#verdict').innerText")
        assert "You guessed: almost as well" in await tab.text("#verdict")
        await tab.start(f"{ADDRESS}#exercise=1&seed=1", CHOICE)
        await tab.click(CHOICE)
        await tab.click("#my-answers")
        await tab.run("confirm = () => true")
        await tab.click("#forget")
        await tab.until(f"document.querySelector({CHOICE!r})")
        assert await tab.run("localStorage.length") == 0

    visit(play)


def test_a_new_draw_keeps_the_students_seed_and_the_lecturers_hidden_rules(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#exercise=1&seed=7&hide=send", CHOICE)
        line = f"lesson 1, seed 7: {await tab.text(CHOICE)}"
        await tab.click(CHOICE)
        await tab.click("#other-part")
        await tab.until("document.querySelector('#other-part').innerText === 'Exercise'")
        await tab.click(CHOICE)
        await tab.click("#anew")
        await tab.reload()
        await tab.until(SETTLED)
        assert await tab.text("#line") == line
        assert await tab.run("document.querySelector('#other-part').hash") == "#exercise=1&seed=7&hide=send"

    visit(play)


def test_the_first_answer_stands_if_another_tab_has_given_it(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#exercise=1&seed=1", CHOICE)
        await tab.run("localStorage.setItem('simdfl.lab.answer.1.1', 'peers 8 and 9')")
        await tab.click(CHOICE)
        assert await tab.text("#line") == "lesson 1, seed 1: peers 8 and 9"

    visit(play)


def test_the_link_of_an_open_exercise_keeps_its_moment_and_its_secret(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#exercise=1&seed=1", CHOICE)
        assert len(await tab.texts(".sent.loud")) == 2  # what it asks to look at
        await tab.press("End")
        await tab.start(await tab.copy_link(), CHOICE)
        assert await tab.texts(".words .phase, #verdict") == ["Learn", ""]

    visit(play)


def test_an_exported_lesson_keeps_the_students_seed(visit, exported_lesson: str) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{exported_lesson}#exercise=3&seed=7", CHOICE)
        board = await tab.text("#board")
        await tab.click("#other-part")
        await tab.until("document.querySelector('#other-part').innerText === 'Exercise'")
        await tab.click(CHOICE)
        await tab.until(SETTLED)
        assert "seed 1 only" in await tab.text("#notice")
        await tab.click("#other-part")
        await tab.until(f"document.querySelector('#board').innerText === {board!r}")
        await tab.click(CHOICE)
        await tab.run("location.hash = 'exercise=3&seed=7&step=0&phase=exchange'")
        await tab.until("document.querySelector('.sent.loud')")
        labels = await tab.run("[...document.querySelectorAll('.player .peer')].map((one) => one.ariaLabel)")
        await tab.click("[data-view=aggregation]")
        await tab.until(SETTLED)
        liars = await tab.run(
            "[...document.querySelectorAll('.each .byzantine')].map((one) => +one.dataset.peer)"
        )
        assert liars == [peer for peer, label in enumerate(labels) if "times as long" in label]
        assert await tab.text("#notice") == ""

    visit(play)


@pytest.mark.parametrize("moment", ["step=6", "step=6&phase=exchange", "step=setup"])
def test_the_link_of_a_view_keeps_the_chosen_rules_the_moment_and_the_notice(visit, moment: str) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#liars=2&defence=none&steps=8&{moment}", PLAYER)
        run = await tab.texts(".place, .words .text")
        await tab.click("[data-view=contracts]")
        link = await tab.copy_link()  # while it may still be computed
        assert link == f"{ADDRESS}#v=1&view=contracts&steps=8&liars=2&defence=none&{moment}"
        await tab.start(link, "#inside .card")
        assert (await tab.text(".place")).startswith("Before" if "setup" in moment else "Step 6")
        await tab.click("[data-view=run]")
        await tab.until(SETTLED)
        assert await tab.texts(".place, .words .text") == run
        await tab.back()
        await tab.until("document.querySelector('#inside .card')")
        await tab.press("ArrowRight")
        assert "uses protocol: verified" in await tab.text("#notice")

    visit(play)


def test_what_was_changed_in_a_view_is_in_its_link_and_nonsense_there_is_ignored(visit) -> None:
    async def play(tab: Tab) -> None:
        start = f"{ADDRESS}#view=shares&steps=1&step=0&at=3"
        await tab.start(start, ".dealing")
        dealt = await tab.text(".dealing")
        await tab.click("[data-share=more]")
        changed = await tab.text(".dealing")
        await tab.start(await tab.copy_link(), ".dealing")
        assert await tab.text(".dealing") == changed != dealt
        await tab.start(f"{start}&tried=0.3.3.1{'.999999999' * 9}&threshold=77&constructor=1", ".dealing")
        assert "NaN" not in await tab.text(".dealing")
        assert "constructor" in await tab.text("#notice")

    visit(play)


def test_a_what_if_counts_only_the_liars_who_are_left(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#liars=3&defence=check&step=10", PLAYER)
        await open_peer(tab, 5)
        assert await tab.texts(".turn button:enabled") == ["lies", "crashes", "leaves", "keeps its secret"]
        await tab.click(".turn button")
        await tab.until("document.querySelector('.player.second')")
        await tab.run("location.hash = 'liars=3&defence=check&turn=5.lies.10&step=10&phase=exchange'")
        await tab.until("document.querySelector('.second .sent.loud') && !document.querySelector('.first .loud')")

    visit(play)


def test_the_buttons_offer_what_the_lab_computes_and_a_refusal_is_in_plain_words(visit) -> None:
    async def play(tab: Tab) -> None:
        rules, offered = "liars=3&defence=check&steps=6", []
        for step in (1, 2, 5):
            await tab.start(f"{ADDRESS}#{rules}&step={step}&phase=compute", PLAYER)
            await open_peer(tab, 5)
            enabled = await tab.texts(".turn button:enabled")
            offered += ["crashes" in enabled, "keeps its secret" in enabled]
        refusals = []
        for turn in (f"{becomes}.{step}" for step in (1, 2, 5) for becomes in ("crashes", "keeps")):
            await tab.start(f"{ADDRESS}#{rules}&turn=5.{turn}&step=0", ".player.second, .refusal")
            refusals.append("".join(await tab.texts(".refusal")))
        assert offered == [not refusal for refusal in refusals]
        assert any(offered)
        assert refusals[0].startswith("The lab cannot show this change: liars could")
        await tab.start(f"{ADDRESS}#{rules}&turn=99.lies.2&step=0", ".refusal")
        assert "turns" not in (await tab.text("body")).lower()
        await tab.click(".title .close")
        assert await tab.texts(".refusal") == []
        assert "400 (Bad Request)" in tab.complaints.pop()  # the browser's own note of that refusal

    visit(play)


def test_a_peer_that_keeps_its_secret_is_not_said_to_lie(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#defence=check&steps=4&turn=5.keeps.1&step=3", ".player.second")
        await open_peer(tab, 5, "second")
        assert await tab.text(".second .details h3") == "Peer 5 keeps its secret"

    visit(play)


@pytest.mark.parametrize("defence", ["none", "check", "gossip"])
def test_a_crashed_peer_is_not_drawn_as_working(visit, defence: str) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#liars=0&defence={defence}&steps=4&turn=5.crashes.2&step=1", ".player.second")
        assert await tab.texts(".peer.absent") == []
        await tab.press("ArrowDown")
        assert await tab.texts(".peer.absent") == await tab.texts(".second .peer.absent") == ["5"]
        working = len(await tab.texts(".second .peer.active:not(.validator)"))
        assert (await tab.text(".second .text")).startswith(f"{working} peers")

    visit(play)


def test_two_futures_are_announced_with_what_their_curves_show(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#defence=check&steps=4&turn=5.lies.1&step=3&phase=compute", ".player.second")
        is_told = []
        for _ in range(14):
            told = re.findall(r"(\d+)\s%", await tab.text("#verdict"))
            curves = await tab.run("document.querySelector('[data-does=curve]').ariaLabel")
            assert told in ([], re.findall(r"(\d+) %", curves))
            is_told.append(bool(told))
            await tab.press("ArrowRight")
        assert is_told == sorted(is_told)
        assert (is_told[0], is_told[-1]) == (False, True)

    visit(play)


def test_the_futures_of_a_backdoor_show_the_backdoor(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#lesson=7&liars=0&turn=5.lies.16&step=23", "#verdict:not([hidden])", 1024, 768)
        *_, calm, struck = re.findall(r"(\d+)\s%", await tab.text("#verdict"))
        assert int(calm) < 10 < 90 < int(struck)
        assert (await tab.texts("#backdoor td.share:last-child"))[1:] == [f"{calm} %", f"{struck} %"]
        assert len(await tab.texts("[data-measure=attack_success] polyline")) == 2
        assert await tab.run(CUT) == []

    visit(play)


def test_a_small_projector_has_room_for_pictures_and_words(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#liars=1&defence=check&turn=5.lies.8&step=12", ".player.second", 1024, 768)
        for _ in range(30):
            assert await tab.run(CUT) == []
            assert min(await heights(tab, ".scene")) >= 180
            await tab.press("ArrowRight")
        await tab.start(f"{ADDRESS}#view=network&steps=3&partition=10&step=2", ".graph", 1024, 768)
        for _ in range(6):
            assert min(await heights(tab, ".graph")) >= 120
            await tab.press("ArrowRight")

    visit(play)


def test_the_space_bar_pauses_and_never_restarts(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#liars=1&step=3", PLAYER)
        for control in ('[data-rule="liars=0"]', "#anew"):
            await tab.click(control)
            await tab.until(f"{SETTLED} && {IS_PLAYING}")
            rules = (await tab.run("location.hash")).partition("&step")[0]
            await tab.press(" ")
            assert not await tab.run(IS_PLAYING)
            assert (await tab.run("location.hash")).startswith(f"{rules}&step")
        await tab.start(f"{ADDRESS}#liars=1&step=15", "#verdict:not([hidden])")
        await tab.press("End")
        await tab.press(" ")
        assert await tab.text(".place") == "After the last step"

    visit(play)


def test_a_menu_keeps_the_focus(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#steps=4&turn=5.lies.1&step=1", ".player.second")
        for menu in ("[data-turn=peer]", "[data-turn=step]", "[data-rule=network]", "#lessons"):
            await tab.run(f"document.querySelector({menu!r}).focus()")
            before = await tab.run("location.hash")
            await tab.press("ArrowDown")
            await tab.until(f"location.hash !== {before!r} && location.hash.startsWith('#v=') && {SETTLED}")
            assert await tab.run(f"document.activeElement.matches({menu!r})"), menu

    visit(play)


@pytest.mark.parametrize("view, dialog", [("run", "#words"), ("run", "#copy"), ("aggregation", "#copy")])
def test_keys_do_nothing_behind_a_dialog(visit, view: str, dialog: str) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#view={view}&steps=4&step=1", ".player, .plane")
        await tab.click(dialog)
        await tab.run("document.activeElement.blur()")
        for key in ("ArrowDown", "ArrowRight", "e", " "):
            await tab.press(key)
        assert not await tab.run(IS_PLAYING)
        assert (await tab.run("location.hash")).endswith("&step=1")

    visit(play)


def test_on_a_phone_the_stage_stays_in_its_place(visit) -> None:
    box = "document.querySelector('.scene').getBoundingClientRect()"

    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#defence=check&steps=4&step=3", "#verdict:not([hidden])", 360, 740)
        await tab.press("Home")
        places = set()
        for _ in range(30):
            places.add(tuple(await tab.run(f"[Math.round({box}.top + scrollY), {box}.height]")))
            await tab.press("ArrowRight")
        [(_, height)] = places
        assert height >= 250

    visit(play)
