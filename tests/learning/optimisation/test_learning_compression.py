"""Compressed updates: sizes, what arrives, and what is left out for the next round."""

from types import SimpleNamespace

import numpy as np
import pytest

from simdfl.errors import UserError
from simdfl.learning.optimisation.compression import COMPRESSIONS, Int8, Packing, TopK, bounded, make_packing
from spec import updates

LOSSY = [name for name in COMPRESSIONS if name != "none"]


def packing(name, size, feedback=0.0, **params):
    return make_packing(SimpleNamespace(name=name, params=params, feedback=feedback), size)


def update(size, seed=0):
    drawn = np.random.default_rng(seed)
    return (drawn.normal(size=size) * np.exp(drawn.normal(size=size))).astype(np.float32)


@pytest.mark.parametrize("name", COMPRESSIONS)
@pytest.mark.parametrize("size", [1, 4095, 4096, 10_000])
def test_a_message_has_the_length_that_is_charged_for_it(name, size):
    made = packing(name, size)
    content, _ = made.pack(update(size))
    assert len(content) == made.compression.size_bytes(size)
    assert made.unpack(content).shape == (size,)


@pytest.mark.parametrize(("size", "share", "kept"), [(1, 0.01, 1), (64, 0.1, 6), (65, 0.1, 6), (999, 0.01, 10)])
def test_plain_top_k_is_exact_and_follows_the_published_format(size, share, kept):
    sent, made = np.round(update(size), 1) + np.float32(0.01), packing("plain_top_k", size, share=share)
    content, _ = made.pack(sent)
    places = np.argsort(-np.abs(sent), kind="stable")[:kept]
    assert np.array_equal(made.unpack(content), np.where(np.isin(np.arange(size), places), sent, 0))
    assert content == updates.encode(sent, "plain_top_k", share=share)
    for forged in (
        np.random.default_rng(size).bytes(len(content)),
        content[: 4 * kept].ljust(len(content), b"\xff"),
    ):
        assert np.array_equal(made.unpack(forged), updates.decompress(forged, size, "plain_top_k", share=share))


def test_float16_keeps_eleven_bits_and_cuts_what_is_too_large():
    sent = np.append(update(5000), [1e6, -1e6]).astype(np.float32)
    made = packing("float16", 5002)
    arrived = made.unpack(made.pack(sent)[0])
    usual = np.abs(sent) > 2**-14
    usual[-2:] = False
    assert (np.abs(arrived - sent)[usual] <= 2.0**-11 * np.abs(sent)[usual]).all()
    assert arrived[-2:].tolist() == [65504, -65504]


def test_int8_is_exact_to_half_a_level():
    sent = update(5000)
    made = packing("int8", 5000, chunk=1000)
    arrived = made.unpack(made.pack(sent)[0])
    half_levels = np.repeat(np.abs(sent).reshape(5, 1000).max(axis=1) / 254, 1000)
    assert (np.abs(arrived - sent) <= half_levels * 1.001).all()


@pytest.mark.parametrize("bits", [2, 3, 8])
@pytest.mark.parametrize("scale", [1.0, 1e-42, 0.0])
def test_stochastic_rounds_to_a_neighbouring_level_and_follows_the_published_format(bits, scale):
    sent, made = update(300) * np.float32(scale), packing("stochastic", 300, bits=bits)
    sent[::7] = 0
    content, _ = made.pack(sent)
    arrived = made.unpack(content)
    width = max(np.abs(sent).max() * (1 + 2**-7), 1e-40) / (2 ** (bits - 1) - 1)
    assert (np.abs(arrived - sent) <= width).all()
    assert not arrived[::7].any()
    assert content == updates.encode(sent, "stochastic", bits=bits)
    with np.errstate(all="ignore"):
        for message in (content, np.random.default_rng(bits).bytes(len(content))):
            assert np.array_equal(made.unpack(message), updates.decompress(message, 300, "stochastic", bits=bits))


def test_stochastic_has_no_bias_and_the_variance_of_a_coin():
    """With the peak 1 and three bits, a level is a third wide. The last value reseeds the rounding."""
    sent, made, draws = np.linspace(-1, 1, 128, dtype=np.float32), packing("stochastic", 129), 2000
    arrived = np.stack([made.unpack(made.pack(np.append(sent, np.float32(seed)))[0]) for seed in range(draws)])
    up = (3 * sent.astype(float)) % 1
    variance = up * (1 - up) / 9
    assert (np.abs(arrived[:, :128].mean(axis=0) - sent) <= 4.5 * np.sqrt(variance / draws) + 1e-5).all()
    assert arrived[:, :128].var(axis=0).mean() == pytest.approx(variance.mean(), rel=0.02)


def test_top_k_sends_the_largest_of_each_chunk_and_their_signs():
    sent = np.array([0.1, -8.0, 3.0, 0.2, 5.0, -0.1, 0.3, -6.0], dtype=np.float32)
    made = packing("top_k", 8, chunk=4, keep=2, bits=8)
    arrived = made.unpack(made.pack(sent)[0])
    assert np.flatnonzero(arrived).tolist() == [1, 2, 4, 7]
    assert np.allclose(arrived[[1, 2, 4, 7]], sent[[1, 2, 4, 7]], rtol=0.02)


def test_covenant_s_message_has_the_published_size():
    # arXiv:2603.08163: 64 of 4,096 values at 2 bits, 72.7 billion parameters, 1.99 GB without the scales
    chunks = 72_700_000_000 / 4096
    without_scales = TopK(4096, 64, 2).size_bytes(72_700_000_000) - 4 * chunks
    assert without_scales == pytest.approx(1.99e9, rel=0.002)


@pytest.mark.parametrize("name", LOSSY)
def test_nothing_is_lost_for_good_with_feedback(name):
    sent = update(4096)
    total, left_out, made = np.zeros(4096), b"", packing(name, 4096, feedback=0.9999)
    for _ in range(400):
        content, left_out = made.pack(sent, left_out)
        total += made.unpack(content)
    assert np.linalg.norm(total / 400 - sent) < 0.1 * np.linalg.norm(sent)


def test_a_false_remainder_counts_for_so_many_updates_and_no_more():
    sent, made = update(4096), packing("top_k", 4096, feedback=0.95, keep=4096, bits=8)
    false = made.remainder.pack(np.full(4096, 1e6, dtype=np.float32))
    arrived = made.unpack(made.pack(sent, false)[0])
    assert np.linalg.norm(arrived) < 22 * np.linalg.norm(sent)


@pytest.mark.parametrize("name", COMPRESSIONS)
def test_numbers_that_are_none_become_zeros(name):
    made = packing(name, 3)
    arrived = made.unpack(made.pack(np.array([np.nan, np.inf, -np.inf], dtype=np.float32))[0])
    assert np.isfinite(arrived).all()


@pytest.mark.parametrize(
    ("name", "params"),
    [
        ("plain_top_k", {"share": 0}),
        ("plain_top_k", {"share": 10}),
        ("top_k", {"chunk": 0}),
        ("top_k", {"chunk": 8, "keep": 9}),
        ("top_k", {"bits": 9}),
        ("int8", {"chunk": 0}),
        ("stochastic", {"bits": 1}),
        ("stochastic", {"bits": 9}),
        ("stochastic", {"chunk": 0}),
    ],
)
def test_impossible_numbers_are_refused(name, params):
    with pytest.raises(UserError, match="compression"):
        packing(name, 10, **params)


def test_feedback_needs_a_compression():
    with pytest.raises(UserError, match="error_feedback"):
        packing("none", 10, feedback=0.9)


def test_a_compression_of_one_s_own():
    made = packing(TopK, 10, keep=2)
    assert isinstance(made, Packing)


def test_who_writes_to_an_array_later_changes_nothing_that_was_made_of_it():
    values = np.ones(4, dtype=np.float32)
    kept = bounded(values)
    values[0] = 2.0
    assert kept.tolist() == [1.0] * 4
    kept.flags.writeable = False
    assert bounded(kept) is kept


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("scale", [np.inf, 3e38])
def test_the_scales_of_a_liar_cause_no_warning(scale):
    values = Int8().unpack(np.float32(scale).tobytes() + bytes([0, 127]), 2)
    assert np.isfinite(bounded(values)).all()
