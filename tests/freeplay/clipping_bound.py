"""How far one step can move the weights: what CenteredClip permits, whatever liars send."""

from __future__ import annotations

import math

import numpy as np

from simdfl.protocols.verified.algorithm import VerifiedPeer
from simdfl.simulation import World
from tests.freeplay.campaign import Violation

ROUNDING = 1e-3


def longest_aggregate(honest: float, n_honest: int, n_liars: int, radius: float) -> float:
    """Return the greatest length of a fixed point of CenteredClip.

    There the clipped differences to all gradients sum to zero, and those of liars to at most `n_liars` radii. An
    aggregate v that is longer than every honest gradient, `honest` at most, is pulled back by each of them: by
    |v| - honest, or where it is clipped by radius * sqrt(1 - (honest / |v|)^2) at least.

    >>> longest_aggregate(3.0, 4, 0, 1.0), longest_aggregate(1.0, 4, 2, 1.0)
    (3.0, 1.5)
    """
    share = n_liars / n_honest
    return max(honest + share * radius, honest / math.sqrt(1 - share**2))


def check_aggregates(world: World, liars: frozenset[int]) -> None:
    """Look at what honest peers have applied.

    Raises
    ------
    Violation
        If an aggregate is longer than clipping allows.
    """
    peers = [peer for peer in world.peers if isinstance(peer, VerifiedPeer) and peer.index not in liars]
    for peer in peers:
        for step, record in peer.records.items():
            if record.aggregate is None:
                continue
            counted = peer.history.counted[step]
            makers = [p for p in peers if p.index in counted]
            if any(step not in maker.own_gradients for maker in makers):
                continue  # somebody has forgotten its gradient since
            lengths = [_length(maker.own_gradients[step].values) for maker in makers]
            n_liars = len(liars.intersection(counted))
            if record.header is None:
                most = longest_aggregate(max(lengths), len(lengths), n_liars, peer.job.clip_radius)
            else:  # near the honest gradients' mean, weighted by their clip factors
                factors = dict(zip(counted, record.header.plan.factors, strict=True))
                honest = sum(factors[maker.index] for maker in makers)
                most = max(lengths) + 1.25 * n_liars * peer.job.clip_radius / honest
            length = _length(record.aggregate)
            if length > most * (1 + ROUNDING):
                numbers = f"step {step}: its length is {length:.4g}, at most {most:.4g} is possible"
                raise Violation("S4", "an aggregate is longer than clipping allows", numbers)


def _length(vector: np.ndarray) -> float:
    return float(np.linalg.norm(vector.astype(np.float64)))
