"""What the lab's page shows is true of the run, and of the present moment only."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from chromium import ADDRESS, Tab, needs_chromium

from simdfl.lab import marking
from simdfl.lab.exercises import NUMBERS
from simdfl.lab.export import export_page
from simdfl.lab.lessons import LESSONS
from simdfl.lab.settings import Settings

pytestmark = [pytest.mark.slow, needs_chromium]

PLAYER = ".player.first"
EVERY_MOMENT = """(() => {
  const press = (key) => document.body.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles: true }));
  const text = (selector) => document.querySelector(selector).textContent, seen = [];
  const peers = (selector) => [...document.querySelectorAll(selector)].map((one) => Number(one.dataset.peer));
  press("Home");
  do {
    seen.push({ place: text(".place"), phase: text(".words .phase"), text: text(".words .text"),
      why: text(".why"),
      shares: document.querySelectorAll(".token.share").length, out: peers(".peer.out:not(.falling)"),
      looks: document.querySelectorAll(".arrow.look:not(.late)").length, validators: peers(".peer.validator") });
    press("ArrowRight");
  } while (seen.at(-1).phase !== "End" && seen.length < 400);
  return seen;
})()"""
STOPS_AFTER_STEP_3 = """{
  const whole = fetch, hasStep = (line) => JSON.parse(line).steps?.some(({ number }) => number === 3);
  globalThis.fetch = async (...asked) => {
    const lines = (await (await whole(...asked)).text()).split(/(?<=\\n)/);
    const bytes = new TextEncoder().encode(lines.slice(0, lines.findIndex(hasStep) + 1).join(""));
    return new Response(new ReadableStream({ start: (stream) => stream.enqueue(bytes) }));
  };
}"""
IS_PLAYING = "document.querySelector('[data-does=play]').innerText.includes('pause')"


async def every_moment(tab: Tab, lesson: int, draw: str = "shared") -> list[dict]:
    """Return what each moment of a lesson's run shows."""
    last = LESSONS[lesson].settings.steps - 1
    await tab.start(f"{ADDRESS}#lesson={lesson}&draw={draw}&step={last}", "#verdict:not([hidden])")
    return await tab.run(EVERY_MOMENT)


@pytest.mark.parametrize("draw", ["skip", "paid"])
def test_no_share_travels_and_nothing_is_rescued_where_secrets_are_not_shared(visit, draw) -> None:
    async def play(tab: Tab) -> None:
        seen = await every_moment(tab, 4, draw)
        assert any("kept silent" in moment["text"] for moment in seen)
        assert not any(moment["shares"] or moment["phase"] == "Rescue" for moment in seen)
        assert not any(re.search("nobody can influence|nor kept back", str(moment)) for moment in seen)

    visit(play)


def test_a_shared_secret_is_rescued_by_as_many_as_the_lesson_says(visit) -> None:
    lesson = (Path(__file__).parents[2] / "docs" / "teach" / "lessons" / "4-dice.md").read_text(encoding="utf-8")
    [needed] = re.findall(r"any (\w+) of the", lesson)

    async def play(tab: Tab) -> None:
        rescues = [one for one in await every_moment(tab, 4) if one["phase"] == "Rescue"]
        assert rescues
        assert all(one["shares"] and f" {NUMBERS.index(needed)} others open" in one["text"] for one in rescues)

    visit(play)


def test_a_peer_that_is_out_checks_nobody(visit) -> None:
    async def play(tab: Tab) -> None:
        seen = await every_moment(tab, 3)
        [void, *_] = [moment for moment in seen if "would have had to check" in moment["text"]]
        assert (void["looks"], void["validators"]) == (0, [])
        for moment in seen:
            assert not {int(peer) for peer in re.findall(r"peer (\d) checks", moment["text"])} & {*moment["out"]}

    visit(play)


def test_nothing_of_an_exercise_stays_in_the_next_lesson(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#exercise=1&seed=17", "#question:not([hidden]) #answers button")
        assert await tab.texts("#views button") == []
        await tab.click("#answers button")
        assert "times as long" in await tab.text("#verdict")
        await tab.run("location.hash = 'lesson=3'")
        await tab.until("document.querySelector('#asked').innerText.includes('quietly')")
        assert await tab.texts("#verdict, .place, [data-does=news], [data-does=curve]") == [""] * 4

    visit(play)


def test_an_exercise_names_only_steps_that_the_page_has(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#exercise=3&seed=17", "#question:not([hidden]) #answers button")
        await tab.press("End")
        [last] = re.findall(r"0 to (\d+)", await tab.text(".place"))
        assert max(map(int, re.findall(r"step (\d+)", await tab.text("#question")))) == int(last)
        assert (await tab.texts("#board li"))[-1].startswith("the end")

    visit(play)


def test_whoever_points_at_something_pauses(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#lesson=3&step=2", PLAYER)
        await tab.until("document.querySelector('.place').innerText.startsWith('Step 2')")
        for target in ("[data-does=slider]", "[data-does=curve]", "[data-does=step-back]", '[data-peer="0"]'):
            await tab.click("[data-does=play]")
            assert await tab.run(IS_PLAYING)
            await tab.click(target)
            assert not await tab.run(IS_PLAYING), target
        [step] = re.findall(r"Step (\d+)", await tab.text(".place"))
        assert f"from step {step} on" in await tab.text(".turn")

    visit(play)


@pytest.mark.parametrize("target", ["slider", "curve"])
def test_pointing_at_a_step_that_is_not_yet_computed_shows_the_newest_one(visit, target) -> None:
    async def play(tab: Tab) -> None:
        await tab.before_each_page(STOPS_AFTER_STEP_3)
        await tab.start(f"{ADDRESS}#steps=20&step=1", PLAYER)
        await tab.until("document.querySelector('.place').innerText.startsWith('Step 1 ')")
        await tab.click(f"[data-does={target}]")  # in its middle, near step 10
        assert await tab.text(".place") == "Step 3 (0 to 19)"

    visit(play)


def test_while_a_run_is_computed_the_page_says_so_and_shows_no_other(visit) -> None:
    watch = """globalThis.seen = [];
    new MutationObserver(() => document.querySelector('.player.first') || seen.push([
      document.querySelector('#players').innerText.trim(),
      document.querySelector('.waiting svg').getBoundingClientRect().height > 100,
      document.querySelector('[data-does=curve]').textContent, document.querySelector('.place').textContent
    ].join('|'))
    ).observe(document.querySelector('#players'), { childList: true, subtree: true }); 0"""

    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#defence=check&steps=4&seed=77&step=2", PLAYER)
        await tab.until("document.querySelector('[data-does=curve]').textContent.includes('this run')")
        await tab.run(watch)
        await tab.click('[data-rule="liars=2"]')
        await tab.until(f"document.querySelector({PLAYER!r})")
        assert {" ".join(one.split()[-4:]) for one in await tab.run("seen")} == {
            "The simulator computes …|true||"
        }

    visit(play)


@pytest.mark.parametrize("defence", ["none", "check"])
def test_the_choice_of_a_network_shows(visit, defence) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#defence={defence}&steps=2&step=1", "#verdict:not([hidden])")
        travels_s, takes_s = [], []
        for network in ("campus", "world", "satellite"):
            await tab.choose("network", network)
            await tab.run("location.hash = location.hash.replace(/step=.*/, 'step=1&phase=update')")
            await tab.until("document.querySelector('.place').innerText.startsWith('Step 1')")
            told = re.findall(r"([\d.]+) (m?)s", await tab.text(".clock"))
            for times_s, (number, milli) in zip((travels_s, takes_s), told, strict=True):
                times_s.append(float(number) / (1000 if milli else 1))
        assert travels_s == sorted(set(travels_s))
        assert takes_s == sorted(set(takes_s)) or "waits for the chain" in await tab.text(".clock")

    visit(play)


def test_a_withheld_secret_explains_its_step_and_a_peer_is_out_once(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#lesson=4&draw=shared&step=19", "#verdict:not([hidden])")
        out = re.findall(r"\d+", " ".join(await tab.texts(".gone")))
        assert len(out) == len(set(out)) == 2
        for step, is_withheld in ((1, True), (2, False)):
            await tab.start(f"{ADDRESS}#lesson=4&step={step}", PLAYER)
            await tab.until(f"document.querySelector('.place').innerText.startsWith('Step {step} ')")
            assert ("secret" in await tab.text(".clock")) == is_withheld

    visit(play)


@pytest.mark.parametrize("width", [390, 1366])
def test_formulas_and_blocks_are_there_in_an_export_and_on_a_phone(visit, tmp_path, width) -> None:
    page = tmp_path / "page.html"
    export_page(page, [Settings(defence="check", steps=2)])

    async def play(tab: Tab) -> None:
        await tab.start(f"{page.as_uri()}#step=1", PLAYER, width, 800)
        await tab.click("[data-does=exact]")
        await tab.click(".block button")
        assert "gas" in await tab.text(".details")

    visit(play)


def test_what_is_handed_in_counts_in_any_order(visit) -> None:
    async def play(tab: Tab) -> None:
        for lesson, parts in ((3, ", "), (4, ", "), (5, " since ")):
            await tab.start(f"{ADDRESS}#exercise={lesson}&seed=17&step=0", "#verdict:not([hidden])")
            [right] = re.findall(r"The answer is: (.*?)\. ", await tab.text("#verdict"))
            turned = " and ".join(", ".join(reversed(one.split(parts))) for one in right.split(" and "))
            [answer] = marking.read_answers(f"seed 17, lesson {lesson}: {turned}")
            assert turned != right
            assert LESSONS[lesson].exercise.is_right(answer.text, marking.solve(answer.key)["right"])

    visit(play)
