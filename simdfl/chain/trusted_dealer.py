"""The ``ideal`` beacon: a trusted dealer publishes every output. For teaching and comparison.

It is the baseline that the other beacons replace: its outputs are unbiasable and unpredictable only while it is
honest, online and trusted by all. The dealer is the job's owner, and is located at the chain's entry point.

Peers report missing gradients on chain; the contracts then ask the dealer for the output.
"""

from __future__ import annotations

from contracts_model import Phase
from contracts_model.gas import TX_GAS_CAP
from simdfl.chain.account import Owner
from simdfl.chain.block import Block
from simdfl.chain.blockchain import Blockchain
from simdfl.rng import Rng


class TrustedDealer:
    """Publishes an output whenever the contracts ask for one.

    Parameters
    ----------
    chain : Blockchain
        Whose blocks it watches.
    owner : Owner
        Submits its transactions.
    rng : Rng
        Where its outputs come from.
    """

    def __init__(self, chain: Blockchain, owner: Owner, rng: Rng) -> None:
        self._owner, self._rng = owner, rng
        chain.on_block.append(self._watch)

    def _watch(self, block: Block) -> None:
        for event in block.events:
            if event.name == "Phase" and event.fields["phase"] == Phase.RECOVER:
                output = event.fields["round"]
                value = self._rng.key("trusted-dealer", output)
                self._owner.call("beacon", "publish", output, value, gas_limit=TX_GAS_CAP)
