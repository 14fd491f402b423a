"""What a run shows of its data: the figures of a small table, and a few images."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import numpy as np

from simdfl.data.dataset import Dataset
from simdfl.simulation.assembly.recipe import recipe_figures
from simdfl.simulation.recording.result import DataOverview
from simdfl.simulation.world import World

MOST_NAMES = 12
MOST_FEATURES = 40
NAME_LENGTH = 40
EXAMPLES = 10
LEAST_SIDE, LONGEST_SIDE = 5, 64
"""In pixels. A sample with a shorter side is no image, and a larger image is thinned out."""


def overview_of(world: World, is_private: bool, steps: Sequence[dict[str, Any]] = ()) -> DataOverview:
    """Return the overview of a run's data with its recipe; `steps` are the rows of those that it has made."""
    engine = world.training.engine
    recipe = recipe_figures(world.scenario, engine)
    used: list[Any] = [row.get("updates_used") for row in steps]
    if world.traits.has_server and used and None not in used:  # only the server knows how many it takes
        recipe["peers"] = float(np.mean(used))
    return replace(data_overview(engine.dataset, is_private), recipe=recipe)


def data_overview(data: Dataset, is_private: bool) -> DataOverview:
    """Return the overview of a data set; of private data, only the numbers of samples and their shape."""
    splits = {"training": (data.x_train, data.y_train), "test": (data.x_test, data.y_test)}
    sizes = {"shape": list(data.input_shape), "samples": {name: len(y) for name, (_, y) in splits.items()}}
    if is_private:
        return DataOverview(sizes)
    contents: dict[str, Any] = {"values": {name: _range(x) for name, (x, _) in splits.items()}}
    if data.has_classes:
        contents["classes"] = {name: len(np.unique(y)) for name, (_, y) in splits.items()}
        contents["n_classes"] = data.n_classes
        contents["class_names"] = _shortened(data.class_names)
    else:
        contents["targets"] = {name: _range(data.in_own_unit(y)) for name, (_, y) in splits.items()}
    if given := _renumbered(data):
        contents["renumbered"] = {"first": _shortened(given), "count": len(given)}
    if names := data.feature_names:
        contents["features"] = {"first": _shortened(names, MOST_FEATURES), "count": len(names)}
    if not _are_images(data) or contents["values"]["training"] is None:
        return DataOverview(sizes, contents)
    rows = _example_rows(data)
    contents["labels"] = [_label(data, data.y_train[row]) for row in rows]
    contents["black_and_white"] = _scale(*contents["values"]["training"])
    return DataOverview(sizes, contents, _pixels(data, rows, *contents["black_and_white"]))


def _shortened(names: Sequence[str], most: int = MOST_NAMES) -> list[str]:
    return [name[:NAME_LENGTH] for name in names[:most]]


def _renumbered(data: Dataset) -> tuple[str, ...]:
    """Return the labels that became 0, 1, …, if they had other numbers, or are the two classes of one logit."""
    given = tuple(map(str, data.numbering.numbers)) if data.numbering else data.class_names
    are_numbers = all(label.removeprefix("-").isdecimal() for label in given)
    has_moved = given != tuple(map(str, range(len(given))))
    return given if has_moved and (are_numbers or not data.has_classes) else ()


def _range(values: np.ndarray) -> list[float] | None:
    """Return the least and the greatest value; None if there is none, or one that JSON cannot hold."""
    if not values.size:
        return None
    ends = [float(values.min()), float(values.max())]
    return ends if np.isfinite(ends).all() else None


def _are_images(data: Dataset) -> bool:
    if data.is_text or len(data.input_shape) not in (2, 3):
        return False
    height, width, channels = data.image_shape
    return min(height, width) >= LEAST_SIDE and channels <= 4


def _example_rows(data: Dataset) -> np.ndarray:
    """Return the first training sample of each class, and then further ones that are evenly spaced."""
    firsts = np.unique(data.y_train, return_index=True)[1].tolist() if data.has_classes else []
    spaced = np.linspace(0, data.n_train - 1, EXAMPLES).astype(int).tolist()
    distinct = list(dict.fromkeys([*firsts[:EXAMPLES], *spaced]))
    return np.array(distinct[:EXAMPLES])


def _label(data: Dataset, target: np.ndarray) -> str:
    """Return a class's name, or the first values of a target; nothing for a target that is itself an image."""
    if data.has_classes:
        return data.class_names[target][:NAME_LENGTH] if target < len(data.class_names) else str(target)
    if data.target_shape:
        return ""
    values = np.ravel(data.in_own_unit(target))
    return ", ".join(f"{value:.3g}" for value in values[:3]) + (", …" if len(values) > 3 else "")


def _scale(low: float, high: float) -> list[float]:
    """Return the values that are drawn black and white; images from 0 to 1 are not brightened."""
    return [0.0, 1.0] if low >= 0 and high <= 1 else [low, high]


def _pixels(data: Dataset, rows: np.ndarray, black: float, white: float) -> np.ndarray:
    """Return images (k, height, width, 1 or 3) uint8."""
    images = data.x_train[rows].astype(float)
    images = np.moveaxis(images, 1, -1) if data.channels_first else images.reshape(len(rows), *data.image_shape)
    height, width, channels = data.image_shape
    stride = -(-max(height, width) // LONGEST_SIDE)
    shown = images[:, ::stride, ::stride, : 3 if channels >= 3 else 1]
    return np.round(255 * (shown - black) / (white - black or 1)).astype(np.uint8)
