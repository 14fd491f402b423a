"""The figure of whom the aggregator has kept: each update's weight, as peers by steps."""

import numpy as np
import pandas as pd
from matplotlib.axes import Axes
from matplotlib.colors import LinearSegmentedColormap
from matplotlib.image import AxesImage
from matplotlib.lines import Line2D
from matplotlib.patches import Patch
from matplotlib.ticker import MaxNLocator

from simdfl.results.report.drawing import BLUE, PALETTE, Picture, canvas, label
from simdfl.results.storage.tables import RunTables
from simdfl.results.text.twin_words import run_label
from simdfl.support.formatting import percent

MOST_PEERS = 40
"""Of more peers, evenly spaced ones are drawn."""
MOST_STEPS = 200
"""Of more steps, neighbouring ones are averaged."""
MOST_RUNS = 3
HEAVY = 2.0
"""The multiple of an equal share at which the colours end."""
ABSENT, POISONED = "#cfcfd4", PALETTE[1]
COLOURS = LinearSegmentedColormap.from_list("weights", ["white", "#7fb0d8", BLUE]).with_extremes(bad=ABSENT)


def weights_picture(tables: RunTables) -> Picture | None:
    """Return a panel for each run whose aggregator has preferred some updates; None if no run's has."""
    by_run = {run: _with_shares(tables.of(run, "aggregation")) for run in tables.runs}
    uneven = [run for run, rows in by_run.items() if not np.allclose(rows["relative_weight"], 1.0, atol=1e-3)]
    if not uneven:
        return None
    runs = uneven[:MOST_RUNS]
    figure, axes = canvas(len(runs), height=3.5)
    images = [_draw_run(one, tables, run, by_run[run]) for one, run in zip(axes, runs)]
    bar = figure.colorbar(images[0], ax=axes, ticks=[0, 1, HEAVY], extend="max", pad=0.015)
    bar.set_label("weight, in equal shares")
    keys = [Patch(color=ABSENT, label="no update")]
    dot = Line2D([], [], color=POISONED, marker="o", linestyle="", markersize=4, label="poisoned update")
    handles = [*keys, dot] if any(by_run[run]["poisoned"].any() for run in runs) else keys
    figure.legend(handles=handles, loc="outside lower center", ncols=2, fontsize=9)
    told = " ".join(_dropped(tables, run, by_run[run]) for run in runs)
    caption = (
        "Each cell is one update's weight in the aggregate: 1 is its share in a plain mean, and white is "
        f"none or nearly none. Byzantine peers (B) come last. {told}"
    )
    if len(uneven) > len(runs):
        caption += f" The table aggregation has {len(uneven) - len(runs)} more runs."
    data = pd.concat([by_run[run] for run in runs]).drop(columns=["protocol", "seed"])
    return Picture("weights", "Whom the aggregator kept", caption, told, figure, data)


def _with_shares(rows: pd.DataFrame) -> pd.DataFrame:
    """Return the rows with each weight in units of 1/m, for a step with m updates."""
    counts = rows["step"].map(rows["step"].value_counts())
    return rows.assign(relative_weight=rows["weight"].astype(float) * counts.astype(float))


def _draw_run(axes: Axes, tables: RunTables, run: str, rows: pd.DataFrame) -> AxesImage:
    peers = tables.of(run, "peers")
    peers = peers[peers["peer"].isin(rows["peer"])].sort_values(["byzantine", "peer"])
    places = np.linspace(0, len(peers) - 1, min(len(peers), MOST_PEERS)).round().astype(int)
    shown, n_steps = peers.iloc[places], int(tables.of(run, "steps")["step"].max()) + 1
    width = -(-n_steps // MOST_STEPS)
    n_columns = -(-n_steps // width)
    cells = rows.groupby([rows["peer"], rows["step"] // width])
    weights = cells["relative_weight"].mean().unstack().reindex(index=shown["peer"], columns=range(n_columns))
    poisoned = cells["poisoned"].any().unstack().reindex_like(weights)
    extent = (-0.5, n_columns * width - 0.5, len(shown) - 0.5, -0.5)
    image = axes.imshow(weights, COLOURS, vmin=0, vmax=HEAVY, aspect="auto", interpolation="none", extent=extent)
    at_peer, at_column = np.nonzero(poisoned.eq(True).to_numpy())
    size = min(4.0, max(1.2, 150 / n_columns))
    axes.plot((at_column + 0.5) * width - 0.5, at_peer, "o", color=POISONED, markersize=size, markeredgewidth=0)
    _name_peers(axes, shown)
    which = "peer" if len(shown) == len(peers) else f"{len(shown)} of {len(peers):,} peers"
    label(axes, run_label(tables, run), "step" if width == 1 else f"step (means of {width})", which)
    axes.xaxis.set_major_locator(MaxNLocator("auto", integer=True))
    axes.grid(False)
    return image


def _name_peers(axes: Axes, peers: pd.DataFrame) -> None:
    """Name every row, or every second one of many, and draw a line above the Byzantine peers."""
    names = [f"{peer} B" if lies else str(peer) for peer, lies in zip(peers["peer"], peers["byzantine"])]
    every = 1 if len(names) <= MOST_PEERS // 2 else 2
    axes.set_yticks(range(0, len(names), every), names[::every], fontsize=7)
    if 0 < (n_honest := int((~peers["byzantine"]).sum())) < len(peers):
        axes.axhline(n_honest - 0.5, color="black", linewidth=0.8)


def _dropped(tables: RunTables, run: str, rows: pd.DataFrame) -> str:
    """Return a sentence with a run's two shares, or with the range of its weights if it drops nothing."""
    figures = tables.figures(run)
    shares = {"honest": figures.get("honest_dropped_share"), "poisoned": figures.get("byzantine_dropped_share")}
    known = {kind: share for kind, share in shares.items() if share is not None}
    if not any(known.values()):
        least, most = rows["relative_weight"].min(), rows["relative_weight"].max()
        return f"In {run_label(tables, run)}, none is dropped; weights range from {least:.2g} to {most:.2g}."
    parts = " and ".join(f"{percent(share)} of the {kind} updates" for kind, share in known.items())
    return f"In {run_label(tables, run)}, the aggregator drops {parts}."
