"""The report's section on the data, which ``templates/data.html.j2`` lays out: their table, and a few images."""

import base64
import io
from dataclasses import dataclass

import numpy as np
from PIL import Image

from simdfl.results.sheet import Sheet
from simdfl.results.storage.tables import RunTables
from simdfl.results.text.data_sheet import data_sheet, number


@dataclass(frozen=True)
class DataSection:
    """The table, the images as pairs of a data URI and a label, and what to know of these."""

    sheet: Sheet
    examples: list[tuple[str, str]]
    caption: str = ""


def data_section(tables: RunTables) -> DataSection | None:
    """Return the section; None if the run was stored without a description of its data."""
    sheet = data_sheet(tables)
    if sheet is None:
        return None
    if tables.examples is None or "labels" not in tables.data:
        return DataSection(sheet, [])
    black, white = map(number, tables.data["black_and_white"])
    caption = f"Training samples with their labels, before any augmentation. Black is {black}, and white {white}."
    return DataSection(sheet, list(zip(map(_data_uri, tables.examples), tables.data["labels"])), caption)


def _data_uri(pixels: np.ndarray) -> str:
    """Return an image (height, width, 1 or 3) uint8 as PNG."""
    file = io.BytesIO()
    Image.fromarray(pixels[..., 0] if pixels.shape[2] == 1 else pixels).save(file, "png")
    return f"data:image/png;base64,{base64.b64encode(file.getvalue()).decode()}"
