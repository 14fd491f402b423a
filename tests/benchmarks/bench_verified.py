"""One verified step of 600 peers against one of all-reduce: processor time of the whole run.

Run ``python tests/benchmarks/bench_verified.py [--turns 5]``.

It is ``thousand_peers`` with a perceptron of 100,000 parameters and two validators. A run of 20 peers
comes first, so that compiling does not count.
"""

from __future__ import annotations

import time
import warnings
from functools import partial

from alternating import compare, turns_asked

CHANGES = {
    "protocol.validators": 2,
    "learning.dataset": {"name": "digits"},
    "learning.model": {"name": "mlp", "params": {"hidden": [320, 240]}},
}


def run_s(protocol: str) -> float:
    import simdfl
    from simdfl.notices import SimdflNotice

    warnings.simplefilter("ignore", SimdflNotice)
    for n in (20, 600):
        start = time.process_time()
        simdfl.simulate(
            "thousand_peers", CHANGES | {"peers.count": n, "protocol.name": protocol}, baselines=False
        )
    return time.process_time() - start


if __name__ == "__main__":
    compare(
        {name: partial(run_s, name) for name in ("all_reduce", "verified")}, "all_reduce", turns_asked(__doc__)
    )
