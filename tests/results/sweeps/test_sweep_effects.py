"""An effect is called clear only if the seeds bear it out, and never because protocols were pooled."""

from itertools import product

import numpy as np
import pytest
from scipy.stats import false_discovery_control, ttest_rel

from simdfl.results.sweeps.design import design_of
from simdfl.results.sweeps.effects import CLEAR, SMALL, UNCLEAR, effects
from simdfl.results.sweeps.estimates import drawable
from simdfl.results.sweeps.significance import _adjusted, _holm_level, paired
from tests.results.made_up_sweeps import answer_on, sweep_of, verdicts

PROTOCOL, UPLINK, LATENCY = "protocol.name", "network.uplink_mbps", "network.latency_ms"


def shares_found_and_false(noise, factor, tables, is_skewed=False, own=0.0):
    """Return how often a low uplink's effect on one of two protocols is found, and how often any other is.

    Skewed noise is the same at both latencies, but for a normal part of the relative size `own`.
    """
    grid = product("PQ", (10, 100, 1000), (10, 200), "ab")
    made = sweep_of([PROTOCOL, UPLINK, LATENCY, "attack"], {point: {"step_s": [1.0] * 3} for point in grid})
    design, rng = design_of(made, drawable(made)), np.random.default_rng(0)
    runs = design.runs
    is_slowed = ((runs[PROTOCOL] == "P") & (runs[UPLINK] == 10)).to_numpy()
    found = false = 0
    for _ in range(tables):
        errors = rng.normal(size=len(runs))
        if is_skewed:  # also three times as wide under one attack
            shared = runs.groupby([PROTOCOL, UPLINK, "attack", "seed"]).ngroup()
            errors = (rng.exponential(size=len(runs)) - 1)[shared] + own * errors
            errors *= np.where(runs["attack"] == "b", 3, 1)
        of_seed = rng.normal(0, 0.06, 3)[runs["seed"]]
        runs["step_s"] = np.exp(noise * errors + of_seed + np.log(factor) * is_slowed)
        clear = [one for one in effects(design, "step_s") if one.verdict == CLEAR]
        true = [
            one for one in clear if factor > 1 and (one.subject, one.worse) in (("P", "10 Mbit/s"), (None, "P"))
        ]
        found += any(one.subject == "P" for one in true)
        false += len(true) < len(clear)
    return found / tables, false / tables


def test_a_tenth_more_is_found_under_paired_noise():
    found, false = shares_found_and_false(0.015, 1.1, tables=100)
    assert found >= 0.85
    assert false <= 0.05


@pytest.mark.extended
def test_false_effects_are_rare_beside_a_real_one():
    found, false = shares_found_and_false(0.1, 2.5, tables=300)
    assert found >= 0.85
    assert false <= 0.05


@pytest.mark.slow
@pytest.mark.parametrize("is_skewed", [False, True])
@pytest.mark.parametrize(("noise", "factor"), [(0.015, 1.1), (0.1, 1.0), (0.1, 1.1), (0.1, 1.5)])
def test_false_effects_are_rare_under_any_noise(noise, factor, is_skewed):
    found, false = shares_found_and_false(noise, factor, 1000, is_skewed)
    print(f"found in {found:.1%}, a false one in {false:.1%}")
    assert false <= 0.05


@pytest.mark.slow
@pytest.mark.parametrize("own", [0.001, 0.1])
def test_false_effects_are_rare_where_settings_nearly_repeat_their_noise(own):
    """The share is about 4 %, so fewer tables would not tell it from the bound."""
    assert shares_found_and_false(0.1, 1.0, 2000, is_skewed=True, own=own)[1] <= 0.05


@pytest.mark.parametrize("change", [0, 0.001, [0.001, -0.002, 0.001]], ids=["equal", "shifted", "nearly equal"])
def test_a_setting_that_repeats_another_lends_nothing(change):
    values = np.array([[0.5, 0.6, 0.7], [0.8, 0.7, 0.9], [0.6, 0.85, 0.55]])
    pair = np.array([0]), np.array([1])
    once, twice = paired(values, *pair), paired(np.vstack([values, values + change]), *pair)
    assert once.neighbours == twice.neighbours == 3
    assert twice.pooled == pytest.approx(once.pooled)


def test_the_test_is_scipy_s_paired_one_on_logarithms():
    slow, fast = [4.0, 9.0, 30.0], [2.0, 4.0, 17.0]
    tables = sweep_of([UPLINK], {(10,): {"step_s": slow}, (100,): {"step_s": fast}})
    [effect] = effects(design_of(tables, drawable(tables)), "step_s")
    assert effect.p == pytest.approx(ttest_rel(np.log(slow), np.log(fast)).pvalue)
    assert (effect.verdict, effect.worse, effect.better) == (CLEAR, "10 Mbit/s", "100 Mbit/s")
    assert effect.means == pytest.approx((np.mean(slow), np.mean(fast)))


@pytest.mark.parametrize(
    ("first", "second", "verdict"),
    [
        ([0.5, 0.9, 0.7], [0.55, 0.95, 0.75], CLEAR),
        ([0.5, 0.9, 0.7], [0.95, 0.6, 0.8], UNCLEAR),
        ([0.5, 0.9, 0.7], [0.9, 0.5, 0.7], UNCLEAR),  # equal means deny no effect
        ([0.1], [0.9], UNCLEAR),
        ([0.1], [0.9, 0.91], UNCLEAR),
        ([0.9] * 3, [0.905] * 3, SMALL),
        ([0.9] * 2, [0.912] * 2, UNCLEAR),  # two rounded figures may agree by chance
        ([0.9] * 3, [0.9, 0.9, np.nan], UNCLEAR),
    ],
)
def test_verdicts(first, second, verdict):
    tables = sweep_of([LATENCY], {(10,): {"accuracy": first}, (200,): {"accuracy": second}})
    assert verdicts(tables) == {("", "latency"): verdict}


def test_a_noisy_extreme_does_not_hide_a_clear_effect():
    seeds = {"fast": [1.3, 1.45, 1.72], "slow": [4.0, 4.1, 4.23], "attacked": [4.2, 4.6, 1930]}
    tables = sweep_of(["variants.link"], {(name,): {"step_s": seeds[name]} for name in seeds})
    [effect] = effects(design_of(tables, drawable(tables)), "step_s")
    assert (effect.verdict, effect.worse, effect.better) == (CLEAR, "slow", "fast")


def test_noisy_settings_do_not_hide_a_steady_effect_elsewhere():
    rng, found = np.random.default_rng(0), []
    for _ in range(30):
        points = {
            (a, b): {"accuracy": rng.normal(mean - 0.1 * b, noise, 3)}
            for a, (mean, noise) in enumerate([(0.9, 0.005), (0.4, 0.2)])
            for b in (0, 1)
        }
        found.append(verdicts(sweep_of(["a", "b"], points))["", "b"])
    assert found.count(CLEAR) >= 24


def test_an_effect_of_a_seed_is_shared_only_by_settings_of_like_values():
    of_seed = np.array([0.8, 1.0, 1.25])
    points = {("P",): {"step_s": of_seed}, ("Q",): {"step_s": 1.1 * of_seed}}
    points |= {(name,): {"step_s": [10.0] * 3} for name in "RST"}
    tables = sweep_of([PROTOCOL], points)
    [effect] = effects(design_of(tables, drawable(tables)), "step_s")
    assert (effect.lead.verdict, effect.lead.better, effect.lead.worse) == (CLEAR, "P", "Q")


def test_seeds_that_agree_by_luck_are_judged_by_the_settings_in_which_they_do_not():
    lucky = {(0,): {"accuracy": [0.1, 0.105, 0.1]}, (1,): {"accuracy": [0.9, 0.9, 0.905]}}
    tossed = {(2,): {"accuracy": [0.9, 0.1, 0.9]}, (3,): {"accuracy": [0.1, 0.9, 0.9]}}
    assert verdicts(sweep_of(["k"], lucky)) == {("", "k"): CLEAR}
    assert verdicts(sweep_of(["k"], lucky | tossed)) == {("", "k"): UNCLEAR}


def test_p_values_are_adjusted_as_scipy_does():
    p = np.random.default_rng(1).random(20) ** 3
    assert _adjusted(p) == pytest.approx(false_discovery_control(p))


def test_many_comparisons_share_the_chance_of_a_false_alarm():
    lucky = {(0,): {"accuracy": [0.5] * 3}, (1,): {"accuracy": [0.58, 0.6, 0.63]}}  # p = 0.019
    noisy = {(k,): {"accuracy": np.roll([0.4, 0.6, 0.7], k)} for k in (2, 3, 4)}
    assert verdicts(sweep_of(["k"], lucky)) == {("", "k"): CLEAR}
    assert verdicts(sweep_of(["k"], lucky | noisy)) == {("", "k"): UNCLEAR}


@pytest.mark.parametrize("key", [PROTOCOL, "variants.training"])
def test_protocols_are_never_pooled(key):
    """A variant's protocol is known from the runs alone, as in the tables of early releases."""
    step_s = {("P", 10): 2.0, ("P", 100): 1.0, ("Q", 10): 1.0, ("Q", 100): 2.0, ("R", 10): 1.0, ("R", 100): 1.0}
    points = {at: {"step_s": [value] * 3, "protocol": [at[0]] * 3} for at, value in step_s.items()}
    found = verdicts(sweep_of([key, UPLINK], points), "step_s")
    assert [found[name, "uplink"] for name in "PQR"] == [CLEAR, CLEAR, SMALL]


@pytest.mark.parametrize("downlinks", [(10, 20, 30), (10, 10, 30)])
@pytest.mark.parametrize("order", [1, -1])
def test_zipped_keys_share_their_effect(downlinks, order):
    points = {at[::order]: {"step_s": [1.0 / at[0]] * 3} for at in zip((1, 2, 3), downlinks)}
    keys = ["up", "down"][::order]
    assert verdicts(sweep_of(keys, points), "step_s") == {("", " and ".join(keys)): CLEAR}


def test_factors_are_compared_with_the_base_and_other_axes_under_each_condition():
    step_s = {("base", "base"): (1, 1), ("loss high", "loss"): (2, 8), ("link slow", "link"): (1, 1)}
    points = {(*at, attack): {"step_s": [step_s[at][attack]] * 3} for at in step_s for attack in (0, 1)}
    found = verdicts(sweep_of(["condition", "factor", "attack"], points), "step_s")
    assert found == {("", "loss"): CLEAR, ("", "link"): SMALL, ("", "attack"): CLEAR}


def test_a_diverged_regression_is_clearly_worse():
    tables = sweep_of(
        ["rate"], {(0.1,): {"accuracy": [0.9, 0.91, 0.92]}, (3,): {"accuracy": [-1e3, -1e12, -1e7]}}
    )
    tables.runs.attrs["regression"] = True
    assert verdicts(tables, "r2") == {("", "rate"): CLEAR}


def test_a_long_axis_is_compared_with_its_ends():
    tables = sweep_of(["k"], {(k,): {"step_s": [9.0 if k == 20 else 1.0] * 3} for k in range(40)})
    [effect] = effects(design_of(tables, drawable(tables)), "step_s")
    assert (effect.verdict, effect.worse) == (CLEAR, "20")


@pytest.mark.parametrize(
    ("of_a", "of_b", "expected"),
    [
        ([0.4] * 3, [0.08, 0.1, 0.145], [CLEAR, CLEAR]),  # p = 0.03 suffices once the sure test is settled
        ([0.02, -0.02, 0.02], [0.24, 0.3, 0.435], [UNCLEAR, CLEAR]),  # and beside a much narrower gap
        ([0.0] * 20, [0.001, 0.015] * 10, [SMALL, UNCLEAR]),  # sure, but on average below the margin
    ],
)
def test_how_two_axes_share_the_level(of_a, of_b, expected):
    points = {(a, b): {"accuracy": 0.1 + a * np.array(of_a) + b * np.array(of_b)} for a in (0, 1) for b in (0, 1)}
    found = verdicts(sweep_of(["a", "b"], points))
    assert [found["", "a"], found["", "b"]] == expected


def test_no_gap_is_clear_whose_means_point_the_other_way():
    """Most seeds take half the time, and one takes so long that the mean is higher."""
    tables = sweep_of(["a"], {(0,): {"step_s": [2.0] * 29 + [100.0]}, (1,): {"step_s": [1.0] * 29 + [200.0]}})
    assert verdicts(tables, "step_s") == {("", "a"): UNCLEAR}


def test_settings_that_train_alike_are_no_further_seeds():
    """SciPy's paired test of the three seeds gives p = 0.08, however often the links repeat them."""
    seeds = {"P": [0.72, 0.8, 0.82], "Q": [0.82, 0.84, 0.87]}
    points = {(name, ms): {"accuracy": seeds[name]} for name in seeds for ms in range(12)}
    assert verdicts(sweep_of([PROTOCOL, LATENCY], points))[None, "protocol"] == UNCLEAR


@pytest.mark.parametrize(
    ("p_values", "passing"), [([0.02, 0.5], 0), ([0.01, 0.02], 2), ([0.001, 0.02, 0.021], 1)]
)
def test_axes_share_the_level_by_holm_s_procedure(p_values, passing):
    assert sum(p <= _holm_level(p_values) for p in p_values) == passing


def test_methods_are_compared_at_the_base_before_a_condition_that_widens_their_gap():
    step_s = {("base", "base"): (1, 2), ("loss high", "loss"): (1, 8)}
    points = {(*at, name): {"step_s": [own] * 3} for at in step_s for name, own in zip("PQ", step_s[at])}
    sentence = answer_on(sweep_of(["condition", "factor", PROTOCOL], points), "step").sentence
    assert sentence.startswith("At the base, the time of a step is 2 s for Q against 1 s for P")
