"""Loss of a small language model over the gradients that each peer has computed, by what the peers exchange.

The methods are those of table 1 of the SparseLoCo paper, at equal numbers of gradients: one whole gradient a
step; rounds of 15 local steps in 8 bits (DiLoCo); the same rounds with the largest 3 % of each chunk in 2 bits
(SparseLoCo); and sparse gradients without local steps (as DeMo, but without its cosine transform). Learning rates
are the best of a few that were tried for each method.

References
----------
Sarfi, Thérien, Lidin, Belilovsky, "Communication efficient LLM pre-training with SparseLoCo", arXiv:2508.15706.
"""

from pathlib import Path
from typing import Any

import pandas as pd
from matplotlib.figure import Figure
from rich.console import Console

from benchmarks.figures.style import DASHES, SHADES
from simdfl.execution.jobs import run_jobs
from simdfl.execution.result_cache import ResultCache
from simdfl.scenario import Scenario
from simdfl.scenario.schema import scenario_digest
from simdfl.simulation.build import build

TRIALS = 1
"""Seeds; the mean over them is drawn."""
PEERS, LOCAL_STEPS, ROUNDS = 8, 15, 80
POINTS = 8
"""Evaluations of a run."""


def _rounds(**learning: Any) -> dict[str, Any]:
    return {"local_steps": {"count": LOCAL_STEPS, "optimiser": {"learning_rate": 0.003}}, **learning}


METHODS: dict[str, tuple[str, float, dict[str, Any]]] = {
    "whole gradients": ("mean", 2.69, {"optimiser": {"name": "adam", "learning_rate": 0.003}}),
    "rounds, largest 3 %": (
        "mean_of_sent",
        2.70,
        _rounds(
            compression={"name": "top_k", "params": {"chunk": 4096, "keep": 128, "bits": 2}},
            optimiser={"name": "sgd", "learning_rate": 0.7},
        ),
    ),
    "rounds, 8 bits": (
        "mean",
        2.76,
        _rounds(
            compression={"name": "int8"},
            optimiser={"name": "momentum", "learning_rate": 0.4, "params": {"nesterov": True}},
        ),
    ),
    "gradients, largest 0.8 %": (
        "mean_of_sent",
        2.83,
        {
            "compression": {"name": "top_k", "params": {"chunk": 4096, "keep": 32, "bits": 2}},
            "optimiser": {"name": "optax:sign_sgd", "learning_rate": 0.01},
        },
    ),
}
"""By name: how updates are averaged, the published loss, and the section ``learning``."""


def compute(trials: int, seed: int, cache: Path) -> pd.DataFrame:
    """Return one row per seed, method and evaluation."""
    plan = {(number, name): plan_run(name, number) for number in range(seed, seed + trials) for name in METHODS}
    keys = {which: scenario_digest(run)[:24] for which, run in plan.items()}
    with ResultCache(cache / "finished.sqlite") as kept:
        jobs = {keys[which]: run for which, run in plan.items()}
        found = run_jobs(measure, jobs, title="runs", kept=kept, console=Console())
    return pd.DataFrame(
        {"seed": number, "method": name, "published": METHODS[name][1], **row}
        for (number, name), key in keys.items()
        for row in found[key]["evaluated"]
    )


def plan_run(name: str, seed: int, rounds: int = ROUNDS) -> Scenario:
    """Return the scenario of a method; all compute as many gradients."""
    rule, _, learning = METHODS[name]
    steps = rounds if "local_steps" in learning else rounds * LOCAL_STEPS
    tree = {
        "name": "sparse_rounds",
        "seed": seed,
        "protocol": {"name": "parameter_server", "steps": steps, "rule": {"name": rule}},
        "peers": {"count": PEERS},
        "topology": {"name": "complete"},
        "learning": {
            "dataset": {"name": "python_reference", "params": {"context": 32, "n_test": 1024}},
            "model": {"name": "transformer", "params": {"width": 32, "depth": 1, "heads": 4}},
            "batch_size": 8,
            "evaluate_every": max(1, steps // POINTS),
            **learning,
        },
    }
    return Scenario.model_validate(tree)


def measure(scenario: Scenario) -> dict[str, Any]:
    """Run one scenario; return gradients, loss and megabytes sent by a peer so far, for each evaluation."""
    world = build(scenario)
    message_mb = world.training.message_bytes() / 1e6
    local_steps = scenario.learning.local_steps
    gradients = local_steps.count if local_steps else 1
    evaluated = [
        {
            "gradients": (row["step"] + 1) * gradients,
            "loss": row["loss"],
            "sent_mb": (row["step"] + 1) * message_mb,
        }
        for row in world.run().steps
        if row["loss"] is not None
    ]
    return {"evaluated": evaluated}


def draw(table: pd.DataFrame) -> Figure:
    """Return the figure: loss over gradients, and over what was sent."""
    figure = Figure(figsize=(6.4, 3.2), layout="constrained")
    panels = (("gradients", "gradients a peer"), ("sent_mb", "megabytes sent by a peer"))
    for axes, (column, label) in zip(figure.subplots(1, 2, sharey=True), panels):
        shown = table.groupby(["method", column])["loss"].mean()
        for style, method in enumerate(METHODS):
            curve = shown.loc[method]
            axes.plot(curve.index, curve, color=SHADES[style], dashes=DASHES[style], lw=1.4, label=method)
        axes.set(xlabel=label)
    figure.axes[1].set(xscale="log")
    figure.axes[0].set_ylabel("loss on test samples")
    figure.axes[0].legend(frameon=False, fontsize=7)
    return figure
