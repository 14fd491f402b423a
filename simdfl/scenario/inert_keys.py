"""Which keys of a scenario have no effect under which conditions: a run that sets one says so in a notice.

The conditions stand on the keys' fields (:mod:`simdfl.scenario.applicability`).
``tests/scenario/test_scenario_every_key.py`` changes every key in every protocol, and holds them against the
results.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from operator import attrgetter
from typing import Any

from pydantic import BaseModel

from simdfl.notices import INERT_KEY, Notice
from simdfl.plugins.protocols import SHIPPED
from simdfl.scenario.applicability import (
    DERIVED,
    NoEffect,
    is_within,
    marked,
    marks_by_key,
    protocol_traits,
)
from simdfl.scenario.applicability import is_routed as is_routed
from simdfl.scenario.fields import default_of
from simdfl.scenario.schema import Scenario
from simdfl.scenario.sections import Protocol
from simdfl.support.formatting import listed

ASKING = (
    *("topology", "network.latency", "network.bandwidth", "network.jitter"),
    *("learning.worker_momentum", "learning.initial_spread", "learning.compression.error_feedback"),
    *("protocol.clip_radius", "protocol.download", "protocol.arithmetic", "protocol.overlap"),
    "protocol.gossip.degree",
)
"""The keys that name a method or a condition, so that a run which ignores one answers another question. The other
keys tune a part, such as the chain, and a run without that part is still the one that was asked for."""


@dataclass(frozen=True)
class Idle:
    """A stated setting that cannot act in a run.

    Parameters
    ----------
    key : str
        Where it is stated.
    sentence, cure : str
        Why it cannot act, beginning with the key; and what to do if no run uses it.
    part : str
        Which part of the key's value is meant, if not the whole.
    """

    key: str
    sentence: str
    cure: str
    part: str = ""

    @property
    def kind(self) -> tuple[str, str]:
        """What identifies the setting in all runs of a comparison."""
        return self.key, self.part

    @property
    def notice(self) -> Notice:
        """The fact that a run states if it goes on."""
        return Notice(f"{self.sentence}.", INERT_KEY, self.key)


def has_own_graph(scenario: Scenario) -> bool:
    """Return whether the user gives the graph, or the code that draws it."""
    return (
        scenario.topology.name in ("from_file", "graph_sequence", "mixing_matrix")
        or ":" in scenario.topology.name
    )


DERIVED_KEYS = frozenset(marked(Scenario, DERIVED))
CONDITIONS = tuple(
    (mark, frozenset(key for key in marks_by_key(Scenario) if is_within(key, [path])))
    for path, marks in marks_by_key(Scenario).items()
    for mark in marks
    if isinstance(mark, NoEffect)
)
"""The conditions of all fields, each with the keys that it covers."""


def changed_keys(section: BaseModel, other: Any = None, path: str = "") -> Iterator[str]:
    """Yield the keys whose values differ from those of another scenario or section, or from their defaults.

    A list, and a section that only one of the two has, count as one key. Derived values do not count.

    >>> list(changed_keys(Scenario(name="x", seed=2, peers={"count": 16, "speed_spread": 0.5})))
    ['name', 'seed', 'peers.speed_spread']
    """
    for key, field in type(section).model_fields.items():
        is_derived = f"{path}{key}" in DERIVED_KEYS and key not in section.model_fields_set
        if is_derived or field.exclude:
            continue
        value = getattr(section, key)
        usual = default_of(type(section), key) if other is None else getattr(other, key)
        if value == usual:
            continue
        if isinstance(value, BaseModel):
            inside = list(changed_keys(value, usual, f"{path}{key}."))
            yield from inside or ([f"{path}{key}"] if usual is None else [])
        else:
            yield f"{path}{key}"


def is_changed(scenario: Scenario, key: str) -> bool:
    """Return whether a key, or any key below it, differs from its default."""
    return any(is_within(changed, [key]) for changed in changed_keys(scenario))


def inert_keys(scenario: Scenario) -> Iterator[tuple[str, str]]:
    """Yield each key that is set and has no effect, with the words that say why."""
    protocol, traits = scenario.protocol.name, protocol_traits(scenario)
    for key in changed_keys(scenario):
        if key.startswith("topology.") and (has_own_graph(scenario) or is_routed(scenario)):
            continue  # it names and counts the peers, and its links can have values: the overlay has the notices
        if key == "learning.local_steps.moments" and attrgetter(key)(scenario) == "reset":
            continue  # every protocol and optimiser obeys it; only rescaling depends on them
        if not traits.uses(key):
            yield key, f"in the protocol {protocol!r}"
        elif found := _condition(scenario, key):
            yield key, found.words


def _condition(scenario: Scenario, key: str) -> NoEffect | None:
    """Return the first condition that holds of those under which a key has no effect."""
    return next((mark for mark, keys in CONDITIONS if key in keys and mark.holds(scenario)), None)


def idle_keys(scenario: Scenario) -> Iterator[Idle]:
    """Yield those inert keys that belong to the scenario's question.

    A complete topology says what happens anyway, and nobody takes a server for an overlay.
    """
    is_graph_harmless = protocol_traits(scenario).is_star or scenario.topology.name == "complete"
    for key, words in inert_keys(scenario):
        if is_within(key, ASKING) and not (is_graph_harmless and is_within(key, ["topology"])):
            yield Idle(key, f"{key} has no effect {words}", _way_out(scenario, key))


def _way_out(scenario: Scenario, key: str) -> str:
    """Return the cure for a key that no run uses."""
    traits = protocol_traits(scenario)
    if is_within(key, ["topology"]):
        return "leave it out, or set network.routing: overlay"
    if traits.uses(key) and (found := _condition(scenario, key)) and found.cure:
        return f"leave it out, or use {found.cure}"
    user = None if traits.uses(key) else protocol_for(key) or Protocol().name
    return f"leave it out, or set protocol.name: {user}" if user else "leave it out"


def inert_notices(scenario: Scenario, beside: Scenario | None = None) -> list[Notice]:
    """Return a notice for each reason why keys have no effect.

    Parameters
    ----------
    beside : Scenario, optional
        The scenario whose baseline it is. Keys that it inherits from there are left out: a comparison is fair
        although one side ignores some of them.

    Examples
    --------
    >>> inert_notices(Scenario(name="x", protocol={"name": "btard"}, beacon={"group": "ideal"}))
    ["beacon.group has no effect in the protocol 'btard'."]
    """
    own = None if beside is None else set(changed_keys(scenario, beside))
    reasons: dict[str, list[str]] = {}
    for key, words in inert_keys(scenario):
        if own is None or key in own:
            reasons.setdefault(words, []).append(key)
    return [
        Notice(f"{_with_verb(keys)} no effect {words}{_cure(scenario, keys)}.", INERT_KEY, " ".join(keys))
        for words, keys in reasons.items()
    ]


def protocol_for(key: str) -> str | None:
    """Return a shipped protocol that uses a key which the default one ignores; a server, if that does.

    >>> protocol_for("protocol.rule.name"), protocol_for("protocol.gossip.order"), protocol_for("chain.profile")
    ('parameter_server', 'gossip_sgd', None)
    """
    if SHIPPED[Protocol().name].uses(key):  # other protocols inherit such keys from the scenario that they vary
        return None
    return next((name for name in ("parameter_server", *SHIPPED) if SHIPPED[name].uses(key)), None)


def _cure(scenario: Scenario, keys: Sequence[str]) -> str:
    for key in keys:
        if not protocol_traits(scenario).uses(key) and (user := protocol_for(key)):
            return f"; {key} acts under protocol.name: {user}"
    return ""


def _with_verb(keys: Sequence[str]) -> str:
    return f"{keys[0]} has" if len(keys) == 1 else f"{listed(keys)} have"
