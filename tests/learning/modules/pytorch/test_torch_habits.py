"""Habits of torch code that an export alone would get wrong: each is right, pointed out or refused."""

import copy
import random
import re
import threading
from pathlib import Path

import jax
import numpy as np
import pytest
import torch
from safetensors.torch import load_file, save_file
from torch import nn
from torch.nn import functional as F

from simdfl.data.dataset import Dataset
from simdfl.errors import UserError
from simdfl.learning.engine import kernels
from simdfl.learning.engine.evaluation import for_inference
from simdfl.learning.models import make_model
from simdfl.learning.modules.aten.rules import RULES
from simdfl.learning.modules.pytorch.building import INEXACT, OLDER, build
from simdfl.learning.portable.streams import PortableGenerator
from simdfl.notices import collecting
from simdfl.rng import Rng

LINES = Path(__file__).read_text("utf-8").splitlines()
X, Y = np.random.default_rng(0).random((4, 4), np.float32), np.int32([0, 1, 0, 1])
DATA = Dataset("", X, Y, X, Y, 2)
GENERATOR = np.random.default_rng(0)


class Net(nn.Module):
    def __init__(self, before=lambda _, x: x, **attributes):
        super().__init__()
        self.layer, self.before = nn.Linear(4, 2), before
        vars(self).update(attributes)

    def forward(self, x):
        return self.layer(self.before(self, x.flatten(1)))


def model_of(module):
    return make_model(module, {}, (4,), 2, "learning.model")


def first(model):
    return model.init(Rng(1).stream("init"))


def refusal(module, shape=(4,), n_classes=2):
    with pytest.raises(UserError) as raised:
        make_model(module, {}, shape, n_classes, "learning.model")
    return str(raised.value)


def line_in(message):
    return LINES[int(re.search(r"test_torch_habits\.py:(\d+)", message)[1]) - 1]


def notices_of(model):
    with collecting() as notices:
        model.check_data(DATA)
    return notices


def pretrained(kind=nn.Sequential, head=None):
    norm = nn.BatchNorm1d(4).requires_grad_(False).eval()
    norm.running_mean.fill_(2)
    return kind(norm, nn.Dropout().eval(), nn.BatchNorm1d(4), head or nn.Linear(4, 2))


class Overriding(nn.Sequential):
    def train(self, mode=True):
        super().train(mode)
        self[0].eval()
        return self


def calibrated(model):
    return for_inference(model, first(model), DATA).as_tree(first(model))


@pytest.mark.parametrize(
    "given", [pretrained(), lambda: pretrained(head=nn.LazyLinear(2))], ids=["object", "lazy"]
)
def test_a_layer_in_evaluation_mode_stays_so_while_the_others_train(given):
    model = model_of(given)
    module = calibrated(model)
    assert module[0].running_mean.tolist() == [2] * 4
    np.testing.assert_allclose(module[2].running_mean, X.mean(axis=0) - 2, atol=1e-4)
    assert not any(layer.training for layer in module.modules())
    module[2].train()
    ours = jax.jit(model.apply_training)(model.unflatten(first(model)), X, jax.random.key(0))
    np.testing.assert_allclose(ours, module(torch.tensor(X)).detach(), atol=1e-4)
    assert notices_of(model) == []


def without_scale():
    norm = nn.BatchNorm1d(4, affine=False)
    norm.running_mean.fill_(2)
    backbone = nn.Sequential(norm, nn.Linear(4, 4)).requires_grad_(False)
    return nn.Sequential(backbone, nn.Identity(), nn.BatchNorm1d(4, affine=False), nn.Linear(4, 2))


@pytest.mark.parametrize("make", [pretrained, lambda: pretrained(Overriding), without_scale])
def test_in_a_module_in_evaluation_mode_only_frozen_layers_keep_their_statistics(make):
    model = model_of(make().eval())
    frozen, trained = (one for one in calibrated(model).modules() if isinstance(one, nn.BatchNorm1d))
    assert frozen.running_mean.tolist() == [2] * 4
    assert trained.running_mean.all()
    assert notices_of(model) == []


@pytest.mark.parametrize(("is_trained", "codes"), [(True, ["trained_in_evaluation_mode"]), (False, [])])
def test_a_trained_backbone_that_was_left_in_evaluation_mode_gets_a_notice(is_trained, codes):
    backbone = nn.Sequential(nn.Linear(4, 4), nn.Dropout()).requires_grad_(is_trained).eval()
    assert [notice.code for notice in notices_of(model_of(nn.Sequential(backbone, nn.Linear(4, 2))))] == codes


def rarely(draw):
    return lambda net, x: x * (draw(net) > 1e-9)


@pytest.mark.parametrize(
    ("module", "words"),
    [
        (Net(rarely(lambda net: net.rng.random()), rng=np.random.default_rng(0)), "NumPy (rng)"),
        (Net(rarely(lambda net: net.rng.random()), rng=np.random.RandomState(0)), "NumPy (rng)"),
        (Net(rarely(lambda net: net.rng.random()), rng=random.Random(0)), "NumPy (rng)"),
        (Net(rarely(lambda _: GENERATOR.random())), "NumPy (GENERATOR)"),
        (Net(rarely(lambda _: np.random.default_rng().random())), "without a seed"),
        (Net(rarely(lambda _: random.Random().random())), "without a seed"),
        (Net(lambda net, x: x + net.all[0].random(), all=[random.Random(0)]), "another output in every pass"),
        (Net(lambda net, x: x if net.training else x + random.random()), "from Python or NumPy"),
    ],
)
def test_random_numbers_that_would_become_constants_are_refused(module, words):
    message = refusal(module)
    assert words in message
    assert "def forward" in line_in(message)


def test_a_generator_that_is_unused_or_gives_a_constant_is_accepted():
    module = Net(lambda _, x: x + np.random.default_rng(0).random(), rng=np.random.default_rng(0))
    assert model_of(module).n_parameters == 10


def test_a_random_operator_without_a_rule_is_still_named():
    assert "uses torch's operator" in refusal(Net(lambda _, x: x[:, torch.randperm(4)]))


def test_the_evaluation_graph_is_compared_with_torch(monkeypatch):
    monkeypatch.setitem(RULES, "tanh", lambda x: -x)
    assert "another output in JAX" in refusal(Net(lambda net, x: x if net.training else x.tanh()))


def test_a_function_that_returns_an_older_module_is_not_portable_and_leaves_it_unchanged():
    module = nn.Sequential(nn.BatchNorm1d(4), nn.Linear(4, 2))
    names = set(vars(module))
    portable = model_of(lambda: module).as_portable()
    with pytest.raises(UserError, match=r"made outside.*learning\.initial_weights"):
        portable.init(PortableGenerator(b""))
    assert set(vars(module)) == names


def test_an_older_lazy_module_stays_lazy():
    module = nn.Sequential(nn.LazyLinear(3), nn.LazyBatchNorm1d())
    assert build("model", lambda: module, 0, X)[0].weight.shape == (3, 4)
    assert module.training
    assert nn.parameter.is_lazy(module[0].weight)


def test_older_tensors_are_told_from_those_that_are_loaded_or_overwritten(tmp_path):
    older, frozen = nn.Linear(4, 2), nn.Linear(4, 4).requires_grad_(False)
    torch.save(older.state_dict(), tmp_path / "torch")
    save_file(older.state_dict(), tmp_path / "safe")

    def causes(change):
        def construct():
            module = copy.deepcopy(older)
            change(module)
            return module

        return INEXACT[build("model", construct, 0, X)]

    assert causes(lambda _: None) == (OLDER, None)
    assert causes(nn.Linear.reset_parameters) == (None, None)
    for load in (lambda: torch.load(tmp_path / "torch"), lambda: load_file(tmp_path / "safe")):
        assert causes(lambda module, load=load: module.load_state_dict(load())) == (None, None)
        assert causes(lambda module, load=load: module.load_state_dict(load(), assign=True)) == (None, None)
    assert INEXACT[build("model", lambda: nn.Sequential(frozen, nn.Linear(4, 2)), 0, X)] == (None, OLDER)


def test_a_hook_is_refused_although_the_export_is_kept():
    module = nn.Linear(4, 2)
    model_of(module)
    module.weight.register_hook(lambda gradient: 0 * gradient)
    assert re.match(r"learning\.model: \S+ is a hook on gradients", refusal(module))


class AlwaysRandom(nn.Linear):
    def forward(self, x):
        x = F.dropout(x, 0.5)
        x = F.dropout(x, 0.1, self.training)
        return super().forward(x + torch.randn_like(x))


def test_randomness_in_evaluation_gets_a_notice_with_its_line():
    dropout, noise = notices_of(model_of(AlwaysRandom(4, 2)))
    assert dropout.code == noise.code == "random_in_evaluation"
    assert "F.dropout(x, 0.5)" in line_in(dropout)
    assert "pass training=self.training" in dropout
    assert "randn_like" in line_in(noise)


class Keeping(nn.Linear):
    def forward(self, x):
        self.out = super().forward(x)
        self.all = {"out": [self.out]}
        return self.out


@pytest.mark.filterwarnings("ignore:.*weight_norm.*deprecated")
@pytest.mark.parametrize(
    "wrap", [lambda _: Keeping(4, 2), nn.utils.weight_norm, nn.utils.parametrizations.weight_norm]
)
def test_a_module_may_hold_results_of_an_earlier_pass(wrap):
    module = wrap(nn.Linear(4, 2))
    theirs = module(torch.tensor(X[:2])).detach()
    model = model_of(module)
    np.testing.assert_allclose(kernels.predict(model, first(model), X[:2]), theirs, atol=1e-5)
    trained = model.as_tree(first(model) + 1)(torch.tensor(X[:2])).detach()
    np.testing.assert_allclose(kernels.predict(model, first(model) + 1, X[:2]), trained, atol=1e-5)


def clamping(net, x):
    net.layer.weight.data.clamp_(-9, 9)
    return x


def renorming(net, x):
    net.layer.weight.data = torch.renorm(net.layer.weight.data, 2, 0, 9)
    return x


def zeroing(net, x):
    net.layer.weight.data[0] = 0
    return x


@pytest.mark.parametrize("before", [clamping, renorming, zeroing])
def test_a_write_to_data_is_refused_with_its_line(before):
    message = refusal(Net(before), (2, 2, 1))
    assert "writes to .data" in message
    assert "weight.data" in line_in(message)
    assert "axes" not in message


def test_reading_data_detaches():
    model = model_of(Net(lambda net, x: x * net.layer.bias.data[0]))
    gradient = jax.grad(lambda flat: model.apply(flat, X[:2]).sum())(first(model))
    assert gradient[-2:].tolist() == [2, 2]


def test_a_failure_outside_the_forward_pass_is_not_blamed_on_the_axes():
    assert re.fullmatch(r"[^(]*cannot be copied[^(]*lock.*", refusal(Net(lock=threading.Lock()), (2, 2, 1)))


@pytest.mark.parametrize(
    ("given", "n_classes", "cure"),
    [
        (nn.Linear(4, 1), 2, "; give it two outputs"),
        (nn.Linear(4, 10), 3, "; give it a last layer of width 3"),
        (lambda **options: nn.Linear(4, options.get("num_classes", 10)), 3, "; set params: {num_classes: 3}"),
    ],
)
def test_the_cure_for_a_wrong_width_depends_on_it(given, n_classes, cure):
    assert cure in refusal(given, n_classes=n_classes)


class Misshaping(nn.Linear):
    def forward(self, x):
        x = x.view(-1, self.in_features)
        return super().forward(x)


@pytest.mark.parametrize("width", [2, 16])
def test_a_view_that_loses_the_batch_is_named(width):
    message = refusal(Misshaping(width, 2))
    assert "x.view(-1" in line_in(message)
    assert "x.flatten(1)" in message


def test_a_class_is_built_in_float32_whatever_the_default():
    expected = first(model_of(Net))
    torch.set_default_dtype(torch.float64)
    try:
        assert np.array_equal(first(model_of(Net)), expected)
        assert torch.get_default_dtype() == torch.float64
    finally:
        torch.set_default_dtype(torch.float32)
