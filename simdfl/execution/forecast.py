"""What a sweep will take, before it starts."""

from collections.abc import Mapping

from simdfl.errors import on_one_line
from simdfl.execution.sweep import Done
from simdfl.plugins.protocols import SHIPPED, Traits
from simdfl.scenario import Scenario
from simdfl.scenario.sweeps.points import Plan
from simdfl.support.formatting import format_duration

RATES = {name: traits.peer_steps_per_s for name, traits in SHIPPED.items()}
"""Peer steps a second of a whole run on one core with a small model."""
OTHER_RATE = Traits().peer_steps_per_s
CROWD = 48
"""Peers at which what grows with their square, messages and checks for each other, takes as long as the rest."""
RUN_S = 0.1
"""Setting up one run, and writing its tables."""
START_S = 4.0
"""A worker's first run loads the libraries and compiles."""


def work_of(scenario: Scenario) -> float:
    """Return what a run takes in seconds at the shipped rates: peers by steps, and how many peers hear each."""
    peers = scenario.sampled_count or scenario.peers.count
    alone = peers * scenario.protocol.steps / RATES.get(scenario.protocol.name, OTHER_RATE)
    return RUN_S + alone * (1 + (peers / CROWD) ** 2)


def estimate_s(plan: Plan, done: Mapping[str, Done], workers: int) -> float:
    """Return the wall time that is left: the shipped rates, corrected by the runs that are done."""
    scenarios = plan.jobs
    timed = {key: done[key]["wall_s"] for key in scenarios if key in done and done[key]["wall_s"]}
    factor = sum(timed.values()) / sum(work_of(scenarios[key]) for key in timed) if timed else 1.0
    left = [work_of(scenario) for key, scenario in scenarios.items() if key not in done]
    return factor * sum(left) / max(1, min(workers, len(left))) + START_S * bool(left)


def plan_sentences(plan: Plan, done: Mapping[str, Done], workers: int | None) -> list[str]:
    """Return what will be run; `workers` is None on a cluster whose size is not known yet."""
    keys = {run.key for run in plan.runs}
    left = len(keys) - len(keys & set(done))
    sentences = [f"{plan.sweep.name}: {len(keys)} runs, {len(keys) - left} of them done."]
    if extra := plan.twins.extra:
        sentences.append(f"Twins, to measure overhead: {len(extra)} more; --no-twin leaves them out.")
    if plan.refused:
        first = f"The first: {on_one_line(plan.refused[0].reason)}"
        sentences.append(f"{len(plan.refused)} of {plan.n_points} points cannot run, and are marked. {first}.")
    if (left or extra.keys() - done.keys()) and workers is not None:
        basis = "the runs that are done" if done else "the rates this version ships with"
        time = format_duration(max(1, round(estimate_s(plan, done, workers))), digits=2)
        sentences.append(f"About {time} on {workers} {'process' if workers == 1 else 'processes'}, by {basis}.")
    return sentences
