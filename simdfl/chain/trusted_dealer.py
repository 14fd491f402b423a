"""The ``ideal`` beacon: a trusted dealer publishes every output. For teaching and comparison.

It is the baseline that the other beacons replace: its outputs are unbiasable and unpredictable only while it is
honest, online and trusted by all. The dealer is the job's owner, and is located at the chain's entry point.

Peers report missing gradients on chain; the contracts then ask the dealer for the output.
"""

from functools import partial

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
    is_paired : bool
        Whether they are the twin's batch randomness (``beacon.paired``).
    """

    def __init__(self, chain: Blockchain, owner: Owner, rng: Rng, *, is_paired: bool = False) -> None:
        self._owner = owner
        self._value_of = rng.batch_randomness if is_paired else partial(rng.key, "trusted-dealer")
        chain.on_block.append(self._watch)

    def _watch(self, block: Block) -> None:
        for event in block.events:
            if event.name == "Phase" and event.fields["phase"] == Phase.RECOVER:
                output = event.fields["round"]
                value = self._value_of(output)
                self._owner.call("beacon", "publish", output, value, gas_limit=TX_GAS_CAP)
