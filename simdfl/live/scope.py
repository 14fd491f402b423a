"""What a live run can do. Every other setting is refused, also one that is added to scenarios later."""

from collections.abc import Iterator
from operator import attrgetter

from simdfl.chain.profiles import ELASTICITY, MAX_CHANGE_DENOMINATOR
from simdfl.chain.sources import Slots
from simdfl.errors import UserError
from simdfl.notices import INERT_KEY, Notice
from simdfl.peers.behaviour import Behaviour, Byzantine, overrides
from simdfl.scenario import Scenario
from simdfl.scenario.conflicts import HALF_PERCENT
from simdfl.scenario.inert_keys import agrees, changed_keys, is_changed
from simdfl.scenario.marks import IGNORED_LIVE, LIVE, fields_by_key, is_within, marked
from simdfl.simulation import World
from simdfl.simulation.assembly.roles import roles

MOST_PEERS = 16
"""With more, a recovery could lack the gas for its square roots."""
_ACCEPTED = marked(Scenario, LIVE, IGNORED_LIVE)
"""The keys that may differ from their defaults."""
_ACCEPTED_VALUES = {"protocol.arithmetic.name": "portable", "network.jitter_ms": 0, "chain.finality_blocks": 0}
"""The keys of which a live run supports one value beside the default."""
DECISIONS = {
    *("gradient", "batch_poison", "sent_gradient", "sends_part", "goal"),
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
    for key in changed_keys(scenario):
        if not _is_accepted(scenario, key):
            raise UserError(f"{_to_leave_out(key)}: a live run supports only the default; leave it out, {CURE}")
    if scenario.peers.count > MOST_PEERS:
        raise UserError(f"peers.count: a live run has {MOST_PEERS} peers at most; use fewer, {CURE}")
    if scenario.learning.compression.feedback:
        raise UserError(f"learning.compression.error_feedback: a live run has none; set it to 0, {CURE}")
    if scenario.protocol.exchange == "partitioned" and scenario.learning.compression.name != "none":
        raise UserError(
            f"learning.compression: a live run does not compress partitions; use protocol.exchange: whole, {CURE}"
        )
    if (scenario.beacon.threshold_percent or 100) > HALF_PERCENT:
        raise UserError(
            f"beacon.threshold_percent: no contract verifies packed PVSS transcripts; "
            f"use at most {HALF_PERCENT}, {CURE}"
        )


def _is_accepted(scenario: Scenario, key: str) -> bool:
    """Return whether a live run does what a changed key says."""
    if key in _ACCEPTED_VALUES:
        return bool(attrgetter(key)(scenario) == _ACCEPTED_VALUES[key])
    return is_within(key, _ACCEPTED) or agrees(scenario, key)


def _to_leave_out(key: str) -> str:
    """Return the optional section in which a key lies, or else the key."""
    optional = (path for path, field in fields_by_key(Scenario).items() if field.default is None)
    return next((path for path in optional if is_within(key, [path])), key)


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
    return {name for name in names if overrides(behaviour, name, base)}


def unshared(world: World) -> Iterator[Notice]:
    """Yield a notice if colluding peers decide on their secrets, which only simulated ones pool."""
    byzantine = [peer for peer in world.peers if peer.index not in world.honest]
    if len(byzantine) > 1 and any("opens" in _deviations(peer.behaviour) for peer in byzantine):
        yield Notice(
            "in a live run, each Byzantine peer knows only its own beacon secrets; simulated ones pool theirs.",
            "live_secrets",
            "adversaries",
        )


def unused(scenario: Scenario) -> Iterator[Notice]:
    """Yield a notice for each setting that only the simulation of this scenario uses."""
    network = scenario.network
    if network.transport != "ideal" or network.jitter:
        yield Notice(
            "live links have no congestion control and no jitter, as with network.transport: ideal, jitter: 0.",
            "live_links",
            "network.transport",
        )
    for key in marked(Scenario, IGNORED_LIVE):
        if is_changed(scenario, key):
            yield Notice(f"{key} has no effect in a live run.", INERT_KEY, key)
    if scenario.peers.device != "laptop_cpu":
        yield Notice("peers.device sets only the default deadlines of a live run.", "live_device", "peers.device")
