"""The sweep ``privacy`` as a page of the manual: what each protection costs, and which attacks it survives.

Its runs are kept as ``simdfl sweep`` keeps them, so with ``--cache sweeps`` the page is made from that folder.
"""

from collections.abc import Sequence
from pathlib import Path

import pandas as pd
import seaborn as sns
from matplotlib.figure import Figure

from benchmarks.figures.network_conditions import swept
from simdfl.errors import UserError
from simdfl.results.sweeps.sweep_tables import points_frame
from simdfl.results.text.privacy import TERMS, privacy_note
from simdfl.results.text.sweep_sheets import reasons
from simdfl.support.formatting import NONE, number

NAME = "privacy"
PAGE = "simulator/privacy"
TRIALS = 1
"""Times the sweep's own number of seeds."""
COLUMNS = [
    *("training", "attackers", "seeds", "accuracy", "accuracy_low", "accuracy_high", "epsilon", *TERMS),
    *("disclosed_share", "disclosed_to_byzantine_share", "step_s", "sent_bytes"),
]


def compute(trials: int, seed: int, cache: Path) -> pd.DataFrame:
    """Return a row per point; `cache` is the sweep's folder, and only what it lacks is run."""
    found = swept(NAME, trials, seed, cache)
    if missed := reasons(found.runs):
        raise UserError(f"sweep {NAME}: {missed}")
    points = points_frame(found).rename(columns=lambda name: name.removeprefix("variants."))
    return points.assign(sent_bytes=points["gradient_bytes"] + points["assurance_bytes"])[COLUMNS]


def _accuracies(table: pd.DataFrame) -> pd.DataFrame:
    return 100 * table.pivot_table("accuracy", "training", "attackers", sort=False)


def draw(table: pd.DataFrame) -> Figure:
    """Return the final accuracy by training and number of attackers, as a heat map."""
    figure = Figure(figsize=(5.4, 3.8), layout="constrained")
    axes = figure.subplots()
    scale = {"vmin": 0, "vmax": 100, "cmap": "Blues", "cbar_kws": {"label": "final accuracy, %"}}
    sns.heatmap(_accuracies(table), annot=True, fmt=".0f", linewidths=1, ax=axes, **scale)
    axes.set(xlabel="attackers among 12 peers", ylabel="")
    return figure


def tables(table: pd.DataFrame) -> dict[str, str]:
    """Return what stands between the markers of ``docs/simulator/privacy.md``, by name."""
    attacked = _accuracies(table)["three"]
    headings = (
        *("training", "accuracy, %", "with three attackers, %", "ε"),
        *("samples disclosed, %", "step, s", "sent by a peer in a step, kB"),
    )
    lines: list[Sequence[str]] = [headings, ["---", *["---:"] * (len(headings) - 1)]]
    for row in table[table["attackers"] == "none"].fillna({"disclosed_share": 0}).to_dict("records"):
        accuracies = 100 * row["accuracy"], attacked[row["training"]]
        figures = row["epsilon"], 100 * row["disclosed_share"], row["step_s"], row["sent_bytes"] / 1e3
        cells = [NONE if pd.isna(value) else number(value) for value in figures]
        lines.append([row["training"], *(f"{value:.1f}" for value in accuracies), *cells])
    return {"comparison": "\n".join([*(f"| {' | '.join(line)} |" for line in lines), "", privacy_note(table)])}
