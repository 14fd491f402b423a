"""Cheating is a loss in expectation: measured detection rates against the stakes of the shipped scenarios."""

from __future__ import annotations

import hashlib
import math
from dataclasses import replace
from fractions import Fraction
from functools import cache
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from scipy.stats import binom

from contracts_model.draw import draw_validators
from contracts_model.incentives import (
    Stakes,
    breakeven_gain,
    canary_probability,
    derive_deposit,
    detection_probability,
    looking_pays_from,
    step_value,
)
from simdfl.cli import main
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.studies.incentives import stakes_of, verified_stakes
from simdfl.units import ETHER
from tests.support.small_runs import SAMPLED, attack, playing, run_small

SHIPPED = sorted((Path(__file__).parents[4] / "scenarios").glob("*.yaml"))
SIGMAS = 5.0
"""A false alarm once in two million comparisons, by the normal approximation."""


UNCHECKED = {"contribution"}
"""Scenarios without validators, in which no deposit deters anybody: they are about just that."""
CHECKERS_ALONE = {
    *("open_training", "open_training_quantised", "open_rounds", "byzantine_30pct", "quick", "language_model"),
    *("data_centre", "five_continents", "flaky_mobile", "home_dsl", "partition_and_heal", "resnet18_cifar10"),
}
"""Scenarios without validators, in which checkers recompute every gradient."""


@cache
def shipped() -> dict[str, Stakes]:
    """Return the stakes of every shipped scenario that has validators."""
    stakes = dict(verified_stakes(path for path in SHIPPED))
    assert {name for name, found in stakes.items() if not found.validators} == UNCHECKED | CHECKERS_ALONE
    return {name: found for name, found in stakes.items() if found.validators}


@cache
def drawn_rate(n: int, b: int, validators: int) -> tuple[int, int]:
    """Return how many of so many wrong gradients the contracts' own draws have an honest validator look at."""
    draws, hits, trials = 2000 if n <= 50 else 400, 0, 0
    validating: set[int] = set()
    for step in range(draws):
        randomness = hashlib.sha256(f"{n} {b} {validators} {step}".encode()).digest()
        makers = [peer for peer in range(n) if peer not in validating]
        found = draw_validators(randomness, range(n), makers, step, validators)
        trials += sum(peer < b for peer in makers)
        hits += sum(draw.suspect < b <= draw.validator for draw in found)
        validating = {draw.validator for draw in found}
    return hits, trials


def lowest(hits: int, trials: int) -> Fraction:
    """Return a rate below which the true one lies once in two million times."""
    return Fraction(max(0.0, hits - SIGMAS * math.sqrt(hits)) / trials)


def test_validator_sampling_detects_invalid_gradients_at_the_rate_of_the_formula() -> None:
    for stakes in set(shipped().values()):
        hits, trials = drawn_rate(stakes.n, stakes.b, stakes.validators)
        expected = float(replace(stakes, checks=0).caught) * trials
        assert abs(hits - expected) < SIGMAS * math.sqrt(expected)


def test_an_invalid_gradient_is_an_expected_loss_with_the_stake_of_every_shipped_scenario() -> None:
    """This assumes the lowest plausible detection rate, the largest Byzantine minority, costly work, and a
    colluder that collects the challenger's reward.
    """
    assert len(shipped()) > 20
    for name, stakes in shipped().items():
        rate = lowest(*drawn_rate(stakes.n, stakes.b, stakes.validators))
        value = step_value(stakes.gain_wei, stakes.deposit_wei, rate, stakes.reporter_percent)
        assert value < 0, name
        assert stakes.safe_deposit_wei is not None
        assert stakes.safe_deposit_wei < stakes.deposit_wei, name


@pytest.mark.parametrize("scenario", sorted(CHECKERS_ALONE))
def test_the_stake_deters_also_where_checkers_replace_the_validators(scenario) -> None:
    ((name, stakes),) = verified_stakes(path for path in SHIPPED if path.stem == scenario)
    assert stakes.caught > Fraction(98, 100), name
    assert step_value(stakes.gain_wei, stakes.deposit_wei, stakes.caught, stakes.reporter_percent) < 0
    assert stakes.safe_deposit_wei < stakes.deposit_wei


def test_lazy_validation_is_a_loss_exactly_in_the_scenarios_with_canaries() -> None:
    for name, stakes in shipped().items():
        assert (stakes.looking_away_wei < 0) == (stakes.canary_permille > 0), name


@pytest.mark.slow
def test_attackers_in_whole_runs_are_caught_at_the_predicted_rate_and_lose_money() -> None:
    hits, expected, trials = 0, 0.0, 0
    for seed in range(4):
        world, result = run_small(SAMPLED, "protocol.steps=10", attack("sign_flip", 3), seed=seed)
        assert world.chain is not None
        liars = set(range(10)) - world.honest
        bans = {row["peer"]: row["step"] for row in result.removals if row["kind"] == "banned"}
        assert set(bans) <= liars
        history = world.chain.history
        for step in range(2, 10):  # the attack begins in step 2, and step 10 only closes the job
            lying = [peer for peer in liars & set(history.posted[step]) if bans.get(peer, 99) > step]
            at_work = history.at_work[step]
            trials += len(lying)
            expected += len(lying) * float(detection_probability(len(at_work), len(liars & set(at_work)), 2))
        hits += len(bans)
        rows = [row for row in result.accounts if row["peer"] in bans]
        assert all(int(row["net_wei"]) < -24 * ETHER for row in rows)
    print(f"{hits} of {trials} lies caught, expected {expected:.1f}")
    assert abs(hits - expected) < SIGMAS * math.sqrt(expected)
    gain_wei = stakes_of(world.scenario).gain_wei
    assert step_value(gain_wei, 32 * ETHER, Fraction(hits, trials), 25) < 0


# ---- the formulas by themselves

WEI = st.integers(0, 10**20)
RATE = st.fractions(Fraction(1, 1000), Fraction(999, 1000))
PERCENT = st.integers(0, 50)


@given(gain=WEI, rate=RATE, percent=PERCENT)
def test_derive_deposit_returns_the_least_stake_at_which_cheating_does_not_pay(
    gain: int, rate: Fraction, percent: int
) -> None:
    deposit = derive_deposit(gain, rate, percent)
    assert step_value(gain, deposit, rate, percent) <= 0
    assert deposit == 0 or step_value(gain, deposit - 1, rate, percent) > 0
    least = breakeven_gain(deposit, rate, percent)
    assert least is not None
    assert least >= gain


@given(deposit=st.integers(1, 10**20), percent=PERCENT)
def test_a_cheater_and_its_colluding_challenger_together_lose_at_least_half_of_the_stake(
    deposit: int, percent: int
) -> None:
    assert step_value(0, deposit, Fraction(1), percent) <= -Fraction(deposit, 2)


def test_more_validators_or_fewer_peers_lower_the_safe_stake() -> None:
    def deposit(n: int, m: int) -> int:
        found = Stakes(n, (n - 1) // 2, m, 0, 0, 10**15, 25, 10**15).safe_deposit_wei
        assert found is not None
        return found

    assert deposit(16, 1) > deposit(16, 2) > deposit(16, 4)
    assert deposit(1000, 2) > deposit(100, 2) > deposit(10, 2)
    assert Stakes(16, 7, 0, 0, 0, 1, 25, 1).safe_deposit_wei is None


def test_the_formulas_for_lazy_validation_give_their_limits_at_the_extremes() -> None:
    """Without canaries nobody is exposed. Free validation always pays, and too costly validation never does."""
    assert canary_probability(10, 3, 0) == 0
    assert looking_pays_from(100, 100, 25) == 1
    assert looking_pays_from(0, 100, 25) == 0


def test_the_incentives_command_prints_a_row_per_scenario_and_refuses_bad_arguments(
    capsys: pytest.CaptureFixture[str],
) -> None:
    quick = next(str(path) for path in SHIPPED if path.stem == "quick")
    assert main(["incentives", quick, "--compute-wei", "0"]) == 0
    assert "| quick | 6 | 1 | 0 | 100.00% | 32 ETH |" in capsys.readouterr().out
    assert main(["incentives", quick, "--compute-wei", "-1"]) == 2
    assert "--compute-wei: got -1; allowed is 0 or more" in capsys.readouterr().err
    assert main(["incentives", "gossip_learning"]) == 2
    assert not capsys.readouterr().out


@pytest.mark.slow
def test_skipped_local_steps_are_caught_as_often_as_the_formula_says() -> None:
    """One peer cheats once in each of 200 runs. The number of bans must lie in the binomial 99 % interval."""
    runs, validators = 200, 3
    lie = "adversaries=[{name: fewer_steps, count: 1, start_step: 1, stop_step: 2}]"
    rounds = "learning.local_steps={count: 2, optimiser: {name: sgd, learning_rate: 0.1}}"
    shared = (
        "protocol.steps=3",
        f"protocol.validators={validators}",
        "learning.dataset.name=synthetic",
        rounds,
        lie,
    )
    lied = banned = 0
    for seed in range(runs):
        world, result = run_small(SAMPLED, *shared, "learning.compression.name=top_k", seed=seed)
        [liar] = set(range(10)) - world.honest
        assert world.chain is not None
        if liar in world.chain.history.roots[1]:  # else it validated in that round
            lied += 1
            banned += any(row["peer"] == liar for row in result.removals)
    least, most = binom.interval(0.99, lied, float(detection_probability(10, 1, validators)))
    assert least <= banned <= most


class LastToOpen(Byzantine):
    """Work honestly, and open one's secret when all others have: that call opens the next step."""

    def holds_back(self, turn: Turn) -> bool:
        """Do so always."""
        return True


@pytest.mark.slow
def test_the_gas_refund_for_opening_a_step_never_exceeds_the_fee_paid() -> None:
    """After some steps the validators' storage slots are only overwritten, which costs less than new ones."""
    job = ("peers.count=40", "protocol.validators=16", "contracts.assumed_byzantine=2", "contracts.deal_s=null")
    fees = "chain.demand={load: 1.5, cap_wei: 60000000000}"
    world, _ = run_small(SAMPLED, *job, fees, "protocol.steps=14", playing(LastToOpen))
    assert world.chain is not None
    gains = [
        event.fields["amount"] - receipt.fee_wei
        for block in world.chain.blocks
        for receipt in block.receipts
        for event in receipt.events
        if event.name == "Refunded" and receipt.function == "reveal"
    ]
    assert max(gains) <= 0


def test_censoring_proposers_do_not_make_peers_raise_their_priority_fees() -> None:
    """Otherwise, a proposer would earn by censoring."""
    world, _ = run_small("adversaries=[{name: censoring_proposer, count: 3}]")
    chain: Any = world.chain
    assert max(waited_s for _, waited_s in chain.barriers_s) > chain.profile.block_time_s
    tips_wei = {receipt.priority_fee_wei for block in chain.blocks for receipt in block.receipts}
    assert tips_wei == {chain.profile.priority_fee_wei}
