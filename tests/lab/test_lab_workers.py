"""The processes that compute: a real one, and what becomes of a run that asks too much of it."""

from __future__ import annotations

import asyncio
import json

import pytest

from simdfl.lab import workers as module
from simdfl.lab.settings import Settings
from simdfl.lab.workers import Workers

pytestmark = pytest.mark.slow


def test_runs_are_told_as_they_go_and_a_process_that_ends_is_replaced():
    async def play() -> None:
        workers, told = Workers(1), list[bytes]()
        try:
            assert await workers.compute(Settings(steps=2, defence="check"), told.append)
            lines = [json.loads(line) for line in b"".join(told).splitlines()]
            assert (next(iter(lines[0])), next(iter(lines[-1]))) == ("run", "end")
            assert [step["number"] for line in lines for step in line.get("steps", ())] == [-1, 0, 1, 2]

            def end_it(line: bytes) -> None:
                told.append(line)
                for process in workers._all:
                    process._process.kill()
                    process._process.join()  # on a busy machine it would seem alive for a while

            told.clear()
            assert not await workers.compute(Settings(steps=40, defence="check"), end_it)
            assert "sorry" in json.loads(told[-1])
            told.clear()
            assert await workers.compute(Settings(steps=1), told.append)
        finally:
            workers.end()

    asyncio.run(play())


def test_a_run_that_needs_too_much_memory_is_told_so(monkeypatch):
    monkeypatch.setattr(module, "free_bytes", lambda: 2**20)

    async def play() -> None:
        workers, told = Workers(1), list[bytes]()
        try:
            await workers.compute(Settings(peers=16, steps=40, defence="check"), told.append)
            assert "memory" in json.loads(told[-1])["sorry"]
        finally:
            workers.end()

    asyncio.run(play())


def test_a_process_that_grows_is_ended_where_the_system_sets_no_limit(monkeypatch):
    sizes = iter([2**28, 2**28, 2**28 + module.MOST_BYTES + 1])
    monkeypatch.setattr(module.Process, "_resident_bytes", lambda self: next(sizes))

    async def play() -> None:
        workers, told = Workers(1), list[bytes]()
        try:
            assert not await workers.compute(Settings(steps=40, defence="check"), told.append)
            assert "memory" in json.loads(told[-1])["sorry"]
        finally:
            workers.end()

    asyncio.run(play())


def test_closing_the_lab_during_a_run_prints_no_error(caplog):
    async def play() -> None:
        workers, has_begun = Workers(1), asyncio.Event()
        run = asyncio.create_task(workers.compute(Settings(steps=40, defence="check"), lambda _: has_begun.set()))
        await has_begun.wait()
        run.cancel()
        await asyncio.wait([run])
        workers.end()
        await asyncio.sleep(0.1)

    asyncio.run(play())
    assert not caplog.records
