"""The key ``learning.passes`` in whole runs, the checks of an export, and images or sequences as targets."""

import copy

import numpy as np
import pytest
import torch
from torch import nn
from torch.nn import functional as F

import simdfl
from simdfl.errors import UserError
from simdfl.learning.modules.aten.rules import RULES
from simdfl.learning.task import load_task
from simdfl.rng import Rng
from simdfl.scenario.from_python import load_given
from tests.learning.engine.test_learning_cores import teams  # noqa: F401
from tests.learning.modules.pytorch.test_torch_runs import Alone, in_this_process  # noqa: F401

RNG = np.random.default_rng(0)
X, Y = RNG.random((24, 5, 5, 1), np.float32), np.arange(24) % 2
BASE = {
    "protocol": {"name": "parameter_server", "steps": 3},
    "peers": {"count": 2},
    "learning": {"batch_size": 4, "optimiser": {"name": "sgd", "learning_rate": 0.3}},
}
LOCAL = {"optimiser": {"name": "sgd", "learning_rate": 0.2}}
DP = {"learning.privacy": {"data": "private", "dp": {"unit": "sample", "noise_multiplier": 1.0}}}


class Small(nn.Module):
    """It also computes a layer that nothing reads, which an export drops and which must cost no time."""

    def __init__(self):
        super().__init__()
        self.conv, self.head, self.unread = nn.Conv2d(1, 2, 4), nn.Linear(8, 2), nn.Linear(8, 50)

    def forward(self, x):
        hidden = self.conv(x).tanh().flatten(1)
        self.unread(hidden)
        return self.head(hidden)


class Branching(Small):
    def forward(self, x):
        return super().forward(x if x.sum() > 0 else -x)


def settings(model, changes=(), x=X, y=Y):
    return {"learning.model": model, "learning.dataset": (x[:22], y[:22], x[22:], y[22:])} | dict(changes)


def simulate(model, changes=(), x=X, y=Y, **options):
    return simdfl.simulate(BASE, settings(model, changes, x, y), **{"baselines": False, "twin": False} | options)


def model_for(model, changes=()):
    scenario = load_given(BASE, settings(model, changes), None, ()).scenario
    return load_task(scenario.learning, 2, Rng(0))[2]


def codes(run):
    return {notice.code for notice in run.notices}


@pytest.mark.parametrize(
    "changes",
    [
        {"protocol.name": "verified", "peers.count": 5, "beacon.group": "ideal"},
        {"protocol.name": Alone},
        {"learning.augmentation": "crop_flip", "learning.local_steps": LOCAL | {"epochs": 1}},
        {"learning.local_steps": LOCAL | {"count": 2}, "adversaries": [{"name": "noisy_data", "count": 1}]},
        {"learning.local_steps": LOCAL | {"epochs": 1}, "learning.partition": "iid"},
    ],
    ids=["verified", "own node", "augmented epochs", "poisoned local steps", "epochs with a short last batch"],
)
def test_both_ways_give_the_same_weights_in_the_same_simulated_time(changes):
    by_jax, by_torch = (simulate(Small, changes | {"learning.passes": way}) for way in ("jax", "torch"))
    torch.testing.assert_close(by_torch.weights.state_dict(), by_jax.weights.state_dict(), atol=1e-6, rtol=0)
    assert by_torch.figures["loss"] == pytest.approx(by_jax.figures["loss"], rel=1e-5)
    assert by_torch.figures["simulated_s"] == by_jax.figures["simulated_s"]


@pytest.mark.parametrize("changes", [{}, {"learning.local_steps": LOCAL | {"count": 2}}])
def test_the_number_of_cores_changes_no_bit(changes, teams):  # noqa: F811
    module = nn.Sequential(nn.Conv2d(1, 2, 4), nn.BatchNorm2d(2), nn.Flatten(), nn.Dropout(), nn.Linear(8, 2))
    alone, shared = (simulate(module, changes | {"peers.count": 4}, cores=cores) for cores in (1, 2))
    assert max(teams) == 2
    torch.testing.assert_close(shared.weights.state_dict(), alone.weights.state_dict(), atol=0, rtol=0)


def test_a_full_batch_is_normalised_as_a_whole_also_without_running_statistics():
    x, y = RNG.random((302, 3), np.float32), np.arange(302) % 2
    module = nn.Sequential(nn.BatchNorm1d(3, track_running_stats=False), nn.Linear(3, 2))
    changes = {"learning.dataset": (x[:300], y[:300], x[300:], y[300:]), "learning.batch_size": "full"}
    run = simulate(module, changes | {"learning.passes": "torch", "protocol.steps": 1})
    F.cross_entropy(module(torch.tensor(x[:300])), torch.tensor(y[:300])).backward()
    torch.testing.assert_close(run.weights[1].weight, module[1].weight - 0.3 * module[1].weight.grad)


def test_the_way_follows_from_the_key_and_the_other_settings():
    assert model_for(Small).is_native
    assert not model_for(Small, {"learning.passes": "jax"}).is_native
    assert not model_for(Small, DP).is_native
    with pytest.raises(UserError, match=r"learning\.passes.*by sample"):
        model_for(Small, DP | {"learning.passes": "torch"})


def test_inversion_exports_the_module_and_leaves_the_run_as_it_is():
    inverted = simulate(Small, {"learning.privacy.leakage": {"iterations": 2}})
    torch.testing.assert_close(
        inverted.weights.state_dict(), simulate(Small).weights.state_dict(), atol=0, rtol=0
    )
    with pytest.raises(UserError, match=r"takes a branch.*inversion needs JAX"):
        simulate(Branching, {"learning.privacy.leakage": {"iterations": 2}})


def test_a_refused_export_names_torch_where_the_run_allows_it():
    with pytest.raises(UserError, match="takes a branch") as raised:
        model_for(Branching, {"learning.passes": "jax"})
    assert str(raised.value).endswith("set learning.passes: torch")
    assert model_for(Branching, {"learning.passes": "torch"}).is_native
    with pytest.raises(UserError, match="by sample needs JAX") as raised:
        model_for(Branching, DP)
    assert "learning.passes" not in str(raised.value)


def own_jax_model(input_shape, n_classes):
    return simdfl.learning.MODELS["logistic"](input_shape, n_classes)


@pytest.mark.parametrize("model", ["logistic", own_jax_model])
def test_the_key_is_said_to_have_no_effect_on_a_model_of_jax(model):
    notices = simulate(model, {"learning.passes": "torch"}).notices
    assert ("inert_key", "learning.passes") in {(notice.code, notice.key) for notice in notices}


class Hashing(nn.Module):
    """JAX's integers overflow from the token 4 on, which only one sample has."""

    def __init__(self):
        super().__init__()
        self.table, self.head = nn.Embedding(9, 2), nn.Linear(2, 2)

    def forward(self, tokens):
        return self.head(self.table(tokens).mean(1) * (tokens * 600_000_000 > -1).float().mean(1, True))


def test_an_export_that_differs_on_one_real_sample_is_refused():
    tokens = RNG.integers(3, size=(24, 3))
    tokens[13] = 5
    with pytest.raises(UserError, match=r"another output in JAX.*training samples") as raised:
        simulate(Hashing, {"learning.passes": "jax"}, tokens)
    assert str(raised.value).endswith("set learning.passes: torch")


def test_an_export_that_differs_only_with_the_final_weights_fails_the_run(monkeypatch):
    tanh = RULES["tanh"]
    monkeypatch.setitem(RULES, "tanh", lambda x: tanh(x.clip(-0.6, 0.6)))
    module = nn.Sequential(nn.Flatten(), nn.Linear(25, 2), nn.Tanh())
    nn.init.constant_(module[1].weight, 0.01)
    with pytest.raises(UserError, match=r"with the final weights.*set learning\.passes: torch"):
        simulate(module, {"learning.optimiser.learning_rate": 30})


class Tagging(nn.Module):
    def __init__(self, num_classes):
        super().__init__()
        self.table, self.head = nn.Embedding(9, 4), nn.Linear(4, num_classes)

    def forward(self, tokens):
        return self.head(self.table(tokens))


def by_rows(outputs, targets):
    """Weighs the rows of an image differently, so it needs their shape."""
    return ((outputs - targets) ** 2 * np.arange(4.0, dtype=np.float32)[:, None]).mean()


PIXELS, TOKENS = RNG.random((24, 2, 4, 5), np.float32), RNG.integers(9, size=(24, 3))
MASKS = RNG.integers(4, size=(24, 4, 5))
OWN_LOSS = {"name": by_rows, "task": "regression"}
SHAPED = {
    "an autoencoder": (nn.Conv2d(2, 2, 1), PIXELS, PIXELS, "squared_error", F.mse_loss),
    "a binary mask": (
        nn.Conv2d(2, 1, 1),
        PIXELS,
        np.float32(MASKS > 1),
        "multi_label",
        lambda outputs, y: F.binary_cross_entropy_with_logits(outputs[:, 0], y),
    ),
    "a class for each pixel": (nn.Conv2d(2, 4, 1), PIXELS, MASKS, "cross_entropy", F.cross_entropy),
    "a class for each token": (
        Tagging(3),
        TOKENS,
        TOKENS % 3,
        "cross_entropy",
        lambda outputs, y: F.cross_entropy(outputs.transpose(1, 2), y),
    ),
    "an own loss": (
        nn.Conv2d(2, 2, 1),
        PIXELS,
        PIXELS,
        OWN_LOSS,
        lambda outputs, y: ((outputs - y) ** 2 * torch.arange(4.0)[:, None]).mean(),
    ),
}


@pytest.mark.parametrize(
    ("name", "way"),
    [
        *((name, "torch") for name in SHAPED),
        pytest.param("a class for each pixel", "jax", marks=pytest.mark.slow),
    ],
)
def test_targets_that_are_images_or_sequences_give_torchs_weights(name, way):
    template, x, y, loss, their_loss = SHAPED[name]
    changes = {"learning.loss": loss, "learning.batch_size": "full", "learning.passes": way}
    run = simulate(template, changes | {"learning.partition": np.arange(22).reshape(2, 11).tolist()}, x, y)
    module = copy.deepcopy(template)
    optimiser = torch.optim.SGD(module.parameters(), 0.3)
    for _ in range(3):
        optimiser.zero_grad()
        their_loss(module(torch.tensor(x[:22])), torch.tensor(y[:22])).backward()
        optimiser.step()
    torch.testing.assert_close(run.weights.state_dict(), module.state_dict(), atol=1e-6, rtol=0)
    tested = their_loss(module(torch.tensor(x[22:])), torch.tensor(y[22:])).item()
    assert run.figures["loss"] == pytest.approx(tested, rel=1e-5)


@pytest.mark.parametrize(
    ("model", "y", "loss", "words"),
    [
        (nn.Conv2d(2, 2, 1), np.moveaxis(PIXELS, 1, -1), "squared_error", "order of axes"),
        (nn.Conv2d(2, 3, 1), MASKS, "cross_entropy", r"logits of shape \(4, 4, 5\)"),
        (nn.Conv2d(2, 4, 1), MASKS - (MASKS == 0), "cross_entropy", "the label -1"),
        ("mlp", MASKS, "cross_entropy", "several values for a sample"),
    ],
)
def test_targets_that_do_not_fit_are_refused_for_their_shape(model, y, loss, words):
    with pytest.raises(UserError, match=words):
        simulate(model, {"learning.loss": loss}, PIXELS, y)
