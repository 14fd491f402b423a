"""Train with each default recipe on several data sets and models, and print a table of accuracies.

    python -m benchmarks.default_rates [SEEDS]

No recipe states a learning rate. Fashion-MNIST is downloaded, unless Debian's ``dataset-fashion-mnist`` is there.
"""

import sys
from statistics import mean
from typing import Any

import simdfl

TASKS = (("digits", "logistic"), ("digits", "cnn"), ("synthetic", "mlp"), ("fashion_mnist", "mlp"))
BASE = {
    "peers": {"count": 6},
    "protocol": {"name": "parameter_server", "steps": 20},
    "learning": {"partition": {"name": "dirichlet", "params": {"alpha": 0.5}}, "evaluate_every": 20},
}
ROUNDS = {"learning.local_steps.count": 5}
LOCAL_SGD = ROUNDS | {"learning.local_steps.optimiser": "sgd"}
GOSSIP = {"protocol.name": "gossip_sgd", "topology": "ring"}
RECIPES: dict[str, dict[str, Any]] = {
    "gradients, nothing stated": {},
    "gradients, `adam`": {"learning.optimiser": "adam"},
    "local steps, nothing stated": ROUNDS,
    "local `sgd` (FedAvg)": LOCAL_SGD,
    "local `adamw`": ROUNDS | {"learning.local_steps.optimiser": "adamw"},
    "local `sgd`, outer `momentum` (FedAvgM)": LOCAL_SGD | {"learning.optimiser": "momentum"},
    "local `sgd`, outer `fedadam`": LOCAL_SGD | {"learning.optimiser": "fedadam"},
    "outer `momentum` with `nesterov` (DiLoCo)": ROUNDS
    | {"learning.optimiser": {"name": "momentum", "params": {"nesterov": True}}},
    "gossip on a ring, gradients": GOSSIP,
    "gossip on a ring, local steps": GOSSIP | ROUNDS,
}


def accuracy(recipe: dict[str, Any], dataset: str, model: str, seed: int) -> float:
    """Return the final test accuracy of one run."""
    changes = recipe | {"learning.dataset": dataset, "learning.model": model, "seed": seed}
    return float(simdfl.simulate(BASE, changes, baselines=False).figures["accuracy"])


def main(seeds: int = 3) -> None:
    """Print the means over seeds as a table in Markdown."""
    print("| recipe |", " | ".join(f"`{dataset}`, `{model}`" for dataset, model in TASKS), "|")
    print("| --- " * (1 + len(TASKS)) + "|")
    for name, recipe in RECIPES.items():
        means = [mean(accuracy(recipe, *task, seed + 1) for seed in range(seeds)) for task in TASKS]
        print(f"| {name} |", " | ".join(f"{100 * one:.0f} %" for one in means), "|", flush=True)


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
