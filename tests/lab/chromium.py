"""A real browser, driven by its own protocol: opens pages, presses keys, takes pictures."""

from __future__ import annotations

import asyncio
import base64
import itertools
import json
import os
import shutil
import subprocess
import time
from pathlib import Path
from typing import Any

import pytest
from tornado.websocket import WebSocketClientConnection, websocket_connect

CHROMIUM = shutil.which("chromium")
FLAGS = ("--headless", "--no-sandbox", "--disable-gpu", "--no-first-run", "--disable-background-networking")
WAIT_S = 60.0
PORT = 8723 + int(os.environ.get("PYTEST_XDIST_WORKER", "0").removeprefix("gw"))
"""Each process that runs tests has a lab of its own."""
ADDRESS = f"http://127.0.0.1:{PORT}/"

SETTLED = """(!document.querySelector('.waiting') && document.querySelector(
  '.player, #inside .card, #question:not([hidden]) #answers button, #notice:not(:empty)'))"""
"""True when the lab shows what its address asks for."""

needs_chromium = pytest.mark.skipif(
    CHROMIUM is None, reason="chromium is not installed (apt-get install chromium)"
)


class Tab:
    """One page of a browser."""

    def __init__(self, socket: WebSocketClientConnection) -> None:
        self._socket, self._numbers = socket, itertools.count(1)
        self.complaints: list[str] = []
        """What the page or the browser wrote on its console."""

    async def do(self, method: str, **parameters: Any) -> Any:
        """Do something by the browser's protocol; return its answer."""
        number = next(self._numbers)
        await self._socket.write_message(json.dumps({"id": number, "method": method, "params": parameters}))
        while True:
            message = json.loads(str(await asyncio.wait_for(self._socket.read_message(), WAIT_S)))
            if message.get("id") == number:
                assert "error" not in message, message["error"]
                return message["result"]
            self._note(message)

    def _note(self, message: dict[str, Any]) -> None:
        if message.get("method") in ("Runtime.exceptionThrown", "Runtime.consoleAPICalled", "Log.entryAdded"):
            self.complaints.append(json.dumps(message["params"]))

    async def open(self, address: str, width: int = 1366, height: int = 768) -> None:
        """Go somewhere."""
        await self.do("Runtime.enable")
        await self.do("Log.enable")
        phone = width < 600
        await self.do(
            "Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=phone
        )
        await self.do("Page.navigate", url=address)
        await self.until("document.readyState === 'complete'")

    async def before_each_page(self, script: str) -> None:
        """Run a script before those of every page that is loaded from now on."""
        await self.do("Page.enable")
        await self.do("Page.addScriptToEvaluateOnNewDocument", source=script)

    async def reload(self) -> None:
        """Load the page again, and wait until its script has drawn it."""
        await self.run("globalThis.isOld = true")
        await self.do("Page.reload")
        await self.until("!globalThis.isOld && document.querySelector('#change')?.textContent")

    async def back(self) -> None:
        """Press the browser's Back button, where that stays within the page."""
        await self.run("new Promise((done) => { onpopstate = () => setTimeout(done, 30); history.back(); })")

    async def copy_link(self) -> str:
        """Return the link that the lab's button copies."""
        await self.click("#copy")
        await self.press("Escape")
        return await self.run("document.querySelector('#address').value")

    async def run(self, script: str) -> Any:
        """Return the value of an expression on the page."""
        result = await self.do("Runtime.evaluate", expression=script, awaitPromise=True, returnByValue=True)
        assert "exceptionDetails" not in result, result["exceptionDetails"]
        return result["result"].get("value")

    async def until(self, script: str, within_s: float = WAIT_S) -> None:
        """Wait until an expression is true."""
        until_s = time.monotonic() + within_s  # a timeout's cancellation can get lost in wait_for
        while not await self.run(f"Boolean({script})"):
            assert time.monotonic() < until_s, f"never true: {script}"
            await asyncio.sleep(0.02)

    async def press(self, key: str, text: str = "") -> None:
        """Press and release a key, as a hand does."""
        codes = {"Tab": 9, "Enter": 13, "Escape": 27, " ": 32, "ArrowLeft": 37, "ArrowUp": 38, "ArrowRight": 39}
        codes |= {"ArrowDown": 40, "Home": 36, "End": 35}
        text = {"Enter": "\r", " ": " "}.get(key, text)
        code = codes.get(key, ord(key.upper()) if len(key) == 1 else 0)
        common = {"key": key, "windowsVirtualKeyCode": code}
        await self.do("Input.dispatchKeyEvent", type="keyDown", **common, **({"text": text} if text else {}))
        await self.do("Input.dispatchKeyEvent", type="keyUp", **common)

    async def start(self, address: str, shows: str, width: int = 1366, height: int = 768) -> None:
        """Load a page anew, and wait for an element."""
        await self.open("about:blank")
        await self.open(address, width, height)
        await self.until(f"document.querySelector({shows!r})")

    async def texts(self, selector: str) -> list[str]:
        """Return the texts of elements, whether they can be seen or not."""
        return await self.run(f"[...document.querySelectorAll({selector!r})].map((one) => one.textContent)")

    async def text(self, selector: str) -> str:
        """Return what can be read in an element."""
        return await self.run(f"document.querySelector({selector!r}).innerText")

    async def click(self, selector: str) -> None:
        """Click an element with the mouse, which needs it to be visible and uncovered."""
        one = f"document.querySelector({selector!r})"
        await self.run(f"{one}.scrollIntoView({{ block: 'center' }})")
        box = await self.run(f"{one}.getBoundingClientRect().toJSON()")
        assert box["width"], f"{selector} cannot be seen"
        await self._click_at(box["x"] + box["width"] / 2, box["y"] + box["height"] / 2)

    async def _click_at(self, x: float, y: float) -> None:
        for kind in ("mousePressed", "mouseReleased"):
            await self.do("Input.dispatchMouseEvent", type=kind, button="left", clickCount=1, x=x, y=y)

    async def choose(self, rule: str, value: object) -> None:
        """Choose a value of a rule from its list."""
        select = f"document.querySelector('select[data-rule={rule}]')"
        assert await self.run(f"({select}.value = '{value}', {select}.value)") == str(value)
        await self.run(f"{select}.dispatchEvent(new Event('change'))")

    async def close(self) -> None:
        """Let go of the page."""
        await self._socket.write_message(json.dumps({"id": 0, "method": "Page.close"}))  # or it would play on
        self._socket.close()
        while await self._socket.read_message() is not None:
            pass

    async def take_picture(self, path: Path) -> None:
        """Write what can be seen."""
        shot = await self.do("Page.captureScreenshot", format="png")
        path.write_bytes(base64.b64decode(shot["data"]))


class Browser:
    """A running Chromium.

    Parameters
    ----------
    folder : Path
        For its profile.
    """

    def __init__(self, folder: Path) -> None:
        self._profile = folder / "profile"
        command = [CHROMIUM, *FLAGS, "--remote-debugging-port=0", f"--user-data-dir={self._profile}"]
        self._process = subprocess.Popen(command, stderr=subprocess.DEVNULL)  # type: ignore[arg-type]

    async def tab(self) -> Tab:
        """Return a new tab, which shares no storage with any other."""
        file = self._profile / "DevToolsActivePort"
        async with asyncio.timeout(WAIT_S):
            while not file.exists() or not file.read_text().count("\n"):
                await asyncio.sleep(0.05)
        port, path = file.read_text().splitlines()
        socket = await websocket_connect(f"ws://127.0.0.1:{port}{path}")
        browser = Tab(socket)
        context = await browser.do("Target.createBrowserContext")
        target = (await browser.do("Target.createTarget", url="about:blank", **context))["targetId"]
        socket.close()
        while await socket.read_message() is not None:
            pass
        tab = Tab(
            await websocket_connect(f"ws://127.0.0.1:{port}/devtools/page/{target}", max_message_size=2**28)
        )
        await tab.do("Emulation.setFocusEmulationEnabled", enabled=True)
        return tab

    def close(self) -> None:
        """End it."""
        self._process.terminate()
        self._process.wait()
