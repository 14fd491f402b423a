"""The search finds what a loop over all designs finds, and the advice says why, or what is in the way."""

from itertools import product
from math import comb

import numpy as np
import pytest

from simdfl.errors import UserError
from simdfl.planning.goal import Goal
from simdfl.planning.plan import Plan
from simdfl.planning.search import Search
from tests.planning.made_up import Formula, advise, job_of

PLAIN = {"protocol": {"exchange": "whole", "overlap": False}}


def best_s(formula, most_escape, stalling):
    """Return the least expected time of a round's worth of learning, by a loop over all designs with checkers."""
    times = []
    for checkers, is_partitioned, bits, overlap in product((1, 2, 3), (0, 1), (32, 8, 3), (0, 1)):
        if comb(2, checkers) / comb(12, checkers) <= most_escape:
            design = checkers, is_partitioned, bits, overlap
            calm, *stalled = (formula.round_s(*design, attack) for attack in (None, "flood", "pump"))
            times.append((1.1 if overlap else 1) * ((1 - stalling) * calm + stalling * max(calm, *stalled)))
    return min(times)


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.extended) for seed in range(1, 8))])
def test_the_choice_is_that_of_a_loop_over_all_designs(seed):
    rng = np.random.default_rng(seed)
    formula = Formula(*(10 ** rng.uniform(0, 2, 2)).tolist(), flood=float(rng.uniform(1, 4)))
    escape, stalling = float(rng.choice([0, 0.02, 0.2])), float(rng.choice([0, 0.1, 0.5, 1]))
    advice = advise(formula, escape=escape, stalling=stalling)
    found_s = (advice.hours(advice.recommended) * 3600 - 90) / 1000
    assert 1 - 1e-9 <= found_s / best_s(formula, escape, stalling) <= 1.04
    assert len(formula.asked) < 42 * 4 / 2  # of four trials for each of 42 designs


def test_a_finished_trial_bounds_only_the_designs_that_cannot_be_faster():
    formula, job = Formula(), job_of(PLAIN)
    search = Search(job, Goal(), formula)
    search.advance([design for design in search.candidates if design.name == "2 checkers, int8"])
    bounded = {one.design.name for one in search.estimates() if one.round_s == formula.round_s(2, 0, 8, 0)}
    assert bounded == {"2 checkers, int8", "2 checkers, float32", "3 checkers, int8", "3 checkers, float32"}


def test_hours_money_and_stake_follow_from_the_rounds():
    """Two checkers: 10 + 20 s calm, 10 + 24 s flooded. Both collude with 1/66, and 3/4 of a stake is lost."""
    advice = advise(changes=PLAIN, gain_eth=100, device_hour=2, ether=3000)
    row = Plan(advice, None).designs.set_index("design").loc["2 checkers, 3 bits"]
    assert (row["round_s"], row["stalled_round_s"], row["attack"]) == (30, 34, "flood")
    assert (row["hours"], row["stalled_hours"]) == pytest.approx((30_090 / 3600, 34_090 / 3600))
    assert row["fees_eth"] == pytest.approx(1.005)
    assert row["cost"] == pytest.approx(13 * 2 * 30_090 / 3600 + 3015)
    assert row["stake_eth"] == pytest.approx(100 / 65 / 0.75)


def test_without_a_stated_risk_the_choice_is_certain_and_names_a_faster_one():
    advice = advise(changes=PLAIN)
    assert advice.recommended.design.name == "3 checkers, 3 bits"
    assert "keeps every invalid gradient out of the model" in advice.sentences[0]
    assert "If 1.52 % of invalid gradients may escape, 2 checkers, 3 bits takes 8.91 h." in advice.sentences
    assert any("stand-in cannot tell what compression" in sentence for sentence in advice.sentences)


def test_nothing_is_given_up_for_no_gain():
    advice = advise(Formula(gradient_s=100, bit_s=0.01))
    assert (advice.recommended.design.name, advice.trusted.design.name) == (
        "3 checkers, float32",
        "trusted, float32",
    )
    assert not any("quality" in sentence for sentence in advice.sentences)


@pytest.mark.parametrize(("gain_eth", "checkers"), [(100, 1), (1000, 2), (10_000, 3)])
def test_the_stake_of_32_eth_deters_up_to_a_gain(gain_eth, checkers):
    """That is 24 ETH times the odds of detection: 5 with one checker, and 65 with two."""
    assert advise(Formula(bit_s=1), PLAIN, gain_eth=gain_eth).recommended.design.checkers == checkers


def test_without_rollbacks_a_convicted_cheat_keeps_its_gain():
    """Every cheat is convicted, and loses three quarters of its stake."""
    advice = advise(changes={"protocol.rollback_steps": 0, "protocol.checks": "all", **PLAIN}, gain_eth=3)
    assert advice.stake_eth(advice.recommended) == pytest.approx(4)


def test_the_best_trusted_design_overlaps_although_validators_cannot():
    advice = advise(Formula(bit_s=20), {"protocol.checks": 0})
    assert (advice.recommended.design.overlap, advice.trusted.design.name) == (False, "trusted, 3 bits, overlap")


def test_what_the_job_states_is_no_concession():
    advice = advise(changes={"learning.compression": "int8", "protocol.overlap": True})
    assert not any("quality" in sentence for sentence in advice.sentences)
    assert (
        advise(changes={"learning.compression": "none", **PLAIN}).recommended.design.name == "3 checkers, float32"
    )


@pytest.mark.parametrize(("checks", "goal"), [("all", {}), (2, {"escape": 0.1})])
def test_an_attack_that_lets_too_much_escape_costs_a_design_the_choice(checks, goal):
    class Leaky(Formula):
        def done(self, scenario):
            done = super().done(scenario)
            if scenario.adversaries and scenario.protocol.exchange == "whole":
                done["figures"] |= {"escape_probability": 0.2, "detection_probability": 0.8}
            return done

    advice = advise(Leaky(), {"protocol.overlap": False, "protocol.checks": checks}, **goal)
    assert advice.recommended.design.exchange == "partitioned"


@pytest.mark.parametrize(
    ("changes", "goal", "words"),
    [
        (
            PLAIN,
            {"hours": 10},
            ["also ends within 10 h", "takes 11.1 h", "Computing", "2 checkers, 3 bits takes"],
        ),
        (PLAIN, {"budget": 1, "device_hour": 1}, ["also costs at most 1", "Even the best trusted design"]),
        ({"learning.privacy.data": "private", "peers.count": 15}, {"escape": 0.01}, ["need public data"]),
        ({"protocol.checks": 1, **PLAIN}, {"gain_eth": 900}, ["a stake of 240 ETH", "Leave protocol.checks out"]),
        ({"protocol.checks": 0}, {"escape": 0.1}, ["Leave protocol.checks out"]),
        ({"protocol.rollback_steps": 0, **PLAIN}, {"escape": 0}, ["undo nothing", "protocol.rollback_steps out"]),
    ],
)
def test_if_no_design_fits_the_advice_says_what_stands_in_the_way(changes, goal, words):
    advice = advise(changes=changes, **goal)
    assert advice.recommended is None
    assert [word for word in words if word not in " ".join(advice.sentences)] == []


def test_a_design_that_attackers_can_stop_fits_only_a_calm_job():
    assert advise(Formula(stops=True), PLAIN).recommended is None
    advice = advise(Formula(stops=True), PLAIN, stalling=0)
    assert advice.recommended.design.checkers == 3
    assert "∞ times as long" in " ".join(advice.sentences)
    assert "∞" in repr(Plan(advice, None))


def ending(outcome):
    return lambda jobs: {key: {"outcome": outcome, "reason": "no gas"} for key in jobs}


def test_if_every_trial_aborts_the_advice_gives_the_reason():
    assert "no gas" in repr(Plan(advise(ending("aborted"), PLAIN), None))


def test_a_mistake_that_only_the_trials_find_is_an_error():
    with pytest.raises(UserError, match="no gas"):
        advise(ending("failed"), PLAIN)
