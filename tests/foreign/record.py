"""What the libraries themselves give; ``python -m tests.foreign.record`` writes it to ``recorded.json``.

It needs byzfl, torch, flwr and flwr-datasets.
"""

import json
import os
import random
import runpy
from functools import partial
from importlib.metadata import version
from pathlib import Path
from types import SimpleNamespace

import numpy as np

from tests.benchmarks.byzfl_parts import load_byzfl
from tests.foreign import cases
from tests.foreign.cases import LABELS, PEERS, ROWS, STEPS, F, key, skew

FILE = Path(__file__).with_name("recorded.json")


def byzfl():
    attacks, rules, torch = load_byzfl("attacks", "aggregators")
    rows = ROWS.astype(float)
    for name, params in cases.ATTACKS:
        more = {"f": F} if name.startswith("Optimal") else {}
        more |= {"agg": rules.TrMean(F), "pre_agg_list": [rules.NNM(F)]} if "agg" in params else {}
        yield key(name, params), getattr(attacks, name)(**params | more)(rows[:-F])
    for name, params in cases.AGGREGATORS + cases.PRE_AGGREGATORS:
        rule = getattr(rules, name)(**params)
        yield key(name, params), [np.atleast_2d(rule(scale * rows[:n])).mean(axis=0) for scale, n in STEPS]
    source = Path(attacks.__file__).parents[1] / "fed_framework" / "data_distributor.py"
    distributor = runpy.run_path(source)["DataDistributor"]  # its package would import torchvision
    for name, params in cases.PARTITIONS:
        if name.endswith("niid"):
            yield key(name, params), skew(partial(_distributed, distributor, torch, name, params))


def _distributed(distributor, torch, name, params, seed):
    random.seed(seed)
    np.random.seed(seed)  # noqa: NPY002
    data = torch.utils.data.TensorDataset(torch.tensor(LABELS))
    data.targets = torch.tensor(LABELS)
    shuffled = torch.utils.data.Subset(data, np.random.default_rng(seed).permutation(len(LABELS)).tolist())
    made = distributor(
        params | {"data_distribution_name": name, "nb_honest": PEERS, "data_loader": shuffled, "batch_size": 1}
    )
    made.idx_to_dataloaders = list
    return [np.array(part, int) for part in made.split_data()]


def flwr():
    os.environ["FLWR_TELEMETRY_ENABLED"] = "0"
    from flwr.app import ArrayRecord, MetricRecord, RecordDict
    from flwr.serverapp import strategy

    def reply(row, samples):
        content = RecordDict(
            {"arrays": ArrayRecord([row]), "metrics": MetricRecord({"num-examples": int(samples)})}
        )
        return SimpleNamespace(content=content, has_error=lambda: False)

    for name, params in cases.STRATEGIES:
        made = getattr(strategy, name)(**params)
        rounds = [list(map(reply, scale * ROWS[:n], cases.samples_of(name))) for scale, n in STEPS]
        yield key(name, params), [made.aggregate_train(1, one)[0].to_numpy_ndarrays()[0] for one in rounds]


def flwr_datasets():
    os.environ["FLWR_TELEMETRY_ENABLED"] = "0"
    from datasets import Dataset
    from flwr_datasets import partitioner

    def draw(name, params, seed):
        more = {} if name == "IidPartitioner" else {"partition_by": "label", "seed": seed}
        made = getattr(partitioner, name)(PEERS, **params, **more)
        order = np.random.default_rng(seed).permutation(len(LABELS))  # FederatedDataset shuffles
        made.dataset = Dataset.from_dict({"label": LABELS[order], "at": order})
        return [made.load_partition(peer)[:]["at"] for peer in range(PEERS)]

    for name, params in cases.PARTITIONS:
        if name.endswith("Partitioner"):
            yield key(name, params), skew(partial(draw, name, params))


def torch():
    from torch import nn, optim, tensor

    for name, targets in cases.LOSSES.items():
        yield name, getattr(nn, name)()(tensor(ROWS), tensor(targets)).item()
    optimiser = optim.SGD([tensor(0.0)], lr=0.1)
    schedule, rates = optim.lr_scheduler.CosineAnnealingLR(optimiser, **cases.COSINE), []
    for _ in range(7):
        rates += schedule.get_last_lr()
        optimiser.step()
        schedule.step()
    yield "CosineAnnealingLR", rates


LIBRARIES = {ask.__name__: ask for ask in (byzfl, flwr, flwr_datasets, torch)}

if __name__ == "__main__":
    found = {"versions": {name: version(name) for name in LIBRARIES}}
    found |= {
        name: np.round(np.float64(value), 6).tolist() for ask in LIBRARIES.values() for name, value in ask()
    }
    FILE.write_text(
        "{\n" + ",\n".join(f"{json.dumps(name)}: {json.dumps(found[name])}" for name in found) + "\n}\n"
    )
