"""A network partition that begins with a given step, whenever a run gets there."""

from simdfl.scenario import Scenario
from simdfl.scenario.sections import SpellConfig
from simdfl.simulation import build

FIRST_STEP = 2
"""The partition begins with this step."""


def partitioned(scenario: Scenario, for_s: int) -> Scenario:
    """Return a scenario whose peers are split in halves for `for_s` seconds; itself if that is 0.

    A schedule holds times, not steps, so a pilot run finds out when all have ended the step before. A run with
    fewer steps is split before its last one.
    """
    if not for_s:
        return scenario
    before, at_s = min(FIRST_STEP, scenario.protocol.steps - 1) - 1, 0.0
    if before >= 0:
        pilot = build(scenario)
        pilot.observer.on_evaluation = lambda row: bool(row["step"] > before)
        at_s = max((row["finished_s"] for row in pilot.run().steps if row["step"] <= before), default=0.0)
    count = scenario.peers.count
    spell = SpellConfig(at_s=at_s, for_s=for_s, split=[[*range(count // 2)], [*range(count // 2, count)]])
    return scenario.with_value("network.schedule", [spell])
