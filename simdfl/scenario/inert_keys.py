"""Which keys of a scenario have no effect under which conditions: a run that sets one says so in a notice.

The conditions stand on the keys' fields (:mod:`simdfl.scenario.marks`), or in :mod:`simdfl.scenario.conflicts`.
``tests/scenario/test_scenario_every_key.py`` changes every key in every protocol, and holds them against the
results.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from operator import attrgetter

from pydantic import BaseModel

from simdfl.notices import INERT_KEY, Notice
from simdfl.plugins.protocols import SHIPPED
from simdfl.scenario.applicability import uses
from simdfl.scenario.conflicts import CONFLICTS, Conflict, Refused, conflicts_of
from simdfl.scenario.fields import default_of
from simdfl.scenario.marks import (
    DERIVED,
    MUST_ACT,
    Agrees,
    NoEffect,
    is_within,
    marked,
    marks_by_key,
    marks_of_kind,
)
from simdfl.scenario.schema import Scenario
from simdfl.scenario.schema import is_routed as is_routed
from simdfl.scenario.sections import Protocol
from simdfl.support.formatting import listed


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


def _as_mark(conflict: Conflict) -> NoEffect:
    """Return a conflict that leaves its mechanism off as a condition on the mechanism's key."""

    def holds(scenario: Scenario) -> bool:
        return conflict.mechanism.concerns(scenario.traits) and bool(conflict.condition.holds(scenario))

    return NoEffect(f"in a job {conflict.condition.words}, as {conflict.reason}", holds, conflict.cure)


DERIVED_KEYS = frozenset(marked(Scenario, DERIVED))
_OF_CONFLICTS = [(one.mechanism.key, _as_mark(one)) for one in CONFLICTS if one.refused is Refused.IF_IDLE]
CONDITIONS = tuple(
    (mark, frozenset(key for key in marks_by_key(Scenario) if is_within(key, [path])))
    for path, mark in (*marks_of_kind(Scenario, NoEffect), *_OF_CONFLICTS)
)
"""The conditions of all fields and of the table of conflicts, each with the keys that it covers."""


def changed_keys(section: BaseModel, other: BaseModel | None = None, path: str = "") -> Iterator[str]:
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
    protocol, traits = scenario.protocol.name, scenario.traits
    for key in changed_keys(scenario):
        if key.startswith("topology.") and (has_own_graph(scenario) or is_routed(scenario)):
            continue  # it names and counts the peers, and its links can have values: the overlay has the notices
        if key == "learning.local_steps.moments" and attrgetter(key)(scenario) == "reset":
            continue  # every protocol and optimiser obeys it; only rescaling depends on them
        if not uses(traits, key):
            yield key, f"in the protocol {protocol!r}"
        elif found := _condition(scenario, key):
            yield key, found.words


def _condition(scenario: Scenario, key: str) -> NoEffect | None:
    """Return the first condition that holds of those under which a key has no effect."""
    return next((mark for mark, keys in CONDITIONS if key in keys and mark.holds(scenario)), None)


def agrees(scenario: Scenario, key: str) -> bool:
    """Return whether a key's value is true of the run even if the key has no effect, as ``jitter: 0`` can be."""
    return any(is_within(key, [path]) and mark.holds(scenario) for path, mark in marks_of_kind(Scenario, Agrees))


def idle_keys(scenario: Scenario) -> Iterator[Idle]:
    """Yield those inert keys that belong to the scenario's question, and whose values the run contradicts."""
    switched_off = [conflict.mechanism.key for conflict in conflicts_of(scenario, Refused.IF_IDLE)]
    asking = [*marked(Scenario, MUST_ACT), *switched_off]
    for key, words in inert_keys(scenario):
        if is_within(key, asking) and not agrees(scenario, key):
            yield Idle(key, f"{key} has no effect {words}", _way_out(scenario, key))


def _way_out(scenario: Scenario, key: str) -> str:
    """Return the cure for a key that no run uses."""
    if is_within(key, ["topology"]):
        return "leave it out, or set network.routing: overlay"
    if not uses(scenario.traits, key):
        return f"leave it out, or set protocol.name: {protocol_for(key) or Protocol().name}"
    condition = _condition(scenario, key)
    if condition is not None and condition.cure:
        return f"leave it out, or use {condition.cure}"
    return "leave it out"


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
    if uses(SHIPPED[Protocol().name], key):  # other protocols inherit such keys from the scenario that they vary
        return None
    return next((name for name in ("parameter_server", *SHIPPED) if uses(SHIPPED[name], key)), None)


def _cure(scenario: Scenario, keys: Sequence[str]) -> str:
    for key in keys:
        if not uses(scenario.traits, key) and (user := protocol_for(key)):
            return f"; {key} acts under protocol.name: {user}"
    return ""


def _with_verb(keys: Sequence[str]) -> str:
    return f"{keys[0]} has" if len(keys) == 1 else f"{listed(keys)} have"
