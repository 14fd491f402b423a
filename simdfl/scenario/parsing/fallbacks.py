"""A shipped scenario's arithmetic gives way to a change, as the user has not asked for it.

Its ``portable`` arithmetic becomes ``exact`` where it might refuse the changed run. This is decided from names
alone, before anything is built: run, baselines, twin and stored scenario then agree on the arithmetic.
"""

from __future__ import annotations

import filecmp
import pathlib

from simdfl.inputs.readers import READERS
from simdfl.notices import Notice
from simdfl.scenario.parsing.locate import Tree, dotted
from simdfl.scenario.parsing.overrides import Change, apply
from simdfl.scenario.schema import Scenario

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
