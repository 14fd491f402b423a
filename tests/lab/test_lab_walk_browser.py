"""A student clicks at random, reloads and goes back. A friend opens each link, and must see the same."""

from __future__ import annotations

import json
import random
from collections import Counter

import pytest
from chromium import ADDRESS, SETTLED, Tab, needs_chromium

pytestmark = [pytest.mark.slow, needs_chromium]

MOVES = 32
CONTROLS = {
    "answer": "#answers button",
    "rule": "#choices :is(button, select)",
    "view": "#views button",
    "part": "#other-part",
    "time": ".controls :is([data-does^=step], [data-does=event], [data-goes]):not(input)",
    "switch": ".controls .switch input",
    "peer": ".player .peer",
    "turn": ".turn button, .title :is(select, button)",
    "inside": "#inside button",
}
KEYS = ("ArrowRight", "ArrowDown", "End")
USABLE = "[...document.querySelectorAll({!r})].filter((one) => one.checkVisibility() && !one.disabled)"
SEEN = """(() => {
  const all = (selector, read) => [...document.querySelectorAll(selector)].map(read);
  const shown = (selector) => all(selector, (one) => (one.checkVisibility() ? one.textContent : "")).join("|");
  return {
    rules: all("#choices :is(select, span, [aria-pressed=true]), [data-turn]",
      (one) => one.value || one.textContent),
    switches: all(".switch input", (one) => one.checked),
    peers: all(".player .peer", (one) => one.ariaLabel),
    curve: document.querySelector(".player") && document.querySelector("[data-does=curve]").ariaLabel,
    words: shown("#notice, .place, #views [aria-current], .player .text, .refusal, #asked"),
    inside: shown("#inside :is(h2, p, td, [aria-current], [aria-pressed=true])"),
  };
})()"""


class Walk:
    """One student's way through a page."""

    def __init__(self, student: Tab, friend: Tab, seed: int) -> None:
        self.student, self.friend, self.random = student, friend, random.Random(seed)
        self.made: Counter[str] = Counter()
        self.lines: set[str] = set()
        self.seen_at: dict[int, dict] = {}
        """By entry of the history, what it showed last."""

    async def move(self) -> None:
        """Do something that can be done now, and what was done rarely is more likely."""
        tab, history = self.student, await self.student.do("Page.getNavigationHistory")
        counts = {kind: await tab.run(f"{USABLE.format(selector)}.length") for kind, selector in CONTROLS.items()}
        kinds = [kind for kind, count in counts.items() if count] + ["key", "reload"]
        before, now = (history["entries"][history["currentIndex"] - back] for back in (1, 0))
        kinds += ["back"] if before["id"] in self.seen_at and history["currentIndex"] else []
        # Chances to answer and to ask "what if" are rare, so the first of each is taken.
        kinds = [one for one in ("answer", "turn", "peer") if one in kinds and not self.made[one]][:1] or kinds
        [kind] = self.random.choices(kinds, [1 / (1 + self.made[kind]) ** 2 for kind in kinds])
        self.made[kind] += 1
        expected = None
        if kind == "reload":
            await tab.reload()
            expected = self.seen_at[now["id"]]
        elif kind == "back":
            await tab.back()
            expected = self.seen_at[before["id"]]
        elif kind == "key":
            await tab.run("document.activeElement.blur()")
            await tab.press(self.random.choice(KEYS))
        else:
            await self._use(kind, self.random.randrange(counts[kind]))
        seen = await self.check()
        was_answered_since = kind == "back" and expected["asks"] and not seen["asks"]
        assert expected in (None, seen) or was_answered_since, (kind, now["url"])

    async def _use(self, kind: str, index: int) -> None:
        tab, one = self.student, f"{USABLE.format(CONTROLS[kind])}[{index}]"
        if options := await tab.run(f"{one}.options?.length"):
            await tab.run(f"{one}.selectedIndex = {self.random.randrange(options)}")
            await tab.run(f"{one}.dispatchEvent(new Event('change'))")
            return
        asked = await tab.run("Object.fromEntries(new URLSearchParams(location.hash.slice(1)))")
        if kind == "answer" and "exercise" in asked:
            text = await tab.run(f"{one}.textContent")
            self.lines.add(f"lesson {asked['exercise']}, seed {asked['seed']}: {text}")
        await tab.run(f"{one}.dispatchEvent(new MouseEvent('click', {{ bubbles: true, cancelable: true }}))")

    async def check(self) -> dict:
        """Let the friend open the student's link, and look for all answers; return what the page shows."""
        tab = self.student
        await tab.run("new Promise((done) => setTimeout(done, 30))")  # a link is followed after its click
        await tab.until(SETTLED)
        link = await tab.copy_link()
        await tab.until(f"location.href === {json.dumps(link)}", 5)
        await self.friend.start(link, "body")
        await self.friend.until(SETTLED)
        seen = await tab.run(SEEN)
        assert await self.friend.run(SEEN) == seen, link
        assert await self.friend.texts("#my-answers") == []
        await tab.run(
            "document.querySelector('#my-answers')?.click(), document.querySelector('#handed-in').close()"
        )
        assert set((await tab.run("document.querySelector('#lines').value")).splitlines()) == self.lines
        seen["asks"] = "exercise" in link and await tab.run("!document.querySelector('#question').hidden")
        history = await tab.do("Page.getNavigationHistory")
        self.seen_at[history["entries"][history["currentIndex"]]["id"]] = seen
        return seen


async def walk(student: Tab, friend: Tab, start: str, seed: int) -> Walk:
    way = Walk(student, friend, seed)
    await student.before_each_page("{ let last = 0; Math.random = () => (last = (last + 0.37) % 1); }")
    await student.start(start, "body")
    await way.check()
    for _ in range(MOVES):
        await way.move()
    assert {"rule", "view", "time", "reload", "back"} <= set(way.made)
    return way


@pytest.mark.parametrize("start, seed", [("exercise=1&seed=7", 1), ("liars=2&defence=check&steps=4&step=1", 2)])
def test_a_walk_through_the_lab(visit_with_friend, start: str, seed: int) -> None:
    async def play(student: Tab, friend: Tab) -> None:
        way = await walk(student, friend, f"{ADDRESS}#{start}", seed)
        assert way.lines if "exercise" in start else way.made["turn"]

    visit_with_friend(play)


def test_a_walk_through_an_exported_lesson(visit_with_friend, exported_lesson: str) -> None:
    async def play(student: Tab, friend: Tab) -> None:
        assert (await walk(student, friend, f"{exported_lesson}#exercise=3&seed=7", seed=3)).lines

    visit_with_friend(play)
