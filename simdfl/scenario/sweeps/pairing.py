"""Common random numbers: which runs of a sweep get ``beacon.paired``.

Without it, a beacon output combines the secrets that were dealt in time, so another link, fault or epoch can
redraw the batches, and move the accuracy by chance. With it, the seed takes the place of the beacon's outputs.
That would beg the question of a sweep about the beacon itself, so a beacon that is attacked, or compared with
another, keeps its real outputs.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from simdfl.errors import UserError
from simdfl.plugins.registry import find
from simdfl.scenario.applicability import uses
from simdfl.scenario.catalogue import names_at
from simdfl.scenario.parsing.locate import Tree
from simdfl.scenario.parsing.normalise import tidy
from simdfl.scenario.parsing.overrides import baseline_tree
from simdfl.scenario.schema import Scenario
from simdfl.scenario.sections import Beacon
from simdfl.support.trees import value_at

STEERING = ("transcript", "reveals", "opens", "opened_share")
"""The decisions by which a peer can try to influence a beacon's output."""
BEACON_ATTACKS = frozenset(
    {"withhold_reveal", "bias_beacon", "early_decryption", "reentry", "bad_share"}
    | {"invalid_dealing", "high_degree_dealing", "replayed_dealing", "copied_dealing"}
)
"""The shipped attacks that make one of these, or predict outputs. Plans are made without importing attacks."""


def forget_written_default(settings: dict[str, Any]) -> None:
    """Drop ``paired: false`` from a scenario that has every key written out, as a run's has: nobody chose it."""
    beacon = settings.get("beacon")
    if not (isinstance(beacon, dict) and beacon.get("paired") is False):
        return
    if settings.keys() >= Scenario.model_fields.keys() and beacon.keys() >= Beacon.model_fields.keys():
        del beacon["paired"]


def states_pairing(tree: Tree, baseline: str | None = None) -> bool:
    """Return whether a scenario, or one of its baselines, states the key; ask before it is completed."""
    if baseline is not None:
        tree = baseline_tree(tree, baseline)
        tidy(tree)
    return value_at(tree.value, ("beacon", "paired")) is not None


def paired(scenarios: Sequence[Scenario], stated: Sequence[bool]) -> list[Scenario]:
    """Return all scenarios of a sweep, with ``beacon.paired`` where it is not `stated` and does no harm."""
    schemes = {one.beacon.scheme for one in scenarios if uses(one.traits, "beacon.scheme")}
    if len(schemes) > 1:
        return list(scenarios)
    return [one if keeps or not _should_pair(one) else _with_key(one) for one, keeps in zip(scenarios, stated)]


def _should_pair(scenario: Scenario) -> bool:
    traits = scenario.traits
    # A Node has the twin's batches anyway, and only its run tells whether it draws from its beacon.
    draws_batches = traits.is_checked and uses(traits, "beacon.paired")
    return draws_batches and not any(map(_attacks_beacon, _attack_names(scenario)))


def _with_key(scenario: Scenario) -> Scenario:
    return scenario.with_value("beacon.paired", True)


def _attack_names(scenario: Scenario) -> Iterator[str]:
    for group in scenario.adversaries:
        yield from _with_parts(group.name, group.params)
    for turn in scenario.turns:
        yield from _with_parts(turn.becomes, turn.params)


def _with_parts(name: str, params: Mapping[str, Any]) -> Iterator[str]:
    """Yield an attack's name, or those of the attacks that it combines."""
    parts = params.get("attacks")
    if name != "combine":
        yield name
    elif not isinstance(parts, list | tuple):
        yield "withhold_reveal"  # one of its default parts
    else:
        for part in parts:
            if isinstance(part, Mapping) and isinstance(part.get("name"), str):
                yield from _with_parts(part["name"], part)


def _attacks_beacon(name: str) -> bool:
    if name in names_at("turns.becomes"):
        return name in BEACON_ATTACKS
    from simdfl.peers.behaviour import Byzantine, attack_decides

    try:
        attack: object = find("attack", name, {}, Byzantine)
    except UserError:  # its run reports that
        return False
    return isinstance(attack, type) and any(attack_decides(attack, decision) for decision in STEERING)
