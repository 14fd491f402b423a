"""Choices of a shipped scenario that give way to a change, as the user has not asked for them.

Its ``portable`` arithmetic becomes ``exact`` where it might refuse the changed run. This is decided from names
alone, before anything is built: run, baselines, twin and stored scenario then agree on the arithmetic.

If it relies on checkers alone, it gets validators when a change takes the checkers away. Otherwise nobody would
verify anything, and canaries would test nobody.
"""

from __future__ import annotations

import filecmp
import pathlib

import yaml

from simdfl.inputs.readers import READERS
from simdfl.notices import Notice
from simdfl.scenario.applicability import needs_evidence, protocol_traits
from simdfl.scenario.parsing.locate import Tree, dotted
from simdfl.scenario.parsing.overrides import Change, apply
from simdfl.scenario.schema import Scenario
from simdfl.scenario.sections import Protocol

ARITHMETIC = ("protocol", "arithmetic", "name")
ALWAYS_PORTABLE = {
    "dataset": "digits synthetic fedprox_synthetic mnist fashion_mnist cifar10 tiny_shakespeare "
    + " ".join(name for name, reader in READERS.items() if reader.is_portable),
    "partition": "iid dirichlet classes gamma_similarity users column indices",
    "augmentation": "crop_flip crop flip",
    "model": "logistic mlp cnn lenet resnet18 transformer pretrained",
    "loss": "cross_entropy squared_error multi_label absolute_error huber",
    "optimiser": "sgd momentum adam adamw fedadam fedyogi fedadagrad",
    "optimiser.schedule": "constant cosine step milestones warm_up table",
    "local_steps.optimiser": "sgd momentum adam adamw",
    "local_steps.optimiser.schedule": "constant cosine step milestones warm_up table",
    "compression": "none float16 int8 stochastic top_k plain_top_k",
}
"""By part of ``learning``, the names that ``portable`` never refuses."""
VALIDATORS = ("protocol", "validators")


def origin_file(tree: Tree, key: tuple[str, ...]) -> pathlib.Path:
    """Return the file that has set a key; it does not exist if the key was set in another way."""
    return pathlib.Path(tree.origin(key).source.rpartition(":")[0])


def is_inherited(tree: Tree, shipped: pathlib.Path, key: tuple[str, ...] = ARITHMETIC) -> bool:
    """Return whether a key was set by a scenario of the folder `shipped`, or by an unchanged copy."""
    file = origin_file(tree, key)
    original = shipped / file.name
    return original.is_file() and file.is_file() and filecmp.cmp(file, original, shallow=False)


def fall_back(tree: Tree, scenario: Scenario) -> Notice | None:
    """Set ``exact`` in the tree of a portable scenario that might be refused, and return the notice."""
    if scenario.protocol.arithmetic.name != "portable":
        return None
    if scenario.learning.privacy.dp is not None:
        return _use_exact(tree, "learning.privacy.dp has no portable clipping and noise")
    for key, names in ALWAYS_PORTABLE.items():
        part: object = scenario.learning
        for word in (*key.split("."), "name"):
            part = getattr(part, word, None)
        if part is not None and part not in names.split():
            cure = "for the same bits on every machine, set it to portable yourself"
            return _use_exact(tree, f"portable may not cover this learning.{key}; {cure}")
    return None


def _use_exact(tree: Tree, reason: str) -> Notice:
    apply(tree, [Change(ARITHMETIC, "exact", tree.origin(ARITHMETIC))])
    return Notice(f"{dotted(ARITHMETIC)} is exact, as {reason}.", "not_portable", dotted(ARITHMETIC))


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
