"""Augmentation: a random change of each training sample, drawn anew for each batch.

It is a part of the gradient's program, and its draws follow from the key of the batch
(:func:`~simdfl.learning.sampling.dropout_keys`). So whoever recomputes a gradient sees the same samples. The
shipped ones draw by Threefry alone and only move numbers, which gives the same bits with every release of JAX.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Literal

import jax
import jax.numpy as jnp
import numpy as np
from jax import Array, lax

from simdfl.data.dataset import Dataset
from simdfl.data.loaders.image_arrays import MOST_CHANNELS
from simdfl.errors import UserError
from simdfl.learning.own_augmentation import KEY, checked_function
from simdfl.plugins.registry import bind, find, is_own

if TYPE_CHECKING:
    from simdfl.scenario.sections.learning import AugmentationConfig

Augmentation = Callable[[Array, Array], Array]
"""Maps a key and one sample to the sample that the model is trained on."""
PaddingMode = Literal["constant", "edge", "reflect", "symmetric"]

BRANCH = int.from_bytes(b"augm", "big")
"""Folded into the key of a batch, so that these draws are independent of its dropout."""
TOP, LEFT, FLIP = range(3)
"""Folded into the key of a sample, for each of its draws."""


def augmented(augmentation: Augmentation, key: Array, x: Array) -> Array:
    """Return samples x : (batch, *shape), each changed with its own branch of the batch's key : (2,) uint32."""
    branch = jax.random.fold_in(jax.random.wrap_key_data(key, impl="threefry2x32"), BRANCH)

    def change(place: Array, sample: Array) -> Array:
        return augmentation(jax.random.fold_in(branch, place), sample)

    return jax.vmap(change)(jnp.arange(len(x), dtype=np.uint32), x)


@dataclass(frozen=True)
class CropFlip:
    """Torchvision's ``RandomCrop`` to an image's own size, and then its ``RandomHorizontalFlip``.

    It is a function of a key and an image (height, width) or (height, width, channels), which your own
    augmentation can call. A `padding` of 0 leaves out the crop, and a `p` of 0 the flip.

    >>> CropFlip(p=1.0)(jax.random.key(0), jnp.array([[1.0, 2.0]])).tolist()
    [[2.0, 1.0]]
    """

    padding: int = 0
    fill: tuple[float, ...] = (0.0,)
    padding_mode: PaddingMode = "constant"
    p: float = 0.0
    channels_first: bool = False

    def __call__(self, key: Array, image: Array) -> Array:
        """Return the image, shifted and mirrored as the key says."""
        if self.channels_first:
            image = jnp.moveaxis(image, 0, -1)
        if self.padding:
            image = self._cropped(key, image)
        if self.p:
            image = self._flipped(key, image)
        return jnp.moveaxis(image, -1, 0) if self.channels_first else image

    def _cropped(self, key: Array, image: Array) -> Array:
        places = np.uint32(2 * self.padding + 1)
        top = lax.rem(_word(key, TOP), places)
        left = lax.rem(_word(key, LEFT), places)
        corner = (top, left, np.uint32(0))[: image.ndim]
        return lax.dynamic_slice(self._padded(image), corner, image.shape)

    def _padded(self, image: Array) -> Array:
        around = (self.padding, self.padding)
        widths = [around, around, (0, 0)][: image.ndim]
        if self.padding_mode != "constant":
            return jnp.pad(image, widths, mode=self.padding_mode)
        is_inside = np.pad(np.ones(image.shape, bool), widths)
        return jnp.where(is_inside, jnp.pad(image, widths), np.asarray(self.fill, image.dtype))

    def _flipped(self, key: Array, image: Array) -> Array:
        mirrored = lax.rev(image, [1])
        if self.p >= 1:
            return mirrored
        return jnp.where(_word(key, FLIP) < np.uint32(self.p * 2**32), mirrored, image)


def _word(key: Array, draw: int) -> Array:
    """Return 32 random bits, whatever the user has configured in JAX."""
    return jax.random.key_data(jax.random.fold_in(key, draw))[0]


def _crop(
    *, padding: int = 4, fill: float | Sequence[float] = 0.0, padding_mode: PaddingMode = "constant"
) -> CropFlip:
    """Return a random crop of the padded image to its former size, as torchvision's ``RandomCrop``.

    Parameters
    ----------
    padding : int
        Pixels added on each side, so the largest shift.
    fill : float or list of float
        The value of these pixels, or one for each channel, in the unit of the samples. Black is 0 in shipped
        data, and -mean / std in normalised ones.
    padding_mode : str
        ``constant`` takes `fill`; ``edge``, ``reflect`` and ``symmetric`` continue the image.
    """
    if padding < 1:
        raise UserError(f"padding: must be at least 1 pixel, got {padding}; for no crop, use flip")
    values = tuple(map(float, np.ravel(fill)))
    if padding_mode != "constant" and any(values):
        raise UserError(f"fill: has no effect with padding_mode {padding_mode}; remove one of the two")
    return CropFlip(padding, values, padding_mode)


def _flip(*, p: float = 0.5) -> CropFlip:
    """Return a random flip of left and right, as torchvision's ``RandomHorizontalFlip``.

    Parameters
    ----------
    p : float
        The probability that an image is flipped.
    """
    if not 0 < p <= 1:
        raise UserError(f"p: must be above 0 and at most 1, got {p}; for no flip, use crop")
    return CropFlip(p=p)


def _crop_flip(
    *,
    padding: int = 4,
    fill: float | Sequence[float] = 0.0,
    padding_mode: PaddingMode = "constant",
    p: float = 0.5,
) -> CropFlip:
    """Return ``crop`` and then ``flip``, with their parameters; the defaults are usual for CIFAR-10."""
    crop = _crop(padding=padding, fill=fill, padding_mode=padding_mode)
    return replace(crop, p=_flip(p=p).p)


AUGMENTATIONS: dict[str, Callable[..., CropFlip]] = {"crop_flip": _crop_flip, "crop": _crop, "flip": _flip}
"""The shipped augmentations as functions of their ``params``."""


def make_augmentation(section: AugmentationConfig, data: Dataset) -> Augmentation:
    """Return what the settings ``learning.augmentation`` ask for.

    Raises
    ------
    UserError
        If a name or a parameter is unknown, or it does not fit the samples.
    """
    found: Any = find(f"{KEY}.name", section.name, AUGMENTATIONS)
    if is_own(section.name):
        return checked_function(found, section.params, data.input_shape)
    made: CropFlip = bind(f"{KEY}.params", found, section.params)
    _require_images(section.name, data)
    _check_sizes(made, data)
    return replace(made, channels_first=data.channels_first)


def _require_images(name: str, data: Dataset) -> None:
    if data.is_text or len(data.input_shape) not in (2, 3):
        raise UserError(
            f"{KEY}: {name} needs images, and the samples have the shape {data.input_shape}; give them as "
            "(height, width, channels), name a function of your own, or remove this key"
        )
    if len(data.target_shape) > 1:
        raise UserError(
            f"{KEY}: {name} would move an image away from its target, which has the shape {data.target_shape}; "
            "name a function of your own that moves no pixel, or remove this key"
        )


def _check_sizes(made: CropFlip, data: Dataset) -> None:
    height, width, channels = data.image_shape
    if min(height, width) <= MOST_CHANNELS < channels:
        raise UserError(
            f"{KEY}: the samples count as images of {height} × {width} pixels with {channels} channels, so their "
            "axes seem mixed up; give a torch module's tensors as (channels, height, width), or check "
            "learning.dataset.params.channels"
        )
    if made.padding >= min(height, width):
        raise UserError(
            f"{KEY}.params.padding: {made.padding} pixels can shift all of an image of {height} × {width} out of "
            f"view; use less than {min(height, width)}"
        )
    if len(made.fill) not in (1, channels):
        raise UserError(
            f"{KEY}.params.fill: has {len(made.fill)} numbers; give one, or as many as an image has channels "
            f"({channels})"
        )
