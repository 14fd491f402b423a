"""Every case of the comparison is a scenario that the simulator takes, and that a live run can do."""

from __future__ import annotations

import pytest

from benchmarks import live_comparison
from benchmarks.live_comparison import CASES, Figures, predict, scenario_of
from simdfl.errors import UserError
from simdfl.learning.devices import DEVICES
from simdfl.live.scope import check_scenario


@pytest.mark.slow
@pytest.mark.parametrize("case", [case for case in CASES if case != "far-partitioned"])
def test_the_prediction_slashes_all_attackers_and_nobody_else(case: str) -> None:
    check_scenario(scenario_of(case))
    figures = predict(case, DEVICES["raspberry_pi"])
    assert (figures.attackers_slashed, figures.honest_slashed) == (2 * case.endswith("attacked"), 0)
    assert (figures.exchange_s > 1.0) == case.startswith("narrow")  # only there it takes longer than a block


@pytest.mark.slow
def test_the_partitioned_case_has_a_conviction_and_a_step_of_three_blocks() -> None:
    check_scenario(scenario_of("far-partitioned"))
    figures = predict("far-partitioned", DEVICES["laptop_cpu"])
    assert (figures.attackers_slashed, figures.honest_slashed) == (1, 0)
    assert figures.step_s == pytest.approx(3, abs=0.05)


@pytest.mark.parametrize("failing", ["predict", "measure"])
@pytest.mark.parametrize("error", [UserError("too slow"), KeyError("a bug")])
def test_a_failing_case_loses_no_other(monkeypatch, capsys, failing: str, error: Exception) -> None:
    figures = Figures(2.0, 1.0, 10**6, 10**6, 0, 0, "weights")

    def fail_second(case: str, _: object) -> Figures:
        if case == CASES[1]:
            raise error
        return figures

    monkeypatch.setattr(live_comparison, "require", lambda: "anvil")
    monkeypatch.setattr(live_comparison, "measure_device", lambda: DEVICES["raspberry_pi"])
    for name in ("predict", "measure"):
        monkeypatch.setattr(live_comparison, name, fail_second if name == failing else lambda *_: figures)
    assert not live_comparison.compare(CASES[:3])
    before, _, table = capsys.readouterr().out.partition(live_comparison.HEADER)
    assert str(error) in before
    for text in (before, table):
        assert [case for case in CASES if f"| {case} |" in text] == [CASES[0], CASES[2]]
