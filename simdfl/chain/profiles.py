"""Chains by name: block time, gas limit and base fee.

Where a real chain is named, block time and fee rule are its own, and so is Ethereum's gas limit (sources in
``contracts_model/data/chain_parameters.csv``). The gas limits of rollups are nominal. Base fees float with demand
on real chains; the values here are starting points. ``finality_blocks`` is the number of confirmations before
peers hear of a block: 0 where blocks are final at once, and also for Ethereum's head, which peers follow by
default. An Ethereum block is finalised after 64 to 95 slots; set 95 to act on finalised state only.
"""

from dataclasses import dataclass, replace
from functools import cached_property
from math import inf

from contracts_model.gas import TX_GAS_CAP
from simdfl.chain.demand import DemandProfile
from simdfl.chain.sources import BlockSource, Rollup, Slots
from simdfl.units import GWEI

ELASTICITY = 2
MAX_CHANGE_DENOMINATOR = 8
"""Ethereum's parameters of EIP-1559."""
SHORTEST_PAUSE_S = 2.0
LONGEST_PAUSE_S = 3.0
INCLUSION_BLOCKS = 2
"""Blocks until a transaction is included: the next one may be made before it arrives."""
CALL_BYTES = 1_000
"""Upper bound on the size of an ordinary transaction."""
NATURAL_DEPTH = 4
"""Natural forks are practically never deeper: among 300,000 blocks that each travelled for a quarter of the time
between two, two forks undid four blocks, and none undid more."""


@dataclass(frozen=True)
class ChainProfile:
    """Parameters of one chain.

    ``block_time_s`` is the slot time and ``gas_limit`` is per block. ``base_fee_wei`` is the initial base fee,
    and ``priority_fee_wei`` the peers' usual bid. ``source`` says when blocks are found; None is one every slot.
    ``reorgs`` are forced reorganisations, as pairs of time in seconds and depth in blocks, by time. ``demand`` is
    the background traffic. A transaction that is pending for ``expiry_s`` is dropped. ``calls_bps`` limits the
    rate at which each sender's transactions are relayed; one may wait behind ``queued_bytes`` of earlier ones.
    The fee rule is EIP-1559: blocks aim at ``gas_limit / elasticity``, an empty block lowers the base fee by ``1
    / denominator``, and it never falls below ``min_base_fee_wei``.
    """

    name: str
    block_time_s: float
    gas_limit: int
    base_fee_wei: int
    priority_fee_wei: int = GWEI // 10
    finality_blocks: int = 0
    tx_gas_cap: int = TX_GAS_CAP
    source: BlockSource | None = None
    reorgs: tuple[tuple[float, int], ...] = ()
    demand: DemandProfile | None = None
    expiry_s: float | None = None
    calls_bps: float = inf
    queued_bytes: int = 0
    elasticity: int = ELASTICITY
    denominator: int = MAX_CHANGE_DENOMINATOR
    min_base_fee_wei: int = 0

    @property
    def may_wait(self) -> bool:
        """Whether a transaction may stay pending for long or be dropped, so that its sender must monitor it."""
        return self.demand is not None or self.expiry_s is not None

    @property
    def pause_s(self) -> float:
        """Seconds after which peers repeat an unanswered request.

        It is the block time, capped so that reveals meet their deadline on a slow chain, and at least the length
        of a short link outage.
        """
        return min(max(self.block_time_s, SHORTEST_PAUSE_S), LONGEST_PAUSE_S)

    @cached_property
    def timing(self) -> BlockSource:
        """When blocks are found."""
        return Slots(self.block_time_s) if self.source is None else self.source

    @cached_property
    def depth(self) -> int:
        """Maximum fork depth: a block is final, and is executed, when this number of blocks lie on top."""
        natural = NATURAL_DEPTH if self.timing.delay_s > 0 else 0
        return max([natural, *(depth for _, depth in self.reorgs)])

    @cached_property
    def confirmations(self) -> int:
        """Blocks that must lie on top of one before peers hear of it."""
        return max(self.depth, self.finality_blocks)

    def span_s(self, blocks: int) -> float:
        """Return the seconds within which `blocks` blocks are typically made."""
        return self.timing.span_s(blocks)

    def sending_s(self, size_bytes: int) -> float:
        """Return the time to relay `size_bytes` of one sender's transactions at its rate limit."""
        return 8.0 * size_bytes / self.calls_bps

    def inclusion_s(self) -> float:
        """Return the seconds within which a transaction sent now is typically included, allowing for forks."""
        return self.span_s(INCLUSION_BLOCKS + self.depth) + self.sending_s(self.queued_bytes + CALL_BYTES)

    def answer_s(self, blocks: int = INCLUSION_BLOCKS, size_bytes: int = CALL_BYTES) -> float:
        """Return the seconds until `size_bytes` are sent, `blocks` blocks are made, and peers have seen them."""
        waiting_s = self.timing.news_s + self.sending_s(self.queued_bytes + size_bytes)
        return self.span_s(blocks + self.depth + self.confirmations) + waiting_s


PROFILES: dict[str, ChainProfile] = {
    profile.name: profile
    for profile in (
        ChainProfile("app_chain", 2.0, 60_000_000, GWEI),
        ChainProfile("ethereum_l1", 12.0, 60_000_000, 10 * GWEI, GWEI),
        ChainProfile(
            *("ethereum_mainnet", 12.0, 60_000_000, 10 * GWEI, GWEI),
            source=Slots(12.0, missed=0.0025),
        ),
        ChainProfile(
            *("optimism", 2.0, 60_000_000, GWEI // 100, GWEI // 1000),
            source=Rollup(2.0),
            denominator=250,
        ),
        ChainProfile(
            *("base", 0.2, 60_000_000, GWEI // 100, GWEI // 1000),
            source=Rollup(0.2),
            elasticity=5,
            denominator=1000,
            min_base_fee_wei=5_000_000,
        ),
        ChainProfile(
            *("arbitrum", 0.25, 32_000_000, GWEI // 50, GWEI // 1000),
            source=Rollup(0.25),
            min_base_fee_wei=GWEI // 50,
        ),
        ChainProfile("classroom_devnet", 1.0, 30_000_000, GWEI),
    )
}
FORMER_PROFILES = PROFILES | {
    "optimism": replace(PROFILES["optimism"], elasticity=6),
    "base": replace(PROFILES["base"], block_time_s=2.0, source=Rollup(2.0), elasticity=6, denominator=125),
    "arbitrum": replace(PROFILES["arbitrum"], base_fee_wei=GWEI // 100, min_base_fee_wei=GWEI // 100),
}
"""The rollups before May 2025 (OP Mainnet), March 2026 (Base) and January 2026 (Arbitrum)."""
