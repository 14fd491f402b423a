"""Accuracy over the steps under attack, by defence: ``scenarios/attack_table.yaml`` and its baselines.

The dataset and the model are whatever the scenario names; nothing here depends on them. The same table for
photographs is :mod:`benchmarks.figures.defences_cifar10`.
"""

from pathlib import Path
from typing import Any

import pandas as pd
from matplotlib.figure import Figure
from rich.console import Console

from benchmarks.figures.style import DASHES, SHADES
from simdfl.execution.jobs import run_jobs
from simdfl.execution.result_cache import ResultCache
from simdfl.scenario import Scenario, load
from simdfl.scenario.load import SHIPPED
from simdfl.scenario.schema import scenario_digest
from simdfl.simulation.build import build

SCENARIO = SHIPPED / "attack_table.yaml"
TRIALS = 1
"""Seeds; the mean over them is drawn."""
LABELS = {
    "main": "verified, τ = 4",
    "verified_tau_40": "verified, τ = 40",
    "server_centered_clip": "server, CenteredClip",
    "server_geometric_median": "server, geometric median",
    "mean": "all-reduce, mean",
}


def compute(trials: int, seed: int, cache: Path, scenario: Path = SCENARIO) -> pd.DataFrame:
    """Return one row per seed, defence, attack or none, and evaluated step.

    The `scenario` has the defences of ``LABELS`` as its run and baselines.
    """
    plan: dict[str, tuple[int, str, str, Scenario]] = {}
    for number in range(seed, seed + trials):
        for attack, overrides in (("sign flip", []), ("none", ["adversaries=[]"])):
            loaded = load(scenario, overrides, seed=number)
            for defence, run in {"main": loaded.scenario, **loaded.baselines}.items():
                plan[scenario_digest(run)[:24]] = (number, defence, attack, run)
    jobs = {key: run for key, (_, _, _, run) in plan.items()}
    with ResultCache(cache / "finished.sqlite") as kept:
        found = run_jobs(measure, jobs, title="runs", kept=kept, console=Console())
    return pd.DataFrame(
        {"seed": number, "defence": defence, "attack": attack, "step": step, "accuracy": accuracy}
        for key, (number, defence, attack, _) in plan.items()
        for step, accuracy in found[key]["accuracy"]
    )


def measure(scenario: Scenario) -> dict[str, Any]:
    """Run one scenario; return its accuracy by step and who was banned when."""
    result = build(scenario).run()
    evaluated = [(row["step"], row["accuracy"]) for row in result.steps if row["accuracy"] is not None]
    return {"accuracy": evaluated, "outcome": result.outcome, "banned": [row["step"] for row in result.removals]}


def draw(table: pd.DataFrame) -> Figure:
    """Return the figure: one panel with the attack, one without."""
    figure = Figure(figsize=(6.4, 3.2), layout="constrained")
    for axes, attack in zip(figure.subplots(1, 2, sharey=True), ("sign flip", "none")):
        shown = table[table["attack"] == attack].groupby(["defence", "step"])["accuracy"].mean()
        for style, (defence, label) in enumerate(LABELS.items()):
            curve = shown.loc[defence]
            axes.plot(curve.index, curve, color=SHADES[style], dashes=DASHES[style], lw=1.4, label=label)
        axes.set(title=f"attack: {attack}", xlabel="step", ylim=(0, 1))
    figure.axes[0].set_ylabel("accuracy on test samples")
    figure.axes[1].legend(frameon=False, fontsize=7, loc="lower right")
    return figure
