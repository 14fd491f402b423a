"""Changes to a scenario that will not do what they seem to say, and the settings that make them do it.

A change is what an option, an argument or a sweep sets on top of a scenario. Each check here begins from such a
key, so a scenario that runs as it is written gets no word.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import cached_property
from itertools import permutations
from typing import Any

from simdfl.errors import REMOVE, Cure
from simdfl.notices import Notice
from simdfl.plugins.registry import is_own
from simdfl.scenario.applicability import is_routed, is_within, protocol_traits
from simdfl.scenario.fields import Path
from simdfl.scenario.inert_keys import inert_keys, protocol_for
from simdfl.scenario.parsing.conflicts import path_of
from simdfl.scenario.parsing.idioms import LOCAL_TRAINING, is_number
from simdfl.scenario.parsing.locate import Tree
from simdfl.scenario.parsing.yaml_text import inline
from simdfl.scenario.rates import LOCAL, OUTER, unusable_rates
from simdfl.scenario.schema import Scenario
from simdfl.support.formatting import listed
from simdfl.support.trees import value_at

OVERRIDDEN_BY = {
    "chain.profile": ("chain.block_time_s", "chain.gas_limit", "chain.finality_blocks", "chain.source"),
    "chain.block_time_s": ("chain.source.params.block_time_s",),
    "network.latency": ("network.latency_ms",),
    "network.bandwidth": ("network.uplink_mbps", "network.downlink_mbps"),
    "network.jitter": ("network.jitter_ms",),
    "learning.model.name": ("learning.nominal_parameters", "learning.nominal_flops"),
    "learning.nominal_parameters": ("learning.nominal_flops",),
    "learning.compression.name": ("learning.compression.error_feedback",),
    "protocol.steps": (
        "learning.optimiser.schedule.params.steps",
        "learning.local_steps.optimiser.schedule.params.steps",
    ),
}
"""Keys from which other values follow, with the keys that take the place of those values if they are stated."""
FEWEST_WEI = 1000
"""A smaller stake or reward was typically meant in ETH."""


@dataclass(frozen=True)
class Undercut:
    """Why a change will not do what it seems to say.

    Parameters
    ----------
    key : str
        The key that stands in its way.
    cure : mapping
        Settings that would help; they are tried before they are advised.
    is_pin : bool
        Whether the cause is a value of the scenario, on which a run has no notice of its own.
    """

    key: str
    sentence: str
    cure: Cure = field(default_factory=dict)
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
        changed = filter(self.tree.is_change, self.tree.origins)
        return {path[: length + 1] for path in changed for length in range(len(path))}

    def written(self, key: str) -> Any:
        """Return the value that the scenario or a change gives a key, or None."""
        return value_at(self.tree.value, path_of(key))

    def former(self, key: str) -> Any:
        """Return the value that a change has replaced, or None."""
        return self.tree.former.get(path_of(key))

    def pins(self, key: str) -> bool:
        """Return whether the scenario states a key, and no change touches it."""
        return self.written(key) is not None and not self.changes(key)


def undercuts(tree: Tree, scenario: Scenario) -> list[Undercut]:
    """Return what keeps the changes in `tree` from doing what they seem to say."""
    edited = Edited(tree, scenario)
    # To learn the traits of a user's protocol, its code would have to be imported.
    checks = CHECKS if is_own(scenario.protocol.name) else CHECKS + BY_PROTOCOL
    return [undercut for check in checks for undercut in check(edited)]


def _overridden(edited: Edited) -> Iterator[Undercut]:
    for key, others in OVERRIDDEN_BY.items():
        is_new = edited.written(key) not in (None, edited.former(key))
        if not edited.changes(key) or not is_new or not _is_used(edited, key):
            continue
        if key == "learning.model.name" and edited.changes("learning.nominal_parameters"):
            continue  # the model is known to be a stand-in
        pins = [other for other in others if edited.pins(other) and not _agrees(edited, key, other)]
        if pins:
            values = listed([f"{pin}: {inline(edited.written(pin))}" for pin in pins])
            sentence = (
                f"The scenario states {values}, which overrides what follows from the new {key}; "
                f"change or remove {listed(pins)} too."
            )
            cure = {pin: _following(edited, key, pin) for pin in pins}
            yield Undercut(" ".join(pins), sentence, cure, is_pin=True)


def _following(edited: Edited, key: str, pin: str) -> Any:
    """Return the value with which `pin` follows `key`: work grows with the parameters, and all else is unset."""
    former = edited.former(key)
    if key != "learning.nominal_parameters" or not is_number(former) or former <= 0:
        return REMOVE
    return float(f"{edited.written(pin) * edited.written(key) / former:.4g}")


def _is_used(edited: Edited, key: str) -> bool:
    return is_own(edited.scenario.protocol.name) or protocol_traits(edited.scenario).uses(key)


def _agrees(edited: Edited, key: str, pin: str) -> bool:
    """Return whether a stated value is the one that would follow from `key` anyway."""
    if key != "chain.profile":
        return bool(edited.written(pin) == edited.written(key))
    from simdfl.chain.profiles import PROFILES  # it imports the contracts, which most scenarios do not need

    profile = PROFILES.get(edited.scenario.chain.profile)
    return profile is not None and getattr(profile, pin.removeprefix("chain.")) == edited.written(pin)


def _too_many_attackers(edited: Edited) -> Iterator[Undercut]:
    scenario, key = edited.scenario, "contracts.assumed_byzantine"
    attackers = scenario.byzantine_count
    if not attackers or not edited.changes("adversaries", "peers.count"):
        return
    bounds = {name: edited.written(name) for name in _rule_bounds(scenario) if _is_used(edited, name)}
    if protocol_traits(scenario).has_stakes:
        from simdfl.scenario.contract_terms import assumed_byzantine  # as above

        bounds[key] = assumed_byzantine(scenario, scenario.peers.count)
    for name, bound in bounds.items():
        if type(bound) is not int or attackers <= bound or edited.changes(name):
            continue
        cure = {name: attackers}
        most_validators = scenario.peers.count - 2 * attackers - 1
        if name == key and 0 < most_validators < scenario.validators:
            cure["protocol.validators"] = most_validators
        sentence = (
            f"{attackers} of {scenario.peers.count} peers attack, but the defence is set for {bound} ({name}), "
            "so it guarantees nothing."
        )
        yield Undercut(name, sentence, cure, is_pin=edited.pins(name))


def _rule_bounds(scenario: Scenario) -> Iterator[str]:
    """Yield the keys at which the aggregator and its pre-aggregators may state how many attackers they expect."""
    rule, key = scenario.protocol.rule, "protocol.rule"
    if scenario.sampled_count or protocol_traits(scenario).sends == "models":
        return  # the number is that of a sample or a neighbourhood
    yield f"{key}.params.f"
    while rule.then is not None:
        rule, key = rule.then, f"{key}.then"
        yield f"{key}.params.f"


def _after_the_end(edited: Edited) -> Iterator[Undercut]:
    steps = edited.scenario.protocol.steps
    for key, step in _planned_steps(edited.scenario):
        if step < steps or not edited.changes("protocol.steps", key):
            continue
        # A quarter of the run then shows the state before it.
        cure = {"protocol.steps": 2 * step} if edited.changes(key) else {key: max(1, steps // 4)}
        yield Undercut(key, f"{key} is {step}, which a run of {steps} steps never reaches.", cure)


def _planned_steps(scenario: Scenario) -> Iterator[tuple[str, int]]:
    """Yield the steps in which something is to begin, by key."""
    for section, groups in (("adversaries", scenario.adversaries), ("faults", scenario.faults)):
        for index, group in enumerate(groups):
            if group.name != "slow_link" and group.size(scenario.peers.count):
                yield f"{section}.{index}.start_step", group.start_step
    for index, moving in enumerate(scenario.membership):
        for name in ("join_step", "leave_step"):
            yield f"membership.{index}.{name}", getattr(moving, name) or 0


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
            earlier = [max(1, mark * steps // (2 * max(marks))) for mark in marks]
            cure = {key: sorted(set(earlier)) if isinstance(planned, list) else earlier[0]}
            sentence = f"The scenario states {key}: {inline(planned)}, but the run ends after {steps} steps."
            yield Undercut(key, sentence, cure, is_pin=True)


def _unusable_rates(edited: Edited) -> Iterator[Undercut]:
    """Yield where a changed optimiser, or new local steps, meet a rate that was chosen for another use."""
    has_new_rounds = edited.tree.is_change(("learning", "local_steps"))
    for notice, cure in unusable_rates(edited.scenario):
        has_new_use = has_new_rounds or edited.changes(notice.key.replace("learning_rate", "name"))
        if not has_new_use or edited.changes(notice.key):
            continue
        given = edited.written(LOCAL) or {}
        if OUTER in cure and "name" not in given:  # the peers go on training as the scenario did
            trainer = edited.written(OUTER) or LOCAL_TRAINING["learning.local_steps"]["optimiser"]
            outer = edited.scenario.learning.optimiser
            cure = {LOCAL: {"name": outer.name, "learning_rate": outer.learning_rate} | trainer | given, **cure}
        yield Undercut(notice.key, notice, cure, is_pin=edited.pins(notice.key))


def _outer_for_local(edited: Edited) -> Iterator[Undercut]:
    """Yield where a change reaches the outer optimiser of a round, and may be meant for the peers' own."""
    rounds, outer = edited.scenario.learning.local_steps, edited.scenario.learning.optimiser
    if rounds is None or not edited.pins(LOCAL) or not edited.changes(OUTER) or outer.name.startswith("fed"):
        return
    changed = {key: value for key, value in edited.written(OUTER).items() if edited.changes(f"{OUTER}.{key}")}
    cure: dict[str, Any] = {f"{LOCAL}.{key}": value for key, value in changed.items()}
    if "name" in changed and "params" not in changed:
        cure[f"{LOCAL}.params"] = REMOVE
    sentence = (
        f"With local steps, {OUTER} only applies each round's update; the peers still train with {LOCAL} "
        f"({rounds.optimiser.name} at {rounds.optimiser.learning_rate:g})."
    )
    yield Undercut(LOCAL, sentence, cure | {OUTER: LOCAL_TRAINING[OUTER]})


def _one_direction(edited: Edited) -> Iterator[Undercut]:
    """Yield where one direction of symmetric links is widened, so that the other one limits them."""
    for key, other in permutations(("network.uplink_mbps", "network.downlink_mbps")):
        new, kept = edited.written(key), edited.written(other)
        was_symmetric = edited.pins(other) and edited.former(key) == kept
        if was_symmetric and is_number(new) and is_number(kept) and new > kept:
            sentence = f"The scenario states {other}: {inline(kept)}, which still limits what peers exchange."
            yield Undercut(other, sentence, {other: new}, is_pin=True)


def _unrouted_graph(edited: Edited) -> Iterator[Undercut]:
    scenario = edited.scenario
    if not edited.changes("topology") or edited.changes("network.routing") or is_routed(scenario):
        return
    if edited.changes("peers.count") and not edited.changes("topology.name"):
        return  # the graph is only fitted to the new number of peers
    is_own_graph = ":" in scenario.topology.name or scenario.topology.name == "from_file"
    if protocol_traits(scenario).pattern == "all" and scenario.topology.name != "complete" and not is_own_graph:
        sentence = (
            f"In {scenario.protocol.name!r}, gradients go directly between all pairs of peers, whatever the "
            "topology is; with network.routing: overlay they follow its links."
        )
        yield Undercut("network.routing", sentence, {"network.routing": "overlay"})


def _jitter_as_time(edited: Edited) -> Iterator[Undercut]:
    factor = edited.scenario.network.jitter
    if edited.changes("network.jitter") and factor > 1 and edited.scenario.network.jitter_ms is None:
        sentence = (
            f"network.jitter is a factor: {factor:g} times the jitter of the latency table. For {factor:g} ms, "
            "use network.jitter_ms."
        )
        yield Undercut("network.jitter", sentence, {"network.jitter": REMOVE, "network.jitter_ms": factor})


def _ether_as_wei(edited: Edited) -> Iterator[Undercut]:
    for key in ("contracts.deposit_wei", "contracts.reward_wei"):
        amount = edited.written(key)
        if edited.changes(key) and is_number(amount) and 0 < amount < FEWEST_WEI:
            yield Undercut(key, f"{key} is {amount:g} wei, and 1 ETH is 1e18 wei.", {key: f"{amount} ETH"})


def _without_effect(edited: Edited) -> Iterator[Undercut]:
    """Yield the changed keys that the protocol or other settings leave without effect."""
    scenario = edited.scenario
    is_told = any(_unrouted_graph(edited))
    for key, words in inert_keys(scenario):
        is_overridden = _is_used(edited, key) and any(map(edited.pins, OVERRIDDEN_BY.get(key, ())))
        if not edited.changes(key) or is_overridden or (is_told and is_within(key, ["topology"])):
            continue
        yield Undercut(key, f"{key} has no effect {words}.", _giving_effect(edited, key))


def _giving_effect(edited: Edited, key: str) -> Cure:
    if _is_used(edited, key) or edited.changes("protocol.name"):
        return {}
    if is_within(key, ["topology"]):
        return {"protocol.name": "gossip_sgd", "protocol.participation": REMOVE, "protocol.rule": REMOVE}
    user = protocol_for(key)
    return {"protocol.name": user} if user else {}


Check = Callable[[Edited], Iterator[Undercut]]
CHECKS: tuple[Check, ...] = (
    _overridden,
    _after_the_end,
    _schedule_cut_off,
    _outer_for_local,
    _unusable_rates,
    _one_direction,
    _jitter_as_time,
)
BY_PROTOCOL: tuple[Check, ...] = (_too_many_attackers, _unrouted_graph, _ether_as_wei, _without_effect)
"""The checks that depend on what the protocol does."""
