"""The table of all registries, from which the catalogue of names and the JSON Schema are written.

Run ``python -m simdfl.catalogue`` after adding a name or a parameter; see :mod:`simdfl.scenario.catalogue`.
"""

import json
from collections.abc import Mapping
from typing import Any

import topologies
from adversaries import ADVERSARIES, ALWAYS, FAULTS
from simdfl.aggregation.gossip import GOSSIP_RULES
from simdfl.aggregation.rules import PRE_AGGREGATORS, RULES
from simdfl.chain.profiles import PROFILES
from simdfl.chain.sources import SOURCES
from simdfl.inputs.typed_values import schema_of
from simdfl.learning.augmentation import AUGMENTATIONS
from simdfl.learning.datasets import DATASETS
from simdfl.learning.devices import DEVICES
from simdfl.learning.losses import LOSS_MAKERS
from simdfl.learning.models import MODELS
from simdfl.learning.optimisation.compression import COMPRESSIONS
from simdfl.learning.optimisation.local_optimisers import LOCAL_OPTIMISERS
from simdfl.learning.optimisation.optimisers import OPTIMISERS
from simdfl.learning.optimisation.schedules import SCHEDULES
from simdfl.learning.partitioning.partitioners import PARTITIONS
from simdfl.network.hosts import HOSTS
from simdfl.network.strategies import STRATEGIES
from simdfl.plugins.registry import parameters_of
from simdfl.scenario.catalogue import CATALOGUE_FILE, KINDS_AT
from simdfl.scenario.schema import SCHEMA_FILE, schema_text
from simdfl.simulation.assembly.link_conditions import UNLIMITED
from simdfl.simulation.setups.registry import SETUPS

DOCUMENTED: Mapping[str, Mapping[str, Any]] = {
    "protocols": SETUPS,
    "attacks": ADVERSARIES,
    "faults": FAULTS,
    "rules": {**RULES, **PRE_AGGREGATORS},
    "gossip_rules": GOSSIP_RULES,
    "datasets": DATASETS,
    "partitions": PARTITIONS,
    "augmentations": AUGMENTATIONS,
    "models": MODELS,
    "optimisers": OPTIMISERS,
    "schedules": SCHEDULES,
    "compressions": COMPRESSIONS,
    "devices": DEVICES,
    "topologies": topologies.TOPOLOGIES,
    "gossip": STRATEGIES,
    "chains": PROFILES,
    "block_sources": SOURCES,
}
"""The kinds that ``simdfl list`` shows, in its order."""
REGISTRIES: Mapping[str, Mapping[str, Any]] = {
    "departures": {"leave": None},
    "latencies": dict.fromkeys(topologies.LATENCIES),
    "shares": dict.fromkeys(topologies.SHARES),
    "bandwidths": dict.fromkeys([*topologies.BANDWIDTHS, UNLIMITED]),
    "hosts": HOSTS,
    "local_optimisers": LOCAL_OPTIMISERS,
    "losses": LOSS_MAKERS,
    **DOCUMENTED,
}
"""Every kind of name; :data:`~simdfl.scenario.catalogue.KINDS_AT` says which keys take it."""
WORDS = {"activation", "choice", "direction", "knowledge", "of", "rule"}
"""Parameters annotated as texts that take one of a few lower-case words."""
GIVEN = {*ALWAYS, "rng", "n", "input_shape", "n_classes", "learning_rate", "folder"}
"""Parameters that a run gives itself."""


def catalogue_text() -> str:
    """Return the content that ``scenarios/names.json`` must have, with one line for each name."""
    blocks = []
    for kind in dict.fromkeys(kind for kinds in KINDS_AT.values() for kind in kinds):
        lines = [f'    "{name}": {json.dumps(_parameters(thing))}' for name, thing in REGISTRIES[kind].items()]
        blocks.append(f'  "{kind}": {{\n' + ",\n".join(lines) + "\n  }")
    return "{\n" + ",\n".join(blocks) + "\n}\n"


def _parameters(thing: Any) -> dict[str, Any]:
    offered = parameters_of(thing) if callable(thing) else {}
    return {
        key: {"format": "word"}
        if key in WORDS and parameter.annotation is str
        else schema_of(parameter.annotation)
        for key, parameter in offered.items()
        if key not in GIVEN
    }


if __name__ == "__main__":
    CATALOGUE_FILE.write_text(catalogue_text(), encoding="utf-8")
    SCHEMA_FILE.write_text(schema_text(), encoding="utf-8")
