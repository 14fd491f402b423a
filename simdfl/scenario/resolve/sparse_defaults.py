"""The model and the optimiser for texts and sparse matrices, where a scenario states none.

On tens of thousands of inputs, the default MLP would send millions of weights in each update, and learn no more
than logistic regression does.
"""

from typing import Any

from simdfl.plugins.references import Reference
from simdfl.support.trees import value_at

MODEL = "logistic"
OPTIMISER = {"name": "adam", "learning_rate": 0.005}
"""Adam makes larger steps for rare words, which takes the place of an idf."""
FOR_UNIT_ROWS = {"name": "momentum", "learning_rate": 3.0}
"""Rows of length 1 need large weights. On them, logistic regression is stable up to a rate of at least 3.8."""


def choose_sparse_defaults(settings: dict[str, Any]) -> None:
    """Write them into settings whose readers are named, so that a run folder and a manifest state them."""
    learning = settings.get("learning")
    if not isinstance(learning, dict):
        return
    model, optimiser = learning.get("model", {}), learning.get("optimiser", {})
    is_logistic = model == {} or value_at(model, ("name",)) == MODEL
    lacks_optimiser = (
        isinstance(optimiser, dict)
        and optimiser.keys() <= {"schedule"}
        and value_at(learning, ("local_steps",)) is None
    )
    if not is_logistic or (model and not lacks_optimiser) or (kind := _sparse_kind(learning)) is None:
        return
    learning = settings["learning"] = learning | {"model": model or {"name": MODEL}}
    if lacks_optimiser:
        classifies = value_at(learning, ("loss", "name")) in (None, "cross_entropy")
        learning["optimiser"] = optimiser | (FOR_UNIT_ROWS if kind == "unit_rows" and classifies else OPTIMISER)


def _sparse_kind(learning: dict[str, Any]) -> str | None:
    name, params = value_at(learning, ("dataset", "name")), value_at(learning, ("dataset", "params")) or {}
    is_in_memory = isinstance(name, Reference) and not callable(name.target)
    if not (is_in_memory or name == "table") or not isinstance(params, dict):
        return None
    from simdfl.data.loaders.foresight import sparse_kind  # it imports NumPy

    if value_at(learning, ("partition", "name")) == "column":
        params = {"user": value_at(learning, ("partition", "params", "column"))} | params
    return sparse_kind(name.target if is_in_memory else None, params)
