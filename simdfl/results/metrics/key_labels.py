"""Readable labels of the scenario keys that a sweep varies."""

import re

from simdfl.results.metrics.measures import Measure, measure_from_words

KEY_NAMES = {
    "adversaries": "attack",
    "adversaries.name": "attack",
    "adversaries.count": "Byzantine peers",
    "adversaries.fraction": "Byzantine fraction",
    "adversaries.start_step": "first step of the attack",
    "chain.block_time_s": "block time",
    "chain.finality_blocks": "blocks to finality",
    "chain.profile": "chain",
    "faults.count": "faulty peers",
    "faults.fraction": "faulty fraction",
    "learning.local_steps.count": "local steps",
    "learning.local_steps.epochs": "local epochs",
    "learning.nominal_parameters": "model parameters",
    "learning.privacy.dp.clip": "clipping norm",
    "learning.privacy.dp.epsilon": "budget ε",
    "learning.privacy.dp.noise_multiplier": "noise multiplier",
    "network.loss": "packet loss rate",
    "peers.count": "peers",
    "protocol.rule": "aggregator",
    "protocol.rule.name": "aggregator",
    "protocol.rule.then.name": "aggregator after pre-aggregation",
}
"""Keys whose name does not follow from their path; without the indices of lists."""
SILENT = ("learning", "network", "protocol", "contracts", "params", "name")
"""Parts of a path that add nothing to its name."""


def key_measure(key: str) -> Measure:
    """Return the name and unit of a key of the scenario.

    >>> [key_measure(key).heading for key in ("network.uplink_mbps", "topology.name", "adversaries.1.count")]
    ['uplink, Mbit/s', 'topology', 'Byzantine peers (entry 2)']
    """
    if key.startswith("variants."):  # the user's own name of an axis
        return Measure(key.removeprefix("variants."))
    parts = [part for part in re.split(r"[.\[\]]", key) if part]
    path = [part for part in parts if not part.isdecimal()] or [key]
    entry = "".join(f" (entry {int(part) + 1})" for part in parts if part.isdecimal() and int(part))
    found = measure_from_words("_".join([part for part in path if part not in SILENT] or path[:1]).split("_"))
    return Measure(KEY_NAMES.get(".".join(path), found.name) + entry, found.unit)
