"""From image files and PIL images to one array (n, height, width, channels) in [0, 1]."""

from __future__ import annotations

import hashlib
import io
import math
import warnings
from collections.abc import Callable, Sequence
from typing import Any

import numpy as np

from simdfl.errors import UserError
from simdfl.learning.loaders.splitting import WHERE
from simdfl.learning.portable.streams import not_portable
from simdfl.support.memo import Memo
from simdfl.tabular.sizes import UNPACKED_BYTES
from simdfl.units import format_bytes

Size = int | list[int] | None
"""The side of a square, or height and width, in pixels."""

FORMATS = ("PNG", "JPEG", "BMP", "GIF", "WEBP", "TIFF", "PPM")
"""Data are untrusted, so no format is opened whose decoder starts another program."""
LOSSY_FORMATS = ("JPEG", "MPO", "WEBP")
"""Image formats whose pixels can depend on the decoder."""
GREY_MODES = ("1", "L", "LA", "I", "F")
BYTE_MAX = np.float32(255)
WORD_MAX = np.float32(65_535)
VALUE_BYTES = 4

_decoded = Memo(1)
"""The latest images, which every run of a sweep would otherwise decode again."""


def is_image(value: Any) -> bool:
    """Return whether a cell is a PIL image, or an image's file as Hugging Face keeps it."""
    return hasattr(value, "getbands") or (isinstance(value, dict) and value.keys() == {"bytes", "path"})


def decode_images(cells: Sequence[Any], place: Callable[[int], str], size: Size, is_portable: bool) -> np.ndarray:
    """Return images as float32 (n, height, width, channels), with three channels if any image has colours.

    Parameters
    ----------
    cells : sequence
        PIL images, or files as ``{"bytes": …, "path": …}``. The path only names the file, and is never opened.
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
    if not all(isinstance(cell, dict) and isinstance(cell.get("bytes"), bytes) for cell in cells):
        return _decode(cells, place, sides, is_portable)
    digest = hashlib.sha256(b"".join(hashlib.sha256(cell["bytes"]).digest() for cell in cells)).digest()
    return _decoded.get((digest, sides, is_portable), lambda: _decode(cells, place, sides, is_portable))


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
    cells: Sequence[Any], place: Callable[[int], str], sides: tuple[int, int] | None, is_portable: bool
) -> np.ndarray:
    from PIL import Image

    def name(row: int) -> str:
        path = cells[row].get("path") if isinstance(cells[row], dict) else None
        return path if isinstance(path, str) and "/" in path else place(row)

    x = np.empty((0, 0, 0, 0), np.float32)
    for row, cell in enumerate(cells):
        try:
            image = _open(cell, is_portable)
            shape = (*(sides or (image.height, image.width)), max(x.shape[3], 1 if _is_grey(image) else 3))
            what = f"{WHERE}: {len(cells):_} images of {shape[0]} × {shape[1]} pixels"
            check_values((len(cells), *shape), what, f"set a smaller {WHERE}.params.size, or give a part of them")
            pixels = _pixels(image, sides, is_portable)
        except UserError as error:
            is_whole = str(error).startswith((WHERE, "protocol."))
            raise (error if is_whole else UserError(f"{name(row)}: {error}")) from None
        except (OSError, SyntaxError, TypeError, ValueError, EOFError, Image.DecompressionBombError) as error:
            raise UserError(
                f"{name(row)}: is damaged, or is no PNG, JPEG, BMP, GIF, WebP, TIFF or PPM image; replace it, or "
                "leave it out"
            ) from error
        if row == 0:
            x = np.zeros((len(cells), *pixels.shape), np.float32)
        elif pixels.shape[:2] != x.shape[1:3]:
            raise UserError(
                f"{name(row)}: has {pixels.shape[0]} × {pixels.shape[1]} pixels, and the first image "
                f"{x.shape[1]} × {x.shape[2]}; set {WHERE}.params.size, such as 32, to resize all"
            )
        elif pixels.shape[2] > x.shape[3]:
            x = x.repeat(3, axis=3)
        x[row] = pixels
    x.setflags(write=False)
    return x


def _open(cell: Any, is_portable: bool) -> Any:
    """Return a PIL image, of which only the header may have been read."""
    from PIL import Image

    if not is_image(cell):
        raise UserError("holds no image; add one, or leave the row out")
    image = cell
    if isinstance(cell, dict):
        if cell["bytes"] is None:
            raise UserError(
                "has only the path of its image, which is not followed; give the folder of the images, or the "
                "Hugging Face Dataset itself"
            )
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", Image.DecompressionBombWarning)  # check_values is the bound
            image = Image.open(io.BytesIO(cell["bytes"]), formats=FORMATS)
    is_lossy = image.format in LOSSY_FORMATS or "jpeg" in str(image.info.get("compression"))
    if is_portable and is_lossy:
        raise not_portable(f"{image.format} images, whose decoders differ,", "convert them to PNG or to arrays")
    if image.format == "TIFF" and image.n_frames > 1:
        raise UserError(f"is a stack of {image.n_frames} images; save each apart, or give the stacks as arrays")
    return image


def _is_grey(image: Any) -> bool:
    return bool(image.mode.partition(";")[0] in GREY_MODES)


def _pixels(image: Any, sides: tuple[int, int] | None, is_portable: bool) -> np.ndarray:
    """Return an image (height, width, channels), upright as a viewer shows it, and without transparency."""
    from PIL import ExifTags, Image, ImageOps

    if image.getexif().get(ExifTags.Base.Orientation, 1) != 1:
        image = ImageOps.exif_transpose(image)
    unit = BYTE_MAX
    if image.mode == "F" or image.mode.startswith("I"):  # Pillow's conversion would cut these off at 255
        unit = np.float32(1) if image.mode == "F" else WORD_MAX
        values = np.asarray(image, np.float32)
        if not ((values >= 0) & (values <= unit)).all():
            raise UserError(f"has values outside 0 to {unit:.0f}; scale the images yourself, and give arrays")
        image = Image.fromarray(values)
    else:
        if image.mode == "P":
            image = image.convert("RGBA")
        image = image.convert("L" if _is_grey(image) else "RGB")
    if sides is not None and sides != (image.height, image.width):
        if is_portable:
            raise not_portable(f"{WHERE}.params.size", "resize the files beforehand")
        image = image.resize(sides[::-1], Image.Resampling.BILINEAR)
    return np.atleast_3d(np.asarray(image, np.float32) / unit)
