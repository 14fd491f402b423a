"""Torch's optimisers, schedulers, losses and checkpoints in a scenario, against torch's own training."""

import argparse
import copy
import os
import subprocess
import sys
from functools import partial

import jax
import numpy as np
import pytest
import torch
from torch import nn, optim
from torch.nn import functional
from torch.optim import lr_scheduler as schedulers

import simdfl
from simdfl.errors import UserError
from simdfl.learning.engine.local_steps import local_step, make_local_steps
from simdfl.learning.losses import make_loss
from simdfl.learning.optimisation.optimisers import make_optimiser
from simdfl.learning.task import first_weights, load_task
from simdfl.protocols.node import Node
from simdfl.rng import Rng
from simdfl.scenario import loads, show
from simdfl.scenario.from_python import load_given, plan_given
from simdfl.scenario.manifest_settings import learning_rate
from simdfl.simulation.unused_settings import foreseen

STEPS = 10
RNG = np.random.default_rng(0)
X = RNG.normal(size=(24, 4)).astype(np.float32)
CLASSES = np.arange(24) % 5 % 3
NUMBERS = (2 * RNG.normal(size=(24, 3))).astype(np.float32)
BITS = (NUMBERS > 1).astype(np.float32)
START = RNG.normal(size=(4, 3)).astype(np.float32)
WEIGHT = torch.tensor([1.0, 4.0, 0.5])


@pytest.fixture(scope="module", autouse=True)
def in_this_process():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(simdfl, "SETTINGS_HOLD", True)
        yield


def stand_in(kind=optim.SGD, lr=0.1, **options):
    return kind([nn.Parameter(torch.tensor(START))], lr, **options)


def loaded(changes, base="quick"):
    return load_given(base, {"protocol.steps": STEPS} | changes, None, ()).scenario


def in_torch(optimiser, scheduler=None, loss=functional.cross_entropy, targets=CLASSES):
    [weights] = optimiser.param_groups[0]["params"]
    for _ in range(STEPS):
        optimiser.zero_grad()
        loss(torch.tensor(X) @ weights, torch.tensor(targets)).backward()
        optimiser.step()
        if scheduler is not None:
            scheduler.step()
    assert np.abs(weights.detach().numpy() - START).max() > 0.01
    return weights.detach().numpy().ravel()


def gradient_of(scenario, targets):
    mean = make_loss(scenario.learning.loss).mean
    return jax.jit(jax.grad(lambda flat: mean(X @ flat.reshape(START.shape), targets)))


PLAIN_GRADIENT = gradient_of(loaded({}), CLASSES)


def in_simdfl(scenario, gradient=PLAIN_GRADIENT):
    section = scenario.learning.optimiser
    optimiser = make_optimiser(section.name, section.params, learning_rate(scenario))
    weights, state = START.ravel(), optimiser.init(START.ravel())
    for _ in range(STEPS):
        weights, state = optimiser.update(weights, state, gradient(weights))
    return weights


def assert_close(ours, theirs):
    np.testing.assert_allclose(ours, theirs, atol=1e-5, rtol=0)


OPTIMISERS = [
    (optim.SGD, {}),
    (optim.SGD, {"momentum": 0.8, "weight_decay": 0.1}),
    (optim.SGD, {"momentum": 0.8, "nesterov": True}),
    (optim.Adam, {}),
    (optim.Adam, {"betas": (0.7, 0.9), "eps": 0.01, "weight_decay": 0.1}),
    (optim.Adam, {"weight_decay": 0.1, "decoupled_weight_decay": True}),
    (optim.AdamW, {}),
]


@pytest.mark.parametrize(("kind", "options"), OPTIMISERS)
def test_an_optimiser_gives_torchs_weights_as_the_outer_and_as_the_local_one(kind, options):
    theirs = stand_in(kind, 0.05, **options)
    rounds = {"count": 2, "optimiser": stand_in(kind, 0.05, **options)}
    scenario = loaded({"learning.optimizer": theirs, "learning.local_steps": rounds})
    expected = in_torch(theirs)
    assert_close(in_simdfl(scenario), expected)
    local = make_local_steps(scenario.learning.local_steps).optimiser
    weights, state = START.ravel(), local.init(START.ravel())
    for _ in range(STEPS):
        weights, state = local_step(local, weights, state, PLAIN_GRADIENT(weights))
    assert_close(weights, expected)


SCHEDULERS = [
    partial(schedulers.StepLR, step_size=3, gamma=0.5),
    partial(schedulers.MultiStepLR, milestones=[2, 7]),
    partial(schedulers.ExponentialLR, gamma=0.8),
    partial(schedulers.LinearLR, start_factor=0.1, total_iters=4),
    partial(schedulers.ConstantLR, total_iters=3),
    partial(schedulers.PolynomialLR, total_iters=8, power=2),
    partial(schedulers.CosineAnnealingLR, T_max=6, eta_min=0.01),
    partial(schedulers.CosineAnnealingWarmRestarts, T_0=3, T_mult=2),
    partial(schedulers.OneCycleLR, max_lr=0.4, total_steps=STEPS, cycle_momentum=False),
    partial(schedulers.CyclicLR, base_lr=0.02, max_lr=0.2, step_size_up=3, cycle_momentum=False),
    partial(schedulers.LambdaLR, lr_lambda=lambda step: min(1, step / 4)),
    partial(schedulers.MultiplicativeLR, lr_lambda=lambda step: 0.9),
    lambda opt: schedulers.SequentialLR(
        opt, [schedulers.LinearLR(opt, 0.2, total_iters=3), schedulers.CosineAnnealingLR(opt, 7)], [3]
    ),
    lambda opt: schedulers.ChainedScheduler([schedulers.ConstantLR(opt), schedulers.ExponentialLR(opt, 0.9)]),
]


@pytest.mark.parametrize("make", SCHEDULERS)
def test_a_scheduler_gives_torchs_weights_and_is_left_unstepped(make):
    optimiser = stand_in(lr=0.2, momentum=0.5)
    scheduler = make(optimiser)
    scenario = loaded({"learning.optimiser": {"name": optimiser, "scheduler": scheduler}})
    assert loaded({"learning.optimiser.schedule": scheduler}) == scenario
    unbuilt = {
        "name": "sgd",
        "learning_rate": 0.2,
        "params": scenario.learning.optimiser.params,
        "schedule": make,
    }
    assert loaded({"learning.optimiser": unbuilt}) == scenario
    assert_close(in_simdfl(scenario), in_torch(optimiser, scheduler))


@pytest.mark.parametrize(
    ("section", "make"),
    [
        ("{name: StepLR, params: {step_size: 3, gamma: 0.5}}", SCHEDULERS[0]),
        ("{name: MultiStepLR, params: {milestones: [7, 2]}}", SCHEDULERS[1]),
        ("{name: ExponentialLR, params: {gamma: 0.8}}", SCHEDULERS[2]),
        ("{name: torch.optim.lr_scheduler.ConstantLR, params: {total_iters: 3}}", SCHEDULERS[4]),
        (f"{{name: '{__name__}:halving', params: {{every: 3}}}}", SCHEDULERS[0]),
    ],
)
def test_a_file_names_torchs_classes(section, make):
    optimiser = "name: torch.optim.AdamW, lr: 0.05, params: {betas: [0.8, 0.9]}"
    text = f"name: x\nprotocol: {{steps: 10}}\nlearning: {{optimizer: {{{optimiser}, scheduler: {section}}}}}"
    theirs = stand_in(optim.AdamW, 0.05, betas=(0.8, 0.9))
    assert_close(in_simdfl(loads(text).scenario), in_torch(theirs, make(theirs)))


def halving(optimizer, every):
    return schedulers.StepLR(optimizer, every, 0.5)


def one_cycle(optimizer, every):
    return schedulers.OneCycleLR(optimizer, 0.4, every, cycle_momentum=False)


@pytest.mark.parametrize(
    ("name", "count"), [(one_cycle, 1), (f"{__name__}:one_cycle", 1), (halving, 0), (f"{__name__}:halving", 0)]
)
def test_a_learning_rate_that_a_scheduler_replaces_gets_a_notice(name, count):
    optimiser = {"learning_rate": 0.3, "schedule": {"name": name, "params": {"every": STEPS}}}
    given = load_given({"protocol.steps": STEPS}, {"learning.optimiser": optimiser}, None, ())
    keys = [notice.key for notice in (*given.notices, *foreseen(given.scenario))]
    assert keys.count("learning.optimiser.learning_rate") == count


@pytest.mark.parametrize(
    ("loss", "targets"),
    [
        (nn.CrossEntropyLoss(), CLASSES),
        (nn.CrossEntropyLoss(WEIGHT), CLASSES),
        (nn.CrossEntropyLoss(label_smoothing=0.2), CLASSES),
        (partial(functional.cross_entropy, weight=WEIGHT, label_smoothing=0.2), CLASSES),
        (nn.NLLLoss(WEIGHT), CLASSES),
        (nn.BCEWithLogitsLoss(), BITS),
        (nn.BCEWithLogitsLoss(pos_weight=WEIGHT), BITS),
        (nn.BCEWithLogitsLoss(pos_weight=torch.tensor(3.0)), BITS),
        (functional.mse_loss, NUMBERS),
        (nn.L1Loss(), NUMBERS),
        (nn.HuberLoss(delta=2.0), NUMBERS),
        (nn.SmoothL1Loss(), NUMBERS),
    ],
)
def test_a_loss_gives_torchs_value_and_weights(loss, targets):
    def theirs(outputs, wanted):
        return loss(outputs.log_softmax(-1) if isinstance(loss, nn.NLLLoss) else outputs, wanted)

    scenario = loaded({"learning.loss": loss, "learning.optimiser": stand_in()})
    value = make_loss(scenario.learning.loss).mean(X @ START, targets)
    assert_close(value, theirs(torch.tensor(X @ START), torch.tensor(targets)))
    assert_close(in_simdfl(scenario, gradient_of(scenario, targets)), in_torch(stand_in(), None, theirs, targets))


@pytest.mark.parametrize(
    "given",
    [
        {"name": optim.AdamW, "learning_rate": 0.02, "params": {"eps": 1e-4}},
        {"name": "torch.optim:AdamW", "params": {"lr": 0.02, "eps": 1e-4}},
        partial(optim.AdamW, lr=0.02, eps=1e-4),
        {"lr": 0.02, "params": {"epsilon": 1e-4}, "name": stand_in(optim.AdamW, 0.5)},
        optim.AdamW([{"params": [nn.Parameter(torch.ones(1))]} for _ in range(2)], 0.02, eps=1e-4, foreach=True),
    ],
)
def test_other_spellings_of_an_optimiser_mean_the_same(given):
    assert loaded({"learning.optimiser": given}) == loaded(
        {"learning.optimiser": stand_in(optim.AdamW, 0.02, eps=1e-4)}
    )


def test_an_object_replaces_what_the_scenario_had_and_later_changes_override_it():
    earlier = {"name": "sgd", "learning_rate": 0.7, "params": {"momentum": 0.5}}
    base = {"learning": {"optimiser": earlier, "loss": {"params": {"label_smoothing": 0.1}}}}
    learning = loaded({"learning.optimiser": stand_in(), "learning.loss": nn.CrossEntropyLoss()}, base).learning
    assert (learning.optimiser.learning_rate, learning.optimiser.params["momentum"]) == (0.1, 0)
    assert learning.loss.params == {}
    scheduler = schedulers.ExponentialLR(stand_in(optim.Adam), 0.5)
    scheduled = loaded({"learning.optimiser.schedule": scheduler}, base).learning.optimiser
    assert (scheduled.name, scheduled.learning_rate) == ("sgd", 0.1)
    grid = {"learning.optimiser.learning_rate": [0.3], "protocol.steps": [2, 3]}
    runs = plan_given({"learning.optimiser.schedule": scheduler}, {"name": "x", "grid": grid}).runs
    sections = [run.scenario.learning.optimiser for run in runs]
    assert [(one.name, one.learning_rate, one.schedule.params["factors"]) for one in sections] == [
        ("adam", 0.3, [1, 0.5]),
        ("adam", 0.3, [1, 0.5, 0.25]),
    ]


def test_an_optimisers_rate_holds_beside_a_scheduler_of_another():
    given = {"schedule": schedulers.ExponentialLR(stand_in(lr=1.0), 0.5), "name": stand_in(optim.Adam, 0.02)}
    assert loaded({"learning.optimiser": given}).learning.optimiser.learning_rate == 0.02


def test_a_sweeps_section_with_a_scheduler_replaces_the_scenarios_whole():
    sections = [{"schedule": schedulers.ExponentialLR(stand_in(optim.Adam, 0.02), 0.5)}]
    [run] = plan_given(
        {"learning.optimiser": "sgd"}, {"name": "x", "grid": {"learning.optimiser": sections}}
    ).runs
    assert (run.scenario.learning.optimiser.name, run.scenario.learning.optimiser.learning_rate) == ("adam", 0.02)


def test_a_sweep_over_objects_resumes_whatever_weights_they_hold():
    def digest():
        optimisers = [optim.SGD(nn.Linear(2, 2).parameters(), rate) for rate in (0.1, 0.2)]
        plan = plan_given("quick", {"name": "x", "grid": {"learning.optimiser": optimisers}})
        assert [run.scenario.learning.optimiser.learning_rate for run in plan.runs] == [0.1, 0.2]
        return plan.digest

    assert digest() == digest()


def stepped():
    optimiser = stand_in(optim.Adam)
    in_torch(optimiser)
    return optimiser


def two_groups(**second):
    return optim.SGD([{"params": [nn.Parameter(torch.ones(1))]} | options for options in ({}, second)], 0.1)


def with_hook(thing, kind):
    getattr(thing, f"register_{kind}_hook")(lambda *_: None)
    return thing


class Clipping(optim.SGD):
    pass


class Focal(nn.CrossEntropyLoss):
    pass


@pytest.mark.parametrize(
    ("key", "make", "named"),
    [
        ("optimiser", lambda: stand_in(optim.Adam, amsgrad=True), "amsgrad"),
        ("optimiser", lambda: stand_in(momentum=0.9, dampening=0.1), "dampening"),
        ("optimiser", lambda: stand_in(maximize=True), "maximize"),
        ("optimiser", lambda: two_groups(weight_decay=0.1), "weight_decay for tensors of shape"),
        ("optimiser", lambda: two_groups(lr=0.2), "groups differ in lr"),
        ("optimiser", stepped, "has made steps"),
        ("optimiser", lambda: with_hook(stand_in(), "step_pre"), "hook"),
        ("optimiser.schedule", lambda: schedulers.StepLR(with_hook(stand_in(), "step_post"), 2), "hook"),
        ("optimiser.schedule", lambda: lambda o: schedulers.StepLR(o, 2), "first parameter optimizer"),
        ("loss", lambda: with_hook(nn.CrossEntropyLoss(), "forward"), "hook"),
        ("optimiser", lambda: {"name": optim.SGD, "lr": 0.2, "params": {"lr": 0.3}}, "params.lr"),
        ("optimiser", lambda: {"name": optim.SGD, "params": {"moment": 0.3}}, "moment"),
        ("optimiser.schedule", lambda: schedulers.ReduceLROnPlateau(stand_in()), "ReduceLROnPlateau"),
        ("optimiser.schedule", lambda: schedulers.OneCycleLR(stand_in(), 1.0, STEPS), "cycle_momentum"),
        ("optimiser.schedule", lambda: schedulers.OneCycleLR(stand_in(optim.Adam), 1.0, STEPS), "betas"),
        (
            "optimiser.schedule",
            lambda: schedulers.OneCycleLR(stand_in(), 1.0, 5, cycle_momentum=False),
            "10 steps",
        ),
        ("optimiser.schedule", lambda: schedulers.LambdaLR(two_groups(), [bool, float]), "groups differ in lr"),
        ("optimiser.schedule", lambda: schedulers.StepLR(stand_in(optim.RMSprop), 2), "RMSprop"),
        ("optimiser.schedule", lambda: "SteppLR", "StepLR"),
        ("loss", lambda: nn.CrossEntropyLoss(reduction="sum"), "reduction"),
        ("loss", lambda: nn.CrossEntropyLoss(ignore_index=0), "ignore_index"),
        ("loss", lambda: nn.BCEWithLogitsLoss(WEIGHT), "weight"),
        ("loss", lambda: {"name": nn.SmoothL1Loss, "params": {"beta": 0.5}}, "beta"),
    ],
)
def test_what_cannot_be_honoured_is_refused_by_name(key, make, named):
    with pytest.raises(UserError, match=rf"learning\.{key}: .*{named}"):
        loaded({f"learning.{key}": make()})


def test_a_subclass_is_not_taken_for_torchs_own():
    with pytest.raises(UserError, match="Clipping"):
        in_simdfl(loaded({"learning.optimiser": stand_in(Clipping)}))
    with pytest.raises(UserError, match="Focal"):
        make_loss(loaded({"learning.loss": Focal()}).learning.loss)


def test_advice_for_an_object_that_is_not_read_keeps_its_options():
    with pytest.raises(UserError, match="learning rate and options"):
        in_simdfl(loaded({"learning.optimiser": stand_in(optim.RMSprop)}))
    with pytest.raises(UserError, match="weights"):
        make_loss(loaded({"learning.loss": f"{__name__}:NAMED_LOSS"}).learning.loss)


NAMED_LOSS = nn.CrossEntropyLoss(WEIGHT)


def test_an_optimiser_of_a_part_of_the_model_is_refused_until_the_rest_is_frozen():
    module = nn.Sequential(nn.Linear(4, 4), nn.Linear(4, 3))
    changes = {"learning.optimiser": optim.SGD(module[1].parameters(), 0.1), "learning.model": module}
    with pytest.raises(UserError, match=r"lacks the model's 0\.weight"):
        loaded(changes)
    module[0].requires_grad_(False)
    assert loaded(changes).learning.optimiser.name == "sgd"


class Descending(Node):
    def run(self):
        x = self.initial_weights
        for _ in range(STEPS):
            x = self.descend(x, (yield from self.gradient(x)))
            self.finish(x)


def recipe(module):
    optimiser = optim.AdamW(module.parameters(), 0.05, eps=1e-6)
    return (
        optimiser,
        schedulers.CosineAnnealingLR(optimiser, STEPS),
        nn.CrossEntropyLoss(WEIGHT, label_smoothing=0.1),
    )


@pytest.mark.parametrize("protocol", ["all_reduce", "gossip_sgd", Descending, "parameter_server"])
def test_a_whole_run_gives_torchs_weights(protocol):
    """All peers have all samples. At the server, the recipe is the local one, and a round is one step."""
    torch.manual_seed(0)
    module = nn.Linear(4, 3)
    optimiser, scheduler, loss = recipe(module)
    learning = {"model": module, "dataset": (X, CLASSES, X, CLASSES), "batch_size": "full", "loss": loss}
    learning["optimiser"] = {"name": optimiser, "schedule": scheduler}
    if protocol == "parameter_server":
        learning["local_steps"] = {"count": 1, "optimiser": learning["optimiser"]}
        learning["optimiser"] = {"name": "sgd", "learning_rate": 1.0}
    scenario = {"protocol": {"name": protocol, "steps": STEPS}, "peers.count": 2}
    scenario |= {"topology": "complete"} if protocol in ("gossip_sgd", Descending) else {}
    ours = simdfl.simulate(scenario | {"learning": learning}).weights
    for _ in range(STEPS):
        optimiser.zero_grad()
        loss(module(torch.tensor(X)), torch.tensor(CLASSES)).backward()
        optimiser.step()
        scheduler.step()
    torch.testing.assert_close(ours.state_dict(), module.state_dict(), atol=1e-5, rtol=0)


@pytest.mark.slow
def test_a_stored_recipe_is_portable_and_audits_in_a_process_without_torch(tmp_path):
    optimiser, scheduler, _ = recipe(nn.Linear(1, 1))
    learning = {"optimiser": optimiser, "optimiser.schedule": scheduler, "model": "logistic"}
    learning["dataset"] = {"name": "synthetic", "params": {"dim": 4, "n_train": 60, "n_test": 20}}
    learning["loss"] = nn.CrossEntropyLoss(torch.arange(1.0, 5), label_smoothing=0.1)
    learning["initial_weights"] = [torch.eye(4), torch.zeros(4)]
    changes = {"learning": learning, "protocol": {"steps": 3, "arithmetic": "portable"}}
    run = simdfl.simulate("quick", changes, twin=False)
    folder = run.save(tmp_path / "run")
    assert "object:" not in show(loaded(changes))
    audit = f"simdfl.audit({str(folder)!r}, level=2, head={run.head!r}).verdict"
    script = f"import sys; sys.modules['torch'] = None; import simdfl; print({audit})"
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=False)
    assert done.stdout.strip() == "clean", done.stderr


@pytest.fixture(scope="module")
def normed():
    """Return a module with statistics and over ten tensors, its scenario, and the model of that."""
    module = nn.Sequential(nn.Linear(4, 4), nn.BatchNorm1d(4), nn.Linear(4, 4), nn.Linear(4, 3))
    learning = {"model": copy.deepcopy(module), "dataset": (X, CLASSES, X, CLASSES)}
    model = load_task(loaded({"learning": learning}, {}).learning, 2, Rng(0))[2]
    for parameter in module.parameters():
        parameter.data = torch.randn_like(parameter).bfloat16().float()
    return module, model


def read(model, weights):
    return first_weights(loaded({"learning.initial_weights": weights}).learning, model, Rng(0))


CHECKPOINTS = {
    "state_dict": lambda module, file: torch.save(module.state_dict(), file),
    "bfloat16": lambda module, file: torch.save(copy.deepcopy(module).bfloat16().state_dict(), file),
    "parameters": lambda module, file: torch.save(list(module.parameters()), file),
    "DataParallel": lambda module, file: torch.save(nn.DataParallel(module).state_dict(), file),
    "with more": lambda module, file: torch.save(
        {"epoch": 3, "loss": torch.ones(()), "model": module.state_dict(), "optimizer": stepped().state_dict()},
        file,
    ),
    "npz by name": lambda module, file: np.savez(file, **module.state_dict()),
    "npz of Flower": lambda module, file: np.savez(file, *module.state_dict().values()),
}


@pytest.mark.parametrize("form", [*CHECKPOINTS, "object", "module"])
def test_a_checkpoint_gives_the_modules_weights(form, normed, tmp_path):
    module, model = normed
    given = {"object": module.state_dict(), "module": module}.get(form, tmp_path / "checkpoint.bin")
    if form in CHECKPOINTS:
        with given.open("wb") as file:
            CHECKPOINTS[form](module, file)
    assert read(model, given).tolist() == nn.utils.parameters_to_vector(module.parameters()).tolist()


def test_a_checkpoint_that_torch_cannot_load_safely_is_refused(normed, tmp_path):
    module, model = normed
    torch.save(module.state_dict(), tmp_path / "old.pt", _use_new_zipfile_serialization=False)
    with pytest.raises(UserError, match=r"could run code; write it with torch\.save"):
        read(model, tmp_path / "old.pt")


def test_a_checkpoint_in_python_is_read_like_its_file(normed):
    module, model = normed
    state, weights = module.state_dict(), nn.utils.parameters_to_vector(module.parameters()).tolist()
    assert read(model, {"model": state, "epoch": 3, "optimizer": stepped().state_dict()}).tolist() == weights
    assert read(model, {"best": {"net": module, "accuracy": np.float64(0.5)}}).tolist() == weights
    with pytest.raises(UserError, match="twice"):
        read(model, {"model": state, "ema": state})


def test_a_checkpoints_statistics_are_refused_where_a_momentum_of_0_would_keep_others():
    module = nn.Sequential(nn.BatchNorm1d(4), nn.BatchNorm1d(4, momentum=0), nn.Linear(4, 3))
    learning = {"model": module, "dataset": (X, CLASSES, X, CLASSES), "passes": "torch"}
    model = load_task(loaded({"learning": learning}, {}).learning, 2, Rng(0))[2]
    read(model, module.state_dict() | {"0.running_mean": torch.ones(4), "1.num_batches_tracked": torch.tensor(9)})
    with pytest.raises(UserError, match=r"other values for the frozen 1\.running_mean"):
        read(model, module.state_dict() | {"1.running_mean": torch.ones(4)})


class Planted:
    def __init__(self, folder):
        self.folder = str(folder)

    def __reduce__(self):
        return os.mkdir, (self.folder,)


def test_a_checkpoint_runs_no_code_and_is_not_called_damaged(normed, tmp_path):
    (module, model), file = normed, tmp_path / "checkpoint.pt"
    state = module.state_dict()
    for content, named in [
        (state | {"more": Planted(tmp_path / "made")}, "could run code"),
        (module, "pickled .*Sequential"),
        ({"model": state, "args": argparse.Namespace()}, "pickled argparse.Namespace"),
        ({"model": state, "ema": state}, "twice"),
        ({"epoch": 3}, "no tensors"),
    ]:
        torch.save(content, file)
        with pytest.raises(UserError, match=named):
            read(model, file)
    assert not (tmp_path / "made").exists()
