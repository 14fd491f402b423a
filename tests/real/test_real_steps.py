"""Steps over real TCP against simulated ones: ``make real``, as root, two minutes.

Cells of more than a few steps are marked `slow`, and take 14 minutes more.

The processes run with real-time priority, so that other work on the machine disturbs them little.
"""

from __future__ import annotations

import itertools
from dataclasses import asdict, replace
from math import sqrt
from statistics import median

import pytest
from real_lines import (
    PAYLOAD_SHARE,
    lines,
    real_time,
    round_trip_ms,
    run_hosts,
    why_not,
)

from benchmarks.measured_steps import Cell, simulate

pytestmark = [pytest.mark.real, pytest.mark.skipif(bool(why_not()), reason=why_not())]
LINES = {
    "home": (10, 10, 20, 0.0),
    "far": (25, 40, 40, 0.0),
    "lossy": (10, 10, 20, 0.01),
    "fibre": (10, 50, 50, 0.003),
    "cable": (30, 5, 30, 0.02),
    "region": (15, 30, 30, 0.0),
}
"""Delay of each line each way (ms), upload and download (Mbit/s), and the share of packets that a way loses."""
FEW_STEPS = 7
CELLS = [
    *(
        (line, *cell, 7)
        for line in ("home", "far")
        for cell in (
            ("tcp", "all_reduce", 4, 100_000, 0.3),
            ("tcp", "parameter_server", 4, 10_000, 0.3),
            ("tcp", "parameter_server", 4, 100_000, 1.5),
            ("tcp_cubic", "parameter_server", 4, 10_000, 1.5),
        )
    ),
    ("lossy", "tcp", "all_reduce", 4, 100_000, 0.3, 201),
    ("lossy", "tcp", "parameter_server", 4, 100_000, 0.3, 201),
    ("lossy", "tcp", "all_reduce", 4, 10_000, 0.3, 201),
    ("fibre", "tcp", "all_reduce", 5, 50_000, 0.3, 201),
    ("cable", "tcp", "parameter_server", 4, 20_000, 0.3, 201),
    ("region", "tcp", "all_reduce", 4, 300_000, 0.5, 21),
]


def measure(cell: Cell) -> Cell:
    """Return a cell with the median of its real steps but the first, and the 95 % interval of that median."""
    ends_s = run_hosts(asdict(cell))
    steps_s = sorted(end_s - begin_s - cell.compute_s for begin_s, end_s in itertools.pairwise(ends_s[1:]))
    before = max(0, int(len(steps_s) / 2 - 0.98 * sqrt(len(steps_s))))
    return replace(cell, median_s=median(steps_s), lowest_s=steps_s[before], highest_s=steps_s[-1 - before])


@pytest.fixture(scope="module")
def line(request):
    """Lines between the peers, and what is measured on them."""
    delay_ms, up_mbps, down_mbps, loss = LINES[request.param]
    n = max(cell[3] for cell in CELLS if cell[0] == request.param)
    with real_time(), lines(n + 1, delay_ms, up_mbps, down_mbps, loss):
        one_way_ms = round_trip_ms(0, 1) / 2
        yield request.param, one_way_ms, up_mbps * PAYLOAD_SHARE, down_mbps * PAYLOAD_SHARE, loss


@pytest.mark.parametrize(
    "line, transport, traffic, n_peers, parameters, compute_s, steps",
    [pytest.param(*cell, marks=[pytest.mark.slow] * (cell[-1] > FEW_STEPS)) for cell in CELLS],
    indirect=["line"],
)
def test_real_and_simulated_steps_take_as_long(line, transport, traffic, n_peers, parameters, compute_s, steps):
    condition, *measured_lines = line
    measured = measure(
        Cell(condition, transport, traffic, n_peers, parameters, *measured_lines, compute_s, steps)
    )
    simulated_s = simulate(measured)
    name = f"{condition:5} {transport:9} {traffic:16} {n_peers} peers {parameters:7} parameters"
    interval = f"({measured.lowest_s:.3f} to {measured.highest_s:.3f})"
    times = f"measured {measured.median_s:.3f} s {interval}, simulated {simulated_s:.3f} s"
    print(f"\n{name}: {times}, ratio {simulated_s / measured.median_s:.2f}")
    assert simulated_s == pytest.approx(measured.median_s, rel=0.15)
