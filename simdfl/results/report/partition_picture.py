"""The figure of a run's partition: how many training samples of each class each peer has."""

import numpy as np
import pandas as pd
from matplotlib.axes import Axes
from matplotlib.ticker import MaxNLocator

from simdfl.results.report.drawing import Picture, canvas, label
from simdfl.results.storage.tables import RunTables

MOST_CLASSES = 100
"""Beyond these, the rarest classes are drawn as one."""
MOST_TICKS = 25
NAME_LENGTH = 24


def partition_picture(tables: RunTables) -> Picture | None:
    """Return the classes by peer as a heat map; None where all peers train on all samples."""
    run = tables.main
    rows, peers = tables.of(run, "partition"), tables.of(run, "peers")
    if rows.empty:
        return None
    counts = _counts(rows)
    figure, [axes] = canvas(1, height=1.5 + 0.28 * min(len(counts), MOST_TICKS))
    image = axes.imshow(counts.to_numpy(), cmap="Blues", vmin=0, aspect="auto", interpolation="nearest")
    figure.colorbar(image, ax=axes, label="records", ticks=MaxNLocator(integer=True, nbins="auto"), pad=0.02)
    byzantine = set(peers[peers["byzantine"]]["peer"])
    _ticks(axes, [f"{peer}\nB" if peer in byzantine else str(peer) for peer in counts], list(counts.index))
    if max(counts.shape) <= MOST_TICKS:
        _write_counts(axes, counts.to_numpy())
    label(axes, "", "peer", "class")
    sizes, classes = counts.sum(), rows.groupby("peer").size()
    return Picture(
        "partition",
        "Classes by peer",
        f"Run {run}: the training samples from which each peer draws its batches. B marks Byzantine peers.",
        f"Heat map: peers have {sizes.min()} to {sizes.max()} samples, of {classes.min()} to {classes.max()} "
        "classes.",
        figure,
        rows[["peer", "label", "name", "records"]],
    )


def _counts(rows: pd.DataFrame) -> pd.DataFrame:
    """Return the samples by class (rows, in the order of the labels) and peer (columns)."""
    names = rows["name"].astype(object).fillna("all")
    commonest = rows["records"].groupby(names).sum().nlargest(MOST_CLASSES).index
    named = rows.assign(name=names.where(names.isin(commonest), "all others")).sort_values("label", kind="stable")
    counts = named.pivot_table("records", "name", "peer", "sum", fill_value=0)
    return counts.loc[named["name"].unique()]


def _ticks(axes: Axes, peers: list[str], classes: list[str]) -> None:
    """Name every k-th peer and class, so that names do not touch."""
    for axis, names in ((axes.xaxis, peers), (axes.yaxis, classes)):
        places = range(0, len(names), -(-len(names) // MOST_TICKS))
        axis.set_ticks(places, [str(names[place])[:NAME_LENGTH] for place in places])
    axes.grid(visible=False)


def _write_counts(axes: Axes, counts: np.ndarray) -> None:
    for row, peer in np.argwhere(counts):
        colour = "white" if counts[row, peer] > 0.6 * counts.max() else "black"
        axes.text(peer, row, str(counts[row, peer]), ha="center", va="center", fontsize=8, color=colour)
