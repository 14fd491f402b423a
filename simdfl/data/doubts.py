"""Where data can be read in two ways, and the wrong one would spoil a run, a reader refuses to guess."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from simdfl.errors import UserError

MAY_GUESS: ContextVar[bool] = ContextVar("may guess", default=False)


def refuse_guess(sentence: str) -> None:
    """Raise a :class:`UserError` that says how to state what is meant; within :func:`guessing`, just return."""
    if not MAY_GUESS.get():
        raise UserError(sentence)


@contextmanager
def guessing(is_allowed: bool = True) -> Iterator[None]:
    """Let readers go on with their guess, as a stored run did, or as ``params.accept_guesses`` allows."""
    token = MAY_GUESS.set(is_allowed or MAY_GUESS.get())
    try:
        yield
    finally:
        MAY_GUESS.reset(token)
