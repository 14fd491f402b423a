"""How many Byzantine inputs an aggregator is set to tolerate, and how many inputs it needs for that."""

from collections.abc import Iterator
from functools import partial
from math import comb
from typing import Any

from simdfl.aggregation.coordinatewise import TrimmedMean
from simdfl.aggregation.gossip import ClosedNeighbourhood, NeighbourTrimmedMean
from simdfl.aggregation.krum import MultiKrum
from simdfl.aggregation.neighbourhood import GossipRule
from simdfl.aggregation.preaggregation import PreAggregated, PreAggregator
from simdfl.aggregation.rules import LEAST_PEERS, RULES
from simdfl.plugins.registry import defaults_of, parameters_of

ROUNDS_PER_EXCESS = 1000
"""With client sampling, at most one round in this many has more Byzantine clients than the default f."""


def byzantine_in_sample(n: int, b: int, sampled: int) -> int:
    """Return the 99.9 % quantile of the Byzantine peers among `sampled` of n peers, of which b are Byzantine.

    >>> byzantine_in_sample(100, 10, 21), byzantine_in_sample(100, 10, 100)
    (6, 10)
    """
    samples = with_more = comb(n, sampled)
    for count in range(min(b, sampled)):
        with_more -= comb(b, count) * comb(n - b, sampled - count)
        if ROUNDS_PER_EXCESS * with_more <= samples:
            return count
    return min(b, sampled)


def stages(rule: Any) -> Iterator[Any]:
    """Yield an aggregator's pre-aggregators in their order, and then the rule that follows them."""
    rule = rule.rule if isinstance(rule, ClosedNeighbourhood) else rule
    while isinstance(rule, PreAggregated):
        yield rule.first
        rule = rule.then
    yield rule


def parameters_in_effect(stage: Any) -> dict[str, Any]:
    """Return the parameters of one of :func:`stages`, with its defaults and those derived from n and b."""
    function = getattr(stage, "function", None)
    if isinstance(function, partial):
        return defaults_of(function.func) | function.keywords
    kind: type = type(stage)
    return {name: getattr(stage, name) for name in parameters_of(kind) if hasattr(stage, name)}


def tolerated(rule: Any, inputs: int = 0) -> int | None:
    """Return the least f of an aggregator's stages, where a fraction is one of `inputs`; None if none has one."""
    values = (
        int(stage.fraction * inputs)
        if isinstance(stage, TrimmedMean) and stage.fraction is not None
        else parameters_in_effect(stage).get("f")
        for stage in stages(rule)
    )
    return min((f for f in values if isinstance(f, int)), default=None)


def has_enough_inputs(rule: Any, inputs: int) -> bool:
    """Return whether an aggregator tolerates its f among `inputs`; in gossip the own model is one of them.

    >>> has_enough_inputs(RULES["krum"](f=2), 7), has_enough_inputs(RULES["krum"](f=2), 6)
    (True, False)
    """
    for stage in stages(rule):
        if (f := tolerated(stage)) and inputs < _least_inputs(stage, f):
            return False
        inputs = stage.count_after(inputs) if isinstance(stage, PreAggregator) else inputs
    return True


def _least_inputs(stage: Any, f: int) -> int:
    if isinstance(stage, GossipRule):
        return 2 * f + 2 if isinstance(stage, NeighbourTrimmedMean) else f + 1
    a, c = next((least for name, least in LEAST_PEERS.items() if type(stage) is RULES[name]), (2, 1))
    averaged = stage.m if isinstance(stage, MultiKrum) and stage.out_of is None else 0
    return max(a * f + c, averaged + f)
