"""Valuation of updates by sampled Shapley values, in the game between the contributors of a step.

The utility of a set of updates is the decrease of loss on the public evaluation batch when the job's optimiser
applies their mean. The baseline is a zero update, so momentum is credited to nobody. Updates are clipped to the
median norm first; otherwise one huge update would inflate the value of everybody who dilutes it. Permutations and
batch are seeded by a beacon output that was unknown at commit time, so updates cannot be fitted to them. Values
are rounded to integers before they are compared or paid, so all honest peers agree exactly.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import numpy as np

from simdfl.crypto.hashing import digest, sha256
from simdfl.learning.metrics.shapley import Coalition, draw_orders, sampled_values
from simdfl.learning.model import FORWARD_BACKWARD
from simdfl.protocols.training import ModelState, Training
from simdfl.support.canonical_bytes import canonical_float32
from simdfl.support.memo import Memo

FIXED_ONE = float(1 << 40)
WORST = -1e6
"""Utility of updates after which the loss is not finite."""


@dataclass(frozen=True)
class Valuation:
    """Parameters of the valuation: permutations sampled per round, and size of the evaluation batch."""

    permutations: int
    records: int

    def takes(self, players: int, records_a_gradient: int) -> float:
        """Return the cost of valuing the updates of `players` contributors, in gradient computations."""
        losses = 1 + self.permutations * players
        return losses * self.records / records_a_gradient / FORWARD_BACKWARD


class ContributionGame:
    """The game of one round, the same for all peers that saw the same updates.

    Parameters
    ----------
    training : Training
        Applies means of updates and measures the loss.
    valuation : Valuation
        How values are estimated.
    """

    def __init__(self, training: Training, valuation: Valuation) -> None:
        self._training = training
        self.valuation = valuation
        self._rounds = Memo(8)

    def weights(self, state: ModelState, randomness: bytes, updates: Mapping[int, np.ndarray]) -> dict[int, int]:
        """Return each contributor's value in units of 2^-40 nats, 0 for a peer that adds nothing.

        Parameters
        ----------
        state : ModelState
            Before the step.
        randomness : bytes
            Beacon output that seeds the permutations and the evaluation batch.
        updates : mapping of int to (d,) array
            Opened gradients by peer.
        """
        peers = sorted(updates)
        names = b"".join(peer.to_bytes(4, "little") + sha256(canonical_float32(updates[peer])) for peer in peers)
        key = (state.digest, randomness, names)
        return dict(self._rounds.get(key, lambda: self._play(state, randomness, peers, updates)))

    def _play(
        self, state: ModelState, randomness: bytes, peers: list[int], updates: Mapping[int, np.ndarray]
    ) -> dict[int, int]:
        training, seed = self._training, digest("simdfl/contribution-batch", randomness)
        bounded = _shorten([updates[peer] for peer in peers])
        known: dict[Coalition, float] = {frozenset(): 0.0}

        def loss_after(update: np.ndarray) -> float:
            params, _ = training.optimiser.update(state.params, state.opt_state, update)
            if not np.isfinite(params).all():
                return np.inf
            return training.engine.test_loss(params, seed, self.valuation.records)

        nothing = loss_after(np.zeros(training.n_parameters, dtype=np.float32))

        def utility(came: Coalition) -> float:
            if came not in known:
                after = loss_after(_mean([bounded[player] for player in sorted(came)]))
                known[came] = nothing - after if np.isfinite(after) else WORST
            return known[came]

        orders = draw_orders(randomness, len(peers), self.valuation.permutations)
        values = sampled_values(orders, utility)
        return {peer: max(0, round(value * FIXED_ONE)) for peer, value in zip(peers, values)}


def _shorten(updates: Sequence[np.ndarray]) -> list[np.ndarray]:
    """Return the updates (d,), clipped to their median norm."""
    norms = [float(np.linalg.norm(update.astype(np.float64))) for update in updates]
    longest = float(np.median(norms))
    return [
        update if norm <= longest else (update.astype(np.float64) * (longest / norm)).astype(np.float32)
        for update, norm in zip(updates, norms)
    ]


def _mean(updates: Sequence[np.ndarray]) -> np.ndarray:
    """Return the mean (d,) float32 of updates, summed in double precision in the order given."""
    total = np.zeros(len(updates[0]))
    for update in updates:
        total += update
    return (total / len(updates)).astype(np.float32)


def split_budget(budget_wei: int, weights: Mapping[int, int], n_peers: int) -> list[int]:
    """Return each member's amount: the budget in proportion to the weights, rounded down; nothing if all are 0.

    >>> split_budget(100, {0: 1, 2: 2}, 4)
    [33, 0, 66, 0]
    """
    total = sum(weights.values())
    return [budget_wei * weights.get(peer, 0) // total if total else 0 for peer in range(n_peers)]
