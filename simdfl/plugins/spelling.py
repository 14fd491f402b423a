"""Names as people write them: any letter case, dashes, American spelling, and other libraries' names.

A name that is known exactly always means itself. Another spelling counts only if it fits one known name.
"""

import difflib
import re
from collections.abc import Collection, Mapping
from functools import lru_cache

SPELLINGS = (("iz", "is"), ("yz", "ys"), ("bour", "bor"), ("viour", "vior"), ("centred", "centered"))
"""Letters that differ between American and British English."""

SYNONYMS: Mapping[str, str] = {
    # Keys of a scenario, and parameters
    "adversaries": "attacks attack attackers adversary byzantine",
    "peers": "clients nodes workers participants",
    "count": "n number num_clients n_clients num_peers n_peers num_nodes num_workers nb_workers",
    "fraction": "share ratio proportion",
    "steps": "rounds num_rounds n_rounds num_steps n_steps nb_steps iterations num_server_rounds",
    "rule": "aggregator aggregation aggregation_rule defence defense",
    "period": "every interval",
    "stop_step": "end_step end_round stop_round until",
    "start_step": "start_round",
    "factor": "slowdown",
    "params": "parameters kwargs args",
    "learning": "training",
    "learning_rate": "lr step_size",
    "schedule": "scheduler lr_scheduler lr_schedule",
    "augmentation": "augment augmentations data_augmentation",
    "loss": "criterion loss_fn",
    "warm_up": "warmup_steps num_warmup_steps linear_warmup",
    "weight": "weights class_weight class_weights",
    "evaluate_every": "eval_every evaluation_delta",
    "partition": "partitioner data_distribution",
    "chain": "blockchain",
    "clip_radius": "tau",
    "radius": "tau",
    "f": "nb_byz num_malicious_clients num_malicious_nodes",
    "hidden": "hidden_layer_sizes hidden_sizes",
    "b1": "beta1",
    "b2": "beta2",
    "beta": "momentum",
    "decay": "weight_decay",
    "proximal": "proximal_mu fedprox",
    "eps": "epsilon",
    "epsilon": "eps",
    "seed": "random_seed random_state",
    # Augmentations
    "crop": "RandomCrop",
    "flip": "RandomHorizontalFlip hflip",
    # Attacks
    "alie": "ALittleIsEnough LittleIsEnough",
    "alie_optimised": "Optimal_ALittleIsEnough Opt_ALIE",
    "ipm": "InnerProductManipulation FallOfEmpires FOE",
    "ipm_optimised": "Optimal_InnerProductManipulation Opt_IPM",
    "sign_flip": "SignFlipping",
    "label_flip": "LabelFlipping",
    "gaussian": "GaussianNoise",
    "inf": "Infinity",
    "distributed_backdoor": "DBA",
    # Aggregators
    "mean": "Average avg",
    "weighted_mean": "FedAvg weighted_average",
    "trimmed_mean": "TrMean FedTrimmedAvg CWTM",
    "median": "FedMedian CWMed coordinate_wise_median",
    "centered_clip": "CClip",
    "centered_clip_momentum": "CenteredClipping",
    "norm_clip": "NormClipping",
    "geometric_median": "GeoMed GeoMedian",
    "meamed": "MeanAroundMedian",
    "mda": "MinimumDiameterAveraging",
    "multi_krum": "MKrum",
    "nnm": "NearestNeighborMixing",
    "clip": "Clipping StaticClipping",
    "arc": "AdaptiveRobustClipping",
    "dnc": "DivideAndConquer",
    # Protocols, topologies, optimisers, data
    "gossip_sgd": "DPSGD DSGD",
    "async_gossip": "ADPSGD",
    "secure_aggregation": "SecAgg",
    "complete": "fully_connected complete_graph full clique",
    "ring": "cycle cycle_graph",
    "star": "star_graph",
    "erdos_renyi": "erdos_renyi_graph gnp_random_graph Erdős–Rényi",
    "watts_strogatz": "watts_strogatz_graph small_world",
    "barabasi_albert": "barabasi_albert_graph Barabási–Albert",
    "random_regular": "random_regular_graph",
    "random_geometric": "random_geometric_graph",
    "momentum": "SGDM sgd_momentum",
    "cosine": "cosine_decay CosineAnnealingLR cosine_decay_schedule",
    "step": "StepLR",
    "milestones": "MultiStepLR multi_step",
    "logistic": "logistic_regression LogReg softmax_regression",
    "fashion_mnist": "FMNIST",
    "iid": "IidPartitioner",
    "dirichlet": "DirichletPartitioner dirichlet_niid",
    "gamma_similarity": "gamma gamma_similarity_niid extreme_niid",
    "classes": "pathological PathologicalPartitioner",
    "users": "natural leaf NaturalIdPartitioner",
    "squared_error": "MSE MSELoss mean_squared_error",
    "multi_label": "BCE BCEWithLogitsLoss",
    "cross_entropy": "CrossEntropyLoss NLLLoss",
    "absolute_error": "MAE L1Loss mean_absolute_error",
    "huber": "HuberLoss",
    "float32": "fp32 f32",
    "float16": "fp16 f16",
    "stochastic": "QSGD",
    "bfloat16": "bf16",
}
"""What others call the same thing, by our name. A synonym counts only where our name is one of the choices.

Some bring other defaults, see :mod:`~simdfl.plugins.foreign`.
"""

HINTS = {
    "none": "constant",
    "noniid": "dirichlet",
    "niid": "dirichlet",
    "heterogeneous": "dirichlet",
    "fedavg": "parameter_server",
    "cuda": "gpu_rtx4090",
    "femnist": "leaf",
    "mesh": "complete",
    "udp": "ideal",
}
"""What is near in meaning, by folded name, but too vague to be taken without asking."""
LIKENESS = 0.6
"""The least :mod:`difflib` ratio of a suggestion."""


@lru_cache(maxsize=4096)
def fold(name: str) -> str:
    """Return what all spellings of a name have in common.

    >>> fold("Sign-Flip") == fold("sign_flip"), fold("optimizer") == fold("optimiser")
    (True, True)
    """
    folded = re.sub(r"[\s_\-‐‑–—]", "", name.casefold())
    for one, other in SPELLINGS:
        folded = folded.replace(one, other)
    return folded


def match(name: str, known: Collection[str]) -> str | None:
    """Return the known name that `name` means, or None if there is none or several.

    >>> match("ALIE", ["alie", "ipm"]), match("TrMean", ["mean", "trimmed_mean"]), match("non-iid", ["iid"])
    ('alie', 'trimmed_mean', None)
    """
    if name in known:
        return name
    folded = fold(name[:200])
    meant = [ours for ours in known if fold(ours) == folded] or [
        ours for ours in known if folded in map(fold, SYNONYMS.get(ours, "").split())
    ]
    return meant[0] if len(meant) == 1 else None


def suggest(name: str, known: Collection[str]) -> str | None:
    """Return the known name that `name` may be a misspelling of. It is for a question, and never applied.

    >>> suggest("sign_flp", ["sign_flip"]), suggest("non-iid", ["iid", "dirichlet"]), suggest("zzz", ["mean"])
    ('sign_flip', 'dirichlet', None)
    """
    if (meant := match(name, known) or HINTS.get(fold(name[:200]))) in known:
        return meant
    spellings = {_lowered(ours): ours for ours in known}
    near = difflib.get_close_matches(_lowered(name[:200]), spellings, 1, LIKENESS)
    return spellings[near[0]] if near else None


def _lowered(name: str) -> str:
    return name.casefold().replace("-", "_")
