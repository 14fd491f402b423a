"""Attacks on block production: censorship, front-running, and block stuffing.

Block proposers are sampled among the peers, as on an application chain. A Byzantine proposer decides what its
block contains.
"""

from __future__ import annotations

from collections.abc import Generator
from typing import TYPE_CHECKING, Any

from adversaries.checks import require, require_count
from simdfl.peers.behaviour import Byzantine

if TYPE_CHECKING:
    from simdfl.peers.powers import Powers

REWARDED = frozenset({"dispute"})
"""Functions that reward their sender for a proof which anybody can copy from the mempool."""
MOST_CALL_BYTES = 120_000
JUNK_GAS_LIMIT = 16_000_000


class CensoringProposer(Byzantine):
    """Censor the transactions of honest peers in the own blocks.

    Deadlines span many blocks, so with an honest majority of proposers every transaction is included in time.
    Steps get slower, but nobody misses a deadline.
    """

    def includes(self, step: int, sender: int, function: str) -> bool:
        """Include only the coalition's transactions."""
        return sender in self.coalition.members or not self.is_attacking(step)


class FrontRunningProposer(Byzantine):
    """Front-run fraud proofs from the mempool with a copy, to collect the reporter's share.

    The culprit is still slashed, but the reward goes to the wrong peer. Committing to the proof before publishing
    it would prevent that, at the price of another transaction.

    References
    ----------
    Daian et al., "Flash Boys 2.0", S&P 2020.
    """

    def front_runs(self, step: int, function: str) -> bool:
        """Copy what pays."""
        return function in REWARDED and self.is_attacking(step)


class BlockSpam(Byzantine):
    """Block stuffing: fill blocks with junk transactions at twice the usual priority fee.

    It sends `calls` transactions per step, each with `call_bytes` of calldata. The base fee rises by an eighth
    with every full block (EIP-1559) and the calldata floor (EIP-7623) makes junk expensive, so the attackers pay
    for the delay. The report shows both.

    Parameters
    ----------
    calls : int
    call_bytes : int
        At most 120,000: more does not fit into a transaction.
    """

    def __init__(self, *, calls: int = 20, call_bytes: int = 100_000, **base: Any) -> None:
        super().__init__(**base)
        require_count("block_spam.calls", calls)
        require(1 <= call_bytes <= MOST_CALL_BYTES, "block_spam.call_bytes", call_bytes, "from 1 to 120,000")
        self.calls = calls
        self.call_bytes = call_bytes

    def acts_freely(self, powers: Powers) -> Generator[Any, Any]:
        """Send junk whenever a step opens: empty fraud proofs, which revert and pay for their calldata."""
        junk: tuple[Any, ...] = (0, powers.index, b"\x01" * self.call_bytes, b"", [])
        while True:
            block = yield powers.next_block()
            opened = [event.fields["step"] for event in block.events if event.name == "StepOpened"]
            for _ in range(self.calls * sum(map(self.is_attacking, opened))):
                powers.call("beacon", "dispute", *junk, gas_limit=JUNK_GAS_LIMIT, tips=2)
