"""The models that a server's clients keep for themselves, as far as the run tests them."""

from __future__ import annotations

from collections.abc import Collection

import numpy as np

from simdfl.rng import Rng
from simdfl.simulation.recording.gossip_observer import TESTED_PEERS


class PersonalModels:
    """Keeps the latest models of a uniform sample of the `honest` clients that have one."""

    def __init__(self, honest: Collection[int], rng: Rng) -> None:
        self._honest = honest
        self._rng = rng
        self._tickets: dict[bytes, int] = {}
        self.by_client: dict[int, np.ndarray] = {}

    def note(self, client: int, weights: np.ndarray) -> None:
        """Take a client's newest weights (d,)."""
        if client not in self._honest:
            return
        self._tickets[self._rng.key("tested-client", client)] = client
        self.by_client[client] = weights
        if len(self._tickets) > TESTED_PEERS:
            del self.by_client[self._tickets.pop(max(self._tickets))]
