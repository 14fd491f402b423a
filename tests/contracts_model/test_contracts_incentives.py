"""The formulas of incentives, on cases small enough to calculate."""

from fractions import Fraction

import pytest

from contracts_model.incentives import Stakes, breakeven_gain, canary_probability, finding_probability


@pytest.mark.parametrize(
    ("n", "b", "declared", "expected"),
    [
        (12, 3, 2, Fraction(2, 10) * Fraction(9, 11)),
        (12, 4, 5, Fraction(3, 9) * Fraction(8, 11)),
        (12, 1, 5, Fraction(7, 12)),
        (12, 6, 2, 0),
    ],
    ids=["as declared", "capped at three", "nearly half validate", "no room for validators"],
)
def test_the_chance_to_meet_an_honest_validator_is_divided_among_the_segments(n, b, declared, expected):
    assert finding_probability(n, b, declared, stretches=3) == expected / 3


def test_only_an_honest_contributors_canary_exposes_a_lazy_validator():
    assert canary_probability(12, 4, 250) == Fraction(1, 4) * Fraction(8, 11)


def test_the_break_even_gain_is_the_stake_at_risk_times_the_odds_of_detection():
    assert breakeven_gain(1000, Fraction(1, 5), 25) == 750 // 4
    assert breakeven_gain(1000, Fraction(1), 25) is None


def test_a_cheater_gains_the_reward_and_the_saved_work_and_risks_three_quarters_of_its_stake():
    job = {"n": 6, "b": 1, "validators": 1, "canary_permille": 100}
    stakes = Stakes(**job, deposit_wei=1000, reward_wei=10, reporter_percent=25, compute_wei=40)
    assert stakes.cheating_wei == (4 * 50 - 750) / 5
    assert stakes.looking_away_wei == (9 * 50 - 750) / 10
    assert stakes.safe_deposit_wei == 267  # 4 * 50 / 0.75, rounded up
