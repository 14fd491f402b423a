"""Every operator rule gives torch's own values and gradients. The cases of one family share an export."""

from functools import cache

import jax
import jax.numpy as jnp
import numpy as np
import pytest
import torch
from torch import nn
from torch.nn import functional as F

from simdfl.learning.modules.adapter import Refusal
from simdfl.learning.modules.aten.graph import PICK
from simdfl.learning.modules.aten.operands import Draws
from simdfl.learning.modules.aten.rules import RULES
from simdfl.learning.modules.flops import count_flops
from simdfl.learning.modules.pytorch import counting
from simdfl.learning.modules.pytorch.checking import QUICKLY, FixedDraws, FixingDraws
from simdfl.learning.modules.pytorch.exporting import as_array, export
from simdfl.learning.portable.compiling import portable
from simdfl.learning.portable.functions import fixed_formulas

torch.manual_seed(0)
KINKS = torch.tensor([[-100.0, -3.5, -1, -0.5, 0, 0], [0.5, 1, 1, 2.5, 6, 100]])
ROWS, SEQUENCES, IMAGES = torch.randn(4, 6), torch.randn(3, 5, 4), torch.randn(2, 4, 7, 8)
TIES = torch.randint(2, (2, 2, 5, 6)).float()
TOKENS = torch.tensor([[0, 2, 2], [4, 1, 0]])
CAUSAL = nn.Transformer.generate_square_subsequent_mask(5)


class Case(nn.Module):
    """A function of layers and of an input; that is a parameter, so that its gradient is compared too."""

    def __init__(self, x, function, *layers):
        super().__init__()
        self.x, self.function, self.layers = nn.Parameter(x.clone()), function, nn.ModuleList(layers)
        for parameter in self.layers.parameters():
            nn.init.normal_(parameter, std=0.4)
        for name, buffer in self.layers.named_buffers():
            if "running" in name:
                buffer.uniform_(0.5, 2)

    def forward(self):
        return self.function(self.x * 1, *self.layers).float().flatten()


def layer(x, *layers):
    return Case(x, lambda x, chain: chain(x), nn.Sequential(*layers))


def recurrent(layer):
    def states(x, layer):
        return torch.cat([part.flatten() for part in jax.tree.leaves(layer(x))])

    return Case(SEQUENCES[:, :2], states, layer)


def assigned(x, index, value):
    x[index] = value
    return x


def without_gradient(x):
    with torch.no_grad():
        largest, doubled = x.max(1, keepdim=True).values, 2 * x
    return x * doubled * largest


def in_inference(norm):
    norm.eval().train = lambda mode: None
    return norm


def elementwise():
    at_kinks = {
        **{name: getattr(torch, name) for name in ("abs", "neg", "sign", "floor", "round", "tanh", "sigmoid")},
        **{name: getattr(F, name) for name in ("relu", "relu6", "elu", "selu", "gelu", "silu", "softplus")},
        **{name: getattr(F, name) for name in ("hardswish", "hardsigmoid", "hardtanh", "mish", "leaky_relu")},
        "celu": lambda x: F.celu(x, 0.7),
        "tanh gelu": lambda x: F.gelu(x, approximate="tanh"),
        "steep softplus": lambda x: F.softplus(x, 3, 2),
        "slope": lambda x: F.leaky_relu(x, 0.3),
        "clamp": lambda x: x.clamp(-1.1, 0.9) + 2 * x.clamp(min=0.1) + 4 * x.clamp(max=0.6),
        "extremes": lambda x: torch.maximum(x, x * x) + 2 * torch.minimum(x, -x),
        "comparisons": lambda x: torch.stack([x == 1, x != 1, x < 1, x <= 1, x > 1, x >= 1, x > x * x]) * x,
        "bitwise": lambda x: torch.where(~(x > 2) & (x > 0) | (x < -2), x, 2 * x),
        "logical": lambda x: x * (x > 2).logical_not().logical_and(x > 0).logical_or(x < -2),
        "truncation": lambda x: x.long() / 4 + x.bool() + x,
        "whole power": lambda x: x**2.0 + x**3,
    }
    smooth = {
        **{name: getattr(torch, name) for name in ("exp", "expm1", "sin", "cos", "erf")},
        **{name: lambda x, name=name: getattr(x * x + 0.1, name)() for name in ("log", "log1p", "sqrt", "rsqrt")},
        "erfinv": lambda x: (0.9 * x.tanh()).erfinv(),
        "powers": lambda x: (x * x + 1) ** 0.3 + 2**x + (x * x + 1) ** x,
        "arithmetic": lambda x: torch.add(x, x * x, alpha=2) * torch.sub(1 - x, x[0], alpha=3) / (x.exp() + 1),
        "reciprocal": lambda x: 2 / (x * x + 1),
        "detach": lambda x: x[...] * x.detach(),
        "no_grad": without_gradient,
    }
    cases = {name: Case(KINKS, one) for name, one in at_kinks.items()}
    return cases | {name: Case(ROWS, one) for name, one in smooth.items()} | {"prelu": layer(KINKS, nn.PReLU(6))}


def reductions():
    hidden = torch.tensor([[True, False, True, True, False], [False] * 5] + [[True] * 5] * 3)
    return {
        "linear": layer(ROWS, nn.Linear(6, 3), nn.Linear(3, 2, bias=False)),
        "addmm": Case(ROWS, lambda x: torch.addmm(x[0, :4], x, x.T, beta=2, alpha=3)),
        "bmm": Case(SEQUENCES, lambda x: x @ x.mT),
        "means": Case(SEQUENCES, lambda x: x.mean() + x.mean((0, 2), keepdim=True) + x.mean(-1)[..., None]),
        "sums": Case(ROWS, lambda x: x.sum() + x.sum(0) + x.cumsum(1) + (x > 0).sum(1, keepdim=True)),
        "variances": Case(ROWS, lambda x: x.var() + x.var(0, unbiased=False) + x.std(1, keepdim=True)),
        "no deviation": Case(torch.ones(2, 3), lambda x: x.std(1) + x[:, 0]),
        "norms": Case(ROWS, lambda x: F.normalize(x) + x.norm(1, 0) + x.norm()),
        "norm of zeros": Case(torch.zeros(2, 3), lambda x: x.norm(dim=1) + x.norm(1) + x[:, 0]),
        "first extremes": Case(TIES, lambda x: x.max(2).values + 2 * x.min(2, True).values[:, :, 0]),
        "indices": Case(TIES, lambda x: x.max(2).indices + 7 * x.argmax(2) + x.argmax() + x[:, :, 0]),
        "shared extremes": Case(TIES, lambda x: x.amax((2, 3)) + 2 * x.amin((-1, -2)) + x.max() + 3 * x.min()),
        "any": Case(ROWS, lambda x: x * (x > 1).any(1, keepdim=True)),
        "softmax": Case(SEQUENCES, lambda x: x.softmax(1) + x.log_softmax(0)),
        "layer norms": layer(SEQUENCES, nn.LayerNorm((5, 4), 0.1), nn.LayerNorm(4, elementwise_affine=False)),
        "masked attention": Case(SEQUENCES, lambda x: F.scaled_dot_product_attention(x, x, 2 * x, hidden)),
        "causal attention": Case(IMAGES, lambda x: F.scaled_dot_product_attention(x, x, x, is_causal=True)),
    }


def shapes():
    rows = torch.tensor([2, 0, 2])
    return {
        "views": Case(
            IMAGES, lambda x: x.permute(0, 3, 1, 2).reshape(2, 1, -1).squeeze(1).unsqueeze(-1).squeeze(0)
        ),
        "copies": Case(ROWS, lambda x: x[:, None].expand(2, -1, 3, -1).repeat(1, 2, 1, 2).flip(1, 3)),
        "cat": Case(ROWS, lambda x: torch.cat([torch.zeros(0), *reversed(x.split([1, 3, 2], 1))], 1)),
        "pad": Case(IMAGES, lambda x: F.pad(x, (1, 2, -1, 0, 0, 1), value=0.5)),
        "reflection": Case(IMAGES, lambda x: F.pad(x, (1, 2, 0, 1), "reflect")),
        "slices": Case(IMAGES, lambda x: x[-1, 1:, ::2, -3:-1]),
        "assigned slice": Case(ROWS, lambda x: assigned(x, np.s_[:, 1::2], x[0, :3].exp())),
        "assigned row": Case(ROWS, lambda x: assigned(x, 1, x[0].exp())),
        "assigned mask": Case(ROWS, lambda x: assigned(assigned(x, x < 0, 0.5), x[:, 0] > 0.6, 2.0)),
        "assigned masked columns": Case(ROWS, lambda x: assigned(x, np.s_[:, x[0] > 0], 1.0)),
        "assigned columns": Case(ROWS, lambda x: assigned(x, np.s_[:, rows[:2]], x[:, 4:] * 2)),
        "accumulated": Case(ROWS, lambda x: x.index_put((rows,), x[:3].exp(), accumulate=True)),
        "index": Case(SEQUENCES, lambda x: x[rows, :, -rows] + x[:, rows].sum() + x.index_select(2, rows).sum()),
        "gather": Case(ROWS, lambda x: x.gather(1, TOKENS)),
        "embedding": Case(ROWS, lambda x, table: table(TOKENS) * x[0], nn.Embedding(5, 6)),
        "padding index": Case(ROWS, lambda x, table: table(TOKENS) * x[0], nn.Embedding(5, 6, padding_idx=0)),
        "constants": Case(
            ROWS, lambda x: x * torch.arange(1, 13, 2) + torch.full((6,), 2.5) + torch.ones_like(x)
        ),
        "masked": Case(ROWS, lambda x: x.masked_fill(x > 0, -2.0).triu(1) + torch.eye(4, 6)),
    }


def images():
    signals, volumes = IMAGES[:, :, 0], IMAGES.reshape(2, 2, 2, 7, 8)
    block = nn.Conv2d(4, 4, 3, padding=1), nn.Conv2d(4, 4, 1)
    return {
        "banded": layer(IMAGES, nn.Conv2d(4, 3, (2, 3), padding=(1, 2))),
        "broad": layer(IMAGES, nn.Conv2d(4, 17, 3, bias=False)),
        "strided": layer(IMAGES, nn.Conv2d(4, 6, (3, 2), (2, 1), (1, 0), (1, 2), groups=2)),
        "depthwise": layer(IMAGES, nn.Conv2d(4, 4, (3, 2), (2, 3), (1, 0), (1, 2), groups=4)),
        "conv1d": layer(signals, nn.Conv1d(4, 3, 3, 2, 1)),
        "conv3d": layer(volumes, nn.Conv3d(2, 3, (2, 3, 1))),
        "transposed": layer(IMAGES, nn.ConvTranspose2d(4, 3, (3, 2), 2, (1, 0), (1, 0), dilation=(1, 2))),
        "residual": Case(IMAGES, lambda x, a, b: (a(x) + x).relu() * b(x.mean((2, 3), True)) + x[0, 0], *block),
        "tied maxima": layer(TIES, nn.MaxPool2d(2)),
        "tied overlapping maxima": layer(TIES, nn.MaxPool2d(3, 2, 1)),
        "tied adaptive maxima": layer(TIES, nn.AdaptiveMaxPool2d((2, 4))),
        "ceil": layer(IMAGES, nn.MaxPool2d(2, ceil_mode=True), nn.MaxPool2d((2, 3), 3, 1, ceil_mode=True)),
        "without a batch": layer(signals, nn.Conv1d(4, 3, 1), nn.MaxPool2d(2)),
        "pool1d": layer(signals, nn.MaxPool1d(3, 1), nn.AvgPool1d(2), nn.AdaptiveMaxPool1d(2)),
        "pool3d": layer(volumes, nn.MaxPool3d((1, 2, 2)), nn.AvgPool3d(2, 1)),
        "average": layer(IMAGES, nn.AvgPool2d(3, 2, 1, ceil_mode=True)),
        "average inside": layer(IMAGES, nn.AvgPool2d(3, 2, 1, ceil_mode=True, count_include_pad=False)),
        "divisor": layer(IMAGES, nn.AvgPool2d(2, divisor_override=3)),
        "adaptive average": layer(IMAGES, nn.AdaptiveAvgPool2d((3, 5))),
        "bilinear": layer(IMAGES, nn.Upsample((4, 11), mode="bilinear")),
        "bilinear by factors": layer(IMAGES, nn.Upsample(scale_factor=(1.7, 0.6), mode="bilinear")),
        "nearest": layer(IMAGES, nn.Upsample((4, 11)), nn.Upsample(scale_factor=(2, 1.7))),
        "aligned corners": layer(IMAGES, nn.UpsamplingBilinear2d((10, 1))),
        "batch norm": layer(IMAGES, nn.BatchNorm2d(4, 0.1)),
        "batch norm of rows": layer(ROWS, nn.BatchNorm1d(6, affine=False)),
        "running statistics": layer(IMAGES, in_inference(nn.BatchNorm2d(4, 0.1))),
        "instance norm": layer(IMAGES, nn.InstanceNorm2d(4, affine=True)),
        "group norm": layer(IMAGES, nn.GroupNorm(2, 4, 0.1)),
    }


def clamped_in_place(x):
    with torch.no_grad():
        x.clamp_(-0.5, 0.5)
    return x * x


def sequences_and_noise():
    attending = nn.TransformerEncoderLayer(4, 2, 8, batch_first=True)
    return {
        "lstm": recurrent(nn.LSTM(4, 3, 2, batch_first=True, dropout=0.3, bidirectional=True)),
        "given state": Case(SEQUENCES, lambda x, lstm: lstm(x, (x[:1], x[1:2].exp()))[0], nn.LSTM(4, 4)),
        "gru": recurrent(nn.GRU(4, 3)),
        "tanh": recurrent(nn.RNN(4, 3, bias=False)),
        "relu": recurrent(nn.RNN(4, 3, nonlinearity="relu")),
        "transformer": layer(SEQUENCES, nn.TransformerEncoderLayer(4, 2, 8, batch_first=True)),
        "dropout": layer(IMAGES, nn.Dropout(0.3), nn.Dropout2d(0.2)),
        "dropout in place": layer(ROWS, nn.Dropout(0.3, inplace=True), nn.AlphaDropout(0.2)),
        "coins": Case(ROWS, lambda x: x * torch.bernoulli(x.sigmoid())),
        "causal mask": Case(
            SEQUENCES, lambda x, encoder: encoder(x, CAUSAL), nn.TransformerEncoder(attending, 1)
        ),
        "changed without a gradient": Case(ROWS, clamped_in_place),
        "noise": Case(
            ROWS, lambda x: x * torch.rand(6) * torch.rand_like(x) + torch.randn(6) * torch.randn_like(x)
        ),
    }


FAMILIES = {one.__name__: one() for one in (elementwise, reductions, shapes, images, sequences_and_noise)}


class Together(nn.Module):
    def __init__(self, cases):
        super().__init__()
        self.cases = nn.ModuleList(cases)

    def forward(self, _):
        return torch.cat([case() for case in self.cases])


def arrays_of(module):
    return {name: as_array(one, name) for name, one in (*module.named_parameters(), *module.named_buffers())}


@cache
def exported(family):
    module = Together(FAMILIES[family].values())
    return module, export(module, torch.zeros(1))


def assert_like_torch(family, compiled, tolerance):
    module, graph = exported(family)
    arrays, parameters = arrays_of(module), dict(module.named_parameters())
    with FixingDraws():
        theirs = [case() for case in module.cases]
    direction = np.random.default_rng(0).standard_normal(sum(map(len, theirs)), np.float32)
    gradients = torch.autograd.grad(torch.cat(theirs), list(parameters.values()), torch.tensor(direction))

    def in_jax(arrays):
        trained = {name: arrays[name] for name in parameters}
        ours, pull_back = jax.vjp(lambda trained: graph(arrays | trained, jnp.zeros(1), FixedDraws())[0], trained)
        return ours, pull_back(direction)[0]

    ours, our_gradients = compiled(in_jax)(arrays)
    names, wrong = list(FAMILIES[family]), []
    pairs = list(zip(names, np.split(np.asarray(ours), np.cumsum([len(one) for one in theirs])), theirs))
    for name, gradient in zip(parameters, gradients):
        pairs.append((f"{names[int(name.split('.')[1])]}: gradient of {name}", our_gradients[name], gradient))
    for name, one, other in pairs:
        other = other.detach().numpy()
        if not np.allclose(one, other, rtol=tolerance, atol=tolerance * max(1, np.abs(other).mean())):
            wrong.append((name, np.abs(one - other).max()))
    assert wrong == []


@pytest.mark.parametrize("family", FAMILIES)
def test_values_and_gradients_are_those_of_torch(family):
    assert_like_torch(family, lambda function: jax.jit(function, compiler_options=QUICKLY), 1e-5)


@pytest.mark.slow
@pytest.mark.parametrize("family", FAMILIES)
def test_so_they_are_in_portable_arithmetic(family):
    assert_like_torch(family, portable, 1e-3)


@pytest.mark.parametrize("family", FAMILIES)
def test_torch_counts_the_operations_of_the_export(family):
    """Simulated time follows from that count, and must not depend on what computes the passes."""
    module, graph = exported(family)
    with fixed_formulas():
        jaxpr = jax.make_jaxpr(lambda arrays: graph(arrays, jnp.zeros(1), FixedDraws())[0])(arrays_of(module))
    assert counting.count_flops(module, torch.zeros(1)) == count_flops(jaxpr)


def test_a_clamp_passes_the_gradient_at_its_bounds():
    """Versions of torch disagree there. Stored runs were computed with that of 2.13."""
    gradient = jax.grad(lambda x: RULES["clamp"](x, -1.0, 1.0).sum())(jnp.arange(-2.0, 3))
    assert gradient.tolist() == [0, 1, 1, 1, 0]


def test_every_rule_has_a_case():
    used = {step.operator for family in FAMILIES for step in exported(family)[1].steps}
    assert used - {PICK} == set(RULES)


def test_random_operators_have_torchs_distributions_and_independent_draws():
    def draw(x):
        masks = [F.dropout(x, 0.2), F.dropout(x, 0.2), F.dropout2d(x[None, :, None, None], 0.75).flatten()]
        return torch.stack([*masks, torch.rand_like(x), torch.randn_like(x)])

    module = Together([Case(torch.ones(20_000), draw)])
    graph = export(module, torch.zeros(1))
    compiled = jax.jit(
        lambda key: graph(arrays_of(module), jnp.zeros(1), Draws(key))[0], compiler_options=QUICKLY
    )
    rows = np.reshape(np.asarray(compiled(jax.random.key(1))), (5, -1))
    np.testing.assert_allclose(rows.mean(axis=1), [1, 1, 1, 0.5, 0], atol=0.04)
    np.testing.assert_allclose(rows.std(axis=1), [0.5, 0.5, 3**0.5, 12**-0.5, 1], rtol=0.03)
    np.testing.assert_allclose(np.corrcoef(rows), np.eye(5), atol=0.03)


@pytest.mark.parametrize(
    ("case", "words"),
    [
        (layer(IMAGES, nn.ConvTranspose2d(4, 2, 1, groups=2)), r"\(ConvTranspose2d\).* with groups"),
        (layer(IMAGES, nn.MaxPool2d(2, dilation=2)), "with a dilation"),
        (Case(IMAGES, lambda x: F.max_pool2d(x, 2, return_indices=True)[1]), "indices of max pooling"),
        (Case(ROWS, lambda x: x.norm(3)), "a norm of order 3"),
        (Case(ROWS, lambda x: assigned(x, np.s_[:, x[0] > 0], x[:, :1])), "assignment by a mask"),
        (Case(ROWS, lambda x, table: table(TOKENS), nn.Embedding(5, 2, scale_grad_by_freq=True)), "by_freq"),
        (recurrent(nn.LSTM(4, 3, proj_size=2)), "proj_size"),
        (Case(ROWS, lambda x: x.half() * 3), "float16"),
    ],
)
def test_a_case_that_a_rule_does_not_cover_is_refused(case, words):
    module = Together([case])
    with pytest.raises(Refusal, match=words):
        jax.eval_shape(lambda x: export(module, torch.zeros(1))(arrays_of(module), x, FixedDraws()), jnp.zeros(1))
