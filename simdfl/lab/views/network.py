"""The view of the network: every message of a step on a timeline, beside those of the twin."""

from bisect import bisect_right
from typing import Any

from simdfl.lab.partition import partitioned
from simdfl.lab.settings import Settings
from simdfl.lab.views.observed import about, figure
from simdfl.lab.what_if import scenario_to_run
from simdfl.network import Traffic
from simdfl.network.transport import Copy
from simdfl.results.replay.story import SETUP
from simdfl.scenario import Scenario
from simdfl.scenario.twin import unverified_twin
from simdfl.simulation import RunResult, build

TICKS = 10_000
"""Times of messages are whole numbers of these in a second."""


def show(settings: Settings) -> dict[str, Any]:
    """Return the messages, the time and the bytes of each step, of a run and of its twin."""
    run, told = _observe(scenario_to_run(settings))
    twin_run, twin_told = _observe(partitioned(unverified_twin(settings.scenario()), settings.partition))
    keys = ("peer", "neighbour", "latency_s")
    return about(run, settings.steps) | {
        "has_chain": run.terms is not None,
        "links": [[row[key] for key in keys] for row in run.topology],
        "steps": list(told.values()),
        "twin": {"outcome": twin_run.outcome, "steps": list(twin_told.values())},
    }


def _observe(scenario: Scenario) -> tuple[RunResult, dict[int, dict[str, Any]]]:
    """Run a scenario; return its result, and its steps by their number."""
    world = build(scenario.with_value("network.fidelity", "event"))  # only this engine shows every copy
    copies: list[Copy] = []
    world.network.transport.on_copy = copies.append
    run = world.run()
    steps = _steps(run)
    numbers, starts_s = list(steps), [step["first_s"] for step in steps.values()]
    for copy in sorted(copies, key=lambda copy: copy.asked_s):
        # Peers drift apart, so a gradient belongs to the step that it names; the others name none.
        is_named = copy.message.traffic == Traffic.GRADIENT and copy.message.step in steps
        step = steps[copy.message.step if is_named else numbers[bisect_right(starts_s, copy.asked_s) - 1]]
        _add(step, copy, len(run.peers))
    for step in steps.values():
        step["partition"] = [
            {"from_s": spell.at_s - step["start_s"], "for_s": spell.for_s, "sides": spell.split}
            for spell in scenario.network.schedule
        ]
    return run, {number: step for number, step in steps.items() if step["kinds"] or step["is_finished"]}


def _steps(run: RunResult) -> dict[int, dict[str, Any]]:
    """Return the steps of a run without messages: the setup, those that were finished, and what came after.

    As in the run's summary, a step lasts from when the last honest peer has finished the one before
    (``start_s``) until the last has finished this one. The first peer is at work on it earlier (``first_s``).
    """
    opened = (block for block in run.blocks if any(event.name == "StepOpened" for event in block.events))
    setup_s = next((float(block.timestamp_s) for block in opened), run.simulated_s) if run.blocks else 0.0
    ends = [(setup_s, setup_s), *((row["first_finished_s"], row["finished_s"]) for row in run.steps)]
    steps: dict[int, dict[str, Any]] = (
        {SETUP: {"first_s": 0.0, "start_s": 0.0, "took_s": setup_s}} if run.blocks else {}
    )
    for (first_s, start_s), row in zip(ends, run.steps):
        apart = row["consensus_distance"]
        steps[row["step"]] = {"first_s": first_s, "start_s": start_s, "took_s": row["finished_s"] - start_s}
        steps[row["step"]] |= {"is_finished": True, "consensus_distance": apart and figure(apart)}
    steps[max(steps, default=SETUP) + 1] = {"first_s": ends[-1][0], "start_s": ends[-1][1]}
    unfinished = {"took_s": None, "is_finished": False}
    return {number: unfinished | step | {"number": number, "kinds": {}} for number, step in steps.items()}


def _add(step: dict[str, Any], copy: Copy, host: int) -> None:
    """Add a copy to its step: source, target, departure, time of flight, and whether packets were lost.

    Bytes are those that peers send; what the chain's `host` sends is drawn, but not counted.
    """
    message = copy.message
    kind = step["kinds"].setdefault(
        message.topic.partition(":")[0], {"traffic": message.traffic.name.lower(), "bytes": 0, "copies": []}
    )
    kind["bytes"] += copy.sent_bytes * (copy.source != host)
    times = (round(TICKS * time_s) for time_s in (copy.asked_s - step["start_s"], copy.arrives_s - copy.asked_s))
    kind["copies"].append([copy.source, copy.target, *times, int(copy.has_losses)])
