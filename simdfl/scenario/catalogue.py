"""The registered names and their parameters, without importing what they name.

Loading a scenario must be quick, and the registries import JAX. So their names stand in a generated file, which
``python -m simdfl.catalogue`` writes again and a test compares with them.
"""

import json
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import Any

CATALOGUE_FILE = Path(__file__).parents[2] / "scenarios" / "names.json"
KINDS_AT = {
    "protocol.name": ("protocols",),
    "protocol.rule.name": ("rules", "gossip_rules"),
    "peers.device": ("devices",),
    "adversaries.name": ("attacks",),
    "faults.name": ("faults",),
    "turns.becomes": ("attacks", "faults", "departures"),
    "topology.name": ("topologies",),
    "network.latency": ("latencies",),
    "network.shares": ("shares",),
    "network.bandwidth": ("bandwidths",),
    "network.host.name": ("hosts",),
    "network.server.host.name": ("hosts",),
    "network.gossip.name": ("gossip",),
    "learning.dataset.name": ("datasets",),
    "learning.partition.name": ("partitions",),
    "learning.augmentation.name": ("augmentations",),
    "learning.loss.name": ("losses",),
    "learning.model.name": ("models",),
    "learning.optimiser.name": ("optimisers",),
    "learning.optimiser.schedule.name": ("schedules",),
    "learning.local_steps.optimiser.name": ("local_optimisers",),
    "learning.local_steps.optimiser.schedule.name": ("schedules",),
    "learning.compression.name": ("compressions",),
    "chain.profile": ("chains",),
    "chain.source.name": ("block_sources",),
}
"""The kinds of names that a key takes; its path has no indices of lists."""

Parameters = dict[str, dict[str, Any]]
"""The JSON Schema of each parameter."""


@cache
def _catalogue() -> dict[str, dict[str, Parameters]]:
    return json.loads(CATALOGUE_FILE.read_text(encoding="utf-8"))


def catalogue_key(path: Sequence[str | int]) -> str:
    """Return a path as the catalogue has it; what follows a pre-aggregator is an aggregator again."""
    return ".".join(part for part in path if isinstance(part, str) and part != "then")


@cache
def names_at(key: str) -> dict[str, Parameters]:
    """Return the registered names that a key takes, with their parameters; none if it takes no names.

    >>> names_at("topology.name")["random_regular"]["degree"], names_at("seed")
    ({...}, {})
    """
    return {name: params for kind in KINDS_AT.get(key, ()) for name, params in _catalogue()[kind].items()}


def names_of_kind(kind: str) -> dict[str, Parameters]:
    """Return the registered names of one kind, such as ``rules``, with their parameters."""
    return _catalogue()[kind]
