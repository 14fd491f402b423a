"""The optimisers' roles, names and rates, where a scenario leaves them open."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from simdfl.scenario.fields import Path
from simdfl.scenario.keys import default_at
from simdfl.scenario.parsing.locate import Tree, dotted
from simdfl.scenario.parsing.torch_objects import LOCAL, OPTIMISERS, OUTER
from simdfl.scenario.rates import ADAPTIVE, LEAST_SERVER_RATE, default_rate
from simdfl.support.trees import value_at

ROUNDS = LOCAL[:-1]


def assign_roles(tree: Tree, former: Mapping[Path, Any]) -> None:
    """Let a lone optimiser beside local steps train these, unless it is a server's; the outer one then averages.

    If a change has replaced only the rate, the `former` one decides, so that the optimiser keeps its role
    throughout a sweep over rates.
    """
    rounds = value_at(tree.value, ROUNDS)
    outer = tree.value["learning"].setdefault("optimiser", {}) if isinstance(rounds, dict) else None
    if not isinstance(outer, dict):
        return
    former_rate = None if (*OUTER, "name") in former else former.get((*OUTER, "learning_rate"))
    rate = outer.get("learning_rate") if former_rate is None else former_rate
    if outer and rounds.get("optimiser", {}) == {} and not _is_for_server(outer, rate):
        rounds["optimiser"] = {"name": default_at((*OUTER, "name"))} | outer
        outer.clear()
        moved = {(*LOCAL, *path[2:]): origin for path, origin in tree.origins.items() if path[:2] == OUTER}
        tree.origins = tree.origins | moved
    if not outer.get("params"):  # these are momentum's
        outer.setdefault("name", "sgd")


def _is_for_server(optimiser: dict[str, Any], rate: Any) -> bool:
    """Return whether an optimiser is that of FedAdam and its kin, of FedAvg or FedAvgM, or of DiLoCo."""
    name = str(optimiser.get("name", "")).rpartition(":")[2]
    if name.startswith("fed") or optimiser.get("learning_rate") == 0:
        return True
    if type(rate) not in (int, float):
        return rate is not None or value_at(optimiser, ("params", "nesterov")) is True
    return rate >= LEAST_SERVER_RATE and not ADAPTIVE.search(name)


def rate_of(settings: dict[str, Any], path: Path) -> Any:
    """Return the stated rate of the optimiser at a path, or else the default for its name and its role."""
    return (value_at(settings, path) or {}).get("learning_rate", default_rate(settings, dotted(path)))


def write_out_rates(settings: dict[str, Any]) -> None:
    """State the rate of each optimiser."""
    for path in OPTIMISERS:
        holder = value_at(settings, path[:-1])
        if isinstance(holder, dict) and isinstance(holder.setdefault("optimiser", {}), dict):
            holder["optimiser"]["learning_rate"] = rate_of(settings, path)
