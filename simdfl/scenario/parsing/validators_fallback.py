"""A shipped scenario that relies on checkers alone gets validators if a change takes the checkers away.

The user has not asked for a job in which nobody verifies anything, nor for canaries that test nobody.
"""

from __future__ import annotations

import pathlib

import yaml

from simdfl.notices import Notice
from simdfl.scenario.applicability import needs_evidence, protocol_traits
from simdfl.scenario.parsing.arithmetic_fallback import is_inherited, origin_file
from simdfl.scenario.parsing.locate import Tree, dotted
from simdfl.scenario.parsing.overrides import Change, apply
from simdfl.scenario.schema import Scenario
from simdfl.scenario.sections import Protocol

VALIDATORS = ("protocol", "validators")


def lacks_validators(tree: Tree, scenario: Scenario, shipped: pathlib.Path) -> bool:
    """Return whether a scenario has inherited its lack of validators, and can no longer do without them."""
    protocol = scenario.protocol
    if protocol.validators or not is_inherited(tree, shipped, VALIDATORS):
        return False
    if not yaml.safe_load(origin_file(tree, VALIDATORS).read_text("utf-8"))["protocol"].get("checks"):
        return False  # it is meant to verify nothing
    traits = protocol_traits(scenario)  # only now, as it imports a protocol of the user's own
    has_checkers = traits.uses("protocol.checks") and protocol.checks and not needs_evidence(scenario)
    return not has_checkers or protocol.canary_permille > 0


def uses_validators(scenario: Scenario) -> bool:
    """Return whether a scenario's protocol has any use for validators."""
    return protocol_traits(scenario).uses(dotted(VALIDATORS))


def with_validators_in(scenario: Scenario, baseline: str) -> Scenario:
    """Return a scenario that states a baseline's added validators, so that a copy of it has them too."""
    block = {**scenario.baselines[baseline], dotted(VALIDATORS): Protocol().validators}
    return scenario.model_copy(update={"baselines": {**scenario.baselines, baseline: block}})


def add_validators(tree: Tree, scenario: Scenario) -> list[Notice]:
    """Set the default number in the tree, and return the notice if the protocol has any use for them."""
    count = Protocol().validators
    apply(tree, [Change(VALIDATORS, count, tree.origin(VALIDATORS))])
    if not uses_validators(scenario):
        return []
    sentence = f"{dotted(VALIDATORS)} is {count}, as checkers cannot replace them here; for none, set it to 0."
    return [Notice(sentence, "validators_added", dotted(VALIDATORS))]
