"""Torch's optimisers, schedulers and losses, read into simdfl's own settings.

An option is honoured or refused by name. Torch is imported only to build a class that a scenario names.
"""

import sys
import warnings
from collections.abc import Callable, Mapping
from importlib import import_module
from typing import Any

from simdfl.errors import UserError, on_one_line, unknown_name
from simdfl.inputs.sequences import as_lists
from simdfl.plugins.binding import signature_of

Settings = dict[str, Any]

OPTIMISERS = ("SGD", "Adam", "AdamW")
BOOKKEEPING = {
    *("params", "param_names", "name", "foreach", "fused", "capturable", "differentiable"),
    *("initial_lr", "max_lr", "min_lr", "base_momentum", "max_momentum"),
}
"""Entries of a parameter group that do not change a step; schedulers leave the second row there."""

LOSSES: Mapping[str, tuple[str, tuple[str, ...]]] = {
    "CrossEntropyLoss": ("cross_entropy", ("weight", "label_smoothing")),
    "NLLLoss": ("cross_entropy", ("weight",)),
    "BCEWithLogitsLoss": ("multi_label", ("pos_weight",)),
    "BCELoss": ("multi_label", ()),
    "MSELoss": ("squared_error", ()),
    "L1Loss": ("absolute_error", ()),
    "HuberLoss": ("huber", ("delta",)),
    "SmoothL1Loss": ("huber", ()),
}
"""By torch's class, our loss and the options that it takes under torch's names."""
LOSS_FUNCTIONS = {
    "cross_entropy": "CrossEntropyLoss",
    "nll_loss": "NLLLoss",
    "binary_cross_entropy_with_logits": "BCEWithLogitsLoss",
    "binary_cross_entropy": "BCELoss",
    "mse_loss": "MSELoss",
    "l1_loss": "L1Loss",
    "huber_loss": "HuberLoss",
    "smooth_l1_loss": "SmoothL1Loss",
}
LOSS_DEFAULTS = {"reduction": "mean", "ignore_index": -100, "label_smoothing": 0.0, "delta": 1.0, "beta": 1.0}
"""Those that are not None."""
LOSS_CURES = {
    "reduction": "use the mean, and scale the learning rate",
    "ignore_index": "replace that label by -100, which is always ignored",
    "beta": "use HuberLoss, which with delta = beta is beta times this loss",
}


def torch_class(where: str, module: str, name: str) -> Any:
    """Return a class of one of torch's modules; a scenario that is being read can call nothing else there."""
    try:
        offered = vars(import_module(module))
    except ImportError as error:
        raise UserError(f"{where}: {name} needs torch; run pip install 'simdfl[torch]'") from error
    classes = {key: one for key, one in offered.items() if _is_defined_in(one, module)}
    if name not in classes:
        raise unknown_name(where, name, [key for key in classes if not key.startswith("_")])
    return classes[name]


def _is_defined_in(thing: Any, module: str) -> bool:
    return isinstance(thing, type) and thing.__module__.startswith(module)


def is_optimiser(thing: Any) -> bool:
    """Return whether an object is one of the optimisers that are read; a subclass may step in another way."""
    return is_optimiser_class(type(thing))


def is_optimiser_class(thing: Any) -> bool:
    """Return whether a class is one of the optimisers that are read."""
    return _is_defined_in(thing, "torch.optim") and thing.__name__ in OPTIMISERS


def is_scheduler(thing: Any) -> bool:
    """Return whether an object is a scheduler of torch, or of a subclass."""
    torch = sys.modules.get("torch")
    return torch is not None and isinstance(thing, torch.optim.lr_scheduler.LRScheduler)


def built_optimiser(where: str, kind: Callable[..., Any], options: Mapping[str, Any]) -> Any:
    """Return an optimiser of one stand-in parameter, so that torch checks the options and adds its defaults."""
    torch = import_module("torch")
    return _built(where, kind, [torch.zeros(1, requires_grad=True)], options)


def built_scheduler(where: str, kind: Callable[..., Any], options: Mapping[str, Any], rate: float) -> Any:
    """Return the scheduler that a class or function makes of a stand-in optimiser with this rate."""
    sgd = torch_class(where, "torch.optim", "SGD")
    scheduler = _built(where, kind, built_optimiser(where, sgd, {"lr": rate}), options)
    if not is_scheduler(scheduler):
        raise UserError(f"{where}: returned a {type(scheduler).__name__}; it must be a scheduler of torch")
    return scheduler


def _built(where: str, kind: Callable[..., Any], first: Any, options: Mapping[str, Any]) -> Any:
    try:
        return kind(first, **options)
    except Exception as error:  # whatever torch or the user's function raises
        reason = on_one_line(f"{type(error).__name__}: {error}")
        raise UserError(f"{where}: cannot be built ({reason:.200}); correct its params") from error


def first_rate(optimiser: Any) -> float:
    """Return an optimiser's learning rate from before a scheduler has changed it."""
    group = optimiser.param_groups[0]
    return float(group.get("initial_lr", group["lr"]))


def optimiser_settings(where: str, optimiser: Any, model: Any = None) -> Settings:
    """Return the section of the optimiser that makes the same steps; a `model` names the tensors of its groups.

    Raises
    ------
    UserError
        If it has an option, a state, hooks or parameter groups that ours lack.
    """
    kind = type(optimiser).__name__
    if any(optimiser.state.values()):
        raise UserError(f"{where}: this {kind} has made steps, and its moments are not read; give a new one")
    if optimiser._optimizer_step_pre_hooks or optimiser._optimizer_step_post_hooks:
        raise UserError(
            f"{where}: this {kind} has a hook on its step, which would not run; remove it, or give a function "
            "that returns an optax transformation"
        )
    options = _shared_options(where, optimiser)
    del options["lr"]
    decay = max(options.pop("weight_decay"))
    params = {"weight_decay": decay}
    if kind == "SGD":
        name = "sgd"
        params |= {"momentum": float(options.pop("momentum")), "nesterov": bool(options.pop("nesterov"))}
    else:
        name = "adamw" if options.pop("decoupled_weight_decay") else "adam"
        b1, b2 = options.pop("betas")
        params |= {"b1": float(b1), "b2": float(b2), "eps": float(options.pop("eps"))}
    for option, value in options.items():
        if value:
            raise UserError(
                f"{where}: {kind} has {option}={value!r}, which {name} lacks; leave it out, or give a "
                "function that returns an optax transformation"
            )
    groups = _decay_groups(where, optimiser, model, decay)
    return {"name": name, "learning_rate": first_rate(optimiser), "params": params, "decay_groups": groups}


def _decay_groups(where: str, optimiser: Any, model: Any, largest: float) -> list[Settings]:
    """Return the tensors with less than the `largest` decay: by name if `model` has them, and else by shape."""
    is_module = isinstance(model, sys.modules["torch"].nn.Module)
    names = (
        {id(one): name.replace("_orig_mod.", "") for name, one in model.named_parameters()} if is_module else {}
    )
    decays: dict[str, float] = {}
    for group in optimiser.param_groups:
        decay = float(group["weight_decay"])
        for one in (one for one in group["params"] if one.requires_grad):
            tensor = names.get(id(one), str(tuple(one.shape)))
            if decays.setdefault(tensor, decay) != decay:
                raise UserError(
                    f"{where}: the parameter groups differ in weight_decay for tensors of shape {tensor}; give "
                    "the module that has these parameters as learning.model"
                )
    return [
        {"tensors": [tensor for tensor in decays if decays[tensor] == decay], "factor": decay / largest}
        for decay in sorted(set(decays.values()) - {largest})
    ]


def _shared_options(where: str, optimiser: Any) -> Settings:
    """Return the options of an optimiser's groups, with a list of their decays; refuse other differences."""
    decays = {"weight_decay": [float(group.get("weight_decay", 0)) for group in optimiser.param_groups]}
    first, *others = (
        {key: as_lists(value) for key, value in group.items() if key not in BOOKKEEPING} | decays
        for group in optimiser.param_groups
    )
    # A warm-up sets every present rate to 0, so the groups must also agree in the rate that it leads to.
    differ_in_rate = len({float(group.get("initial_lr", group["lr"])) for group in optimiser.param_groups}) > 1
    for other in others:
        for option in sorted(first.keys() | other.keys()):
            if first.get(option) != other.get(option) or (option == "lr" and differ_in_rate):
                raise UserError(
                    f"{where}: the parameter groups differ in {option}, and only their weight_decay may; use "
                    "one value, or a function that returns an optax transformation with masks"
                )
    return first


def check_covers(where: str, optimiser: Any, model: Any) -> None:
    """Refuse an optimiser that holds some of a module's trainable parameters, but not all."""
    if not isinstance(model, sys.modules["torch"].nn.Module):
        return
    held = {id(one) for group in optimiser.param_groups for one in group["params"]}
    trained = {name: id(one) for name, one in model.named_parameters() if one.requires_grad}
    left_out = [name for name, one in trained.items() if one not in held]
    if 0 < len(left_out) < len(trained):
        raise UserError(
            f"{where}: the optimiser lacks the model's {left_out[0]}, which would be trained too; give it all "
            "parameters, or freeze the others with requires_grad_(False)"
        )


def scheduled_rates(where: str, scheduler: Any, steps: int) -> list[float]:
    """Step a scheduler, and return the rate of each step.

    Raises
    ------
    UserError
        If it needs a metric, ends too early, or changes anything but the learning rate.
    """
    kind = type(scheduler).__name__
    if "metrics" in signature_of(scheduler.step).parameters:
        raise UserError(
            f"{where}: {kind} follows a metric, and the rates must be known before the run; use MultiStepLR"
        )
    begun = _shared_options(where, scheduler.optimizer)
    rates = [float(begun["lr"])]
    with warnings.catch_warnings():
        warnings.filterwarnings("ignore", r".*optimizer\.step\(\)")  # only the scheduler is stepped
        for step in range(1, steps):
            try:
                scheduler.step()
            except Exception as error:  # whatever torch or the user's function raises
                reason = on_one_line(f"{type(error).__name__}: {error}")
                raise UserError(
                    f"{where}: {kind} fails in step {step} ({reason:.200}); let it last the run's {steps} steps"
                ) from error
            options = _shared_options(where, scheduler.optimizer)
            if changed := [option for option in begun if option != "lr" and options[option] != begun[option]]:
                raise UserError(
                    f"{where}: {kind} changes {changed[0]} too, and only the learning rate has a schedule; set "
                    "cycle_momentum=False"
                )
            rates.append(float(options["lr"]))
    return rates


def loss_kind(thing: Any) -> str | None:
    """Return the key in ``LOSSES`` of one of torch's own loss objects, classes or functions."""
    named = thing if hasattr(thing, "__name__") else type(thing)
    if not str(getattr(named, "__module__", "")).startswith("torch.nn."):
        return None
    kind = LOSS_FUNCTIONS.get(named.__name__, named.__name__)
    return kind if kind in LOSSES else None


def loss_options(where: str, loss: Any) -> Settings:
    """Return the arguments with which a loss object was made, and refuse one with hooks."""
    if loss._forward_pre_hooks or loss._forward_hooks or loss._backward_pre_hooks or loss._backward_hooks:
        raise UserError(
            f"{where}: this {type(loss).__name__} has a hook, which would not run; remove it, or write the loss "
            "as a function with jax.numpy"
        )
    return {key: getattr(loss, key) for key in signature_of(type(loss)).parameters if hasattr(loss, key)}


def loss_settings(where: str, kind: str, options: Mapping[str, Any]) -> Settings:
    """Return ``name`` and ``params`` of the loss that equals torch's of this `kind`.

    >>> loss_settings("loss", "NLLLoss", {"weight": [1.0, 9.0], "reduction": "mean"})
    {'name': 'cross_entropy', 'params': {'log_probabilities': True, 'weight': [1.0, 9.0]}}

    Raises
    ------
    UserError
        If an option that ours lacks is not at its default.
    """
    name, honoured = LOSSES[kind]
    params: Settings = {"log_probabilities": True} if kind == "NLLLoss" else {}
    for option, given in options.items():
        value = as_lists(given)
        if value == LOSS_DEFAULTS.get(option):
            continue
        if option not in honoured:
            cure = LOSS_CURES.get(option, "leave it out, or write the loss as a function with jax.numpy")
            raise UserError(f"{where}: {kind} has {option}={value!r:.40}, which {name} lacks; {cure}")
        params[option] = value
    return {"name": name, "params": params}
