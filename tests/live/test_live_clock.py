"""The wall clock runs the simulator's generators, never early, and measures work in place of modelling it."""

from __future__ import annotations

import asyncio
import time

from simdfl.kernel import Inbox
from simdfl.live.clock import WallClock


def live_through(clock: WallClock, life) -> None:
    async def run() -> None:
        ended, driving = asyncio.Event(), asyncio.create_task(clock.drive())
        clock.process(life).callbacks.append(lambda _: ended.set())
        await asyncio.wait_for(ended.wait(), 60.0)
        driving.cancel()

    asyncio.run(run())


def test_no_event_is_early_and_input_wakes_a_waiting_peer() -> None:
    clock = WallClock()
    inbox = Inbox(clock)

    def life():
        yield clock.sleep(0.03)
        assert clock.wall_s() >= clock.now == 0.03
        late = yield inbox.collect("A", 0, 1, clock.now + 0.01)
        assert not late.complete
        asyncio.get_running_loop().call_later(0.02, clock.soon, lambda: inbox.deliver("A", 0, 3, "here"))
        got = yield inbox.collect("A", 0, 1, 3600.0)
        assert got.messages == {3: "here"}
        assert clock.now >= 0.06

    live_through(clock, life())


def test_work_is_booked_until_the_next_wait() -> None:
    clock = WallClock()

    def life():
        yield clock.work("gradient")
        time.sleep(0.02)
        yield clock.work("hash")
        yield clock.sleep(0.0)
        booked = dict(clock.worked_s)
        yield clock.sleep(0.0)
        assert clock.worked_s == booked

    live_through(clock, life())
    assert clock.worked_s.keys() == {"gradient", "hash"}
    assert clock.worked_s["gradient"] >= 0.02
