"""Which transactions a block can take, to the unit of gas and the wei."""

from types import SimpleNamespace

import pytest
from chain_stage import PROFILE, ChainStage

from simdfl.chain.execution import Execution, next_base_fee_wei


def test_a_transaction_may_ask_for_all_the_gas_that_is_left():
    stage = ChainStage(gas_limit=500_000)
    stage.send(stage.make(0, 0, gas_limit=500_000))
    assert stage.run(3.0) == [[(0, 0)]]


@pytest.mark.parametrize(
    ("gas_used", "fee_wei"), [(0, 70), (499, 80), (500, 80), (501, 81), (750, 85), (1000, 90)]
)
def test_the_base_fee_moves_by_up_to_an_eighth_and_rises_by_at_least_a_wei(gas_used, fee_wei):
    assert next_base_fee_wei(80, gas_used, gas_limit=1000) == fee_wei


@pytest.mark.parametrize(("rank", "included"), [(0, 1), (1, 0)], ids=["by its fee", "last"])
def test_a_transaction_that_is_ordered_last_yields_even_to_demand_without_a_priority_fee(rank, included):
    stage = ChainStage()
    demand = SimpleNamespace(
        open_block=lambda at_s, base_fee_wei: None,
        take=lambda above_wei, gas_left: gas_left if above_wei < 0 else 0,
        close_block=list,
    )
    execution = Execution(stage.job, PROFILE, demand)
    execution.mempool.add(stage.make(0, 0))
    receipts = execution.execute(1, 2.0, 1, lambda transaction: True, lambda transaction, tip_wei: (rank,))
    assert len(receipts) == included
    assert execution.outside_gas == PROFILE.gas_limit - sum(receipt.gas_used for receipt in receipts)
