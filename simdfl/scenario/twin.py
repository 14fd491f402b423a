"""The twin of a scenario: the same training on the same network and seed, by plain all-reduce.

Overhead is a ratio to it. It has no attackers, as it would not survive them, but it keeps the faults of honest
peers, which belong to the conditions, and a job's overlap and restarts, which belong to the method. A key's field
says where the twin has another value than the scenario (:mod:`simdfl.scenario.marks`).
"""

from collections.abc import Mapping, Sequence

from pydantic import BaseModel

from simdfl.plugins.protocols import SHIPPED, Traits
from simdfl.scenario.applicability import uses
from simdfl.scenario.catalogue import names_at
from simdfl.scenario.inert_keys import inert_keys
from simdfl.scenario.marks import IN_TWIN_IF_ACTING, NOT_IN_TWIN, InTwin, is_within, marked, marks_of_kind
from simdfl.scenario.schema import Scenario, scenario_digest
from simdfl.scenario.sections import PeerTurn, RuleConfig
from simdfl.scenario.verification import derived_values

TWIN = "unverified twin"
"""The name under which it runs; no baseline's name has a space."""
PROTOCOL = "all_reduce"
"""Of a twin, unless the scenario's protocol declares another."""
MOST_PEERS = 128
LARGE_MODELS = ("resnet18", "pretrained")
"""With more peers, or with one of these models, a twin takes minutes or hours, and is run only on request."""


def unverified_twin(scenario: Scenario) -> Scenario:
    """Return the twin. Keys without effect in it have their defaults, so that scenarios can share it.

    >>> twin = unverified_twin(Scenario(name="x", chain={"block_time_s": 12}, network={"loss": 0.1}))
    >>> twin.protocol.name, twin.chain.block_time_s, twin.network.loss
    ('all_reduce', None, 0.1)
    """
    twin = _without_unused(scenario, "learning.")  # what the scenario ignores, its twin must not use
    inert = dict(inert_keys(scenario))
    ignored = [key for key in inert if is_within(key, marked(Scenario, IN_TWIN_IF_ACTING))]
    for key in (*marked(Scenario, NOT_IN_TWIN), *ignored, *dict(derived_values(scenario))):
        twin = _reset(twin, key.split("."))
    for key, mark in marks_of_kind(Scenario, InTwin):
        if _has_key(twin, key):
            twin = twin.with_value(key, mark.value(scenario))
    if twin.learning.privacy.has_central_noise:  # it goes with the server
        twin = _reset(twin, ("learning", "privacy", "dp"))
    if _twin_protocol(scenario) in SHIPPED:  # an own twin may share its protocol's parameters
        twin = _reset(twin, ("protocol", "params"))
    twin = twin.with_value("protocol.name", _twin_protocol(scenario))
    twin = twin.with_value("turns", _faults_among(twin.turns))
    return _without_unused(twin)


def is_own_twin(scenario: Scenario) -> bool:
    """Return whether a scenario is plain all-reduce without attackers."""
    is_plain = scenario.protocol.name == _twin_protocol(scenario) and scenario.protocol.rule == RuleConfig()
    return is_plain and not scenario.byzantine_count and _faults_among(scenario.turns) == scenario.turns


def twin_digest(scenario: Scenario) -> str:
    """Return a digest that is equal for scenarios with the same twin."""
    return scenario_digest(unverified_twin(scenario))


def twin_among(scenario: Scenario, others: Mapping[str, Scenario]) -> str | None:
    """Return the name of the scenario among `others` that gives the results of the twin of `scenario`."""
    plain = {name: other for name, other in others.items() if is_own_twin(other)}
    return next((name for name, other in plain.items() if twin_digest(other) == twin_digest(scenario)), None)


def is_large(scenario: Scenario) -> bool:
    """Return whether the twin is too costly to be run unasked."""
    return scenario.peers.count > MOST_PEERS or scenario.learning.model.name in LARGE_MODELS


def wants_twin(scenario: Scenario, choice: bool | None) -> bool:
    """Return whether the twin is to be run: as chosen, else if the protocol verifies and the job is not large."""
    if is_own_twin(scenario):
        return False
    return verifies(scenario.traits) and not is_large(scenario) if choice is None else choice


def verifies(traits: Traits) -> bool:
    """Return whether a protocol has an overhead of verification to measure."""
    return traits.is_checked or bool(traits.twin)


def _twin_protocol(scenario: Scenario) -> str:
    return scenario.traits.twin or PROTOCOL


def _has_key(scenario: Scenario, key: str) -> bool:
    """Return whether the sections around a key are there; optional ones may not be."""
    section: object = scenario
    for name in key.split(".")[:-1]:
        section = getattr(section, name, None)
    return section is not None


def _faults_among(turns: Sequence[PeerTurn]) -> tuple[PeerTurn, ...]:
    return tuple(turn for turn in turns if turn.becomes in names_at("faults.name"))


def _without_unused(scenario: Scenario, below: str = "") -> Scenario:
    """Return a scenario with defaults for the keys that its protocol ignores, as far as they begin so."""
    traits, done = scenario.traits, set[str]()
    # An optional section counts as a key of its own only when all inside it is as usual.
    while (
        keys := {key for key, _ in inert_keys(scenario) if not uses(traits, key) and key.startswith(below)} - done
    ):
        for key in sorted(keys):
            scenario = _reset(scenario, key.split("."))
        done |= keys
    return scenario


def _reset[AnySection: BaseModel](section: AnySection, path: Sequence[str]) -> AnySection:
    """Return a section with the default at a path; a key without a default takes its section along."""
    value = type(section).model_fields[path[0]].get_default(call_default_factory=True)
    inner = getattr(section, path[0])
    if path[1:] and inner is not None and not type(inner).model_fields[path[1]].is_required():
        value = _reset(inner, path[1:])
    return section.model_copy(update={path[0]: value})
