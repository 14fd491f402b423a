"""Gossip strategies by name."""

from collections.abc import Callable
from typing import Any

from simdfl.errors import UserError
from simdfl.network.epidemics import AnnouncePull, Push
from simdfl.network.gossip import Gossip
from simdfl.network.gossipsub import Gossipsub
from simdfl.plugins.registry import check_made, find

FLOOD = "flood"


def flood() -> None:
    """Relay each new message to all neighbours."""


STRATEGIES: dict[str, Callable[..., Gossip | None]] = {
    FLOOD: flood,
    "push": Push,
    "announce_pull": AnnouncePull,
    "gossipsub": Gossipsub,
}


def make_gossip(name: str, params: dict[str, Any]) -> Gossip | None:
    """Return a strategy; None is flooding, which the transport does itself.

    Raises
    ------
    UserError
        If the name is unknown or a parameter is not one of the strategy's.
    """
    strategy = find("network.gossip.name", name, STRATEGIES)
    try:
        made = strategy(**params)
    except TypeError as error:
        raise UserError(
            f"network.gossip.params: {error}; docs/simulator/network.md lists those of {name}"
        ) from error
    return None if made is None else check_made("network.gossip", name, made, Gossip)
