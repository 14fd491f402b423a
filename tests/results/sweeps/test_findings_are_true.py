"""On drawn grids with known effects, findings are seldom false, quote only the table, and miss few effects."""

import re
from itertools import product

import numpy as np
import pytest

from simdfl.results.sweeps.effects import CLEAR
from simdfl.results.text.sweep_findings import QUALITY, answers
from simdfl.support.formatting import number
from tests.results.made_up_sweeps import sweep_of

KEYS, SEEDS = ["protocol.name", "a", "b"], 3
TEN_POINTS = 0.1
PER_CENT = re.compile(r"(\d+(?:\.\d+)?) %")
NAMED = re.compile(r"(?:comes from|As to) (\w):|of (\w) is clear|moves less with (\w)")
"""An axis with a clear effect."""


def truth_of(kind, protocol, a, b):
    """Return a setting's expected accuracy, and the axes that have an effect for the protocol P."""
    losses = {
        "none": (0, ""),
        "repeated": (0, ""),
        "two-valued": (0, ""),
        "additive": ((a == 1) + (b == 1), "ab"),
        "unequal": (b == 1, "b"),
        "interacting": (a == 1 and b == 1, "ab"),
        "cancelling": (a < 2 and b < 2 and (0.5 if a == b else -0.5), "ab"),
    }
    loss, axes = losses[kind]
    return 0.8 - TEN_POINTS * loss * (protocol == "P"), set(axes)


def drawn_grid(kind, rng):
    """Return a sweep of 4 to 36 settings, each setting's expectation, and the axes with an effect.

    A run has 0.5 to 2 points of noise. Two-valued runs collapse by the toss of a coin, in all or some settings.
    Repeated ones have nearly the same noise in all settings of a protocol, as where only the links differ.
    Unequal ones end 40 points lower at every second value of a, with 20 points of noise.
    """
    protocols, sizes = "PQR"[: rng.integers(1, 4)], (rng.integers(2, 5), rng.integers(2, 4))
    noise, of_seed = rng.uniform(0.005, 0.02), rng.normal(0, 0.02, SEEDS)
    unstable_b = rng.choice([0, sizes[1] - 1])
    points, expected, of_protocol = {}, {}, {name: rng.normal(0, 0.05, SEEDS) for name in protocols}
    for at in product(protocols, *map(range, sizes)):
        expected[at], axes = truth_of(kind, *at)
        values = expected[at] + of_seed + rng.normal(0, noise, SEEDS)
        if kind == "repeated":
            values = expected[at] + of_protocol[at[0]] + rng.normal(0, noise / 5, SEEDS)
        if kind == "two-valued" and at[2] >= unstable_b:
            values, expected[at] = values - 0.7 * (rng.random(SEEDS) < 0.5), expected[at] - 0.35
        if kind == "unequal":
            is_noisy = at[1] % 2
            expected[at] -= 0.4 * is_noisy
            values = np.clip(expected[at] + of_seed + rng.normal(0, 0.2 if is_noisy else 0.005, SEEDS), 0, 1)
        points[at] = {"accuracy": values}
    return sweep_of(KEYS, points), expected, axes


def score(kind, grids):
    """Return the shares of false findings, of grids with one, and of grids in which each true axis is named."""
    rng, claims, false_grids, complete = np.random.default_rng(1), [], 0, 0
    for _ in range(grids):
        tables, expected, axes = drawn_grid(kind, rng)
        [answer] = [one for one in answers(tables) if one.question == QUALITY]
        text = " ".join([answer.sentence, *answer.remarks])
        in_table = {number(100 * mean) for mean in tables.runs.groupby("point")["accuracy"].mean()}
        assert set(PER_CENT.findall(text)) <= in_table, text
        told = [one for effect in answer.effects for one in (effect, effect.lead, effect.elsewhere) if one]
        settings = [tables.runs.iloc[list(one.runs)][KEYS].to_numpy() for one in told if one.verdict == CLEAR]
        are_true = [expected[tuple(worse)] < expected[tuple(better)] for worse, better in settings]
        claims += are_true
        false_grids += not all(are_true)
        complete += axes <= {"".join(found) for found in NAMED.findall(text)}
    return claims.count(False) / max(1, len(claims)), false_grids / grids, complete / grids


@pytest.mark.slow
@pytest.mark.parametrize(
    "kind", ["none", "repeated", "two-valued", "additive", "unequal", "interacting", "cancelling"]
)
def test_findings_on_grids_with_known_effects(kind):
    false_findings, false_grids, found = score(kind, grids=200)
    print(f"{kind}: false findings {false_findings:.1%}, grids with one {false_grids:.1%}, found {found:.1%}")
    assert false_grids <= 0.05
    assert found >= 0.8
    if kind not in ("none", "repeated", "two-valued"):  # without an effect, even a rare finding is false
        assert false_findings <= 0.05


@pytest.mark.parametrize("kind", ["interacting", "cancelling"])
def test_both_causes_are_named_with_numbers_of_the_table(kind):
    assert score(kind, grids=5)[2] >= 0.8
