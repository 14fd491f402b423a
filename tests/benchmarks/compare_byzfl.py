"""A part of the sweep ``robust_aggregation`` on Fashion-MNIST, in simdfl and in ByzFL.

Run ``python tests/benchmarks/compare_byzfl.py [--seeds 3] [--out docs/figures]``; it needs the extra ``peers``.

Both train the sweep's perceptron from He weights on pixels in [0, 1]. Each draws its own partition,
weights and batches, so they can agree only within the spread of the seeds.
"""

from __future__ import annotations

import argparse
import itertools
import sys
from pathlib import Path

import numpy as np
import pandas as pd
import seaborn as sns
import yaml
from byzfl_parts import LEARNING, load_byzfl, replace_model
from matplotlib.figure import Figure

import simdfl
from benchmarks.figures.style import paper_style, png_bytes
from simdfl.data.loaders.images import load_fashion_mnist
from simdfl.inputs.named_files import data_folder
from simdfl.results.storage.spreadsheets import csv_bytes

SWEEP = Path(__file__).parents[2] / "scenarios/sweeps/robust_aggregation.yaml"
BASE = yaml.safe_load(SWEEP.read_text())["base"]
BYZANTINE = 3
HONEST = BASE["peers"]["count"] - BYZANTINE
RECORDS = {"n_train": 20_000, "n_test": 2_000}
ALPHAS = (10.0, 0.3)
AGGREGATORS = {"median": ("Median", {}), "trimmed_mean": ("TrMean", {"f": BYZANTINE})}
RULES = [*AGGREGATORS, *(f"nnm + {name}" for name in AGGREGATORS)]
ATTACKS = {
    "ipm": ({"epsilon": 2.0}, "InnerProductManipulation", 2.0),
    # ByzFL adds the deviations, and takes them with Bessel's correction.
    "alie": ({"z": 1.5}, "ALittleIsEnough", -1.5 * ((HONEST - 1) / HONEST) ** 0.5),
}
"""Parameters in simdfl; name and factor in ByzFL."""
KEYS = ["alpha", "aggregator", "attack"]


def in_simdfl(data, seeds):
    """Return the accuracies in the order of alphas, rules, attacks and seeds."""
    pairs = [rule.partition(" + ")[::2] for rule in RULES]
    grid = {
        "learning.partition.params.alpha": ALPHAS,
        "protocol.rule": [{"name": first, "then": {"name": then} if then else None} for first, then in pairs],
        "adversaries": [[{"name": name, "count": BYZANTINE, "params": ATTACKS[name][0]}] for name in ATTACKS],
    }
    changes = {
        "learning.dataset": (data.x_train, data.y_train, data.x_test, data.y_test),
        "learning.optimiser.learning_rate": LEARNING["learning_rate"],
        "learning.evaluate_every": BASE["protocol"]["steps"],
    }
    runs = simdfl.vary(BASE, grid, seeds=seeds, changes=changes, workers=1).runs
    return runs.sort_values(["point", "seed"])["accuracy"]


def in_byzfl(data, alpha, rule, attack, seed):
    parts = ("client", "server", "byzantine_client", "data_distributor")
    clients, servers, attackers, distributors, torch = load_byzfl(*(f"fed_framework.{part}" for part in parts))
    torch.set_num_threads(1)
    torch.manual_seed(seed)
    np.random.seed(seed)  # noqa: NPY002 - ByzFL partitions with the global generator

    def loader(x, y):
        records = torch.utils.data.TensorDataset(torch.tensor(x).flatten(1), torch.tensor(y).long())
        records.targets = records.tensors[1]
        return torch.utils.data.DataLoader(records, batch_size=500)

    split = {"data_distribution_name": "dirichlet_niid", "distribution_parameter": alpha, "nb_honest": HONEST}
    split |= {"data_loader": loader(data.x_train, data.y_train), "batch_size": BASE["learning"]["batch_size"]}
    own = {
        "loss_name": "CrossEntropyLoss",
        "LabelFlipping": False,
        "nb_labels": 10,
        "store_per_client_metrics": False,
    }
    own["momentum"] = BASE["learning"]["worker_momentum"]
    shards = distributors.DataDistributor(split).split_data()
    honest = [clients.Client(LEARNING | own | {"training_dataloader": shard}) for shard in shards]
    *mixing, last = rule.split(" + ")
    rules = {
        "aggregator_info": dict(zip(("name", "parameters"), AGGREGATORS[last])),
        "pre_agg_list": [{"name": "NNM", "parameters": {"f": BYZANTINE}} for _ in mixing],
    }
    server = servers.Server(LEARNING | rules | {"test_loader": loader(data.x_test, data.y_test)})
    for side in (server, *honest):
        replace_model(side, torch, [data.x_train[0].size, *BASE["learning"]["model"]["params"]["hidden"], 10])
    for layer in server.model[::2]:
        torch.nn.init.kaiming_normal_(layer.weight, nonlinearity="relu")
        torch.nn.init.zeros_(layer.bias)
    _, name, factor = ATTACKS[attack]
    attacker = attackers.ByzantineClient({"name": name, "f": BYZANTINE, "parameters": {"tau": factor}})
    for _ in range(BASE["protocol"]["steps"]):
        for client in honest:
            client.set_model_state(server.get_dict_parameters())
            client.compute_gradients()
        sent = [client.get_flat_gradients_with_momentum() for client in honest]
        server.update_model_with_gradients(sent + attacker.apply_attack(sent))
    return server.compute_test_accuracy()


def draw(table):
    """Return each library's worst case over the attacks, with the standard deviation of its seeds."""
    cells = table.groupby(["library", *KEYS], sort=False)["accuracy"].agg(["mean", "std"]).mul(100).reset_index()
    worst = cells.loc[cells.groupby(["library", "alpha", "aggregator"], sort=False)["mean"].idxmin()]
    worst["text"] = [f"{mean:.1f} ± {std:.1f}" for mean, std in zip(worst["mean"], worst["std"])]
    figure = Figure(figsize=(7, 2.5), layout="constrained")
    for axes, (library, own) in zip(figure.subplots(1, 2, sharey=True), worst.groupby("library", sort=False)):
        means, texts = (
            own.pivot(index="aggregator", columns="alpha", values=column).loc[RULES, list(ALPHAS)]
            for column in ("mean", "text")
        )
        sns.heatmap(means, annot=texts, fmt="", vmin=0, vmax=100, cmap="YlGnBu_r", cbar=False, lw=1, ax=axes)
        axes.set(title=f"{library}: worst accuracy, %", xlabel="Dirichlet alpha", ylabel="")
    return figure


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seeds", type=int, default=3)
    parser.add_argument("--out", type=Path, default=Path("docs/figures"), help="folder for table and picture")
    arguments = parser.parse_args()
    if load_byzfl() is None:
        sys.exit('ByzFL is missing: pip install -e ".[peers]"')
    data = load_fashion_mnist(np.random.default_rng(0), data_folder(), **RECORDS)
    points = list(itertools.product(ALPHAS, RULES, ATTACKS, range(1, arguments.seeds + 1)))
    rows = [("simdfl", *point, one) for point, one in zip(points, in_simdfl(data, arguments.seeds), strict=True)]
    rows += [("ByzFL", *point, in_byzfl(data, *point)) for point in points]
    table = pd.DataFrame(rows, columns=["library", *KEYS, "seed", "accuracy"])
    (arguments.out / "byzfl.csv").write_bytes(csv_bytes(table, 4))
    with paper_style():
        (arguments.out / "byzfl.png").write_bytes(png_bytes(draw(table)))
    spread = table.groupby([*KEYS, "library"])["accuracy"].agg(["mean", "min", "max"]).unstack("library")
    gaps = spread["mean"]["simdfl"] - spread["mean"]["ByzFL"]
    overlap = spread["min"].max(axis="columns") <= spread["max"].min(axis="columns")
    print(f"The seeds' ranges overlap in {overlap.sum()} of {len(overlap)} settings.")
    print(f"simdfl less ByzFL: {100 * gaps.mean():+.1f} points on average, {100 * gaps.abs().max():.1f} at most.")


if __name__ == "__main__":
    main()
