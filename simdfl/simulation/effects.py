"""Detection of settings and attacks that have no effect in a protocol, and so would pass for a result.

An attack affects the protocols that call the hooks which it overrides. Each protocol declares its hooks in its
traits, and a test compares these with the calls of a run.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from operator import attrgetter

from adversaries import ADVERSARIES, FAULTS
from simdfl.errors import UserError
from simdfl.peers.behaviour import Behaviour, Byzantine, overrides
from simdfl.plugins.protocols import SHIPPED, Traits, traits_if_valid, traits_of
from simdfl.plugins.registry import find
from simdfl.scenario import Scenario
from simdfl.scenario.applicability import uses
from simdfl.scenario.inert_keys import agrees, is_changed
from simdfl.scenario.marks import MUST_APPLY, marked

ABOUT_STAKES = ("false_remainder", "early_decryption", "reentry", "block_spam")
"""Attacks that need simdfl's contracts, although their decisions alone do not tell."""

ABOUT_DISTANCES = ("lying_norm",)
"""Attacks on reported distances, which only a protocol with complaints about distances has."""

ABOUT_PACE = ("staller",)
"""Attacks that delay in every protocol, and use further decisions where a protocol has them."""

COVER = frozenset({"report", "opens_parts", "votes", "goal", "deals_late", "sends_finite"})
"""Hooks that conceal or measure an attack; they count as the attack only if it overrides no other."""

IGNORED = frozenset(dir(object)) | {"gradient", "batch_poison", "is_attacking", "coalition", "MARGIN", "parts"}
WIDENING = {"protocol.exchange": "partitioned", "network.routing": "overlay"}
"""Values under which a protocol asks its peers for further decisions, so that further attacks act."""


def changes(attack: type[Behaviour], base: type[Behaviour]) -> frozenset[str]:
    """Return the decisions that a class makes otherwise than its base.

    >>> sorted(changes(ADVERSARIES["withhold_part"], Byzantine))
    ['sends_part']
    """
    names = (name for name in dir(base) if not name.startswith("_") and name not in IGNORED)
    return frozenset(name for name in ("gradient", *names) if overrides(attack, name, base))


def affects(name: str, traits: Traits) -> bool:
    """Return whether an attack or a fault has any effect in a protocol.

    Raises
    ------
    UserError
        If there is no such attack.
    """
    if name == "combine" or name in ABOUT_PACE:
        return True
    if name in FAULTS:
        decisions = changes(FAULTS[name], Behaviour)
    else:
        attack = find("attack", name, ADVERSARIES, Byzantine)
        decisions = changes(attack, Byzantine) if isinstance(attack, type) else frozenset({"gradient"})
    if name in ABOUT_DISTANCES:
        decisions |= {"complains"}
    # A Byzantine peer that changes nothing covers for its coalition, as all do.
    deviations = decisions - COVER or decisions or {"attests"}
    return deviations <= traits.decisions and (traits.has_stakes or name not in ABOUT_STAKES)


def idle_behaviours(scenario: Scenario, traits: Traits, *sections: str) -> dict[str, str]:
    """Return by key the names of the attacks, faults or turns in `sections` that have no effect in a protocol."""
    idle = {}
    traits = traits.with_exchange(scenario.protocol.exchange)
    if scenario.network.routing == "overlay" and traits.pattern == "all":
        traits = replace(traits, decisions=traits.decisions | {"relays"})
    for section in sections:
        for index, entry in enumerate(getattr(scenario, section)):
            if section != "turns" and not entry.size(scenario.peers.count):
                continue  # it says that nobody behaves so, which is true in every protocol
            name = entry.becomes if section == "turns" else entry.name
            with suppress(UserError):  # building the run reports an unknown name
                if not affects(name, traits):
                    idle[f"{section}.{index}"] = name
    return idle


def concerns(name: str, protocols: Iterable[str] = SHIPPED, exchange: str = "whole") -> tuple[str, ...]:
    """Return those of the protocols in which an attack or a fault has any effect, in their order.

    >>> concerns("withhold_reveal"), concerns("dissensus")
    (('verified', 'btard'), ('gossip_sgd', 'async_gossip', 'gradient_tracking'))

    Raises
    ------
    UserError
        If there is no such attack.
    """
    return tuple(protocol for protocol in protocols if affects(name, traits_of(protocol).with_exchange(exchange)))


def without_effect(scenario: Scenario, others: Iterable[str] = ()) -> Iterator[tuple[str, frozenset[str]]]:
    """Yield a sentence for each setting that the scenario's protocol ignores, with the protocols that use it.

    These are sought among the shipped ones and `others`. Keys that are not marked ``MUST_APPLY`` only get a
    notice, see :mod:`simdfl.scenario.inert_keys`.
    """
    protocol = scenario.protocol.name
    known = {name: traits for name in (*SHIPPED, *others, protocol) if (traits := traits_if_valid(name))}
    keys = [
        key for key in marked(Scenario, MUST_APPLY) if is_changed(scenario, key) and not agrees(scenario, key)
    ]

    def ignored(traits: Traits) -> list[str]:
        attacks = idle_behaviours(scenario, traits, "adversaries")
        return [
            *(key for key in keys if not _takes(key, traits)),
            *(f"{key} ({name})" for key, name in attacks.items()),
        ]

    for setting in ignored(known[protocol]) if protocol in known else ():
        users = frozenset(name for name, traits in known.items() if setting not in ignored(traits))
        yield f"{setting} has no effect in the protocol {protocol!r}", users


def _takes(key: str, traits: Traits) -> bool:
    """Return whether a key is accepted; any protocol that gossips models takes all of ``protocol.gossip``."""
    return uses(traits, key) or (key == "protocol.gossip" and traits.sends == "models")


def check_effects(scenarios: Iterable[Scenario]) -> None:
    """Refuse settings that none of these runs uses; what one of several protocols ignores is a fair comparison.

    Raises
    ------
    UserError
        For the first of them.
    """
    scenarios = list(scenarios)
    running = {scenario.protocol.name for scenario in scenarios}
    widened = scenarios
    for key, value in WIDENING.items():
        if value in map(attrgetter(key), scenarios):
            widened = [scenario.with_value(key, value) for scenario in widened]
    for scenario in widened:
        for sentence, protocols in without_effect(scenario, running):
            if not running & protocols:
                cures = [name for name in SHIPPED if name in protocols]
                for key, value in WIDENING.items():
                    if sentence not in dict(without_effect(scenario.with_value(key, value))):
                        cures.append(f"{key}: {value}")
                instead = f", or use {' or '.join(cures)}" if cures else ""
                raise UserError(f"{sentence}; leave it out{instead}")
