"""What the peers and the server of a protocol written as a :class:`~simdfl.protocols.node.Node` share."""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

from simdfl.aggregation import GossipRule, Rule
from simdfl.learning.sampling import BatchSeed
from simdfl.limits import check_memory
from simdfl.notices import notify
from simdfl.plugins.protocols import Traits
from simdfl.protocols.baseline import draw_cohort
from simdfl.protocols.partners import Partners
from simdfl.protocols.training import Training
from simdfl.rng import Rng
from simdfl.trace import Tracer

YEAR_S = 365 * 86_400


class Rules(Protocol):
    """``protocol.rule`` in the forms that a node can ask for."""

    def for_peers(self, size: int) -> Rule:
        """Return the aggregator of `size` peers' vectors."""

    def for_groups(self, size: int) -> Rule:
        """Return the aggregator of `size` groups' means."""

    def share_of(self, peers: Sequence[int]) -> float:
        """Return the weight that the rule gives some peers among all."""

    def for_mixing(self, peer: int) -> tuple[GossipRule, Partners]:
        """Return a peer's gossip rule, and the mixing weights."""


@dataclass(eq=False)
class NodeJob:
    """One run of the protocol.

    Parameters
    ----------
    name : str
        Of the protocol, for messages.
    wait_s : float
        The default timeout of a wait.
    n_sampled : int, optional
        The size of a step's cohort, if clients are sampled.
    """

    name: str
    training: Training
    steps: int
    wait_s: float
    rules: Rules
    rng: Rng
    trace: Tracer
    traits: Traits
    n_sampled: int | None = None
    peers: list[Any] = field(default_factory=list, repr=False)
    """Each a :class:`~simdfl.protocols.node.peer.NodePeer`, as the server is."""
    server: Any = None
    planned: Partners | None = None
    """Whom each peer hears in each step, if the topology says so."""
    used: set[str] = field(default_factory=set)
    """The scenario keys whose mechanisms a node has used, and the decisions that behaviours were asked for."""
    longest_wait_s: float = 0.0
    """The longest single sleep, work or timeout so far: a silence of this length is no deadlock."""
    timeouts: Counter[str] = field(default_factory=Counter)
    """By topic or event, how many waits have ended at the default timeout."""
    recorded: list[dict[str, Any]] = field(default_factory=list, repr=False)
    """The rows of the table ``recorded``."""
    skipped: set[int] = field(default_factory=set)
    """The steps in which an honest node has made no update."""
    is_honest: Callable[[int], bool] = lambda peer: True
    poisson_rate: float | None = None
    """Under central noise, the probability with which each client is sampled."""
    on_personal_model: Callable[[int, Any], None] = lambda client, weights: None
    """Is told the weights (d,) with which a server's client finishes a step."""
    on_shared_model: Callable[[Any], None] = lambda weights: None
    """Is told those with which the server does."""
    first_attack_step: int = 0
    has_private_data: bool = False
    store: Any = None
    """Its :class:`~simdfl.protocols.node.store.ContentStore`."""
    assembly: Any = None
    """Its :class:`~simdfl.protocols.node.assembly.Assembly`, once a peer has finished with a part of a model."""
    beacon: Any = None
    """Its :class:`~simdfl.protocols.node.beacon.NodeBeacon`."""
    owner: Any = None
    """Who acts as the contracts' owner: the server, or a :class:`~simdfl.protocols.node.owner.NodeOwner`."""
    on_served: Callable[[int, int], None] = lambda peer, size_bytes: None
    """Is told the bytes that the store, a view or long events bring to a peer."""
    genesis_timestamp_s: int = 0
    """By how much the clock of compiled contracts is ahead of simulated time."""
    _cohorts: dict[int, tuple[int, ...]] = field(default_factory=dict, repr=False)

    def check_memory(self, own_vectors: float) -> None:
        """Refuse the run if the clients that it can reach do not fit, each with its node's `own_vectors`."""
        reached = min(len(self.peers), (self.n_sampled or len(self.peers)) * self.steps)
        check_memory(self.training.n_parameters, reached, own_vectors + self.training.kept_vectors)

    @property
    def hosts(self) -> list[Any]:
        """The peers, and the server or the contracts' owner if one acts."""
        return self.peers if self.owner is None else [*self.peers, self.owner]

    def host(self, index: int) -> Any:
        """Return a peer, or the server, by its number."""
        return self.server if self.server is not None and index == self.server.index else self.peers[index]

    def cohort(self, step: int) -> Sequence[int]:
        """Return the clients that ``parameter_server`` would sample in a step, ascending."""
        if self.n_sampled is None:
            return range(len(self.peers))
        if step not in self._cohorts:
            drawn = draw_cohort(self.rng, step, len(self.peers), self.n_sampled, self.poisson_rate)
            self._cohorts[step] = tuple(drawn)
        return self._cohorts[step]

    def batch_seed(self, step: int, batch: int, peer: int, repeat: int = 0) -> BatchSeed:
        """Return the seed of a peer's batch; batch 0 is the one of the shipped unverified protocols.

        `repeat` counts the peer's earlier updates in this step.
        """
        labels = (batch, repeat) if repeat else (batch,) if batch else ()
        batches = self.training.learner.batches(lambda seeding: self.rng.batch_randomness(seeding, *labels), step)
        return batches.seed(peer)

    def allow(self, wait_s: float) -> float:
        """Return a duration that a node has chosen, and keep the run from taking it for a deadlock.

        A wait of decades can only be a contract's timestamp less ``now_s``, and ends at that timestamp.
        """
        if self.genesis_timestamp_s > 10 * YEAR_S and abs(wait_s - self.genesis_timestamp_s) < YEAR_S:
            wait_s = max(0.0, wait_s - self.genesis_timestamp_s)
            notify(
                f"{self.name} waits for decades, which is taken as a wait until a contract's timestamp; add "
                "terms.genesis_timestamp_s to now_s before you compare it with timestamps.",
                "unix_time",
            )
        self.longest_wait_s = max(self.longest_wait_s, wait_s)
        return wait_s
