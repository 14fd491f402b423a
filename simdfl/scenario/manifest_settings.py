"""What a job declares of its scenario: only what differs from the defaults, so that a new key moves no digest."""

from __future__ import annotations

import json
from functools import cache
from typing import Any

from pydantic import ValidationError, create_model

from simdfl.scenario.applicability import UNDECLARED, by_section, marked
from simdfl.scenario.fields import Section
from simdfl.scenario.schema import Scenario

_UNDECLARED = by_section(marked(Scenario, UNDECLARED))
OUTSIDE = set(_UNDECLARED[""])
"""The sections that a job does not declare: adversaries, faults, churn, the network, and where results go."""
WITHOUT_EFFECT = {section: set(names) for section, names in _UNDECLARED.items() if section}
"""Nor, by section, what only other protocols use, or the simulation: a manifest's reader would believe it."""


def _excluded() -> dict[str, Any]:
    """Return the undeclared keys as the tree that pydantic's ``exclude`` takes."""
    tree: dict[str, Any] = {}
    for section, names in WITHOUT_EFFECT.items():
        branch = tree
        for part in section.split("."):
            branch = branch.setdefault(part, {})
        branch.update(dict.fromkeys(names, True))
    return tree | dict.fromkeys(OUTSIDE, True)


def declare(scenario: Any) -> dict[str, Any]:
    """Return the declared settings of a scenario that differ from the defaults, as JSON values."""
    excluded = _excluded()
    if scenario.learning.privacy.data == "public":  # the older keys of a partition are declared as the new one
        learning = scenario.learning.model_copy(update={"partition": scenario.learning.chosen_partition})
        scenario = scenario.model_copy(update={"learning": learning})
        excluded["learning"]["privacy"] = True
    settings = scenario.model_dump(mode="json", exclude=excluded, exclude_defaults=True)
    rounds = settings.get("learning", {}).get("local_steps") or {}
    if rounds.get("moments") == "reset" and not scenario.protocol.replay_steps:
        del rounds["moments"]  # without replays, that is the default of a job
    return {key: value for key, value in settings.items() if value != {}}


def complete(declared: Any) -> Any:
    """Return declared settings with all defaults filled in: sections and keys are a scenario's.

    Raises
    ------
    ValueError
        If they are not what :func:`declare` can have written.

    >>> complete({"seed": 3}).protocol.name
    'verified'
    """
    try:
        settings = _settings().model_validate_json(json.dumps(declared))
    except ValidationError as error:
        where = ".".join(map(str, error.errors()[0]["loc"]))
        raise ValueError(f"its configuration has an impossible {where or 'form'}") from None
    if declare(settings) != declared:
        raise ValueError("its configuration has settings without an effect")
    return settings


@cache
def _settings() -> type[Section]:
    """Return the declared part of a scenario as a model, without the checks that need the other parts."""
    fields: dict[str, Any] = {
        name: (field.annotation, field) for name, field in Scenario.model_fields.items() if name not in OUTSIDE
    }
    return create_model("DeclaredSettings", __base__=Section, **fields)


def learning_rate(settings: Any) -> dict[str, Any]:
    """Return the schedule as :func:`~simdfl.learning.optimisation.optimisers.make_optimiser` takes it.

    A cosine ends with the run unless told otherwise.

    Parameters
    ----------
    settings : Scenario, or what :func:`complete` returns
        What the job declares.
    """
    optimiser = settings.learning.optimiser
    return dict(optimiser.schedule.completed(optimiser.learning_rate, settings.protocol.steps))
