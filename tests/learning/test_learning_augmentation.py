"""Crop and flip against torchvision, and augmented gradients against plain ones on samples that NumPy changed."""

import hashlib
import random
import sys
from collections import Counter
from dataclasses import replace
from functools import partial
from importlib import import_module
from importlib.util import find_spec, module_from_spec

import jax
import jax.numpy as jnp
import numpy as np
import pytest
from scipy import stats

from simdfl.data.dataset import Dataset
from simdfl.errors import UserError
from simdfl.learning.augmentation import CropFlip, augmented, make_augmentation
from simdfl.learning.engine import kernels
from simdfl.learning.engine.gradients import GradientEngine
from simdfl.learning.engine.local_steps import make_local_steps
from simdfl.learning.models import make_model
from simdfl.learning.sampling import batch_seed
from simdfl.scenario.sections.learning import AugmentationConfig, LocalStepsConfig
from spec import augmentation as specified
from spec.encoding import words

IMAGE = np.arange(1, 41, dtype=np.float32).reshape(4, 5, 2)
DRAWS = 20_000
KEY = np.uint32([1, 2])
SEED = batch_seed(b"beacon", 0, 0)
TORCHVISION = {
    "constant": "e12e31e94b0bce36",
    "edge": "6c4861cf3ca1658e",
    "reflect": "c9de238a13345f58",
    "symmetric": "16c00a959b058967",
}
"""By padding mode, the digest of all that torchvision 0.28 makes of IMAGE with a padding of 2 and a fill of 7."""


def images(shape=(4, 5, 2), **more):
    rng = np.random.default_rng(0)
    x, y = rng.random((10, *shape), np.float32), np.arange(10, dtype=np.int32) % 3
    return Dataset("images", x, y, x, y, 3, **more)


def made(name, data=None, **params):
    return make_augmentation(AugmentationConfig(name=name, params=params), data or images())


def drawn(augmentation, x):
    return np.asarray(jax.jit(partial(augmented, augmentation))(KEY, x))


def outcomes(mode):
    fill = 7 if mode == "constant" else 0
    augmentation = made("crop_flip", padding=2, fill=fill, padding_mode=mode)
    return Counter(image.tobytes() for image in drawn(augmentation, np.tile(IMAGE, (DRAWS, 1, 1, 1))))


def digest_of(counts):
    return hashlib.sha256(b"".join(sorted(counts))).hexdigest()[:16]


@pytest.mark.parametrize("mode", TORCHVISION)
def test_crop_and_flip_give_the_images_that_torchvision_gives(mode):
    assert digest_of(outcomes(mode)) == TORCHVISION[mode]


def test_all_shifts_and_flips_are_equally_likely():
    counts = list(outcomes("constant").values())
    assert len(counts) == 5 * 5 * 2
    assert stats.chisquare(counts).pvalue > 0.01


@pytest.fixture
def transforms():
    """torchvision's transforms alone: the whole package registers operators that fit only one build of torch."""
    pytest.importorskip("torch")
    if (spec := find_spec("torchvision")) is None:
        pytest.skip("needs torchvision: make outside")
    sys.modules["torchvision"] = module_from_spec(spec)
    yield import_module("torchvision.transforms")
    for name in [name for name in sys.modules if name.partition(".")[0] == "torchvision"]:
        del sys.modules[name]


@pytest.mark.slow
@pytest.mark.parametrize("mode", TORCHVISION)
def test_torchvision_gives_the_recorded_images_and_as_often(mode, transforms):
    torch = pytest.importorskip("torch")
    torch.manual_seed(0)
    crop = transforms.RandomCrop((4, 5), padding=2, fill=7, padding_mode=mode)
    both = transforms.Compose([crop, transforms.RandomHorizontalFlip()])
    image = torch.tensor(IMAGE).permute(2, 0, 1)
    theirs = Counter(both(image).permute(1, 2, 0).numpy().tobytes() for _ in range(2000))
    assert digest_of(theirs) == TORCHVISION[mode]
    ours = outcomes(mode)
    assert stats.chi2_contingency([[ours[one], theirs[one]] for one in sorted(theirs)]).pvalue > 0.01


def test_a_flip_has_its_probability():
    flipped = drawn(made("flip", p=0.2), np.tile(IMAGE, (DRAWS, 1, 1, 1)))[:, 0, 0, 0] != 1
    assert flipped.mean() == pytest.approx(0.2, abs=0.01)


def test_the_specified_generator_gives_the_known_answer_of_threefrys_authors():
    assert specified.threefry((0x13198A2E, 0x03707344), (0x243F6A88, 0x85A308D3)) == (0xC4923A9C, 0x483DF7A0)


@pytest.mark.parametrize(
    ("name", "params"),
    [("crop", {"padding": 3, "fill": [-1, 2]}), ("flip", {"p": 1}), ("crop_flip", {"padding": 1, "p": 0.3})],
)
def test_the_draws_are_those_of_the_specification_wherever_the_channels_are(name, params):
    x = images().x_train
    wanted = specified.augment(x, 2 << 32 | 1, name, **params)
    assert np.array_equal(drawn(made(name, **params), x), wanted)
    first = made(name, images((2, 4, 5), channels_first=True), **params)
    assert np.array_equal(drawn(first, np.moveaxis(x, 3, 1)), np.moveaxis(wanted, 3, 1))


def test_an_image_needs_no_axis_of_channels():
    x = images((4, 5)).x_train
    wanted = specified.augment(x[..., None], 2 << 32 | 1, "crop_flip", padding=1)[..., 0]
    assert np.array_equal(drawn(made("crop_flip", images((4, 5)), padding=1), x), wanted)


def plain_gradient(weights, x, y):
    """Return the gradient of a linear classifier's cross-entropy."""
    rows = x.reshape(len(x), -1)
    logits = rows @ weights[:-3].reshape(-1, 3) + weights[-3:]
    slopes = np.exp(logits) / np.exp(logits).sum(axis=1, keepdims=True) - np.eye(3)[y]
    return np.append(rows.T @ slopes, slopes.sum(axis=0)) / len(x)


@pytest.mark.parametrize(
    ("rounds", "how", "sizes"),
    [
        (None, {}, [4]),
        (None, {"own_states": True}, [4]),
        ({"count": 3}, {}, [4, 4, 4]),
        ({"count": 3}, {"cohorts": True}, [4, 4, 4]),
        ({"epochs": 1}, {}, [4, 4, 2]),
    ],
)
def test_each_batch_of_a_round_is_augmented_with_draws_of_its_own(rounds, how, sizes):
    data = images()
    model = replace(make_model("logistic", {}, data.input_shape, 3), augmentation=made("crop_flip", padding=1))
    section = rounds and LocalStepsConfig(**rounds, optimiser={"name": "sgd", "learning_rate": 1.0})
    engine = GradientEngine(model, data, 4, local_steps=make_local_steps(section), **how)
    begun = np.random.default_rng(1).normal(0, 0.1, model.n_parameters).astype(np.float32)
    update = engine.request(engine.put(begun), SEED)
    weights = begun.astype(float)
    batches = np.split(update.samples(), np.cumsum(sizes)[:-1])
    for batch, key in zip(batches, words(len(sizes), "simdfl.dropout", SEED), strict=True):
        x = specified.augment(data.x_train[batch], key, "crop_flip", padding=1)
        weights -= plain_gradient(weights, x, data.y_train[batch])
    np.testing.assert_allclose(update.value(), begun - weights, atol=1e-4)


def test_evaluation_sees_the_samples_unchanged():
    data, plain = images(), make_model("logistic", {}, (4, 5, 2), 3)
    weights = np.random.default_rng(1).normal(size=plain.n_parameters).astype(np.float32)
    ours, theirs = (
        GradientEngine(model, data, 4) for model in (replace(plain, augmentation=made("flip", p=1)), plain)
    )
    assert ours.evaluate(weights) == theirs.evaluate(weights)
    assert ours.loss(weights, SEED) == theirs.loss(weights, SEED)


def test_a_model_without_dropout_gets_no_key_for_it(monkeypatch):
    model, keys = replace(make_model("logistic", {}, (4, 5, 2), 3), augmentation=made("flip")), []
    monkeypatch.setattr(type(model), "apply_training", lambda _, __, x, key: keys.append(key) or x[:, 0, :3, 0])
    kernels.training_loss(model, (), IMAGE[None], np.int32([0]), KEY)
    assert keys == [None]


def noisy(key, sample, deviation: float = 1.0):
    return sample + deviation * jax.random.normal(key, sample.shape)


def test_an_own_function_gets_its_parameters_and_a_key_for_each_sample():
    noise = drawn(made(f"{__name__}:noisy", images((3,)), deviation=2), np.zeros((1000, 3), np.float32))
    assert noise.std(axis=0) == pytest.approx(2, rel=0.1)


def test_an_own_function_draws_the_same_however_jax_is_configured():
    def gradient(is_partitionable):
        model = replace(make_model("logistic", {}, (4, 5, 2), 3), augmentation=made(f"{__name__}:noisy"))
        engine = GradientEngine(model, images(), 4)
        with jax.threefry_partitionable(is_partitionable):
            return engine.request(engine.put(np.zeros(model.n_parameters, np.float32)), SEED).value()

    assert np.array_equal(gradient(False), gradient(True))


def test_the_targets_of_a_text_are_its_unchanged_tokens(monkeypatch):
    model, seen = replace(make_model("logistic", {}, (3,), 3), augmentation=lambda key, x: 0 * x), []
    monkeypatch.setattr(type(model), "apply_training", lambda _, __, x, key: x)
    monkeypatch.setattr(type(model), "targets", lambda _, x, y: seen.append(x.tolist()) or y)
    kernels.training_loss(model, (), np.float32([[2, 1, 2]]), np.int32([0]), KEY)
    assert seen == [[[2, 1, 2]]]


def without_key(key, sample):
    return sample[::-1]


def by_numpy(key, sample):
    return noisy(key, sample) + np.random.rand()  # noqa: NPY002


def by_python(key, sample):
    return noisy(key, sample, random.random())


def with_if(key, sample):
    return sample[::-1] if jax.random.bernoulli(key) else sample


def smaller(key, sample):
    return noisy(key, sample)[1:]


def with_label(key, sample):
    return noisy(key, sample), jnp.zeros(())


Foreign = type("RandomCrop", (), {"__module__": "torchvision.transforms"})


@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("without_key", "does not use its key"),
        ("by_numpy", "draws from NumPy or Python"),
        ("by_python", "draws from NumPy or Python"),
        ("with_if", "jnp.where in place of if"),
        ("smaller", r"returned the shape \(3, 5, 2\)"),
        ("with_label", "returned a tuple"),
        ("Foreign", "draws of RandomCrop; use crop"),
    ],
)
def test_an_own_function_is_refused_if_nobody_could_repeat_it_or_it_returns_no_sample(name, words):
    with pytest.raises(UserError, match=f"^learning.augmentation: .*{words}"):
        made(f"{__name__}:{name}")


@pytest.mark.parametrize(
    ("name", "data", "params", "words"),
    [
        ("flip", images((20,)), {}, "needs images"),
        ("flip", images(target_shape=(4, 5)), {}, "away from its target"),
        ("flip", images((8, 3, 8)), {}, "axes seem mixed up"),
        ("crop", images(), {}, "padding: 4 pixels .* less than 4"),
        ("crop", images(), {"padding": 0}, "padding: must be at least 1"),
        ("crop", images(), {"padding": 1, "fill": [0, 0, 0]}, "fill: has 3 numbers"),
        ("crop", images(), {"padding": 1, "fill": 1, "padding_mode": "edge"}, "fill: has no effect"),
        ("crop_flip", images(), {"padding": 1, "p": 0}, "p: must be above 0"),
    ],
)
def test_settings_that_do_not_fit_the_data_are_refused(name, data, params, words):
    with pytest.raises(UserError, match=f"^learning.augmentation.*{words}"):
        made(name, data, **params)


def test_equal_settings_share_their_compiled_programs():
    assert {made("crop_flip", padding=1), CropFlip(padding=1, p=0.5)} == {made("crop_flip", padding=1)}
