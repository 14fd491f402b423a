"""Block sources by name: when blocks are found, and by whom.

It may import its parent's modules, and what these may.
"""

from simdfl.chain.sources.base import QUANTILE, BlockSource, Found
from simdfl.chain.sources.poisson import Poisson
from simdfl.chain.sources.rollup import Rollup
from simdfl.chain.sources.shared_sequencer import SharedSequencer
from simdfl.chain.sources.slots import Slots

__all__ = [
    "QUANTILE",
    "SOURCES",
    "BlockSource",
    "Found",
    "Poisson",
    "Rollup",
    "SharedSequencer",
    "Slots",
]

SOURCES: dict[str, type[BlockSource]] = {
    "slots": Slots,
    "poisson": Poisson,
    "rollup": Rollup,
    "shared_sequencer": SharedSequencer,
}
