"""Images that a user gives as arrays: where their channels are, and whether their values are bytes."""

import math
from dataclasses import dataclass, replace
from typing import Literal

import numpy as np

from simdfl.data.dataset import Dataset
from simdfl.data.doubts import refuse_guess
from simdfl.data.labels import listed
from simdfl.data.sparse_rows import SparseRows
from simdfl.data.splitting import WHERE
from simdfl.errors import UserError
from simdfl.notices import INERT_KEY, notify

MOST_CHANNELS = 4
"""An axis of up to this length can hold an image's channels, and a longer one its rows or columns."""
BYTE_MAX = 255
BRIGHT = 128
"""Whole numbers up to 255 are taken for bytes if one of them is at least this."""
SMALL = 16
"""Whole numbers up to this are left without a remark, as masks and the 8 × 8 digits have them."""
MIXED = "hold values from 0 to 1, and the others far larger ones; scale all alike beforehand"
BRIGHT_PIXELS = 0.25
"""The least share of a flattened image's pixels that are bright in some sample."""


@dataclass(frozen=True)
class ImageForm:
    """The parameters that every data set of the user's takes beside its own.

    Parameters
    ----------
    channels : str, optional
        Whether samples with three axes have their channels ``first`` or ``last``; by default as the shape shows.
    divide_by : float, optional
        What every value is divided by; by default 255 for images of bytes.
    draw_once : bool
        Whether training samples may come from a random source, such as a transform, and stay as first drawn.
    """

    channels: Literal["first", "last"] | None = None
    divide_by: float | None = None
    draw_once: bool = False

    def __post_init__(self) -> None:
        if self.divide_by is not None and not 1e-30 < self.divide_by < 1e30:
            raise UserError(
                f"{WHERE}.params.divide_by: got {self.divide_by}; give a positive number, such as 255"
            )


def as_torch_has_them(data: Dataset, form: ImageForm) -> Dataset:
    """Return a data set whose samples reach a torch module with the axes and values that they have.

    A module gets the last axis of an image as its first, so that is where the first is kept.
    """
    if len(data.input_shape) == 3 and form.channels is None:
        form = replace(form, channels="first")
        if data.input_shape[2] <= MOST_CHANNELS < data.input_shape[0]:
            notify(
                f"{WHERE}: tensors of shape {data.input_shape} reach the module as they are, as in torch; "
                "params.channels: last moves their last axis to the front.",
                "channels_first",
                f"{WHERE}.params.channels",
            )
    return as_images(data, form, keeps_bytes=True)


def as_images(
    data: Dataset,
    form: ImageForm,
    keeps_order: bool = False,
    keeps_bytes: bool = False,
    are_tensors: bool = False,
) -> Dataset:
    """Return a data set whose images have their channels last and their bytes scaled to [0, 1].

    A model of the user's that was written for the arrays as they are `keeps_order` and `keeps_bytes`. If the
    samples `are_tensors`, torch's order holds where the lengths of the axes allow either.
    """
    changes: dict[str, np.ndarray] = {"x_train": data.x_train, "x_test": data.x_test}
    is_first = _has_channels_first(data.input_shape, form.channels, are_tensors)
    if is_first and not keeps_order:
        changes = {key: np.ascontiguousarray(np.moveaxis(x, 1, -1)) for key, x in changes.items()}
        if form.channels is None:
            notify(
                f"{WHERE}: samples of shape {data.input_shape} are taken for images with their channels first; "
                "params.channels: last keeps the axes.",
                "channels_first",
                f"{WHERE}.params.channels",
            )
    divisor = _divisor(data, keeps_bytes) if form.divide_by is None else form.divide_by
    if divisor > SMALL and form.divide_by is not None:
        _refuse_second_scaling(data)
    if divisor != 1:
        changes = {key: x / np.float32(divisor) for key, x in changes.items()}
    return replace(
        data, x_train=changes["x_train"], x_test=changes["x_test"], channels_first=is_first and keeps_order
    )


def _has_channels_first(shape: tuple[int, ...], stated: str | None, are_tensors: bool) -> bool:
    key = f"{WHERE}.params.channels"
    if len(shape) != 3:
        if stated is not None:
            notify(f"{key} has no effect on samples of shape {shape}.", INERT_KEY, key)
        return False
    if stated is not None:
        return stated == "first"
    may_be_first, may_be_last = shape[0] <= MOST_CHANNELS, shape[2] <= MOST_CHANNELS
    if may_be_first != may_be_last:
        return may_be_first
    if are_tensors and shape[0] != shape[1] == shape[2]:
        return True
    if shape[0] != shape[1] or shape[0] == shape[2] > 1 or may_be_last:
        refuse_guess(f"{key}: is missing, and the shape {shape} does not show where they are; use first or last")
    return False


def _scaled_part(data: Dataset) -> str:
    """Return the words for the split or the sites whose samples are fractions from 0 to 1, if any are."""

    def are_fractions(x: np.ndarray) -> bool:
        return bool(x.size and x.min() >= 0 and x.max() <= 1 and (x != x.round()).any())

    if are_fractions(data.x_test):
        return "the test samples"
    if data.users is None:
        return "the training samples" if are_fractions(data.x_train) else ""
    is_bright = data.x_train.reshape(len(data.x_train), -1).max(axis=1) > 1
    dark_sites = np.setdiff1d(data.users, data.users[is_bright])
    if not are_fractions(data.x_train[np.isin(data.users, dark_sites)]):
        return ""
    names = [data.user_names[site] if data.user_names else int(site) for site in dark_sites]
    return f"the samples of {listed(names)}"


def _refuse_second_scaling(data: Dataset) -> None:
    key = f"{WHERE}.params.divide_by"
    if data.x_train.min() >= 0 and data.x_train.max() <= 1:
        raise UserError(f"{key}: the samples are from 0 to 1 already, as image files are when read; leave it out")
    if len(data.input_shape) > 1 and (scaled := _scaled_part(data)):
        raise UserError(f"{key}: {scaled} {MIXED}")


def is_image(shape: tuple[int, ...]) -> bool:
    """Return whether samples of a shape can be images, with channels or without."""
    return len(shape) == 3 or (len(shape) == 2 and min(shape) > MOST_CHANNELS)


def _may_be_pixels(x: np.ndarray, shape: tuple[int, ...], largest: float) -> bool:
    """Return whether samples can be images, and are not rather series of measurements or rows of counts."""
    if is_image(shape):
        return len(shape) == 3 or largest >= BRIGHT or _are_whole(x)
    is_often_bright = largest == BYTE_MAX and np.mean(x.max(axis=0) >= BRIGHT) >= BRIGHT_PIXELS
    return bool(is_often_bright and math.prod(shape) >= 8 * 8)


def _are_whole(x: np.ndarray) -> bool:
    return all((row == row.round()).all() for row in x)


def _divisor(data: Dataset, keeps_bytes: bool) -> float:
    """Return 255 for images, flattened or not, that evidently hold bytes; refuse others of an unclear scale."""
    x, shape = data.x_train, data.input_shape
    if isinstance(x, SparseRows):
        return 1
    largest = float(x.max())
    if largest <= SMALL or not _may_be_pixels(x, shape, largest) or x.min() < 0:
        return 1
    key = f"{WHERE}.params.divide_by"
    if scaled := _scaled_part(data):
        refuse_guess(f"{WHERE}: {scaled} {MIXED}, or set params.divide_by to 1")
        return 1
    if keeps_bytes:
        return 1
    if BRIGHT <= largest <= BYTE_MAX and _are_whole(x):
        sentence = f"{WHERE}: the images hold bytes, which are divided by 255; params.divide_by: 1 keeps them."
        notify(sentence, "bytes_scaled", key)
        return BYTE_MAX
    refuse_guess(
        f"{key}: is missing, and the samples have values up to {largest:g}; give their full scale, such as 255 "
        "or 65535 for pixels of 8 or 16 bits, or 1 to keep them"
    )
    return 1
