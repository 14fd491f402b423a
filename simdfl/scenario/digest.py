"""What a scenario's digest covers. A key that a later release adds counts only where it differs from its default.

So an upgrade moves no digest, and kept results, checkpoints and run folders are still found under theirs.
"""

from __future__ import annotations

from typing import Any

from pydantic import BaseModel

from simdfl.releases.revisions import in_force
from simdfl.scenario.fields import default_of

_GROUP = "name fraction count peers start_step stop_step period params"
_NAMED = "name params"
_FIRST_KEYS = {
    "Scenario": "name seed protocol peers adversaries membership faults turns topology network learning beacon "
    "chain contracts",
    "AdversaryGroup": _GROUP,
    "Anchoring": "policy",
    "Arithmetic": "name device_classes relative_error",
    "Beacon": "scheme threshold_percent group epoch_outputs verification",
    "Chain": "profile block_time_s gas_limit finality_blocks source reorgs demand expiry_s",
    "CompressionConfig": "name params error_feedback",
    "Contracts": "deposit_wei reward_wei reporter_percent probation_steps assumed_byzantine contribution "
    "register_s deal_s commit_s reveal_s recover_s vote_s",
    "Contribution": "percent every permutations records",
    "DatasetConfig": _NAMED,
    "Demand": "load cap_wei",
    "FaultGroup": _GROUP,
    "Gossip": "order partners",
    "GossipConfig": _NAMED,
    "Learning": "dataset privacy model batch_size optimiser local_steps compression evaluate_every precision "
    "nominal_parameters nominal_flops",
    "LocalOptimiserConfig": "name learning_rate params",
    "LocalStepsConfig": "count optimiser stretches",
    "MembershipGroup": "count join_step leave_step",
    "ModelConfig": _NAMED,
    "Network": "fidelity latency shares bandwidth uplink_mbps downlink_mbps latency_ms access_latency_ms jitter "
    "jitter_tail transport loss server schedule gossip",
    "OptimiserConfig": "name learning_rate schedule params",
    "PeerTurn": "peer step becomes params",
    "Peers": "count device speed_spread",
    "Privacy": "data partition alpha",
    "Protocol": "name steps validators clip_radius max_deviation rule gossip anchoring canary_permille "
    "arithmetic",
    "Reorg": "at_s depth",
    "RuleConfig": "name params then",
    "ScheduleConfig": _NAMED,
    "ServerConfig": "access_latency_ms uplink_mbps downlink_mbps",
    "SourceConfig": _NAMED,
    "SpellConfig": "at_s for_s split scale_latency scale_bandwidth loss",
    "Topology": _NAMED,
}
ALWAYS = {section: frozenset(keys.split()) for section, keys in _FIRST_KEYS.items()}
"""The keys of the first revision by section, which count also at their defaults. Never extend it."""
_FORMER_SERVER = {"access_latency_ms": 50.0, "uplink_mbps": 10_000.0, "downlink_mbps": 10_000.0}


def content_of(scenario: BaseModel, exclude: set[str]) -> dict[str, Any]:
    """Return a scenario as plain data, without the sections in `exclude` and later keys at their defaults."""
    content: dict[str, Any] = _pruned(scenario, scenario.model_dump(exclude=exclude))
    return content


def _pruned(value: Any, dumped: Any) -> Any:
    if isinstance(value, BaseModel) and isinstance(dumped, dict):
        always = ALWAYS.get(type(value).__name__, frozenset())
        if type(value).__name__ == "ServerConfig" and not in_force().digests_unset_server:
            dumped = dumped | {key: former for key, former in _FORMER_SERVER.items() if dumped[key] is None}
        if type(value).__name__ == "Network" and dumped["fidelity"] == "auto":  # it has the results of "event"
            dumped = dumped | {"fidelity": "event"}
        return {
            key: _pruned(getattr(value, key), item)
            for key, item in dumped.items()
            if key in always or getattr(value, key) != default_of(type(value), key)
            if key != "moments" or item != "reset" or in_force().digests_reset_moments
        }
    if isinstance(value, list | tuple) and isinstance(dumped, list | tuple):
        return [_pruned(*pair) for pair in zip(value, dumped, strict=True)]
    return dumped
