"""The four views in a browser: they show the values of the run's tables, to everybody, also without a server."""

from __future__ import annotations

import re
from functools import cache
from itertools import pairwise
from pathlib import Path

import axe_core_python
import pytest
from chromium import ADDRESS, Tab, needs_chromium

from simdfl.cli import main
from simdfl.lab.export import export_page, name_of
from simdfl.lab.settings import Settings, Turn
from simdfl.lab.views import VIEWS, in_view, variations
from simdfl.simulation import RunResult, build

pytestmark = [pytest.mark.slow, needs_chromium]

RUN = Settings(steps=4, defence="check", turns=(Turn(peer=2, step=1, becomes="keeps"),))
LINK = f"{ADDRESS}#{name_of(RUN)}&turn=2.keeps.1"
SHOWN = "#inside div.body"
UNITS = {"ms": 1e-3, "s": 1, "B": 1, "kB": 1e3, "MB": 1e6}


@cache
def run() -> RunResult:
    return build(RUN.scenario()).run()


def number(text: str) -> float:
    value, *unit = text.replace(",", "").split()
    return float(value) * UNITS.get("".join(unit), 1)


async def row(tab: Tab, name: str) -> list[str]:
    return await tab.texts(f'[data-row="{name}"] td')


def test_the_numbers_of_a_dealing_add_up_and_the_withheld_secret_is_the_runs(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{LINK}&view=shares&step=1&at=2", SHOWN)
        shares, bases, published = [[*map(int, await row(tab, name))] for name in ("share", "base", "published")]
        assert published == [base**share % 23 for base, share in zip(bases, shares, strict=True)]
        assert await row(tab, "verdict") == ["✓"] * 9
        await tab.press("ArrowRight")
        wrong = [int(share) != right for share, right in zip(await row(tab, "share"), shares)]
        assert [mark == "✗" for mark in await row(tab, "verdict")] == wrong
        assert sum(wrong) == 1
        await tab.press("e")
        [removal] = [row for row in run().removals if row["reason"] == "withheld its secret"]
        assert (await tab.text(".place")).startswith(f"Step {removal['step']} ")
        assert f"Peer {removal['peer']} withholds" in await tab.text("#inside .words")
        assert int((await row(tab, "power"))[0]) == 3 ** shares[0] % 23
        await tab.click(".segments button")
        assert sum(map(bool, await row(tab, "weight"))) == 2

    visit(play)


def test_every_transaction_shows_its_gas_events_and_source(visit) -> None:
    walk = """Array.from({ length: %d }, () => {
      const text = (selector) => [...document.querySelectorAll(selector)].map((one) => one.textContent);
      const seen = [text('.gas b')[0], text('.events b'), text('.called button')[0], text('.raised').length];
      document.querySelector('[data-goes=forward]').click();
      return seen;
    })"""
    receipts = [receipt for block in run().blocks for receipt in block.receipts]

    async def play(tab: Tab) -> None:
        await tab.start(f"{LINK}&view=contracts&step=setup&at=1", SHOWN)
        assert "def register(" in await tab.text(".source")
        assert re.search(r"deposits\[\d\]\s+0 ETH\s+32 ETH", await tab.text(".changes"))
        await tab.press("ArrowLeft")
        assert await tab.run(walk % len(receipts)) == [
            [f"{one.gas_used:,}", [event.name for event in one.events], one.function, bool(one.reason)]
            for one in receipts
        ]
        await tab.click("summary")
        await tab.until("document.querySelector('details table')")
        assert re.search(r"clock.phase\s+DONE", await tab.text("details"))

    visit(play)


@pytest.mark.parametrize("width", [375, 1280])
def test_amounts_in_wei_leave_room_for_the_names_of_slots(visit, width) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{LINK}&view=contracts&step=0", SHOWN, width, 720)
        await tab.press("e")
        assert " wei" in await tab.text(".changes")
        name, whole, room = await tab.run(
            "['.changes th', '.changes', '.gas'].map((one) => document.querySelector(one).offsetWidth)"
        )
        assert 0.3 * whole < name < whole <= room

    visit(play)


def test_time_and_bytes_of_the_steps_add_up_to_the_tables(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{LINK}&view=network&step=setup", SHOWN)
        times, sizes = [], []
        for _ in range(RUN.steps + 2):
            times.append((await row(tab, "time"))[0])
            sizes.append(number((await row(tab, "bytes"))[0]))
            lines = "".join(
                await tab.run("[...document.querySelectorAll('.own .flights')].map((one) => one.outerHTML)")
            )
            assert lines.count("L") == number((await row(tab, "messages"))[0])
            await tab.press("ArrowDown")
        ends_s = [row["finished_s"] for row in run().steps]
        assert [*map(number, times[2:-1])] == pytest.approx([b - a for a, b in pairwise(ends_s)], rel=6e-3)
        assert sum(sizes) == pytest.approx(sum(row["sent_bytes"] for row in run().traffic), rel=6e-3)

    visit(play)


def test_every_control_of_the_network_changes_what_is_seen(visit) -> None:
    changes = {
        "latency": 300,
        "bandwidth": 1,
        "loss": 10,
        "topology": "ring",
        "partition": 10,
        "defence": "gossip",
    }

    async def play(tab: Tab) -> None:
        for key, value in changes.items():
            await tab.start(f"{ADDRESS}#view=network&steps=3&peers=6", SHOWN)
            await tab.choose(key, value)
            await tab.until(f"document.querySelector({SHOWN!r}) && location.hash.includes('{key}={value}')")
            after, link = await tab.text("#inside"), await tab.run("location.hash")
            await tab.start(ADDRESS + link.replace(f"&{key}={value}", ""), SHOWN)
            assert await tab.text("#inside") != after, key

    visit(play)


def test_the_updates_are_those_of_the_table_and_the_circle_holds_what_is_not_clipped(visit) -> None:
    outside = """[...document.querySelectorAll('.plane .node')].filter((node) => {
      const { e, f } = node.transform.baseVal[0].matrix;
      return Math.hypot(e, f) > document.querySelector('.radius').r.baseVal.value;
    }).flatMap((node) => node.textContent.split(',').map(Number))"""

    async def play(tab: Tab) -> None:
        await tab.start(f"{LINK}&view=aggregation", SHOWN)
        table = [row["relative_length"] for row in run().gradients if row["step"] == 0]
        assert [*map(number, await tab.texts(".each td:nth-child(3)"))] == pytest.approx(table, rel=6e-3)
        await tab.click(".stages button:last-child")
        assert f"{100 * run().steps[0]['accuracy']:.0f} %" in await tab.text("#inside .words")
        assert len(await tab.texts(".plane path")) == 5
        factors = [*map(number, await tab.texts(".each td:last-child"))]
        assert await tab.run(outside) == [peer for peer, factor in enumerate(factors) if factor < 1] != []

    visit(play)


@pytest.mark.parametrize(
    "width, height, theme", [(1366, 768, "light"), (1920, 1080, "dark"), (375, 740, "light")]
)
def test_every_stage_fits_and_shuts_nobody_out(visit, width, height, theme) -> None:
    axe = Path(axe_core_python.__file__).with_name("axe.min.js").read_text(encoding="utf-8")
    complain = "axe.run().then((told) => told.violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`))"

    async def play(tab: Tab) -> None:
        for view in VIEWS:
            await tab.start(f"{LINK}&view={view}&step=1", SHOWN, width, height)
            await tab.run(f"{axe}; document.documentElement.dataset.theme = {theme!r}")
            for stage in range(max(4, len(await tab.texts(".stages button")))):
                page = await tab.run(
                    "[document.documentElement.scrollWidth, document.documentElement.scrollHeight]"
                )
                assert page[0] <= width, (view, stage)
                assert page[1] <= height or width < 1000, (view, stage)
                assert not re.search("undefined|NaN|null|Infinity", await tab.run("inside.innerHTML"))
                assert stage != 3 or await tab.run(complain) == []
                await tab.press("ArrowRight")

    visit(play)


def test_a_view_opens_at_the_step_of_the_run_and_its_link_brings_it_back(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#steps=4&step=2", ".player.first")
        await tab.until("document.querySelector('.place').innerText.startsWith('Step 2')")
        await tab.click("[data-view=contracts]")
        await tab.until(f"document.querySelector({SHOWN!r})")
        assert "verified" in await tab.text("#notice")
        await tab.click("[data-goes=forward]")
        seen = await tab.text("#inside")
        await tab.until("location.hash.endsWith('view=contracts&steps=4&defence=none&step=2&at=1')")
        await tab.start(await tab.run("location.href"), SHOWN)
        assert await tab.text("#inside") == seen
        await tab.click("[data-view=run]")
        await tab.until(
            "document.querySelector('.player.first') && !document.querySelector('#verdict').innerText"
        )
        await tab.until("document.querySelector('.place').innerText.startsWith('Step 2')")

    visit(play)


@pytest.mark.parametrize("chosen, shown", [("undo", "undo"), ("none", "check")])
def test_a_look_at_the_contracts_leaves_the_run_its_defence(visit, chosen, shown) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(f"{ADDRESS}#steps=3&defence={chosen}&step=1", ".player.first")
        await tab.click("[data-view=contracts]")
        await tab.until(f"location.hash.includes('view=contracts') && location.hash.includes('defence={chosen}')")
        assert bool(await tab.text("#notice")) == (shown != chosen)
        await tab.click("[data-view=run]")
        await tab.until(f"document.querySelector('[data-rule=\"defence={chosen}\"][aria-pressed=true]')", 5)
        assert await tab.text("#notice") == ""

    visit(play)


def test_an_export_offers_what_it_carries_and_needs_no_server(visit, tmp_path) -> None:
    page, small = tmp_path / "unit.html", Settings(peers=5, steps=3)
    network, *others = variations(in_view(small, "network"), ["loss", "partition"])
    export_page(page, [network, others[0], others[2], in_view(small, "shares"), in_view(small, "contracts")])

    async def play(tab: Tab) -> None:
        await tab.start(page.as_uri(), ".timeline")
        assert await tab.texts("#views button") == ["Secret sharing", "Contracts", "Network"]
        await tab.choose("loss", 2)
        await tab.until("document.querySelector('.flights.is-resent')")
        await tab.choose("partition", 10)  # which it carries without losses only
        await tab.until("document.querySelector('.split') && !document.querySelector('.flights.is-resent')")
        assert await tab.run("[...document.querySelectorAll('select[data-rule]')].map((one) => one.value)") == [
            "0",
            "10",
        ]
        for view, shows in (("shares", ".dealing"), ("contracts", ".source")):
            await tab.click(f"button[data-view={view}]")
            await tab.until(f"document.querySelector({shows!r})")

    visit(play)


def test_the_largest_lesson_with_its_views_is_smaller_than_two_megabytes(visit, tmp_path) -> None:
    page = tmp_path / "lesson.html"
    assert main(["lab", "--export", str(page), "--lesson", "3"]) == 0
    assert page.stat().st_size < 2_000_000

    async def play(tab: Tab) -> None:
        await tab.start(f"{page.as_uri()}#lesson=3&view=aggregation", ".plane")
        assert len(await tab.texts("#views button")) == 1 + len(VIEWS)

    visit(play)


def test_students_change_shares_and_choose_helpers_without_a_server(visit, tmp_path) -> None:
    file = tmp_path / "shares.html"
    export_page(file, [in_view(Settings(liars=0, steps=1), "shares")])

    async def play(tab: Tab) -> None:
        async def product_after(selector: str) -> str:
            await tab.click(selector)
            return (await row(tab, "power"))[0]

        await tab.start(f"{file.as_uri()}#at=2", SHOWN)
        assert not await tab.texts("#course")
        shares = await row(tab, "share")
        await tab.click("thead th:nth-child(7) button")
        await tab.press("ArrowRight")
        for _ in range(11):
            await tab.click("[data-share=less]")
            assert await row(tab, "verdict") == [
                "✓" if a == b else "✗" for a, b in zip(await row(tab, "share"), shares)
            ]
        x = (await row(tab, "verdict")).index("✓", 1)
        await tab.click(f"[data-row=base] td:nth-child({x + 2})")
        await tab.click("[data-share=more]")
        assert (await row(tab, "verdict"))[x] == "✗"
        await tab.press("PageDown")
        await tab.press("PageDown")
        secret, helper = str(3 ** int(shares[0]) % 23), "[data-helper][aria-pressed=true]"
        assert len({await product_after("[data-share=more]") for _ in range(11)}) == 11
        assert await product_after("[data-helper='8']") == secret
        assert await product_after(helper) == secret
        assert await product_after(helper) != secret
        assert "Too few" in await tab.text("#inside .words")
        await tab.click(helper)
        assert await product_after(helper) == ""
        assert await product_after("[data-share=reset]") == secret

    visit(play)


def test_the_course_opens_from_the_lab_and_its_views_answer_its_questions(visit) -> None:
    async def play(tab: Tab) -> None:
        await tab.start(ADDRESS, "#course")
        course = await tab.run("document.querySelector('#course').href")
        for unit, link, answer in (
            (2, "partition=10", "consensus distance"),
            (3, "draw=skip", "withheld its secret"),
        ):
            await tab.start(f"{course}unit-{unit}.html", "a[target]")
            await tab.start(await tab.run(f"document.querySelector('[href*=\"{link}\"]').href"), SHOWN)
            await tab.press("E")
            assert answer in await tab.text("#inside")

    visit(play)
