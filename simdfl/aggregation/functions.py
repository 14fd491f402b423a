"""Aggregators and pre-aggregators that a user has written as plain functions.

Such a function takes the present rows (m, d), then its parameters. If one of these is called ``context``, it gets
the :class:`~simdfl.aggregation.contract.RuleContext` of these rows, as a shipped rule does. The attribute
``needs_root = True`` on the function asks for ``context.root``, which costs a gradient.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

import numpy as np

from simdfl.aggregation.contract import ContextRule, Outcome, RowRule, Rule, RuleContext, needs_root
from simdfl.aggregation.preaggregation import PreAggregator
from simdfl.aggregation.rows import count_rows
from simdfl.errors import has_shape, wrong_return
from simdfl.plugins.registry import bind_rest, parameters_of


@dataclass(frozen=True)
class FunctionRule(RowRule):
    """A rule that somebody wrote as a function: from the present rows (m, d) to (d,)."""

    function: Callable[[np.ndarray], np.ndarray]

    def combine(self, rows: np.ndarray) -> np.ndarray:
        """Map the present rows (m, d) to (d,)."""
        row = self.function(rows.copy())
        if not has_shape(row, rows.shape[1:]):
            raise wrong_return(self.function, row, f"an array of shape {rows.shape[1:]}")
        return np.asarray(row)


@dataclass(frozen=True)
class ContextFunctionRule(ContextRule):
    """A function of the present rows and their context; it may return an ``Outcome``, to remember something."""

    function: Callable[..., Any]
    needs_root: bool = False

    def in_context(self, x: np.ndarray, weights: np.ndarray | None, context: RuleContext) -> Outcome:
        """Aggregate x : (n, d) float32; weights are 0 or one common value."""
        x = np.asarray(x, dtype=np.float32)
        present = count_rows(x, weights)
        got = self.function(x[present], context=context.of_rows(present))
        row, memory = got if isinstance(got, Outcome) else (got, None)
        if not has_shape(row, x.shape[1:]):
            raise wrong_return(self.function, row, f"an array of shape {x.shape[1:]}")
        return Outcome(np.array(row, dtype=np.float32), memory)


@dataclass(frozen=True)
class FunctionPreAggregator(PreAggregator):
    """A function that returns a new row for each present one."""

    function: Callable[..., Any]
    takes_context: bool = False
    needs_root: bool = False

    def prepare(self, rows: np.ndarray, context: RuleContext) -> np.ndarray:
        """Map (m, d) to (m, d)."""
        prepared = self.function(rows.copy(), **({"context": context} if self.takes_context else {}))
        if not has_shape(prepared, rows.shape):
            wanted = f"an array of shape {rows.shape}, as a rule follows it in then"
            raise wrong_return(self.function, prepared, wanted)
        return np.asarray(prepared, dtype=np.float32)


def as_rule(function: Callable[..., Any], params: Mapping[str, Any], b: int, where: str) -> Rule:
    """Return a function as an aggregator; its parameter ``f`` defaults to `b`."""
    bound, takes_context = _bind(function, params, b, where)
    return ContextFunctionRule(bound, needs_root(function)) if takes_context else FunctionRule(bound)


def as_pre_aggregator(
    function: Callable[..., Any], params: Mapping[str, Any], b: int, where: str
) -> PreAggregator:
    """Return a function as a pre-aggregator; its parameter ``f`` defaults to `b`."""
    return FunctionPreAggregator(*_bind(function, params, b, where), needs_root(function))


def _bind(
    function: Callable[..., Any], params: Mapping[str, Any], b: int, where: str
) -> tuple[Callable[..., Any], bool]:
    """Return the function with its parameters bound, and whether it takes the context.

    A parameter ``context`` that the user sets, or that has a default other than None, is an ordinary one.
    """
    offered = dict(list(parameters_of(function).items())[1:])
    context = offered.get("context")
    takes_context = (
        context is not None
        and "context" not in params
        and any(context.default is d for d in (context.empty, None))
    )
    values = {"f": b} if "f" in offered else {}
    bound = bind_rest(f"{where}.params", function, {**values, **params}, ("rows",), ["context"] * takes_context)
    return bound, takes_context
