"""Shapley values, estimated by permutation sampling.

A player's value is its mean marginal contribution over random permutations. These are drawn from a seed in
antithetic pairs (an order and its reverse), so the values are bitwise reproducible. Truncation, and stratified or
weighted estimators, are not implemented.

References
----------
Shapley, "A value for n-person games", 1953. Castro, Gomez and Tejada, "Polynomial calculation of the Shapley
value based on sampling", Computers & Operations Research 36(5), 2009. Mitchell et al., "Sampling permutations
for Shapley value estimation", JMLR 23, 2022, section 4.1 (antithetic pairs).
"""

import math
from collections.abc import Callable

from simdfl.crypto.hashing import xof

Coalition = frozenset[int]
Utility = Callable[[Coalition], float]
KEY_BYTES = 16


def draw_orders(seed: bytes, players: int, permutations: int) -> list[list[int]]:
    """Return `permutations` orders of the players 0, 1, …, every second one the reverse of the one before.

    Parameters
    ----------
    seed : bytes
        Public randomness.
    players, permutations : int
        How many of each.
    """
    orders: list[list[int]] = []
    for pair in range(-(-permutations // 2)):
        keys = xof("simdfl/shapley", seed, pair.to_bytes(4, "little"), size=KEY_BYTES * players)
        order = sorted(range(players), key=lambda player: keys[KEY_BYTES * player : KEY_BYTES * (player + 1)])
        orders += [order, order[::-1]]
    return orders[:permutations]


def sampled_values(orders: list[list[int]], utility: Utility) -> list[float]:
    """Return the mean marginal contribution of every player over the orders; they sum to the utility of all.

    Parameters
    ----------
    orders : list of list of int
        See :func:`draw_orders`; all of the same players.
    utility : callable
        Utility of a set of players; of no player it must be 0.
    """
    players = len(orders[0]) if orders else 0
    everybody = utility(frozenset(range(players)))
    gains: list[list[float]] = [[] for _ in range(players)]
    for order in orders:
        came: Coalition = frozenset()
        before = 0.0
        for player in order:
            came |= {player}
            after = everybody if len(came) == players else utility(came)
            gains[player].append(after - before)
            before = after
    return [math.fsum(gain) / len(orders) for gain in gains]
