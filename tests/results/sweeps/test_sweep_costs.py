"""What a sweep's report says of costs: on one seed, and split into one-off and recurring parts."""

from dataclasses import replace

import pandas as pd
import pytest

from simdfl.results.text.sweep_findings import answers
from simdfl.results.text.sweep_sheets import cost_sheets, growth_sheets
from tests.results.made_up_sweeps import sweep_of


def ratios(step, seeds=1, **more):
    row = {"accuracy": 0.9, "step_ratio": step, "time_to_target_ratio": 5.0 / step, "target_reached": 1.0}
    row |= {"target_accuracy": 0.8, "target_loss": float("nan")} | more
    return {column: [value] * seeds for column, value in row.items()}


@pytest.mark.parametrize(
    ("seeds", "more", "column"),
    [
        (1, {}, "step_ratio"),
        (2, {}, "time_to_target_ratio"),
        (1, {"target_reached": 0.0, "time_to_target_ratio": float("nan")}, "time_to_target_ratio"),
    ],
)
def test_the_time_to_the_target_is_charted_with_several_seeds_or_a_miss(seeds, more, column):
    points = {("fibre",): ratios(1.0, seeds), ("modem",): ratios(3.0, seeds, **more)}
    assert answers(sweep_of(["variants.link"], points))[-1].column == column


def test_one_off_costs_are_averaged_over_completed_seeds_without_twins():
    tables = sweep_of(
        ["variants.link"],
        {("fibre",): ratios(2.0, 3) | {"outcome": ["completed", "completed", "aborted"]}},
        {("fibre",): ratios(1.0)},
    )
    steps = pd.DataFrame(
        {"point": 0, "seed": seed, "run": "main", "step": done - 1, "busy_s": done, "sent_bytes": 3e6 * done}
        | {"finished_s": once_s + 4 * done + 10 * (done > 5), "gas": 7e6 + 2e6 * done}
        for seed, once_s in enumerate([50, 70, 9000])
        for done in range(1, 21)
    )
    steps = pd.concat([steps, steps.assign(run="plain", gas=0.0)])
    [sheet] = cost_sheets(replace(tables, steps=steps))
    assert [float(cell) for cell in sheet.rows[0][1:]] == [70, 7, 0, 4, 2, 3]
    assert not cost_sheets(replace(tables, steps=steps[steps["step"] < 10]))


def test_each_protocol_has_its_own_exponents():
    powers = {"P": 2, "Q": 0}
    points = {(name, n): {"step_s": [3.0 * n ** powers[name]]} for name in powers for n in (0, 2, 4, 8)}
    [sheet] = growth_sheets(sweep_of(["protocol.name", "peers.count"], points))
    assert sheet.rows == [("peers, P", "2.00 ± 0.00"), ("peers, Q", "0.00 ± 0.00")]
    assert not growth_sheets(sweep_of(["peers.count"], {(n,): {"step_s": [1.0 + n]} for n in (0, 1, 2)}))
