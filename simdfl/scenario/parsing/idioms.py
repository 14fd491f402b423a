"""The field's words for settings that have another name or form here, as Flower, PyTorch or netem have them.

They give the cure for an unknown key. A cure is proposed, and never applied to a run.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial
from typing import Any

from simdfl.errors import REMOVE, Cure
from simdfl.inputs.quantities import QuantityError, read_number
from simdfl.inputs.typed_values import FLAGS
from simdfl.plugins.spelling import fold, match
from simdfl.scenario.parsing.conflicts import path_of
from simdfl.scenario.parsing.locate import Tree, dotted
from simdfl.scenario.parsing.normalise import respelled
from simdfl.scenario.parsing.written import name_at, names_for, parameters_at, peers_written
from simdfl.support.trees import value_at

AMOUNT = re.compile(r"\d+(\.\d+)? ?[A-Za-zµ%]*(/s)?")
MOST_ETH = 10**6
"""A bare amount of money below this is proposed in ETH, not in wei."""
SWITCHES = FLAGS | {"1": True, "0": False}
LOCAL_TRAINING: dict[str, Any] = {
    "learning.local_steps": {"count": 5, "optimiser": {"name": "sgd", "learning_rate": 0.1}},
    "learning.optimiser": {"name": "sgd", "learning_rate": 1.0},
}
"""As in the shipped scenario ``fedavg``; proposed to a scenario without local steps."""
UNITS = {
    **{unit: unit for unit in ("s", "sec", "secs", "seconds", "ms", "us", "minutes", "wei", "gwei")},
    "kbps": "kbit/s",
    "mbps": "Mbit/s",
    "mbit": "Mbit/s",
    "gbps": "Gbit/s",
    "bps": "bit/s",
    "eth": "ETH",
    "ether": "ETH",
    "percent": "%",
    "pct": "%",
}
"""Endings of keys that name a unit, as a value takes it."""

RENAMED = {
    "protocol.steps": "max_steps total_steps training_steps train_steps nb_training_steps communication_rounds "
    "comm_rounds comm_round global_rounds global_epochs total_rounds max_rounds fl_rounds num_iterations "
    "max_iter max_iters n_iter iters",
    "protocol.name": "strategy algorithm algo method federated_optimizer",
    "protocol.rule.name": "agg aggregator_name aggregation_method robust_aggregator gar",
    "protocol.participation": "fraction_fit fraction_train client_fraction sample_fraction frac C "
    "participation_rate client_sampling client_sampling_rate join_ratio",
    "protocol.validators": "num_validators n_validators validator_count committee_size verifiers",
    "peers.count": "num_supernodes num_partitions num_users num_devices num_participants n_nodes n_workers "
    "n_parties nb_clients nb_nodes total_clients client_num_in_total world_size pool_size",
    "learning.batch_size": "batch bs local_bs local_batch_size client_batch_size train_batch_size "
    "minibatch_size per_device_train_batch_size",
    "learning.model.name": "arch architecture net model_name",
    "learning.dataset.name": "dataset_name",
    "learning.compression.name": "compressor codec gradient_compression",
    "learning.precision": "dtype",
    "learning.evaluate_every": "eval_interval eval_freq eval_steps evaluation_interval test_interval",
    "learning.nominal_parameters": "num_parameters num_params n_params n_parameters model_size",
    "learning.model.params.hidden": "hidden_size hidden_dim hidden_units hidden_layers",
    "learning.local_steps.proximal": "mu prox_mu",
    "learning.privacy.dp.epsilon": "target_epsilon dp_epsilon privacy_budget",
    "learning.privacy.dp.delta": "target_delta dp_delta",
    "learning.privacy.dp.noise_multiplier": "sigma dp_sigma dp_noise noise_scale",
    "learning.privacy.dp.clip": "l2_norm_clip dp_clip",
    "topology.name": "graph overlay",
    "network.loss": "packet_loss packet_loss_rate loss_rate drop_rate packet_drop drop_prob drop_probability",
    "network.uplink_mbps": "uplink upload upload_speed upload_bandwidth uplink_bandwidth",
    "network.downlink_mbps": "downlink download download_speed download_bandwidth downlink_bandwidth",
    "chain.block_time_s": "block_time block_interval block_period slot_time slot_duration seconds_per_slot",
    "chain.finality_blocks": "confirmations block_confirmations finality finality_depth",
    "chain.gas_limit": "block_gas_limit",
}
"""By our key, other words for it that take the same value."""

CLIPPING = (
    "max_grad_norm clipping_norm clip_norm max_norm grad_clip clip_grad gradient_clipping clip_grad_norm "
    "gradient_clip_val"
)
OF_PRIVACY = re.compile(r"'(dp|dp_\w+|noise_\w+|sigma|target_epsilon|privacy_budget)':")
"""Keys by which a scenario, in its ``repr``, asks for differential privacy."""
WITHOUT_KEY = {
    "fraction_evaluate min_evaluate_clients": "the model is always evaluated on the whole test set",
    "min_available_clients": "all peers.count clients are there from the start",
    "timeout round_timeout": "deadlines follow from the job, unless contracts.commit_s and the like give them",
    CLIPPING: "gradients are clipped in local steps (learning.local_steps.clip), by the aggregator "
    "(protocol.clip_radius, or protocol.rule: norm_clip) or for privacy (learning.privacy.dp.clip)",
    "sample_rate": "the sampling rate is learning.batch_size over a peer's number of samples",
    "gas_price base_fee": "fees follow from chain.profile and chain.demand",
    "slash slashing slash_fraction slashing_rate": "a convicted peer loses its whole contracts.deposit_wei",
}
"""Other tools' settings that have no equal here, with the reason."""

Idiom = Callable[[Tree, Any], Cure]


def idiom_cure(tree: Tree, word: str, value: Any) -> Cure:
    """Return the settings that a key of another tool stands for; none if it is unknown.

    >>> idiom_cure(Tree({}), "block_time_ms", 500), idiom_cure(Tree({}), "rtt", "0.1s")
    ({'chain.block_time_s': '500 ms'}, {'network.latency_ms': 50.0})
    """
    stem, _, ending = word.lower().replace("-", "_").rpartition("_")
    if fold(word) not in _IDIOMS and ending in UNITS and is_amount(value):
        word, value = stem, f"{value} {UNITS[ending]}" if is_number(value) else value
    idiom = _IDIOMS.get(fold(word))
    if idiom is None or (isinstance(value, dict) and idiom is not _optimiser):
        return {}
    return idiom(tree, value)


def why_no_key(word: str) -> str:
    """Return why another tool's setting has no equal here; an empty text for any other word."""
    return next((why for words, why in WITHOUT_KEY.items() if match(word, words.split())), "")


def is_number(value: Any) -> bool:
    """Return whether a value is a number, and no flag."""
    return isinstance(value, int | float) and not isinstance(value, bool)


def is_amount(value: Any) -> bool:
    """Return whether a value is a number, with or without a unit."""
    return is_number(value) or (type(value) is str and AMOUNT.fullmatch(value) is not None)


def size_key(value: Any) -> str:
    """Return whether an amount gives a group's ``count`` or its ``fraction``."""
    return "count" if type(value) is int else "fraction"


def merged(tree: Tree, key: str, value: Any) -> dict[str, Any]:
    """Return the cure that sets a key as ``--set`` does: a section is merged, and a new name drops its params."""
    key = dotted(respelled({}, path_of(key), value, parameters=False))
    if isinstance(value, dict) and value:
        parts = sorted(value.items(), key=lambda part: part[0] != "name")
        return {name: item for part in parts for name, item in merged(tree, f"{key}.{part[0]}", part[1]).items()}
    section, _, last = key.rpartition(".")
    path = path_of(section)
    if last != "name" or not value_at(tree.value, (*path, "params")):
        return {key: value}
    is_same = match(str(value), names_for(path)) == name_at(tree, path)
    return {key: value} if is_same else {key: value, f"{section}.params": REMOVE}


def _renamed(key: str, tree: Tree, value: Any) -> Cure:
    return merged(tree, key, value)


def _amounts(*keys: str) -> Idiom:
    return lambda _, value: dict.fromkeys(keys, value) if is_amount(value) else {}


def _money(key: str) -> Idiom:
    return lambda _, value: {key: f"{value} ETH" if is_number(value) and value < MOST_ETH else value}


def _round_trip(_: Tree, value: Any) -> Cure:
    try:
        return {"network.latency_ms": read_number(value, "latency_ms") / 2}
    except QuantityError:
        return {}


def _trainer(tree: Tree) -> str:
    """Return the key of the optimiser with which a peer trains."""
    has_rounds = value_at(tree.value, ("learning", "local_steps"))
    return "learning.local_steps.optimiser" if has_rounds else "learning.optimiser"


def _optimiser(tree: Tree, value: Any) -> Cure:
    return merged(tree, _trainer(tree), value if isinstance(value, dict) else {"name": value})


def _of_server(key: str, tree: Tree, value: Any) -> Cure:
    """Set the outer optimiser; the local rate is repeated, to show that it is meant to stay."""
    local = "learning.local_steps.optimiser.learning_rate"
    rate = value_at(tree.value, path_of(local))
    return merged(tree, f"learning.optimiser.{key}", value) | ({local: rate} if rate else {})


def _of_optimiser(word: str, tree: Tree, value: Any) -> Cure:
    meant = match(word, parameters_at(tree, path_of(_trainer(tree))))
    return {f"{_trainer(tree)}.params.{meant}": value} if meant else {}


def _local(key: str, other: str) -> Idiom:
    return lambda _, value: {f"learning.local_steps.{key}": value, f"learning.local_steps.{other}": REMOVE}


def _clipping(tree: Tree, value: Any) -> Cure:
    """Return the norm of differential privacy only where that is asked for, since it brings noise."""
    if OF_PRIVACY.search(repr(tree.value)):
        return {"learning.privacy.dp.clip": value}
    return {"learning.local_steps.clip": value} if value_at(tree.value, ("learning", "local_steps")) else {}


def _partition(name: str, parameter: str) -> Idiom:
    return lambda _, value: {"learning.partition": {"name": name, "params": {parameter: value}}}


def _split(is_even: bool, _: Tree, value: Any) -> Cure:
    is_on = SWITCHES.get(str(value).lower())
    if is_on is None:
        return {}
    return {"learning.partition": {"name": "iid" if is_on == is_even else "dirichlet"}}


def _attackers(tree: Tree, value: Any) -> Cure:
    groups = tree.value.get("adversaries") or [{}]
    if not is_amount(value) or not isinstance(groups, list) or len(groups) > 1:
        return {}
    if value == 0:
        return {"adversaries": []}
    if not groups[0]:
        return {"adversaries": [{"name": "sign_flip", size_key(value): value}]}
    former = {f"adversaries.0.{key}": REMOVE for key in ("fraction", "count", "peers") if key != size_key(value)}
    return {f"adversaries.0.{size_key(value)}": value, **former}


def _honest_peers(tree: Tree, value: Any) -> Cure:
    """Return the number of peers as ByzFL counts them: the attackers come on top, and keep their number."""
    group = value_at(tree.value, ("adversaries", 0)) or {"count": 0}
    if type(value) is not int or not isinstance(group, dict):
        return {}
    if is_number(group.get("fraction")):
        count = round(group["fraction"] * peers_written(tree))
        return {"peers.count": value + count, **_attackers(tree, count)}
    return {"peers.count": value + group["count"]} if type(group.get("count")) is int else {}


def _warm_up(tree: Tree, value: Any) -> Cure:
    key = f"{_trainer(tree)}.schedule"
    if "warm_up" in parameters_at(tree, path_of(key)):
        return {f"{key}.params.warm_up": value}
    return {key: {"name": "warm_up", "params": {"steps": value}}}


def _attack(tree: Tree, value: Any) -> Cure:
    if not tree.value.get("adversaries"):
        return {"adversaries": [{"name": value}]}
    return merged(tree, "adversaries.0.name", value)


def _fault(name: str, tree: Tree, value: Any) -> Cure:
    others = tree.value.get("faults")
    return {"faults": [*(others if isinstance(others, list) else []), {"name": name, size_key(value): value}]}


def _pre_aggregator(tree: Tree, value: Any) -> Cure:
    rule = value_at(tree.value, ("protocol", "rule")) or {"name": "mean"}
    for name in reversed(value if isinstance(value, list) else [value]):
        rule = {"name": name, "then": rule}
    return {"protocol.rule": rule}


def _degree(tree: Tree, value: Any) -> Cure:
    if "degree" in parameters_at(tree, ("topology",)):
        return {"topology.params.degree": value}
    return {"topology": {"name": "random_regular", "params": {"degree": value}}}


def _top_k(_: Tree, value: Any) -> Cure:
    is_share = is_amount(value) and size_key(value) == "fraction"
    return {"learning.compression": {"name": "plain_top_k", "params": {"share": value}}} if is_share else {}


def _choice(key: str, choices: dict[str, Any]) -> Idiom:
    """Return an idiom whose values, separated by spaces in `choices`, are other words too."""
    ours = {word: meant for words, meant in choices.items() for word in words.split()}
    return lambda _, value: {key: ours[fold(str(value))]} if fold(str(value)) in ours else {}


def _data(tree: Tree, value: Any) -> Cure:
    return {} if value in ("public", "private") else merged(tree, "learning.dataset.name", value)


REPHRASED: dict[str, Idiom] = {
    "lr learning_rate client_lr client_learning_rate local_lr local_learning_rate inner_lr": (
        lambda tree, value: {f"{_trainer(tree)}.learning_rate": value}
    ),
    "optimiser optim opt client_optimiser local_optimiser": _optimiser,
    "scheduler lr_scheduler lr_schedule": (
        lambda tree, value: merged(tree, f"{_trainer(tree)}.schedule.name", value)
    ),
    "server_lr server_learning_rate outer_lr global_lr": partial(_of_server, "learning_rate"),
    "server_optimiser server_opt outer_optimiser": partial(_of_server, "name"),
    "lr_decay learning_rate_decay lr_gamma": lambda tree, value: {
        f"{_trainer(tree)}.schedule": {"name": "step", "params": {"every": 1, "factor": value}}
    },
    "momentum": partial(_of_optimiser, "momentum"),
    "weight_decay wd": partial(_of_optimiser, "weight_decay"),
    "nesterov": partial(_of_optimiser, "nesterov"),
    "local_epochs epochs num_epochs n_epochs max_epochs num_local_epochs client_epochs local_ep E": _local(
        "epochs", "count"
    ),
    "num_local_steps nb_local_steps local_iterations local_iters inner_steps": _local("count", "epochs"),
    CLIPPING: _clipping,
    "amp mixed_precision bf16": _choice("learning.precision", {"true bf16 bfloat16": "bfloat16"}),
    "data": _data,
    "alpha dirichlet dirichlet_alpha partition_alpha concentration": _partition("dirichlet", "alpha"),
    "classes_per_client num_classes_per_partition labels_per_client": _partition("classes", "per_peer"),
    "iid": partial(_split, True),
    "non_iid niid": partial(_split, False),
    "dp differential_privacy dp_sgd use_dp dp_enabled privacy": _choice(
        "learning.privacy.dp", {"true dp dpsgd": {"unit": "sample"}}
    ),
    "quantisation quantise quantisation_bits quant_bits bits": _choice(
        "learning.compression", {"true 8 8bit int8": {"name": "int8"}, "16 16bit fp16": {"name": "float16"}}
    ),
    "top_k top_k_ratio": _top_k,
    "f nb_byz n_byz num_byz byzantine n_byzantine num_byzantine num_byzantines attackers num_attackers "
    "n_attackers num_adversaries malicious num_malicious num_malicious_clients malicious_clients "
    "byzantine_fraction byzantine_ratio malicious_fraction malicious_ratio attacker_fraction": _attackers,
    "nb_honest_clients nb_honest num_honest": _honest_peers,
    "warmup warmup_steps num_warmup_steps": _warm_up,
    "attack attack_type attack_name": _attack,
    "pre_aggregator pre_aggregators pre_aggregation pre_agg": _pre_aggregator,
    "rollback": lambda _, value: {"protocol.rollback_steps": "auto" if value is True else value or 0},
    "churn_rate": partial(_fault, "churn"),
    "client_dropout client_dropout_rate": partial(_fault, "dropout"),
    "straggler_fraction straggler_ratio": partial(_fault, "straggler"),
    "latency delay link_latency link_delay network_latency": _amounts("network.latency_ms"),
    "rtt ping round_trip_time": _round_trip,
    "jitter": _amounts("network.jitter_ms"),
    "bandwidth bw link_bandwidth link_speed link_rate data_rate throughput": _amounts(
        "network.uplink_mbps", "network.downlink_mbps"
    ),
    "loss": _amounts("network.loss"),
    "congestion_control tcp": _choice("network.transport", {"bbr": "tcp", "cubic": "tcp_cubic"}),
    "degree neighbours num_neighbours n_neighbours": _degree,
    "stake deposit collateral bond min_stake stake_amount": _money("contracts.deposit_wei"),
    "reward": _money("contracts.reward_wei"),
    "consensus": _choice(
        "chain.source", {"pow proofofwork": {"name": "poisson"}, "pos proofofstake": {"name": "slots"}}
    ),
}
"""Other words, separated by spaces, whose value takes another form here or whose place depends on the rest."""

_IDIOMS: dict[str, Idiom] = {
    **{fold(word): partial(_renamed, key) for key, words in RENAMED.items() for word in words.split()},
    **{fold(word): idiom for words, idiom in REPHRASED.items() for word in words.split()},
}
