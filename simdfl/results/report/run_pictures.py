"""The figures of a run's report: what was learned, who was removed, what it cost, who talks to whom."""

from typing import Any

import numpy as np
import pandas as pd
from matplotlib.axes import Axes
from matplotlib.ticker import MaxNLocator
from matplotlib.transforms import ScaledTranslation

from simdfl.results.metrics.run_metrics import CLASSES
from simdfl.results.report.breakdown_picture import breakdown_picture
from simdfl.results.report.drawing import (
    BLUE,
    PALETTE,
    RED,
    Picture,
    canvas,
    cap_loss,
    label,
    legend,
    number_powers,
    stack,
)
from simdfl.results.report.graph_pictures import links_picture, topology_picture
from simdfl.results.report.leakage_picture import leakage_picture
from simdfl.results.report.partition_picture import partition_picture
from simdfl.results.report.step_curves import draw_steps, run_look
from simdfl.results.report.weights_picture import weights_picture
from simdfl.results.storage.tables import RunTables, each
from simdfl.results.text.model_sheets import score, score_name
from simdfl.results.text.twin_words import run_label
from simdfl.support.formatting import capitalised, count_of
from simdfl.units import format_bytes

WORK = ("gradient", "validation", "court", "beacon", "hash", "aggregation", "projection", "verification")
TIME = {"compute_s": "computing", "traffic_s": "sending", "chain_s": "chain", "waiting_s": "waiting"}
"""Parts of a step's time; together they are the step."""
MOST_CALLS = 16
MOST_PEERS = 1000
"""Beyond these, bars are thinner than a pixel and take minutes, so evenly spaced peers stand for all."""

REMOVAL_LOOKS = {
    (True, "banned"): ("Byzantine, banned", "X", RED),
    (True, "unseated"): ("Byzantine, ejected", "x", RED),
    (True, "fined"): ("Byzantine, fined", "+", RED),
    (True, "ejected"): ("Byzantine, ejected", "x", RED),  # as the first format calls unseated peers
    (False, "ejected"): ("honest, ejected", "o", BLUE),
    (False, "banned"): ("honest, banned", "s", BLUE),
    (False, "unseated"): ("honest, ejected", "o", BLUE),
    (False, "fined"): ("honest, fined", "^", BLUE),
}


def learning_picture(tables: RunTables) -> Picture:
    """Return accuracy, loss and any attack's success over the steps of every run, and accuracy over time."""
    steps = tables.frames["steps"].dropna(subset=["accuracy"])
    is_targeted = bool(steps["attack_success"].notna().any())
    figure, (left, right, timed, *more) = canvas(3 + is_targeted, height=3.2, width=12.0)
    for axes in more:
        draw_steps(axes, tables, "attack_success")
    draw_steps(left, tables, "accuracy")
    draw_steps(timed, tables, "accuracy", over_time=True)
    name = capitalised(score_name(tables))
    timed.set_title(f"{name} over time")
    draw_steps(right, tables, "loss")
    if len(steps) and steps["loss"].max() > 20.0 * max(steps["loss"].median(), 1e-9):
        right.set_yscale("log")
        number_powers(right.yaxis)
    cap_loss(right, [losses for _, losses in steps.groupby("run")["loss"]])
    if left.lines:
        handles, names = left.get_legend_handles_labels()
        names = [run_label(tables, name) for name in names]
        figure.legend(handles, names, loc="outside lower center", ncols=6, handlelength=2.6)
    last = steps.groupby("run", sort=False)["accuracy"].last()
    said = "; ".join(
        f"{run_label(tables, str(run))} ends at {score(tables, value)}" for run, value in last.items()
    )
    return Picture(
        "learning",
        f"{name} and loss",
        "Every run of the folder at the steps where it was evaluated.",
        f"Line charts over steps and simulated time. {name}: {said}.",
        figure,
        steps[["run", "protocol", "step", "accuracy", "loss", "attack_success", "finished_s"]],
    )


def removals_picture(tables: RunTables) -> Picture | None:
    """Return who was removed at which step, under the count of removed peers; None if nobody was."""
    run = tables.main
    removals, steps = tables.of(run, "removals"), tables.of(run, "steps")
    if removals.empty:
        return None
    figure, (left, right) = canvas(2)
    _removed_peers(left, removals)
    right.step(steps["step"], steps["removed"], where="post", color=BLUE)
    label(right, "Removed peers so far", "step", "peers")
    for axes in (left, right):
        axes.xaxis.set_major_locator(MaxNLocator(integer=True))
        axes.yaxis.set_major_locator(MaxNLocator(integer=True, min_n_ticks=1))
        axes.set_xlim(0, max(steps["step"].max(), removals["step"].max()) + 1)
    right.set_ylim(bottom=0)
    byzantine = removals[removals["byzantine"]]["peer"].nunique()
    honest = removals[~removals["byzantine"]]["peer"].nunique()
    return Picture(
        "removals",
        "Ban timeline",
        f"Run {run}. Banned peers are slashed; ejected (unseated) ones only leave the active set.",
        f"Removals over steps {removals['step'].min()} to {removals['step'].max()}: "
        f"{byzantine} Byzantine and {honest} honest peers.",
        figure,
        removals.drop(columns=["run", "protocol", "seed"]),
    )


def _removed_peers(axes: Axes, removals: pd.DataFrame) -> None:
    for (is_byzantine, kind), (name, marker, colour) in REMOVAL_LOOKS.items():
        rows = removals[(removals["byzantine"] == is_byzantine) & (removals["kind"] == kind)]
        if len(rows):
            axes.scatter(rows["step"], rows["peer"], label=name, marker=marker, color=colour, s=48)
    label(axes, "Who was removed when", "step", "peer")
    axes.figure.legend(loc="outside lower left", ncols=4, fontsize=9, frameon=True)


def cost_data(tables: RunTables) -> pd.DataFrame:
    """Return a row per run: bytes by class, work by kind and the parts of its time, per honest peer and step."""
    rows = []
    for run in tables.runs:
        figures, peers = tables.figures(run), tables.of(run, "peers")
        row: dict[str, Any] = {"run": run, "step_s": figures["step_s"] or 0.0}
        honest, steps = peers[~peers["byzantine"]], max(1, figures["steps"])
        row |= {f"{name}_bytes": honest[f"sent_{name}_bytes"].mean() / steps for name in CLASSES}
        row |= {f"{work}_work_s": honest[f"{work}_s"].mean() / steps for work in WORK}
        rows.append(row | {part: max(0.0, figures[part] or 0.0) for part in TIME})
    return pd.DataFrame(rows)


def overhead_picture(tables: RunTables) -> Picture:
    """Return the overhead by component: bytes, work and time of a step, for every run."""
    data = cost_data(tables)
    figure, (first, second, third) = canvas(3, height=1.9 + 0.42 * len(data), width=11.0)
    shown = data.assign(run=[run_label(tables, run) for run in data["run"]])
    stack(first, shown, "run", {f"{name}_bytes": name for name in CLASSES}, 1e-3)
    stack(second, shown, "run", {f"{work}_work_s": work for work in WORK}, 1e3)
    stack(third, shown, "run", TIME)
    label(first, "Bytes sent", "kB per honest peer and step", "")
    label(second, "Work", "ms per honest peer and step", "")
    label(third, "Time of a step", "s", "")
    for axes, columns in ((first, 2), (second, 3), (third, 2)):
        below = axes.transAxes + ScaledTranslation(0.0, -0.45, figure.dpi_scale_trans)  # inches, under the label
        legend(
            axes, columns, loc="upper center", bbox_to_anchor=(0.5, 0.0), bbox_transform=below, columnspacing=1.0
        )
    for axes in (second, third):
        axes.set_yticklabels([])
    said = "; ".join(
        f"{row.run} sends {format_bytes(sum(getattr(row, f'{name}_bytes') for name in CLASSES))} and takes "
        f"{row.step_s:.3g} s"
        for row in each(shown)
    )
    return Picture(
        "overhead",
        "Overhead by component",
        "What a step costs an honest peer: traffic by class, simulated work by kind, and where the time goes. "
        "PVSS runs in the background, so its time is not part of the step.",
        f"Stacked bars, per honest peer and step: {said}.",
        figure,
        data,
    )


def bytes_picture(tables: RunTables) -> Picture:
    """Return the bytes by class that every peer sent and received per step."""
    run = tables.main
    peers, done = tables.of(run, "peers"), max(1, tables.figures(run)["steps"])
    shown, which = _shown(peers)
    figure, panels = canvas(2, height=_peer_height(peers))
    for axes, way in zip(panels, ("sent", "received")):
        stack(axes, shown, "peer", {f"{way}_{name}_bytes": name for name in CLASSES}, 1e-3 / done)
        label(axes, f"Bytes {way}", "kB per step", "peer")
        _thin_peers(axes, len(shown))
    figure.legend(*panels[0].get_legend_handles_labels(), loc="outside lower center", ncols=4, frameon=False)
    columns = [f"{way}_{name}_bytes" for way in ("sent", "received") for name in CLASSES]
    total = peers[columns[:4]].sum(axis=1) / done
    return Picture(
        "bytes",
        "Bytes by class and peer",
        f"Run {run}, mean over its {done} steps; copies of gossip that a peer relays count as sent. B marks "
        f"Byzantine peers.{which}",
        f"Stacked bars: peers send {format_bytes(total.min())} to {format_bytes(total.max())} a step.",
        figure,
        peers[["peer", *columns]],
    )


def work_picture(tables: RunTables) -> Picture:
    """Return what every peer worked on."""
    run = tables.main
    peers, simulated_s = tables.of(run, "peers"), tables.figures(run)["simulated_s"]
    works = {f"{work}_s": work for work in WORK if peers[f"{work}_s"].sum() > 0}
    shown, which = _shown(peers)
    figure, [axes] = canvas(1, height=_peer_height(peers))
    stack(axes, shown, "peer", works)
    label(axes, "", "s in the whole run", "peer")
    _thin_peers(axes, len(shown))
    legend(axes, loc="center left", bbox_to_anchor=(1.0, 0.5))
    share = 100.0 * peers.loc[~peers["byzantine"], list(works)].sum(axis=1).mean() / max(simulated_s, 1e-9)
    return Picture(
        "work",
        "Peers' work",
        f"Run {run}, {simulated_s:.0f} simulated seconds. Device profiles set how long work takes. B marks "
        f"Byzantine peers.{which}",
        f"Stacked bars: an honest peer works for {share:.1f} % of the run on average.",
        figure,
        peers[["peer", "byzantine", *works]],
    )


def gas_picture(tables: RunTables) -> Picture | None:
    """Return the gas by contract call; None where no gas was used."""
    run = tables.main
    calls = tables.of(run, "calls").sort_values("gas", ascending=False)
    calls = calls[calls["gas"] > 0]
    if calls.empty:
        return None
    shown = calls.head(MOST_CALLS)
    figure, [axes] = canvas(1, height=1.2 + 0.26 * len(shown))
    names = shown["contract"] + "." + shown["function"]
    bars = axes.barh(names, shown["gas"] / 1e6, color=PALETTE[0], height=0.7)
    axes.bar_label(bars, [count_of(count, "call") for count in shown["calls"]], padding=4, fontsize=9)
    axes.invert_yaxis()
    axes.grid(axis="y", visible=False)
    axes.margins(x=0.12)
    label(axes, "", "million gas, all steps", "")
    top, share = names.iloc[0], shown["gas"].iloc[0] / calls["gas"].sum()
    return Picture(
        "gas",
        "Gas by contract function",
        f"Run {run}; the {len(shown)} functions that used most of {calls['gas'].sum():,} gas.",
        f"Bars: {top} used most, {share:.0%} of all gas.",
        figure,
        calls[["where", "contract", "function", "calls", "failed", "gas", "fee_wei"]],
    )


def latency_picture(tables: RunTables) -> Picture:
    """Return the distributions of link latencies and of the times between steps."""
    links = tables.of(tables.main, "topology")
    figure, (*left, right) = canvas(2 if len(links) else 1)
    for axes in left:
        _ecdf(axes, 1e3 * links["latency_s"].to_numpy(dtype=float), tables, tables.main)
        label(axes, "Overlay links", "one-way latency without jitter, ms", "share of links, %")
    frames = []
    for run in tables.runs:
        steps = tables.of(run, "steps")
        duration_s = steps["finished_s"].diff().dropna()
        _ecdf(right, duration_s.to_numpy(), tables, run)
        frames.append(pd.DataFrame({"of": f"step of {run}", "seconds": duration_s}))
    label(right, "Steps", "time between the ends of successive steps, s", "share of steps, %")
    right.set_xlim(0.0, 1.05 * right.get_xlim()[1])  # equal steps would spread their rounding errors over it
    legend(right)
    frames.append(pd.DataFrame({"of": "link", "seconds": links["latency_s"].astype("float64")}))
    data = pd.concat(frames)
    named = data.replace({"of": {f"step of {run}": f"step of {run_label(tables, run)}" for run in tables.runs}})
    medians = "; ".join(f"{name} {group.median():.3g} s" for name, group in named.groupby("of")["seconds"])
    return Picture(
        "latency",
        "Latency distributions",
        "Cumulative distributions of link latency and step duration.",
        f"Cumulative curves. Medians: {medians}.",
        figure,
        data,
    )


def _ecdf(axes: Axes, values: np.ndarray, tables: RunTables, run: str) -> None:
    ordered = np.sort(values)
    if len(ordered):
        look: dict[str, Any] = run_look(tables, run) | {"marker": None, "label": run_label(tables, run)}
        shares = 100.0 * np.arange(1, len(ordered) + 1) / len(ordered)
        axes.step(np.append(ordered[:1], ordered), np.append(0.0, shares), where="post", **look)


def _shown(peers: pd.DataFrame) -> tuple[pd.DataFrame, str]:
    """Return the peers that get a bar, and a sentence for the caption if these are not all."""
    if len(peers) <= MOST_PEERS:
        return peers, ""
    every = -(-len(peers) // MOST_PEERS)
    return peers[::every], f" One peer in {every} is drawn."


def _peer_height(peers: pd.DataFrame) -> float:
    return 1.6 + min(0.2 * len(peers), 7.0)


def _thin_peers(axes: Axes, count: int) -> None:
    """Label every k-th peer, so that labels do not touch."""
    axes.set_yticks(range(0, count, 1 + count // 32))


def run_pictures(tables: RunTables) -> list[Picture]:
    """Return all figures of a run's report."""
    made = (
        learning_picture(tables),
        partition_picture(tables),
        breakdown_picture(tables),
        weights_picture(tables),
        leakage_picture(tables),
        overhead_picture(tables),
        removals_picture(tables),
        topology_picture(tables),
        links_picture(tables),
        bytes_picture(tables),
        gas_picture(tables),
        work_picture(tables),
        latency_picture(tables),
    )
    return [picture for picture in made if picture is not None]
