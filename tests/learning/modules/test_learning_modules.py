"""Flax and Equinox modules: dropout that anybody can repeat, and BatchNorm that is exported as tested."""

from __future__ import annotations

import pickle
from dataclasses import replace
from functools import cache

import equinox as eqx
import jax
import numpy as np
import pytest
from flax import linen, nnx

from simdfl.data.dataset import Dataset, make_synthetic
from simdfl.errors import UserError
from simdfl.learning.engine.evaluation import for_inference
from simdfl.learning.engine.gradients import GradientEngine
from simdfl.learning.engine.local_steps import LocalSteps
from simdfl.learning.models import make_model
from simdfl.learning.optimisation.local_optimisers import sgd
from simdfl.learning.optimisation.optimisers import Optimiser
from simdfl.learning.sampling import dropout_keys
from simdfl.plugins.references import Reference
from simdfl.rng import Rng
from tests.support.own_modules import Equinox, Linen, Nnx, infer

KINDS = pytest.mark.parametrize("kind", [Nnx, Linen, Equinox])
PLAIN = make_synthetic(Rng(1).stream("data"), n_train=200, n_test=60, dim=6, n_classes=3)
DATA = replace(PLAIN, x_train=5 * PLAIN.x_train + 20, x_test=5 * PLAIN.x_test + 20)
"""Far from the statistics with which BatchNorm begins."""
ONE = Dataset("one", PLAIN.x_train[:1], PLAIN.y_train[:1], PLAIN.x_test, PLAIN.y_test, 3)
"""Every seed draws the same batch."""


@cache
def model_of(kind, rate=0.3):
    return make_model(kind, {"rate": rate}, (6,), 3)


def first(model, seed=1):
    return model.init(Rng(seed).stream("init"))


def gradient(model, data, seed, params, **options):
    engine = GradientEngine(model, data, 8, **options)
    return engine.request(engine.put(params), seed).value()


def positive(model):
    return np.linspace(0.1, 1, model.n_parameters, dtype=np.float32)


@KINDS
def test_dropout_follows_from_the_batch_seed_alone(kind):
    model = model_of(kind)
    one, again, other = (gradient(model, ONE, seed, positive(model)) for seed in (b"a", b"a", b"b"))
    assert one.tobytes() == again.tobytes()
    assert not np.allclose(one, other)


def test_a_users_choice_of_generator_changes_no_gradient():
    model = model_of(Nnx)
    usual = gradient(model, DATA, b"a", first(model))
    params = first(model)
    with jax.threefry_partitionable(False):
        assert gradient(model, DATA, b"a", params).tobytes() == usual.tobytes()


def test_each_local_step_has_its_own_key_and_a_planted_error_keeps_it():
    keys = dropout_keys(b"a" * 32, 3)
    assert len({tuple(key) for key in keys}) == 3
    assert np.array_equal(dropout_keys(b"a" * 64, 3), keys)
    model = model_of(Nnx)
    steps = LocalSteps(2, Optimiser("sgd", sgd(1e-3)))
    two = gradient(model, ONE, b"a", positive(model), local_steps=steps) / 2e-3
    assert not np.allclose(two, gradient(model, ONE, b"a", positive(model)), rtol=0.05, atol=0.02)


@KINDS
def test_the_reported_accuracy_is_that_of_the_modules_own_inference(kind):
    model = model_of(kind)
    engine, params = GradientEngine(model, DATA, 8), first(model)
    for step in range(40):
        params = params - 0.3 * engine.request(engine.put(params), bytes([step])).value()
    reported = engine.evaluate(params)
    logits = np.asarray(infer(kind, for_inference(model, params, DATA).as_tree(params), DATA.x_test))
    assert reported.accuracy == pytest.approx(np.mean(logits.argmax(axis=1) == DATA.y_test))
    assert reported.accuracy > 0.8
    assert engine.success(params, (DATA.x_test, DATA.y_test)) == pytest.approx(reported.accuracy)
    right = jax.nn.log_softmax(logits)[np.arange(60), DATA.y_test]
    assert reported.loss == pytest.approx(-float(right.mean()), rel=1e-4)


@pytest.mark.parametrize(
    ("kind", "kernel", "mean"),
    [(Nnx, "first.kernel", "norm.mean"), (Linen, "params.Dense_0.kernel", "batch_stats.BatchNorm_0.mean")],
)
def test_running_statistics_are_those_of_the_training_samples(kind, kernel, mean):
    model = model_of(kind)
    params = first(model)
    tensors = for_inference(model, params, DATA).tensors(params)
    np.testing.assert_allclose(tensors[mean], (DATA.x_train @ tensors[kernel]).mean(axis=0), rtol=1e-4)


@KINDS
def test_a_class_is_initialised_from_the_seed_and_counts_its_operations(kind):
    model = model_of(kind)
    assert np.array_equal(first(model), first(model))
    assert not np.array_equal(first(model), first(model, seed=2))
    assert model.n_parameters == 6 * 8 + 8 + 2 * 8 + 8 * 3 + 3
    assert model.forward_flops == 2 * (6 * 8 + 8 * 3)


def test_an_object_keeps_its_weights_and_is_not_changed():
    module = Nnx(3, nnx.Rngs(7))
    model = make_model(module, {}, (6,), 3)
    params = first(model)
    assert np.array_equal(model.tensors(params)["last.kernel"], module.last.kernel[...])
    for_inference(model, params, DATA).as_tree(params)
    assert not module.norm.mean[...].any()
    assert not module.dropout.deterministic
    with pytest.raises(UserError, match="built already"):
        make_model(module, {"rate": 0.1}, (6,), 3)


@pytest.mark.parametrize(
    "make",
    [
        lambda: Nnx,
        lambda: Linen,
        lambda: Equinox,
        lambda: Nnx(3, nnx.Rngs(0)),
        lambda: Linen(3),
        lambda: Equinox((6,), 3, jax.random.key(0)),
        lambda: eqx.nn.MLP(6, 3, 4, 1, key=jax.random.key(0)),
        lambda: lambda rngs: nnx.Linear(6, 3, rngs=rngs),
        lambda: lambda input_shape, n_classes: linen.Dense(n_classes),
    ],
)
def test_modules_reach_a_worker_as_classes_objects_and_functions(make):
    model = make_model(pickle.loads(pickle.dumps(Reference(make()))), {}, (6,), 3)
    assert jax.eval_shape(model.apply, positive(model), DATA.x_test).shape == (60, 3)


def test_a_convolution_and_a_language_model_are_understood():
    convolution = linen.Sequential([linen.Conv(4, (3, 3)), lambda x: x.reshape(len(x), -1), linen.Dense(2)])
    assert make_model(convolution, {}, (5, 5, 2), 2).forward_flops == 2 * (25 * 4 * 18 + 100 * 2)
    model = make_model(linen.Embed(7, 7), {}, (4,), 7, is_text=True)
    x = np.arange(8, dtype=np.float32).reshape(2, 4) % 7
    text = Dataset("text", x, np.array([4, 1], np.int32), x, np.array([4, 1], np.int32), 7, is_text=True)
    following = 9 * np.roll(np.eye(7, dtype=np.float32), 1, axis=1).ravel()
    assert GradientEngine(model, text, 2).evaluate(following).accuracy == 1.0


@pytest.mark.parametrize(
    ("module", "named"),
    [
        (lambda: linen.Dense(5), r"\(2, 5\).*\(2, 3\)"),
        (lambda: nnx.Linear(4, 3, rngs=nnx.Rngs(0)), r"shape \(6,\)"),
        (lambda: linen.Sequential([lambda x: x[:, :3]]), "no parameters"),
        (lambda: lambda rngs: 3, "int"),
    ],
)
def test_a_module_that_does_not_fit_is_refused_in_the_users_terms(module, named):
    with pytest.raises(UserError, match=named):
        make_model(module(), {}, (6,), 3)


def test_half_precision_is_refused():
    with pytest.raises(UserError, match="bfloat16"):
        replace(model_of(Nnx), precision="bfloat16")


def normalised(key, mode):
    return eqx.nn.Sequential([eqx.nn.Linear(6, 3, key=key), eqx.nn.BatchNorm(3, "batch", mode=mode)])


def variance_in_inference(model):
    params = first(model)
    return np.var(for_inference(model, params, DATA).apply(params, DATA.x_train), axis=0)


@pytest.mark.parametrize("mode", ["ema", "batch"])
def test_both_modes_of_equinox_normalise_the_calibration_samples(mode):
    model = make_model(normalised, {"mode": mode}, (6,), 3)
    np.testing.assert_allclose(variance_in_inference(model), 1, rtol=1e-3)


class LinenField(linen.Module):
    train: bool | None

    @linen.compact
    def __call__(self, x):
        return linen.Dense(3)(linen.Dropout(0.5, deterministic=not self.train)(x))


class LinenMerged(linen.Module):
    train: bool | None = None

    @linen.compact
    def __call__(self, x, train=None):
        return LinenField(linen.merge_param("train", self.train, train))(x)


class NnxField(nnx.Module):
    def __init__(self, rngs):
        self.dense, self.dropout, self.train = nnx.Linear(6, 3, rngs=rngs), nnx.Dropout(0.5, rngs=rngs), False

    def __call__(self, x):
        return self.dense(self.dropout(x, deterministic=not self.train))


class EquinoxField(eqx.Module):
    dense: eqx.nn.Linear
    training: bool = eqx.field(static=True, default=False)

    def __call__(self, x, key):
        return self.dense(eqx.nn.Dropout(0.5)(x, key=key, inference=not self.training))


def drops_out(model):
    pieces = model.unflatten(positive(model))
    one, other = (model.apply_training(pieces, ONE.x_test, jax.random.key(seed)) for seed in (1, 2))
    return not np.allclose(one, other)


WITH_FIELDS = {
    "false": LinenField(False),
    "true": LinenField(True),
    "none": LinenField(None),
    "class": LinenField,
    "and argument": LinenMerged(False),
    "nested": linen.Sequential([LinenField(False)]),
    "nnx": NnxField,
    "equinox": lambda key: eqx.nn.Sequential([EquinoxField(eqx.nn.Linear(6, 3, key=key))]),
}


@pytest.mark.parametrize("case", WITH_FIELDS)
def test_a_field_is_set_by_the_mode(case):
    model = make_model(WITH_FIELDS[case], {}, (6,), 3)
    assert drops_out(model)
    params = np.ones(model.n_parameters, np.float32)
    np.testing.assert_allclose(model.apply(params, ONE.x_test)[:, 0], ONE.x_test.sum(axis=1) + 1, atol=1e-5)


def test_a_submodule_with_a_mode_field_still_shares_its_weights():
    shared = LinenField(False)
    assert make_model(linen.Sequential([shared, shared]), {}, (3,), 3).n_parameters == 3 * 3 + 3


class LastTokens(nnx.Module):
    def __init__(self, n_classes, rngs):
        self.table, self.head = nnx.Embed(7, 4, rngs=rngs), nnx.Linear(8, n_classes, rngs=rngs)

    def __call__(self, x):
        return self.head(self.table(x[:, -2:]).reshape(len(x), -1))


@pytest.mark.parametrize(("is_text", "n_classes"), [(True, 7), (False, 3)])
def test_a_sequence_model_may_give_one_row_for_each_sample(is_text, n_classes):
    x = np.random.default_rng(0).integers(7, size=(200, 5)).astype(np.float32)
    y = x[:, -2].astype(np.int32) % n_classes
    model = make_model(LastTokens, {}, (5,), n_classes, is_text=is_text)
    engine, params = GradientEngine(model, Dataset("tokens", x, y, x, y, n_classes, is_text), 32), first(model)
    for step in range(60):
        params = params - engine.request(engine.put(params), bytes([step])).value()
    assert engine.evaluate(params).accuracy == 1
    assert engine.success(params, (x, y)) == 1
    assert np.array_equal(model.logits_at(params, x, 2).argmax(axis=1), x[:, 1] % n_classes)


def test_a_function_that_returns_a_module_need_not_take_the_sizes():
    assert make_model(lambda: Nnx(3, nnx.Rngs(0)), {}, (6,), 3).shapes == model_of(Nnx).shapes


class Switched(nnx.Module):
    def __init__(self, rngs):
        self.dropout, self.dense = nnx.Dropout(0.5, rngs=rngs), nnx.Linear(6, 3, rngs=rngs)

    def __call__(self, x, is_train=True):
        return self.dense(self.dropout(x, deterministic=not is_train))


class Noisy(Switched):
    def __call__(self, x, noisy=True):
        return super().__call__(x, noisy)


@pytest.mark.parametrize(("kind", "codes"), [(Switched, []), (Noisy, ["random_in_evaluation"])])
def test_dropout_is_off_in_evaluation_or_named(kind, codes):
    model = make_model(kind, {}, (6,), 3)
    params, x = first(model), DATA.x_test
    assert np.allclose(model.apply(params, x), model.as_tree(params).dense(x), atol=1e-4) == (not codes)
    assert [notice.code for notice in model.adapter.notices] == codes
