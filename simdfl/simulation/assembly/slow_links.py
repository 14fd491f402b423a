"""Access links that a fault or an attack narrows in the steps of its schedule.

A run is assembled with the links of its faults narrowed, so that derived deadlines allow for them.
"""

from collections.abc import Iterable

from simdfl.peers.behaviour import link_factor_in
from simdfl.simulation.world import World


class SlowLinks:
    """Sets the bandwidths of each step as soon as the first peer begins it.

    Parameters
    ----------
    world : World
        As it was assembled.
    turning : iterable of int
        The peers that change their behaviour during the run.
    """

    def __init__(self, world: World, turning: Iterable[int]) -> None:
        self._world, self._step = world, -1
        factors = {peer.index: peer.behaviour.link_factor() for peer in world.peers}
        self._factors = dict.fromkeys(turning, 1.0) | {peer: one for peer, one in factors.items() if one != 1.0}
        """By peer whose link can change, the present factor on its bandwidth."""

    def step_begins(self, step: int) -> None:
        """Narrow or restore the links whose factor differs in this step."""
        if step <= self._step:
            return
        self._step = step
        for peer, present in self._factors.items():
            factor = link_factor_in(self._world.peers[peer].behaviour, step)
            if factor != present:
                self._world.network.narrow_line(peer, factor / present)
                self._factors[peer] = factor
