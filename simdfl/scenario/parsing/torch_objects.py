"""The settings that an optimiser, a scheduler or a loss of torch brings along as an object.

They are read when the object is put into a scenario, so that later changes override them.
"""

import re
import sys
from collections.abc import Callable
from functools import partial
from typing import Any

from simdfl.errors import UserError
from simdfl.plugins import torch_recipes
from simdfl.plugins.references import Reference, references_in
from simdfl.plugins.torch_recipes import Settings
from simdfl.scenario.fields import Path
from simdfl.scenario.parsing.locate import NameRead, dotted

LOSS = ("learning", "loss")
OUTER, LOCAL = OPTIMISERS = (("learning", "optimiser"), ("learning", "local_steps", "optimiser"))
TORCH_NAME = re.compile(r"(?:torch\.(?:optim|nn)[\w.]*[.:]|(?:optim|nn|lr_scheduler)\.(?:\w+\.)*)([A-Za-z]\w*)")


def holds_recipe(value: Any) -> bool:
    """Return whether plain data hold an optimiser, a scheduler or a loss of torch as an object."""
    things = (target_of(reference) for reference in references_in(value) if "torch" in sys.modules)
    return any(
        torch_recipes.is_optimiser(one)
        or torch_recipes.is_scheduler(one)
        or _is_loss(one)
        or _makes_optimiser(one)
        for one in things
    )


def _is_loss(thing: Any) -> bool:
    return torch_recipes.loss_kind(thing) == type(thing).__name__


def _makes_optimiser(thing: Any) -> bool:
    return isinstance(thing, partial) and torch_recipes.is_optimiser_class(thing.func)


def implied_by(path: Path, value: Any, place: str, stated: Callable[[Path], Any]) -> tuple[Path, Settings]:
    """Return the section that an object at `path` fills in, and its settings; none for any other value.

    `place` begins messages, and `stated` returns what else the scenario and these changes have at a path.
    """
    section = path[:-1]
    is_schedule = section[:-1] in OPTIMISERS and section[-1] == "schedule"
    if type(value) is not Reference or path[-1] != "name" or not (is_schedule or section in (LOSS, *OPTIMISERS)):
        return section, {}
    thing = value.target
    if section == LOSS:
        return section, loss_settings(place, thing, {}) if _is_loss(thing) else {}
    if is_schedule:
        section = section[:-1]
        if not torch_recipes.is_scheduler(thing):
            return section, {}
        thing = thing.optimizer
        if stated((*section, "name")) is not None:
            return section, {"learning_rate": torch_recipes.first_rate(thing)}
        if not torch_recipes.is_optimiser(thing):
            raise UserError(
                f"{place}: belongs to a {type(thing).__name__}, which is not read; set {dotted(section)}.name"
            )
    elif _makes_optimiser(thing):
        thing = torch_recipes.built_optimiser(place, thing, {})
    if not torch_recipes.is_optimiser(thing):
        return section, {}
    model = target_of(stated(("learning", "model", "name")))
    torch_recipes.check_covers(place, thing, model)
    settings = torch_recipes.optimiser_settings(place, thing, model)
    name = settings["name"] = NameRead(settings["name"])
    name.source = thing
    return section, settings


def target_of(value: Any) -> Any:
    """Return the object that a value stands for; any other value as it is."""
    return value.target if type(value) is Reference else value


def in_torch(name: Any) -> str:
    """Return the last part of a text such as ``torch.optim.SGD`` or ``torch.nn:MSELoss``; else an empty one."""
    found = TORCH_NAME.fullmatch(name) if type(name) is str else None
    return found[1] if found else ""


def loss_settings(place: str, thing: Any, options: Settings) -> Settings:
    """Return the settings for a loss of torch, as an object, a class, a function or a name; else none."""
    if isinstance(thing, partial) and not thing.args:
        thing, options = thing.func, thing.keywords | options
    if _is_loss(thing):
        options = torch_recipes.loss_options(place, thing) | options
    named = in_torch(thing)
    kind = torch_recipes.LOSS_FUNCTIONS.get(named, named) or torch_recipes.loss_kind(thing)
    return torch_recipes.loss_settings(place, kind, options) if kind and kind in torch_recipes.LOSSES else {}
