"""The time for each applied update of ``open_training``, among equal and unequal peers, and under stalling."""

import json
from math import exp
from pathlib import Path
from statistics import NormalDist
from typing import Any, NamedTuple

import pandas as pd
from matplotlib.figure import Figure
from rich.console import Console

from benchmarks.figures.claim import markdown
from benchmarks.figures.style import MARKERS, SHADES
from simdfl.errors import UserError
from simdfl.execution.jobs import run_jobs
from simdfl.execution.result_cache import ResultCache
from simdfl.execution.sweep import run_one
from simdfl.scenario import Scenario, load
from simdfl.scenario.schema import scenario_digest

NAME, PAGE = "pace", "protocol/pace"
TRIALS = 3
"""The number of seeds with the grace. Without it, only the first one runs."""
PEERS, STALLERS = 20, 6
WARM_UP = 2
"""Steps that are not measured: the checks, which set the calm pace, begin in the third step."""
STAND_IN = {
    "learning.model": {"name": "logistic", "params": {}},
    "learning.evaluate_every": 10_000,
    "output.audit": False,
    "network.host": "ideal",
    "adversaries": [],
}
FIGURES = ("update_s", "worst_step_s", "left_out_share", "honest_banned", "invalid_gradients_kept")


class Job(NamedTuple):
    """A shipped scenario with a grace, and how many of its steps are measured."""

    scenario: str
    grace_percent: int
    steps: int


JOBS = {
    "no grace": Job("open_training", 0, 6),  # a stalled step has hundreds of blocks, which take long to simulate
    "`open_training`": Job("open_training", 25, 40),
    "`open_training_quantised`": Job("open_training_quantised", 25, 40),
}


def _stallers(strategy: str) -> dict[str, Any]:
    peers = list(range(PEERS - STALLERS, PEERS))
    attack = {"name": "staller", "peers": peers, "start_step": WARM_UP, "params": {"strategy": strategy}}
    return {"adversaries": [attack]}


def _slow(count: int) -> dict[str, Any]:
    """Return that many tenfold stragglers, and as many other peers with links of half the speed."""
    stragglers = {"name": "straggler", "peers": list(range(count))}
    links = {"name": "slow_link", "peers": list(range(count, 2 * count)), "params": {"share": 0.5}}
    return {"faults": [stragglers, links]}


def _spread() -> dict[str, Any]:
    """Return log-normal devices with the sigma 0.3, and links at the quantiles of one with the sigma 0.5."""
    quantiles = [NormalDist(sigma=0.5).inv_cdf((peer + 0.5) / PEERS) for peer in range(PEERS)]
    mbps = [round(100 * exp(each)) for each in quantiles]
    table = {"peer": list(range(PEERS)), "uplink_mbps": mbps, "downlink_mbps": mbps}
    return {"peers.speed_spread": 0.3, "peers.table": table}


CASES: dict[str, dict[str, Any]] = {
    "equal peers": {},
    **{f"equal, `{each}`": _stallers(each) for each in ("late", "silent", "sabotage", "starve", "flood")},
    "equal, links drop to a fifth": {"network.schedule": [{"at_s": 100, "scale_bandwidth": 0.2}]},
    "spread devices and links": _spread(),
    "eight slow peers": _slow(4),
    "four slow peers": _slow(2),
    **{f"four slow, `{each}`": _slow(2) | _stallers(each) for each in ("rush", "flood", "pump")},
}


class Point(NamedTuple):
    """One run of the study."""

    case: str
    job: str
    seed: int

    def scenario(self) -> Scenario:
        """Return what it runs."""
        job = JOBS[self.job]
        settings = {"protocol.steps": WARM_UP + job.steps, "contracts.grace_percent": job.grace_percent}
        changes = STAND_IN | settings | CASES[self.case]
        overrides = [f"{key}={json.dumps(value)}" for key, value in changes.items()]
        return load(job.scenario, overrides, seed=self.seed).scenario


def compute(trials: int, seed: int, cache: Path) -> pd.DataFrame:
    """Return a row per run, on `trials` seeds from `seed` on; finished runs are kept in `cache`."""
    points = [
        Point(case, name, each)
        for case in CASES
        for name, job in JOBS.items()
        for each in range(seed, seed + (trials if job.grace_percent else 1))
    ]
    scenarios = {point: point.scenario() for point in points}
    by_digest = {scenario_digest(scenario): scenario for scenario in scenarios.values()}
    with ResultCache(cache / "finished.sqlite") as kept:
        done = run_jobs(run_one, by_digest, title="runs", kept=kept, console=Console())
    rows = []
    for point, scenario in scenarios.items():
        result = done[scenario_digest(scenario)]
        if result["outcome"] != "completed":
            raise UserError(f"{NAME}, {point.case}, seed {point.seed}: {result['reason']}")
        rows.append(point._asdict() | measured(result))
    return pd.DataFrame(rows)


def measured(result: dict[str, Any]) -> dict[str, Any]:
    """Return a run's time for each update and its share of skipped ones after the warm-up, and its figures."""
    steps = pd.DataFrame(result["steps"])
    durations_s = steps["first_finished_s"].diff().iloc[WARM_UP:]
    is_applied = steps["updates_used"].iloc[WARM_UP:] > 0
    figures = {name: result["figures"][name] for name in FIGURES}
    return {"pace_s": durations_s.sum() / is_applied.sum(), "skipped_share": 1 - is_applied.mean(), **figures}


def worst(table: pd.DataFrame, column: str) -> pd.DataFrame:
    """Return by case and job the largest value of a column over the seeds."""
    return table.pivot_table(column, index="case", columns="job", aggfunc="max", sort=False)


def draw(table: pd.DataFrame) -> Figure:
    """Return each case's time for an update, in each job."""
    paces_s = worst(table, "pace_s")
    cases = paces_s.index.str.replace("`", "")
    figure = Figure(figsize=(6.4, 3.4), layout="constrained")
    axes = figure.subplots()
    for index, job in enumerate(JOBS):
        axes.scatter(paces_s[job], cases, color=SHADES[index], marker=MARKERS[index], label=job.strip("`"))
    axes.invert_yaxis()
    axes.set_xlim(left=0)
    axes.set_xlabel("time for each applied update, s")
    figure.legend(loc="outside upper right", ncols=len(JOBS))
    return figure


def tables(table: pd.DataFrame) -> dict[str, str]:
    """Return what stands between this figure's markers in ``docs/protocol/pace.md``."""
    paces_s, skipped, left_out = (worst(table, name) for name in ("pace_s", "skipped_share", "left_out_share"))

    def cell(case: str, job: str) -> str:
        shares = {"skipped": skipped[job][case], "left out": left_out[job][case]}
        losses = [f"{100 * share:.0f} % {what}" for what, share in shares.items() if share >= 0.005]
        return ", ".join([f"{paces_s[job][case]:,.0f} s", *losses])

    rows = [[case, *(cell(case, job) for job in JOBS)] for case in paces_s.index]
    return {"updates": markdown(["case", *JOBS], rows)}
