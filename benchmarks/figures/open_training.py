"""The scenario ``open_training`` on several seeds, beside sampling alone, trusted servers and no attack."""

from pathlib import Path

import pandas as pd
from matplotlib.figure import Figure
from rich.console import Console

from benchmarks.figures.claim import markdown
from benchmarks.figures.style import SHADES
from simdfl.errors import UserError
from simdfl.execution.jobs import run_jobs
from simdfl.execution.result_cache import ResultCache
from simdfl.execution.sweep import run_one
from simdfl.scenario import Scenario, load
from simdfl.scenario.schema import scenario_digest

NAME, PAGE = "open_training", "results/benefit"
TRIALS = 5
"""The number of seeds."""
CHECKERS, SAMPLING = "three checkers", "sampling alone"
WITHOUT_CHECKERS = ["protocol.checks=0", "protocol.validators=2", "contracts.grace_percent=0"]
NEVER_ATTACKED = ["protocol.name=all_reduce", "adversaries.0.start_step=1000"]
"""The attackers remain in the scenario, as their trigger is what the backdoor's success is measured with."""
SCORES = {"accuracy": "accuracy, %", "attack_success": "the backdoor's success, %"}
FIGURES = [*SCORES, "undone_steps", "byzantine_removed", "honest_banned", "honest_unseated"]


def jobs_of(seed: int) -> dict[str, Scenario]:
    """Return the jobs that are compared on one seed, by their headings."""
    shipped = load(NAME, seed=seed)
    return {
        "never attacked": load(NAME, NEVER_ATTACKED, seed=seed).scenario,
        CHECKERS: shipped.scenario,
        SAMPLING: load(NAME, WITHOUT_CHECKERS, seed=seed).scenario,
        "server with Multi-Krum": shipped.baselines["krum_server"],
        "server with Phocas": shipped.baselines["best_server"],
    }


def compute(trials: int, seed: int, cache: Path) -> pd.DataFrame:
    """Return a row per run, on `trials` seeds from `seed` on; finished runs are kept in `cache`."""
    planned = [pair for each in range(seed, seed + trials) for pair in jobs_of(each).items()]
    by_digest = {scenario_digest(scenario): scenario for _, scenario in planned}
    with ResultCache(cache / "finished.sqlite") as kept:
        done = run_jobs(run_one, by_digest, title="runs", kept=kept, console=Console())
    rows = []
    for job, scenario in planned:
        result = done[scenario_digest(scenario)]
        if result["outcome"] != "completed":
            raise UserError(f"{NAME}, {job}, seed {scenario.seed}: {result['reason']}")
        figures = {name: result["figures"][name] for name in FIGURES}
        rows.append({"job": job, "seed": scenario.seed, **figures})
    return pd.DataFrame(rows)


def draw(table: pd.DataFrame) -> Figure:
    """Return each job's final accuracy and the backdoor's success, with a mark for each seed."""
    figure = Figure(figsize=(6.4, 2.2), layout="constrained")
    panels = figure.subplots(1, len(SCORES), sharey=True)
    for axes, (score, label) in zip(panels, SCORES.items()):
        axes.scatter(100 * table[score], table["job"], color=SHADES[0], alpha=0.6)
        axes.set_xlabel(label)
    panels[0].invert_yaxis()
    return figure


def tables(table: pd.DataFrame) -> dict[str, str]:
    """Return what stands between this figure's markers in ``docs/results/benefit.md``."""
    headings, rows = ["seed"], {seed: [str(seed)] for seed in table["seed"]}
    for job, runs in table.groupby("job", sort=False):
        rolls_back = job in (CHECKERS, SAMPLING)
        headings.append(str(job))
        if rolls_back:
            headings.append("steps undone")
        for run in runs.to_dict("records"):
            cells = rows[run["seed"]]
            cells.append(f"{100 * run['accuracy']:.1f} / {100 * run['attack_success']:.1f}")
            if rolls_back:
                cells.append(f"{run['undone_steps']:.0f}")
    return {"seeds": markdown(headings, list(rows.values()))}
