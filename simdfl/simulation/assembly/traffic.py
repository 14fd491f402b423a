"""A forecast of a run's control messages, by which ``network.fidelity: auto`` chooses an engine."""

import networkx as nx

from simdfl.network.tcp import SHORT_BYTES
from simdfl.plugins.protocols import traits_of
from simdfl.protocols.training import Training
from simdfl.scenario.schema import Scenario

BROADCASTS = 8
"""Roughly how often a peer broadcasts in a step, in a checked protocol without a chain."""


def control_copies(scenario: Scenario, training: Training, overlay: nx.Graph) -> float:
    """Return roughly how many copies of control messages the compiled engine would move without Python.

    These are the relayed copies of floods, and all-to-all updates that are short and need no admission. Other
    messages are too few to matter, or cost the same in both engines.
    """
    if scenario.output.perfetto:  # it shows every copy
        return 0.0
    traits = traits_of(scenario.protocol.name)
    n_peers = scenario.peers.count
    copies = 0
    if traits.is_checked and not traits.has_stakes and scenario.network.gossip.name == "flood":
        copies += BROADCASTS * n_peers * 2 * overlay.number_of_edges()
    is_direct = scenario.network.routing == "direct"
    if traits.sends == "parts" and is_direct and training.message_bytes(parts=n_peers) <= SHORT_BYTES:
        copies += 2 * n_peers * (n_peers - 1)
    return float(copies * scenario.protocol.steps)
