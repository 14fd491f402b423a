"""Where torch computes the passes, a module gives what a plain loop gives, on any thread, or it is refused."""

import itertools
import logging
import pickle
import re
import time
from collections import OrderedDict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import numpy as np
import pytest
import torch
from torch import nn
from torch.nn import functional as F
from torch.nn.utils.rnn import pack_padded_sequence
from torch.utils.checkpoint import checkpoint

from simdfl.data.dataset import Dataset
from simdfl.errors import UserError
from simdfl.learning.engine import kernels, native
from simdfl.learning.engine.evaluation import for_inference
from simdfl.learning.models import make_model
from simdfl.learning.modules.making import Use
from simdfl.learning.modules.pytorch.isolation import on_one_core
from simdfl.notices import collecting
from simdfl.plugins.references import Reference
from simdfl.rng import Rng
from tests.learning.modules.pytorch import nets

LINES = Path(__file__).read_text("utf-8").splitlines()
RNG = np.random.default_rng(0)
ROWS, Y = RNG.normal(size=(8, 4)).astype(np.float32), np.arange(8, dtype=np.int32) % 2
TOKENS = RNG.integers(1, 9, (8, 5)) * (np.arange(5) <= np.arange(8)[:, None] % 5)
IMAGES = RNG.normal(size=(8, 6, 6, 3)).astype(np.float32)


class Net(nn.Module):
    """Two linear layers with a function of the module and the hidden units between them."""

    def __init__(self, between=lambda _, h: h, **attributes):
        super().__init__()
        self.first, self.last, self.between = nn.Linear(4, 4), nn.Linear(4, 2), between
        self.register_buffer("seen", torch.zeros(()))
        for name, value in attributes.items():
            setattr(self, name, value)

    def forward(self, x):
        return self.last(self.between(self, self.first(x)))


def model_of(module, x=ROWS, way="torch"):
    use = Use(way, x[:4].astype(np.float32))
    return make_model(module, {}, x.shape[1:], 2, "learning.model", use=use)


def first(model):
    return model.init(Rng(1).stream("init"))


def gradient(model, x, seed=5):
    return native.gradient(model, first(model), x.astype(np.float32), Y[: len(x)], np.uint32([0, seed]))


def as_tensor(x):
    return torch.tensor(x).permute(0, 3, 1, 2).contiguous() if x.ndim == 4 else torch.tensor(x)


def logits(module, x):
    outputs = module(as_tensor(x))
    return outputs["logits"] if isinstance(outputs, dict) else outputs


def plain_gradient(module, x, seed=5):
    torch.manual_seed(seed)
    loss = F.cross_entropy(logits(module, x), torch.tensor(Y[: len(x)]).long())
    loss.backward()
    parts = [torch.zeros_like(one) if one.grad is None else one.grad.to_dense() for one in module.parameters()]
    return loss.item(), torch.cat([part.flatten() for part in parts]).numpy()


class Reversing(torch.autograd.Function):
    @staticmethod
    def forward(context, h):
        return h.clone()

    @staticmethod
    def backward(context, gradient):
        return -gradient


class Packing(nn.Module):
    def __init__(self):
        super().__init__()
        self.table, self.head = nn.Embedding(9, 3, sparse=True), nn.Linear(4, 2)
        self.lstm = nn.LSTM(3, 4, 2, dropout=0.3)

    def forward(self, tokens):
        packed = pack_padded_sequence(self.table(tokens), (tokens > 0).sum(1), True, enforce_sorted=False)
        return self.head(self.lstm(packed)[1][0][-1])


class Naming(nn.Linear):
    def forward(self, x):
        return OrderedDict(hidden_states=x, logits=super().forward(x))


class Tapping(Net):
    """Reads a layer's output by a hook that refers to the module."""

    def __init__(self):
        super().__init__(lambda net, h: h * net.tapped)
        self.first.register_forward_hook(lambda _, __, output: setattr(self, "tapped", output.tanh()))


class Viewing(nn.Module):
    """Only a batch of over four takes the branch that fails with the channels last."""

    def __init__(self):
        super().__init__()
        self.conv, self.head = nn.Conv2d(3, 2, 3), nn.Linear(32, 2)

    def forward(self, x):
        h = self.conv(x)
        return self.head(h.view(len(x), -1) if len(x) > 4 else h.flatten(1))


def hooked():
    def halve(parameter):
        parameter.grad /= 2

    net = nn.Sequential(nn.Linear(4, 4), nn.Linear(4, 2))
    net[0].weight.register_hook(lambda gradient: gradient * (net[0].weight > 0))
    net[1].bias.register_post_accumulate_grad_hook(halve)
    net[1].register_full_backward_hook(lambda _, inputs, __: (3 * inputs[0],))
    return net


def noisy_backward(_, h):
    if h.requires_grad:
        h.register_hook(lambda gradient: gradient + torch.randn_like(gradient))
    return h


def recomputed(net, h):
    return checkpoint(lambda h: F.dropout(h, 0.5, net.training).tanh(), h, use_reentrant=False)


LOGGER, NOTES = logging.getLogger(__name__), {"sums": []}


def noting_globally(_, h):
    began = time.perf_counter()
    NOTES["sums"].append(h.sum().item())
    NOTES["last"] = h.detach().mean()
    LOGGER.debug("took %s", (lambda: time.perf_counter() - began)())
    return h


def convolutional():
    return nn.Sequential(nn.Conv2d(3, 4, 3), nn.BatchNorm2d(4), nn.Tanh(), nn.Flatten(), nn.Linear(64, 2))


RUNNING = {
    "a branch": (lambda: Net(lambda _, h: h.relu() if h.sum() > 0 else h[:, h[0].argsort()]), ROWS),
    "an unused layer": (lambda: Net(spare=nn.Linear(1, 1)), ROWS),
    "no rule": (lambda: Net(lambda _, h: torch.fft.fft(h).real), ROWS),
    "its own backward": (lambda: Net(lambda _, h: Reversing.apply(h)), ROWS),
    "packed sequences": (Packing, TOKENS),
    "an output object": (lambda: Naming(4, 2), ROWS),
    "hooks on gradients": (hooked, ROWS),
    "a forward hook": (Tapping, ROWS),
    "two draws": (lambda: Net(lambda net, h: F.dropout(h, 0.5, net.training) * torch.rand(4)), ROWS),
    "a draw in the backward pass": (lambda: Net(noisy_backward), ROWS),
    "checkpointing": (lambda: Net(recomputed), ROWS),
    "a log": (lambda: Net(lambda net, h: net.log.append(h.sum().item()) or h, log=[]), ROWS),
    "a global log": (lambda: Net(noting_globally), ROWS),
    "channels last": (convolutional, IMAGES),
    "a view": (Viewing, IMAGES),
}


@pytest.mark.parametrize("name", RUNNING)
def test_loss_and_gradient_are_those_of_a_plain_loop_on_every_thread(name):
    make, x = RUNNING[name]
    module = make()
    model, users_stream = model_of(module, x), torch.get_rng_state()
    alone = [gradient(model, x, seed) for seed in range(12)]
    with ThreadPoolExecutor(3) as pool:
        together = list(pool.map(lambda seed: gradient(model, x, seed), range(12)))
    assert [flat.tobytes() for _, flat in together] == [flat.tobytes() for _, flat in alone]
    assert torch.equal(torch.get_rng_state(), users_stream)
    loss, flat = plain_gradient(module, x)
    assert alone[5][0] == pytest.approx(loss, rel=1e-5)
    np.testing.assert_allclose(alone[5][1], flat, atol=2e-6)


def test_a_hook_reads_the_present_weights_also_after_the_module_has_gone_to_a_worker():
    module = hooked()
    model = model_of(pickle.loads(pickle.dumps(Reference(module))).target)
    ours = native.gradient(model, -first(model), ROWS, Y, np.uint32([0, 0]))[1]
    for parameter in module.parameters():
        parameter.data *= -1
    np.testing.assert_allclose(ours, plain_gradient(module, ROWS)[1], atol=1e-6)


def test_evaluation_is_torchs_in_pieces_and_for_a_single_sample():
    module = nn.Sequential(Net(lambda net, h: F.dropout(h, 0.5, net.training)))
    module.register_forward_hook(lambda _, __, output: output.squeeze())
    model, x = model_of(module), RNG.normal(size=(129, 4)).astype(np.float32)
    theirs = module.eval()(torch.tensor(x)).detach()
    np.testing.assert_allclose(kernels.predict(model, first(model), x), theirs, atol=1e-6)


def test_bits_do_not_depend_on_torchs_settings_and_the_user_keeps_them():
    x = RNG.normal(size=(8, 40, 40, 3)).astype(np.float32)
    layers = nn.Conv2d(3, 16, 3), nn.BatchNorm2d(16), nn.Flatten(), nn.Linear(16 * 38 * 38, 2)
    model, threads = model_of(nn.Sequential(*layers), x), torch.get_num_threads()
    try:
        torch.set_num_threads(1)
        expected = gradient(model, x)[1]
        torch.set_num_threads(3)
        torch.set_default_dtype(torch.float64)
        with torch.inference_mode(), torch.autocast("cpu"):
            assert gradient(model, x)[1].tobytes() == expected.tobytes()
        assert (torch.get_num_threads(), torch.get_default_dtype()) == (3, torch.float64)
    finally:
        torch.set_num_threads(threads)
        torch.set_default_dtype(torch.float32)


def counting(net, h):
    net.state["steps"] += 1
    return h if net.state["steps"] > 100 else h.detach()


def counting_in_tensor(net, h):
    net.steps += 1
    return h


PASSES = 0
TICKS = itertools.count()


def counting_globally(_, h):
    global PASSES
    PASSES += 1
    return h


def counting_in_closure():
    calls = 0

    def between(_, h):
        nonlocal calls
        calls += 1
        return h

    return between


class CountingInClass(Net):
    calls = 0

    def forward(self, x):
        type(self).calls += 1
        return super().forward(x)


def caching(net, h):
    net.mean = h.detach().mean(0) if net.mean is None else net.mean
    return h - net.mean


def observing(net, h):
    net.seen.copy_(h.detach().max())
    return h


def assigning(net, h):
    net.seen = h.detach().max()
    return h


def clamping(net, h):
    net.last.weight.data.clamp_(-9, 9)
    return h


def numpy_backward(_, h):
    h.register_hook(lambda gradient: gradient * np.random.rand())  # noqa: NPY002
    return h


class OwnRate(nn.BatchNorm1d):
    def forward(self, h):
        self.running_mean.lerp_(h.detach().mean(0), 0.1 * self.training)
        return h - (h.mean(0) if self.training else self.running_mean)


@pytest.mark.parametrize(
    ("module", "ways", "line", "words"),
    [
        (Net(counting, state={"steps": 0}), "torch jax", "def forward", "changes state['steps']"),
        (Net(counting_in_tensor, steps=torch.tensor(0)), "torch", "def forward", "changes steps"),
        (Net(counting_globally), "torch jax", "def forward", "changes the variable PASSES"),
        (Net(lambda _, h: h * (next(TICKS) < 1000)), "torch", "def forward", "changes the variable TICKS"),
        (Net(counting_in_closure()), "torch jax", "def forward", "changes the variable calls"),
        (CountingInClass(), "torch", "def forward", "changes the variable CountingInClass.calls"),
        (Net(caching, mean=None), "torch jax", "def forward", "from an earlier batch"),
        (Net(observing), "torch", "seen.copy_", "changes seen"),
        (Net(assigning), "torch", "def forward", "changes seen"),
        (Net(clamping), "torch", "weight.data", "writes to .data"),
        (Net(numpy_backward), "torch", "def forward", "from Python or NumPy"),
        (Net(lambda _, h: h + np.random.rand()), "auto", "def forward", "from Python or NumPy"),  # noqa: NPY002
        (Net(lambda net, h: net.norm(h), norm=OwnRate(4)), "torch", "def forward(self, h)", "norm.running_mean"),
        (Net(lambda _, h: h[:2]), "torch", "def forward", "returns shape (2, 2) for a batch of 4"),
    ],
)
def test_what_no_other_peer_could_recompute_is_refused_with_its_line(module, ways, line, words):
    for way in ways.split():
        with pytest.raises(UserError, match=re.escape(words)) as raised:
            model_of(module, way=way)
        number = re.match(r"learning\.model: \S*test_torch_passes\.py:(\d+) ", str(raised.value))[1]
        assert line in LINES[int(number) - 1]


@pytest.mark.parametrize(
    "layer", [nn.utils.spectral_norm(nn.Linear(4, 4)), nn.InstanceNorm1d(4, track_running_stats=True)]
)
def test_a_layer_of_torch_with_a_state_is_refused(layer):
    with pytest.raises(UserError, match=r"changes layer\.\w+ in the forward pass"):
        model_of(Net(lambda net, h: net.layer(h[:, :, None] * h[:, None]).mean(1), layer=layer))


def test_a_write_in_a_branch_that_no_trial_has_taken_is_refused_when_it_happens():
    model = model_of(Net(lambda net, h: observing(net, h) if len(h) > 4 else h))
    with pytest.raises(UserError, match="changes seen"):
        gradient(model, ROWS)


class Averaging(nn.BatchNorm1d):
    """Computes its statistics itself."""

    def forward(self, h):
        if not self.training:
            return super().forward(h)
        self.running_mean.lerp_(h.detach().mean(0), self.momentum)
        self.running_var.lerp_(h.detach().var(0), self.momentum)
        return F.batch_norm(h, None, None, self.weight, self.bias, True)


class Norms(nn.Module):
    def __init__(self):
        super().__init__()
        self.twice, self.own = nn.BatchNorm1d(4, momentum=0.02), Averaging(4)
        self.still, self.head = nn.BatchNorm1d(4, momentum=0), nn.Linear(4, 2)
        self.still.running_mean.fill_(5)

    def forward(self, x):
        return self.head(self.twice(x) + self.twice(3 * x + 1) + self.own(x + 7) + self.still(x))


@pytest.mark.parametrize("way", ["torch", "jax"])
def test_statistics_are_those_that_torchs_moving_average_approaches(way):
    module, x = Norms(), ROWS[:4]
    model = model_of(module, way=way)
    ours = for_inference(model, first(model), Dataset("", x, Y[:4], x, Y[:4], 2)).as_tree(first(model))
    with torch.no_grad(), on_one_core():
        for _ in range(200):
            module(torch.tensor(x))
    for name, theirs in module.named_buffers():
        if "running" in name:
            torch.testing.assert_close(ours.get_buffer(name), theirs, rtol=0.02, atol=0.02)


def test_tokens_beyond_the_table_are_refused_in_the_data_and_take_the_nearest_row_from_an_attack():
    model, tokens = model_of(nets.Tagger(2, tokens=9), TOKENS), TOKENS.astype(np.float32)
    model.check_data(Dataset("", tokens, Y, tokens, Y, 2))
    with pytest.raises(UserError, match="cannot look up"):
        model.check_data(Dataset("", tokens, Y, tokens + (np.arange(8) == 6)[:, None] * 8, Y, 2))
    moved, nearest = np.float32([[0] * 4 + [-2.2], [0] * 4 + [31]]), np.float32([[0] * 5, [0] * 4 + [8]])
    assert np.array_equal(gradient(model, moved)[1], gradient(model, nearest)[1])


def test_the_notices_about_a_module_need_no_export():
    frozen = nn.BatchNorm1d(4).requires_grad_(False)
    module = nn.Sequential(frozen, Net(lambda _, h: F.dropout(h, 0.5)), nn.Softmax(1)).eval()
    with collecting() as notices:
        model_of(module).check_data(Dataset("", ROWS, Y, ROWS, Y, 2))
    assert [one.code for one in notices] == ["random_in_evaluation"]


@pytest.mark.parametrize(
    ("make", "x", "is_native"),
    [
        (Net, ROWS, False),
        (lambda: Net(lambda net, h: net.wide(h)[:, :4], wide=nn.Linear(4, 900_000)), ROWS, True),
        (lambda: Net(lambda net, h: net.gru(h.expand(9, -1, 4))[1][0], gru=nn.GRU(4, 4)), ROWS, True),
        (convolutional, IMAGES, True),
        RUNNING["its own backward"] + (True,),
    ],
    ids=["small and dense", "large", "recurrent", "convolutional", "small, but without an export"],
)
def test_auto_leaves_only_small_dense_modules_to_jax(make, x, is_native):
    assert model_of(make(), x, "auto").is_native == is_native
