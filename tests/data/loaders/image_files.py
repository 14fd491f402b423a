"""Small image files and folders, and a loader that takes the way of a user's scenario."""

from __future__ import annotations

import io
from pathlib import Path

import numpy as np
from PIL import Image

from simdfl.learning.partitioning.peer_data import load_data
from simdfl.notices import collecting
from simdfl.rng import Rng
from simdfl.scenario.from_python import load_given


def encoded(pixels: np.ndarray, format: str = "PNG", **options) -> bytes:
    """Return an image's file."""
    file = io.BytesIO()
    Image.fromarray(pixels).save(file, format, **options)
    return file.getvalue()


def picture(shade: int, shape: tuple[int, ...] = (6, 8, 3)) -> np.ndarray:
    """Return bytes that count up from a shade, so that the first one tells the images apart."""
    return ((shade + np.arange(np.prod(shape))) % 256).astype(np.uint8).reshape(shape)


def write_images(root: Path, *folders: str, each: int = 3) -> Path:
    """Write images into some folders; those of the i-th have the shades 10 i, 10 i + 1, and so on."""
    for place, folder in enumerate(folders):
        (root / folder).mkdir(parents=True, exist_ok=True)
        for number in range(each):
            (root / folder / f"{number}.png").write_bytes(encoded(picture(10 * place + number)))
    return root


def shades(x: np.ndarray) -> list[int]:
    """Return the shade of each image."""
    return np.rint(x.reshape(len(x), -1)[:, 0] * 255).astype(int).tolist()


def scenario_of(dataset, changes=None, **params):
    """Return the scenario with a data set, as a user gives it."""
    given = {"protocol.name": "parameter_server", "learning.dataset": dataset}
    changes = {f"learning.dataset.params.{key}": value for key, value in params.items()} | (changes or {})
    return load_given(given, changes, None, ()).scenario


def load(dataset, changes=None, **params):
    """Return the data set of such a scenario, and its notices by their codes."""
    scenario = scenario_of(dataset, changes, **params)
    with collecting() as said:
        classes = scenario.learning.loss.name != "squared_error"
        data, _ = load_data(scenario.learning, scenario.peers.count, Rng(1), classes)
    return data, {notice.code: notice for notice in said}
