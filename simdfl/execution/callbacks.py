"""The user's callback for each evaluation. It runs in the caller's process, wherever the run is computed."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from multiprocessing.connection import Connection
from types import SimpleNamespace
from typing import Any

from simdfl.results.metrics.columns import TABLES

Callback = Callable[[SimpleNamespace], object]
Ask = Callable[[dict[str, Any]], bool]
"""Gets an evaluated row of the table ``steps``, and returns whether the run is to stop."""


class Evaluation(SimpleNamespace):
    """A row of ``steps``. A column whose value is not final yet is absent from ``vars``, and reads as None."""

    def __getattr__(self, name: str) -> None:
        if name not in TABLES["steps"]:
            raise AttributeError(f"run.steps has no column {name!r}")


def _stops(callback: Callback, row: dict[str, Any]) -> bool:
    answer = callback(Evaluation(**row))
    # Only a truth value counts: a callback that ends with `return log.write(...)` does not mean to stop.
    return type(answer).__name__ in ("bool", "bool_") and bool(answer)


@contextmanager
def asking_here(callback: Callback | None) -> Iterator[Ask | None]:
    """Yield what a run in this process asks. What the callback raises stops it, and is raised as it is."""
    raised: list[Exception] = []

    def ask(row: dict[str, Any]) -> bool:
        assert callback is not None
        try:
            return _stops(callback, row)
        except Exception as error:  # inside the run it would be taken for a fault in an attack or a model
            raised.append(error)
            return True

    yield None if callback is None else ask
    if raised:
        raise raised[0]


def ask_through(pipe: Connection, row: dict[str, Any]) -> bool:
    """Ask from a worker, and wait for the caller's answer."""
    pipe.send(row)
    return bool(pipe.recv())


def answer(pipe: Connection, callback: Callback, wait_s: float) -> None:
    """Answer a worker's question, if one comes in time."""
    if pipe.poll(wait_s):
        stops = _stops(callback, pipe.recv())
        with suppress(BrokenPipeError):  # the pool tells why its worker has ended
            pipe.send(stops)
