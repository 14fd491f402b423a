"""Every compiled program can be lowered for CUDA and TPU, with float32 products where float32 is asked for.

Programs are found by searching simdfl.learning, and get their arguments from the engine. None is compiled: each
answers with zeros.
"""

from __future__ import annotations

import inspect
import pkgutil
import re
from dataclasses import replace
from functools import cache, partial
from importlib import import_module

import jax
import numpy as np
import pytest

from simdfl import learning
from simdfl.data.dataset import Dataset
from simdfl.learning.augmentation import CropFlip
from simdfl.learning.engine import fingerprint, fused_rounds, kernels, local_epochs, native, wide_lanes
from simdfl.learning.engine.gradients import GradientEngine
from simdfl.learning.engine.lazy_steps import StepEngine
from simdfl.learning.engine.local_steps import NO_TERMS, LocalSteps
from simdfl.learning.leakage import inversion
from simdfl.learning.models import MODELS, make_model
from simdfl.learning.optimisation.local_optimisers import LOCAL_OPTIMISERS
from simdfl.learning.optimisation.optimisers import OPTIMISERS, Optimiser, make_optimiser
from simdfl.learning.sampling import batch_seed
from simdfl.rng import Rng

pytestmark = pytest.mark.extended
CASES = {
    "logistic": ({}, (8, 8, 1)),
    "mlp": ({}, (8, 8, 1)),
    "cnn": ({}, (8, 8, 1)),
    "lenet": ({}, (16, 16, 1)),
    "resnet18": ({"width": 8, "groups": 4}, (16, 16, 3)),
    "transformer": ({"depth": 1}, (8,)),
}
PRODUCT = re.compile(r"stablehlo\.(?:dot_general|convolution).*")
LOWERED_AS_PARTS = ("leakage", "modules", "portable", "pretrained", "privacy")
"""Packages whose programs are lowered inside others, or by tests of their own."""
STATIC = ("optimiser", "augmentation", "objective")


@cache
def compiled_programs():
    names = [
        module.name
        for module in pkgutil.walk_packages(learning.__path__, "simdfl.learning.")
        if module.name.split(".")[2] not in LOWERED_AS_PARTS
    ]
    return [
        (module, name, value)
        for module in map(import_module, names)
        for name, value in vars(module).items()
        if isinstance(value, jax.stages.Wrapped | kernels.AuditedKernel)
    ]


@pytest.fixture
def lowered(monkeypatch):
    """Replace all programs; return their texts by name as they are called."""
    texts = {}

    def lower(name, program, *arguments):
        is_static = next(iter(inspect.signature(program).parameters)) in STATIC
        fixed, (leaves, tree) = arguments[:is_static], jax.tree.flatten(arguments[is_static:])
        whole = jax.jit(lambda *leaves: program(*fixed, *tree.unflatten(leaves)))
        flat = jax.jit(lambda *leaves: jax.tree.leaves(whole(*leaves)))
        for platform in ("cuda", "tpu"):
            texts.setdefault(name, []).append(
                jax.export.export(flat, platforms=[platform])(*leaves).mlir_module()
            )
        return jax.tree.map(lambda shape: np.zeros(shape.shape, shape.dtype), jax.eval_shape(whole, *leaves))

    programs = compiled_programs()
    for module, name, program in programs:
        monkeypatch.setattr(module, name, partial(lower, name, program))
    yield texts
    for text in (text for both in texts.values() for text in both):
        assert "f64" not in text  # a TPU has none
        assert "select_and_scatter" not in text  # no deterministic form on a GPU


def model_and_data(name, precision="float32"):
    params, shape = CASES[name]
    x, y = np.ones((8, *shape), np.float32), np.zeros(8, np.int32)
    model = replace(make_model(name, params | {"lanes": 2}, shape, 4), precision=precision)
    return model, Dataset("ones", x, y, x, y, 4, len(shape) == 1)


def use_kernels(model, data):
    flat, x, y = np.zeros(model.n_parameters, np.float32), data.x_train, data.y_train
    rows = np.zeros((model.lanes, 2), np.int32)
    keys = np.zeros((model.lanes, 2), np.uint32) if model.takes_key else None
    kernels.shared_gradients(model, flat, x, rows, rows, keys)
    kernels.own_gradients(model, np.stack([flat] * model.lanes), x, rows, rows, keys)
    kernels.given_gradients(model, (flat,) * model.lanes, x[rows], rows, keys)
    kernels.score(model, flat, x, y)
    kernels.hits(model, flat, x, y)
    kernels.agreement(model, flat, x, y)
    kernels.predict(model, flat, x)
    kernels.calibrate(model, flat, x)


def products_in(texts):
    return [product for both in texts.values() for text in both for product in PRODUCT.findall(text)]


@pytest.mark.parametrize("precision", ["float32", "bfloat16"])
@pytest.mark.parametrize("name", CASES)
def test_every_model_is_lowered(lowered, name, precision):
    use_kernels(*model_and_data(name, precision))
    assert {"HIGHEST" in product for product in products_in(lowered)} == {precision == "float32"}


@pytest.mark.parametrize("family", ["gpt2", "llama"])
def test_pretrained_models_are_lowered(lowered, tmp_path, family):
    base = import_module("tests.support.tiny_bases").write_base(tmp_path, family)
    use_kernels(make_model("pretrained", {"base": base, "rank": 2}, (8,), 256), model_and_data("transformer")[1])
    assert {"HIGHEST" in product for product in products_in(lowered)} == {True}


@pytest.mark.parametrize("kind", ["Nnx", "Linen", "Equinox"])
def test_own_modules_are_lowered(lowered, kind):
    model = make_model(getattr(import_module("tests.support.own_modules"), kind), {"rate": 0.1}, (6,), 3)
    x, y = np.ones((8, 6), np.float32), np.zeros(8, np.int32)
    use_kernels(replace(model, lanes=2), Dataset("ones", x, y, x, y, 3))
    assert {"HIGHEST" in product for product in products_in(lowered)} == {True}


def test_no_model_is_left_out():
    assert set(MODELS) - {"pretrained"} == set(CASES)


def test_all_other_programs_are_lowered(lowered):
    model, data = model_and_data("logistic")
    flat, seed = np.zeros(model.n_parameters, np.float32), batch_seed(b"", 0, 0)
    use_kernels(model, data)
    for name, make in LOCAL_OPTIMISERS.items():
        engine = GradientEngine(
            model, data, 2, own_states=True, local_steps=LocalSteps(1, Optimiser(name, make(0.1)))
        )
        gradient = engine.request(engine.put(flat), seed)
        gradient.value()
    for name in OPTIMISERS:
        optimiser = make_optimiser(name, {})
        optimiser.update(flat, optimiser.init(flat), flat)
        StepEngine(optimiser, 2).request(gradient, optimiser.init(flat)).value()
    rows, plain = np.zeros((3, 2, 2), np.int32), Optimiser("sgd", LOCAL_OPTIMISERS["sgd"](0.1))
    fused_rounds.make_rounds(model, plain, flat, data.x_train, (rows, rows, None))
    wide, lanes = wide_lanes.WideLanes(), np.zeros((model.lanes, 2), np.int32)
    wide.gradients(model, jax.device_put(flat), data.x_train, (lanes, lanes, None), [0])
    state, batch = local_epochs.begin(plain, flat), (rows[:, 0], rows[:, 0], None, np.ones((3, 2), np.float32))
    local_epochs.advance(plain, flat, state, flat)
    local_epochs.piece_gradient(model, flat, data.x_train, jax.tree.map(lambda steps: steps[0], batch))
    local_epochs.loop_steps(model, plain, (flat, state, flat[0]), NO_TERMS, data.x_train, batch, 2)
    x, y, one = data.x_train, data.y_train, np.float32(1)
    inversion.flat_gradient(model, flat, x, y)
    inversion.improve(model, (flat, flat, y, one, one), x, inversion.ADAM.init(x), one)
    fingerprint._sample(np.ones((4, 4), np.float32))
    native._augmented(CropFlip(padding=1, p=0.5), np.zeros(2, np.uint32), x)
    native._slope(model.objective, np.zeros((len(y), data.n_classes), np.float32), y, None)
    assert set(lowered) == {name for _, name, _ in compiled_programs()}
    assert all("HIGHEST" in product for product in products_in(lowered))


def test_a_precision_that_the_user_has_chosen_is_kept(lowered):
    with jax.default_matmul_precision("default"):
        use_kernels(*model_and_data("logistic"))
    assert not any("HIGHEST" in product for product in products_in(lowered))


@pytest.mark.slow
@pytest.mark.parametrize(
    "name, params, shape",
    [("mlp", {"hidden": [512, 256]}, (28, 28, 1)), ("resnet18", *CASES["resnet18"]), ("transformer", {}, (64,))],
)
def test_the_stated_precision_changes_no_bit_on_a_cpu(name, params, shape):
    rng, model = Rng(1).stream("test"), make_model(name, params, shape, 10)
    x, y = 9 * rng.random((32, *shape), np.float32), rng.integers(10, size=32, dtype=np.int32)
    arguments = model, model.init(rng), x, np.tile(np.arange(32), (model.lanes, 1)), np.tile(y, (model.lanes, 1))
    with jax.default_matmul_precision("default"):
        before = np.asarray(kernels.shared_gradients(*arguments)[1])
    assert np.asarray(kernels.shared_gradients(*arguments)[1]).tobytes() == before.tobytes()
