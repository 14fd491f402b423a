"""A module's outputs, labels and statistics mean what they do in torch, however the module is wrapped."""

from types import SimpleNamespace

import numpy as np
import pytest
import torch
from torch import nn
from torch.nn import functional as F

import simdfl
from simdfl.errors import UserError
from simdfl.learning.engine import kernels, native
from simdfl.learning.engine.calibration import for_inference
from simdfl.learning.engine.evaluation import accuracy_and_loss, in_pieces
from simdfl.learning.engine.gradients import GradientEngine
from simdfl.learning.models import make_model
from simdfl.learning.task import load_task
from simdfl.notices import collecting
from simdfl.protocols.node import Node
from simdfl.rng import Rng
from simdfl.scenario.from_python import load_given

RNG = np.random.default_rng(0)
X, Y = RNG.random((40, 4), np.float32), np.arange(40) % 2


def scenario_of(model, dataset, **learning):
    learning |= {"model": model, "dataset": dataset}
    given = {"protocol.name": "parameter_server", "peers.count": 2, "learning": learning}
    return load_given(given, {}, None, ()).scenario


def task(model, dataset, make=make_model, **learning):
    with collecting():
        data, _, made = load_task(scenario_of(model, dataset, **learning).learning, 2, Rng(0), make=make)
    return data, made, made.init(np.random.default_rng(0))


class Then(nn.Module):
    def __init__(self, function, width=2):
        super().__init__()
        self.layer, self.function = nn.Linear(4, width), function

    def forward(self, x):
        return self.function(self.layer(x))


def own_loss(outputs, targets):
    return (outputs - targets) ** 2 @ np.ones(1, np.float32)


def of_bits(h, y):
    return F.binary_cross_entropy_with_logits(h[:, 0], y.float())


@pytest.mark.parametrize("passes", ["torch", pytest.param("jax", marks=pytest.mark.slow)])
@pytest.mark.parametrize(
    ("function", "width", "loss", "of_layer"),
    [
        (lambda h: h.softmax(1), 2, "cross_entropy", F.cross_entropy),
        (lambda h: h.log_softmax(1).exp().clone(), 2, nn.NLLLoss(), F.cross_entropy),
        (lambda h: h.log_softmax(1), 2, nn.NLLLoss(), F.cross_entropy),
        (torch.sigmoid, 2, "cross_entropy", F.cross_entropy),
        (lambda h: h.sigmoid()[:, 0], 1, nn.BCELoss(), of_bits),
        (lambda h: 0.5 + h / 10, 1, "multi_label", lambda h, y: of_bits(0.5 + h / 10, y)),  # these are logits
        (torch.sigmoid, 1, {"name": own_loss, "task": "multi_label"}, lambda h, y: (h.sigmoid()[:, 0] - y) ** 2),
        (torch.sigmoid, 1, "squared_error", lambda h, y: (h.sigmoid()[:, 0] - y) ** 2),
    ],
)
def test_a_loss_reads_probabilities_as_what_they_are(function, width, loss, of_layer, passes):
    torch.manual_seed(0)
    module = Then(function, width)
    data, model, params = task(module, (X, Y, X, Y), loss=loss, passes=passes)
    engine = GradientEngine(model, data, "full")
    expected = of_layer(module.layer(torch.tensor(X)), torch.tensor(Y)).mean()
    slopes = torch.cat([one.flatten() for one in torch.autograd.grad(expected, list(module.parameters()))])
    assert engine.evaluate(params).loss == pytest.approx(expected.item(), rel=1e-5)
    np.testing.assert_allclose(engine.request(engine.put(params), b"seed").value(), slopes, atol=1e-6)


@pytest.mark.parametrize("loss", ["multi_label", {"name": own_loss, "task": "multi_label"}])
def test_a_probability_above_one_half_is_a_yes(loss):
    data, model, _ = task(Then(torch.sigmoid, 1), (X, Y, X, Y), loss=loss, passes="torch")
    accuracy = GradientEngine(model, data, 4).evaluate(np.float32([1, 0, 0, 0, -0.3])).accuracy
    assert accuracy == np.mean((X[:, 0] > 0.3) == Y) != 0.5


@pytest.mark.parametrize("function", [torch.tanh, F.logsigmoid])
def test_nllloss_is_refused_on_what_are_no_log_probabilities(function):
    with pytest.raises(UserError, match="end it with a log_softmax"):
        task(Then(function), (X, Y), loss=nn.NLLLoss(), passes="torch")


def test_a_loss_with_class_weights_is_one_mean_over_all_pieces():
    module, loss, y = Then(torch.tanh), nn.CrossEntropyLoss(torch.tensor([1.0, 9.0])), np.sort(Y)
    data, model, params = task(module, (X, y, X, y), loss=loss, passes="torch")
    outputs = module(torch.tensor(X))
    expected = np.mean(outputs.argmax(1).numpy() == y), loss(outputs, torch.tensor(y)).item()
    assert accuracy_and_loss(model, params, in_pieces(data.x_test, data.y_test, 16)) == pytest.approx(expected)


def test_batch_statistics_are_taken_over_mixed_test_samples():
    y = np.arange(512) // 256
    x = (y[:, None] + RNG.normal(0, 0.02, (512, 1))).astype(np.float32)
    module = nn.Sequential(nn.BatchNorm1d(1, affine=False, track_running_stats=False), nn.Linear(1, 2))
    data, model, _ = task(module, (x, y, x, y), passes="torch")
    engine, params = GradientEngine(model, data, 4), np.float32([-1, 1, 0, 0])
    assert engine.evaluate(params).accuracy == engine.evaluate_on(params, np.arange(512)).accuracy == 1
    assert engine.test_hits(params).all()


def tied_by_memory():
    module = nn.Sequential(nn.Linear(4, 2), nn.Linear(2, 4), nn.Linear(4, 2))
    module[1].weight = nn.Parameter(module[0].weight.t())
    return module


@pytest.mark.parametrize("is_built", [False, True])
def test_parameters_that_share_their_memory_are_refused(is_built):
    with pytest.raises(UserError, match=r"0\.weight and 1\.weight share their memory"):
        task(tied_by_memory() if is_built else tied_by_memory, (X, Y), passes="torch")


def test_parameters_may_lie_side_by_side_in_one_vector():
    module = Then(torch.tanh)
    nn.utils.vector_to_parameters(torch.arange(10.0), module.parameters())
    assert task(module, (X, Y), passes="torch")[2].tolist() == list(range(10))


@pytest.mark.parametrize("options", [{}, {"weight": torch.tensor([1.0, 2, 5]), "label_smoothing": 0.2}])
def test_ignored_positions_count_as_in_torch(options):
    torch.manual_seed(0)
    x, y = RNG.random((12, 5, 4), np.float32), RNG.integers(3, size=(12, 5))
    y[:6, 1:] = -100
    module, loss = nn.Linear(4, 3), nn.CrossEntropyLoss(**options)
    data, model, params = task(module, (x, y, x, y), loss=loss, passes="torch")
    outputs = module(torch.tensor(x))
    wanted = loss(outputs.transpose(1, 2), torch.tensor(y))
    wanted.backward()
    got, gradient = native.gradient(model, params, x, data.y_train, np.zeros(2, np.uint32))
    assert got == pytest.approx(wanted.item(), rel=1e-5)
    assert gradient == pytest.approx(torch.cat([one.grad.flatten() for one in module.parameters()]), abs=1e-6)
    right = outputs.argmax(2).numpy() == y
    accuracy, mean = accuracy_and_loss(model, params, in_pieces(x, data.y_test, 6))
    assert accuracy == pytest.approx(right[y >= 0].mean())
    assert options or mean == pytest.approx(wanted.item(), rel=1e-5)
    assert np.asarray(kernels.hits(model, params, x, data.y_test)) == pytest.approx(
        right.sum(1) / (y >= 0).sum(1)
    )


class Alone(Node):
    def run(self):
        w = self.descend(self.initial_weights, (yield from self.gradient(self.initial_weights)))
        self.finish(w)


@pytest.mark.extended
@pytest.mark.parametrize("is_private", [False, True])
def test_ignored_positions_count_in_no_gradient_of_a_node_or_a_private_sample(is_private, monkeypatch):
    monkeypatch.setattr(simdfl, "SETTINGS_HOLD", True)
    x, y = np.random.default_rng(0).random((8, 5, 4), np.float32), np.arange(40).reshape(8, 5) % 3
    y[:4, 1:] = -100
    module = nn.Linear(4, 3)
    learning = {"model": module, "dataset": (x, y, x, y), "batch_size": "full"}
    learning["optimiser"] = {"name": "sgd", "learning_rate": 1.0}
    if is_private:
        privacy = {"data": "private", "dp": {"unit": "sample", "noise_multiplier": 1e-6, "clip": 10.0}}
        learning |= {"partition": "iid", "batch_size": 4, "privacy": privacy}
    protocol = {"name": "parameter_server" if is_private else Alone, "steps": 1}
    graph = {} if is_private else {"topology": "complete"}
    run = simdfl.simulate({"protocol": protocol, "learning": learning, "peers.count": 2} | graph)
    each = F.cross_entropy(module(torch.tensor(x)).transpose(1, 2), torch.tensor(y), reduction="none")
    counted = torch.tensor(y >= 0)
    (torch.mean(each.sum(1) / counted.sum(1)) if is_private else each.sum() / counted.sum()).backward()
    torch.testing.assert_close(run.weights.weight, module.weight - module.weight.grad, atol=2e-5, rtol=0)


class Normed(nn.Module):
    def __init__(self, by_pixel):
        super().__init__()
        self.conv, self.by_pixel = nn.Conv2d(1, 2, 1), by_pixel
        self.norm = nn.BatchNorm1d(2) if by_pixel else nn.BatchNorm2d(2)
        self.second = nn.BatchNorm1d(2)

    def features(self, x):
        return self.conv(F.interpolate(x, 128))

    def forward(self, x):
        h = self.features(x)
        if self.by_pixel:
            return self.second(self.norm(h.permute(0, 2, 3, 1).reshape(-1, 2)).view(len(x), -1, 2)[:, 0])
        return self.second(self.norm(h)[:, :, 0, 0])


def error_of_statistics(by_pixel, make=make_model):
    """Return the largest relative error of the running statistics that torch computes from many values."""
    torch.manual_seed(0)
    x, y = (RNG.random((256, 8, 8, 1)) > 0.7).astype(np.float32), np.arange(256) % 2
    module = Normed(by_pixel)
    with torch.no_grad():
        features = module.features(torch.tensor(x).permute(0, 3, 1, 2)).double()
    variance, mean = torch.var_mean(features, (0, 2, 3))
    behind = ((features[:, :, 0, 0] - mean) / (variance + 1e-5).sqrt()).var(0)
    data, model, params = task(module, (x, y, x[:4], y[:4]), make, passes="torch")
    got = for_inference(model, params, data).tensors(params)
    pairs = (("norm.running_var", variance), ("norm.running_mean", mean), ("second.running_var", behind))
    return max(abs(got[name] / wanted.numpy() - 1).max() for name, wanted in pairs)


@pytest.mark.parametrize("by_pixel", [False, True])
def test_batch_norms_statistics_are_exact_for_many_values(by_pixel):
    assert error_of_statistics(by_pixel) < 1e-4


def cnn():
    torch.manual_seed(0)
    return nn.Sequential(nn.Conv2d(1, 2, 3), nn.Flatten(), Then(torch.tanh, 2))


IMAGES = (torch.rand(40, 1, 3, 4), torch.tensor(Y))


def compiled(how):
    module = cnn()
    if how == "whole":
        return torch.compile(module, backend="aot_eager")
    if how == "part":
        module[0] = torch.compile(module[0])
    elif how == "in place":
        module.compile()
    else:
        module[2].function = torch.compile(lambda h: h.tanh())
    return module


@pytest.mark.parametrize(
    ("how", "passes"),
    [("whole", "torch"), ("whole", "jax"), ("part", "torch"), ("in place", "torch"), ("f", "torch")],
)
@pytest.mark.filterwarnings("ignore:.*jit")
def test_a_compiled_module_computes_what_the_plain_one_does(how, passes):
    data, model, params = task(lambda: compiled(how), IMAGES, passes=passes)
    x = torch.tensor(data.x_test).permute(0, 3, 1, 2)
    plain = cnn()
    nn.utils.vector_to_parameters(torch.tensor(params), plain.parameters())
    assert list(model.tensors(params)) == list(compiled(how).state_dict())
    assert np.asarray(kernels.predict(model, params, data.x_test)) == pytest.approx(plain(x).detach(), abs=1e-6)
    gradient = (
        native.gradient(model, params, data.x_test, data.y_test, np.zeros(2, np.uint32))[1]
        if model.is_native
        else None
    )
    F.cross_entropy(plain(x), torch.tensor(data.y_test).long()).backward()
    wanted = torch.cat([one.grad.flatten() for one in plain.parameters()])
    assert gradient is None or gradient == pytest.approx(wanted, abs=1e-6)
    assert torch._dynamo.eval_frame._stance.stance == "default"


@pytest.mark.filterwarnings("ignore:.*jit")
@pytest.mark.parametrize("wrap", [lambda make: make(), lambda make: make])
def test_torchscript_is_refused_by_name(wrap):
    with pytest.raises(UserError, match=r"before torch\.jit"):
        task(wrap(lambda: nn.Sequential(nn.Linear(4, 2), torch.jit.ScriptModule())), (X, Y))


class Builder:
    def __call__(self):
        return cnn()


NETS = SimpleNamespace(build=cnn)


@pytest.mark.parametrize(
    "function", [lambda: NETS.build(), lambda input_shape, n_classes: NETS.build(), Builder()]
)
def test_any_function_that_returns_a_module_gets_images_as_the_module_does(function):
    wanted = task(cnn(), IMAGES)[0]
    assert task(function, IMAGES)[0].merkle_root() == wanted.merkle_root()
