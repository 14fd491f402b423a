"""The twin of a scenario: the same training on the same network and seed, by plain all-reduce.

Overhead is a ratio to it. It has no attackers, as it would not survive them, but it keeps the faults of honest
peers, which belong to the conditions, and a job's overlap and restarts, which belong to the method.
"""

from collections.abc import Mapping, Sequence

from pydantic import BaseModel

from simdfl.plugins.protocols import SHIPPED, Traits, traits_if_valid
from simdfl.scenario.applicability import overlaps, protocol_traits, replay_steps
from simdfl.scenario.catalogue import names_at
from simdfl.scenario.inert_keys import inert_keys
from simdfl.scenario.schema import Scenario, scenario_digest
from simdfl.scenario.sections import Output, PeerTurn, RuleConfig
from simdfl.scenario.verification import derived_values

TWIN = "unverified twin"
"""The name under which it runs; no baseline's name has a space."""
PROTOCOL = "all_reduce"
"""Of a twin, unless the scenario's protocol declares another."""
OF_DEFENCES = ("learning.privacy.leakage", "protocol.verification", "contracts.assumed_byzantine")
"""Keys that a twin's protocol may read, but that concern attacks and not the training."""
MOST_PEERS = 128
LARGE_MODELS = ("resnet18", "pretrained")
"""With more peers, or with one of these models, a twin takes minutes or hours, and is run only on request."""


def unverified_twin(scenario: Scenario) -> Scenario:
    """Return the twin. Keys without effect in it have their defaults, so that scenarios can share it.

    >>> twin = unverified_twin(Scenario(name="x", chain={"block_time_s": 12}, network={"loss": 0.1}))
    >>> twin.protocol.name, twin.chain.block_time_s, twin.network.loss
    ('all_reduce', None, 0.1)
    """
    trained = _without_unused(scenario, "learning.")  # what the scenario ignores, its twin must not use
    for key in (*OF_DEFENCES, *dict(derived_values(scenario))):
        trained = _reset(trained, key.split("."))
    if trained.learning.privacy.has_central_noise:  # it goes with the server
        trained = _reset(trained, ("learning", "privacy", "dp"))
    if _twin_protocol(scenario) in SHIPPED:  # an own twin may share its protocol's parameters
        trained = _reset(trained, ("protocol", "params"))
    protocol = {"name": _twin_protocol(scenario), "rule": RuleConfig(), "replay_steps": _restarts(scenario)}
    protocol["overlap"] = overlaps(scenario)
    changes = {
        "protocol": trained.protocol.model_copy(update=protocol),
        "network": trained.network.model_copy(update={"server": None}),
        "adversaries": (),
        "turns": _faults_among(trained.turns),
        "baselines": {},
        "output": Output(),
    }
    return _without_unused(trained.model_copy(update=changes))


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
    return verifies(_traits(scenario)) and not is_large(scenario) if choice is None else choice


def verifies(traits: Traits) -> bool:
    """Return whether a protocol has an overhead of verification to measure."""
    return traits.is_checked or bool(traits.twin)


def _traits(scenario: Scenario) -> Traits:
    return traits_if_valid(scenario.protocol.name) or Traits()


def _twin_protocol(scenario: Scenario) -> str:
    return _traits(scenario).twin or PROTOCOL


def _restarts(scenario: Scenario) -> int:
    """Return the period after which a scenario's peers restart their state, and so its twin's; 0 for never."""
    period = replay_steps(scenario) if _traits(scenario).uses("protocol.replay_steps") else 0
    return period if period < scenario.protocol.steps else 0


def _faults_among(turns: Sequence[PeerTurn]) -> tuple[PeerTurn, ...]:
    return tuple(turn for turn in turns if turn.becomes in names_at("faults.name"))


def _without_unused(scenario: Scenario, below: str = "") -> Scenario:
    """Return a scenario with defaults for the keys that its protocol ignores, as far as they begin so."""
    uses, done = protocol_traits(scenario).uses, set[str]()
    # An optional section counts as a key of its own only when all inside it is as usual.
    while keys := {key for key, _ in inert_keys(scenario) if not uses(key) and key.startswith(below)} - done:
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
