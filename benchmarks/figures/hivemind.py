"""Hivemind's measured rounds beside their predictions, with its host profile and with ideal hosts."""

from pathlib import Path

import pandas as pd
from matplotlib.figure import Figure
from matplotlib.ticker import NullFormatter

from benchmarks.figures.style import SHADES
from benchmarks.hivemind_rounds import predict, read_rounds

TRIALS = 1
"""The simulation has no random part."""
TOLERANCE = 0.25
TICKS_S = (0.5, 1, 2, 5, 10, 20, 50, 100)


def compute(trials: int, seed: int, cache: Path) -> pd.DataFrame:
    """Return a row for each measured setting."""
    rows = []
    for measured in read_rounds():
        predicted = predict(measured)
        rows.append(
            {
                "sites": measured.sites,
                "parameters": measured.parameters,
                "fitted": measured.is_fitted,
                "measured_s": measured.averaging_s,
                "predicted_s": predicted.averaging_s,
                "ideal_hosts_s": predict(measured, "ideal").averaging_s,
                "measured_mb": measured.sent_mb,
                "predicted_mb": predicted.sent_mb,
            }
        )
    return pd.DataFrame(rows)


def draw(table: pd.DataFrame) -> Figure:
    """Return the predicted time over the measured one, with the band of the tolerance."""
    figure = Figure(figsize=(5.4, 3.8), layout="constrained")
    axes = figure.subplots()
    ends_s = pd.Series([5.0, 90.0])
    band = (1 - TOLERANCE) * ends_s, (1 + TOLERANCE) * ends_s
    axes.fill_between(ends_s, *band, color="0.9", linewidth=0, label=f"within {100 * TOLERANCE:.0f} %")
    axes.plot(ends_s, ends_s, color="0.5", linewidth=0.8)
    fitted, test = table[table["fitted"]], table[~table["fitted"]]
    for rows, column, marker, colour, label in (
        (fitted, "predicted_s", "s", SHADES[1], "hivemind, one data centre (fitted)"),
        (test, "predicted_s", "o", SHADES[0], "hivemind, across continents (test)"),
        (table, "ideal_hosts_s", "x", "0.4", "ideal hosts"),
    ):
        axes.plot(rows["measured_s"], rows[column], marker, color=colour, markersize=4, label=label)
    axes.set(xscale="log", yscale="log", xlabel="measured averaging, s", ylabel="simulated averaging, s")
    for axis in (axes.xaxis, axes.yaxis):
        axis.set_ticks(TICKS_S, list(map(str, TICKS_S)))
        axis.set_minor_formatter(NullFormatter())
    axes.set_xlim(*ends_s)
    axes.legend(loc="lower right", frameon=True, framealpha=1, edgecolor="white")
    return figure
