"""How an attack on updates serves the other arrays that a node sends.

Attacks remember vectors: a stale gradient, a direction, what the coalition sends in this step. So each array of
a step, such as the activations of one micro-batch, gets an attack and a coalition's memory of its own.
"""

from collections.abc import Callable
from typing import Any

import numpy as np

from simdfl.peers.behaviour import Byzantine, Coalition, Turn


class BySlot:
    """Stands in for an attack's ``gradient``; ``make(coalition, size)`` returns a new attack of its kind."""

    def __init__(self, attack: Byzantine, make: Callable[[Coalition, int], Byzantine]) -> None:
        self._on_updates, self._coalition, self._make = attack.gradient, attack.coalition, make
        self.__func__ = getattr(attack.gradient, "__func__", attack.gradient)  # as of a method, for overrides()
        self._attacks: dict[Any, Byzantine] = {}

    def __call__(self, turn: Turn) -> np.ndarray:
        """Return what the attack makes of an update (d,), or of a flattened array in the turn's slot."""
        if not turn.is_about_signal:
            return self._on_updates(turn)
        size = len(turn.own_gradient())
        key = turn.slot, size
        coalition = self._coalition.about(key)
        if key not in self._attacks:
            self._attacks[key] = self._make(coalition, size)
        return self._attacks[key].gradient(turn)
