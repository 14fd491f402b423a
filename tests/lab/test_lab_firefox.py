"""An exported lesson keeps a student's work in Firefox too."""

from __future__ import annotations

import asyncio

import pytest
from firefox import firefox, needs_firefox

pytestmark = [pytest.mark.slow, needs_firefox]


def test_an_answer_outlasts_a_view_a_reload_and_the_way_back(exported_lesson, tmp_path) -> None:
    async def play() -> None:
        async with firefox(tmp_path) as tab:
            await tab.open(f"{exported_lesson}#exercise=3&seed=7")
            await tab.until("document.querySelector('#question:not([hidden]) #answers button')")
            line = f"lesson 3, seed 7: {await tab.text('#answers button')}"
            await tab.click("#answers button")
            await tab.press(" ")
            await tab.click("[data-does=event]")
            moment = await tab.texts(".place, .words .text")
            await tab.click("[data-view=aggregation]")
            await tab.until("document.querySelector('.plane .node')")
            await tab.reload()
            await tab.until("document.querySelector('.plane .node')")
            await tab.click("#copy-line")
            await tab.until("document.querySelector('#copy-line').innerText === 'Copied'")
            await tab.run("history.back()")
            await tab.until("document.querySelector('.player .peer')")
            assert await tab.texts(".place, .words .text") == moment
            assert await tab.text("#line") == line
            assert await tab.run("document.querySelector('.scene').getBoundingClientRect().height") > 200
            assert tab.complaints == []

    asyncio.run(play())
