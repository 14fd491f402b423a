"""What to write in place of torch's optimisers and losses, which cannot run in JAX. Torch is not imported.

A scenario reads the usual ones itself, see :mod:`simdfl.plugins.torch_recipes`; they get here only past it.
"""

from typing import Any

from simdfl.errors import UserError
from simdfl.plugins.torch_recipes import is_scheduler

OPTIMISERS = {
    "SGD": ("sgd", "momentum, nesterov and weight_decay keep their names in params"),
    "Adam": ("adam", "torch's default is eps: 1.0e-8 in params, and its betas are b1 and b2"),
    "AdamW": ("adamw", "torch's defaults are eps: 1.0e-8 and weight_decay: 0.01 in params"),
    "Muon": ("optax.contrib:muon", "its parameters and defaults are optax's, and Adam trains all but matrices"),
    **{
        name: (f"optax:{name.lower()}", "its parameters and defaults are optax's")
        for name in ("Adadelta", "Adafactor", "Adagrad", "Adamax", "NAdam", "RAdam", "RMSprop", "Rprop")
    },
}
LOSSES = {
    **dict.fromkeys(("CrossEntropyLoss", "cross_entropy", "NLLLoss", "nll_loss"), "cross_entropy"),
    **dict.fromkeys(("MSELoss", "mse_loss"), "squared_error"),
    **dict.fromkeys(("BCELoss", "binary_cross_entropy"), "multi_label"),
    **dict.fromkeys(("BCEWithLogitsLoss", "binary_cross_entropy_with_logits"), "multi_label"),
}


def refuse_torch_optimiser(where: str, thing: Any) -> None:
    """Raise a :class:`UserError` with the equivalent if `thing` is an optimiser of torch, or its class."""
    kind = thing if isinstance(thing, type) else type(thing)
    if not any(base.__module__.startswith("torch.optim") for base in kind.__mro__):
        return
    if is_scheduler(thing):
        raise UserError(f"{where}.name: {kind.__name__} is a scheduler; give it as {where}.schedule")
    refusal = f"{where}.name: {kind.__name__} is an optimiser for torch, and simdfl computes in JAX"
    if kind.__name__ not in OPTIMISERS:
        raise UserError(f"{refusal}; use sgd, adam, adamw or one of optax, such as optax:lion")
    name, remark = OPTIMISERS[kind.__name__]
    if thing is not kind:  # the name alone would drop what the object holds
        raise UserError(f"{refusal}; use {name}, and give it this one's learning rate and options ({remark})")
    raise UserError(f"{refusal}; use {name} ({remark})")


def refuse_torch_loss(where: str, thing: Any) -> None:
    """Raise a :class:`UserError` with the equivalent if `thing` is a loss of torch, or a module of one's own."""
    kind = thing if isinstance(thing, type) else type(thing)
    if not any(str(getattr(one, "__module__", "")).startswith("torch.nn.") for one in (thing, *kind.__mro__)):
        return
    given = getattr(thing, "__name__", type(thing).__name__)
    refusal = f"{where}.name: {given} is a loss for torch, and simdfl computes in JAX"
    if given not in LOSSES or not str(thing.__module__).startswith("torch.nn."):
        raise UserError(f"{refusal}; write it as a function (outputs, targets) with jax.numpy")
    if not hasattr(thing, "__name__"):
        raise UserError(f"{refusal}; use {LOSSES[given]}, and give it this one's weights and options as params")
    raise UserError(f"{refusal}; use {LOSSES[given]}")
