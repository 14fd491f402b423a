"""Firefox, driven by WebDriver BiDi, with the part of Chromium's :class:`Tab` that one test needs."""

from __future__ import annotations

import asyncio
import json
import re
import shutil
import subprocess
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
from chromium import WAIT_S, Tab
from tornado.websocket import websocket_connect

FIREFOX = shutil.which("firefox-esr") or shutil.which("firefox")

needs_firefox = pytest.mark.skipif(FIREFOX is None, reason="firefox is not installed (.ci/provide firefox)")


class FirefoxTab(Tab):
    """The browser's first tab."""

    context = ""

    def _note(self, message: dict[str, Any]) -> None:
        if message.get("method") == "log.entryAdded":
            self.complaints.append(message["params"]["text"])

    async def open(self, address: str, width: int = 1024, height: int = 768) -> None:
        """Go somewhere."""
        viewport = {"width": width, "height": height}
        await self.do("browsingContext.setViewport", context=self.context, viewport=viewport)
        await self.do("browsingContext.navigate", context=self.context, url=address, wait="complete")

    async def reload(self) -> None:
        """Load the page again."""
        await self.do("browsingContext.reload", context=self.context, wait="complete")

    async def run(self, script: str) -> Any:
        """Return the value of an expression on the page."""
        expression, target = f"JSON.stringify([{script}])", {"context": self.context}
        answer = await self.do("script.evaluate", expression=expression, target=target, awaitPromise=False)
        assert answer["type"] == "success", answer
        return json.loads(answer["result"]["value"])[0]

    async def press(self, key: str, text: str = "") -> None:
        """Press and release a key that stands for a character."""
        await self._perform("key", {"type": "keyDown", "value": key}, {"type": "keyUp", "value": key})

    async def _click_at(self, x: float, y: float) -> None:
        move = {"type": "pointerMove", "x": round(x), "y": round(y)}
        await self._perform(
            "pointer", move, *({"type": kind, "button": 0} for kind in ("pointerDown", "pointerUp"))
        )

    async def _perform(self, device: str, *actions: dict[str, Any]) -> None:
        source = {"type": device, "id": device, "actions": actions}
        await self.do("input.performActions", context=self.context, actions=[source])


@asynccontextmanager
async def firefox(folder: Path) -> AsyncIterator[FirefoxTab]:
    """Run Firefox with its profile in a folder."""
    log = folder / "firefox.log"
    command = [str(FIREFOX), "--headless", "--no-remote", "--profile", str(folder), "--remote-debugging-port=0"]
    with log.open("w") as said, subprocess.Popen(command, stdout=said, stderr=said) as process:
        try:
            async with asyncio.timeout(2 * WAIT_S):
                while not (found := re.search(r"listening on (ws://\S+)\n", log.read_text())):
                    await asyncio.sleep(0.1)
            socket = await websocket_connect(f"{found[1]}/session")
            tab = FirefoxTab(socket)
            await tab.do("session.new", capabilities={})
            tab.context = (await tab.do("browsingContext.create", type="tab"))["context"]
            await tab.do("session.subscribe", events=["log.entryAdded"], contexts=[tab.context])
            yield tab
            socket.close()
        finally:
            process.terminate()
