"""Tiny runs that call every compiled function of the network, so that numba loads or compiles each."""

from simdfl.kernel import Environment, Inbox
from simdfl.network.compiled.transport import CompiledTransport
from simdfl.network.conditions import equal_links
from simdfl.network.message import Message, Traffic
from simdfl.network.tcp import SHORT_BYTES
from simdfl.rng import Rng


def flows() -> None:
    """Move one bulk message."""
    env = Environment()
    _line(env).direct(Message("BULK", 0, 0, None, 2 * SHORT_BYTES, Traffic.GRADIENT), 0, [1])
    env.run(1.0)


def control() -> None:
    """Move a bulk message too, as the compiled engine does, and flood past a filter and through an outage."""
    flows()
    env = Environment()
    transport = _line(env)
    inbox = Inbox(env)
    transport.attach(2, inbox)
    transport.filter_relays(lambda peer, neighbour, message: True, frozenset({1}))
    transport.set_down(2, True)
    transport.flood(Message("FLOOD", 0, 0, None, 1, Traffic.CONTROL), 0, validate_s=0.0)
    env.run(1.0)
    transport.set_down(2, False)
    transport.resume(2)
    env.run(2.0)
    inbox.peek("FLOOD", 0)


def _line(env: Environment) -> CompiledTransport:
    return CompiledTransport(env, equal_links(3, 0.01, 1e9), [[1], [0, 2], [1]], Rng(0))
