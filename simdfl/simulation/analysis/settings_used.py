"""The settings with which a run has really been made: stated, default and derived ones, by their keys."""

import math
from collections.abc import Iterator, Mapping
from typing import Any

from adversaries import ADVERSARIES, ALWAYS
from simdfl.aggregation.tolerance import parameters_in_effect, stages
from simdfl.inputs.named_files import as_published
from simdfl.learning.default_parameters import add_default_parameters
from simdfl.plugins.registry import defaults_of, find, is_own
from simdfl.plugins.spelling import match
from simdfl.scenario.applicability import uses
from simdfl.scenario.contract_terms import deadlines, threshold_percent
from simdfl.scenario.inert_keys import CONDITIONS
from simdfl.scenario.manifest_settings import learning_rate
from simdfl.simulation.world import World

LONGEST_LIST = 32
"""Longer lists and mappings, such as a partition's indices, are given by their length."""
OF_THE_RUN = {*ALWAYS, "learning_rate"}
"""Parameters that a run gives itself."""


def settings_in_effect(world: World) -> dict[str, Any]:
    """Return JSON values by key path; keys that are empty, or have no effect in this run, are left out."""
    scenario = world.scenario
    tree = scenario.model_dump(exclude={"name", "description", "baselines", "output"})
    _complete_learning(tree["learning"], world)
    for group, section in zip(scenario.adversaries, tree["adversaries"], strict=True):
        _add_defaults(section, ADVERSARIES)
        section["count"] = group.size(scenario.peers.count)
    section = tree["protocol"]["rule"]
    for stage in stages(world.rule) if world.rule is not None else ():
        section["params"] = parameters_in_effect(stage) or section["params"]
        if (section := section["then"]) is None:
            break
    tree["contracts"] |= deadlines(scenario)
    if world.job is not None:
        tree["contracts"]["assumed_byzantine"] = world.job.terms.byzantine
        tree["protocol"]["rollback_steps"] = world.job.terms.rollback_steps
        tree["protocol"]["checks"] = world.job.terms.checks
        tree["beacon"]["threshold_percent"] = threshold_percent(scenario, scenario.peers.count)
    idle = {key for condition, keys in CONDITIONS if condition.holds(scenario) for key in keys}
    is_routed = scenario.network.routing == "overlay"
    settings = {
        key: value
        for key, value in _leaves(tree, "")
        if key not in idle and (uses(world.traits, key) or (is_routed and key.startswith("topology.")))
    }
    if (rounds := world.training.engine.local_steps) is not None:
        key = "learning.local_steps.moments"
        if settings.get(key) != "rescaled":
            settings[key] = "kept" if rounds.keeps_moments else "reset"
    if (region := world.network.conditions.host_region) is not None:
        settings["network.server.region"] = world.network.conditions.region_names[region]
    settings |= {key: read() for key, read in world.chosen.items()}
    return dict(sorted(settings.items()))


def _complete_learning(learning: dict[str, Any], world: World) -> None:
    outer = learning["optimiser"]
    outer["schedule"]["params"] = learning_rate(world.scenario)["params"]
    learning["compression"]["error_feedback"] = world.training.packing.feedback
    if (noise := world.training.noise) is not None:
        learning["privacy"]["dp"]["noise_multiplier"] = noise.gaussian.multiplier
    own = [outer, outer["schedule"], learning["compression"]]
    if rounds := world.scenario.learning.local_steps:
        local = learning["local_steps"]["optimiser"]
        schedule = rounds.optimiser.schedule.completed(local["learning_rate"], world.scenario.protocol.steps)
        local["schedule"]["params"] = schedule["params"]
        own += [local, local["schedule"]]
    add_default_parameters(learning)
    for section in own:
        if is_own(section["name"]):
            _add_defaults(section, {})


def _add_defaults(section: dict[str, Any], known: Mapping[str, Any]) -> None:
    """Add to a section's ``params`` the defaults of the class or function that it names."""
    found = find("name", section["name"], known, ready=object)
    if callable(found):
        defaults = {key: value for key, value in defaults_of(found).items() if key not in OF_THE_RUN}
        stated = {match(key, defaults) or key: value for key, value in section["params"].items()}
        section["params"] = defaults | stated


def _leaves(value: Any, key: str) -> Iterator[tuple[str, Any]]:
    if isinstance(value, Mapping | list | tuple) and len(value) > LONGEST_LIST:
        yield key, f"{len(value):,} entries"
    elif isinstance(value, Mapping):
        if not value and ".params." in key and not key.endswith("params"):
            yield key, "defaults"
        for name, item in value.items():
            yield from _leaves(item, f"{key}.{name}".lstrip("."))
    elif isinstance(value, list | tuple):
        if any(isinstance(item, Mapping | list | tuple) for item in value):
            yield from _leaves(dict(enumerate(value)), key)
        elif value:
            yield key, [_plain(item) for item in value]
    elif value is not None:
        yield key, _plain(value)


def _plain(value: Any) -> Any:
    """Return a value for JSON, without a path or a memory address of this machine."""
    if isinstance(value, str):
        return "".join(as_published(value))  # a plain str, without the object that a reference holds
    if isinstance(value, float):
        return float(value) if math.isfinite(value) else str(value)
    return value if value is None or isinstance(value, int) else getattr(value, "__name__", type(value).__name__)
