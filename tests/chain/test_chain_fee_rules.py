"""Each profile has the fee rule of the chain that it is named after."""

from __future__ import annotations

import csv
from importlib.resources import files

import pytest
from chain_stage import ChainStage

from simdfl.chain.demand import DemandProfile
from simdfl.chain.execution import next_base_fee_wei
from simdfl.chain.profiles import PROFILES
from simdfl.units import GWEI

RULE = {
    "elasticity_multiplier": "elasticity",
    "base_fee_max_change_denominator": "denominator",
    "min_base_fee_wei": "min_base_fee_wei",
}


def test_profiles_have_the_published_fee_rules():
    table = (files("contracts_model") / "data" / "chain_parameters.csv").read_text()
    rows = [row for row in csv.DictReader(table.splitlines()) if row["parameter"] in RULE]
    assert {row["chain"] for row in rows} == {"ethereum_l1", "optimism", "base", "arbitrum_one"}
    for row in rows:
        profile = PROFILES[row["chain"].removesuffix("_one")]
        assert getattr(profile, RULE[row["parameter"]]) == int(row["value"])


@pytest.mark.parametrize("name", ["optimism", "base", "arbitrum"])
def test_rollups_charge_for_data(name):
    assert PROFILES[name].timing.data_fee_wei > 0


@pytest.mark.parametrize("used, expected", [(0, 996_000), (10_000_000, 1_000_000), (60_000_000, 1_020_000)])
def test_the_op_stack_aims_at_a_sixth_and_moves_slowly(used, expected):
    assert next_base_fee_wei(1_000_000, used, 60_000_000, elasticity=6, denominator=250) == expected


def test_empty_blocks_lower_the_base_fee_by_the_profiles_rule_down_to_its_floor():
    stage = ChainStage(base_fee_wei=1000, denominator=10, min_base_fee_wei=750)
    stage.run(10.5)
    assert [block.base_fee_wei for block in stage.chain.blocks] == [1000, 900, 810, 750, 750]


@pytest.mark.parametrize("load, rises", [(0.7, False), (1.4, True)])
def test_outside_load_is_measured_by_the_profiles_target(load, rises):
    others = DemandProfile(load, 100_000, 10**6 * GWEI, GWEI, 0.1)
    stage = ChainStage(base_fee_wei=GWEI, gas_limit=60_000_000, elasticity=6, denominator=250, demand=others)
    stage.run(40.5)
    assert (stage.chain.base_fee_wei > GWEI) == rises


def test_a_priority_fee_above_the_cap_is_invalid():
    stage = ChainStage()
    stage.send(stage.make(0, 0, max_fee_wei=5 * GWEI, priority_fee_wei=5 * GWEI + 1))
    stage.send(stage.make(1, 0, max_fee_wei=5 * GWEI, priority_fee_wei=5 * GWEI))
    assert stage.run(2.5) == [[(1, 0)]]
    assert stage.chain.rejected == 1


@pytest.mark.parametrize(("name", "block_time_s"), [("optimism", 2.0), ("base", 0.2), ("arbitrum", 0.25)])
def test_a_rollup_keeps_its_block_time_and_starts_at_its_floor_or_above(name, block_time_s):
    profile = PROFILES[name]
    assert (profile.block_time_s, profile.span_s(1000)) == pytest.approx((block_time_s, 1000 * block_time_s))
    assert profile.base_fee_wei >= profile.min_base_fee_wei
