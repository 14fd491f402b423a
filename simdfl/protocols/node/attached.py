"""What the parts of :class:`~simdfl.protocols.node.Node` share: the peer beneath, and checks of arguments."""

import math
from collections.abc import Callable, Generator, Sequence
from typing import Any

import numpy as np
from simpy.events import Event

from simdfl.protocols.node.peer import NodePeer

Wait = Generator[Event, Any, Any]


class Readable[T]:
    """A property that a subclass's attribute of the same name may hide, so that adding one breaks no protocol."""

    def __init__(self, read: Callable[[Any], T]) -> None:
        self._read, self.__doc__ = read, read.__doc__

    def __get__(self, node: object, kind: type) -> T:
        return self if node is None else self._read(node)  # type: ignore[return-value]


class Attached:
    """An object that a peer runs."""

    _attached: NodePeer | None = None

    @property
    def _peer(self) -> NodePeer:
        if self._attached is None:
            raise ValueError("a node is not part of a run before run() is called; move this line into run")
        return self._attached

    def _acting(self, method: str) -> NodePeer:
        """Return the peer for a call that has lasting effects, which an attack's replay would repeat."""
        if self._peer.computer.batches is not None:
            raise ValueError(f"the function given to update may only compute; call {method} outside of it")
        self._peer.check_allowed(method)
        return self._peer

    def _learner(self) -> NodePeer:
        if self._peer is self._peer.job.server:
            raise ValueError("the server has no data; compute gradients and losses in run, and send them")
        if self._peer is self._peer.job.owner:
            raise ValueError("the contracts' owner has no data; compute gradients and losses in run")
        return self._peer

    def _data_of(self, owner: int | None) -> tuple[NodePeer, int]:
        """Return the peer, and whose data it may compute on: its own, or another peer's public ones."""
        if owner is None:
            return self._learner(), self._peer.computer.owner
        peer = self._peer
        owner = one_of(owner, range(len(peer.job.peers)), "peer")
        if owner != peer.index and peer.job.has_private_data:
            raise ValueError(
                "another peer's samples are private; leave out 'of', or set learning.privacy.data: public"
            )
        return peer, owner

    def _step(self, step: int | None) -> int:
        if not isinstance(step, int | np.integer | None):
            raise ValueError(f"step must be a whole number, got {step!r:.40}")
        return (self._peer.computer.batches or self._peer).step if step is None else int(step)

    @staticmethod
    def _timeout(timeout_s: float | None) -> float | None:
        return None if timeout_s is None else amount("timeout_s", timeout_s)


def amount(name: str, value: Any) -> float:
    """Return an argument that must be a finite number of at least 0."""
    if not (isinstance(value, int | float | np.number) and 0 <= value < math.inf):
        raise ValueError(f"{name} must be a finite number of at least 0, got {value!r:.40}")
    return float(value)


def whole(name: str, value: Any, least: int = 0) -> int:
    """Return an argument that must be an integer."""
    if not (isinstance(value, int | np.integer) and least <= int(value) < 1 << 256):
        raise ValueError(f"{name} must be an integer of at least {least}, got {value!r:.40}")
    return int(value)


def one_of(peer: Any, allowed: Sequence[int], role: str) -> int:
    """Return an argument that must be one of some peers."""
    if not isinstance(peer, int | np.integer) or int(peer) not in allowed:
        cure = "" if isinstance(allowed, range) else f"; use self.{role}s, or declare pattern = 'all'"
        raise ValueError(f"{peer!r:.40} is no {role} here{cure}")
    return int(peer)
