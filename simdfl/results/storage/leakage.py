"""What a run has leaked: the sentence of its summary, and its images in a run folder."""

from pathlib import Path
from typing import Any

import numpy as np

from simdfl.errors import UserError

MOST_IMAGES = 64
"""Of a stranger's file, no more are drawn."""


def image_file(folder: Path, number: int) -> Path:
    """Return where the images of a folder's run are; the main run has the number 0."""
    return folder / f"leakage-{number}.npy"


def read_images(file: Path) -> np.ndarray:
    """Return originals, reconstructions and controls (3, k, height, width, channels) uint8.

    Raises
    ------
    UserError
        If the file holds anything else.
    """
    return np.array(open_images(file, (3, None))[:, :MOST_IMAGES])


def open_images(file: Path, counts: tuple[int | None, ...]) -> np.ndarray:
    """Map a file of images (*counts, height, width, 1 or 3) uint8, or raise UserError; a count of None is any."""
    damaged = UserError(f"{file}: is damaged; delete it, or run the scenario again")
    try:
        images = np.lib.format.open_memmap(file, "r")  # so that a false header allocates nothing
    except Exception as error:  # NumPy's parser of headers raises many kinds
        raise damaged from error
    has_channels = images.shape[len(counts) + 2 :] in ((1,), (3,))
    has_counts = all(count in (None, size) for count, size in zip(counts, images.shape))
    if images.dtype != np.uint8 or not (has_channels and has_counts and images.size):
        raise damaged
    return images


def what_was_seen(figures: dict[str, Any]) -> str:
    """Return the vector that was inverted, in words."""
    about = figures["leakage"]
    source = "its update" if about["senders"] == 1 else f"the mean of {about['senders']} updates"
    return f"peer {about['peer']}'s batch of step {about['step']}, from {source}"


def leakage_text(figures: dict[str, Any]) -> str:
    """Return what the two attacks have achieved in a run; empty without any."""
    said = []
    if figures.get("leakage_psnr_db") is not None:
        said.append(
            f"Gradient inversion reconstructs {what_was_seen(figures)}, at a median PSNR of "
            f"{figures['leakage_psnr_db']:.1f} dB; its control reaches {figures['control_psnr_db']:.1f} dB."
        )
    if figures.get("samples_recovered") is not None:
        said.append(
            f"Division recovers {figures['samples_recovered']:,} of the honest peers' samples exactly, from the "
            f"{figures['leakage']['vectors_seen']:,} vectors that the receiver saw."
        )
    return " ".join([*said, "An attack that fails proves no privacy."]) if said else ""
