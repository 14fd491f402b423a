"""The figure of what a receiver reconstructs, between the originals and a control."""

import numpy as np
import pandas as pd
from matplotlib.axes import Axes

from simdfl.errors import UserError
from simdfl.results.metrics.columns import LEAKAGE
from simdfl.results.report.drawing import Picture, canvas
from simdfl.results.storage.leakage import leakage_text, what_was_seen
from simdfl.results.storage.tables import RunTables

HALF = 0.46
"""Half the side of an image, where neighbours are 1 apart."""


def require_images(tables: RunTables) -> None:
    """Raise a :class:`UserError` that says why the main run has no images, if so."""
    figures = tables.figures(tables.main)
    if "leakage" not in figures:
        raise UserError("plot: this run has kept no update to invert; set learning.privacy.leakage: {step: 0}")
    if figures["leakage_psnr_db"] is None:
        raise UserError("plot: no update of this run could be inverted; its notices say why")
    if tables.main not in tables.images:
        raise UserError("plot: a folder keeps private images only on request; set output.leakage_images: true")


def draw_leakage(axes: Axes, tables: RunTables) -> None:
    """Draw the main run's originals, reconstructions and controls, a row of each."""
    images, figures = tables.images[tables.main], tables.figures(tables.main)
    for row, column in np.ndindex(images.shape[:2]):
        extent = column - HALF, column + HALF, row + HALF, row - HALF
        axes.imshow(images[row, column], "gray", vmin=0, vmax=255, extent=extent, interpolation="nearest")
    found, control = figures["leakage_psnr_db"], figures["control_psnr_db"]
    axes.set_yticks(range(3), ["original", f"reconstruction\n{found:.1f} dB", f"control\n{control:.1f} dB"])
    axes.set(xticks=[], xlim=(-0.5, images.shape[1] - 0.5), ylim=(2.5, -0.5), frame_on=False)
    axes.set_aspect(images.shape[2] / images.shape[3])
    axes.set_title(what_was_seen(figures).capitalize(), fontsize="medium")
    if figures["samples_recovered"] is not None:
        axes.set_xlabel(f"Samples that division recovers in the whole run: {figures['samples_recovered']:,}")
    axes.tick_params(length=0)
    axes.grid(visible=False)


def leakage_picture(tables: RunTables) -> Picture | None:
    """Return the figure for a report; None unless the folder keeps the images."""
    if tables.main not in tables.images:
        return None
    figures, (figure, [axes]) = tables.figures(tables.main), canvas(1, height=3.6)
    draw_leakage(axes, tables)
    caption = (
        f"Run {tables.main}: the first samples of the batch, with the median PSNR over all of them. The control "
        "is the same attack on the gradient of other samples with the same labels."
    )
    data = pd.DataFrame([{name: figures[name] for name in LEAKAGE}])
    return Picture("leakage", "Leakage", caption, leakage_text(figures), figure, data)
