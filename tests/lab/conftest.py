"""One lab and one browser for all tests that look at the page."""

from __future__ import annotations

import asyncio
import json
import os
import signal
import subprocess
import sys
from collections.abc import Awaitable, Callable, Iterator
from contextlib import closing
from functools import partial
from http.client import HTTPConnection
from pathlib import Path

import pytest
from chromium import ADDRESS, PORT, Browser, Tab

from simdfl.lab.export import export_page, runs_of_lesson, views_of_lesson

ROOT = Path(__file__).resolve().parents[2]


def _wait_until_warm() -> None:
    """Ask for one run: on a busy machine the workers need longer to start than a test waits."""
    question = json.dumps({"page": "warmpage", "settings": {"steps": 1}})
    with closing(HTTPConnection("127.0.0.1", PORT, timeout=600)) as connection:
        connection.request("POST", "/run", question, {"Origin": ADDRESS.rstrip("/")})
        connection.getresponse().read()


@pytest.fixture(scope="session")
def lab() -> Iterator[None]:
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    command = [sys.executable, "-m", "simdfl.cli", "lab", "--port", str(PORT)]
    with subprocess.Popen(
        command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    ) as server:
        assert server.stdout is not None
        assert ADDRESS in server.stdout.readline()
        _wait_until_warm()
        yield
        server.send_signal(signal.SIGINT)
        _, said = server.communicate(timeout=60)
        assert server.returncode == 130
        assert "Traceback" not in said


@pytest.fixture(scope="session")
def browser(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Browser]:
    running = Browser(tmp_path_factory.mktemp("browser"))
    yield running
    running.close()


@pytest.fixture(scope="session")
def exported_lesson(tmp_path_factory: pytest.TempPathFactory) -> str:
    """Return the address of lesson 3 in a file, with a part of its runs: two seeds, one turn and one view."""
    runs = [
        settings
        for settings in (*runs_of_lesson(3), *views_of_lesson(3))
        if settings.seed in (1, 7)
        and (settings.view, settings.radius) in (("run", 3), ("aggregation", 3))
        and settings.send in ("hidden", "loud")
        and all((turn.peer, turn.step) == (5, 4) for turn in settings.turns)
    ]
    file = tmp_path_factory.mktemp("export") / "lesson.html"
    export_page(file, runs, lesson=3)
    return file.as_uri()


def _visit(browser: Browser, n_tabs: int, play: Callable[..., Awaitable[None]]) -> None:
    async def whole() -> None:
        tabs = [await browser.tab() for _ in range(n_tabs)]
        try:
            await play(*tabs)
        finally:
            for tab in tabs:
                await tab.close()
        assert [complaint for tab in tabs for complaint in tab.complaints] == []

    asyncio.run(whole())


@pytest.fixture
def visit(lab: None, browser: Browser) -> Callable[[Callable[[Tab], Awaitable[None]]], None]:
    """Play something in a new tab, whose console must stay silent."""
    return partial(_visit, browser, 1)


@pytest.fixture
def visit_with_friend(lab: None, browser: Browser) -> Callable[[Callable[[Tab, Tab], Awaitable[None]]], None]:
    """Play something in the tabs of two students."""
    return partial(_visit, browser, 2)
