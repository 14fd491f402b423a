"""Bounds on the number of peers that follow from a scenario alone, checked before anything is built."""

from simdfl.plugins.protocols import known_traits
from simdfl.scenario import Scenario

FEW_PEERS = 200
"""Up to this many, a run is built so quickly that its own checks come in time."""


def check_peers(scenario: Scenario) -> None:
    """Refuse more peers than the gas of a transaction allows.

    Raises
    ------
    UserError
        That says how many fit.
    """
    if scenario.peers.count > FEW_PEERS and known_traits(scenario.protocol.name).has_stakes:
        from simdfl.simulation.setups.verified.chains import chain_profile

        chain_profile(scenario)
