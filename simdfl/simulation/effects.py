"""Which settings and attacks have an effect in which protocol: one without any would look like a result.

An attack concerns the protocols that ask for the decisions by which it lies. What each of them asks for stands in
one table, which a test holds against what running protocols do ask for.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress

from adversaries import ADVERSARIES, FAULTS
from simdfl.errors import UserError
from simdfl.peers.behaviour import Behaviour, Byzantine
from simdfl.plugins.registry import find
from simdfl.protocols import PROTOCOLS
from simdfl.scenario import Scenario
from simdfl.scenario.sections import Protocol

VERIFIED, BTARD = frozenset({"verified"}), frozenset({"btard"})
CHECKED = VERIFIED | BTARD
PARTS = BTARD | {"all_reduce"}
GOSSIP = frozenset({"gossip_sgd", "async_gossip"})
EVERYWHERE = frozenset(PROTOCOLS)

CONTRACTS_ASK = (
    *("plants", "shows", "claims_unshown", "returns", "evades", "joins_in", "values_contributions"),
    *("includes", "front_runs", "puts_last", "shows_block", "sends_vote", "shows_certificate", "anchors"),
    *("deals_late", "transcript", "disputes", "opened_share"),
)
"""Decisions about stakes, seats, blocks and sharings, which exist on a chain alone."""

AGGREGATORS_ASK = ("other_gradient", "aggregate_for", "report", "sends_report", "complains", "opens_parts")
"""Decisions about parts, and about what peers report of them."""

ASKED_BY: Mapping[str, frozenset[str]] = {
    **dict.fromkeys(("gradient", "craft", "slowness", "delay_s", "junk_bytes", "link_factor"), EVERYWHERE),
    **dict.fromkeys(("acts_freely", "has_crashed", "goes_down", "goal"), EVERYWHERE),
    "vector_for": GOSSIP,
    "sends_part": CHECKED | PARTS | GOSSIP,
    **dict.fromkeys(("aggregate", "sends_aggregate"), PARTS),
    **dict.fromkeys(AGGREGATORS_ASK, BTARD),
    **dict.fromkeys(CONTRACTS_ASK, VERIFIED),
    "sends_finite": EVERYWHERE,
}
"""Which protocols ask for a decision; those that are not named are asked for where gradients are checked.

A crash and a message that is said to be missing have two names each, of which a protocol asks for one.
"""

ONLY = dict.fromkeys(("false_remainder", "early_decryption", "reentry", "block_spam"), VERIFIED)
"""The protocols that an attack is about, where its decisions alone do not tell."""

COVER = frozenset({"report", "opens_parts", "votes", "goal", "deals_late", "down_s", "sends_finite"})
"""What hides or measures a lie told elsewhere; alone it can be one."""

IGNORED = frozenset(dir(object)) | {"gradient", "is_attacking", "coalition", "MARGIN", "parts"}

USED_BY = {"rule": EVERYWHERE - CHECKED, "gossip": GOSSIP, "max_deviation": BTARD}
"""Keys of the section ``protocol`` that are refused if none of these protocols runs.

All other keys without effect get a notice, see :mod:`simdfl.scenario.inert`.
"""


def changes(attack: type[Behaviour], base: type[Behaviour]) -> frozenset[str]:
    """Return the decisions that a class makes otherwise than its base.

    >>> sorted(changes(ADVERSARIES["withhold_part"], Byzantine))
    ['sends_part']
    """
    names = (name for name in dir(base) if not name.startswith("_") and name not in IGNORED)
    crafted = {"gradient"} if getattr(attack, "gradient", None) is not base.gradient else set()
    return frozenset(n for n in names if getattr(attack, n) is not getattr(base, n)) | crafted


def concerns(name: str) -> tuple[str, ...]:
    """Return the protocols in which an attack or a fault has any effect, in their order.

    >>> concerns("withhold_reveal"), concerns("dissensus")
    (('verified', 'btard'), ('gossip_sgd', 'async_gossip'))

    Raises
    ------
    UserError
        If there is no such attack.
    """
    if name == "combine":
        return PROTOCOLS
    if name in FAULTS:
        decisions = changes(FAULTS[name], Behaviour)
    else:
        attack = find("attack", name, ADVERSARIES, Byzantine)
        decisions = changes(attack, Byzantine) if isinstance(attack, type) else frozenset({"gradient"})
    # A liar that changes nothing covers its accomplices, as all do.
    lies = decisions - COVER or decisions or {"attests"}
    asking = EVERYWHERE.intersection(*(ASKED_BY.get(lie, CHECKED) for lie in lies))
    return tuple(protocol for protocol in PROTOCOLS if protocol in asking & ONLY.get(name, EVERYWHERE))


def without_effect(scenario: Scenario) -> Iterator[tuple[str, frozenset[str]]]:
    """Yield a sentence for each setting that the scenario's protocol ignores, with the protocols that use it."""
    section, usual = scenario.protocol, Protocol()
    users = {
        f"protocol.{key}": protocols
        for key, protocols in USED_BY.items()
        if getattr(section, key) != getattr(usual, key)
    }
    if scenario.membership:
        users["membership"] = VERIFIED
    for index, group in enumerate(scenario.adversaries):
        with suppress(UserError):  # whoever puts the run together says what is wrong with an attack
            users[f"adversaries.{index} ({group.name})"] = frozenset(concerns(group.name))
    for key, protocols in users.items():
        if section.name in EVERYWHERE - protocols:
            yield f"{key} has no effect in the protocol {section.name!r}", protocols


def too_late(scenario: Scenario) -> Iterator[str]:
    """Yield a sentence for each attack or fault that is to begin when the run has ended."""
    steps = scenario.protocol.steps
    for key, groups in (("adversaries", scenario.adversaries), ("faults", scenario.faults)):
        for index, group in enumerate(groups):
            if group.start_step >= steps:
                attack = f"{key}.{index} ({group.name})"
                yield f"{attack} is to begin in step {group.start_step}, after all {steps} steps."


def check_effects(scenarios: Iterable[Scenario]) -> None:
    """Refuse settings that none of these runs uses; what one of several protocols ignores is a fair comparison.

    Raises
    ------
    UserError
        For the first of them.
    """
    scenarios = list(scenarios)
    running = {scenario.protocol.name for scenario in scenarios}
    for scenario in scenarios:
        for sentence, protocols in without_effect(scenario):
            if not running & protocols:
                known = " or ".join(name for name in PROTOCOLS if name in protocols)
                raise UserError(f"{sentence}; leave it out, or use {known}")
