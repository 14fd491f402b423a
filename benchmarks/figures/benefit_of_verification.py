"""The sweep ``benefit_of_verification`` in the manual: each defence under each attack, and at its worst.

Its runs are kept as ``simdfl sweep`` keeps them, so with ``--cache sweeps`` the page is made from that folder.
"""

from pathlib import Path

import pandas as pd
from matplotlib.figure import Figure

from benchmarks.figures.claim import markdown
from benchmarks.figures.network_conditions import swept
from simdfl.errors import UserError
from simdfl.results.storage.tables import SweepTables
from simdfl.results.study import Study
from simdfl.results.text.sweep_sheets import reasons

NAME = "benefit_of_verification"
PAGE = "results/benefit"
TRIALS = 1
"""Times the sweep's own number of seeds."""
ATTACK = "variants.attack"
DEFENCE = "variants.defence"
SCORES = ["accuracy", "attack_success"]
COLUMNS = [
    *("point", ATTACK, DEFENCE, "seed", "run", "outcome", *SCORES),
    *("byzantine", "byzantine_removed", "honest_banned", "honest_unseated", "undone_steps"),
]
STEADY = ["sign flip", "ALIE", "IPM", "Neurotoxin", "poisoned data"]
"""The attacks that begin early and cheat in every step."""


def compute(trials: int, seed: int, cache: Path) -> pd.DataFrame:
    """Return a row per run; `cache` is the sweep's folder, and only what it lacks is run."""
    runs = swept(NAME, trials, seed, cache).runs
    if missed := reasons(runs):
        raise UserError(f"sweep {NAME}: {missed}")
    return runs[COLUMNS]


def draw(table: pd.DataFrame) -> Figure:
    """Return heat maps of the accuracy under all attacks, and of the backdoors' success."""
    study = Study(SweepTables(NAME, table, pd.DataFrame()))
    figure = Figure(figsize=(8.0, 5.6), layout="constrained")
    left, right = figure.subplots(1, 2, width_ratios=(5, 2))
    study.heatmap("accuracy", ax=left)
    study.heatmap("attack_success", ax=right, where={ATTACK: list(table.dropna(subset=SCORES)[ATTACK].unique())})
    right.set(ylabel="", yticks=[])
    return figure


def tables(table: pd.DataFrame) -> dict[str, str]:
    """Return what stands between the markers of ``docs/results/benefit.md``, by name."""
    accuracy, success = (100 * table.pivot_table(score, DEFENCE, ATTACK, sort=False) for score in SCORES)
    columns = {
        "no attack: accuracy": accuracy["none"],
        "steady attacks: worst accuracy": accuracy[STEADY].min(axis="columns"),
        "steady attacks: worst backdoor": success.filter(STEADY).max(axis="columns"),
        "all attacks: worst accuracy": accuracy.min(axis="columns"),
        "all attacks: worst backdoor": success.max(axis="columns"),
    }
    rows = [[name, *(f"{column[name]:.1f}" for column in columns.values())] for name in accuracy.index]
    return {"worst": markdown(["defence", *columns], rows)}
