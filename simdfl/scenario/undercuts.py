"""Changes to a scenario that will not do what they seem to say.

A change is what an option, an argument or a sweep sets on top of a scenario. Each check here begins from such a
key, so a scenario that runs as it is written gets no word.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import permutations
from typing import Any

from simdfl.notices import Notice, print_note
from simdfl.plugins.registry import is_own
from simdfl.scenario.applicability import uses
from simdfl.scenario.fields import Path
from simdfl.scenario.inert_keys import has_own_graph, inert_keys, protocol_for
from simdfl.scenario.keys import is_number
from simdfl.scenario.load import Loaded
from simdfl.scenario.marks import MUST_ACT, SILENCING, is_within, marked
from simdfl.scenario.parsing.locate import Tree, path_of
from simdfl.scenario.parsing.overrides import SCHEDULE_LENGTHS
from simdfl.scenario.parsing.yaml_text import inline
from simdfl.scenario.rates import LOCAL, OUTER, unusable_rates
from simdfl.scenario.schema import Scenario, is_routed
from simdfl.support.formatting import listed
from simdfl.support.trees import value_at

KEPT_BESIDE = {
    "learning.model.name": ("learning.nominal_parameters", "learning.nominal_flops"),
    "learning.nominal_parameters": ("learning.nominal_flops",),
    "learning.compression.name": ("learning.compression.error_feedback",),
    "protocol.steps": SCHEDULE_LENGTHS,
}
"""Keys from which other values follow by default. Stated ones are choices of their own, and stay."""
WRITTEN_OUT = {"adversaries", "membership", "faults", "topology", "beacon", "chain", "contracts", "output"}
"""Only a program states all of these."""
FEWEST_WEI = 1000
"""A smaller stake or reward was typically meant in ETH."""


@dataclass(frozen=True)
class Undercut:
    """Why a change will not do what it seems to say.

    Parameters
    ----------
    key : str
        The key that stands in its way.
    sentence : str
        The note, with its cure.
    is_pin : bool
        Whether the cause is a value of the scenario, on which a run has no notice of its own.
    """

    key: str
    sentence: str
    is_pin: bool = False

    @property
    def notice(self) -> Notice:
        """The sentence as a run keeps it."""
        return (
            self.sentence
            if isinstance(self.sentence, Notice)
            else Notice(self.sentence, "pinned_value", self.key)
        )


@dataclass(frozen=True)
class Edited:
    """A checked scenario, and the data with origins from which it was made."""

    tree: Tree
    scenario: Scenario

    def changes(self, *keys: str) -> bool:
        """Return whether a change has set one of these keys, or anything in it."""
        return any(path_of(key) in self._touched for key in keys)

    @cached_property
    def _touched(self) -> set[Path]:
        return _touched(self.tree)

    def written(self, key: str) -> Any:
        """Return the value that the scenario or a change gives a key, or None."""
        return value_at(self.tree.value, path_of(key))

    def former(self, key: str) -> Any:
        """Return the value that a change has replaced, or None."""
        return self.tree.former.get(path_of(key))

    def pins(self, key: str) -> bool:
        """Return whether the scenario states a key, and no change touches it."""
        return self.written(key) is not None and not self.changes(key)


def _touched(tree: Tree) -> set[Path]:
    changed = filter(tree.is_change, tree.origins)
    return {path[: length + 1] for path in changed for length in range(len(path))}


def inherited_keys(tree: Tree) -> set[str]:
    """Return the keys that were stated for another run than the one now asked for, and so may have no effect.

    These are the scenario's methods and conditions once a change replaces what they acted on, such as the
    protocol. A file that simdfl has written out, as in a run's folder, asks for nothing but to be repeated.
    """
    touched = _touched(tree)
    asking = marked(Scenario, MUST_ACT)
    is_silenced = any(path_of(key) in touched for key in marked(Scenario, SILENCING))
    keys = asking if is_silenced else []
    if tree.value.keys() >= WRITTEN_OUT:
        keys = [*asking, *WRITTEN_OUT, "turns", "network.schedule", "protocol.checks", "protocol.rollback_steps"]
    return {key for key in keys if path_of(key) not in touched}


def undercuts(tree: Tree, scenario: Scenario) -> list[Undercut]:
    """Return what keeps the changes in `tree` from doing what they seem to say."""
    edited = Edited(tree, scenario)
    # To learn the traits of a user's protocol, its code would have to be imported.
    checks = CHECKS if is_own(scenario.protocol.name) else CHECKS + BY_PROTOCOL
    return [undercut for check in checks for undercut in check(edited)]


def forewarn(tree: Tree, loaded: Loaded, said: set[str]) -> Loaded:
    """Print why the changes will not do what they seem to say; return the run with its notices.

    These are no Python warnings, as a program that turns warnings into errors must go on running. Nothing is
    printed on the keys in `said`, and those of the printed notes are added to it.
    """
    found = undercuts(tree, loaded.scenario)
    for one in found:
        if one.key not in said:
            print_note(one.sentence)
    said.update(one.key for one in found)
    return replace(loaded, notices=(*loaded.notices, *(one.notice for one in found if one.is_pin)))


def _overridden(edited: Edited) -> Iterator[Undercut]:
    for key, others in KEPT_BESIDE.items():
        is_new = edited.written(key) not in (None, edited.former(key))
        if not edited.changes(key) or not is_new or not _is_used(edited, key):
            continue
        if key == "learning.model.name" and edited.changes("learning.nominal_parameters"):
            continue  # the model is known to be a stand-in
        pins = [other for other in others if edited.pins(other) and edited.written(other) != edited.written(key)]
        if pins:
            values = listed([f"{pin}: {inline(edited.written(pin))}" for pin in pins])
            sentence = (
                f"The scenario states {values}, which overrides what follows from the new {key}; "
                f"change or remove {listed(pins)} too."
            )
            yield Undercut(" ".join(pins), sentence, is_pin=True)


def _is_used(edited: Edited, key: str) -> bool:
    return is_own(edited.scenario.protocol.name) or uses(edited.scenario.traits, key)


def _too_many_attackers(edited: Edited) -> Iterator[Undercut]:
    scenario, key = edited.scenario, "contracts.assumed_byzantine"
    attackers = scenario.byzantine_count
    if not attackers or not edited.changes("adversaries", "peers.count"):
        return
    bounds = {name: edited.written(name) for name in _rule_bounds(scenario) if _is_used(edited, name)}
    if scenario.traits.has_stakes:
        from simdfl.scenario.contract_terms import assumed_byzantine  # it imports the contracts

        bounds[key] = assumed_byzantine(scenario, scenario.peers.count)
    elif _is_used(edited, key) and key not in dict(inert_keys(scenario)) and not any(bounds.values()):
        bounds[key] = scenario.contracts.assumed_byzantine  # the aggregator's default f
    for name, bound in bounds.items():
        if type(bound) is not int or attackers <= bound or edited.changes(name):
            continue
        sentence = (
            f"{attackers} of {scenario.peers.count} peers attack, but the defence is set for {bound} ({name}), "
            f"so it guarantees nothing; raise that to {attackers}."
        )
        yield Undercut(name, sentence, is_pin=edited.pins(name))


def _rule_bounds(scenario: Scenario) -> Iterator[str]:
    """Yield the keys at which the aggregator and its pre-aggregators may state how many attackers they expect."""
    rule, key = scenario.protocol.rule, "protocol.rule"
    if scenario.sampled_count or scenario.traits.sends == "models":
        return  # the number is that of a sample or a neighbourhood
    yield f"{key}.params.f"
    while rule.then is not None:
        rule, key = rule.then, f"{key}.then"
        yield f"{key}.params.f"


def _schedule_cut_off(edited: Edited) -> Iterator[Undercut]:
    steps = edited.scenario.protocol.steps
    if not edited.changes("protocol.steps"):
        return
    for key in [f"{one}.schedule.params.{name}" for one in (OUTER, LOCAL) for name in ("warm_up", "every", "at")]:
        planned = edited.written(key)
        marks = planned if isinstance(planned, list) else [planned]
        if not edited.pins(key) or not marks or any(type(mark) is not int for mark in marks):
            continue
        if max(marks) >= steps:
            sentence = f"The scenario states {key}: {inline(planned)}, but the run ends after {steps} steps."
            yield Undercut(key, sentence, is_pin=True)


def _unusable_rates(edited: Edited) -> Iterator[Undercut]:
    """Yield where a changed optimiser, or new local steps, meet a rate that was chosen for another use."""
    has_new_rounds = edited.tree.is_change(("learning", "local_steps"))
    for notice in unusable_rates(edited.scenario):
        has_new_use = has_new_rounds or edited.changes(notice.key.replace("learning_rate", "name"))
        if has_new_use and not edited.changes(notice.key):
            yield Undercut(notice.key, notice, is_pin=edited.pins(notice.key))


def _outer_for_local(edited: Edited) -> Iterator[Undercut]:
    """Yield where a change reaches the outer optimiser of a round, and may be meant for the peers' own."""
    rounds, outer = edited.scenario.learning.local_steps, edited.scenario.learning.optimiser
    if rounds is None or not edited.pins(LOCAL) or not edited.changes(OUTER) or outer.name.startswith("fed"):
        return
    sentence = (
        f"With local steps, {OUTER} only applies each round's update; the peers still train with {LOCAL} "
        f"({rounds.optimiser.name} at {rounds.optimiser.learning_rate:g}); change that one."
    )
    yield Undercut(LOCAL, sentence)


def _one_direction(edited: Edited) -> Iterator[Undercut]:
    """Yield where one direction of symmetric links is widened, so that the other one limits them."""
    for key, other in permutations(("network.uplink_mbps", "network.downlink_mbps")):
        new, kept = edited.written(key), edited.written(other)
        was_symmetric = edited.pins(other) and edited.former(key) == kept
        if was_symmetric and is_number(new) and is_number(kept) and new > kept:
            sentence = f"The scenario states {other}: {inline(kept)}, which still limits what peers exchange."
            yield Undercut(other, sentence, is_pin=True)


def _unrouted_graph(edited: Edited) -> Iterator[Undercut]:
    scenario = edited.scenario
    if not edited.changes("topology") or edited.changes("network.routing") or is_routed(scenario):
        return
    if edited.changes("peers.count") and not edited.changes("topology.name"):
        return  # the graph is only fitted to the new number of peers
    traits = scenario.traits
    if (
        traits.pattern == "all"
        and traits.has_overlay
        and scenario.topology.name != "complete"
        and not has_own_graph(scenario)
    ):
        sentence = (
            f"In {scenario.protocol.name!r}, gradients go directly between all pairs of peers, whatever the "
            "topology is; with network.routing: overlay they follow its links."
        )
        yield Undercut("network.routing", sentence)


def _jitter_as_time(edited: Edited) -> Iterator[Undercut]:
    factor = edited.scenario.network.jitter
    if edited.changes("network.jitter") and factor > 1 and edited.scenario.network.jitter_ms is None:
        sentence = (
            f"network.jitter is a factor: {factor:g} times the jitter of the latency table. For {factor:g} ms, "
            "use network.jitter_ms."
        )
        yield Undercut("network.jitter", sentence)


def _ether_as_wei(edited: Edited) -> Iterator[Undercut]:
    for key in ("contracts.deposit_wei", "contracts.reward_wei"):
        amount = edited.written(key)
        if edited.changes(key) and is_number(amount) and 0 < amount < FEWEST_WEI:
            yield Undercut(key, f"{key} is {amount:g} wei, and 1 ETH is 1e18 wei; add the unit ETH for that.")


def _without_effect(edited: Edited) -> Iterator[Undercut]:
    """Yield the changed keys that the protocol or other settings leave without effect."""
    scenario = edited.scenario
    for key, words in inert_keys(scenario):
        # Keys that must act are refused, unless a baseline uses them.
        if edited.changes(key) and not is_within(key, marked(Scenario, MUST_ACT)):
            user = protocol_for(key)
            cure = f"; it acts under protocol.name: {user}" if user and not _is_used(edited, key) else ""
            yield Undercut(key, f"{key} has no effect {words}{cure}.")


Check = Callable[[Edited], Iterator[Undercut]]
CHECKS: tuple[Check, ...] = (
    _overridden,
    _schedule_cut_off,
    _outer_for_local,
    _unusable_rates,
    _one_direction,
    _jitter_as_time,
)
BY_PROTOCOL: tuple[Check, ...] = (_too_many_attackers, _unrouted_graph, _ether_as_wei, _without_effect)
"""The checks that depend on what the protocol does."""
