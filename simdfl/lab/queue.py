"""Whose wish is computed next, and what was computed before.

A page has one run going and one waiting; a newer wish replaces the older. Nobody is served twice in a row while
others wait: neither a page, nor an address with many pages. A long run does not hold up others for long: after a
while the next one begins beside it. Equal questions share one run, and results are kept.
"""

import asyncio
import itertools
import json
from collections import Counter, OrderedDict
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from simdfl.errors import UserError
from simdfl.lab.settings import Settings

KEPT = 500
"""Results that are kept."""
MOST_WAITING = 500
MOST_OF_ONE_ADDRESS = 200
"""Waiting runs, of all and of one address: a class may share one."""
PATIENCE_S = 1.5
"""After so long a run no longer holds up those who wait elsewhere."""
MOST_REMEMBERED = 10_000
"""Askers of whom it is known when they were served last."""

Tell = Callable[[bytes], None]
Compute = Callable[[Settings, Tell], Awaitable[bool]]
"""Tells the lines of a run as they come; returns whether they are worth keeping."""


class Asker(NamedTuple):
    """A page, and where it is open."""

    address: str
    page: str


class Busy(UserError):
    """More wishes are waiting than the lab takes."""


def line(**value: Any) -> bytes:
    """Return a line of what a page reads."""
    return json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode() + b"\n"


class Signal:
    """Wakes all who wait."""

    def __init__(self) -> None:
        self._event = asyncio.Event()

    def send(self) -> None:
        """Wake them."""
        self._event.set()
        self._event = asyncio.Event()

    async def wait(self) -> None:
        """Wait for the next signal."""
        await self._event.wait()


@dataclass(eq=False)
class Run:
    """What some pages want to see, as far as it is known."""

    settings: Settings
    lines: list[bytes] = field(default_factory=list)
    has_begun: bool = False
    is_over: bool = False
    news: Signal = field(default_factory=Signal)

    def tell(self, told: bytes) -> None:
        """Add a line."""
        self.lines.append(told)
        self.news.send()


@dataclass(eq=False)
class Wish:
    """One page's wish for one run."""

    asker: Asker
    run: Run
    number: int
    is_replaced: bool = False


class Queue:
    """All wishes and results.

    Parameters
    ----------
    kept : int
        Results to keep.
    """

    def __init__(self, kept: int = KEPT) -> None:
        self._most = kept
        self._runs: OrderedDict[Settings, Run] = OrderedDict()
        self._wishes: dict[Run, list[Wish]] = {}
        """Of all runs that somebody waits for or that are being computed."""
        self._going: dict[Run, tuple[set[Asker], float]] = {}
        """Who is being served, and since when."""
        self._served: OrderedDict[Asker | str, int] = OrderedDict()
        self._numbers = itertools.count(1)
        self._news = Signal()
        self._places: dict[Run, int] = {}

    # ---- asking

    async def follow(self, asker: Asker, settings: Settings) -> AsyncIterator[bytes]:
        """Yield lines: the place in the queue while the run waits, then its own, each as soon as it is known.

        Raises
        ------
        Busy
            If too many are waiting already.
        """
        run = self._runs.get(settings)
        if run is None:
            self._make_room(asker)
            run = self._runs[settings] = Run(settings)
        self._runs.move_to_end(settings)
        wish = Wish(asker, run, next(self._numbers))
        if not run.has_begun:
            self._add(wish)
        try:
            async for told in self._places_of(wish):
                yield told
            read = 0
            while not wish.is_replaced:
                if read < len(run.lines):
                    new, read = run.lines[read:], len(run.lines)
                    yield b"".join(new)
                elif run.is_over:
                    break
                else:
                    await run.news.wait()
        finally:
            self._leave(wish)

    def _make_room(self, asker: Asker) -> None:
        """Take one more run: where there is no room, the address with most wishes gives way, or is refused."""
        waiting = [wish for run, wishes in self._wishes.items() if not run.has_begun for wish in wishes]
        crowds = Counter(wish.asker.address for wish in waiting)
        own, is_full = crowds[asker.address], len(self._places) >= MOST_WAITING
        if own >= MOST_OF_ONE_ADDRESS or (is_full and own + 1 >= max(crowds.values())):
            raise Busy("too many runs are waiting; try again in a minute")
        if is_full:
            last = max(waiting, key=lambda wish: (crowds[wish.asker.address], wish.number))
            last.is_replaced = True
            self._leave(last)

    def _add(self, wish: Wish) -> None:
        """Let a wish wait, in place of the one that its page had waiting."""
        for wishes in list(self._wishes.values()):
            for older in wishes:
                if older.asker == wish.asker and older.run is not wish.run and not older.run.has_begun:
                    older.is_replaced = True
                    self._leave(older)
        self._wishes.setdefault(wish.run, []).append(wish)
        self._change()

    def _leave(self, wish: Wish) -> None:
        """Forget a wish, and its run if it has not begun and nobody else wants it."""
        wishes = self._wishes.get(wish.run, [])
        if wish not in wishes:
            return
        wishes.remove(wish)
        if not wishes:
            del self._wishes[wish.run]
            if not wish.run.has_begun:
                del self._runs[wish.run.settings]
        self._change()

    async def _places_of(self, wish: Wish) -> AsyncIterator[bytes]:
        """Yield the place of a wish whenever it changes, until its run begins or it is replaced."""
        told = 0
        while not wish.run.has_begun and not wish.is_replaced:
            place = self._places[wish.run]
            if place != told:
                told = place
                yield line(place=place)
            else:
                await self._news.wait()
        if wish.is_replaced:
            yield line(replaced=True)

    # ---- serving

    async def work(self, compute: Compute, stands_by: bool = False) -> None:
        """Compute one run after another, for ever; as many of these go on as there are workers.

        One that stands by begins a run only if all that go on take long, and for another address than theirs.
        """
        while True:
            run = self._next(stands_by)
            if run is None:
                is_waited_for = stands_by and self._places
                with suppress(TimeoutError):
                    await asyncio.wait_for(self._news.wait(), PATIENCE_S / 4 if is_waited_for else None)
                continue
            is_kept = False
            try:
                is_kept = await compute(run.settings, run.tell)
            finally:
                self._end(run, is_kept)

    def _next(self, stands_by: bool) -> Run | None:
        """Begin the run that comes next, if there is one."""
        now_s = asyncio.get_running_loop().time()
        if stands_by and any(now_s - since_s < PATIENCE_S for _, since_s in self._going.values()):
            return None
        busy = {asker for askers, _ in self._going.values() for asker in askers}
        addresses = {asker.address for asker in busy if stands_by}
        for run in sorted(self._places, key=self._places.__getitem__):
            askers = {wish.asker for wish in self._wishes[run]}
            if askers <= busy or {asker.address for asker in askers} <= addresses:
                continue
            run.has_begun = True
            self._going[run] = askers, now_s
            now = next(self._numbers)
            for asker in askers:
                for who in (asker, asker.address):
                    self._served[who] = now
                    self._served.move_to_end(who)
            while len(self._served) > MOST_REMEMBERED:
                self._served.popitem(last=False)
            self._change()
            return run
        return None

    def _end(self, run: Run, is_kept: bool) -> None:
        run.is_over = True
        del self._going[run]
        self._wishes.pop(run, None)
        if not is_kept:
            del self._runs[run.settings]
        over = [settings for settings, found in self._runs.items() if found.is_over]
        for settings in over[: -self._most]:
            del self._runs[settings]
        run.news.send()
        self._change()

    def _change(self) -> None:
        """Put all that wait in order: who was served longest ago comes first, then who asked first."""

        def rank(run: Run) -> tuple[int, int, int]:
            return min(
                (self._served.get(wish.asker.address, 0), self._served.get(wish.asker, 0), wish.number)
                for wish in self._wishes[run]
            )

        waiting = sorted((run for run in self._wishes if not run.has_begun), key=rank)
        self._places = {run: place for place, run in enumerate(waiting, 1)}
        self._news.send()
