"""The figure of whom the final model serves: accuracy by peer, and recall by class."""

import numpy as np
import pandas as pd
from matplotlib.axes import Axes

from simdfl.results.report.drawing import Picture, canvas, label
from simdfl.results.report.step_curves import run_look
from simdfl.results.storage.tables import RunTables
from simdfl.results.text.model_sheets import tested_on
from simdfl.results.text.twin_words import run_label
from simdfl.support.formatting import percent

MOST_CLASSES = 20
"""Of more classes, those with the least recall are drawn."""
MOST_POINTS = 500
"""Of more peers, evenly spaced ranks are drawn."""
NAME_LENGTH = 16


def breakdown_picture(tables: RunTables) -> Picture | None:
    """Return the honest peers' accuracies in ascending order, and each class's recall; None without either."""
    peers, classes = tables.frames["peers"], tables.frames["classes"].dropna(subset="recall")
    peers = peers[peers["accuracy"].notna() & ~peers["byzantine"]]
    panels = [(draw, rows) for draw, rows in ((_draw_peers, peers), (_draw_classes, classes)) if len(rows)]
    if not panels:
        return None
    figure, axes = canvas(len(panels))
    told = [draw(one, rows, tables) for one, (draw, rows) in zip(axes, panels)]
    lines = {str(line.get_label()): line for one in axes for line in one.lines}
    names = [run_label(tables, run) for run in lines]
    figure.legend(lines.values(), names, loc="outside lower center", ncols=4, fontsize=9)
    data = pd.concat([rows.filter(["run", "peer", "name", "accuracy", "recall"]) for _, rows in panels])
    title = " and ".join(one.get_title("left") or one.get_title() for one in axes).capitalize()
    caption = f"Measured after the last step. {tested_on(tables)}".strip()
    return Picture("breakdown", title, caption, " ".join(told), figure, data)


def _draw_peers(axes: Axes, peers: pd.DataFrame, tables: RunTables) -> str:
    for run, rows in peers.groupby("run", sort=False):
        ranked = np.sort(100.0 * rows["accuracy"].to_numpy(dtype=float))
        ranks = np.linspace(0, len(ranked) - 1, min(len(ranked), MOST_POINTS)).round().astype(int)
        look, every = run_look(tables, str(run)), 1 + len(ranks) // 60
        axes.plot(100.0 * (ranks + 0.5) / len(ranked), ranked[ranks], label=run, markevery=every, **look)
    axes.axvspan(0.0, 10.0, color="#e4e4e8", zorder=0)
    axes.set_xlim(0.0, 100.0)
    label(axes, "Accuracy by peer", "honest peers in ascending order, % (grey: worst tenth)", "accuracy, %")
    return f"Peers' accuracies range from {_range(peers['accuracy'])}."


def _draw_classes(axes: Axes, classes: pd.DataFrame, tables: RunTables) -> str:
    runs = tables.runs
    least = classes.groupby("name", sort=False)["recall"].min()
    names = least.index[least.rank(method="first") <= MOST_CLASSES]
    for run, rows in classes.groupby("run", sort=False):
        index, recall = runs.index(str(run)), rows.groupby("name")["recall"].min().reindex(names)
        places = np.arange(len(names)) + 0.6 * ((index + 0.5) / len(runs) - 0.5)
        look = run_look(tables, str(run))
        axes.plot(places, 100.0 * recall, look["marker"], color=look["color"], label=run)
    texts = [str(name)[:NAME_LENGTH] for name in names]
    axes.set_xticks(range(len(names)), texts, rotation=90 if len(texts) * max(map(len, texts)) > 36 else 0)
    axes.set_xlim(-0.5, len(names) - 0.5)
    which = "class" if len(names) == len(least) else f"the worst {len(names)} of {len(least):,} classes"
    label(axes, "Recall by class", which, "recall, %")
    return f"Recall ranges from {_range(classes['recall'])}."


def _range(shares: pd.Series) -> str:
    return f"{percent(shares.min())} to {percent(shares.max())}"
