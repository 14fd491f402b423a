"""Torch's optimisers, schedulers and losses, and functions of the step, written out as plain settings.

A run, its workers and its audit then need neither these objects nor torch. A class needs the ``params`` beside
it, and a schedule the number of steps, so they are read only now, after all changes.
"""

import re
from collections.abc import Iterator
from typing import Any

from simdfl.errors import UserError
from simdfl.notices import Notice
from simdfl.plugins import step_functions, torch_recipes
from simdfl.plugins.torch_recipes import Settings
from simdfl.scenario.fields import Path
from simdfl.scenario.keys import default_at
from simdfl.scenario.parsing.locate import NameRead, Tree, dotted
from simdfl.scenario.parsing.torch_objects import (
    LOCAL,
    LOSS,
    OPTIMISERS,
    OUTER,
    in_torch,
    loss_settings,
    target_of,
)
from simdfl.scenario.resolve.optimisers import rate_of
from simdfl.support.trees import value_at

STEPS = ("protocol", "steps")
SCHEDULER_NAME = re.compile(r"([A-Z]\w*LR|CosineAnnealingWarmRestarts|ReduceLROnPlateau)")
MOST_RATES = 15_000
"""With more, the tables of both optimisers would not fit into a scenario file."""


def write_out_recipe(tree: Tree) -> None:
    """Write out the loss and the optimisers of a tree that is about to be validated, in place.

    Raises
    ------
    UserError
        If an option cannot be honoured.
    """
    if _is_section(tree, LOSS):
        _write_out_loss(tree)
    for path in OPTIMISERS:
        if _is_section(tree, path):
            _write_out_optimiser(tree, path)


def write_out_schedules(tree: Tree) -> Iterator[Notice]:
    """Do the same for the schedules, once the optimisers have their roles, and yield the notices."""
    for path in OPTIMISERS:
        if _is_section(tree, (*path, "schedule")):
            yield from _write_out_schedule(tree, path)


def _source(tree: Tree, path: Path) -> Any:
    """Return the object from which the optimiser at `path` was read, or None."""
    name = value_at(tree.value, (*path, "name"))
    return name.source if isinstance(name, NameRead) else None


def _scheduled(tree: Tree, path: Path) -> Any:
    """Return the optimiser object of the scheduler at `path`, or None."""
    schedule = target_of(value_at(tree.value, (*path, "schedule", "name")))
    return schedule.optimizer if torch_recipes.is_scheduler(schedule) else None


def _keep_for_clients(tree: Tree, plain: Tree, clients: Any) -> None:
    """Take from the outer optimiser what the `clients`' object has brought; their scheduler becomes theirs."""
    outer = value_at(plain.value, OUTER)
    if _scheduled(tree, OUTER) is clients:
        value_at(plain.value, LOCAL).setdefault("schedule", outer.pop("schedule"))
    if _source(tree, OUTER) is clients:
        outer |= {"name": "sgd", "params": {}, "decay_groups": []}
    if outer.get("name") == "sgd" and outer.get("learning_rate") == torch_recipes.first_rate(clients):
        outer["learning_rate"] = 1.0


def check_optimiser_objects(tree: Tree, plain: Tree) -> Iterator[Notice]:
    """Keep the clients' optimiser from the server in `plain`, and refuse one that lacks its scheduler.

    `plain` is the written-out `tree`, in which names no longer know their objects.
    """
    clients = _source(tree, LOCAL) or _scheduled(tree, LOCAL)
    is_shared = clients is not None and clients in (_source(tree, OUTER), _scheduled(tree, OUTER))
    if is_shared:
        _keep_for_clients(tree, plain, clients)
        yield Notice(
            f"{dotted(OUTER)} applies each round's update, so the clients' optimiser and its scheduler count "
            f"only under {dotted(LOCAL)}; for FedAvg, state {dotted(OUTER)}: {{name: sgd, learning_rate: 1}}.",
            "clients_optimiser",
            dotted(OUTER),
        )
    for path in [LOCAL] if is_shared else OPTIMISERS:
        source, key = _source(tree, path), dotted((*path, "schedule"))
        if source and "initial_lr" in source.param_groups[0] and not value_at(plain.value, (*path, "schedule")):
            raise UserError(
                f"{_place(tree, path)}: has a scheduler that was not given, so its rate would stay constant; "
                f"give that scheduler as {key}, or state constant there"
            )


def _is_section(tree: Tree, path: Path) -> bool:
    section = value_at(tree.value, path)
    is_named = isinstance(section, dict) and isinstance(section.get("name"), str)
    return is_named and isinstance(section.get("params", {}), dict)


def _place(tree: Tree, path: Path) -> str:
    return tree.origin((*path, "name")).at(path)


def _options(section: Settings) -> Settings:
    return {key: target_of(value) for key, value in section.get("params", {}).items()}


def _write_out_loss(tree: Tree) -> None:
    section = value_at(tree.value, LOSS)
    section |= loss_settings(_place(tree, LOSS), target_of(section["name"]), _options(section))


def _write_out_optimiser(tree: Tree, path: Path) -> None:
    section, place = value_at(tree.value, path), _place(tree, path)
    thing, options = target_of(section["name"]), _options(section)
    if (named := in_torch(thing)) in torch_recipes.OPTIMISERS:
        thing = torch_recipes.torch_class(place, "torch.optim", named)
    elif named:  # it is refused with its equivalent
        section["name"] = f"torch.optim:{named}"
    if torch_recipes.is_optimiser_class(thing):
        rate = section.get("learning_rate", options.get("lr"))
        if options.get("lr", rate) != rate:
            raise UserError(f"{place}: params.lr differs from learning_rate; keep one")
        options |= {} if rate is None else {"lr": rate}
        settings = torch_recipes.optimiser_settings(place, torch_recipes.built_optimiser(place, thing, options))
        section |= settings | {"decay_groups": section.get("decay_groups", [])}
    elif section["name"] in ("adam", "adamw") and "betas" in options:
        betas = options["betas"]
        if not isinstance(betas, list) or len(betas) != 2 or options.keys() & {"b1", "b2"}:
            raise UserError(f"{place}: params.betas stands for b1 and b2; give these two numbers once")
        others = {key: value for key, value in section["params"].items() if key != "betas"}
        section["params"] = others | {"b1": betas[0], "b2": betas[1]}


def _write_out_schedule(tree: Tree, path: Path) -> list[Notice]:
    """Put a table in place of a scheduler or a function of the step; `path` is that of its optimiser."""
    optimiser, place = value_at(tree.value, path), _place(tree, (*path, "schedule"))
    rate = rate_of(tree.value, path)
    steps = value_at(tree.value, STEPS) or default_at(STEPS)
    if type(rate) not in (int, float) or type(steps) is not int or rate < 0 or steps < 1:
        return []  # validation refuses these
    found = _rates(place, optimiser["schedule"], rate, min(steps, MOST_RATES))
    if found is None:
        return []
    factors, own_rate = found
    if steps > MOST_RATES:
        raise UserError(
            f"{place}: becomes a table of {MOST_RATES:,} steps at most, and the run has {steps:,}; use cosine, "
            "step or milestones, or name a function as module:Name"
        )
    rounded = [float(f"{factor:.9g}") for factor in factors]  # more digits than float32 has
    optimiser["schedule"] |= {"name": "table", "params": {"factors": rounded}}
    if own_rate is None or own_rate == rate:
        return []
    is_stated = "learning_rate" in optimiser
    optimiser["learning_rate"] = own_rate
    return [step_functions.about_ignored_rate(dotted((*path, "learning_rate")))] if is_stated else []


def _rates(place: str, schedule: Settings, rate: float, steps: int) -> tuple[list[float], float | None] | None:
    """Return a schedule's factors, and the learning rate if it sets that; None if the run makes the schedule."""
    name, options = schedule["name"], _options(schedule)
    thing = target_of(name)
    if type(name) is str and (named := in_torch(name) or (SCHEDULER_NAME.fullmatch(name) and name)):
        thing = torch_recipes.torch_class(place, "torch.optim.lr_scheduler", named)
    if torch_recipes.is_scheduler(thing):
        if options:
            raise UserError(f"{place}: a scheduler object has its options already; remove params")
        scheduler = name.copy_of_target()
        rates = torch_recipes.scheduled_rates(place, scheduler, steps)
        return _factors(place, rates, torch_recipes.first_rate(scheduler.optimizer)), None
    if step_functions.takes_optimiser(thing):
        scheduler = torch_recipes.built_scheduler(place, thing, options, rate)
        base = torch_recipes.first_rate(scheduler.optimizer)
        return _factors(place, torch_recipes.scheduled_rates(place, scheduler, steps), base), base
    if step_functions.takes_step(thing, options):
        rates = step_functions.rates_of(place, step_functions.bound(place, thing, options, rate), steps)
        base = rate if step_functions.rate_parameter(thing) else max(rates)
        return _factors(place, rates, base), base
    return None


def _factors(place: str, rates: list[float], base: float) -> list[float]:
    if base == 0 and any(rates):
        raise UserError(f"{place}: gives multiples of the optimiser's learning rate, which is 0; use one above 0")
    return [rate / base if base else 0.0 for rate in rates]
