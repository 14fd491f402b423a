"""What a module's passes show that its author has probably not meant."""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

import torch

from simdfl.learning.modules.adapter import Refusal
from simdfl.learning.modules.aten.graph import Graph, Step
from simdfl.learning.modules.aten.rules import RANDOM
from simdfl.learning.modules.pytorch.places import place_of_function
from simdfl.notices import Notice

DROPOUT = {"native_dropout", "bernoulli.p"}
NOISE = {name for name in RANDOM if name.startswith("rand")}


class Draw(NamedTuple):
    """Random numbers that a pass draws: the user's line, and whether they are a mask."""

    place: str
    is_dropout: bool


def draws_in(graph: Graph) -> list[Draw]:
    """Return the random draws of an exported pass."""
    return [Draw(step.place, step.operator in DROPOUT) for step in graph.steps if _draws(step)]


def notices_about(where: str, module: torch.nn.Module, in_evaluation: Iterable[Draw]) -> Iterator[Notice]:
    """Yield the notices about a module in the modes in which it came."""
    loaded = [path for path, part in module.named_modules() if module.training and _seems_loaded(part)]
    if loaded:
        yield Notice(
            f"{where}: {loaded[0]} has trained parameters but is in evaluation mode, so its dropout stays off "
            "and its BatchNorm keeps the stored statistics; unless that is meant, call train() on it.",
            "trained_in_evaluation_mode",
            where,
        )
    for draw in in_evaluation:
        what, cure = "applies dropout", "pass training=self.training"
        if not draw.is_dropout:
            what, cure = "draws random numbers", "draw them only if self.training"
        yield Notice(
            f"{where}: {draw.place} {what} in evaluation too, so the reported metrics are those of one fixed "
            f"draw and the trained module answers at random; unless that is meant, {cure}.",
            "random_in_evaluation",
            where,
        )


def _seems_loaded(part: torch.nn.Module) -> bool:
    """Return whether a group of layers is in evaluation mode but not frozen, as loaders of backbones leave it."""
    is_group = any(True for _ in part.children())
    return is_group and not part.training and any(one.requires_grad for one in part.parameters())


def _draws(step: Step) -> bool:
    if step.operator == "native_dropout":
        _, rate, is_training = step.arguments
        return bool(rate and is_training)
    return step.operator in DROPOUT | NOISE


def no_gradient(module: torch.nn.Module) -> Refusal:
    """Return the refusal of an output that depends on no trained parameter."""
    return Refusal(f"{place_of_function(module.forward)} returns something without a gradient; return the logits")


def lost_batch(graph: Graph, size: int, returned: tuple[int, ...]) -> Refusal:
    """Return the refusal of an output without a row for each sample, with the reshaping that has lost them."""
    shapes = {step.result: step.tensor.shape for step in graph.steps if step.tensor} | {graph.batch: (size,)}
    outcome = f"for a batch of {size}, the module returns shape {returned}"
    for step in reversed(graph.steps):
        if step.operator != "view" or shapes[step.result][:1] == (size,):
            continue
        if shapes.get(step.arguments[0].name, ())[:1] == (size,):
            return Refusal(
                f"{step.place} reshapes the batch to {shapes[step.result]}, so that {outcome}; keep the first "
                "axis, as x.flatten(1) does, and give the next layer the width that results"
            )
    return Refusal(f"{outcome}; return one row for each sample, whatever the size of the batch")
