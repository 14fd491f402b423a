"""The chain of a protocol with contracts of its own, told from the table ``events``."""

import json
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import replace
from itertools import groupby
from operator import itemgetter

from simdfl.results.replay.calls import Block, Call, Event
from simdfl.results.replay.scenes import Scene
from simdfl.simulation.recording.result import Row
from simdfl.units import GWEI


def blocks_by_step(events: Iterable[Row]) -> dict[int, list[Block]]:
    """Return the blocks with transactions, by the step during which they became final."""
    blocks = defaultdict(list)
    for (step, number, time_s), rows in groupby(events, itemgetter("step", "block", "timestamp_s")):
        calls = (_call(list(own)) for _, own in groupby(rows, itemgetter("position")))
        blocks[step].append(Block(number, time_s, tuple(calls)))
    return dict(blocks)


def _call(rows: list[Row]) -> Call:
    first = rows[0]
    events = tuple(Event(row["name"], dict(json.loads(row["fields"]))) for row in rows if row["name"])
    function = f"{first['contract']}.{first['function']}"
    return Call(
        first["sender"], function, int(first["gas"]), int(first["fee_wei"]) // GWEI, first["reason"], events
    )


def with_blocks(scenes: Sequence[Scene], blocks: Sequence[Block], stand: int) -> list[Scene]:
    """Return a step's scenes with its blocks in the exchange, or at the end; `stand` is the block before."""
    calls = [call for block in blocks for call in block.calls]
    counts = Counter(call.function for call in calls)
    said = f" The chain takes {', '.join(f'{count} × {name}' for name, count in counts.items())}."
    told = []
    for scene in scenes:
        if calls and scene.phase in ("exchange", "end"):
            stand = blocks[-1].number
            gas = sum(call.gas for call in calls)
            text = scene.text[0] + said, scene.text[1] + said
            told.append(replace(scene, text=text, first=blocks[0].number, last=stand, calls=len(calls), gas=gas))
        else:
            told.append(replace(scene, first=stand, last=stand))
    return told
