"""The plot of a plan."""

import io

import numpy as np
import pandas as pd
from matplotlib.axes import Axes
from matplotlib.figure import Figure

from simdfl.results.report.drawing import BLUE, MUTED, PALETTE, PNG_DPI, WAITING, report_style
from simdfl.support.formatting import fine_percent

WIDTH_INCHES, ROW_INCHES, FRAME_INCHES = 7.5, 0.42, 1.1


def draw_designs(designs: pd.DataFrame, axes: Axes | None = None) -> Axes:
    """Draw a bar for each row of a plan's table: its calm hours, within those under the slowest attack."""
    with report_style():
        if axes is None:
            from matplotlib import pyplot

            axes = pyplot.figure(figsize=_size(designs), layout="constrained").subplots()
        kinds = {
            "calm": (~designs["is_recommended"] & ~designs["is_trusted"], BLUE),
            "recommended": (designs["is_recommended"], PALETTE[1]),
            "trusted": (designs["is_trusted"], MUTED),
        }
        places = np.arange(len(designs))
        ends = np.isfinite(designs["stalled_hours"])
        axes.barh(places[ends], designs["stalled_hours"][ends], 0.7, label="stalled", **WAITING)  # type: ignore[arg-type]
        for label, (rows, colour) in kinds.items():
            if rows.any():
                hatch = "////" if label == "recommended" else ""
                axes.barh(places[rows], designs["hours"][rows], 0.7, color=colour, hatch=hatch, label=label)
        for place, hours in zip(places[~ends], designs["hours"][~ends]):
            axes.text(hours, place, " attackers can stop it", va="center")
        risks = (f"{fine_percent(escape)} escape" for escape in designs["escape_probability"])
        axes.set_yticks(places, [f"{name}\n{risk}" for name, risk in zip(designs["design"], risks)], fontsize=8)
        axes.invert_yaxis()
        axes.grid(axis="y", visible=False)
        axes.set_xlabel("time of the whole job, hours")
        axes.legend(loc="lower left", bbox_to_anchor=(0, 1), ncols=len(kinds) + 1, fontsize=9)
    return axes


def designs_figure(designs: pd.DataFrame) -> Figure:
    """Return that plot as a figure that pyplot does not know of."""
    with report_style():
        figure = Figure(figsize=_size(designs), layout="constrained")
        draw_designs(designs, figure.subplots())
    return figure


def designs_png(designs: pd.DataFrame) -> bytes:
    """Return it as a PNG."""
    buffer = io.BytesIO()
    with report_style():
        designs_figure(designs).savefig(buffer, format="png", dpi=PNG_DPI)
    return buffer.getvalue()


def _size(designs: pd.DataFrame) -> tuple[float, float]:
    return WIDTH_INCHES, FRAME_INCHES + ROW_INCHES * len(designs)
