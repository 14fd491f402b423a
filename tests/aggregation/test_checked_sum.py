"""The arithmetic of the partitioned exchange, against dense matrices and the independent checker."""

import numpy as np
import pytest

from simdfl.aggregation import checked_sum
from simdfl.aggregation.checked_sum import Header, first_sketch, make_plan, sketch, sketched_clip
from spec import sums as specified
from tests.support.plain_job import clip_shares, signs

SEED = b"fresh"


def exchange(number, radius):
    """Return the updates of nine contributors, of which the first is huge, and their plan, sum and reports."""
    rng = np.random.default_rng(number)
    rows = (rng.standard_t((1.5, 30)[number % 2], (9, 300)) / 17).astype(np.float32)
    rows[0] *= -1000
    plan = make_plan([first_sketch(bytes([number]), row) for row in rows], radius)
    return rows, plan, plan.add(rows), [plan.report(SEED, place, row) for place, row in enumerate(rows)]


def test_a_sketch_is_the_product_with_its_matrix():
    integers = np.random.default_rng(0).integers(-(2**31), 2**31, 200)
    assert (sketch(SEED, integers) == signs(SEED, 200).astype(np.int64) @ integers).all()


@pytest.mark.extended
def test_a_sketch_of_several_blocks_is_exact():
    integers = np.random.default_rng(0).integers(-(2**31), 2**31, checked_sum.BLOCK + 100)
    assert (sketch(SEED, integers) == specified.sketch(SEED, integers)).all()


@pytest.mark.parametrize("radius", [0.01, 1.0, 100.0, np.inf])
def test_true_sums_pass_and_one_changed_bit_does_not(radius):
    for number in range(4):
        rows, plan, total, reports = exchange(number, radius)
        assert plan.accepts(SEED, total, reports, radius)
        assert not plan.accepts(SEED, total + (np.arange(300) == number), reports, radius)
        assert (plan.decode(total) == specified.checked_sum(bytes([number]), rows, radius)).all()


def test_the_aggregate_is_near_exact_centered_clip():
    rows, *_ = exchange(1, 0.5)
    exact = clip_shares(rows.astype(float), 0.5) @ rows
    assert np.linalg.norm(sketched_clip(SEED, list(rows), 0.5) - exact) < 0.02 * np.linalg.norm(rows[1] - exact)


@pytest.mark.parametrize(
    ("pull", "is_accepted", "is_explained"), [(1.05, True, True), (1.25, False, True), (2.1, False, False)]
)
def test_a_false_report_covers_a_shift_only_up_to_the_bound(pull, is_accepted, is_explained):
    """Eight unclipped contributors hold the aggregate within `pull` radii / 8 of their mean."""
    rows = np.random.default_rng(0).normal(0.5, 0.01, (9, 300)).astype(np.float32)
    plan = make_plan([first_sketch(b"beacon", row) for row in rows], 1.0)
    total = np.rint((rows[1:].mean(axis=0) + pull / 8 / 300**0.5) / plan.unit).astype(np.int64)
    honest = [plan.report(SEED, place, rows[place]) for place in range(1, 9)]
    cover = sketch(SEED, total) - sum(np.frombuffer(report, "<i8") for report in honest)
    assert plan.accepts(SEED, total, [cover.tobytes(), *honest], 1.0) == is_accepted
    assert plan.explains(plan.decode(total), dict(enumerate(rows[1:], 1)), 1.0) == is_explained


@pytest.mark.parametrize("value", [0.0, 1e-30, 1e9])
def test_equal_updates_of_any_magnitude_are_their_own_aggregate(value):
    rows = [np.full(5, value, np.float32)] * 3
    assert sketched_clip(SEED, rows, 1.0) == pytest.approx(rows[0], rel=1e-6, abs=0)


def test_a_header_is_read_back_from_its_bytes():
    header = Header(exchange(0, 1.0)[1], b"s" * 32, b"a" * 32, tuple(bytes([at]) * 32 for at in range(9)))
    assert len(header.content) == Header.size_bytes(9) == 72 + 40 * 9
    assert Header.read(header.content, 9) == header


@pytest.mark.parametrize("number", range(4))
def test_pieces_of_any_size_give_the_sum_of_the_terms_and_the_same_sketches(number, monkeypatch):
    rows, plan, _, reports = exchange(number, radius=1.0)
    first = first_sketch(SEED, -abs(rows[1]))
    assert first == (-np.frombuffer(first_sketch(SEED, abs(rows[1])), "<f4") + np.float32(0)).tobytes()
    monkeypatch.setattr(checked_sum, "PIECE", (1, 7, 64, 299)[number])
    assert first_sketch(SEED, -abs(rows[1])) == first
    assert [plan.report(SEED, place, row) for place, row in enumerate(rows)] == reports
    rows[1] *= 1e12  # a false partition saturates
    terms = sum(plan.term(place, row).astype(np.int64) for place, row in enumerate(rows))
    assert (plan.add(rows) == terms.clip(-(2**31) + 1, 2**31 - 1)).all()
