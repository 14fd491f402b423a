"""The forms in which a device computes portable arithmetic. All give the same bits, at different speeds."""

import os
import re
from enum import Enum

import jax

from simdfl.errors import UserError

VARIABLE = "SIMDFL_PORTABLE_FORM"
FAST_FLOAT64 = re.compile(r"\b(V100|A30|A100|A800|G?H[128]00|G?B200|MI\d{3}\w?)\b")
"""GPUs whose float64 runs at about half the rate of their float32; most others reach 1/32 or less."""


class Form(Enum):
    """How exact sums, divisions and convolutions are computed.

    ``FLOAT64`` adds integers in float64. ``INT8`` needs no 64-bit type: it multiplies 8-bit slices and adds in
    int32. Both correct the device's division and square root, and turn convolutions into matrix products, as an
    accelerator's library may use FFT or Winograd. ``CPU`` is ``FLOAT64`` without these two precautions.
    """

    CPU = "cpu"
    FLOAT64 = "float64"
    INT8 = "int8"


def default_form() -> Form:
    """Return the form that the environment asks for, or else the one that suits this process's device.

    Raises
    ------
    UserError
        If ``SIMDFL_PORTABLE_FORM`` names no form.
    """
    asked = os.environ.get(VARIABLE)
    if asked in (Form.FLOAT64.value, Form.INT8.value):
        return Form(asked)
    if asked:
        raise UserError(f"{VARIABLE}: must be float64 or int8, got {asked!r}; unset it to let the device choose")
    if jax.default_backend() == "cpu":
        return Form.CPU
    return Form.FLOAT64 if FAST_FLOAT64.search(jax.local_devices()[0].device_kind) else Form.INT8
