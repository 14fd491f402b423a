import socket
import sys
from contextlib import ExitStack
from types import SimpleNamespace

import pytest

from tests.execution.sweeping import started


@pytest.fixture
def dask(tmp_path):
    """A scheduler on loopback, and a worker in a folder of its own, as on another machine."""
    from distributed import Client

    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        port = listener.getsockname()[1]
    address, elsewhere = f"tcp://127.0.0.1:{port}", tmp_path / "elsewhere"
    elsewhere.mkdir()
    local = ("--host", "127.0.0.1", "--no-dashboard", "--dashboard-address", "127.0.0.1:0")
    commands = {
        "scheduler": ("scheduler", "--port", str(port)),
        "worker": ("worker", address, "--nthreads", "1", "--no-nanny"),
    }
    with ExitStack() as stack:
        processes = {
            name: stack.enter_context(started(sys.executable, "-m", "dask", *words, *local, cwd=elsewhere))
            for name, words in commands.items()
        }
        with Client(address, timeout=120, set_as_default=False) as client:
            client.wait_for_workers(1, timeout=120)  # else a sweep takes the cluster for an adaptive one
        yield SimpleNamespace(address=address, **processes)
