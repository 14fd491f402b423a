"""One figure of a report, and how all of them look: readable in colour, in grey and by colour-blind eyes.

Nothing is told by colour alone: stacked bars carry hatches, lines carry dashes and markers.
"""

import base64
import io
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

import matplotlib as mpl
import numpy as np
import pandas as pd
import seaborn as sns
from matplotlib.axes import Axes
from matplotlib.axis import Axis
from matplotlib.figure import Figure
from matplotlib.layout_engine import ConstrainedLayoutEngine
from matplotlib.ticker import LogFormatter

from simdfl.results.replay.words import RAISED
from simdfl.results.report.fitting import fit
from simdfl.results.storage.spreadsheets import csv_bytes
from simdfl.support.folders import write_whole

MOST_SVG_BYTES = 400_000
"""Above that a figure is embedded as PNG, so that the page stays small."""
PNG_DPI, PAGE_DPI = 150, 105
PHONE_INCHES = 3.7
PALETTE = (
    "#0b4f8a",
    "#e08214",
    "#35978f",
    "#b2abd2",
    "#8c2d04",
    "#a6bddb",
    "#542788",
    "#f2d06b",
    "#4d4d4d",
    "#de77ae",
)
"""Dark and light in turn, so that neighbours differ in grey as well."""
HATCHES = ("", "////", "....", "\\\\\\\\", "xxxx", "----", "oo", "++", "", "||||")
COMPONENTS = (
    "gradient",
    "control",
    "beacon",
    "chain",
    "validation",
    "court",
    "hash",
    "aggregation",
    "projection",
    "verification",
    "computing",
    "sending",
)
"""What costs are made of; each looks the same in every figure."""
BLUE, RED, MUTED = PALETTE[0], PALETTE[4], "#55555f"
"""For honest peers; for Byzantine peers and aborts; for remarks and reference lines."""
WAITING = {"color": "#e4e4e8", "edgecolor": "#9a9aa2", "linewidth": 0.5}
DASHES = ("-", "--", "-.", ":", (0, (5, 1, 1, 1, 1, 1)), (0, (1, 3)))
MARKERS = ("o", "s", "^", "D", "v", "P", "X", "*")
DIVERGED_LOSS = 20.0
"""A loss has diverged if it peaks at more than this times the lowest peak among the runs."""
WIDE_LOSS = 100.0
"""Healthy curves that span more than this factor keep a logarithmic axis."""
TIME_AXIS = "simulated time, s"
ATTACK_MARK = "attack starts"
SETTINGS: dict[Any, Any] = {
    "svg.fonttype": "path",
    "svg.hashsalt": "simdfl",
    "figure.dpi": 100,
    "text.hinting": "no_hinting",  # the layout is found once, for SVG, and hinted text is wider
    "font.size": 10,
    "axes.titlesize": 11,
    "axes.titlelocation": "left",
    "axes.spines.top": False,
    "axes.spines.right": False,
    "legend.frameon": False,
    "hatch.linewidth": 0.6,
    "savefig.facecolor": "white",
    "text.usetex": False,  # names may be a stranger's, and LaTeX reads any file that they ask for
    "text.parse_math": False,
}


@dataclass(frozen=True)
class Picture:
    """A figure.

    Parameters
    ----------
    name : str
        File name without ending.
    title : str
        Heading on the page.
    caption : str
        What is shown, and how to read it.
    alt : str
        What a reader who cannot see it should know: the message in numbers.
    data : DataFrame
        The numbers drawn.
    narrow : Picture, optional
        The same, drawn for a phone.
    """

    name: str
    title: str
    caption: str
    alt: str
    figure: Figure
    data: pd.DataFrame
    narrow: Picture | None = None

    @property
    def width_px(self) -> int:
        """The width on a page that has room for it, at which all figures have text of one size."""
        return round(PAGE_DPI * self.figure.get_figwidth())

    @cached_property
    def svg(self) -> bytes:
        """The drawing as SVG, which carries no date: equal data give equal bytes."""
        return self._render("svg", {"Date": None})

    @cached_property
    def png(self) -> bytes:
        """The drawing as PNG."""
        return self._render("png", {})

    def _render(self, kind: str, metadata: dict[str, None]) -> bytes:
        if isinstance(self.figure.get_layout_engine(), ConstrainedLayoutEngine):
            fit(self.figure)
        self.figure.set_layout_engine("none")  # the places are found; finding them again takes as long as drawing
        buffer = io.BytesIO()
        self.figure.savefig(buffer, format=kind, dpi=PNG_DPI, metadata=metadata)
        return buffer.getvalue()

    def data_uri(self) -> str:
        """Return the drawing as a data URI: SVG, or PNG if that would be large."""
        kind, raw = ("svg+xml", self.svg) if len(self.svg) <= MOST_SVG_BYTES else ("png", self.png)
        return f"data:image/{kind};base64,{base64.b64encode(raw).decode()}"

    def save(self, folder: Path) -> None:
        """Write SVG, PNG and CSV."""
        write_whole(folder / f"{self.name}.svg", self.svg)
        write_whole(folder / f"{self.name}.png", self.png)
        write_whole(folder / f"{self.name}.csv", csv_bytes(self.data))


@contextmanager
def report_style() -> Iterator[None]:
    """Use the look of reports inside a ``with`` block, whatever the user's settings are."""
    with mpl.rc_context(), sns.axes_style("whitegrid", {"grid.color": "#dddddd"}):
        for key, value in SETTINGS.items():
            mpl.rcParams[key] = value
        yield


@contextmanager
def paper_style() -> Iterator[None]:
    """Use the look of reports at the size of a paper's footnotes, with fonts that publishers accept."""
    with report_style(), mpl.rc_context({"font.size": 8, "axes.titlesize": 8, "pdf.fonttype": 42}):
        yield


def canvas(
    columns: int = 1, height: float = 3.4, width: float = 9.0, is_narrow: bool = False
) -> tuple[Figure, list[Axes]]:
    """Return a figure of `columns` panels side by side, or for a phone one below the other; sizes in inches."""
    size = (PHONE_INCHES, columns * height) if is_narrow else (width, height)
    grid = (columns, 1) if is_narrow else (1, columns)
    figure = Figure(figsize=size, layout="constrained")
    return figure, list(figure.subplots(*grid, squeeze=False).flat)


def line_look(index: int) -> dict[str, Any]:
    """Return colour, dashes and marker of the line number `index`."""
    return {
        "color": PALETTE[index % len(PALETTE)],
        "linestyle": DASHES[index % len(DASHES)],
        "marker": MARKERS[index % len(MARKERS)],
        "markersize": 4,
        "linewidth": 1.6,
    }


def stack(axes: Axes, data: pd.DataFrame, where: str, columns: dict[str, str], factor: float = 1.0) -> None:
    """Draw horizontal bars, one per row of `data`, stacked from `columns` (column: name).

    Parts below zero extend to the left of zero. A bar then ends beyond its total, which a diamond marks.
    """
    right, left, places = np.zeros(len(data)), np.zeros(len(data)), [str(place) for place in data[where]]
    if "byzantine" in data:
        places = [
            f"{place} B" if is_byzantine else place for place, is_byzantine in zip(places, data["byzantine"])
        ]
    for column, name in columns.items():
        values = np.nan_to_num(factor * data[column].to_numpy(dtype=float))
        starts = np.where(values < 0.0, left, right)
        for bar in axes.barh(places, values, left=starts, label=name, height=0.7, **_bar_look(name)):
            bar.sticky_edges.x[:] = [0.0]
        right, left = right + values.clip(min=0.0), left + values.clip(max=0.0)
    if (left < -1e-6 * right).any():
        axes.plot(right + left, places, "D", color="black", markeredgecolor="white", label="total")
    axes.invert_yaxis()
    axes.grid(axis="y", visible=False)


def _bar_look(component: str) -> dict[str, Any]:
    """Return colour and hatch of a stacked component; waiting is pale and plain."""
    if component == "waiting":
        return WAITING
    index = COMPONENTS.index(component) if component in COMPONENTS else 0
    return {
        "color": PALETTE[index % len(PALETTE)],
        "hatch": HATCHES[index % len(HATCHES)],
        "edgecolor": "white",
        "linewidth": 0.5,
    }


def step_start_s(ends_s: pd.Series, step: float) -> float:
    """Return when a step began, from the ends of all steps by their number.

    The first follows the set-up, whose end is in no table, so it is taken to last as long as the median step.

    >>> ends_s = pd.Series([72.0, 76.0, 80.0])
    >>> step_start_s(ends_s, 0), step_start_s(ends_s, 2)
    (68.0, 76.0)
    """
    if len(before := ends_s[ends_s.index < step]):
        return float(before.max())
    durations_s = ends_s.diff().dropna()
    return max(0.0, float(ends_s.iloc[0] - durations_s.median())) if len(durations_s) else 0.0


def cap_loss(axes: Axes, curves: Sequence[pd.Series]) -> None:
    """End the axis above the healthy curves of a loss, and say so, where diverged ones would flatten them."""
    finite = [curve[np.isfinite(curve)] for curve in curves]
    peaks = [float(curve.max()) for curve in finite if len(curve)]
    healthy = [peak for peak in peaks if peak <= DIVERGED_LOSS * min(peaks)]
    if healthy and len(healthy) < len(peaks) and max(healthy) > 0.0:
        least = min(float(curve.min()) for curve in finite if len(curve))
        if axes.get_yscale() == "log" and 0.0 < WIDE_LOSS * least < max(healthy):
            axes.set_ylim(least / 2.0, 5.0 * max(healthy))
        else:
            axes.set_yscale("linear")
            axes.set_ylim(0.0, 1.3 * max(healthy))
        drawn = [np.asarray(line.get_ydata(), float) for line in axes.lines]
        peak = max((values[np.isfinite(values)].max(initial=0.0) for values in drawn), default=0.0)
        if peak <= max(healthy):  # the diverged curves are in other panels
            return
        for line in axes.lines:  # else it would rise upright from its last healthy point, as if diverged there
            line.set_ydata(np.minimum(np.asarray(line.get_ydata(), float), 1.05 * axes.get_ylim()[1]))
        said = f"axis cut; the peak is {peak:.3g}"
        box = {"facecolor": "white", "edgecolor": "none", "pad": 1.0}
        axes.text(0.99, 0.98, said, ha="right", va="top", fontsize="small", bbox=box, transform=axes.transAxes)


def falls_within(attack_step: float, evaluated: pd.Series) -> bool:
    """Return whether an attack starts between two evaluated steps.

    Curves are then drawn as stairs: a slope would show the attack's harm before its start.
    """
    return bool(evaluated.min() < attack_step <= evaluated.max())


def mark_attack(axes: Axes, starts: Mapping[str, float]) -> None:
    """Mark where attacks start, given by the colour of their line, NaN for none; a common start is grey."""
    known = {colour: start for colour, start in starts.items() if not np.isnan(start)}
    if len(set(known.values())) == 1:
        known = {MUTED: next(iter(known.values()))}
    for index, (colour, start) in enumerate(known.items()):
        name = "" if index else ATTACK_MARK
        axes.vlines(start, 0.0, 1.0, colour, ":", label=name, linewidth=1.4, transform=axes.get_xaxis_transform())


def label(axes: Axes, title: str, x: str, y: str) -> None:
    """Set title and axis labels."""
    axes.set_title(title)
    axes.set_xlabel(x)
    axes.set_ylabel(y)


class PlainPowers(LogFormatter):
    """Numbers of a logarithmic axis as plain text, as formulas are not read here."""

    def __call__(self, x: float, pos: int | None = None) -> str:
        """Return ``10²⁴`` for a power of ten, ``3·10⁻⁵`` for another small or large number."""
        if not super().__call__(x, pos) or 1e-3 < x < 1e4:
            return super().__call__(x, pos) and f"{x:g}"
        digits, power = f"{x:.0e}".split("e")
        return ("" if digits == "1" else f"{digits}·") + f"10{str(int(power)).translate(RAISED)}"


def number_powers(axis: Axis) -> None:
    """Write plain numbers along a logarithmic axis."""
    axis.set_major_formatter(PlainPowers())
    axis.set_minor_formatter(PlainPowers(labelOnlyBase=False))


def legend(axes: Axes, columns: int = 1, **place: Any) -> None:
    """Draw the legend, if there is anything to name."""
    if axes.get_legend_handles_labels()[0]:
        axes.legend(ncols=columns, fontsize=9, handlelength=2.6, **place)
