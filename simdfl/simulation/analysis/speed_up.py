"""Whether a job is worth distributing: its steps against the same gradients on one device."""

from collections.abc import Set

from simdfl.peers.tally import USED
from simdfl.protocols.node.host import NodeHost
from simdfl.simulation.analysis.update_counts import Fates
from simdfl.simulation.world import World


def speed_up(world: World, fates: Fates, step_s: float, lost: Set[int] = frozenset()) -> float | None:
    """Return how many times as long the job's fastest device needs for the included gradients of a step.

    That device communicates and verifies nothing, and so computes in ordinary arithmetic. Like `step_s`, the mean
    leaves out the first of several steps. The gradients of `lost` steps count for nothing, but their time does.
    The result is None if the protocol has no common steps, or no gradients of the whole model.
    """
    steps = sorted(world.observer.steps)
    if not (steps and step_s > 0 and world.traits.is_synchronous):
        return None
    timed = set(steps[1:] or steps)
    useful = timed - lost
    engine = world.training.engine
    if fates:
        included = [peer for step, peer, fate in fates if fate == USED and step in useful]
        flops = _gradients_per_update(world) * sum(map(engine.flops_of, included)) / len(timed)
    elif not any(peer.counters.gradients_computed for peer in world.peers):
        return None
    else:  # a user's protocol that combines the gradients by itself does not tell which it has left out
        by_peer = (peer.counters.gradients_computed * engine.flops_of(peer.index) for peer in world.peers)
        flops = sum(by_peer) / len(steps)
        flops *= len(useful) / len(timed)
    precision = engine.model.precision
    alone_s = min(peer.slowness * peer.device.gradient_s(flops, precision) for peer in world.peers)
    return alone_s / step_s


def lost_steps(world: World) -> set[int]:
    """Return the steps that are undone, and those whose update the protocol says that it has skipped."""
    lost = set(world.skipped or ())
    if world.observer.truth is not None:
        end = max(world.observer.steps, default=-1) + 1
        lost |= world.observer.truth.rollbacks.dropped(end)
    return lost


def _gradients_per_update(world: World) -> int:
    """Return of how many gradients, or rounds of local steps, an update consists; a ``Node`` may use several."""
    if not isinstance(world.peers[0], NodeHost):
        return 1
    computed = sum(peer.counters.gradients_computed for peer in world.peers)
    return max(1, round(computed / max(1, world.observer.tally.count_sent())))
