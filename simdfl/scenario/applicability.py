"""Where a scenario key applies: the marks that its field carries, as in ``Annotated[Count, LIVE]``.

A key without marks has an effect in every run, is declared in a job's manifest if its section is, and must keep
its default in a live run. A mark on a section covers all keys in it. A list counts as one key, so the fields of
its entries take no marks.

A protocol lists the keys that only it and its like read (``Traits.keys``), as no field knows a user's protocol.
"""

from collections import ChainMap
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from inspect import get_annotations
from types import UnionType
from typing import Any, get_args

from pydantic import BaseModel
from pydantic.fields import FieldInfo

from simdfl.plugins.protocols import OPTIONAL_KEYS, Traits, traits_if_valid


@dataclass(frozen=True)
class Mark:
    """A property that a key has whatever the other settings are."""

    meaning: str


LIVE = Mark("A live run accepts other values than the default.")
IGNORED_LIVE = Mark("A live run accepts other values than the default, and ignores them with a notice.")
UNDECLARED = Mark("A job's manifest leaves it out, as it concerns only the simulation or other protocols.")
MUST_APPLY = Mark("It is refused, in place of a notice, if none of the protocols that run uses it.")
DERIVED = Mark("Unless it is stated, a verified job derives it; see :mod:`simdfl.scenario.verification`.")
HALF_PERCENT = 50
"""Shares that recover the secret of a dealing with only one, % of the receivers."""


@dataclass(frozen=True)
class NoEffect:
    """A condition under which a key has no effect. Of several on one field, a notice names the first that holds.

    Parameters
    ----------
    words : str
        What follows "has no effect" in the notice.
    holds : callable
        Takes the whole scenario.
    cure : str
        The setting that ends the condition, if a refusal is to offer one.
    """

    words: str
    holds: Callable[[Any], Any]
    cure: str = ""


def protocol_traits(scenario: Any) -> Traits:
    """Return the traits of a scenario's protocol; one that does not exist is taken to use every key."""
    return traits_if_valid(scenario.protocol.name) or Traits(keys=OPTIONAL_KEYS)


def is_routed(scenario: Any) -> bool:
    """Return whether the topology carries the peers' direct messages."""
    return scenario.network.routing == "overlay" and not protocol_traits(scenario).is_star


def uses_overlay(scenario: Any) -> bool:
    """Return whether the topology carries any of the protocol's messages."""
    return protocol_traits(scenario).uses("topology") or is_routed(scenario)


def needs_evidence(settings: Any) -> bool:
    """Return whether it takes more than public data to recompute what a peer has sent."""
    learning = settings.learning
    has_secret_residual = learning.compression.feedback > 0 and not settings.protocol.replay_steps
    is_private = learning.privacy.data == "private" or has_secret_residual
    return bool(is_private or settings.protocol.arithmetic.name == "tolerant")


def replays_moments(settings: Any) -> bool:
    """Return whether a verified job's local optimiser keeps moments within a period; plain SGD has none."""
    rounds = settings.learning.local_steps
    if not settings.protocol.replay_steps or rounds is None or rounds.moments == "reset":
        return False
    return bool(rounds.optimiser.name != "sgd" or rounds.optimiser.params.get("momentum"))


def replay_steps(settings: Any) -> int:
    """Return the period after which a verified job's peers restart their state; 0 if they replay none."""
    has_state = settings.learning.compression.feedback > 0 or replays_moments(settings)
    return int(min(settings.protocol.replay_steps, settings.protocol.steps)) if has_state else 0


def _where_staked(holds: Callable[[Any], Any]) -> Callable[[Any], Any]:
    return lambda settings: protocol_traits(settings).has_stakes and holds(settings)


def _downloads_weights(settings: Any) -> bool:
    protocol = settings.protocol
    return protocol_traits(settings).has_server and (protocol.participation < 1 or protocol.download == "weights")


OBSTACLES_TO_OVERLAP = (
    NoEffect(
        "where only validators can recompute an update, as each step waits for them",
        _where_staked(needs_evidence),
        "public data, exact or portable arithmetic, and no error feedback without protocol.replay_steps",
    ),
    NoEffect(
        "with canaries, which are drawn only when their step opens",
        _where_staked(lambda settings: settings.protocol.canary_permille),
        "protocol.canary_permille: 0",
    ),
    NoEffect(
        "with validators, which begin only when their step opens",
        _where_staked(lambda settings: settings.protocol.validators),
        "protocol.validators: 0 and protocol.checks: all",
    ),
    NoEffect(
        "where clients download weights, as they then lack the optimiser's state for a forecast",
        _downloads_weights,
        "protocol.participation: 1 and protocol.download: aggregate",
    ),
)


def overlaps(settings: Any) -> bool:
    """Return whether a job's peers compute each update while those of the step before travel."""
    is_asked = settings.protocol.overlap and protocol_traits(settings).uses("protocol.overlap")
    return bool(is_asked) and not any(obstacle.holds(settings) for obstacle in OBSTACLES_TO_OVERLAP)


def can_convict(settings: Any) -> bool:
    """Return whether a job has validators, or checkers that can work."""
    return bool(settings.protocol.validators or (settings.protocol.checks and not needs_evidence(settings)))


def has_grace(settings: Any) -> bool:
    """Return whether a job's phases wait only a grace for the peers beyond their quorum."""
    return bool(settings.contracts.grace_percent) and settings.contracts.absence == "pause"


def obstacle_to_pausing(settings: Any) -> tuple[str, str] | None:
    """Return why a job could not pause, and the setting that removes this obstacle."""
    beacon = settings.beacon
    if settings.protocol.anchoring.policy == "epoch":
        return "the sidechain cannot pause, as its peers make its blocks", "protocol.anchoring.policy: step"
    if not beacon.scheme.startswith("pvss"):
        return f"pause recovers absent peers' secrets, which {beacon.scheme} cannot", "beacon.scheme: pvss_ldei"
    if (beacon.threshold_percent or 0) > HALF_PERCENT:
        why = "under pause, recovering a packed secret would expose its dealer's next ones"
        return why, f"beacon.threshold_percent: {HALF_PERCENT}"
    return None


@cache
def fields_by_key(model: type[BaseModel]) -> Mapping[str, FieldInfo]:
    """Return the fields of a model and of its sections by key path, without entering lists or recursion."""
    return {key: section.model_fields[name] for key, section, name in _walk(model)}


@cache
def marks_by_key(model: type[BaseModel]) -> Mapping[str, list[Mark | NoEffect]]:
    """Return the marks of each key. They are read from the annotations: pydantic 2.9 keeps one of each type."""
    return {
        key: [mark for mark in get_args(_annotations(section)[name]) if isinstance(mark, Mark | NoEffect)]
        for key, section, name in _walk(model)
    }


@cache
def _annotations(model: type[BaseModel]) -> Mapping[str, Any]:
    own = (base for base in model.__mro__ if base not in BaseModel.__mro__)
    return ChainMap(*(get_annotations(base, eval_str=True) for base in own))


def _walk(model: type[BaseModel]) -> Iterator[tuple[str, type[BaseModel], str]]:
    """Yield each key path with the section that holds it, and its name there."""
    for name, field in model.model_fields.items():
        yield name, model, name
        annotation: Any = field.annotation
        for kind in get_args(annotation) if isinstance(annotation, UnionType) else [annotation]:
            if isinstance(kind, type) and issubclass(kind, BaseModel) and kind is not model:
                yield from ((f"{name}.{key}", section, last) for key, section, last in _walk(kind))


def marked(model: type[BaseModel], *marks: Mark) -> list[str]:
    """Return the key paths of the fields that carry one of the marks, in the schema's order."""
    return [key for key, found in marks_by_key(model).items() if any(mark in found for mark in marks)]


def is_within(key: str, sections: Iterable[str]) -> bool:
    """Return whether a key is one of `sections`, or lies below one.

    >>> is_within("network.server.uplink_mbps", ["network.server"]), is_within("peers.count", ["peer"])
    (True, False)
    """
    return any(f"{key}.".startswith(f"{section}.") for section in sections)


def by_section(keys: Iterable[str]) -> dict[str, list[str]]:
    """Return the last parts of key paths by what precedes them.

    >>> by_section(["seed", "peers.count", "peers.device"])
    {'': ['seed'], 'peers': ['count', 'device']}
    """
    sections: dict[str, list[str]] = {}
    for key in keys:
        section, _, name = key.rpartition(".")
        sections.setdefault(section, []).append(name)
    return sections
