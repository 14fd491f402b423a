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
from http.client import HTTPConnection
from pathlib import Path

import pytest
from chromium import ADDRESS, PORT, Browser, Tab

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


@pytest.fixture
def visit(lab: None, browser: Browser) -> Callable[[Callable[[Tab], Awaitable[None]]], None]:
    """Play something in a new tab, whose console must stay silent."""

    def run(play: Callable[[Tab], Awaitable[None]]) -> None:
        async def whole() -> None:
            tab = await browser.tab()
            try:
                await play(tab)
            finally:
                await tab.close()
            assert tab.complaints == []

        asyncio.run(whole())

    return run
