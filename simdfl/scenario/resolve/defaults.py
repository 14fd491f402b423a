"""Values that follow from other keys. They are written out, so that a run folder and a manifest state them."""

from collections.abc import Iterator
from typing import Any

from simdfl.data.readers import READERS, reader_named
from simdfl.notices import Notice
from simdfl.plugins.references import Reference
from simdfl.scenario.keys import DATASET, default_at
from simdfl.scenario.marks import DEADLINE, marked
from simdfl.scenario.parsing.locate import Tree, dotted
from simdfl.scenario.sections import Contracts
from simdfl.support.trees import value_at

REGRESSION_RATE = 0.01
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


def choose_arithmetic(settings: dict[str, Any]) -> Iterator[Notice]:
    """Replace ``prefer_portable``, and yield a notice if ``portable`` might refuse the run.

    Names alone decide, before anything is built: run, twin and stored scenario then agree on the arithmetic.
    """
    if value_at(settings, ARITHMETIC) != "prefer_portable":
        return
    obstacle = next(_obstacles_to_portable(settings), None)
    value_at(settings, ARITHMETIC[:-1])["name"] = "exact" if obstacle else "portable"
    if obstacle:
        yield Notice(f"{dotted(ARITHMETIC)} is exact, as {obstacle}.", "not_portable", dotted(ARITHMETIC))


def _obstacles_to_portable(settings: dict[str, Any]) -> Iterator[str]:
    if value_at(settings, ("learning", "privacy", "dp")) is not None:
        yield "learning.privacy.dp has no portable clipping and noise"
    for key, names in ALWAYS_PORTABLE.items():
        if value_at(settings, ("learning", *key.split("."), "name")) not in (None, *names.split()):
            cure = "for the same bits on every machine, set it to portable yourself"
            yield f"portable may not cover this learning.{key}; {cure}"


def choose_regression_rate(settings: dict[str, Any]) -> None:
    """Set the learning rate of a regression on a table, where a scenario states no optimiser.

    The curvature of the squared error grows with the width of the last hidden layer, however the target is
    scaled. At the rate that suits classification, the default MLP diverges.
    """
    learning, model = settings.get("learning"), ("learning", "model", "name")
    if value_at(learning, ("loss", "name")) != "squared_error":
        return
    if (value_at(settings, model) or default_at(model)) != "mlp":
        return
    optimiser = settings["learning"].get("optimiser", {})
    is_stated = not isinstance(optimiser, dict) or optimiser.keys() & {"name", "learning_rate"}
    if not is_stated and value_at(learning, ("local_steps",)) is None and _is_table(settings):
        settings["learning"]["optimiser"] = optimiser | {"learning_rate": REGRESSION_RATE}


def _is_table(settings: dict[str, Any]) -> bool:
    from simdfl.data.loaders.containers import in_usual_form
    from simdfl.data.loaders.tables import is_tables

    data = value_at(settings, (*DATASET, "name"))
    if reader := reader_named(data):
        return reader.scales_targets
    return isinstance(data, Reference) and is_tables(in_usual_form(data.target))


def drop_idle_lengthening(tree: Tree) -> None:
    """Drop a scenario's own ``short_deadlines: lengthen`` until a deadline is set.

    It is stated for later changes, and needs no notice that it has no effect. A change that sets it gets one.
    """
    path, contracts = ("contracts", "short_deadlines"), tree.value.get("contracts")
    if value_at(tree.value, path) != "lengthen" or tree.is_change(path):
        return
    if not any(map(contracts.get, marked(Contracts, DEADLINE))):
        del contracts["short_deadlines"]
