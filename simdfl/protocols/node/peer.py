"""The peer under a :class:`~simdfl.protocols.node.Node`: it drives the user's generator, and asks the behaviour.

Messages, time, secrets and transactions go through the peer's ports (:mod:`simdfl.peers.ports`). Omniscient
attackers see every peer's gradient and weights as they are at that instant.
"""

from __future__ import annotations

import inspect
from collections import Counter, defaultdict
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

import numpy as np
from simpy.events import Event

from simdfl.aggregation import Rule, RuleSession, needs_root
from simdfl.chain.own_contracts import EventClient
from simdfl.errors import UserError, has_shape
from simdfl.kernel.actor import Life
from simdfl.learning.handles import GradientHandle
from simdfl.learning.poison import Poison
from simdfl.learning.sampling import BatchSeed, batch_seed
from simdfl.network import Message, Traffic
from simdfl.peers.behaviour import Turn
from simdfl.peers.peer import Peer, Seat
from simdfl.protocols.events import StepFinished
from simdfl.protocols.gossip import LOSS_SHARE
from simdfl.protocols.node.contents import has_floats, pack
from simdfl.protocols.training import ModelState, Training
from simdfl.rng import Rng
from simdfl.trace import Tracer

EVERY_STEP = 1 << 64


@dataclass(eq=False)
class NodeJob:
    """What the peers of an own protocol share.

    Parameters
    ----------
    name : str
        Of the protocol, for messages.
    training : Training
    steps : int
    wait_s : float
        The default timeout of a wait.
    make_rule : callable
        Returns the aggregator for a number of vectors.
    rng : Rng
    trace : Tracer
    peers : list of NodePeer
        Everybody, for omniscient attackers.
    used : set of str
        The scenario keys whose mechanisms a peer has used, and ``send`` if one has sent to a target.
    longest_wait_s : float
        The longest single sleep, work or timeout so far: a silence of this length is no deadlock.
    timeouts : Counter
        By topic or event, how many waits have ended at the default timeout.
    """

    name: str
    training: Training
    steps: int
    wait_s: float
    make_rule: Callable[[int], Rule]
    rng: Rng
    trace: Tracer
    peers: list[NodePeer] = field(default_factory=list, repr=False)
    used: set[str] = field(default_factory=set)
    longest_wait_s: float = 0.0
    timeouts: Counter[str] = field(default_factory=Counter)

    def batch_seed(self, step: int, batch: int, peer: int) -> BatchSeed:
        """Return the seed of a peer's batch; batch 0 is the one of the shipped unverified protocols."""
        return batch_seed(self.rng.key("baseline-batches", step, *[batch] * bool(batch)), step, peer)


class NodePeer(Peer):
    """A peer that lives as a user's generator says.

    Parameters
    ----------
    seat : Seat
        Its place in the run.
    job : NodeJob
        What all peers share.
    life : callable
        Returns the generator.
    sources, targets : tuple of int
        The other peers that may send to it, and that it may send to.
    """

    chain: EventClient

    def __init__(
        self,
        seat: Seat,
        job: NodeJob,
        life: Callable[[], Any],
        sources: tuple[int, ...],
        targets: tuple[int, ...],
    ) -> None:
        super().__init__(seat)
        self.job, self.sources, self.targets = job, sources, targets
        self.step = 0
        """The present step: the number of finished ones."""
        self.state: ModelState = job.training.genesis
        self._life = life
        self._opt_state = self.state.opt_state
        self._weights = self.state.params
        """Where it last computed a gradient or finished a step."""
        self._asked: tuple[int, int, GradientHandle] | None = None
        self._told = self.state.params
        """The last vector that it would have sent honestly."""
        self._sent: defaultdict[str, set[int | None]] = defaultdict(set)
        """By topic, to whom it has sent in this step; None is all."""
        self._is_silent = False
        self._expected: list[tuple[str, Any]] = []
        """By the name of their method, the generators that the user's code has made and may not have started."""
        job.peers.append(self)

    @cached_property
    def rng(self) -> np.random.Generator:
        """Its private generator."""
        return self.secrets_in(self.job).stream("node")

    # ---- its life

    def run(self) -> Life:
        """Resume the user's generator until it ends, or until the peer crashes.

        Raises
        ------
        UserError
            If it is no generator, yields something else than an event, or ends before the last step.
        """
        self._note_crash()
        life: Any = self._life()
        value, where = None, f"protocol.name: {self.job.name}.run"
        if not hasattr(life, "send"):
            raise UserError(f"{where} is no generator; write 'yield from self.gradient(weights)' and the like")
        while not self._is_silent:
            try:
                event = life.send(value)
            except StopIteration:
                break
            if not isinstance(event, Event):
                life.throw(TypeError(f"run has yielded a {type(event).__name__}; write 'yield from'"))
            value = yield event
        if self.step < self.job.steps and not self._is_silent:
            raise UserError(
                f"{where} has ended after {self.step} of {self.job.steps} steps in peer {self.index}; call "
                "self.finish(weights) once in each step"
            )

    def has_crashed(self, step: int) -> bool:
        """Return whether this peer falls silent before `step`."""
        return self.behaviour.has_crashed(self.turn(step))

    def _note_crash(self) -> None:
        self._is_silent = self.step < self.job.steps and self.has_crashed(self.step)
        if self._is_silent:
            self.network.retire(self.index)

    def expect(self, method: str, wait: Life) -> Life:
        """Return a generator that the user's code must start in this step: without that it does nothing."""
        self._expected = [*self._not_started(), (method, wait)]
        return wait

    def _not_started(self) -> list[tuple[str, Any]]:
        return [one for one in self._expected if inspect.getgeneratorstate(one[1]) == inspect.GEN_CREATED]

    def sleep(self, duration_s: float) -> Life:
        """Let time pass."""
        yield self.env.sleep(self._allow(duration_s))

    def work(self, flops: float) -> Life:
        """Occupy the device."""
        yield self.spend("aggregation", self._allow(self.device.work_s(flops)))

    def _allow(self, wait_s: float) -> float:
        self.job.longest_wait_s = max(self.job.longest_wait_s, wait_s)
        return wait_s

    def finish(self, weights: np.ndarray) -> None:
        """End the present step with `weights` (d,)."""
        if self._is_silent:
            return
        for method, _ in self._not_started():
            raise ValueError(f"{method} was called in this step and never ran; write 'yield from self.{method}'")
        if self.step >= self.job.steps:
            raise ValueError(f"all {self.job.steps} steps are finished; call finish once in each")
        self._weights = self._usable(weights)
        handle = self.job.training.engine.put(self._weights)
        self.state = ModelState(handle, self._weights, self._opt_state, handle)
        self.job.trace(self.env.now, StepFinished(self.step, self.index, self.state.digest))
        self.step += 1
        self._sent.clear()
        self._note_crash()

    # ---- computing

    def as_vector(self, name: str, value: Any) -> np.ndarray:
        """Return a read-only float32 copy of a user's vector (d,)."""
        shape = (self.job.training.n_parameters,)
        if not has_shape(value, shape):
            got = f"shape {value.shape}" if hasattr(value, "shape") else f"a {type(value).__name__}"
            cure = "; call its method with 'yield from'" * inspect.isgenerator(value)
            raise ValueError(f"{name} must be an array of shape {shape}, got {got}{cure}")
        with np.errstate(over="ignore"):
            vector = np.array(value, np.float32)
        vector.flags.writeable = False
        return vector

    def _usable(self, weights: np.ndarray) -> np.ndarray:
        """Return `weights`; an attacker that has spoiled its own keeps the last finite ones, and goes on."""
        return self._weights if self.behaviour.accomplices() and not np.isfinite(weights).all() else weights

    def _request(self, seed: BatchSeed, poison: Poison | None = None, is_made: bool = False) -> GradientHandle:
        training = self.job.training
        return training.request(training.engine.put(self._weights), seed, poison, is_made=is_made)

    def turn(self, step: int, batch: int = 0) -> Turn:
        """Return what a behaviour may look at."""
        peers, everyone = self.job.peers, range(len(self.job.peers))

        def ask(peer: int, poison: Poison | None = None) -> GradientHandle:
            owner = peers[peer] if peer in everyone else self  # a batch that is nobody's: at the own weights
            if poison is None and peer in everyone and owner._asked and owner._asked[:2] == (step, batch):
                return owner._asked[2]
            is_made = peer == self.index and poison is not None
            return owner._request(self.job.batch_seed(step, batch, peer), poison, is_made)

        return Turn(
            step,
            self.index,
            everyone,
            everyone,
            lambda peer, poison=None: ask(peer, poison).value(),
            ask=ask,
            vector_of=lambda peer: peers[peer]._told,
            neighbours_of=lambda peer: peers[peer].sources,
        )

    def compute(self, weights: np.ndarray, batch: int) -> Life:
        """Return the gradient (d,) that the behaviour claims; it is read late, so that peers share launches."""
        step, self._weights = self.step, self._usable(weights)
        self._asked = step, batch, self._request(self.job.batch_seed(step, batch, self.index), is_made=True)
        turn = self.turn(step, batch)
        yield from self.during("COMPUTE", self.compute_gradient(self.job.training.engine, turn))
        with np.errstate(over="ignore"):
            gradient = np.array(self.behaviour.gradient(turn), np.float32)
        self.show_gradient(step, gradient)
        yield from self.hold_back(turn)
        return gradient

    def compute_loss(self, weights: np.ndarray, batch: int) -> Life:
        """Return the loss of `weights` (d,) on a batch, after the time of a forward pass."""
        training = self.job.training
        yield self.spend("aggregation", LOSS_SHARE * self.gradient_s(training.engine))
        return training.loss(weights, self.job.batch_seed(self.step, batch, self.index))

    def descend(self, weights: np.ndarray, gradient: np.ndarray) -> np.ndarray:
        """Return `weights` (d,) after one step of the own optimiser."""
        self.job.used.add("learning.optimiser")
        moved, self._opt_state = self.job.training.optimiser.update(weights, self._opt_state, gradient)
        return np.array(moved)

    @cached_property
    def _session(self) -> RuleSession:
        """Its use of the aggregator; row 0 is its own vector, as in gossip."""
        job, peers = self.job, (self.index, *self.sources)
        shards = job.training.partition
        samples = None if shards is None else np.array([len(shards[peer]) for peer in peers])
        rule, layers = job.make_rule(len(peers)), job.training.layers
        return RuleSession(rule, lambda step: job.rng.key("rule", self.index, step), layers, samples, peers)

    def aggregate(self, vectors: dict[int, np.ndarray]) -> Life:
        """Return the aggregate (d,) of vectors by peer; a rule that needs a trusted one gets the own."""
        self.job.used.add("protocol.rule")
        places = {peer: place for place, peer in enumerate((self.index, *self.sources))}
        if needs_root(self._session.rule) and self.index not in vectors:
            raise ValueError("this protocol.rule trusts the peer's own vector; give it under self.index")
        rows = {places[peer]: vector for peer, vector in vectors.items()}
        self.show_inputs(self.step, vectors)
        value = self._session.aggregate(self.step, rows, len(places), vectors.get(self.index))
        yield self.spend("aggregation", self.device.work_s(2.0 * self.job.training.sizes.nominal * len(rows)))
        return np.array(value)

    # ---- messages

    def send(self, target: int, topic: str, content: Any) -> None:
        """Send what the behaviour makes of `content`, if it sends anything."""
        turn, is_own = self.turn(self.step), target == self.index
        if not is_own:
            self.job.used.add("send")
        message = self._message(
            target,
            topic,
            content,
            lambda vector: vector if is_own else self.behaviour.vector_for(turn, target, vector),
        )
        if not self._is_silent and (is_own or self.behaviour.sends_part(turn, target)):
            self.transport.send(message, target)

    def broadcast(self, topic: str, content: Any) -> None:
        """Gossip `content` over the overlay."""
        self.job.used |= {"topology", "network.gossip"}
        message = self._message(None, topic, content, lambda vector: vector)
        if not self._is_silent:
            self.transport.broadcast(message)

    def _message(
        self, target: int | None, topic: str, content: Any, told: Callable[[np.ndarray], np.ndarray]
    ) -> Message:
        """Return the message for a target, or for all if that is None."""
        sent = self._sent[topic]
        is_second = bool(sent) and (target is None or target in sent or None in sent)
        if is_second and not self._is_silent:
            raise ValueError(f"a peer gets one message per sender, step and topic; {topic} is used already")
        sent.add(target)

        def on_vector(vector: np.ndarray) -> np.ndarray:
            self.job.used.add("learning.compression")
            self._told = vector
            return told(vector)

        packed, size_bytes = pack(content, self.job.training, on_vector)
        traffic = Traffic.GRADIENT if has_floats(packed) else Traffic.CONTROL
        return Message(topic, self.step, self.index, packed, size_bytes, traffic)

    def receive(self, topic: str, step: int, need: int | Collection[int], timeout_s: float | None) -> Life:
        """Return contents by sender, when all that are needed have arrived or the time is over."""
        self.inbox.forget((topic,), step)
        wait = self.inbox.collect(topic, step, need, self._deadline_s(timeout_s))
        got = yield from self.during("EXCHANGE", _waiting(wait))
        self.job.timeouts[topic] += not got.complete and timeout_s is None
        return {sender: message.content for sender, message in got.messages.items()}

    def take_arrived(self, topic: str) -> list[tuple[int, Any]]:
        """Return senders and contents of a topic's messages, by step and sender, and drop them."""
        messages = [message for message in self.inbox.everything() if getattr(message, "topic", "") == topic]
        self.inbox.forget((topic,), EVERY_STEP)
        return [(one.sender, one.content) for one in sorted(messages, key=lambda one: (one.step, one.sender))]

    def _deadline_s(self, timeout_s: float | None) -> float:
        return float(self.env.now + (self.job.wait_s if timeout_s is None else self._allow(timeout_s)))

    # ---- the chain

    def submit(self, contract: str, function: str, args: tuple[Any, ...], value_wei: int) -> None:
        """Send a transaction."""
        self.chain.calldata(contract, function, *args)  # a wrong call fails here, at the user's line
        if not self._is_silent:
            self.chain.submit(contract, function, *args, value_wei=value_wei)

    def await_events(self, name: str, step: int, count: int, timeout_s: float | None) -> Life:
        """Return the fields of a step's events of a name, when there are `count` or the time is over."""
        deadline = self.env.until_time(self._deadline_s(timeout_s))
        while len(self.chain.logged(name, step)) < count and not deadline.processed:
            yield self.env.any_of([self.chain.next_block(), deadline])
        found = self.chain.logged(name, step)
        self.job.timeouts[repr(name)] += len(found) < count and timeout_s is None
        return found


def _waiting(event: Event) -> Life:
    return (yield event)
