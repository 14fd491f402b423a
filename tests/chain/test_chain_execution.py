"""Which transactions a block can take, to the unit of gas and the wei."""

import pytest
from chain_stage import GWEI, RICH, ChainStage

from simdfl.chain.execution import next_base_fee_wei


@pytest.mark.parametrize(("lacking_wei", "included"), [(0, [(0, 0)]), (1, [])])
def test_a_sender_must_afford_its_value_and_its_gas_limit_at_the_fee_cap(lacking_wei, included):
    stage = ChainStage()
    amount = RICH - 100_000 * 10 * GWEI + lacking_wei
    stage.send(stage.make(0, 0, amount, gas_limit=100_000, max_fee_wei=10 * GWEI))
    assert stage.run(3.0) == [included]


def test_a_transaction_may_ask_for_all_the_gas_that_is_left():
    stage = ChainStage(gas_limit=500_000)
    stage.send(stage.make(0, 0, gas_limit=500_000))
    assert stage.run(3.0) == [[(0, 0)]]


@pytest.mark.parametrize(
    ("gas_used", "fee_wei"), [(0, 70), (499, 80), (500, 80), (501, 81), (750, 85), (1000, 90)]
)
def test_the_base_fee_moves_by_up_to_an_eighth_and_rises_by_at_least_a_wei(gas_used, fee_wei):
    assert next_base_fee_wei(80, gas_used, gas_limit=1000) == fee_wei
