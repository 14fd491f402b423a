"""Attacks on plain arrays, and functions of arrays as attacks."""

from __future__ import annotations

import numpy as np
import pytest

from adversaries import make_adversary, make_attack
from simdfl.errors import UserError
from simdfl.rng import Rng
from simdfl.testing import check_adversary, make_coalition, make_turn

ROWS = Rng(5).stream("rows").standard_normal((7, 40)).astype(np.float32)


def draw(seed: int = 1) -> np.random.Generator:
    return Rng(seed).stream("draw")


def test_vector_attacks_are_what_their_papers_write() -> None:
    mean, std = ROWS.mean(axis=0), ROWS.std(axis=0)
    for attack, wanted in (
        (make_attack("alie", z=1.5), mean - 1.5 * std),
        (make_attack("alie", z=-1.5 * (7 / 6) ** 0.5), mean + 1.5 * ROWS.std(axis=0, ddof=1)),  # ByzFL's
        (make_attack("ipm", epsilon=0.5), -0.5 * mean),
        (make_attack("sign_flip", scale=2.0, of="mean"), -2.0 * mean),
        (make_attack("inverse"), -(10 + 7) / 3 * mean),
    ):
        lies = attack(ROWS, 3, draw())
        assert (lies.shape, lies.dtype) == ((3, 40), np.float32)
        np.testing.assert_allclose(lies, np.repeat(wanted[None], 3, axis=0), atol=1e-5)


def test_equal_generators_give_equal_lies_and_the_rows_stay_as_they_are() -> None:
    attack, before = make_attack("gaussian"), ROWS.copy()
    assert (attack(ROWS, 2, draw()) == attack(ROWS, 2, draw())).all()
    assert (attack(ROWS, 2, draw()) != attack(ROWS, 2, draw(2))).all()
    assert (before == ROWS).all()


@pytest.mark.parametrize(
    ("name", "rows", "count", "sentence"),
    [
        ("withhold_part", ROWS, 2, "withhold_part changes no gradient; use it in a scenario"),
        ("label_flip", ROWS, 2, "changes the data, not the gradient; use it in a scenario"),
        ("alie", ROWS[0], 2, r"needs honest rows \(h, d\) and at least one Byzantine peer, got an array of"),
        ("alie", ROWS, 0, r"needs honest rows \(h, d\) and at least one Byzantine peer"),
        ("alei", ROWS, 2, "did you mean 'alie'"),
    ],
)
def test_what_makes_no_sense_on_arrays_is_refused(name: str, rows: np.ndarray, count: int, sentence: str) -> None:
    with pytest.raises(UserError, match=sentence):
        make_attack(name)(rows, count, draw())


def one_each(honest: np.ndarray, count: int, rng: np.random.Generator, *, size: float = 1.0) -> np.ndarray:
    """Send the same vector `size` times as long for each further accomplice."""
    return np.arange(1, count + 1)[:, None] * size * honest.mean(axis=0)


def test_a_function_is_an_attack_in_a_run_and_on_arrays() -> None:
    check_adversary(one_each, size=3.0)
    coalition = make_coalition(members=[1, 4])
    peers = {peer: make_adversary(one_each, {"size": np.int64(2)}, coalition=coalition) for peer in (1, 4)}
    mean = make_turn().honest_gradients(coalition).mean(axis=0)
    for peer, factor in ((1, 2.0), (4, 4.0)):
        np.testing.assert_allclose(peers[peer].gradient(make_turn(peer=peer)), factor * mean, rtol=1e-5)
    np.testing.assert_allclose(make_attack(one_each)(ROWS, 2, draw())[1], 2 * ROWS.mean(axis=0), atol=1e-5)


def test_a_function_that_returns_something_else_is_told_so() -> None:
    with pytest.raises(
        UserError,
        match=r"an array of shape \(2,\); it must return an array of shape \(40,\), one vector for all, or",
    ):
        make_attack(lambda honest, count, rng: honest[0, :2])(ROWS, 3, draw())
    with pytest.raises(UserError, match=r"it must return an array of shape \(40,\)"):
        make_attack(lambda honest, count, rng: [honest[0], honest[1, :2]])(ROWS, 2, draw())
