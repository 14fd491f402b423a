"""Exceptions of the simulator.

A user's mistake is a :class:`UserError`: one sentence that says where, what was got, what is allowed and
the cure. Anything else that escapes is our bug and keeps its traceback.

All exceptions pass every argument to ``super().__init__``: SimPy rebuilds an exception that crosses a
process boundary from its ``args``, and would otherwise fail with a ``TypeError`` of its own.
"""

import reprlib
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

from simdfl.plugins.spelling import suggest


class SimdflError(Exception):
    """Base of all exceptions that simdfl raises on purpose."""


class UserError(SimdflError):
    """A mistake in what the user gave us; the message is the whole story (exit status 2)."""

    run: str = ""
    """The run that it concerns, see :func:`concerning`."""

    def _render_traceback_(self) -> list[str]:
        """Return what a notebook shows: the sentence alone."""
        return [f"simdfl: {self}"]


class WrongPlace(UserError):
    """Results cannot go where they were meant to.

    The message must end with "choose another", or "choose another folder": the command line adds "with --out".
    """


class BadArtifact(UserError):
    """A compiled contract cannot be read; the message needs no line of the code that loads it."""


class CryptoError(SimdflError):
    """Malformed or unverifiable cryptographic bytes."""


class ProtocolAborted(SimdflError):
    """The protocol cannot go on, for a reason that it foresees (for instance a lost honest majority).

    Parameters
    ----------
    reason : str
        The sentence shown to the user.
    step : int
        The training step in which it happened.
    """

    def __init__(self, reason: str, step: int) -> None:
        super().__init__(reason, step)
        self.reason = reason
        self.step = step

    def __str__(self) -> str:
        return f"{self.reason} (step {self.step})"


def printable(text: str) -> str:
    r"""Return a text that does nothing else in a terminal than stand there: a stranger may have written it.

    >>> printable("\x1b[2Jclean")
    '?[2Jclean'
    """
    return "".join(letter if letter.isprintable() or letter in "\n\t" else "?" for letter in text)


def on_one_line(text: str) -> str:
    """Return a printable text that cannot pretend to be the next row of a table."""
    return printable(text).replace("\n", " ")


def nearest(name: str, known: Iterable[str]) -> str:
    """Return `` (did you mean 'x'?)`` for the known name nearest to `name`, or an empty string.

    >>> nearest("sign_flp", ["sign_flip", "alie"])
    " (did you mean 'sign_flip'?)"
    >>> nearest("zzz", ["sign_flip"])
    ''
    """
    meant = suggest(name, list(known))
    return "" if meant is None else f" (did you mean {meant!r}?)"


def unknown_name(where: str, name: str, known: Iterable[str]) -> UserError:
    """Build the error for a `name` that is not registered.

    >>> print(unknown_name("adversary.name", "sign_flp", ["alie", "sign_flip"]))
    adversary.name: unknown name 'sign_flp' (did you mean 'sign_flip'?); known names: alie, sign_flip
    """
    names = sorted(known)
    return UserError(f"{where}: unknown name {name!r}{nearest(name, names)}; known names: {', '.join(names)}")


def cannot_write(place: object, error: Exception) -> UserError:
    """Return the error for results of a sweep that could not be written, typically because the disk is full."""
    reason = getattr(error, "strerror", None) or error
    return UserError(
        f"{place}: cannot be written ({reason}); make room on the disk, then the same command continues, and "
        "finished runs are kept"
    )


@contextmanager
def writing_to(place: object, kind: type[UserError] = UserError, cure: str = "choose another") -> Iterator[None]:
    """Tell a block's failure to write to a place that the user has chosen as an error of this `kind`."""
    try:
        yield
    except OSError as error:
        raise kind(f"{place}: cannot be written ({error.strerror}); {cure}") from error


def place_of(function: Any) -> str:
    """Return a function's name and, if it is written in Python, the line where it begins."""
    while isinstance(function, partial):
        function = function.func
    name = getattr(function, "__qualname__", type(function).__name__)
    code = getattr(function, "__code__", None)
    return name if code is None else f"{name} (line {code.co_firstlineno} of {function.__module__})"


def has_shape(answer: Any, *shapes: tuple[int, ...]) -> bool:
    """Return whether what a function returned is an array of one of these shapes.

    >>> has_shape([[1, 2], [3, 4]], (2, 2)), has_shape([[1, 2], [3]], (2, 2))
    (True, False)
    """
    import numpy as np  # anyone who only asks for help does not wait for it

    try:
        return np.shape(answer) in shapes
    except ValueError:  # rows of unequal length
        return False


def wrong_return(function: Any, answer: object, wanted: str) -> UserError:
    """Return the mistake of a function that should have returned `wanted`, and returned `answer`."""
    if answer is None:
        got = "nothing"
    else:
        got = f"an array of shape {answer.shape}" if hasattr(answer, "shape") else reprlib.repr(answer)
    return UserError(f"{place_of(function)} returned {got}; it must return {wanted}")


@contextmanager
def concerning(run: str) -> Iterator[None]:
    """Mark the mistakes of a block as those of one run: the scenario itself, or a baseline."""
    try:
        yield
    except UserError as error:
        error.run = run
        raise


@contextmanager
def reading_data() -> Iterator[None]:
    """Mark the errors of a block that reads a user's samples, for :func:`may_quote_data`."""
    try:
        yield
    except Exception as error:
        vars(error)["may_quote_data"] = True
        raise


def may_quote_data(error: BaseException) -> bool:
    """Return whether an error, or its cause, arose while samples were read."""
    return "may_quote_data" in vars(error) or (error.__cause__ is not None and may_quote_data(error.__cause__))
