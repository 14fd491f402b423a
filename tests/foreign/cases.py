"""Other libraries' names with parameters, and the inputs on which they are compared."""

import numpy as np

ROWS = (3 * np.sin(np.arange(1, 40) ** 2.0).reshape(13, 3) + [1, 0, -2]).astype(np.float32)
F = 3
STEPS = [(1, 13), (70, 10), (-1, 9)]
"""Scale and number of the rows that are present in three steps of one aggregator."""
LABELS = np.arange(120) * 7 % 5
PEERS = 6

ATTACKS = [
    ("SignFlipping", {}),
    *(
        (name, params)
        for name in ("InnerProductManipulation", "ALittleIsEnough")
        for params in ({}, {"tau": 3.0})
    ),
    *(
        (f"Optimal_{name}", params)
        for name in ("InnerProductManipulation", "ALittleIsEnough")
        for params in (
            {"evals": 5},
            {"agg": "TrMean", "pre_agg_list": [{"name": "NNM"}], "delta": 0.5, "start": 0.1, "ratio": 0.6},
        )
    ),
    ("Mimic", {"epsilon": 2}),
]
PRE_AGGREGATORS = [
    ("Clipping", {}),
    ("Clipping", {"c": 3.0}),
    ("NNM", {"f": F}),
    ("ARC", {"f": F}),
    ("Bucketing", {"s": 1}),
]
AGGREGATORS = [
    *((name, {}) for name in ("Average", "Median", "CenteredClipping", "GeometricMedian")),
    *((name, {"f": F}) for name in ("TrMean", "MDA", "Meamed", "Krum", "MultiKrum")),
    ("CenteredClipping", {"tau": 1.5, "L": 3}),
    ("MoNNA", {"f": F, "idx": 2}),
]
CONVERTED = {
    "GeometricMedian": ("rfa", {"T": 3, "nu": 0.1, "start": "zero"}),
    "Krum": ("krum", {"neighbours": "n-f-1"}),
    "MultiKrum": ("multi_krum", {"neighbours": "n-f-1", "m": 13 - F, "out_of": 13}),
}
"""ByzFL's names that are ours too, as the manual converts them."""
STRATEGIES = [
    *((name, {}) for name in ("FedAvg", "FedMedian", "FedTrimmedAvg")),
    ("FedTrimmedAvg", {"beta": 0.35}),
    ("Krum", {"num_malicious_nodes": F}),
    ("MultiKrum", {"num_malicious_nodes": F, "num_nodes_to_select": 4}),
]
PARTITIONS = [
    ("extreme_niid", {}),
    ("gamma_similarity_niid", {"distribution_parameter": 0.5}),
    ("dirichlet_niid", {"distribution_parameter": 0.9}),
    ("IidPartitioner", {}),
    ("DirichletPartitioner", {"alpha": 2.0}),
    ("PathologicalPartitioner", {"num_classes_per_partition": 2}),
    *(
        ("PathologicalPartitioner", {"num_classes_per_partition": 2, "class_assignment_mode": mode})
        for mode in ("deterministic", "first-deterministic")
    ),
]
LOSSES = {
    "MSELoss": ROWS[::-1].copy(),
    "BCEWithLogitsLoss": (ROWS[::-1] > 0).astype(np.float32),
    "CrossEntropyLoss": np.arange(13) % 3,
}
"""With the targets of the outputs ``ROWS``."""
COSINE = {"T_max": 6, "eta_min": 0.01}


def samples_of(name):
    return np.arange(1, 14) if name == "FedAvg" else np.ones(13, int)


def key(name, params):
    return " ".join([name, *(f"{key}={value}" for key, value in params.items())])


def skew(draw):
    """Return the means over 200 partitions of the least size, the largest, and a peer's largest class."""
    partitions = [draw(seed) for seed in range(200)]
    counts = np.array([[np.bincount(LABELS[part], minlength=5) for part in parts] for parts in partitions])
    return [counts.sum(2).min(1).mean(), counts.sum(2).max(1).mean(), counts.max(2).mean()]
