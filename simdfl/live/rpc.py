"""A JSON-RPC client for the Ethereum node on this machine, over one WebSocket."""

import asyncio
import json
from contextlib import suppress
from itertools import count
from typing import Any

from tornado.websocket import WebSocketClientConnection, WebSocketClosedError, websocket_connect

from simdfl.errors import SimdflError

LOOPBACK = "127.0.0.1"
"""The only address on which a live run listens, and to which it connects."""

Json = dict[str, Any]


class RpcError(SimdflError):
    """The node has refused a request."""


def to_hex(data: bytes) -> str:
    """Return bytes as JSON-RPC writes them."""
    return "0x" + data.hex()


def from_hex(text: str) -> bytes:
    """Return the bytes that JSON-RPC has written."""
    return bytes.fromhex(text.removeprefix("0x"))


class Rpc:
    """A connection to the node; make it with :meth:`connect`. Once the node is gone, all waits raise an OSError.

    Attributes
    ----------
    sent_bytes, received_bytes : int
        Sizes of all requests, and of all responses and notifications.
    """

    def __init__(self, socket: WebSocketClientConnection) -> None:
        self._socket, self._numbers = socket, count(1)
        self._waiting: dict[int, asyncio.Future[Json | None]] = {}
        self._notifications: asyncio.Queue[Json | None] = asyncio.Queue()
        self._reader = asyncio.create_task(self._read())
        self.sent_bytes = self.received_bytes = 0

    @classmethod
    async def connect(cls, port: int) -> Rpc:
        """Return a connection to the node at a port of this machine."""
        socket = await websocket_connect(f"ws://{LOOPBACK}:{port}")
        assert socket.protocol is not None
        socket.protocol.set_nodelay(True)
        return cls(socket)

    async def _read(self) -> None:
        while (text := await self._socket.read_message()) is not None:
            self.received_bytes += len(text)
            message = json.loads(text)
            if "id" not in message:
                self._notifications.put_nowait(message["params"]["result"])
            elif not (waiting := self._waiting.pop(message["id"])).cancelled():
                waiting.set_result(message)
        for waiting in self._waiting.values():
            if not waiting.cancelled():
                waiting.set_result(None)
        self._notifications.put_nowait(None)

    async def ask(self, method: str, *params: Any) -> Any:
        """Return the result of a request.

        Raises
        ------
        RpcError
            If the node refuses it.
        """
        number, response = next(self._numbers), None
        request = {"jsonrpc": "2.0", "id": number, "method": method, "params": params}
        text = json.dumps(request, separators=(",", ":"))
        self.sent_bytes += len(text)
        if not self._reader.done():
            waiting = self._waiting[number] = asyncio.get_running_loop().create_future()
            with suppress(WebSocketClosedError):
                await self._socket.write_message(text)
                response = await waiting
        if "error" in (response := _present(response)):
            raise RpcError(f"{method}: {response['error']['message']}")
        return response["result"]

    async def notification(self) -> Json:
        """Return the next notification of a subscription."""
        return _present(await self._notifications.get())

    async def block(self, number: int) -> Json:
        """Return a block with its ``transactions``, and their ``receipts``."""
        block: Json = await self.ask("eth_getBlockByNumber", hex(number), True)
        block["receipts"] = await self.ask("eth_getBlockReceipts", hex(number)) if block["transactions"] else []
        return block

    async def close(self) -> None:
        """Close the connection."""
        self._socket.close()
        await self._reader


def _present(message: Json | None) -> Json:
    if message is None:
        raise ConnectionResetError("the Ethereum node has closed the connection")
    return message
