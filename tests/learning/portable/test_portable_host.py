"""The host side of the portable arithmetic: float64 functions, random streams, data preparation, residuals."""

from __future__ import annotations

import io
import math
import pickle

import numpy as np
import pandas as pd
import pytest
from PIL import Image
from scipy import special

from simdfl.data.loaders.features import as_numbers
from simdfl.errors import UserError
from simdfl.learning.datasets import load_dataset
from simdfl.learning.optimisation.compression import Int8, length_of, make_packing
from simdfl.learning.partitioning.partitioners import make_partition
from simdfl.learning.portable import streams
from simdfl.learning.portable.streams import PortableRng
from simdfl.learning.pretrained.architectures import read_architecture
from simdfl.rng import Rng
from simdfl.scenario.sections import CompressionConfig
from simdfl.support import host_math

NUMBERS = np.random.default_rng(0)


def stream(name="test"):
    return PortableRng(1).stream(name)


def distance(samples, cdf):
    """Kolmogorov's statistic times the root of n: above 1.95 once in a thousand."""
    n = len(samples)
    return np.abs(cdf(np.sort(samples)) - (np.arange(n) + 0.5) / n).max() * math.sqrt(n)


def test_functions_are_within_their_bounds():
    x = np.concatenate([np.exp(NUMBERS.uniform(-740, 700, 3000)), 1 + NUMBERS.uniform(-0.3, 0.6, 3000) ** 3])
    np.testing.assert_allclose(host_math.log(x), np.log(x), rtol=1e-15, atol=0)
    x = NUMBERS.uniform(-700, 700, 5000)
    np.testing.assert_allclose(host_math.exp(x), np.exp(x), rtol=1e-15, atol=0)
    x = np.concatenate([x, NUMBERS.uniform(-1e6, 1e6, 3000), np.arange(-8, 9) * np.pi / 4])
    np.testing.assert_allclose(host_math.cos_and_sin(x), [np.cos(x), np.sin(x)], rtol=0, atol=1e-15)
    assert host_math.log(1.0) == 0
    assert host_math.exp(0.0) == 1
    assert host_math.exp(-np.inf) == host_math.exp(-700.0) > 0


def test_sums_go_from_left_to_right():
    terms, expected = NUMBERS.normal(size=5000), 0.0
    for term in terms.tolist():
        expected += term
    assert host_math.total(terms) == expected != terms.sum()


@pytest.mark.parametrize(
    "draw, cdf",
    [
        (lambda rng: rng.random(20_000), lambda x: x),
        (lambda rng: rng.random(20_000, np.float32), lambda x: x),
        (lambda rng: rng.uniform(-1, 3, 20_000), lambda x: (x + 1) / 4),
        (lambda rng: rng.integers(5, 10_005, 20_000), lambda x: (x - 5) / 10_000),
        (lambda rng: rng.standard_normal(70_000), special.ndtr),
        (lambda rng: rng.normal(2, 3, 20_000), lambda x: special.ndtr((x - 2) / 3)),
        (lambda rng: rng.dirichlet([0.1, 0.5, 2], 20_000)[:, 0], lambda x: special.betainc(0.1, 2.5, x)),
        (lambda rng: rng.dirichlet([1, 100], 20_000)[:, 0], lambda x: special.betainc(1, 100, x)),
    ],
)
def test_draws_have_their_distribution(draw, cdf):
    assert distance(draw(stream()), cdf) < 1.95


@pytest.mark.parametrize("alpha", [5e-324, 1e-9, 1e300])
def test_extreme_concentrations_give_shares(alpha):
    shares = stream().dirichlet(np.full(5, alpha))
    assert shares.sum() == pytest.approx(1)
    assert shares.max() == pytest.approx(1 if alpha < 1 else 0.2)


def test_permutations_and_choices_are_uniform():
    rng = stream()
    orders, counts = np.unique([rng.permutation(3) for _ in range(1200)], axis=0, return_counts=True)
    assert len(orders) == 6
    assert counts.min() > 160
    assert sorted(rng.choice([4, 5, 6], 3, replace=False)) == [4, 5, 6]
    assert np.bincount(rng.choice(3, 4000, p=[0.25, 0, 0.75])) / 4000 == pytest.approx([0.25, 0, 0.75], abs=0.03)
    rows = list("abcdefgh")
    rng.shuffle(rows)
    assert rows != sorted(rows) == list("abcdefgh")


@pytest.mark.parametrize("size", [None, 0, 3, (2, 3), np.int64(2), ()])
def test_shapes_are_those_of_numpy(size):
    ours, theirs = stream(), np.random.default_rng(0)
    for name, given in [("random", ()), ("standard_normal", ()), ("uniform", (0, 1)), ("integers", (0, 5))]:
        assert np.shape(getattr(ours, name)(*given, size)) == np.shape(getattr(theirs, name)(*given, size))
    assert ours.dirichlet([1, 2], size).shape == theirs.dirichlet([1, 2], size).shape
    assert ours.normal([0, 5, 9]).shape == (3,)


def test_a_draw_that_rejects_too_much_reads_on_and_moves_no_later_one(monkeypatch):
    usual, unlucky, polar = stream(), stream(), streams._polar
    expected = usual.standard_normal(100)
    monkeypatch.setattr(streams, "_polar", lambda words: polar(words)[: len(words) // 4])
    assert unlucky.standard_normal(100).tolist() == expected.tolist()
    assert unlucky.random() == usual.random() == pytest.approx(0.5, abs=0.5)


def test_other_methods_are_refused_by_name():
    with pytest.raises(UserError, match=r"rng\.lognormal"):
        stream().lognormal()
    with pytest.raises(UserError, match=r"rng\.integers"):
        stream().integers(2**40)
    assert not hasattr(stream(), "no_method_of_numpy")
    assert pickle.loads(pickle.dumps(stream())).random() == stream().random() != stream("other").random()


@pytest.mark.parametrize(
    "name, params",
    [("iid", {}), ("dirichlet", {"alpha": 1e-3, "min_samples": 0}), ("classes", {}), ("gamma_similarity", {})],
)
@pytest.mark.filterwarnings("ignore:learning.partition")
def test_every_drawn_partition_deals_out_all_samples(name, params):
    data = load_dataset("synthetic", {"n_train": 60, "n_test": 1}, stream())
    shards = make_partition(name, params, data, 6, stream())
    assert sorted(np.concatenate(shards)) == list(range(60))


def test_synthetic_data_need_no_linear_algebra_library(monkeypatch):
    monkeypatch.delattr(np.linalg, "norm")
    data = load_dataset("synthetic", {"separation": 100.0}, stream())
    assert host_math.norm(data.x_train).mean() == pytest.approx(100, abs=1)


def test_a_table_is_scaled_by_sums_in_the_order_of_its_rows():
    # So far from zero, the last bits of a float64 mean show in float32.
    frame = pd.DataFrame({"a": 1e12 + NUMBERS.normal(size=400), "label": np.arange(400) % 2})
    data = load_dataset(frame, {}, stream())
    known = frame.a.to_numpy()[data.trained_rows]
    mean, deviation = host_math.mean_and_deviation(known)
    assert mean != known.mean()
    assert deviation == pytest.approx(known.std(), rel=1e-3)
    assert data.x_train[:, 0].tolist() == ((known - mean) / deviation).astype(np.float32).tolist()


def test_texts_and_dates_are_rounded_correctly():
    numbers = NUMBERS.normal(size=300) * 1e-7
    texts = pd.Series([*map(repr, numbers.tolist()), "n/a"], dtype=object)
    np.testing.assert_array_equal(as_numbers(texts, str, is_portable=True), [*numbers, np.nan])
    dates = pd.Series(pd.to_datetime(["2020-01-01 00:00:00.000", None, "2021-01-01 00:00:00.300"]))
    np.testing.assert_array_equal(as_numbers(dates, str, is_portable=True), [0, np.nan, 31_622_400.3])


def test_data_that_depend_on_a_library_are_refused_by_name():
    def pictures(kind):
        Image.new("RGB", (8, 8)).save(file := io.BytesIO(), kind)
        return pd.DataFrame({"image": [{"bytes": file.getvalue(), "path": None}] * 8, "label": [0, 1] * 4})

    assert load_dataset(pictures("PNG"), {}, stream()).input_shape == (8, 8, 3)
    assert load_dataset(pictures("JPEG"), {}, Rng(1).stream("test")).input_shape == (8, 8, 3)
    with pytest.raises(UserError, match="JPEG"):
        load_dataset(pictures("JPEG"), {}, stream())
    with pytest.raises(UserError, match="python_reference"):
        load_dataset("python_reference", {}, stream())


class Coarse(Int8):
    pass


def test_a_compression_of_ones_own_is_refused_by_name():
    section = CompressionConfig(name=f"{__name__}:Coarse")
    assert not make_packing(section, 10).is_portable
    with pytest.raises(UserError, match="Coarse"):
        make_packing(section, 10, is_portable=True)


def test_the_norm_of_a_residual_does_not_depend_on_the_order_that_numpy_chooses():
    # The squares add up to that of a tie between two floats, and a rest that only a pairwise sum keeps.
    values = np.array([1, 2**-12, 2**-12, 2**-24, *[2**-28] * 4000], np.float32)
    assert length_of(values, is_portable=True) == 1 < length_of(values)
    packing = make_packing(CompressionConfig(name="int8", error_feedback=0.5), len(values), is_portable=True)
    long = Int8().pack(np.full(len(values), 3, np.float32))
    usual = make_packing(CompressionConfig(name="int8", error_feedback=0.5), len(values))
    assert packing.pack(values, long) != usual.pack(values, long)


@pytest.mark.parametrize("high", [4.0, 1.0])
def test_rotary_frequencies_are_the_usual_ones(high):
    scaling = {"rope_type": "llama3", "factor": 8, "low_freq_factor": 1, "high_freq_factor": high}
    sizes = {"vocab_size": 9, "hidden_size": 64, "intermediate_size": 8, "num_hidden_layers": 1}
    config = {"model_type": "llama", "num_attention_heads": 1, "max_position_embeddings": 99, **sizes}
    base = read_architecture(config | {"rope_scaling": scaling | {"original_max_position_embeddings": 512}})
    np.testing.assert_allclose(base.portable_frequencies, base.frequencies, rtol=1e-13)
