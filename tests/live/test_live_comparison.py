"""Every case of the comparison is a scenario that the simulator takes, and that a live run can do."""

from __future__ import annotations

import pytest

from simdfl.learning.devices import DEVICES
from simdfl.live.scope import check_scenario
from simdfl.studies.live_comparison import CASES, predict, scenario_of


@pytest.mark.slow
@pytest.mark.parametrize("case", CASES)
def test_the_prediction_slashes_all_attackers_and_nobody_else(case: str) -> None:
    check_scenario(scenario_of(case))
    figures = predict(case, DEVICES["raspberry_pi"])
    assert (figures.attackers_slashed, figures.honest_slashed) == (2 * case.endswith("attacked"), 0)
    assert (figures.exchange_s > 1.0) == case.startswith("narrow")  # only there it takes longer than a block
