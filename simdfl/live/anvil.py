"""Foundry's anvil as a child process: an Ethereum node on loopback that makes a block when it is told to."""

import asyncio
import os
import signal
import socket
import subprocess
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

from simdfl.errors import UserError
from simdfl.live.requirements import anvil_command
from simdfl.live.rpc import LOOPBACK, Rpc

STARTING_S = 120.0
LEASH = '("$@" </dev/null; kill -KILL 0) & read _; kill -KILL 0'
"""A shell that ends with the node, and kills it when its input closes: that is, however the supervisor ends."""


@asynccontextmanager
async def running_anvil(program: str, chain_id: int, gas_limit: int) -> AsyncIterator[tuple[int, Rpc]]:
    """Run a node whose clock starts at 0; yield its port and a connection to it.

    Raises
    ------
    UserError
        If it does not start.
    """
    port = _free_port()
    options = {"host": LOOPBACK, "port": port, "chain-id": chain_id, "gas-limit": gas_limit, "timestamp": 0}
    options |= {"hardfork": "osaka", "accounts": 0, "order": "fees"}
    words = [f"--{name}={value}" for name, value in options.items()]
    flags = ["--no-mining", "--disable-min-priority-fee", "--enable-tx-gas-limit", "--no-cors", "--quiet"]
    # anvil reads settings from the environment too, among them the addresses to listen on.
    environment = {name: text for name, text in os.environ.items() if not name.startswith(("ANVIL_", "FOUNDRY_"))}
    leash = subprocess.Popen(
        ["/bin/sh", "-c", LEASH, "anvil", program, *words, *flags],
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        env=environment,
        start_new_session=True,
    )
    with leash:
        try:
            rpc = await _connect(program, port, leash)
            try:
                yield port, rpc
            finally:
                _kill(leash)
                await rpc.close()
        finally:
            _kill(leash)


def _kill(leash: subprocess.Popen[bytes]) -> None:
    with suppress(ProcessLookupError, PermissionError):  # macOS refuses a group that holds only zombies
        os.killpg(leash.pid, signal.SIGKILL)


def _free_port() -> int:
    with socket.socket() as taken:
        taken.bind((LOOPBACK, 0))
        return int(taken.getsockname()[1])


async def _connect(program: str, port: int, leash: subprocess.Popen[bytes]) -> Rpc:
    """Return a connection once the node listens."""
    until_s = time.monotonic() + STARTING_S
    while time.monotonic() < until_s and leash.poll() is None:
        await asyncio.sleep(0.1)
        with suppress(OSError):
            return await Rpc.connect(port)
    raise UserError(f"{program}: does not start as anvil 1.7 or later does; run: {anvil_command()}")
