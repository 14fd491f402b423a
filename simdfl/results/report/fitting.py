"""Keeps every label of a figure on its page: long ones are wrapped, and the page grows until all have room."""

import textwrap
import warnings
from collections.abc import Sequence
from itertools import pairwise
from typing import Any

import numpy as np
from matplotlib.axes import Axes
from matplotlib.collections import QuadMesh
from matplotlib.figure import Figure
from matplotlib.text import Text
from matplotlib.ticker import FixedLocator

CHARACTER_EM = 0.6
"""The width of an average character, a little overestimated."""
FEWEST_CHARACTERS = 12
LEAST_PANEL_INCHES = 0.7
SLACK_INCHES = 0.02
GAP = 1.15
"""The room that a text needs among others, as a multiple of its size."""
MOST_ROUNDS = 12
SLANTED: dict[str, Any] = {"rotation": 30, "ha": "right", "rotation_mode": "anchor"}
MOST_INCHES = 200.0


def characters(text: Text, pixels: float) -> int:
    """Return how many characters in the font of a text fit into a length."""
    assert text.figure is not None
    em_pixels = float(text.get_fontsize()) * text.figure.dpi / 72
    return max(FEWEST_CHARACTERS, int(pixels / (CHARACTER_EM * em_pixels)))


def wrapped(text: str, width: int) -> str:
    """Return a text in lines of at most `width` characters; its own line breaks stay."""
    return "\n".join(textwrap.fill(line, width) for line in text.splitlines())


def fit(figure: Figure, widths: Sequence[float] = (), may_grow: bool = True) -> bool:
    """Lay a figure out, and return whether all its labels lie on the page.

    Parameters
    ----------
    figure : Figure
        With a constrained layout.
    widths : sequence of float
        Inches at which the width stops as it grows, such as that of both columns of a paper.
    """
    for _ in range(MOST_ROUNDS):
        _lay_out(figure)
        if _slant_names(figure) | (_overflow(figure).any() and _wrap_headings(figure)):
            _lay_out(figure)
        lacking = np.maximum(_overflow(figure), _crowding(figure))
        if not may_grow or not lacking.any():
            break
        width, height = figure.get_size_inches() + np.where(lacking > 0, lacking + 0.1, 0.0)
        if lacking[0]:
            width = min((usual for usual in widths if usual >= width), default=width)
        figure.set_size_inches(min(width, MOST_INCHES), min(height, MOST_INCHES))
    return not _overflow(figure).any()


def _lay_out(figure: Figure) -> None:
    engine = figure.get_layout_engine()
    assert engine is not None
    with warnings.catch_warnings():  # the panels then keep their places, and the overflow shows what they lack
        warnings.filterwarnings("ignore", "constrained_layout not applied")
        engine.execute(figure)


def _overflow(figure: Figure) -> np.ndarray:
    """Return the inches (2,) by which the drawing is wider and higher than its page."""
    low, high = figure.get_tightbbox().get_points()
    beyond = np.maximum(-low, 0.0) + np.maximum(high - figure.get_size_inches(), 0.0)
    return np.where(beyond > SLACK_INCHES, beyond, 0.0)


def _wrap_headings(figure: Figure) -> bool:
    """Wrap the labels of axes that are longer than these, which a layout ignores; return whether any was."""
    has_changed = False
    for axes in figure.axes:
        for label, pixels in ((axes.xaxis.label, axes.bbox.width), (axes.yaxis.label, axes.bbox.height)):
            text = wrapped(label.get_text(), max(2 * FEWEST_CHARACTERS, characters(label, pixels)))
            has_changed |= text != label.get_text()
            label.set_text(text)
    return has_changed


def _slant_names(figure: Figure) -> bool:
    """Slant the names along an axis if they touch; return whether any did."""
    has_changed = False
    for axes in figure.axes:
        if not isinstance(axes.xaxis.get_major_locator(), FixedLocator):
            continue
        names = [name for name in axes.get_xticklabels() if not name.get_rotation()]
        boxes = [name.get_window_extent().padded(SLACK_INCHES * figure.dpi) for name in names]
        if any(left.overlaps(right) for left, right in pairwise(boxes)):
            has_changed = True
            for name in names:
                name.set(**SLANTED)
    return has_changed


def _crowding(figure: Figure) -> np.ndarray:
    """Return the inches (2,) that the panels lack in width and height, to be legible."""
    lacking = np.zeros(2)
    for axes in figure.axes:
        place = axes.get_subplotspec()
        if place is None or axes.get_label() == "<colorbar>":
            continue
        rows, columns = place.get_gridspec().get_geometry()
        width, height = axes.bbox.width / figure.dpi, axes.bbox.height / figure.dpi
        least_width = max(LEAST_PANEL_INCHES, _cells_inches(axes))
        least_height = max(LEAST_PANEL_INCHES, _rows_inches(axes))
        lacking = np.maximum(lacking, [columns * (least_width - width), rows * (least_height - height)])
    return np.where(lacking > SLACK_INCHES, lacking, 0.0)


def _is_heat_map(axes: Axes) -> bool:
    return any(isinstance(drawn, QuadMesh) for drawn in axes.collections)


def _cells_inches(axes: Axes) -> float:
    """Return the width at which the numbers of a heat map stay within their cells."""
    if not _is_heat_map(axes):
        return 0.0
    widest = max((text.get_window_extent().width for text in axes.texts), default=0.0)
    return GAP * abs(np.ptp(axes.get_xlim())) * widest / axes.figure.dpi


def _rows_inches(axes: Axes) -> float:
    """Return the height at which the names of a heat map's rows do not overlap."""
    names = axes.get_yticklabels() if _is_heat_map(axes) else []
    heights = [name.get_window_extent().height / axes.figure.dpi for name in names]
    pitch = max((sum(pair) / 2 for pair in pairwise(heights)), default=0.0)
    return GAP * pitch * len(names)
