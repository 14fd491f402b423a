"""The few public training images that a run folder keeps for its report."""

from pathlib import Path

import numpy as np

from simdfl.results.storage.leakage import open_images

EXAMPLES = "examples.npy"
MOST_IMAGES, LONGEST_SIDE = 16, 256
"""Of a stranger's file, no more is drawn."""


def read_examples(file: Path) -> np.ndarray:
    """Return images (k, height, width, 1 or 3) uint8.

    Raises
    ------
    UserError
        If the file holds anything else.
    """
    images = open_images(file, (None,))
    return np.array(images[:MOST_IMAGES, :LONGEST_SIDE, :LONGEST_SIDE])
