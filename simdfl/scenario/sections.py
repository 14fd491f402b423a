"""The sections of a scenario: every key, its unit, its default and its bounds.

A check that needs two sections stands in ``schema``.
"""

from __future__ import annotations

from typing import Literal

from pydantic import Field, model_validator

from simdfl.scenario.data_forms import dataset_of_file, partition_of_lists, with_partition_moved
from simdfl.scenario.fields import (
    MAX_WHOLE,
    PARAMS,
    BlockGas,
    BlockTime,
    Count,
    Expiry,
    Fee,
    Folder,
    Latencies,
    Mbps,
    Milliseconds,
    Nominal,
    NotNegative,
    OwnTable,
    Params,
    Positive,
    Radius,
    Registered,
    ReorgDepth,
    Section,
    Spread,
    Wei,
    Whole,
    first_repeated,
    mistake,
)

CHOSEN = "whole seconds; null: as long as this job needs"


class RuleConfig(Section):
    """The aggregator, in protocols that have a choice, or a pre-aggregator and what follows it."""

    name: Registered = Field(
        default="mean",
        description=(
            "Aggregator or pre-aggregator: a registered name, or your own as module:Name. verified and btard "
            "always use centered_clip."
        ),
    )
    params: Params = Field(default_factory=dict, description=PARAMS)
    then: RuleConfig | None = Field(
        default=None,
        description=(
            "What follows a pre-aggregator: an aggregator, or another pre-aggregator with its own then."
        ),
    )


class Arithmetic(Section):
    """Exact: equal bits on equal machines. Portable: on all machines. Tolerant: devices round differently."""

    name: Literal["exact", "portable", "tolerant"] = Field(
        default="exact",
        description="Whether gradients must match bit for bit, on machines of one kind (exact) or of any kind "
        "(portable), or within a tolerance (tolerant).",
    )
    device_classes: int = Field(
        default=3,
        ge=2,
        le=MAX_WHOLE,
        description="Device classes, to which peers are assigned at random (tolerant).",
    )
    relative_error: float = Field(
        default=1e-4,
        ge=1e-7,  # numbers of 32 bits are rounded by that much
        description="Median relative error of a device's gradient (tolerant), no unit.",
    )


class Anchoring(Section):
    """What goes on chain: every transaction, or one checkpoint per epoch of the peers' BFT sidechain."""

    policy: Literal["step", "epoch"] = Field(
        default="step",
        description=(
            "Every transaction (step), or one majority-signed checkpoint of a sidechain per epoch (epoch)."
        ),
    )


class Gossip(Section):
    """How peers with models of their own exchange them (gossip_sgd)."""

    order: Literal["combine_and_adapt", "adapt_then_combine"] = Field(
        default="combine_and_adapt",
        description=(
            "What gossip_sgd exchanges: the models that the gradients are taken at (combine_and_adapt, as in the "
            "paper), or the models after the local step (adapt_then_combine)."
        ),
    )
    partners: Literal["all", "one_peer_exponential"] = Field(
        default="all",
        description=(
            "With whom a peer of gossip_sgd mixes in a step: all neighbours; or one, twice as far in each step."
        ),
    )


class Protocol(Section):
    """The training protocol and the parameters of its verification."""

    name: Registered = Field(
        default="verified", description="Training protocol: a registered name, or your own as module:Name."
    )
    params: Params = Field(default_factory=dict, description="Parameters of a protocol of your own, by name.")
    steps: Count = Field(default=100, description="Training steps.")
    validators: Whole = Field(
        default=2, description="Validators sampled per step (m); each recomputes one gradient."
    )
    clip_radius: Radius = Field(
        default=1.0, description="Radius of CenteredClip, units of the gradient's norm (tau); inf is the mean."
    )
    max_deviation: Positive = Field(
        default=10.0, description="Distance from the aggregate, in gradient units, above which a peer complains."
    )
    participation: float = Field(
        default=1.0,
        gt=0,
        le=1,
        description="Fraction of the peers that parameter_server draws for a step (client sampling), no unit.",
    )
    rule: RuleConfig = Field(
        default_factory=RuleConfig,
        description="Aggregator of parameter_server and all_reduce, or of gossip, where mean is plain mixing.",
    )
    gossip: Gossip = Field(default_factory=lambda: Gossip(), description="How models are exchanged in gossip.")
    anchoring: Anchoring = Field(default_factory=lambda: Anchoring(), description="What goes on chain, and when.")
    canary_permille: int = Field(
        default=0,
        ge=0,
        le=1000,
        description="Canaries (forced errors that expose lazy validators) per 1000 gradients.",
    )
    arithmetic: Arithmetic = Field(
        default_factory=lambda: Arithmetic(), description="When a recomputed gradient matches the committed one."
    )


class Peers(Section):
    """Who takes part and on what machines."""

    count: int = Field(
        default=16,
        ge=4,
        le=100_000,
        description="Peers at the start (n); if left out, as many as your graph or peers.table has.",
    )
    device: Registered = Field(
        default="laptop_cpu",
        description="Device profile of a peer: a registered name, or your own as module:Name.",
    )
    speed_spread: Spread = Field(
        default=0.0, description="Standard deviation of the logarithm of the peers' compute times, no unit."
    )
    table: OwnTable = Field(
        default=None,
        description="Speed, uplink, downlink, region and times offline of each peer: a file, or lists by column.",
    )


class Topology(Section):
    """The overlay that carries gossip."""

    name: Registered = Field(
        default="random_regular", description="Overlay: a registered name, or your own as module:Name."
    )
    params: Params = Field(default_factory=dict, description=PARAMS)


class PeerGroup(Section):
    """Peers with one behaviour; give exactly one of `fraction`, `count` and `peers`."""

    name: Registered = Field(description="Behaviour: a registered name, or your own as module:Name.")
    fraction: float | None = Field(
        default=None,
        ge=0,
        json_schema_extra={"exclusiveMaximum": 0.5},
        description="Fraction of all peers, below 0.5; rounded to whole peers, chosen at random.",
    )
    count: Whole | None = Field(default=None, description="Number of peers, chosen at random.")
    peers: tuple[Whole, ...] | None = Field(
        default=None, strict=False, description="Indices of the peers, from 0."
    )
    start_step: Whole = Field(default=0, description="First step in which the behaviour is active.")
    stop_step: Whole | None = Field(
        default=None, description="First step in which it is no longer active; null is never."
    )
    period: Count = Field(default=1, description="Interval between active steps, counted from start_step.")
    params: Params = Field(default_factory=dict, description=PARAMS)

    @property
    def size_key(self) -> str:
        """Return which of the three keys tells the size of the group."""
        return "fraction" if self.fraction is not None else "count" if self.count is not None else "peers"

    def size(self, n: int) -> int:
        """Return how many of `n` peers this group takes.

        >>> AdversaryGroup(name="sign_flip", fraction=0.3).size(20)
        6
        """
        if self.peers is not None:
            return len(self.peers)
        return self.count if self.count is not None else round((self.fraction or 0.0) * n)

    @model_validator(mode="after")
    def _check(self) -> PeerGroup:
        given = [key for key in ("fraction", "count", "peers") if getattr(self, key) is not None]
        if len(given) != 1:
            got, cure = (" and ".join(given), "set all but one to null") if given else ("none", "add one")
            raise mistake(f"needs exactly one of fraction, count and peers, got {got}; {cure}")
        if self.peers == ():
            raise mistake("the list is empty; name at least one peer or remove the group", ("peers",))
        repeated = first_repeated(self.peers or ())
        if self.peers is not None and repeated is not None:
            raise mistake(f"peer {self.peers[repeated]} stands twice; keep one", ("peers", repeated))
        if self.stop_step is not None and self.stop_step <= self.start_step:
            raise mistake(
                f"it starts in step {self.start_step} and must stop later, got {self.stop_step}; "
                f"use at least {self.start_step + 1}",
                ("stop_step",),
            )
        return self


class AdversaryGroup(PeerGroup):
    """Byzantine peers with one behaviour; give exactly one of `fraction`, `count` and `peers`."""


class FaultGroup(PeerGroup):
    """Honest peers with one fault; give exactly one of `fraction`, `count` and `peers`."""


class PeerTurn(Section):
    """One peer that changes during the run; until then it decides as it would have without this entry."""

    peer: Whole = Field(description="Index of the peer, from 0.")
    step: Whole = Field(description="First step in which it has changed.")
    becomes: Registered = Field(
        description="What it does from then on: a registered attack or fault, your own as module:Name, or leave."
    )
    params: Params = Field(default_factory=dict, description=PARAMS)


class MembershipGroup(Section):
    """Honest peers, drawn, that join late or leave; give exactly one of join_step and leave_step."""

    count: Count = Field(default=1, description="Number of peers, chosen at random among the honest ones.")
    join_step: Count | None = Field(
        default=None, description="Step in which they register, to begin a probation."
    )
    leave_step: Whole | None = Field(default=None, description="Last step that they take part in.")

    @model_validator(mode="after")
    def _check(self) -> MembershipGroup:
        keys = ("join_step", "leave_step")
        given = [key for key in keys if getattr(self, key) is not None]
        if len(given) != 1:
            got = " and ".join(given) or "none"
            raise mistake(f"needs exactly one of join_step and leave_step, got {got}; keep or add one")
        return self


class GossipConfig(Section):
    """How broadcasts spread."""

    name: Registered = Field(default="flood", description="Gossip strategy.")
    params: Params = Field(default_factory=dict, description=PARAMS)


class SpellConfig(Section):
    """A network episode: a partition or degraded links for a time."""

    at_s: NotNegative = Field(description="When it begins, seconds.")
    for_s: Positive | None = Field(default=None, description="How long it lasts, seconds; null: to the end.")
    split: list[list[str | int]] = Field(
        default_factory=list, description="Sides of a network partition, as peers' indices or regions' names."
    )
    scale_latency: Positive = Field(default=1.0, description="Factor on all latencies, no unit.")
    scale_bandwidth: Positive = Field(default=1.0, description="Factor on all bandwidths, no unit.")
    loss: float = Field(default=0.0, ge=0, lt=1, description="Additional probability of packet loss.")


class ServerConfig(Section):
    """The access link of the server, where the protocol has one (parameter_server)."""

    access_latency_ms: Milliseconds = Field(default=50.0, description="Latency of its access link each way, ms.")
    uplink_mbps: Mbps = Field(default=10_000.0, description="Its upload, Mbit/s.")
    downlink_mbps: Mbps = Field(default=10_000.0, description="Its download, Mbit/s.")


class Network(Section):
    """Latencies, bandwidths and losses of the links."""

    fidelity: Literal["event", "kernel"] = Field(
        default="event",
        description="Network engine: in Python (event), or compiled with the same results (kernel).",
    )
    latency: Latencies = Field(
        default="simblock_2019",
        description="Latencies between regions: a shipped table, a file (matrix or pairs), or a matrix in ms.",
    )
    latency_kind: Literal["round_trip", "one_way"] | None = Field(
        default=None, description="What latencies of your own measure; null: as their header says, else one way."
    )
    shares: Registered = Field(default="bitcoin_2019", description="Table of the share of peers in each region.")
    bandwidth: Registered = Field(
        default="simblock_2019", description="Table of access bandwidths by region, or unlimited."
    )
    uplink_mbps: Mbps | None = Field(default=None, description="Every peer's upload, Mbit/s; null: the table.")
    downlink_mbps: Mbps | None = Field(
        default=None, description="Every peer's download, Mbit/s; null: the table."
    )
    latency_ms: Milliseconds | None = Field(
        default=None, description="One-way latency between any two peers, ms; null: the table."
    )
    access_latency_ms: Milliseconds = Field(default=2.0, description="Latency of each access link each way, ms.")
    jitter: NotNegative = Field(default=1.0, description="Factor on the table's jitter, no unit; 0 is none.")
    jitter_tail: Literal["exponential", "pareto"] = Field(
        default="exponential", description="Shape of the jitter above the 90th percentile."
    )
    transport: Literal["tcp", "tcp_cubic", "ideal"] = Field(
        default="tcp",
        description=(
            "How messages travel: TCP with BBR (tcp), TCP with cubic, whose idle connections start slowly "
            "(tcp_cubic), or at once as fast as the links allow (ideal)."
        ),
    )
    loss: float = Field(default=0.0, ge=0, lt=1, description="Probability that a packet is lost and resent.")
    server: ServerConfig | None = Field(
        default=None, description="The access link of parameter_server's server; null: 50 ms and 10 Gbit/s."
    )
    schedule: list[SpellConfig] = Field(default_factory=list, description="Conditions that change in the run.")
    gossip: GossipConfig = Field(default_factory=GossipConfig, description="How broadcasts spread.")

    @model_validator(mode="after")
    def _check_transport(self) -> Network:
        is_lossy = self.loss > 0 or any(spell.loss > 0 for spell in self.schedule)
        if self.transport == "tcp_cubic" and is_lossy:
            raise mistake(
                "tcp_cubic does not describe how cubic answers losses; use tcp, or leave the losses out",
                ("transport",),
            )
        return self


class DatasetConfig(Section):
    """The training data."""

    name: Registered = Field(
        default="digits",
        description="Data set: a registered name, a table's or LEAF's file, or your own as module:Name.",
    )
    params: Params = Field(default_factory=dict, description=PARAMS)

    _short_form = model_validator(mode="before")(staticmethod(dataset_of_file))


class PartitionConfig(Section):
    """Which training records each peer draws its batches from."""

    name: Registered = Field(
        description="Partition: a registered name, a JSON file of index lists, or your own as module:Name."
    )
    params: Params = Field(default_factory=dict, description=PARAMS)

    _short_form = model_validator(mode="before")(staticmethod(partition_of_lists))


class ModelConfig(Section):
    """The model that is trained."""

    name: Registered = Field(default="mlp", description="Model: a registered name, or your own as module:Name.")
    params: Params = Field(default_factory=dict, description=PARAMS)


class LossConfig(Section):
    """What training minimises."""

    name: Registered = Field(
        default="cross_entropy",
        description="cross_entropy, squared_error, multi_label, or your own function of (outputs, targets).",
    )
    params: Params = Field(default_factory=dict, description=PARAMS)
    task: Literal["classification", "regression", "multi_label"] = Field(
        default="classification", description="What the targets of your own loss are; it chooses the metrics."
    )

    @model_validator(mode="after")
    def _check(self) -> LossConfig:
        if self.task != "classification" and ":" not in self.name:
            raise mistake(f"is for a loss of your own, and {self.name} has its task; remove it", ("task",))
        return self


class ScheduleConfig(Section):
    """How the learning rate changes over the steps."""

    name: Registered = Field(default="constant", description="Schedule of the learning rate.")
    params: Params = Field(default_factory=dict, description=PARAMS)


class OptimiserConfig(Section):
    """How an aggregate changes the weights."""

    name: Registered = Field(
        default="momentum", description="Optimiser: a registered name, or your own as module:Name."
    )
    learning_rate: Positive = Field(
        default=0.1, description="Learning rate of the first step, weight units per gradient unit."
    )
    schedule: ScheduleConfig = Field(
        default_factory=ScheduleConfig, description="How the learning rate changes; cosine ends with the run."
    )
    params: Params = Field(default_factory=dict, description=PARAMS)


class LocalOptimiserConfig(Section):
    """How a peer makes its own steps; moments begin at zero in every round."""

    name: Registered = Field(
        default="adamw", description="Optimiser: a registered name, or your own as module:Name."
    )
    learning_rate: Positive = Field(default=0.001, description="Learning rate, weight units per gradient unit.")
    params: Params = Field(default_factory=dict, description=PARAMS)


class LocalStepsConfig(Section):
    """What each peer does on its own in a step of the protocol, which then is a round."""

    count: Count = Field(description="Optimiser steps of a round, each on a batch of its own.")
    optimiser: LocalOptimiserConfig = Field(
        default_factory=LocalOptimiserConfig, description="The optimiser of these steps."
    )
    stretches: Count = Field(
        default=1, description="Segments of a round, of which a validator recomputes one (tolerant arithmetic)."
    )

    @model_validator(mode="after")
    def _check(self) -> LocalStepsConfig:
        if self.count % self.stretches:
            raise mistake(f"must divide the {self.count} steps of a round, got {self.stretches}", ("stretches",))
        return self


class CompressionConfig(Section):
    """How updates travel."""

    name: Registered = Field(
        default="none", description="Compression: a registered name, or your own as module:Name."
    )
    params: Params = Field(default_factory=dict, description=PARAMS)
    error_feedback: float | None = Field(
        default=None,
        ge=0.0,
        lt=1.0,
        description=(
            "Error feedback: share of the compression residual added to the next update; null: 0.95 with "
            "top_k, else 0."
        ),
    )

    @property
    def feedback(self) -> float:
        """The share of the compression residual that is added to the next update."""
        if self.error_feedback is None:
            return 0.95 if self.name == "top_k" else 0.0
        return self.error_feedback


class Privacy(Section):
    """Public data are held by all; private data are partitioned, and disclosed only to validators and voters."""

    data: Literal["public", "private"] = Field(
        default="public", description="Whether all peers hold all samples."
    )
    partition: Literal["iid", "dirichlet"] = Field(
        default="iid",
        description="Older spelling of learning.partition; iid splits private data only, dirichlet all data.",
    )
    alpha: Positive = Field(
        default=0.5, description="Concentration of the Dirichlet partition: small is uneven, no unit."
    )


class Learning(Section):
    """What is learned."""

    dataset: DatasetConfig = Field(default_factory=DatasetConfig, description="The training data.")
    partition: PartitionConfig | None = Field(
        default=None,
        description="Which samples each peer trains on; null: all, unless the data are private or split by user.",
    )
    privacy: Privacy = Field(default_factory=Privacy, description="Who may read a peer's samples.")
    model: ModelConfig = Field(default_factory=ModelConfig, description="The model.")
    loss: LossConfig = Field(default_factory=LossConfig, description="The loss function.")
    initial_weights: Registered | None = Field(
        default=None,
        description="File with the first weights: a run's model.npy, or exported safetensors; null: the model's.",
    )
    bind_code: bool = Field(
        default=False,
        description=(
            "Declare the hashes of your own code in the manifest, for simdfl audit --trust-code; with a Flax or "
            "Equinox module or an own loss they always are."
        ),
    )
    batch_size: Count = Field(default=32, description="Samples in one gradient.")
    optimiser: OptimiserConfig = Field(default_factory=OptimiserConfig, description="The optimiser.")
    worker_momentum: float = Field(
        default=0.0,
        ge=0,
        lt=1,
        description="Peers send m = beta m + (1 - beta) g with this beta, no unit; not in verified and btard.",
    )
    local_steps: LocalStepsConfig | None = Field(
        default=None, description="Steps that each peer makes on its own in every round; null: one gradient."
    )
    compression: CompressionConfig = Field(default_factory=CompressionConfig, description="How updates travel.")
    evaluate_every: Count = Field(default=10, description="Steps between evaluations on the test set.")
    precision: Literal["float32", "bfloat16"] = Field(
        default="float32",
        description="What gradients are computed in; parameters, loss and the gradient itself stay float32.",
    )
    nominal_parameters: Nominal | None = Field(
        default=None,
        description="Parameters that sizes and durations are those of (a cost profile); null: the model's own.",
    )
    nominal_flops: Positive | None = Field(
        default=None,
        description="Operations of one sample's gradient in a cost profile; null: as the parameters grow.",
    )

    _older_key = model_validator(mode="before")(staticmethod(with_partition_moved))

    @property
    def chosen_partition(self) -> PartitionConfig | None:
        """The partition that `partition` or the older keys of `privacy` ask for; None if neither does."""
        chosen, privacy = self.partition, self.privacy
        if chosen is None and privacy.partition == "dirichlet":
            chosen = PartitionConfig(name="dirichlet")
        if chosen is None or chosen.name != "dirichlet" or privacy.alpha == Privacy().alpha:
            return chosen
        return PartitionConfig(name="dirichlet", params={"alpha": privacy.alpha} | chosen.params)

    @model_validator(mode="after")
    def _check(self) -> Learning:
        if self.nominal_flops is not None and self.nominal_parameters is None:
            raise mistake("has no meaning alone; add nominal_parameters or remove it", ("nominal_flops",))
        return self


class Beacon(Section):
    """The randomness beacon: publicly verifiable secret sharing (PVSS), or a weaker baseline."""

    scheme: Literal["pvss_ldei", "pvss_scrape", "pvss_schoenmakers", "commit_reveal", "randao", "ideal"] = Field(
        default="pvss_ldei",
        description=(
            "Randomness beacon: PVSS with one of three proofs; hash commitments, where a withheld secret is "
            "skipped and its dealer slashed (commit_reveal) or not (randao); or a trusted dealer (ideal)."
        ),
    )
    threshold_percent: int | None = Field(
        default=None,
        ge=1,
        le=100,
        description=(
            "Shares that reconstruct a secret, % of the receivers, rounded up. Above 50 one dealing of "
            "pvss_ldei serves several outputs; null: 66 where it can, else 50."
        ),
    )
    group: Literal["bls12_381", "bls12_381_reference", "ideal"] = Field(
        default="bls12_381",
        description="Group of the sharing; bls12_381_reference is the same curve by py_ecc, readable and "
        "a hundred times slower; ideal is additive integers: same bytes, no secrecy, for sweeps.",
    )
    epoch_outputs: int = Field(
        default=16,
        ge=2,
        description="Beacon outputs per batch of dealings; with few, all wait for the next batch.",
    )
    verification: Literal["disputes", "on_chain"] = Field(
        default="disputes",
        description=(
            "Who verifies PVSS dealings: all peers, optimistically with fraud proofs (disputes); or the "
            "contract, before accepting each (on_chain, pvss_ldei only)."
        ),
    )


class Contribution(Section):
    """Rewards for what updates add, by their sampled Shapley value; beside the rewards for steps."""

    percent: int = Field(
        default=50, ge=1, le=1000, description="Rewards for contributions, % of those for steps."
    )
    every: Count = Field(default=5, description="Steps in a round, of which the last one's updates are valued.")
    permutations: int = Field(
        default=16, ge=1, le=10_000, description="Permutations of the contributors sampled per round."
    )
    records: int = Field(
        default=256, ge=1, le=1_000_000, description="Samples in the public evaluation batch of a round."
    )


class Contracts(Section):
    """Stakes, rewards and deadlines, fixed before the first registration."""

    deposit_wei: Wei = Field(default=32 * 10**18, description="Stake of each peer, wei; 32e18 is 32 ETH.")
    reward_wei: Wei = Field(default=10**15, description="Reward of a peer for a step, wei.")
    reporter_percent: int = Field(default=25, ge=0, le=50, description="Reporter's share of a slashed stake, %.")
    probation_steps: Whole = Field(
        default=0,
        description=(
            "Gradients that are checked but not aggregated before a late joiner takes part; 0: no late joins."
        ),
    )
    assumed_byzantine: Whole | None = Field(
        default=None,
        description=(
            "Byzantine peers to tolerate (b); null: the most that can neither steer nor halt the job, under a "
            "third of the contributors, or a quarter if verification needs disclosed evidence."
        ),
    )
    contribution: Contribution | None = Field(
        default=None, description="Rewards for contributions; null: steps alone are rewarded."
    )
    register_s: Count | None = Field(default=None, description=f"Time for registering, {CHOSEN}.")
    deal_s: Count | None = Field(
        default=None, description=f"Time for dealing secrets, half of it to post and half to check, {CHOSEN}."
    )
    commit_s: Count | None = Field(default=None, description=f"Time for committing to gradients, {CHOSEN}.")
    reveal_s: Count | None = Field(
        default=None, description=f"Time for exchanging gradients and revealing secrets, {CHOSEN}."
    )
    recover_s: Count | None = Field(default=None, description=f"Time for recovering withheld secrets, {CHOSEN}.")
    vote_s: Count | None = Field(default=None, description=f"Time for one voting period of a dispute, {CHOSEN}.")
    short_deadlines: Literal["refuse", "lengthen"] = Field(
        default="refuse",
        description="What becomes of a deadline that honest peers cannot meet; lengthen gives a notice.",
    )


class SourceConfig(Section):
    """When blocks are found."""

    name: Registered = Field(description="Block source.")
    params: Params = Field(default_factory=dict, description=PARAMS)


class Reorg(Section):
    """A forced reorganisation of the chain."""

    at_s: NotNegative = Field(description="It happens with the first block from this time on, simulated s.")
    depth: ReorgDepth = Field(description="Blocks that are abandoned.")


class Demand(Section):
    """Background traffic, which competes for block space and drives the base fee."""

    load: float = Field(
        ge=0, le=20, description="Gas demanded at any price, relative to the blocks' gas target; no unit."
    )
    cap_wei: Fee | None = Field(
        default=None, description="Median fee cap, wei per gas; null: twice the first base fee."
    )


class Chain(Section):
    """The blockchain; null keeps the profile's value."""

    profile: Registered = Field(
        default="app_chain", description="Chain profile: a registered name, or your own as module:Name."
    )
    block_time_s: BlockTime | None = Field(default=None, description="Mean time between blocks, s.")
    gas_limit: BlockGas | None = Field(
        default=None, description="Gas limit of a block; the largest transaction must fit."
    )
    finality_blocks: Whole | None = Field(
        default=None, description="Confirmations that peers wait for before they act on a block."
    )
    source: SourceConfig | None = Field(default=None, description="When blocks are found.")
    reorgs: list[Reorg] = Field(
        default_factory=list, description="Reorganisations that are forced, beside those of the source."
    )
    demand: Demand | None = Field(
        default=None, description="Background traffic on the chain; null: the job is alone."
    )
    expiry_s: Expiry | None = Field(
        default=None, description="Time after which a pending transaction is dropped, seconds; null: never."
    )


class Output(Section):
    """What a run leaves behind."""

    folder: Folder | None = Field(default=None, description="Folder of the results; null: runs/<name>-<seed>.")
    trace: Literal["digest", "full"] = Field(
        default="digest", description="Keep the trace's digest, or all of it."
    )
    perfetto: bool = Field(default=False, description="Write a timeline that ui.perfetto.dev opens.")
    audit: bool = Field(default=True, description="Keep what an audit needs: chain, aggregates, final weights.")
    target_loss: NotNegative | None = Field(
        default=None,
        description="Test loss until which overhead is measured, nats; null: the twin's in mid-run.",
    )
    target_accuracy: float | None = Field(
        default=None, gt=0, le=1, description="Test accuracy (or R²) until which it is measured instead, no unit."
    )

    @model_validator(mode="after")
    def _check(self) -> Output:
        if self.target_loss is not None and self.target_accuracy is not None:
            raise mistake("there is one target; set target_loss or this key to null", ("target_accuracy",))
        return self
