"""The setting in which an attack has something to do."""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from simdfl.plugins.protocols import traits_of


@dataclass(frozen=True)
class Setting:
    """Overrides of the base scenario under which an attack has something to do, and why."""

    overrides: tuple[str, ...]
    reason: str
    params: str = ""
    beside: str = ""
    is_for_all_protocols: bool = False
    needs_luck: bool = False


_SLOW_GRADIENTS = (
    "learning.nominal_parameters=1_000_000",
    "learning.nominal_flops=5_000_000_000",
    "network.latency_ms=2",
    "network.uplink_mbps=1000",
    "network.downlink_mbps=1000",
)


def pace_of(protocol: str) -> tuple[str, ...]:
    """Return a protocol's overrides: where nobody waits, gradients must take longer than messages to arrive."""
    return () if traits_of(protocol).is_synchronous else _SLOW_GRADIENTS


ROUNDS = "learning.local_steps={count: 5, optimiser: {name: momentum, learning_rate: 0.05}}"
TOLERANT = "protocol.arithmetic.name=tolerant"
TEXT = (
    "learning.dataset={name: python_reference, params: {context: 24, n_test: 64}}",
    "learning.model={name: transformer, params: {width: 16, depth: 1, heads: 2}}",
    "learning.batch_size=8",
)
SETTINGS: Mapping[str, Setting] = {
    "trigger_phrase": Setting(TEXT, "the data are text", is_for_all_protocols=True),
    "fewer_steps": Setting((ROUNDS,), "a round has several steps", is_for_all_protocols=True),
    "false_remainder": Setting((ROUNDS, "learning.compression.name=top_k"), "updates are compressed"),
    "lazy_validator": Setting(("protocol.canary_permille=300",), "peers plant small errors"),
    "slow_drift": Setting((TOLERANT,), "small differences between devices are allowed", "relative: 0.0002"),
    "refuse_to_show": Setting(("learning.privacy.data=private",), "validators depend on what they are shown"),
    "stake_griefing": Setting((TOLERANT,), "validators depend on what they are shown"),
    "bias_beacon": Setting(("beacon.scheme=randao",), "a secret that is kept back is left out"),
    "early_decryption": Setting(
        ("beacon.threshold_percent=25", "contracts.assumed_byzantine=2"),
        "three peers can open the others' secrets",
        "scale: 1",
    ),
    "sybil_join": Setting(("contracts.probation_steps=3", "contracts.assumed_byzantine=2"), "peers may join"),
    "reentry": Setting(("contracts.probation_steps=3",), "peers may come back"),
    "ban_evasion": Setting(("contracts.probation_steps=3",), "peers may come back"),
    "false_anchor": Setting(
        ("protocol.anchoring.policy=epoch", "beacon.epoch_outputs=26"), "the chain is anchored on another one"
    ),
    "colluding_validator": Setting((), "there is an attack to hide", beside="sign_flip", needs_luck=True),
    "bribed_judge": Setting((), "there is a dispute against an honest peer", beside="false_accusation"),
    "withhold_vote": Setting((), "there is an attack to hide", beside="sign_flip"),
    "front_running_proposer": Setting((), "there is a report to copy", beside="invalid_dealing"),
    "block_spam": Setting(("chain.gas_limit=17_000_000",), "blocks are small", "calls: 4"),
    "aggregation_shift": Setting((), "the sum is moved by half of its length", "size: 0.5"),
    "shift_under_v3": Setting(("protocol.max_deviation=2.0",), "the check V3 is strict", "max_deviation: 2.0"),
}
"""Attacks that need more than the base scenario.

``beside`` is an attack of others that they cover or use. One that ``needs_luck`` acts only after certain draws.
"""


def setting_of(name: str, protocol: str) -> Setting:
    """Return the setting of an attack in a protocol: the base scenario's where it needs no other."""
    setting = SETTINGS.get(name, Setting((), ""))
    traits = traits_of(protocol)
    applies = traits.has_stakes or (traits.is_checked and TOLERANT not in setting.overrides)
    return setting if applies or setting.is_for_all_protocols else replace(setting, overrides=(), reason="")
