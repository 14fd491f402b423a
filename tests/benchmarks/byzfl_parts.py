"""ByzFL for comparisons: single modules of it, without the parts that need torchvision."""

from __future__ import annotations

import importlib
import importlib.util
import sys
import types
from collections.abc import Sequence
from itertools import pairwise
from typing import Any

import numpy as np

LEARNING = {
    "model_name": "fc_mnist",
    "device": "cpu",
    "learning_rate": 0.1,
    "weight_decay": 0.0,
    "milestones": [],
    "learning_rate_decay": 1.0,
    "optimizer_name": "SGD",
}


def load_byzfl(*names: str) -> tuple[Any, ...] | None:
    """Return modules of ByzFL by their names within it, and torch; None if they cannot be imported.

    The package imports its own benchmark, and that torchvision, which fits only one build of torch; an empty
    package in its place keeps both out.
    """
    if "byzfl" not in sys.modules:
        found = importlib.util.find_spec("byzfl")
        if found is None or importlib.util.find_spec("torch") is None:
            return None
        package = types.ModuleType("byzfl")
        package.__path__ = list(found.submodule_search_locations or [])
        sys.modules["byzfl"] = package
    return tuple(importlib.import_module(name) for name in (*(f"byzfl.{name}" for name in names), "torch"))


def make_client(x: np.ndarray, y: np.ndarray, widths: Sequence[int], batch: int) -> Any:
    """Return a client of ByzFL on one thread: a perceptron on records (m, features) with labels (m,)."""
    clients, torch = load_byzfl("fed_framework.client")  # type: ignore[misc]
    torch.set_num_threads(1)
    more = {"loss_name": "CrossEntropyLoss", "LabelFlipping": False, "nb_labels": widths[-1], "momentum": 0.0}
    loader = _loader(torch, x, y, batch)
    client = clients.Client(LEARNING | more | {"training_dataloader": loader, "store_per_client_metrics": False})
    replace_model(client, torch, widths)
    return client


def make_server(x: np.ndarray, y: np.ndarray, widths: Sequence[int], liars: int) -> Any:
    """Return a server of ByzFL that aggregates by a trimmed mean."""
    servers, torch = load_byzfl("fed_framework.server")  # type: ignore[misc]
    rule = {"name": "TrMean", "parameters": {"f": liars}}
    server = servers.Server(
        LEARNING | {"aggregator_info": rule, "pre_agg_list": [], "test_loader": _loader(torch, x, y, 128)}
    )
    replace_model(server, torch, widths)
    return server


def _loader(torch: Any, x: np.ndarray, y: np.ndarray, batch: int) -> Any:
    records = torch.utils.data.TensorDataset(torch.tensor(x), torch.tensor(y.astype(np.int64)))
    return torch.utils.data.DataLoader(records, batch_size=batch, shuffle=True)


def replace_model(side: Any, torch: Any, widths: Sequence[int]) -> None:
    """Give a client or server a perceptron of these widths: ByzFL's own have others."""
    layers = [torch.nn.Linear(*pair) for pair in pairwise(widths)]
    side.model = torch.nn.Sequential(*[part for layer in layers for part in (layer, torch.nn.ReLU())][:-1])
    side.optimizer = torch.optim.SGD(side.model.parameters(), lr=LEARNING["learning_rate"])
    side.scheduler = torch.optim.lr_scheduler.MultiStepLR(side.optimizer, [])
    parameters = sum(parameter.numel() for parameter in side.model.parameters())
    if hasattr(side, "momentum_gradient"):
        side.momentum_gradient = torch.zeros(parameters)
