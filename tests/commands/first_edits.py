"""First edits of users who come from other tools: a scenario, its ``--set`` options, and what they mean.

What they mean is given as attributes of the scenario that must run in the end. All are model-written.
"""

from __future__ import annotations

from typing import Any

DEMO = "byzantine_30pct"
LOCAL = "learning.local_steps.optimiser"
DP = "learning.privacy.dp"

Edit = tuple[str, str, dict[str, Any]]

FLOWER: list[Edit] = [
    ("quick", "num_rounds=10", {"protocol.steps": 10}),
    ("quick", "num_clients=10", {"peers.count": 10}),
    ("quick", "strategy=FedAvg", {"protocol.name": "parameter_server", "protocol.rule.name": "weighted_mean"}),
    (
        "quick",
        "learning.local_epochs=2",
        {"learning.local_steps.epochs": 2, f"{LOCAL}.name": "sgd", "learning.optimiser.learning_rate": 1},
    ),
    (DEMO, "learning.partition=dirichlet learning.alpha=0.5", {"learning.partition.params": {"alpha": 0.5}}),
    ("quick", "learning.dataset=FashionMNIST", {"learning.dataset.name": "fashion_mnist"}),
    ("quick", "iid=no", {"learning.partition.name": "dirichlet"}),
    ("quick", "non_iid=off", {"learning.partition.name": "iid"}),
    ("fedavg", "protocol.name=verified", {"protocol.name": "verified", "protocol.rule.name": "mean"}),
    ("rules_parameter_server", "protocol.rule=median", {"protocol.rule.name": "median"}),
    ("gossip_learning", "protocol.name=parameter_server", {"protocol.name": "parameter_server"}),
    ("fedavg", "num-server-rounds=3", {"protocol.steps": 3}),
    ("fedavg", "server.num_rounds=3 client.lr=0.03", {"protocol.steps": 3, f"{LOCAL}.learning_rate": 0.03}),
    ("fedavg", "lr=0.01", {f"{LOCAL}.learning_rate": 0.01, "learning.optimiser.learning_rate": 1}),
    (
        "fedavg",
        "learning.optimiser.lr=0.01",
        {f"{LOCAL}.learning_rate": 0.01, "learning.optimiser.learning_rate": 1},
    ),
    ("fedavg", "server_lr=0.5", {f"{LOCAL}.learning_rate": 0.1, "learning.optimiser.learning_rate": 0.5}),
    ("fedavg", "local-epochs=3", {"learning.local_steps.epochs": 3, "learning.local_steps.count": None}),
    ("fedavg", "strategy.fraction_fit=0.5", {"sampled_count": 25}),
    ("fedavg", "min_fit_clients=5", {"sampled_count": 5}),
    ("fedavg", "strategy=FedProx proximal_mu=0.1", {"learning.local_steps.proximal": 0.1}),
    ("fedavg", "strategy.name=FedMedian", {"protocol.rule.name": "median"}),
    ("fedavg", "strategy=FedAdam", {"learning.optimiser.name": "fedadam", f"{LOCAL}.name": "sgd"}),
    (
        "fedavg",
        "num_supernodes=20 data.alpha=0.1",
        {"peers.count": 20, "learning.partition.params": {"alpha": 0.1}},
    ),
    ("quick", "fraction_fit=50%", {"sampled_count": 3}),
]
PYTORCH: list[Edit] = [
    (
        DEMO,
        "learning.optimizer.name=sgd learning.optimizer.lr=0.05 learning.optimizer.momentum=0.9",
        {"learning.optimiser.name": "sgd", "learning.optimiser.params": {"momentum": 0.9}},
    ),
    (
        "quick",
        "learning.model.parameters=1B",
        {"learning.nominal_parameters": 10**9, "learning.model.params": {"hidden": [16]}},
    ),
    (
        "quick",
        "epochs=2 lr=0.01",
        {f"{LOCAL}.name": "sgd", f"{LOCAL}.learning_rate": 0.01, "learning.optimiser.learning_rate": 1},
    ),
    ("fedavg", "lr_decay=0.9", {f"{LOCAL}.schedule.params": {"every": 1, "factor": 0.9}}),
    ("fedavg", "clients.per_round=5", {"sampled_count": 5}),
    ("fedavg", "clients.fraction=0.5", {"sampled_count": 25}),
    ("quick", "batch-size=64", {"learning.batch_size": 64}),
    (
        "quick",
        "train.batch_size=8 train.lr=0.02",
        {"learning.batch_size": 8, "learning.optimiser.learning_rate": 0.02},
    ),
    ("quick", "optimizer=AdamW", {"learning.optimiser.name": "adamw", "learning.optimiser.learning_rate": 0.001}),
    (DEMO, "learning.optimizer=adam", {"learning.optimiser.learning_rate": 0.001}),
    (
        DEMO,
        "optimizer.lr=0.01",
        {"learning.optimiser.learning_rate": 0.01, "learning.optimiser.schedule.name": "cosine"},
    ),
    ("fedavg", "optimizer=adam lr=3e-4", {f"{LOCAL}.name": "adam", f"{LOCAL}.learning_rate": 3e-4}),
    ("quick", "momentum=0.5 weight_decay=1e-4", {"learning.optimiser.params": {"beta": 0.5, "decay": 1e-4}}),
    ("quick", "model=cnn", {"learning.model.name": "cnn", "learning.model.params": {}}),
    ("quick", "hidden_size=32", {"learning.model.params": {"hidden": [32]}}),
    ("quick", "scheduler=CosineAnnealingLR", {"learning.optimiser.schedule.name": "cosine"}),
    ("quick", "amp=true", {"learning.precision": "bfloat16"}),
    ("quick", "device=cuda", {"peers.device": "gpu_rtx4090"}),
    ("cross_silo", "learning.model=mlp", {"learning.nominal_parameters": None}),
    ("quick", "compression=fp16", {"learning.compression.name": "float16"}),
    ("quick", "quantization=8bit", {"learning.compression.name": "int8"}),
    ("fedavg", "topk=1%", {"learning.compression.params": {"share": 0.01}}),
]
BYZFL: list[Edit] = [
    (DEMO, "adversaries.count=4", {"byzantine_count": 4}),
    (DEMO, "adversaries.0.name=ALittleIsEnough", {"adversaries.0.name": "alie"}),
    (
        DEMO,
        "protocol.aggregator=TrMean protocol.pre_aggregator=NNM",
        {
            "protocol.name": "parameter_server",
            "protocol.rule.name": "nnm",
            "protocol.rule.then.name": "trimmed_mean",
        },
    ),
    (
        "quick",
        "attack=label_flipping f=2",
        {"adversaries.0.name": "label_flip", "byzantine_count": 2, "contracts.assumed_byzantine": 2},
    ),
    (DEMO, "adversaries.0.fraction=40%", {"byzantine_count": 8, "contracts.assumed_byzantine": 8}),
    (DEMO, "peers.count=10", {"byzantine_count": 3}),
    (DEMO, "peers.count=50", {"byzantine_count": 15}),
    (DEMO, "protocol.steps=12", {"protocol.steps": 12, "adversaries.0.start_step": 3}),
    (DEMO, "aggregator=Krum", {"protocol.name": "parameter_server", "protocol.rule.name": "krum"}),
    (DEMO, "protocol.rule=median", {"protocol.name": "parameter_server", "protocol.rule.name": "median"}),
    (DEMO, "nb_byz=3", {"byzantine_count": 3, "adversaries.0.start_step": 20}),
    (DEMO, "attack=none", {"byzantine_count": 0}),
    ("fedavg", "attack.name=IPM attack.fraction=0.2", {"adversaries.0.name": "ipm", "byzantine_count": 10}),
    ("fedavg", "malicious_ratio=0.1", {"byzantine_count": 5}),
]
OPACUS: list[Edit] = [
    ("fedavg", "noise_multiplier=1.1 max_grad_norm=0.5", {f"{DP}.noise_multiplier": 1.1, f"{DP}.clip": 0.5}),
    ("fedavg", "target_epsilon=3 target_delta=1e-6", {f"{DP}.epsilon": 3, f"{DP}.delta": 1e-6}),
    ("quick", "privacy.epsilon=8", {f"{DP}.epsilon": 8}),
    (DEMO, "dp.epsilon=2 dp.max_grad_norm=2", {f"{DP}.epsilon": 2, f"{DP}.clip": 2}),
    ("quick", "dp=true", {f"{DP}.unit": "sample"}),
]
NETWORKING: list[Edit] = [
    (DEMO, "network.bandwidth=10Mbps", {"network.uplink_mbps": 10, "network.downlink_mbps": 10}),
    ("quick", "network.loss=2% network.jitter=10ms", {"network.loss": 0.02, "network.jitter_ms": 10}),
    ("quick", "network.jitter=10", {"network.jitter": 1, "network.jitter_ms": 10}),
    (DEMO, "topology.name=ring", {"topology.name": "ring", "network.routing": "overlay"}),
    ("quick", "peers.churn=0.1", {"faults.0.name": "churn", "faults.0.fraction": 0.1}),
    ("quick", "latency=50ms bandwidth=1Gbps", {"network.latency_ms": 50, "network.uplink_mbps": 1000}),
    ("quick", "network.latency_s=0.1", {"network.latency_ms": 100}),
    ("quick", "network.rtt_ms=100", {"network.latency_ms": 50}),
    ("quick", "network.uplink_gbps=1 loss=1%", {"network.uplink_mbps": 1000, "network.loss": 0.01}),
    ("quick", "degree=3", {"topology.params": {"degree": 3}, "network.routing": "overlay"}),
    ("fedavg", "topology=ring", {"topology.name": "ring", "protocol.name": "gossip_sgd"}),
    ("data_centre", "network.latency=aws_2025", {"network.latency_ms": None}),
    ("open_training", "network.uplink_mbps=1000", {"network.uplink_mbps": 1000, "network.downlink_mbps": 1000}),
    ("open_training", "network.downlink_mbps=1Gbps", {"network.uplink_mbps": 1000}),
    ("open_training", "network.uplink_mbps=20", {"network.uplink_mbps": 20, "network.downlink_mbps": 100}),
    ("home_dsl", "network.uplink_mbps=40", {"network.uplink_mbps": 40, "network.downlink_mbps": 16}),
    (DEMO, "peers.count=6", {"peers.count": 6, "network.routing": "direct"}),
    ("home_dsl", "network.bandwidth=unlimited", {"network.uplink_mbps": None, "network.downlink_mbps": None}),
]
BLOCKCHAIN: list[Edit] = [
    (DEMO, "chain.profile=ethereum", {"chain.profile": "ethereum_l1", "chain.block_time_s": None}),
    (DEMO, "chain=arbitrum", {"chain.profile": "arbitrum", "chain.block_time_s": None}),
    ("proof_of_work", "chain.profile=ethereum_l1", {"chain.block_time_s": None, "chain.source": None}),
    ("quick", "block_time=12s confirmations=2", {"chain.block_time_s": 12, "chain.finality_blocks": 2}),
    ("quick", "chain.block_time_ms=400", {"chain.block_time_s": 0.4}),
    ("quick", "stake=1", {"contracts.deposit_wei": 10**18}),
    ("quick", "contracts.deposit_eth=2", {"contracts.deposit_wei": 2 * 10**18}),
    ("quick", "contracts.deposit_wei=32", {"contracts.deposit_wei": 32 * 10**18}),
    ("quick", "consensus=PoW num_validators=2", {"chain.source.name": "poisson", "protocol.validators": 2}),
]
EDITS = [*FLOWER, *PYTORCH, *BYZFL, *OPACUS, *NETWORKING, *BLOCKCHAIN]
