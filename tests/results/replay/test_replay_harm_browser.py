"""The replay of real attacks in a browser: the harm and its cure can be seen, and no text leaves its box."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pandas as pd
import pytest

from simdfl.cli import main
from tests.lab.chromium import Browser
from tests.results.browsing import needs_chromium

pytestmark = [pytest.mark.slow, needs_chromium]

BACKDOOR = """
name: a_backdoor_that_strikes_once_under_a_long_name
protocol: {verification: sampled, steps: 14, validators: 1, clip_radius: 1.3, checks: all, rollback_steps: auto}
peers: {count: 8}
beacon: {group: ideal}
learning: {evaluate_every: 1, model: {params: {hidden: [32]}}}
adversaries: [{name: model_replacement, count: 2, start_step: 8, stop_step: 9, params: {target: 7, value: 4}}]
baselines:
  spot_checks: {protocol.checks: 0, protocol.rollback_steps: 0}
  unprotected: {protocol.name: all_reduce}
"""
SCREENS = [(1366, 768), (360, 740)]
TOOLS = """
const all = (selector, root = document) => [...root.querySelectorAll(selector)];
const does = (name) => document.querySelector(`[data-does="${name}"]`);
const go = (step, phase) => page.show({ step, phase });
const isWithin = (one, box) => {
  const a = one.getBoundingClientRect(), b = box.getBoundingClientRect();
  return !a.width || Math.max(b.left - a.left, a.right - b.right, b.top - a.top, a.bottom - b.bottom) <= 1;
};
const escaped = () => [
  ...all("svg text").filter((text) => !isWithin(text, text.closest("svg"))),
  ...all(".ledger text").filter((text) => !isWithin(text, text.parentNode.querySelector("rect"))),
  ...all(".ledger text").filter((text) => text.textContent.endsWith("…")),
  ...all(".words").filter((box) => box.scrollHeight > box.clientHeight + 1),
  ...all(".pair .words").filter((box) => !isWithin(box, box.closest(".player"))),
  ...all("html, .words, .legend").filter((box) => box.scrollWidth > box.clientWidth + 1),
].map((one) => `${does("place").textContent} ${page.place().phase}: ${one.outerHTML.slice(0, 150)}`);
"""
EVERY_MOMENT = """
const found = [];
for (let view = 0; view < 2; view += 1) {
  go(FIRST, "compute");
  for (let last = null; last !== page.place(); does("forward").click()) {
    last = page.place();
    found.push(...escaped());
  }
  does("exact").click();
}
return found;
"""


@pytest.fixture(scope="module")
def browser(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Browser]:
    running = Browser(tmp_path_factory.mktemp("browser"))
    yield running
    running.close()


@pytest.fixture(scope="module")
def folders(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a folder with the runs ``demo`` and ``backdoor``, and their pages."""
    root = tmp_path_factory.mktemp("harm")
    (root / "backdoor.yaml").write_text(BACKDOOR, encoding="utf-8")
    demo, backdoor = str(root / "demo"), str(root / "backdoor")
    changes = ["protocol.steps=5", "adversaries.0.start_step=1", "beacon.group=ideal"]
    flags = [part for change in changes for part in ("--set", change)]
    assert main(["run", "byzantine_30pct", "--no-baselines", "--out", demo, *flags]) == 0
    assert main(["run", str(root / "backdoor.yaml"), "--no-twin", "--out", backdoor]) == 0
    assert main(["replay", demo, "--out", str(root / "demo.html")]) == 0
    assert main(["replay", demo, "--beside", backdoor, "--steps", "0:4", "--out", str(root / "both.html")]) == 0
    assert main(["replay", backdoor, "--out", str(root / "backdoor.html")]) == 0
    for baseline in ("spot_checks", "unprotected"):
        assert main(["replay", backdoor, "--beside", baseline, "--out", str(root / f"{baseline}.html")]) == 0
    return root


def ask(browser: Browser, page: Path, script: str, screen: tuple[int, int] = SCREENS[0]) -> Any:
    """Return what a script returns on a page, whose console must stay silent."""

    async def whole() -> Any:
        tab = await browser.tab()
        try:
            await tab.start(page.as_uri(), ".peer", *screen)
            answer = await tab.run(f"(() => {{{TOOLS}{script}}})()")
        finally:
            await tab.close()
        assert tab.complaints == []
        return answer

    return asyncio.run(whole())


@pytest.mark.parametrize("screen", SCREENS)
@pytest.mark.parametrize(("page", "first"), [("demo", -1), ("both", 1), ("backdoor", 7), ("unprotected", 7)])
def test_no_text_leaves_its_box(browser: Browser, folders: Path, page: str, first: int, screen) -> None:
    assert ask(browser, folders / f"{page}.html", EVERY_MOMENT.replace("FIRST", str(first)), screen) == []


@pytest.mark.parametrize("screen", SCREENS)
@pytest.mark.parametrize("page", ["backdoor", "spot_checks"])
def test_the_timeline_has_the_harm_of_each_run(browser: Browser, folders: Path, page: str, screen) -> None:
    """In both views, the last values are those of the table of steps: at the strike, and at the end."""
    script = """
        const values = (name) => all(`[data-measure="${name}"] .value`).map((one) => parseInt(one.textContent));
        return [8, 13, 8, 13].map((step, k) => {
          if (k === 2) does("exact").click();
          go(step, "update");
          return [values("attack_success"), values("invalid_gradients_kept")];
        });
    """
    steps = pd.read_parquet(folders / "backdoor" / "steps.parquet")
    steps = steps if page == "backdoor" else steps[steps["run"] != "unprotected"]
    seen = ask(browser, folders / f"{page}.html", script, screen)
    for step, (success, kept) in zip((8, 13, 8, 13), seen):
        rows = steps[steps["step"] == step]
        assert sorted(success) == pytest.approx(sorted(100 * rows["attack_success"]), abs=0.51)
        assert sorted(kept) == sorted(rows["invalid_gradients_kept"].dropna())
    struck, (cured, uncured) = seen[0][1], sorted(seen[1][1])
    assert min(struck) == uncured > cured == 0


def test_a_run_without_a_count_is_not_shown_as_clean(browser: Browser, folders: Path) -> None:
    script = """
        go(13, "update");
        const panel = document.querySelector('[data-measure="invalid_gradients_kept"]');
        return [all("polyline", panel).length, panel.textContent];
    """
    lines, text = ask(browser, folders / "unprotected.html", script)
    assert lines == 1
    assert "unprotected" in text


def test_a_click_on_any_panel_goes_to_its_step(browser: Browser, folders: Path) -> None:
    script = """
        return [0, 1, 2].map((panel) => {
          go(10, "update");
          const { right, top } = all(".cursor")[panel].getBoundingClientRect();
          go(3, "update");
          does("curve").dispatchEvent(new MouseEvent("click", { clientX: right, clientY: top + 9 }));
          return page.place().step;
        });
    """
    assert ask(browser, folders / "backdoor.html", script) == [10, 10, 10]


def test_the_demos_verdicts_are_a_list_and_its_checkers_are_drawn(browser: Browser, folders: Path) -> None:
    removals = pd.read_parquet(folders / "demo" / "removals.parquet")
    step = int(removals["step"].mode()[0])
    bans = removals[removals["step"] == step]
    script = f"""
        const finders = () => all(".finder").map((one) => Number(one.closest("[data-peer]").dataset.peer));
        go({step}, "compute");
        const before = finders();
        go({step}, "court");
        const texts = (selector) => all(selector).map((one) => one.textContent);
        return [before, finders(), texts(".text li"), texts(".ledger .written").join(" ")];
    """
    before, finders, items, box = ask(browser, folders / "demo.html", script)
    assert len(bans) > 3
    assert re.findall(r"\d+", box) == [str(len(bans))]
    assert 3 < len(items) <= 5
    assert before == []
    named = {int(number) for item in items for number in re.findall(r"Checker (\d+).*guilty", item)}
    assert named
    assert named <= set(finders) <= set(bans["accuser"])
