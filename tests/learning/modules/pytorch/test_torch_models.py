"""A torch module as a model: how it is given, built from a seed, and handed back."""

import pickle
from functools import cache

import jax
import numpy as np
import pytest
import torch
from scipy import stats
from torch import nn

from simdfl.data.dataset import Dataset
from simdfl.errors import UserError
from simdfl.learning.engine import kernels
from simdfl.learning.engine.evaluation import for_inference
from simdfl.learning.models import make_model
from simdfl.learning.modules.pytorch import adapter
from simdfl.learning.modules.pytorch.building import INEXACT, build
from simdfl.learning.portable.streams import PortableGenerator
from simdfl.plugins.references import Reference
from simdfl.rng import Rng
from spec import operations as twin
from tests.learning.modules.pytorch import nets

DIGITS = (8, 8, 1)
X = np.random.default_rng(0).random((6, *DIGITS), np.float32)


@cache
def cnn():
    return make_model(nets.Cnn, {}, DIGITS, 10)


def first(model, seed=1):
    return model.init(Rng(seed).stream("init"))


def built(construct, seed=0):
    return build("model", construct, seed, X)


def test_a_class_is_built_from_the_seed_and_leaves_the_users_stream_alone():
    before = torch.get_rng_state()
    model = make_model(nets.Cnn, {}, DIGITS, 10)
    assert np.array_equal(first(model), first(model))
    assert np.mean(first(model) != first(model, seed=2)) > 0.99
    assert torch.equal(torch.get_rng_state(), before)


def test_the_flat_vector_has_the_trained_parameters_once_and_in_torchs_order():
    trained = {name: one.shape for name, one in nets.Cnn(10).named_parameters() if one.requires_grad}
    assert cnn().shapes == tuple(trained.values())
    assert cnn().piece_names == tuple(trained)
    assert cnn().forward_flops == 2 * (64 * 4 * 9 + 2 * 64 * 64 + 64 * 10)


def test_dropout_follows_its_key_and_is_off_in_inference():
    pieces = cnn().unflatten(first(cnn()))
    apply = jax.jit(lambda seed: cnn().apply_training(pieces, X[:4], jax.random.key(seed)))
    assert np.array_equal(apply(1), apply(1))
    assert not np.allclose(apply(1), apply(2))
    theirs = cnn().as_tree(first(cnn()))(torch.tensor(X[:2]).view(2, 1, 8, 8))
    np.testing.assert_allclose(kernels.predict(cnn(), first(cnn()), X[:2]), theirs.detach(), atol=1e-5)


def test_running_statistics_are_those_that_torch_takes_from_the_samples():
    params, y = first(cnn()), np.zeros(4, np.int32)
    ours = for_inference(cnn(), params, Dataset("", X[:4], y, X[:4], y, 10)).as_tree(params).features[1]
    theirs = cnn().as_tree(params).train()
    theirs.features[1].momentum = None
    theirs(torch.tensor(X[:4]).view(4, 1, 8, 8))
    torch.testing.assert_close(ours.state_dict(), theirs.features[1].state_dict())
    assert ours.momentum == 0.1


def test_an_object_keeps_its_weights_is_not_changed_and_gets_its_channels_first():
    module = nn.Sequential(nn.Flatten(), nn.Linear(24, 3))
    weight, x = module[1].weight.detach().clone(), np.arange(48, dtype=np.float32).reshape(2, 4, 2, 3)
    model = make_model(module, {}, (4, 2, 3), 3)
    theirs = module(torch.tensor(x).permute(0, 3, 1, 2)).detach()
    np.testing.assert_allclose(kernels.predict(model, first(model), x), theirs, atol=1e-4)
    assert not model.as_tree(0 * first(model))[1].weight.any()
    assert module.training
    assert torch.equal(module[1].weight, weight)
    with pytest.raises(UserError, match=r"Sequential was built.*give its class"):
        model.as_portable().init(PortableGenerator(b""))


def test_equal_modules_have_one_digest_and_one_export_and_changed_ones_have_not():
    module = nn.Linear(3, 2)
    sent = pickle.loads(pickle.dumps(Reference(module))).target
    again = pickle.loads(pickle.dumps(Reference(module))).target
    assert Reference(sent).digest == Reference(again).digest
    assert make_model(sent, {}, (3,), 2) == make_model(again, {}, (3,), 2)
    again.bias.data += 1
    assert first(make_model(again, {}, (3,), 2))[-1] == pytest.approx(module.bias[-1].item() + 1)


def by_sizes(input_shape, n_classes):
    assert (input_shape, n_classes) == (DIGITS, 10)
    return nets.perceptron()


def by_keywords(**options):
    return nets.perceptron(**options)


@pytest.mark.parametrize(
    ("factory", "params"),
    [
        (f"{nets.__name__}:perceptron", {}),
        (by_sizes, {}),
        (by_keywords, {"hidden": 16}),
        (lambda: nets.perceptron(), {}),
    ],
)
def test_a_function_of_any_signature_is_called_from_each_seed(factory, params):
    model = make_model(factory, params, DIGITS, 10)
    assert np.array_equal(first(model), first(make_model(nets.perceptron, {}, DIGITS, 10)))
    assert not np.array_equal(first(model), first(model, seed=2))


def test_a_functions_mistaken_parameters_are_named():
    with pytest.raises(UserError, match="did you mean 'hidden'"):
        make_model(nets.perceptron, {"hiden": 3}, DIGITS, 10)
    with pytest.raises(UserError, match="give width in params"):
        make_model(lambda width: nets.perceptron(width), {}, DIGITS, 10)
    with pytest.raises(UserError, match="hiden"):
        make_model(by_keywords, {"hiden": 3}, DIGITS, 10)
    with pytest.raises(UserError, match="missing 2 required"):
        make_model(lambda: nn.Linear(), {}, DIGITS, 10)


@pytest.mark.parametrize(
    "initialise",
    [
        nn.init.xavier_uniform_,
        lambda x: nn.init.uniform_(x, 1, 3),
        lambda x: nn.init.normal_(x, 2, 0.5),
        lambda x: nn.init.trunc_normal_(x, 1, 2, -1, 2),
        lambda x: x.copy_(torch.rand(100, 100) + torch.randn_like(x)),
        lambda x: x.copy_(torch.normal(3.0, 2.0, (100, 100)) + torch.normal(x.zero_() + 1, 0.5)),
    ],
)
def test_initialisers_keep_their_distributions(initialise):
    def construct():
        module = nn.Linear(100, 100)
        initialise(module.weight.data)
        return module

    torch.manual_seed(0)
    ours, theirs = built(construct), construct()
    assert INEXACT[ours] == (None, None)
    assert stats.ks_2samp(ours.weight.detach().ravel(), theirs.weight.detach().ravel()).pvalue > 1e-3
    torch.manual_seed(0)
    assert not torch.equal(ours.weight, construct().weight)


def test_a_constructors_own_seed_and_lazy_layers_work():
    def seeded():
        torch.manual_seed(5)
        return nn.Sequential(nn.LazyConv2d(2, 3), nn.Flatten(), nn.LazyLinear(3))

    one, other = built(seeded, 1), built(seeded, 2)
    assert one[2].weight.shape == (3, 72)
    assert torch.equal(one[2].weight, other[2].weight)
    assert INEXACT[one] == (None, None)


def test_a_constructors_elementary_functions_are_the_portable_ones():
    grid = torch.arange(300) / 64
    module = built(lambda: nn.ParameterList([grid.exp(), grid.clone().tanh_()]))
    assert module[0].tolist() == twin.exp(grid.numpy()).tolist()
    assert module[1].tolist() == twin.tanh(grid.numpy()).tolist()


@pytest.mark.parametrize("is_frozen", [False, True])
def test_an_initialiser_that_is_not_portable_is_named_in_portable_arithmetic_alone(is_frozen):
    def orthogonal():
        module = nn.Linear(3, 2)
        nn.init.orthogonal_(module.weight).requires_grad_(not is_frozen)
        return module

    model = make_model(orthogonal, {}, (3,), 2)
    weight = model.tensors(first(model))["weight"]
    np.testing.assert_allclose(weight @ weight.T, np.eye(2), atol=1e-6)
    cure = "fixed tensors from a file" if is_frozen else "learning.initial_weights"
    with pytest.raises(UserError, match=rf"linalg_qr \(.*test_torch_models.py:\d+\).*{cure}"):
        model.as_portable().init(PortableGenerator(b""))


def test_a_classifier_of_sequences_gets_integers_and_refuses_what_torch_would():
    model, tokens = make_model(nets.Tagger, {}, (3,), 2), np.float32([[0, 5, 19], [7, 1, 2]])
    theirs = model.as_tree(first(model))(torch.tensor(tokens).long())
    np.testing.assert_allclose(kernels.predict(model, first(model), tokens), theirs.detach(), atol=1e-5)
    y = np.int32([0, 1])
    model.check_data(Dataset("", tokens, y, tokens, y, 2))
    with pytest.raises(UserError, match=r"nets.py:\d+ cannot look up .* from 1 to 20"):
        model.check_data(Dataset("", tokens, y, tokens + 1, y, 2))
    with pytest.raises(UserError, match="takes only integers"):
        model.check_data(Dataset("", tokens / 19, y, tokens, y, 2))


def test_images_that_were_read_for_a_jax_model_are_refused():
    y = np.zeros(6, np.int32)
    with pytest.raises(UserError, match="taken for a JAX model"):
        cnn().check_data(Dataset("", X, y, X, y, 10, channels_first=True))


def test_a_process_keeps_the_exports_of_a_few_modules_only(monkeypatch):
    monkeypatch.setattr(
        adapter, "_adapters", type(adapter._adapters)(dict.fromkeys(range(adapter.KEPT_ADAPTERS)))
    )
    make_model(nn.Linear(3, 2), {}, (3,), 2)
    assert len(adapter._adapters) == adapter.KEPT_ADAPTERS
    assert 0 not in adapter._adapters


def test_a_module_whose_frozen_values_change_is_not_taken_from_the_cache():
    module = nn.Linear(3, 2)
    module.bias.requires_grad_(False)
    for value in (1, 2):
        module.bias.fill_(value)
        model = make_model(module, {}, (3,), 2)
        assert model.tensors(first(model))["bias"].tolist() == [value] * 2


def test_tokens_that_an_attack_has_moved_beyond_the_table_take_its_nearest_row():
    model = make_model(nets.Tagger, {}, (3,), 2)
    moved, nearest = np.float32([[0, 0, -2.2], [0, 0, 31]]), np.float32([[0, 0, 0], [0, 0, 19]])
    assert np.array_equal(*(kernels.predict(model, first(model), x) for x in (moved, nearest)))


@pytest.mark.parametrize(("context", "width"), [(torch.no_grad, 7), (torch.inference_mode, 9)])
def test_the_caller_may_have_switched_gradients_off(context, width):
    with context():
        model = make_model(lambda: nn.Linear(width, 2), {}, (width,), 2)
    assert model.n_parameters == 2 * width + 2
