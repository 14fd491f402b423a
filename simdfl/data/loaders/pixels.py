"""From image files and PIL images to one array (n, height, width, channels) in [0, 1]."""

import hashlib
import io
import math
import re
import warnings
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any

import numpy as np

from simdfl.data.files.sizes import UNPACKED_BYTES
from simdfl.data.libraries.yielded import ImageInMode, is_pil_image
from simdfl.data.splitting import WHERE
from simdfl.errors import UserError
from simdfl.rng import not_portable
from simdfl.support.memo import Memo
from simdfl.units import format_bytes

Size = int | list[int] | None
"""The side of a square, or height and width, in pixels."""

FORMATS = ("PNG", "JPEG", "BMP", "GIF", "WEBP", "TIFF", "PPM")
"""Data are untrusted, so no format is opened whose decoder starts another program."""
LOSSY_FORMATS = ("JPEG", "MPO", "WEBP")
"""Image formats whose pixels can depend on the decoder."""
GREY_MODES = ("1", "L", "LA", "I", "F")
COLOUR_SPACES = ("HSV", "YCbCr", "LAB")
"""Modes that an image in memory has only because its data set has converted it."""
WORD_FORMATS = ("PNG", "PPM")
"""Formats whose 16 bits Pillow may open in its mode ``I``, which has 32 and states no range."""
BYTE_MAX = np.float32(255)
WORD_MAX = np.float32(65_535)
VALUE_BYTES = 4
DAMAGED = "is damaged, or is no PNG, JPEG, BMP, GIF, WebP, TIFF or PPM image; replace it, or leave it out"

_decoded = Memo(1)
"""The latest images, which every run of a sweep would otherwise decode again."""


class _Unfit(Exception):
    """What is wrong with one image, as a sentence that its name is yet to begin."""


def is_image(value: Any) -> bool:
    """Return whether a cell is a PIL image, or an image's file as Hugging Face keeps it."""
    if isinstance(value, dict):
        return value.keys() == {"bytes", "path"}
    return is_pil_image(value) or isinstance(value, ImageInMode)


def decode_images(cells: Sequence[Any], place: Callable[[int], str], size: Size, is_portable: bool) -> np.ndarray:
    """Return images as float32 (n, height, width, channels), with three channels if any image has colours.

    Parameters
    ----------
    cells : sequence
        PIL images, or files as ``{"bytes": …, "path": …}``. The path only names the file, and is never opened.
        An ``ImageInMode`` has the channels of its mode.
    place : callable
        Says where the cell of some number stands, for messages.
    size : int or list of int, optional
        To which all are resized.
    is_portable : bool
        Whether the pixels must have the same bits on every machine.

    Raises
    ------
    UserError
        If one is no image, if their sizes differ, or if together they are beyond the limit.
    """
    sides = _sides(size)
    modes = tuple(cell.mode if isinstance(cell, ImageInMode) else None for cell in cells)
    cells = [cell.image if isinstance(cell, ImageInMode) else cell for cell in cells]
    if not all(isinstance(cell, dict) and isinstance(cell.get("bytes"), bytes) for cell in cells):
        return _decode(cells, modes, place, sides, is_portable)
    digest = hashlib.sha256(b"".join(hashlib.sha256(cell["bytes"]).digest() for cell in cells)).digest()
    key = (digest, modes, sides, is_portable)
    return _decoded.get(key, lambda: _decode(cells, modes, place, sides, is_portable))


def check_values(shape: Sequence[int], what: str, cure: str) -> None:
    """Refuse samples that take more than the limit of a data file in float32, before they are in memory."""
    size_bytes = VALUE_BYTES * math.prod(shape)
    if size_bytes > UNPACKED_BYTES:
        raise UserError(
            f"{what} would take {format_bytes(size_bytes)} in memory, and the limit is "
            f"{format_bytes(UNPACKED_BYTES)}; {cure}"
        )


def _sides(size: Size) -> tuple[int, int] | None:
    if size is None:
        return None
    sides = [size, size] if isinstance(size, int) else size
    if len(sides) != 2 or min(sides) < 1:
        raise UserError(f"{WHERE}.params.size: got {size}; give a side in pixels, or [height, width]")
    return sides[0], sides[1]


def _decode(
    cells: Sequence[Any],
    modes: Sequence[str | None],
    place: Callable[[int], str],
    sides: tuple[int, int] | None,
    is_portable: bool,
) -> np.ndarray:
    x = np.empty((0, 0, 0, 0), np.float32)
    unscaled, largest, checked = [], 0.0, None
    for row, (cell, mode) in enumerate(zip(cells, modes)):
        try:
            image = _open(cell, is_portable)
            if (image.size, image.mode) != checked:
                _check_room(len(cells), image, sides, x.shape[3])
                checked = image.size, image.mode
            image, unit = _converted(image, mode, is_file=isinstance(cell, dict))
            pixels = _pixels(image, sides, is_portable)
            x = _with_room(x, pixels.shape) if row else np.zeros((len(cells), *pixels.shape), np.float32)
        except (_Unfit, OSError, SyntaxError, TypeError, ValueError, EOFError) as error:
            path = cell.get("path") if isinstance(cell, dict) else None
            name = path if isinstance(path, str) and "/" in path else place(row)
            raise UserError(f"{name}: {error if isinstance(error, _Unfit) else DAMAGED}") from error
        if unit is None:
            unscaled.append(row)
            largest = max(largest, image.getextrema()[1])
        x[row] = pixels / (unit or 1)
    # One scale for all, as a dark image of 16 bits may stay below 256.
    x[unscaled] /= BYTE_MAX if largest <= BYTE_MAX else WORD_MAX
    x.setflags(write=False)
    return x


def _check_room(n_images: int, image: Any, sides: tuple[int, int] | None, channels: int) -> None:
    """Refuse a set of such images from the header of one, if they are beyond the limit."""
    height, width = sides or (image.height, image.width)
    shape = (n_images, height, width, max(channels, 1 if _is_grey(image) else 3))
    what = f"{WHERE}: {n_images:_} images of {height} × {width} pixels"
    check_values(shape, what, f"set a smaller {WHERE}.params.size, or give a part of them")


def _with_room(x: np.ndarray, shape: tuple[int, ...]) -> np.ndarray:
    """Return the images so far, in colour if the next one is."""
    if shape[:2] != x.shape[1:3]:
        raise _Unfit(
            f"has {shape[0]} × {shape[1]} pixels, and the first image {x.shape[1]} × {x.shape[2]}; set "
            f"{WHERE}.params.size, such as 32, to resize all"
        )
    if shape[2] != x.shape[3] and {shape[2], x.shape[3]} != {1, 3}:
        raise _Unfit(f"has {shape[2]} channels, and the first image {x.shape[3]}; give all images one mode")
    return x.repeat(3, axis=3) if shape[2] > x.shape[3] else x


def mode_of(cell: Any) -> str | None:
    """Return Pillow's mode of an image or its file; None if it cannot be opened."""
    with suppress(_Unfit, OSError):
        return str(_open(cell, is_portable=False).mode)
    return None


def _open(cell: Any, is_portable: bool) -> Any:
    """Return a PIL image, of which only the header may have been read."""
    if not is_image(cell):
        raise _Unfit("holds no image; add one, or leave the row out")
    image = _open_file(cell["bytes"]) if isinstance(cell, dict) else cell
    is_lossy = image.format in LOSSY_FORMATS or "jpeg" in str(image.info.get("compression"))
    if is_portable and is_lossy:
        raise not_portable(f"{image.format} images, whose decoders differ,", "convert them to PNG or to arrays")
    if image.format == "TIFF" and image.n_frames > 1:
        raise _Unfit(f"is a stack of {image.n_frames} images; save each apart, or give the stacks as arrays")
    return image


def _open_file(content: bytes | None) -> Any:
    from PIL import Image

    if content is None:
        raise _Unfit(
            "has only the path of its image, which is not followed; give the folder of the images, or the "
            "Hugging Face Dataset itself"
        )
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", Image.DecompressionBombWarning)  # check_values is the bound
            return Image.open(io.BytesIO(content), formats=FORMATS)
    except Image.DecompressionBombError as error:
        stated = re.search(r"\d+", str(error))  # Pillow tells the size in no other way
        n_pixels = f"{int(stated[0]):_}" if stated else "too many"
        limit = 2 * (Image.MAX_IMAGE_PIXELS or 0)
        raise _Unfit(
            f"has {n_pixels} pixels, and Pillow's limit is {limit:_}; scale it down, or cut it into tiles"
        ) from error


def _is_grey(image: Any) -> bool:
    return bool(image.mode.partition(";")[0] in GREY_MODES)


def _converted(image: Any, mode: str | None, is_file: bool) -> tuple[Any, np.float32 | None]:
    """Return an image upright as a viewer shows it, and the value of white; None if its mode does not say.

    Unless a `mode` is stated, it becomes grey or RGB, without transparency.
    """
    from PIL import ExifTags, Image, ImageOps

    has_words = image.format in WORD_FORMATS and image.mode.startswith("I")
    if image.getexif().get(ExifTags.Base.Orientation, 1) != 1:
        image = ImageOps.exif_transpose(image)
    if mode is not None and mode != image.mode:
        image = image.convert(mode)
    if image.mode == "F" or image.mode.startswith("I"):  # Pillow's conversion would cut these off at 255
        unit = np.float32(1) if image.mode == "F" else WORD_MAX
        values = np.asarray(image, np.float32)
        if not ((values >= 0) & (values <= unit)).all():
            raise _Unfit(f"has values outside 0 to {unit:.0f}; scale the images yourself, and give arrays")
        is_unknown = image.mode == "I" and not has_words
        return Image.fromarray(values), None if is_unknown else unit
    is_chosen = mode is not None or (image.mode in COLOUR_SPACES and not is_file)
    if image.mode in ("L", "RGB") or (is_chosen and image.mode not in ("1", "P")):
        return image, BYTE_MAX
    if image.mode == "P":
        image = image.convert("RGBA")
    return image.convert("L" if _is_grey(image) else "RGB"), BYTE_MAX


def _pixels(image: Any, sides: tuple[int, int] | None, is_portable: bool) -> np.ndarray:
    """Return an image's values (height, width, channels)."""
    from PIL import Image

    if sides is not None and sides != (image.height, image.width):
        if is_portable:
            raise not_portable(f"{WHERE}.params.size", "resize the files beforehand")
        image = image.resize(sides[::-1], Image.Resampling.BILINEAR)
    return np.atleast_3d(np.asarray(image, np.float32))
