"""The default parameters of the shipped data sets, models and optimisers, written out for a run's record."""

from collections.abc import Mapping
from typing import Any

from simdfl.data.readers import READERS
from simdfl.data.splitting import TEST_FRACTION
from simdfl.learning.augmentation import AUGMENTATIONS
from simdfl.learning.datasets import DATASETS
from simdfl.learning.losses import LOSS_MAKERS
from simdfl.learning.models import MODELS
from simdfl.learning.optimisation.compression import COMPRESSIONS
from simdfl.learning.optimisation.local_optimisers import LOCAL_OPTIMISERS
from simdfl.learning.optimisation.optimisers import OPTIMISERS
from simdfl.learning.optimisation.schedules import SCHEDULES
from simdfl.learning.partitioning.partitioners import PARTITIONS
from simdfl.plugins.registry import defaults_of
from simdfl.support.trees import value_at

REGISTRIES: Mapping[str, Mapping[str, Any]] = {
    "dataset": DATASETS,
    "partition": PARTITIONS,
    "augmentation": AUGMENTATIONS,
    "model": MODELS,
    "loss": LOSS_MAKERS,
    "optimiser": OPTIMISERS,
    "optimiser.schedule": SCHEDULES,
    "local_steps.optimiser": LOCAL_OPTIMISERS,
    "local_steps.optimiser.schedule": SCHEDULES,
    "compression": COMPRESSIONS,
}
"""The shipped names that each section of ``learning`` takes."""
OF_THE_RUN = ("learning_rate", "initial", "classes", "folder")
"""Parameters that a run gives itself."""


def default_parameters(factory: Any) -> dict[str, Any]:
    """Return the defaults of a shipped function or class as JSON values, but for None, which states nothing."""
    return {
        key: list(value) if isinstance(value, tuple) else value
        for key, value in defaults_of(factory).items()
        if key not in OF_THE_RUN and value is not None
    }


def add_default_parameters(learning: dict[str, Any]) -> None:
    """Write the defaults into the ``params`` of each section of ``learning`` that has a shipped name."""
    for key, registry in REGISTRIES.items():
        section = value_at(learning, key.split("."))
        if section is not None and section["name"] in registry:
            section["params"] = default_parameters(registry[section["name"]]) | section["params"]
    data = learning["dataset"]
    draws_test_set = data["name"] in READERS and not data["params"].get("test_file")
    if draws_test_set and data["params"].get("test_fraction") is None:
        data["params"]["test_fraction"] = TEST_FRACTION
