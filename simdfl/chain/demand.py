"""Background traffic: other users' transactions, which compete with the job's for block space.

They arrive as a Poisson stream, each with a gas, a fee cap and a priority fee. They are ordered by effective
priority fee together with the job's transactions, and their gas drives the base fee. Demand is elastic: a user
whose cap is below the next block's base fee leaves. Their effects are not simulated, and their fees not booked.

References
----------
Roughgarden, "Transaction fee mechanism design for the Ethereum blockchain", 2020, section 6.
"""

from dataclasses import dataclass

import numpy as np

MOST_WEI = 10**18


@dataclass(frozen=True)
class DemandProfile:
    """Parameters of the background traffic.

    ``load`` is the gas demanded at any price, relative to the EIP-1559 target. ``gas_each`` is the gas of one
    transaction. ``cap_wei`` and ``tip_wei`` are the medians of the fee cap and the priority fee per gas, and
    ``spread`` is the standard deviation of the logarithm of both.
    """

    load: float
    gas_each: int
    cap_wei: int
    tip_wei: int
    spread: float


@dataclass(frozen=True)
class Waiting:
    """Pending background transactions: fee caps and priority fees in wei per gas, by arrival."""

    caps_wei: np.ndarray
    tips_wei: np.ndarray


NOBODY = Waiting(np.empty(0, np.int64), np.empty(0, np.int64))


class Demand:
    """The background traffic on one chain.

    Parameters
    ----------
    gas_limit, block_time_s : int, float
        Of the chain: what the load is measured by.
    elasticity : int
        The gas limit over the target.
    """

    def __init__(
        self,
        profile: DemandProfile,
        gas_limit: int,
        block_time_s: float,
        rng: np.random.Generator,
        elasticity: int = 2,
    ) -> None:
        self._profile = profile
        self._rate = profile.load * gas_limit / elasticity / profile.gas_each / block_time_s
        self._rng = rng
        self._until_s = 0.0
        self.waiting = NOBODY
        self._order = np.empty(0, np.int64)
        self._tips = np.empty(0, np.int64)
        self._taken = 0

    def open_block(self, at_s: float, base_fee_wei: int) -> None:
        """Add the arrivals until `at_s`, and drop those whose cap is below the base fee."""
        p, wait_s = self._profile, max(0.0, at_s - self._until_s)
        self._until_s = max(at_s, self._until_s)
        count = int(self._rng.poisson(self._rate * wait_s))
        caps = np.concatenate([self.waiting.caps_wei, self._draw(p.cap_wei, count)])
        tips = np.concatenate([self.waiting.tips_wei, self._draw(p.tip_wei, count)])
        stays = caps >= base_fee_wei
        self.waiting = Waiting(caps[stays], tips[stays])
        offers = np.minimum(self.waiting.tips_wei, self.waiting.caps_wei - base_fee_wei)
        self._order = np.argsort(-offers, kind="stable")
        self._tips = offers[self._order]
        self._taken = 0

    def _draw(self, median_wei: int, count: int) -> np.ndarray:
        factors = self._rng.lognormal(0.0, self._profile.spread, count)
        return np.minimum(median_wei * factors, MOST_WEI).astype(np.int64)

    def take(self, tip_wei: int, gas_left: int) -> int:
        """Include those with a priority fee above `tip_wei`, as far as they fit; return their gas."""
        ahead = int(np.searchsorted(-self._tips, -tip_wei, side="left")) - self._taken
        count = max(0, min(ahead, gas_left // self._profile.gas_each))
        self._taken += count
        return count * self._profile.gas_each

    def close_block(self) -> np.ndarray:
        """Remove the included transactions from the mempool, and return their priority fees in wei."""
        stays = np.sort(self._order[self._taken :])
        self.waiting = Waiting(self.waiting.caps_wei[stays], self.waiting.tips_wei[stays])
        return self._tips[: self._taken].copy()
