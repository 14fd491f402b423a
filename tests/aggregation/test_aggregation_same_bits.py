"""CenteredClip by whole numbers: the same vector as by floats, and the same bits in any order of addition."""

import numpy as np
import pytest

from simdfl.aggregation.clipping import centered_clip
from simdfl.aggregation.same_bits import clip_to_same_bits

draw = np.random.default_rng(5)
HONEST = draw.normal(size=(12, 3000)).astype(np.float32) + 1
LIARS = np.full((4, 3000), -50, dtype=np.float32)
ROWS = np.concatenate([HONEST, LIARS])


@pytest.mark.parametrize("rows", [HONEST, ROWS])
@pytest.mark.parametrize("tau", [0.5, 60.0, np.inf])
def test_it_is_the_fixed_point(rows, tau):
    right = centered_clip(rows, None, tau).value
    found = clip_to_same_bits(rows, tau)
    assert np.linalg.norm(found - right) < 1e-4 * np.linalg.norm(right)


def test_no_order_of_addition_changes_a_bit():
    """Attack: with all keys, choose gradients for which CenteredClip's result depends on the order of addition.
    Without the defence, the audit would excuse any aggregate as a matter of rounding.
    """
    order = draw.permutation(3000)
    assert np.array_equal(clip_to_same_bits(ROWS, 20.0)[order], clip_to_same_bits(ROWS[:, order], 20.0))


@pytest.mark.parametrize("size", [1e9, 1e30])
def test_one_huge_row_does_not_blur_the_others(size):
    huge = np.concatenate([HONEST, np.full((1, 3000), size, dtype=np.float32)])
    right = centered_clip(HONEST, None, 1.0).value
    assert np.linalg.norm(clip_to_same_bits(huge, 1.0) - right) < 0.1 * np.linalg.norm(right)


def test_zeros_are_zeros():
    assert not clip_to_same_bits(np.zeros((3, 4), dtype=np.float32), 1.0).any()


def test_several_threads_give_the_bits_of_one(monkeypatch):
    monkeypatch.setattr("simdfl.aggregation.same_bits.BLOCK", 1 << 10)
    alone = clip_to_same_bits(ROWS, 60.0)
    monkeypatch.setattr("simdfl.aggregation.same_bits.WAITING_NUMBERS", 5 * len(ROWS) ** 2)
    monkeypatch.setattr("simdfl.support.side_by_side.useful_threads", lambda size_bytes: 3)
    assert clip_to_same_bits(ROWS, 60.0).tobytes() == alone.tobytes()
