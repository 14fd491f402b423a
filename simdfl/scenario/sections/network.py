"""The sections ``topology`` and ``network``."""

from typing import Annotated, Literal

from pydantic import Field

from simdfl.plugins.protocols import Traits
from simdfl.scenario.catalogue import names_at
from simdfl.scenario.fields import (
    PARAMS,
    Latencies,
    Mbps,
    Milliseconds,
    NotNegative,
    Params,
    Positive,
    Registered,
    Section,
)
from simdfl.scenario.marks import (
    FOR_STAKES,
    IGNORED_LIVE,
    LIVE,
    MUST_ACT,
    NOT_IN_TWIN,
    SILENCING,
    Agrees,
    Formerly,
    NoEffect,
    UsedBy,
)


class Topology(Section):
    """The overlay that carries gossip, and all messages under ``network.routing: overlay``."""

    name: Registered = Field(
        default="random_regular", description="Overlay: a registered name, or your own as module:Name."
    )
    params: Params = Field(default_factory=dict, description=PARAMS)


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


class HostConfig(Section):
    """The time that a host's software takes to handle updates, models and other bulk messages."""

    name: Registered = Field(
        default="live",
        description="Profile: the transport of live runs (live), Hivemind on cloud machines (hivemind), or no "
        "cost (ideal).",
    )
    rate_mbps: Mbps | None = Field(
        default=None, description="Rate at which it handles what it sends, Mbit/s; null: the profile's."
    )
    exchange_ms: Milliseconds | None = Field(
        default=None, description="Fixed time that it adds to each exchange, ms; null: the profile's."
    )


_BESIDE_FIXED_LATENCY = NoEffect("beside network.latency_ms", lambda s: s.network.latency_ms is not None)


class ServerConfig(Section):
    """The place and the access link of the server, where the protocol has one."""

    region: Annotated[str | int | None, _BESIDE_FIXED_LATENCY] = Field(
        default=None,
        description="Its region or site in network.latency; null: that with the least mean latency to peers.",
    )
    access_latency_ms: Milliseconds | None = Field(
        default=None,
        description="Latency of its access link each way, ms; null: that of the peers. Given without a region, "
        "it is the whole way to every region.",
    )
    uplink_mbps: Mbps | None = Field(
        default=None, description="Its upload, Mbit/s; null: 10 Gbit/s, unless network.bandwidth is unlimited."
    )
    downlink_mbps: Mbps | None = Field(default=None, description="Its download, Mbit/s; null: likewise.")
    host: Annotated[HostConfig | None, Formerly(None)] = Field(
        default=None, description="Its own software's time; null: network.host."
    )

    @property
    def is_equidistant(self) -> bool:
        """Whether it stands outside of the latency table, equally far from all regions."""
        return self.region is None and self.access_latency_ms is not None


def _has_unlimited_host(network: Network, traits: Traits) -> bool:
    """Return whether the link of the server, or of the chain's entry, follows ``network.bandwidth``."""
    return network.bandwidth == "unlimited" and (traits.has_host or traits.has_chain)


def _has_latency_throughout(network: Network, one_way_ms: float | None, n_peers: int) -> bool:
    """Return whether the latencies are a matrix that gives this time between any two peers."""
    matrix = network.latency
    if not isinstance(matrix, list) or one_way_ms is None:
        return False
    expected_ms = one_way_ms * (2 if network.latency_kind == "round_trip" else 1)
    # With a row for each peer, no two peers share a site, and the diagonal says nothing.
    has_shared_sites = len(matrix) != n_peers
    cells = [cell for i, row in enumerate(matrix) for j, cell in enumerate(row) if i != j or has_shared_sites]
    return all(cell == expected_ms for cell in cells)


_WITH_SERVER = NoEffect(
    "on messages to and from the server or store (see network.server)", lambda s: s.traits.is_star
)
_WITH_EQUIDISTANT_SERVER = NoEffect(
    "where network.server has a latency and no region",
    lambda s: s.traits.is_star and s.network.server and s.network.server.is_equidistant,
)
_BESIDE_FIXED_BANDWIDTH = NoEffect(
    "beside network.uplink_mbps and network.downlink_mbps",
    lambda s: s.network.uplink_mbps and s.network.downlink_mbps and not _has_unlimited_host(s.network, s.traits),
)
_ON_SHIPPED_TABLE = NoEffect(
    "on a shipped table", lambda s: s.network.latency in list(names_at("network.latency"))
)
_WITHOUT_TCP = NoEffect("where network.transport is ideal", lambda s: s.network.transport == "ideal")
_AMONG_NEIGHBOURS = NoEffect(
    "where peers send only to their neighbours anyway",
    lambda s: s.traits.sends == "models" and s.traits.follows_directions,
)
_WITHOUT_JITTER = NoEffect(
    "where network.jitter is 0",
    lambda s: not (s.network.jitter if s.network.jitter_ms is None else s.network.jitter_ms),
)
_BESIDE_FIXED_JITTER = NoEffect("beside network.jitter_ms", lambda s: s.network.jitter_ms is not None)
_NO_JITTER_ANYWAY = Agrees(
    lambda s: s.network.jitter == 0 and (not s.network.jitter_ms or _WITH_EQUIDISTANT_SERVER.holds(s))
)
_SAME_LATENCY_ANYWAY = Agrees(lambda s: _has_latency_throughout(s.network, s.network.latency_ms, s.peers.count))
_NO_LATENCY_ANYWAY = Agrees(
    lambda s: _WITH_EQUIDISTANT_SERVER.holds(s) and _has_latency_throughout(s.network, 0, s.peers.count)
)
_IDEAL_HOST = {"name": "ideal", "rate_mbps": None, "exchange_ms": None}


class Network(Section):
    """Latencies, bandwidths and losses of the links, and the time that hosts take."""

    fidelity: Annotated[Literal["auto", "event", "kernel"], IGNORED_LIVE] = Field(
        default="auto",
        description=(
            "The network's engine: in Python (event), compiled (kernel), or compiled wherever that saves time "
            "(auto). All give the same results."
        ),
    )
    knowledge: Annotated[Literal["shared", "local"], IGNORED_LIVE, FOR_STAKES] = Field(
        default="shared",
        description=(
            "What verified peers know: one index of the chain and every receiver's verdict (shared), or only "
            "their own blocks, and rejected messages cost bandwidth (local, slower)."
        ),
    )
    latency: Annotated[
        Latencies, LIVE, _WITH_EQUIDISTANT_SERVER, MUST_ACT, _SAME_LATENCY_ANYWAY, _NO_LATENCY_ANYWAY
    ] = Field(
        default="simblock_2019",
        description="Latencies between regions: a shipped table, a file (matrix or pairs), or a matrix in ms.",
    )
    latency_kind: Annotated[
        Literal["round_trip", "one_way"] | None,
        LIVE,
        _WITH_EQUIDISTANT_SERVER,
        _BESIDE_FIXED_LATENCY,
        _ON_SHIPPED_TABLE,
    ] = Field(
        default=None, description="What latencies of your own measure; null: as their header says, else one way."
    )
    shares: Annotated[Registered, LIVE] = Field(
        default="bitcoin_2019", description="Table of the share of peers in each region."
    )
    bandwidth: Annotated[Registered, LIVE, _BESIDE_FIXED_BANDWIDTH, MUST_ACT] = Field(
        default="simblock_2019", description="Table of access bandwidths by region, or unlimited."
    )
    uplink_mbps: Annotated[Mbps | None, LIVE, SILENCING] = Field(
        default=None, description="Every peer's upload, Mbit/s; null: the table."
    )
    downlink_mbps: Annotated[Mbps | None, LIVE, SILENCING] = Field(
        default=None, description="Every peer's download, Mbit/s; null: the table."
    )
    latency_ms: Annotated[Milliseconds | None, LIVE, _WITH_EQUIDISTANT_SERVER, SILENCING] = Field(
        default=None, description="One-way latency between any two peers, ms; null: the table."
    )
    access_latency_ms: Annotated[Milliseconds, LIVE] = Field(
        default=2.0, description="Latency of each access link each way, ms."
    )
    jitter: Annotated[
        NotNegative, LIVE, _WITH_EQUIDISTANT_SERVER, _BESIDE_FIXED_JITTER, MUST_ACT, _NO_JITTER_ANYWAY
    ] = Field(default=1.0, description="Factor on the table's jitter, no unit; 0 is none.")
    jitter_ms: Annotated[Milliseconds | None, _WITH_EQUIDISTANT_SERVER, SILENCING] = Field(
        default=None,
        description="Random delay beyond the latency that one message in ten exceeds, ms; null: the table's. It "
        "grows with the latency where a link, a peer or an episode has its own.",
    )
    jitter_tail: Annotated[
        Literal["exponential", "pareto"], IGNORED_LIVE, _WITH_EQUIDISTANT_SERVER, _WITHOUT_JITTER
    ] = Field(default="exponential", description="Shape of the jitter above the 90th percentile.")
    transport: Annotated[Literal["tcp", "tcp_cubic", "ideal"], LIVE] = Field(
        default="tcp",
        description=(
            "How messages travel: TCP with BBR (tcp), TCP with cubic, whose idle connections start slowly "
            "(tcp_cubic), or at once as fast as the links allow (ideal)."
        ),
    )
    socket_buffer_mb: Annotated[float, _WITHOUT_TCP] = Field(
        default=4.0,
        ge=0.01,
        le=2048,
        description="Largest buffer of a TCP stream, MiB; the default is Linux's (net.ipv4.tcp_wmem).",
    )
    connections: Annotated[int, _WITHOUT_TCP] = Field(
        default=1, ge=1, le=1024, description="Parallel TCP streams for each pair of hosts."
    )
    routing: Annotated[Literal["direct", "overlay"], _WITH_SERVER, _AMONG_NEIGHBOURS, SILENCING] = Field(
        default="direct",
        description="Whom a peer connects to: any other (direct), or only its neighbours, who relay (overlay).",
    )
    loss: float = Field(default=0.0, ge=0, lt=1, description="Probability that a packet is lost and resent.")
    host: Annotated[HostConfig, LIVE, Formerly(_IDEAL_HOST)] = Field(
        default_factory=HostConfig, description="The time that hosts take for messages."
    )
    server: Annotated[ServerConfig | None, SILENCING, NOT_IN_TWIN] = Field(
        default=None, description="The server or store; null: in the most central region, at 10 Gbit/s."
    )
    schedule: list[SpellConfig] = Field(default_factory=list, description="Conditions that change in the run.")
    gossip: Annotated[GossipConfig, UsedBy(lambda traits: traits.broadcasts)] = Field(
        default_factory=GossipConfig, description="How broadcasts spread."
    )
