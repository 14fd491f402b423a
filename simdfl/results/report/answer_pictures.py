"""The pictures beside the four answers of a run's report. Each is low, so that two fit on a laptop's screen."""

import math
from collections.abc import Callable
from dataclasses import replace

import pandas as pd
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.ticker import MaxNLocator

from simdfl.results.metrics.overhead import step_costs
from simdfl.results.report.drawing import BLUE, MUTED, RED, Picture, canvas, cap_loss, label, mark_attack
from simdfl.results.report.step_curves import CALM_COLOURS, attack_step, draw_steps, run_look, shade_undone
from simdfl.results.storage.tables import RunTables
from simdfl.results.text.answers import twin_costs
from simdfl.results.text.cleanness import clean_sentence, is_attacked
from simdfl.results.text.headline import quality
from simdfl.results.text.twin_words import WORD, run_label
from simdfl.support.formatting import format_duration
from simdfl.units import ETHER, format_bytes

HEIGHT, WIDTH = 2.4, 8.0
"""Inches."""
STEPS_BEFORE, STEPS_AFTER = 5, 15
"""The close-up's reach around the attack's first step."""
MOST_RUNS = 8
"""Of more runs, the costs of the first are drawn."""
MOST_BARS = 200
"""More peers get a point each, as bars would be thinner than a pixel."""
COSTS: tuple[tuple[str, str, Callable[[float], str]], ...] = (
    ("step_s", "Time of a step", format_duration),
    ("sent_bytes", "Bytes per peer and step", format_bytes),
)
KEPT = "invalid_gradients_kept"


def answer_pictures(tables: RunTables) -> list[Picture]:
    """Return those of the four pictures for which the run has numbers, each also drawn for a phone."""
    pictures = []
    for draw in (clean_picture, quality_picture, costs_picture, earnings_picture):
        wide = draw(tables)
        if wide is not None:
            pictures.append(replace(wide, narrow=draw(tables, is_narrow=True)))
    return pictures


def close_up(tables: RunTables) -> tuple[int, int] | None:
    """Return the first and the last step around the attack; None without one, or if that is most of the run."""
    steps = tables.rows(tables.main, "steps")
    harmed = [row["step"] for row in steps if row.get(KEPT)]
    start = harmed[0] if harmed else attack_step(tables, tables.main)
    if not is_attacked(tables) or start >= len(steps):
        return None
    first = max(0, int(start) - STEPS_BEFORE)
    last = min(len(steps) - 1, int(start) + STEPS_AFTER)
    return (first, last) if 2 * (last - first) < len(steps) else None


def _zoom(axes: Axes, span: tuple[int, int]) -> None:
    axes.set_xlim(*span)
    axes.set_title("Close-up of the attack")


def _name_lines(figure: Figure, axes: Axes, tables: RunTables, is_narrow: bool) -> None:
    """Put the legend of one panel below all."""
    handles, names = axes.get_legend_handles_labels()
    names = [run_label(tables, name) for name in names]
    if handles:
        columns = 2 if is_narrow else 6
        figure.legend(handles, names, loc="outside lower center", ncols=columns, fontsize=9, columnspacing=1.2)


def clean_picture(tables: RunTables, is_narrow: bool = False) -> Picture | None:
    """Return the invalid gradients in the model after each step; None if they were not counted."""
    steps = tables.of(tables.main, "steps").dropna(subset=[KEPT])
    if steps.empty:
        return None
    span = close_up(tables)
    figure, panels = canvas(2 if span else 1, HEIGHT, WIDTH, is_narrow)
    for axes in panels:
        _draw_invalid(axes, tables, steps)
    if span:
        _zoom(panels[1], span)
    _name_lines(figure, panels[0], tables, is_narrow)
    return Picture(
        "clean",
        "Invalid gradients in the model",
        "The count after each step, and after any rollback at its end.",
        f"Line chart that peaks at {steps[KEPT].max():,.0f} invalid gradients. {clean_sentence(tables)}",
        figure,
        steps[["step", KEPT, "rolled_back_to", "removed"]],
    )


def _draw_invalid(axes: Axes, tables: RunTables, steps: pd.DataFrame) -> None:
    counts = steps[KEPT].to_numpy(dtype=float)
    axes.step(steps["step"], counts, where="post", color=RED if counts.any() else BLUE, linewidth=1.6)
    axes.fill_between(steps["step"], counts, step="post", color=RED, alpha=0.35, linewidth=0)
    shade_undone(axes, tables, over_time=False)
    if is_attacked(tables):
        mark_attack(axes, {MUTED: attack_step(tables, tables.main)})
    top = 1.25 * max(1.0, counts.max())
    removals = tables.of(tables.main, "removals")
    banned_in = removals.loc[removals["kind"] == "banned", "step"].unique()
    if len(banned_in):
        axes.scatter(banned_in, [0.93 * top] * len(banned_in), marker="X", color="black", label="step with bans")
    axes.set_ylim(-0.05 * top, top)
    axes.xaxis.set_major_locator(MaxNLocator("auto", integer=True, steps=[1, 2, 5, 10]))
    axes.yaxis.set_major_locator(MaxNLocator(5, integer=True))
    label(axes, "Invalid gradients in the model", "step", "gradients")


def quality_picture(tables: RunTables, is_narrow: bool = False) -> Picture | None:
    """Return every run's score over the steps, with a close-up of an attack and its success, or else the loss."""
    steps = tables.frames["steps"].dropna(subset=["accuracy"])
    if steps.empty:
        return None
    span = close_up(tables)
    columns = ["accuracy", "attack_success"] if steps["attack_success"].notna().any() else ["accuracy"]
    if span:
        columns.append(columns[-1])
    elif len(columns) == 1:
        columns.append("loss")
    figure, panels = canvas(len(columns), HEIGHT, WIDTH, is_narrow)
    for axes, column in zip(panels, columns):
        draw_steps(axes, tables, column)
        if column == "attack_success":
            axes.set_ylabel("success, %")  # the usual label is higher than the panel
    if span:
        _zoom(panels[-1], span)
    elif columns[-1] == "loss":
        cap_loss(panels[-1], [losses for _, losses in steps.groupby("run")["loss"]])
    _name_lines(figure, panels[0], tables, is_narrow)
    return Picture(
        "quality",
        "Quality of the model",
        "Every run at the steps where it was evaluated; main is the run that this report is about.",
        f"Line charts over the steps. {quality(tables)}",
        figure,
        steps[["run", "step", *dict.fromkeys(columns)]],
    )


def _costs_by_run(tables: RunTables) -> pd.DataFrame:
    """Return a row for each run, and one for a twin that is no baseline."""
    rows = []
    for run in tables.runs[:MOST_RUNS]:
        step_s, _, sent = step_costs(tables.figures(run))
        rows.append((run_label(tables, run), step_s, sent, run_look(tables, run)["color"]))
    twin_s, twin_sent = twin_costs(tables)
    if tables.overhead.get("twin") not in tables.runs[:MOST_RUNS] and (twin_s or twin_sent):
        rows.append((WORD, twin_s, twin_sent, CALM_COLOURS[1]))
    return pd.DataFrame(rows, columns=["run", "step_s", "sent_bytes", "colour"])


def costs_picture(tables: RunTables, is_narrow: bool = False) -> Picture:
    """Return the time of a step and an honest peer's bytes in it, for every run."""
    costs = _costs_by_run(tables)
    figure, panels = canvas(2, 0.6 + 0.3 * len(costs), WIDTH, is_narrow)
    room = 1.6 if is_narrow else 1.3  # for the number beside the longest bar
    said = []
    for axes, (column, title, text) in zip(panels, COSTS):
        values = costs[column].astype("float64")
        texts = ["not measured" if math.isnan(value) else text(value) for value in values]
        bars = axes.barh(range(len(costs)), values.fillna(0.0), color=costs["colour"], height=0.7)
        axes.bar_label(bars, texts, padding=4)
        axes.set_yticks(range(len(costs)), costs["run"])
        axes.set(title=title, xticks=[], xlim=(0.0, room * (values.fillna(0.0).max() or 1.0)))
        axes.invert_yaxis()
        axes.grid(visible=False)
        said.append(f"{title} in {tables.main}: {texts[0]}.")
    hidden = len(tables.runs) - MOST_RUNS
    more = f" The tables have {hidden} more runs." if hidden > 0 else ""
    caption = f"Times are simulated; bytes are means over the honest peers, set-up included.{more}"
    return Picture("costs", "Costs", caption, " ".join(["Bars.", *said]), figure, costs.drop(columns="colour"))


def earnings_picture(tables: RunTables, is_narrow: bool = False) -> Picture | None:
    """Return every peer's profit or loss; None without attackers, or without accounts that have it."""
    accounts = tables.of(tables.main, "accounts").query("where == 'chain'")
    if not accounts["byzantine"].any() or accounts["net_wei"].isna().any():
        return None
    nets = accounts[["peer", "byzantine"]].assign(net_eth=[int(net) / ETHER for net in accounts["net_wei"]])
    figure, [axes] = canvas(1, HEIGHT, WIDTH, is_narrow)
    for is_byzantine, side in nets.groupby("byzantine"):
        name, colour = ("Byzantine", RED) if is_byzantine else ("honest", BLUE)
        if len(nets) <= MOST_BARS:
            hatch = "////" if is_byzantine else ""
            axes.bar(side["peer"], side["net_eth"], color=colour, hatch=hatch, linewidth=0, label=name)
        else:
            axes.plot(side["peer"], side["net_eth"], "x" if is_byzantine else ".", color=colour, label=name)
    axes.set_xlim(-0.6, nets["peer"].max() + 0.6)
    axes.axhline(0.0, color=MUTED, linewidth=0.8)
    axes.xaxis.set_major_locator(MaxNLocator(8 if is_narrow else 20, integer=True))
    axes.grid(axis="x", visible=False)
    label(axes, "Profit or loss of each peer", "peer", "ETH")
    if is_narrow:
        figure.legend(loc="outside lower center", ncols=2, fontsize=9)
    else:
        figure.legend(loc="outside right center", fontsize=9)
    return Picture(
        "earnings",
        "Profit or loss of each peer",
        "Rewards and shares of slashed stakes, less fees and the peer's own slashed stake.",
        f"Bars from {nets['net_eth'].min():.3g} to {nets['net_eth'].max():.3g} ETH.",
        figure,
        nets,
    )
