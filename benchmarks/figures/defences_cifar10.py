"""The table of :mod:`~benchmarks.figures.defences` for ResNet-18 on CIFAR-10 (``attack_table_cifar10.yaml``).

The data are downloaded into the data folder or lie there already. Ten runs of 16 peers and 2,000 steps are weeks
of one CPU core: an accelerator is what to compute it on.
"""

from pathlib import Path

import pandas as pd

from benchmarks.figures import defences
from benchmarks.figures.defences import TRIALS, draw
from simdfl.scenario.load import SHIPPED

__all__ = ["SCENARIO", "TRIALS", "compute", "draw"]

SCENARIO = SHIPPED / "attack_table_cifar10.yaml"


def compute(trials: int, seed: int, cache: Path) -> pd.DataFrame:
    """Return the table of :func:`benchmarks.figures.defences.compute` for this scenario."""
    return defences.compute(trials, seed, cache, SCENARIO)
