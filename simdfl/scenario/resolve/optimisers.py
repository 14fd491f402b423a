"""The optimisers' roles, names and rates, where a scenario leaves them open."""

import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from simdfl.errors import UserError
from simdfl.scenario.fields import Path
from simdfl.scenario.keys import default_at
from simdfl.scenario.parsing.locate import Tree, dotted
from simdfl.scenario.parsing.torch_objects import LOCAL, OPTIMISERS, OUTER
from simdfl.support.trees import value_at

ROUNDS, MODEL = LOCAL[:-1], ("learning", "model", "name")
NAME, RATE = (*OUTER, "name"), (*OUTER, "learning_rate")


class Rates(NamedTuple):
    """An optimiser's default rates: as the outer one on gradients or on rounds' updates, and as the local one."""

    on_gradients: float
    on_updates: float
    local: float


ADAM_FAMILY = "adam|adabelief|adan|amsgrad|lamb$|yogi|rmsprop"
RATES = {
    "sgd": Rates(0.1, 1.0, 0.1),
    "momentum": Rates(0.1, 0.3, 0.05),
    "^fed|adagrad": Rates(0.03, 0.03, 0.03),
    ADAM_FAMILY: Rates(0.001, 0.01, 0.001),
    "lion": Rates(0.0003, 0.003, 0.0003),
    "adadelta": Rates(1.0, 1.0, 1.0),
    "muon": Rates(0.02, 0.02, 0.02),
    "": Rates(0.1, 1.0, 0.001),
}
"""By the first pattern that a name has, be it a shipped optimiser's, optax's or a user's own."""
SMALL_MODELS, SMALL_ADAM_RATE = ("logistic", "mlp", "cnn"), 0.01
"""Adam's usual rate is for wide and deep networks. In these small ones, each weight must move further."""
REGRESSION_SHARE = 0.1
"""Of the local rate of SGD, as the squared error has a far greater curvature than the cross-entropy."""
NESTEROV_SERVER_RATE = 0.7
"""DiLoCo's."""
ADAPTIVE = re.compile(f"{ADAM_FAMILY}|adagrad|lion", re.IGNORECASE)
"""Optimisers that move each weight by about their rate, whatever the size of the gradient."""
LEAST_SERVER_RATE = 0.3
"""Of an outer optimiser that is not adaptive; FedAvg has 1, and DiLoCo is run with 0.4 to 0.7."""


def assign_roles(tree: Tree, former: Mapping[Path, Any]) -> None:
    """Let a lone optimiser beside local steps train these, unless it is a server's; the outer one then averages.

    If a change has set only the rate, the `former` one decides, or else the name alone. So the optimiser keeps
    its role throughout a sweep over rates.

    Raises
    ------
    UserError
        If name and rate vary apart, and the rate alone would make it a server's.
    """
    rounds = value_at(tree.value, ROUNDS)
    outer = tree.value["learning"].setdefault("optimiser", {}) if isinstance(rounds, dict) else None
    if not isinstance(outer, dict):
        return
    is_lone = outer and rounds.get("optimiser", {}) == {}
    rate = former[RATE] if RATE in former and NAME not in former else outer.get("learning_rate")
    if (
        is_lone
        and _vary_apart(tree, former)
        and rate
        and _is_for_server(outer, rate) != _is_for_server(outer, None)
    ):
        raise UserError(
            f"{tree.origin(RATE).at(RATE)}: at this rate the optimiser would be the server's, and at a lower one "
            f"the peers'; vary {dotted(LOCAL)} for the peers', or name that one to vary the server's"
        )
    if is_lone and not _is_for_server(outer, rate):
        rounds["optimiser"] = {"name": default_at(NAME)} | outer
        outer.clear()
        moved = {(*LOCAL, *path[2:]): origin for path, origin in tree.origins.items() if path[:2] == OUTER}
        tree.origins = tree.origins | moved
    if not outer.get("params"):  # these are momentum's
        outer.setdefault("name", "sgd")
    if rounds.get("optimiser", {}) == {} and _suits_local_momentum(tree.value):
        rounds["optimiser"] = {"name": "momentum"}


def _suits_local_momentum(settings: dict[str, Any]) -> bool:
    """Return whether a small classifier's peers are averaged, and so train with momentum in place of AdamW.

    Adam scales up the small gradients of the classes that a peer lacks. On skewed data, the peers' updates then
    cancel. Transformers need it nevertheless, and an outer momentum is not to be doubled by a local one.
    """
    outer = value_at(settings, OUTER)
    name = str(outer.get("name"))
    only_averages = name.startswith("fed") or (name == "sgd" and not outer.get("params"))
    classifies = value_at(settings, ("learning", "loss", "name")) in (None, "cross_entropy")
    is_small = (value_at(settings, MODEL) or default_at(MODEL)) in SMALL_MODELS
    return only_averages and classifies and is_small and value_at(settings, (*ROUNDS, "moments")) != "rescaled"


def _vary_apart(tree: Tree, former: Mapping[Path, Any]) -> bool:
    """Return whether a sweep has an axis for the outer optimiser's rate, and changes its name too."""
    return NAME in former and tree.origin(RATE).prefix[:1] in (("grid",), ("random",))


def _is_for_server(optimiser: dict[str, Any], rate: Any) -> bool:
    """Return whether an optimiser is that of FedAdam and its kin, of FedAvg or FedAvgM, or of DiLoCo."""
    name = str(optimiser.get("name", "")).rpartition(":")[2]
    if name.startswith("fed") or optimiser.get("learning_rate") == 0:
        return True
    if type(rate) not in (int, float):
        return rate is not None or value_at(optimiser, ("params", "nesterov")) is True
    return rate >= LEAST_SERVER_RATE and not ADAPTIVE.search(name) and "adadelta" not in name.lower()


def default_rate(settings: Mapping[str, Any], path: Path) -> float:
    """Return the rate that the optimiser at a path gets if a scenario's plain settings state none.

    >>> sgd = {"optimiser": {"name": "sgd"}}
    >>> [default_rate({"learning": sgd | {"local_steps": rounds}}, OUTER) for rounds in (None, {"count": 5})]
    [0.1, 1.0]
    """

    def setting(path: Path) -> Any:
        return value_at(settings, path) or default_at(path)

    name = str(setting((*path, "name"))).rpartition(":")[2].lower()
    family = next(pattern for pattern in RATES if re.search(pattern, name))
    if path == OUTER and value_at(settings, ROUNDS) is not None:
        params = value_at(settings, (*OUTER, "params"))
        if family == "momentum" or (family == "sgd" and value_at(params, ["momentum"])):
            return NESTEROV_SERVER_RATE if value_at(params, ["nesterov"]) else RATES["momentum"].on_updates
        return RATES[family].on_updates
    if family == ADAM_FAMILY and setting(MODEL) in SMALL_MODELS:
        return SMALL_ADAM_RATE
    is_regression = setting(("learning", "loss", "name")) == "squared_error"
    if path == LOCAL and is_regression and family in ("sgd", "momentum"):
        return RATES[family].local * REGRESSION_SHARE
    return RATES[family].local if path == LOCAL else RATES[family].on_gradients


def rate_of(settings: dict[str, Any], path: Path) -> Any:
    """Return the stated rate of the optimiser at a path, or else the default for its name and its role."""
    return (value_at(settings, path) or {}).get("learning_rate", default_rate(settings, path))


def write_out_rates(settings: dict[str, Any]) -> None:
    """State the rate of each optimiser, but for an outer one whose default depends on whether overlap can act.

    That shows only in the validated scenario; see :func:`simdfl.scenario.rates.with_outer_rate`.
    """
    may_overlap = value_at(settings, ("protocol", "overlap")) and value_at(settings, ROUNDS) is not None
    for path in [LOCAL] if may_overlap else OPTIMISERS:
        holder = value_at(settings, path[:-1])
        if isinstance(holder, dict) and isinstance(holder.setdefault("optimiser", {}), dict):
            holder["optimiser"]["learning_rate"] = rate_of(settings, path)
