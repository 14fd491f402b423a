"""Every shipped scenario can be set up, with its baselines, on each of the seeds 1 to 8."""

from __future__ import annotations

from pathlib import Path

import pytest

from simdfl.scenario import load
from simdfl.simulation import build
from simdfl.studies.cells import TEXT

SHIPPED = sorted((Path(__file__).parents[2] / "scenarios").glob("*.yaml"))
DIGITS = (
    "learning.dataset=null",
    "learning.model=null",
    "learning.dataset.name=digits",
    "learning.model.name=mlp",
)
STAND_INS = {
    "attack_table_cifar10": (*DIGITS, "learning.nominal_parameters=11_173_962", "learning.nominal_flops=3.3e9"),
    "resnet18_cifar10": (*DIGITS, "learning.nominal_parameters=11_173_962", "learning.nominal_flops=3.3e9"),
    "niid_bench": DIGITS,
    "finetune_lm": ("learning.dataset=null", "learning.model=null", *TEXT, "learning.nominal_parameters=147_456"),
}
"""In place of the data and models that would have to be downloaded."""


def cases():
    for path in SHIPPED:
        sets_a_tight_deadline = path.stem == "beacon_bias"
        yield pytest.param(
            path, id=path.stem, marks=pytest.mark.extended if sets_a_tight_deadline else pytest.mark.slow
        )


@pytest.mark.parametrize("path", list(cases()))
def test_a_shipped_scenario_can_be_set_up_with_eight_seeds(path: Path) -> None:
    for seed in range(1, 9):
        loaded = load(path, STAND_INS.get(path.stem, ()), seed=seed)
        for scenario in (loaded.scenario, *loaded.baselines.values()):
            assert build(scenario).scenario.seed == seed
