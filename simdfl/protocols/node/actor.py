"""What the author of a protocol sees: one peer, with its ports and its learning task.

A misuse raises a ValueError, which the user is shown with the line of their own code.
"""

from __future__ import annotations

import math
from abc import ABC, abstractmethod
from collections.abc import Generator, Iterable, Mapping
from typing import Any, ClassVar, Literal

import numpy as np
from simpy.events import Event

from contracts_model.runtime import Contract
from simdfl.errors import UserError
from simdfl.plugins.protocols import OF_ANY_PEER, OF_NEIGHBOURS, OF_PROPOSERS, UNCHECKED_KEYS, Traits
from simdfl.protocols.node.peer import NodePeer

Wait = Generator[Event, Any, Any]


class _DerivedTraits:
    """The traits that follow from a node's class attributes."""

    def __get__(self, node: Node | None, kind: type[Node]) -> Traits:
        if kind.pattern not in ("neighbours", "all"):
            raise UserError(
                f"protocol.name: {kind.__name__}.pattern is {kind.pattern!r:.40}; use 'neighbours' or 'all'"
            )
        keys = UNCHECKED_KEYS | {"topology", "network.gossip"}
        decisions = OF_ANY_PEER | OF_NEIGHBOURS | {"relays"}
        if kind.contracts:
            keys, decisions = keys | {"chain"}, decisions | OF_PROPOSERS
        return Traits(pattern=kind.pattern, has_own_models=True, keys=keys, decisions=decisions)


class Node(ABC):
    """One peer of your own protocol. Every peer of a run is an object of your subclass.

    The arguments of your ``__init__`` are ``protocol.params``; all members of this class are available from
    :meth:`run` on. Methods that take simulated time are generators: call them with ``yield from``.

    Byzantine and faulty peers run the same code. Their behaviour replaces what :meth:`gradient` returns, changes
    or drops what :meth:`send` sends, slows them down, or stops them after a :meth:`finish`.
    """

    pattern: ClassVar[Literal["neighbours", "all"]] = "neighbours"
    """To whom a peer may send: along the arcs of the topology, or to every peer."""
    contracts: ClassVar[Mapping[str, type[Contract]]] = {}
    """Contracts to deploy, by name. If there are any, the run has a blockchain (the section ``chain``)."""
    traits = _DerivedTraits()

    _attached: NodePeer | None = None

    @abstractmethod
    def run(self) -> Wait:
        """Train for :attr:`steps` steps, and end each with :meth:`finish`; a generator."""

    @property
    def _peer(self) -> NodePeer:
        if self._attached is None:
            raise ValueError("a node is not part of a run before run() is called; move this line into run")
        return self._attached

    # ---- who and when

    @property
    def index(self) -> int:
        """The own number, from 0."""
        return self._peer.index

    @property
    def n_peers(self) -> int:
        """The number of peers."""
        return len(self._peer.job.peers)

    @property
    def targets(self) -> tuple[int, ...]:
        """The other peers that this one may send to: its out-neighbours, or all."""
        return self._peer.targets

    @property
    def sources(self) -> tuple[int, ...]:
        """The other peers that may send to this one: its in-neighbours, or all."""
        return self._peer.sources

    @property
    def steps(self) -> int:
        """The number of steps to make (``protocol.steps``)."""
        return self._peer.job.steps

    @property
    def now_s(self) -> float:
        """Simulated time, seconds."""
        return float(self._peer.env.now)

    @property
    def rng(self) -> np.random.Generator:
        """The own private random generator, seeded by the scenario."""
        return self._peer.rng

    def shared_rng(self) -> np.random.Generator:
        """Return a fresh generator that gives all peers the same numbers in the present step."""
        return self._peer.job.rng.stream("node-shared", self._peer.step)

    def sleep(self, duration_s: float) -> Wait:
        """Wait for `duration_s` simulated seconds."""
        return self._peer.expect("sleep", self._peer.sleep(_amount("duration_s", duration_s)))

    # ---- computing

    @property
    def initial_weights(self) -> np.ndarray:
        """A copy of the weights (d,) float32 with which all peers begin."""
        return self._peer.job.training.genesis.params.copy()

    def gradient(self, weights: np.ndarray, batch: int = 0) -> Wait:
        """Compute and return the gradient (d,) at `weights` (d,), in the time that this peer's device needs.

        Batch 0 of a step is the one that the peer has in the shipped unverified protocols; other numbers draw
        other batches from its data.
        """
        peer = self._peer
        return peer.expect("gradient", peer.compute(peer.as_vector("weights", weights), batch))

    def loss(self, weights: np.ndarray, batch: int = 0) -> Wait:
        """Compute and return the mean loss of `weights` (d,) on one of the step's batches."""
        peer = self._peer
        return peer.expect("loss", peer.compute_loss(peer.as_vector("weights", weights), batch))

    def descend(self, weights: np.ndarray, gradient: np.ndarray) -> np.ndarray:
        """Return `weights` (d,) after one step of this peer's ``learning.optimiser`` along `gradient` (d,)."""
        peer = self._peer
        return peer.descend(peer.as_vector("weights", weights), peer.as_vector("gradient", gradient))

    def aggregate(self, vectors: Mapping[int, np.ndarray]) -> Wait:
        """Compute and return the aggregate (d,) of `vectors` (d,) by the scenario's ``protocol.rule``.

        They are keyed by peer: this one, or its :attr:`sources`. The rule's ``f`` defaults to the most
        Byzantine sources that an honest peer has.
        """
        peer = self._peer
        if not isinstance(vectors, Mapping) or not vectors:
            raise ValueError("aggregate takes at least one vector, in a dict by peer as receive returns it")
        rows = {_one_of(key, (peer.index, *peer.sources), "source"): vectors[key] for key in vectors}
        rows = {key: peer.as_vector("a vector", row) for key, row in rows.items()}
        return peer.expect("aggregate", peer.aggregate(rows))

    def work(self, flops: float) -> Wait:
        """Spend the time that this peer's device needs for `flops` operations."""
        return self._peer.expect("work", self._peer.work(_amount("flops", flops)))

    def finish(self, weights: np.ndarray) -> None:
        """End the present step with these `weights` (d,), which are evaluated as this peer's model."""
        self._peer.finish(self._peer.as_vector("weights", weights))

    # ---- messages

    def send(self, target: int, topic: str, content: Any) -> None:
        """Send a copy of `content` to one of :attr:`targets` or to oneself, once per step and topic.

        It consists of arrays, numbers, texts, bytes and None, in tuples, lists and dicts; its size on the wire
        follows from these. A float array of shape (d,) is a model or a gradient: it is compressed as
        ``learning.compression`` says, and attacks can replace it.
        """
        peer = self._peer
        peer.send(_one_of(target, (peer.index, *peer.targets), "target"), _topic(topic), content)

    def broadcast(self, topic: str, content: Any) -> None:
        """Gossip `content` to all peers, this one included, along the topology's links in both directions.

        All get the same content, so attacks that change or drop single messages do not apply.
        """
        self._peer.broadcast(_topic(topic), content)

    def receive(
        self,
        topic: str,
        senders: Iterable[int] | None = None,
        *,
        quorum: int | None = None,
        step: int | None = None,
        timeout_s: float | None = None,
    ) -> Wait:
        """Wait for messages, and return the contents of those that came in time, in a dict by sender.

        Messages of earlier steps on this topic are dropped. Arrays are read-only.

        Parameters
        ----------
        topic : str
        senders : iterable of int, optional
            Whom to wait for; by default all :attr:`sources`.
        quorum : int, optional
            In place of `senders`: wait for this number of messages, from any peers.
        step : int, optional
            In which of their steps they have sent it; by default this peer's present one.
        timeout_s : float, optional
            The longest wait; by default ``contracts.reveal_s``.
        """
        peer, named = self._peer, self.sources if senders is None else senders
        if not isinstance(named, Iterable):
            raise ValueError(f"senders is a list: write [{named}] for that peer, or quorum={named} for any peers")
        if senders is not None and quorum is not None:
            raise ValueError("give senders or quorum, not both")
        awaited = {_one_of(sender, range(self.n_peers), "peer") for sender in named}
        need = awaited if quorum is None else int(_amount("quorum", quorum))
        wait = peer.receive(_topic(topic), self._step(step), need, self._timeout(timeout_s))
        return peer.expect("receive", wait)

    def arrived(self, topic: str) -> list[tuple[int, Any]]:
        """Take all messages that have arrived on a topic, of any step, without waiting: (sender, content)."""
        return self._peer.take_arrived(_topic(topic))

    # ---- the chain

    def submit(self, contract: str, function: str, *args: Any, value_wei: int = 0) -> None:
        """Send a transaction to one of :attr:`contracts`; its fees are raised until a block includes it."""
        self._need_chain()
        self._peer.submit(contract, function, args, value_wei)

    def events(
        self, name: str, count: int = 1, *, step: int | None = None, timeout_s: float | None = None
    ) -> Wait:
        """Wait until final blocks have `count` contract events of this name; return their fields, in order.

        An event with a field ``step`` counts for that step only, one without it for every step. `step` and
        `timeout_s` are as in :meth:`receive`.
        """
        self._need_chain()
        peer = self._peer
        return peer.expect("events", peer.await_events(name, self._step(step), count, self._timeout(timeout_s)))

    def _step(self, step: int | None) -> int:
        if not isinstance(step, int | np.integer | None):
            raise ValueError(f"step must be a whole number, got {step!r:.40}")
        return self._peer.step if step is None else int(step)

    def _need_chain(self) -> None:
        if not self.contracts:
            raise ValueError("this protocol has no chain; name its contracts in the class attribute contracts")

    @staticmethod
    def _timeout(timeout_s: float | None) -> float | None:
        return None if timeout_s is None else _amount("timeout_s", timeout_s)


def _amount(name: str, value: Any) -> float:
    if not (isinstance(value, int | float | np.number) and 0 <= value < math.inf):
        raise ValueError(f"{name} must be a finite number of at least 0, got {value!r:.40}")
    return float(value)


def _topic(topic: Any) -> str:
    """Return the topic on the wire, which is no prefix of another one and none of the simulator's."""
    if not isinstance(topic, str):
        raise ValueError(f"a topic is a text, got {topic!r:.40}")
    return repr(topic)


def _one_of(peer: Any, allowed: tuple[int, ...] | range, role: str) -> int:
    if not isinstance(peer, int | np.integer) or peer not in allowed:
        cure = "" if isinstance(allowed, range) else f"; use self.{role}s, or declare pattern = 'all'"
        raise ValueError(f"{peer!r:.40} is no {role} here{cure}")
    return int(peer)
