"""Notices random numbers from Python and NumPy, which no seed of a run controls and an export makes constants."""

import pickle
import random  # noqa: TID251
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any

import numpy as np
import torch

GENERATORS = (np.random.Generator, np.random.RandomState, random.Random)
UNSEEDED = "a generator without a seed"
SYSTEM_DRAWS = {random.SystemRandom.random.__code__, random.SystemRandom.getrandbits.__code__}
"""The functions that ask the operating system; NumPy seeds a new generator with the second."""


def foreign_streams() -> tuple[Any, ...]:
    """Return the states of Python's and NumPy's global random streams."""
    _, words, *rest = np.random.get_state()  # noqa: NPY002
    return random.getstate(), np.asarray(words).tobytes(), rest


def attributes_of(module: torch.nn.Module) -> Iterator[tuple[str, Any]]:
    """Yield the plain attributes of a module and its layers, with their paths."""
    for path, layer in module.named_modules():
        yield from ((f"{path}.{name}".lstrip("."), value) for name, value in vars(layer).items())


@contextmanager
def watching_generators(
    module: torch.nn.Module, listener: Callable[[FrameType, str], None]
) -> Iterator[dict[str, Any]]:
    """Yield a dict that, after the block, has the state of each generator that a pass in it may have used.

    These are the module's attributes and the global variables that its code names. A generator without a seed has
    a state that equals no other. Outputs alone would not show a draw that only rarely changes them.
    A thread has only one profile function, so this one passes its events on to the `listener`.
    """
    states: dict[str, Any] = {}
    named: dict[str, Any] = {}

    def note_call(frame: FrameType, event: str, _: Any) -> None:
        listener(frame, event)
        if event != "call":
            return
        code = frame.f_code
        if code in SYSTEM_DRAWS or (code is random.Random.seed.__code__ and frame.f_locals["a"] is None):
            states[UNSEEDED] = object()
        for name in code.co_names:
            if issubclass(type(frame.f_globals.get(name)), GENERATORS):
                named[name] = frame.f_globals[name]

    is_free = sys.getprofile() is None  # a user's profiler could not be put back
    if is_free:
        sys.setprofile(note_call)
    try:
        yield states
    finally:
        if is_free:
            sys.setprofile(None)
    for name, value in (*named.items(), *attributes_of(module)):
        if isinstance(value, GENERATORS) and not isinstance(value, random.SystemRandom):
            states[name] = pickle.dumps(value)
