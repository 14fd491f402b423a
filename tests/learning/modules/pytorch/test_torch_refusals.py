"""What JAX would compute differently is refused in one sentence, with the user's line."""

import random
import re
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pytest
import torch
from torch import nn
from torch.nn.utils.rnn import pack_padded_sequence

from simdfl.errors import UserError
from simdfl.learning import torch_equivalents
from simdfl.learning.engine import kernels
from simdfl.learning.engine.local_steps import make_local_steps
from simdfl.learning.losses import make_loss
from simdfl.learning.models import make_model
from simdfl.learning.modules.aten.rules import RULES
from simdfl.learning.optimisation.optimisers import OPTIMISERS, find_optimiser, make_optimiser
from simdfl.plugins.registry import parameters_of
from simdfl.scenario.from_python import load_given

LINES = Path(__file__).read_text("utf-8").splitlines()


class Net(nn.Module):
    def __init__(self, after):
        super().__init__()
        self.layer, self.after, self.calls = nn.Linear(3, 2), after, 0
        self.register_buffer("seen", torch.zeros(()))

    def forward(self, x):
        return self.after(self, self.layer(x))


class Clipping(torch.autograd.Function):
    @staticmethod
    def forward(context, x):
        return x.clone()

    @staticmethod
    def backward(context, gradient):
        return gradient.clamp(-100, 100)


def counting(net, x):
    net.calls += 1
    return x


def remembering(net, x):
    net.seen += x.detach().mean()
    return x


def hooked(net, x):
    x.register_hook(lambda gradient: -gradient)
    return x


def refusal(module, shape=(3,)):
    with pytest.raises(UserError) as raised:
        make_model(module, {}, shape, 2, "learning.model")
    return str(raised.value)


@pytest.mark.parametrize(
    ("after", "line", "words"),
    [
        (lambda _, x: torch.lgamma(x), "self.after(", "operator lgamma"),
        (lambda _, x: x if x.sum() > 0 else -x, "x.sum() > 0", "takes a branch"),
        (lambda _, x: x / x.max().item(), "self.after(", "a Python number"),
        (lambda _, x: x + x[x > 0].sum(), "self.after(", "a shape"),
        (lambda _, x: Clipping.apply(x), "@staticmethod", "a backward of its own"),
        (lambda _, x: (x, x), "def forward", "returns a tuple"),
        (lambda _, x: x.detach(), "def forward", "without a gradient"),
        (lambda _, x: x * (random.random() < 2), "def forward", "from Python or NumPy"),
        (lambda _, x: x + np.random.rand(), "def forward", "from Python or NumPy"),  # noqa: NPY002
        (lambda _, x: pack_padded_sequence(x, [4, 4]).data, "pack_padded", "packs sequences"),
        (counting, "def forward", "changes calls in every pass"),
        (remembering, "self.after(", "changes seen"),
        (hooked, "register_hook", "hook on gradients"),
    ],
)
def test_a_forward_pass_is_refused_with_its_line(after, line, words, capfd):
    message = refusal(Net(after))
    found = re.fullmatch(r"learning\.model: \S*test_torch_refusals\.py:(\d+) [^\n]*", message)
    assert found, message
    assert line in LINES[int(found[1]) - 1]
    assert words in message
    assert capfd.readouterr() == ("", "")


def test_a_layer_without_a_line_is_named():
    module = nn.Sequential(nn.Conv2d(1, 2, 1), nn.Upsample(size=1, mode="area"), nn.FractionalMaxPool2d(1, 1))
    assert "layer 2 (FractionalMaxPool2d) uses torch's operator" in refusal(module, (4, 4, 1))


@pytest.mark.parametrize(
    ("change", "words"),
    [
        (lambda net: net.weight.register_hook(lambda gradient: 2 * gradient), "hook on gradients"),
        (lambda net: net.register_full_backward_hook(lambda *_: None), "hook on gradients"),
        (lambda net: net.double(), r"weight is torch.float64.*\.float\(\)"),
        (lambda net: net.requires_grad_(False), "no parameters to train"),
        (lambda net: net.add_module("later", nn.LazyLinear(2)), "later.weight has no shape yet"),
    ],
)
def test_a_module_is_refused_before_it_runs(change, words):
    module = nn.Linear(3, 2)
    change(module)
    assert re.search(words, refusal(module))


def test_weights_from_numpys_global_stream_are_refused():
    def construct():
        module = nn.Linear(3, 2)
        module.bias.data = torch.tensor(np.random.rand(2)).float()  # noqa: NPY002
        return module

    assert "draw them with torch.nn.init" in refusal(construct)


def test_a_module_for_other_samples_gets_torchs_reason_and_the_line():
    assert re.search(r"(?s)samples of shape \(4,\).*refusals.py:\d+.*4x4 and 3x2", refusal(Net(None), (4,)))


@pytest.mark.parametrize(
    ("wrong", "words"), [(lambda x: 1.1 * x, "another output"), (RULES["detach"], "another gradient of 0.weight")]
)
def test_the_comparison_with_torch_finds_a_wrong_rule_also_behind_a_layer_of_zeros(wrong, words, monkeypatch):
    tanh, module = RULES["tanh"], nn.Sequential(nn.Linear(3, 8), nn.Tanh(), nn.Linear(8, 2, bias=False))
    nn.init.zeros_(module[2].weight)
    monkeypatch.setitem(RULES, "tanh", lambda x: wrong(tanh(x)))
    assert words in refusal(module)


def test_the_comparison_allows_for_rounding_that_the_module_amplifies(monkeypatch):
    exp = RULES["exp"]
    monkeypatch.setitem(RULES, "exp", lambda x: exp(x) * (1 + 3e-7))
    assert make_model(Net(lambda _, x: (2e5 * x.exp()).sin()), {}, (3,), 2).n_parameters == 8


def test_a_module_for_tokens_gets_the_reason_why_it_fails_on_these():
    assert "shapes cannot be multiplied" in refusal(nn.Sequential(nn.Embedding(5, 4), nn.Linear(3, 2)))


def test_a_module_for_other_images_is_told_their_shape_in_its_own_order():
    assert re.search(r"shape \(3, 5, 6\).*params.channels", refusal(nn.Conv2d(1, 2, 1), (5, 6, 3)))


def test_a_batch_of_one_may_be_squeezed_and_another_failing_size_is_named():
    model = make_model(Net(lambda _, x: x.view(-1, 2 * min(len(x), 2)).view(-1, 2).squeeze()), {}, (3,), 2)
    params = np.ones(8, np.float32)
    assert kernels.predict(model, params, np.ones((1, 3), np.float32)).tolist() == [[4, 4]]
    with pytest.raises(UserError, match=r"model: .*refusals.py:\d+ fails on a batch of 3"):
        kernels.predict(model, params, np.ones((3, 3), np.float32))


@pytest.mark.parametrize(
    ("given", "words"),
    [
        (torch.optim.Adam, r"use adam \(.*eps"),
        ("torch.optim:RMSprop", "use optax:rmsprop"),
        (torch.optim.SGD([nn.Parameter(torch.ones(1))]), "use sgd"),
        (torch.optim.Muon, "use optax.contrib:muon"),
        (torch.optim.LBFGS, "use sgd, adam, adamw or one of optax"),
    ],
)
def test_an_optimiser_of_torch_names_its_equivalent(given, words):
    with pytest.raises(UserError, match=words):
        make_optimiser(given, {})


@pytest.mark.parametrize("name", torch_equivalents.OPTIMISERS)
def test_each_equivalent_exists(name):
    with pytest.raises(UserError) as raised:
        make_optimiser(getattr(torch.optim, name), {})
    equivalent = str(raised.value).partition("; use ")[2].split()[0]
    assert equivalent.rpartition(":")[2] == name.lower()
    assert "learning_rate" in parameters_of(find_optimiser("optimiser", equivalent, OPTIMISERS))


def test_so_does_a_local_optimiser():
    changes = {"learning.local_steps": {"count": 2, "optimiser": torch.optim.RAdam}}
    with pytest.raises(UserError, match=r"local_steps\.optimiser\.name: RAdam .* use optax:radam"):
        make_local_steps(load_given("quick", changes, None, ()).scenario.learning.local_steps)


@pytest.mark.parametrize(
    ("given", "words"),
    [
        (nn.CrossEntropyLoss(), "use cross_entropy"),
        (nn.functional.mse_loss, "use squared_error"),
        (nn.KLDivLoss, "with jax.numpy"),
        (nn.BCELoss(), "use multi_label"),
    ],
)
def test_a_loss_of_torch_names_its_equivalent(given, words):
    with pytest.raises(UserError, match=words):
        make_loss(SimpleNamespace(name=given, params={}))


def test_a_result_of_another_shape_than_torchs_is_refused_before_it_can_broadcast(monkeypatch):
    monkeypatch.setitem(RULES, "tanh", lambda x: x[:1])
    assert "operator tanh with unusual arguments" in refusal(Net(lambda _, x: x + x.tanh()))
