"""What a live run can do. Every other setting is refused, also one that is added to scenarios later."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from pydantic import BaseModel

from simdfl.chain.profiles import ELASTICITY, MAX_CHANGE_DENOMINATOR
from simdfl.chain.sources import Slots
from simdfl.errors import UserError
from simdfl.peers.behaviour import Behaviour, Byzantine
from simdfl.scenario import Scenario
from simdfl.scenario.terms import HALF_PERCENT
from simdfl.simulation import World
from simdfl.simulation.cast import roles

MOST_PEERS = 16
"""With more, a recovery could lack the gas for its square roots."""
FREE = {
    "": "name description seed baselines topology adversaries faults",
    "protocol": "steps validators clip_radius",
    "peers": "count device",
    "network": "latency latency_kind shares bandwidth uplink_mbps downlink_mbps latency_ms access_latency_ms "
    "transport jitter jitter_tail fidelity knowledge",
    "learning": "dataset partition model loss initial_weights bind_code batch_size optimiser local_steps "
    "compression evaluate_every precision",
    "learning.privacy": "partition alpha",
    "beacon": "epoch_outputs threshold_percent",
    "contracts": "deposit_wei reward_wei reporter_percent assumed_byzantine register_s deal_s commit_s reveal_s "
    "recover_s vote_s short_deadlines absence pause_s",
    "chain": "profile block_time_s gas_limit",
    "output": "folder trace audit",
}
"""By section, the keys that may differ from their defaults."""
DECISIONS = {
    *("gradient", "sent_gradient", "sends_part", "goal"),
    *("reveals", "holds_back", "opens"),
    *("has_crashed", "goes_down", "down_s"),
}
"""The decisions in which a peer may deviate: attacks on gradients, withheld secrets, and crashes."""
CURE = "or simulate it with simdfl run"


def check_scenario(scenario: Scenario) -> None:
    """Refuse the first setting that a live run cannot honour.

    Raises
    ------
    UserError
        With its key and the cure.
    """
    for key, value in _changed(scenario):
        if (key, value) != ("protocol.arithmetic.name", "portable"):
            raise UserError(f"{key}: a live run supports only the default; leave it out, {CURE}")
    if scenario.peers.count > MOST_PEERS:
        raise UserError(f"peers.count: a live run has {MOST_PEERS} peers at most; use fewer, {CURE}")
    if scenario.learning.compression.feedback:
        raise UserError(f"learning.compression.error_feedback: a live run has none; set it to 0, {CURE}")
    if (scenario.beacon.threshold_percent or 100) > HALF_PERCENT:
        raise UserError(
            f"beacon.threshold_percent: no contract verifies packed PVSS transcripts; "
            f"use at most {HALF_PERCENT}, {CURE}"
        )


def _changed(section: BaseModel, path: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the keys of a section that are neither free nor at their defaults, with their values."""
    for name, about in type(section).model_fields.items():
        value, key = getattr(section, name), f"{path}.{name}".lstrip(".")
        default = about.get_default(call_default_factory=True)
        if name in FREE.get(path, "").split() or value == default:
            continue
        if isinstance(value, BaseModel) and default is not None:
            yield from _changed(value, key)
        else:
            yield key, value


def check_world(world: World) -> None:
    """Refuse what only a built run shows: its chain, its links, and what its attacks and faults do.

    Raises
    ------
    UserError
        With the key and the cure.
    """
    assert world.chain is not None
    profile, routes = world.chain.profile, world.network.conditions.routes
    rule = profile.elasticity, profile.denominator, profile.min_base_fee_wei
    is_plain = profile.timing == Slots(profile.block_time_s) and not (profile.confirmations or profile.may_wait)
    if not is_plain or rule != (ELASTICITY, MAX_CHANGE_DENOMINATOR, 0):
        raise UserError(
            f"chain.profile: anvil makes a final block in every slot, with Ethereum's fees; use app_chain, {CURE}"
        )
    if routes is not None and routes.narrowest_bps < float("inf"):
        raise UserError(f"topology: a live run limits access links only; remove the edges' bandwidths, {CURE}")
    for peer, role in zip(world.peers, roles(world.scenario), strict=True):
        if not _deviations(peer.behaviour) <= DECISIONS:
            key = "faults" if peer.index in world.honest else "adversaries"
            raise UserError(
                f"{key}: a live run has attacks on gradients, withheld secrets and crashes, but not "
                f"{role.removeprefix('honest, ')}; leave it out, {CURE}"
            )


def _deviations(behaviour: Behaviour) -> set[str]:
    """Return the decisions that a behaviour makes otherwise than every honest peer, or every Byzantine one."""
    base = Byzantine if isinstance(behaviour, Byzantine) else Behaviour
    names = (name for name, held in vars(Behaviour).items() if callable(held) and not name.startswith("_"))
    return {
        name for name in names if getattr(getattr(behaviour, name), "__func__", None) is not getattr(base, name)
    }


def unshared(world: World) -> Iterator[str]:
    """Yield a notice if colluding peers decide on their secrets, which only simulated ones pool."""
    byzantine = [peer for peer in world.peers if peer.index not in world.honest]
    if len(byzantine) > 1 and any("opens" in _deviations(peer.behaviour) for peer in byzantine):
        yield "in a live run, each Byzantine peer knows only its own beacon secrets; simulated ones pool theirs."


def unused(scenario: Scenario) -> Iterator[str]:
    """Yield a notice for each setting that only the simulation of this scenario uses."""
    network = scenario.network
    if network.transport != "ideal" or network.jitter:
        yield "live links have no congestion control and no jitter, as with network.transport: ideal, jitter: 0."
    for key, value, default in (
        ("network.jitter_tail", network.jitter_tail, "exponential"),
        ("network.fidelity", network.fidelity, "event"),
        ("network.knowledge", network.knowledge, "shared"),
        ("baselines", bool(scenario.baselines), False),
    ):
        if value != default:
            yield f"{key} has no effect in a live run."
    if scenario.peers.device != "laptop_cpu":
        yield "peers.device sets only the default deadlines of a live run."
