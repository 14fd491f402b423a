"""How much attackers and faults slow the scenario ``open_training`` down, with its grace and without."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any, NamedTuple

import pandas as pd
from matplotlib.figure import Figure
from rich.console import Console

from simdfl.errors import UserError
from simdfl.execution.jobs import run_jobs
from simdfl.execution.result_cache import ResultCache
from simdfl.execution.sweep import run_one
from simdfl.scenario import Scenario, load
from simdfl.scenario.schema import scenario_digest
from simdfl.studies.figures.claim import markdown
from simdfl.studies.figures.style import MARKERS, SHADES

NAME, PAGE = "pace", "protocol/pace"
TRIALS = 3
"""The number of seeds with the grace. Without it, only the first one runs."""
GRACE_PERCENT = 25
STEPS = {0: 8, GRACE_PERCENT: 40}
"""By the grace. A stalled step has hundreds of blocks, which take long to simulate."""
HEADINGS = {0: "deadlines alone", GRACE_PERCENT: "with the grace"}
WARM_UP = 2
"""Steps that are not measured: the checks, which set the calm pace, begin in the third step."""
STAND_IN = {
    "learning.model": {"name": "logistic", "params": {}},
    "learning.evaluate_every": 10_000,
    "output.audit": False,
    "adversaries": [],
}
FIGURES = ("step_s", "worst_step_s", "skipped_steps", "honest_banned", "invalid_gradients_kept")
CALM = "calm; devices differ by 5 %"
UNEQUAL = {"peers.speed_spread": 0.3}


def _stallers(strategy: str) -> dict[str, Any]:
    attack = {"name": "staller", "count": 6, "start_step": WARM_UP, "params": {"strategy": strategy}}
    return {"adversaries": [attack]}


CASES: dict[str, dict[str, Any]] = {
    CALM: {},
    "six stallers are `late` with every act": _stallers("late"),
    "they are `silent` in turn": _stallers("silent"),
    "they `sabotage` every sum, and are late": _stallers("sabotage"),
    "they also `starve` honest peers": _stallers("starve"),
    "devices differ by 30 %": UNEQUAL,
    "the same, and six stallers `rush`": _stallers("rush") | UNEQUAL,
    "one straggler is three times as slow": {
        "faults": [{"name": "straggler", "count": 1, "params": {"factor": 3.0}}]
    },
    "links are always a fifth as fast": {"network.uplink_mbps": 20, "network.downlink_mbps": 20},
    "links drop to a fifth": {"network.schedule": [{"at_s": 100, "scale_bandwidth": 0.2}]},
}


class Point(NamedTuple):
    """One run of the study."""

    case: str
    grace_percent: int
    seed: int

    def scenario(self) -> Scenario:
        """Return the job that it runs."""
        job = {"protocol.steps": STEPS[self.grace_percent], "contracts.grace_percent": self.grace_percent}
        changes = STAND_IN | job | CASES[self.case]
        overrides = [f"{key}={json.dumps(value)}" for key, value in changes.items()]
        return load("open_training", overrides, seed=self.seed).scenario


def compute(trials: int, seed: int, cache: Path) -> pd.DataFrame:
    """Return a row per run, on `trials` seeds from `seed` on; finished runs are kept in `cache`."""
    points = []
    for case in CASES:
        points.append(Point(case, 0, seed))
        points += [Point(case, GRACE_PERCENT, each) for each in range(seed, seed + trials)]
    scenarios = {point: point.scenario() for point in points}
    by_digest = {scenario_digest(scenario): scenario for scenario in scenarios.values()}
    with ResultCache(cache / "finished.sqlite") as kept:
        done = run_jobs(run_one, by_digest, title="runs", kept=kept, console=Console())
    rows = []
    for point, scenario in scenarios.items():
        result = done[scenario_digest(scenario)]
        if result["outcome"] != "completed":
            raise UserError(f"{NAME}, {point.case}, seed {point.seed}: {result['reason']}")
        rows.append(point._asdict() | _measured(result, scenario.peers.count))
    return pd.DataFrame(rows)


def _measured(result: dict[str, Any], peers: int) -> dict[str, Any]:
    """Return a run's mean step after the warm-up, its share of included gradients, and its own figures."""
    steps = pd.DataFrame(result["steps"])
    durations_s = steps["first_finished_s"].diff().iloc[WARM_UP:]
    figures = {name: result["figures"][name] for name in FIGURES}
    return {"pace_s": durations_s.mean(), "included_share": steps["updates_used"].mean() / peers, **figures}


def slowdowns(table: pd.DataFrame) -> pd.DataFrame:
    """Return by case and grace the largest multiple, over the seeds, of the same job's calm step."""
    job = ["grace_percent", "seed"]
    calm_s = table[table["case"] == CALM].set_index(job)["pace_s"].rename("calm_s")
    runs = table.join(calm_s, on=job)
    runs["slowdown"] = runs["pace_s"] / runs["calm_s"]
    return runs.pivot_table("slowdown", index="case", columns="grace_percent", aggfunc="max", sort=False)


def draw(table: pd.DataFrame) -> Figure:
    """Return each case's slowdown, without the grace and with it."""
    worst = slowdowns(table)
    cases = worst.index.str.replace("`", "")
    figure = Figure(figsize=(6.4, 2.8), layout="constrained")
    axes = figure.subplots()
    for index, (grace_percent, heading) in enumerate(HEADINGS.items()):
        axes.scatter(worst[grace_percent], cases, color=SHADES[index], marker=MARKERS[index], label=heading)
    axes.invert_yaxis()
    axes.set_xlim(left=0)
    axes.set_xlabel("time of a step, as a multiple of the calm one")
    figure.legend(loc="outside upper right", ncols=2)
    return figure


def tables(table: pd.DataFrame) -> dict[str, str]:
    """Return what stands between this figure's markers in ``docs/protocol/pace.md``."""
    with_grace = table[table["grace_percent"] == GRACE_PERCENT]
    included = with_grace.groupby("case")["included_share"].min()
    rows = []
    for case, worst in slowdowns(table).iterrows():
        multiples = [f"{worst[grace_percent]:.1f}" for grace_percent in HEADINGS]
        rows.append([str(case), *multiples, f"{100 * included[str(case)]:.0f} %"])
    return {"slowdowns": markdown(["case", *HEADINGS.values(), "gradients included with the grace"], rows)}
