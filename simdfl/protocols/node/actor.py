"""What the author of a protocol sees: one peer, with its ports and its learning task.

A misuse raises a ValueError, which the user is shown with the line of their own code.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, ClassVar, get_args

import numpy as np

from simdfl.errors import UserError
from simdfl.learning.devices import DeviceProfile
from simdfl.notices import OTHER, notify
from simdfl.plugins.binding import signature_of
from simdfl.plugins.protocols import OF_BEACON, Pattern, Traits, node_traits
from simdfl.protocols.node.attached import Readable, Wait, amount, one_of
from simdfl.protocols.node.chain_calls import ChainCalls
from simdfl.protocols.node.sample_calls import SampleCalls
from simdfl.protocols.node.validation_calls import ValidationCalls
from simdfl.scenario import Scenario


def acts_as_owner(kind: type[Node]) -> bool:
    """Return whether a protocol without a server has a ``serve`` for the owner.

    One that is inherited from a protocol with a server is not, nor is a helper that needs arguments.
    """
    author = next(base for base in kind.__mro__ if "serve" in vars(base))
    if kind.serve is Node.serve or getattr(author, "pattern", None) == "server":
        return False
    try:
        signature_of(kind.serve).bind(None)
    except TypeError:
        return False
    return True


class _DerivedTraits:
    """The traits that follow from a node's class attributes."""

    def __get__(self, node: Node | None, kind: type[Node]) -> Traits:
        where = f"protocol.name: {kind.__name__}"
        if kind.pattern not in get_args(Pattern):
            raise UserError(f"{where}.pattern is {kind.pattern!r:.40}; use 'neighbours', 'all' or 'server'")
        if kind.pattern == "server" and kind.serve is Node.serve:
            raise UserError(f"{where} has the pattern 'server'; define the server's generator, serve")
        if kind.pattern != "server" and acts_as_owner(kind) and not kind.contracts:
            raise UserError(
                f"{where}.serve would never run; declare pattern = 'server', or name the contracts that it owns"
            )
        traits = node_traits(
            kind.pattern,
            has_chain=bool(kind.contracts or kind.has_beacon),
            has_store=bool(kind.has_store),
            is_synchronous=bool(kind.is_synchronous),
        )
        if kind.has_beacon:
            traits = replace(traits, has_beacon=True, decisions=traits.decisions | OF_BEACON)
        hides_updates = bool(kind.hides_updates) and traits.has_server
        return replace(
            traits,
            hides_updates=hides_updates,
            decisions=traits.decisions | {"attests"},
            removes_peers=bool(kind.removes_peers),
            twin="all_reduce" if kind.removes_peers else "",
            adds_central_noise=traits.has_server
            and traits.is_synchronous
            and not (hides_updates or kind.extra_vectors),
        )


class Node(SampleCalls, ChainCalls, ValidationCalls, ABC):
    """One peer of your own protocol. Every peer of a run is an object of your subclass.

    The arguments of your ``__init__`` are ``protocol.params``; all members of this class are available from
    :meth:`run` on. Methods that take simulated time are generators: call them with ``yield from``.

    Byzantine and faulty peers run the same code. Their behaviour replaces their :meth:`update`, changes or drops
    what :meth:`send` sends, slows them down, or stops them.
    """

    pattern: ClassVar[Pattern] = "neighbours"
    """To whom a peer may send: along the topology's arcs, to ``all``, or to a ``server`` (:meth:`serve`)."""
    is_synchronous: ClassVar[bool] = True
    """If False, peers may make different numbers of steps, and send a target several messages in one."""
    hides_updates: ClassVar[bool] = False
    """If True, ``learning.privacy.leakage`` attacks the groups' means that the server aggregates."""
    extra_vectors: ClassVar[int] = 0
    """Vectors (d,) that a message holds beside one; the default of ``contracts.reveal_s`` allows for them."""
    traits = _DerivedTraits()

    _kept_vectors: ClassVar[int] = 0
    """The vectors that a shipped peer keeps between steps, for a refusal before the run; others are measured."""

    @abstractmethod
    def run(self) -> Wait:
        """Train for :attr:`steps` steps, and end each with :meth:`finish`; a generator.

        A server's client needs no :meth:`finish`: it can answer one :meth:`next_message` after another for ever.
        """

    def serve(self) -> Wait:
        """Be the server, or the contracts' owner: a generator that runs on one more object of your class.

        The server is honest, has no data, and owns the contracts. The weights and times of its :meth:`finish`
        are those of the run, which ends with it.

        In the other patterns, it only sets up and administers the contracts. It can use the chain and the store,
        but has no messages and finishes no steps; its :attr:`step` is that of the peer that is furthest.
        """
        raise NotImplementedError

    def extra_work_s(self, scenario: Scenario, device: DeviceProfile, n_parameters: int) -> float:
        """Return for how long a peer works in a step beside one update, so that default timeouts allow for it."""
        return 0.0

    def evaluated_samples(self, scenario: Scenario) -> int:
        """Return how many samples a peer passes through :meth:`evaluate` in a step, for the same purpose."""
        return 0

    def check_scenario(self, scenario: Scenario) -> None:
        """Raise a :class:`~simdfl.errors.UserError` if the protocol cannot run a scenario; called before it."""

    # ---- who and when

    @property
    def index(self) -> int:
        """The own number, from 0; the server's is :attr:`n_peers`."""
        return self._peer.index

    @property
    def n_peers(self) -> int:
        """The number of peers."""
        return len(self._peer.job.peers)

    @property
    def targets(self) -> Sequence[int]:
        """The other peers that this one may send to: its out-neighbours, all, or the server.

        With a graph for each step, these are those of the present step, as are the :attr:`sources`.
        """
        return self._peer.targets_in(self._peer.step)

    @property
    def sources(self) -> Sequence[int]:
        """The other peers that may send to this one: its in-neighbours, all, or the server."""
        return self._peer.sources_in(self._peer.step)

    @Readable
    def server(self) -> int:
        """The server's number."""
        if self._peer.job.server is None:
            raise AttributeError("this protocol has no server; declare pattern = 'server'")
        return self._peer.job.server.index

    @Readable
    def cohort(self) -> Sequence[int]:
        """The clients that ``protocol.participation`` samples for this step, as in ``parameter_server``."""
        self._peer.job.used.add("protocol.participation")
        return self._peer.job.cohort(self._step(None))

    @Readable
    def step(self) -> int:
        """The present step, from 0. A client enters the server's with each :meth:`next_message`."""
        return self._step(None)

    @Readable
    def timeout_s(self) -> float:
        """The default timeout of a wait: ``contracts.reveal_s``, plus the work that it must allow for."""
        return self._peer.job.wait_s

    @property
    def steps(self) -> int:
        """The number of steps to make (``protocol.steps``)."""
        return self._peer.job.steps

    @property
    def now_s(self) -> float:
        """Simulated time, seconds."""
        self._peer.job.used.add("now_s")
        return float(self._peer.env.now)

    @property
    def rng(self) -> np.random.Generator:
        """The own private random generator, seeded by the scenario."""
        return self._peer.rng

    def shared_rng(self) -> np.random.Generator:
        """Return a fresh generator that gives all peers the same numbers in the present step."""
        return self._peer.job.rng.stream("node-shared", self._step(None))

    def sleep(self, duration_s: float) -> Wait:
        """Wait for `duration_s` simulated seconds."""
        return self._peer.expect("sleep", self._peer.sleep(amount("duration_s", duration_s)))

    # ---- computing

    @property
    def initial_weights(self) -> np.ndarray:
        """A copy of the weights (d,) float32 with which all peers begin, but for ``learning.initial_spread``."""
        return self._peer.initial_weights.copy()

    @Readable
    def n_samples(self) -> int:
        """The number of this peer's training samples."""
        peer = self._learner()
        return peer.job.training.engine.samples_of(peer.computer.owner)

    @Readable
    def nominal_parameters(self) -> int:
        """The number of parameters that sizes and durations are those of; d, unless the scenario names one."""
        return self._peer.job.training.sizes.nominal

    @Readable
    def summed_rate(self) -> float:
        """The sum of the learning rates of this step's :meth:`local_update`; 1 without local steps."""
        training = self._learner().job.training
        return training.local_step_count(self._peer.computer.owner) * training.local_rate(self._step(None))

    def gradient(self, weights: np.ndarray, batch: int = 0, *, of: int | None = None) -> Wait:
        """Compute and return the gradient (d,) at `weights` (d,), in the time that this peer's device needs.

        Batch 0 of a step is the one that the peer has in the shipped unverified protocols; other numbers draw
        other batches from its data. Under ``learning.local_steps`` the result is that of a whole round. Outside
        of :meth:`update`, each gradient counts as an update, which an attack replaces.

        Where data are public, a validator can recompute the honest gradient `of` a peer, bit for bit.
        """
        if of is not None:
            peer, owner = self._data_of(of)
            return peer.expect(
                "gradient", peer.computer.recompute(peer.as_vector("weights", weights), batch, owner)
            )
        peer = self._learner()
        return peer.expect("gradient", peer.computer.gradient(peer.as_vector("weights", weights), batch))

    def local_update(self, weights: np.ndarray, correction: np.ndarray | None = None) -> Wait:
        """Make a compiled round of ``learning.local_steps`` from `weights` (d,), as this peer's :meth:`update`.

        It returns `weights` less those that it reaches; without local steps, one gradient. Each step also
        descends along a `correction` (d,) at the local rate, which for plain SGD adds it to the gradient.
        """
        peer = self._learner()
        added = None if correction is None else peer.as_vector("correction", correction)
        return peer.expect(
            "local_update", peer.computer.update(self.__round, (peer.as_vector("weights", weights), added))
        )

    def __round(self, weights: np.ndarray, correction: np.ndarray | None) -> Wait:
        return self._peer.computer.gradient(weights, 0, correction)

    def update(self, function: Callable[..., Wait], *args: Any) -> Wait:
        """Run the generator ``function(*args)``, and return its result (d,) as this peer's update.

        An attack replaces that result, and no gradient within. To see it on poisoned data or at other peers, an
        attack runs the function again, so the function may only compute: it must not send, wait, or change
        anything. Each further update in one step has new batches.
        """
        if not callable(function):
            raise ValueError("update takes a function and its arguments; write self.update(self.train, weights)")
        return self._learner().expect("update", self._peer.computer.update(function, args))

    def loss(self, weights: np.ndarray, batch: int = 0, *, of: int | None = None) -> Wait:
        """Compute and return the mean loss of `weights` (d,) on a batch of this step, or one `of` a peer."""
        peer, owner = self._data_of(of)
        return peer.expect("loss", peer.computer.loss(peer.as_vector("weights", weights), batch, owner))

    def descend(self, weights: np.ndarray, gradient: np.ndarray, *, trial: bool = False) -> np.ndarray:
        """Return `weights` (d,) after one step of this peer's ``learning.optimiser`` along `gradient` (d,).

        A `trial` leaves the optimiser's state as it is. Without a server, an attacker that descends along its
        false gradient gets the model to send, but mixes and trains on from its honest one, as in ``gossip_sgd``.
        """
        peer = self._acting("descend")
        lie = peer.pretence.lie_in(gradient)
        return peer.descend(peer.as_vector("weights", weights), peer.as_vector("gradient", gradient), trial, lie)

    def aggregate(
        self,
        vectors: Mapping[Any, np.ndarray],
        *,
        name: str = "",
        expected: int | None = None,
        shared: bool = False,
    ) -> Wait:
        """Compute and return the aggregate (d,) of `vectors` (d,) by the scenario's ``protocol.rule``.

        The rule's ``f`` defaults to the most Byzantine sources that an honest peer has, and at a server to that
        of ``parameter_server``. There, no vectors give zeros, along which :meth:`descend` makes no step, and
        under central differential privacy the result is the clipped and noised mean.

        Parameters
        ----------
        vectors : mapping
            By peer: this one, or its :attr:`sources`. A server can also give the means of groups of clients, by
            tuples of these.
        name : str, optional
            For other vectors than the updates: the rule keeps a separate memory for each name. Named vectors
            can be arrays of any one shape, such as predictions, and the result then has that shape.
        expected : int, optional
            At a server, the number of vectors that the rule is made for, if that is not the cohort's size.
        shared : bool
            If True, peers that give the same vectors get the same result, bit for bit, as the rule does not
            prefer the own one. Other updates of this step count as skipped.
        """
        peer = self._acting("aggregate")
        is_server = peer is peer.job.server
        if not isinstance(vectors, Mapping) or not (vectors or is_server):
            raise ValueError("aggregate takes at least one vector, in a dict by peer as receive returns it")
        if expected is not None and not (is_server and isinstance(expected, int) and expected > 0):
            raise ValueError(f"expected is a number of vectors above 0, for a server; got {expected!r:.40}")
        shape = np.shape(next(iter(vectors.values()), peer.initial_weights))
        if not name or shape == peer.initial_weights.shape:
            return peer.expect("aggregate", self.__aggregate(vectors, name, expected, shared))
        wait = self.__aggregate(vectors, f"{name} {shape}", expected, shared, shape)
        return peer.expect("aggregate", _reshaped(wait, shape))

    def __aggregate(
        self,
        vectors: Mapping[Any, Any],
        name: str,
        expected: int | None,
        shared: bool,
        shape: tuple[int, ...] | None = None,
    ) -> Wait:
        peer = self._peer
        is_server = peer is peer.job.server
        if shared and not is_server:
            return peer.combiner.as_all_do(self.__by_peer(vectors, range(self.n_peers), shape), name)
        if not is_server:
            return peer.combiner.among_sources(self.__by_peer(vectors, (peer.index, *peer.sources), shape), name)
        if vectors and all(isinstance(key, tuple) for key in vectors):
            groups = (tuple(one_of(client, peer.sources, "source") for client in key) for key in vectors)
            means = (peer.as_vector("a vector", mean, shape).ravel() for mean in vectors.values())
            return peer.combiner.among_groups(dict(zip(groups, means, strict=True)), name, expected)
        return peer.combiner.among_clients(self.__by_peer(vectors, peer.sources, shape), name, expected)

    def share_of(self, peers: Iterable[int]) -> float:
        """Return the weight of some peers among all: by their samples under ``weighted_mean``, else by number."""
        return self._peer.job.rules.share_of([one_of(peer, range(self.n_peers), "peer") for peer in peers])

    def mix(self, own: np.ndarray, others: Mapping[int, np.ndarray], *, name: str = "") -> Wait:
        """Return the mixture (d,) of the own vector and those of :attr:`sources`, as ``gossip_sgd`` does.

        It has Metropolis weights or those of ``mixing_matrix``, of which an absent source's goes to `own`, and
        ``protocol.rule`` is a gossip rule. Give a `name` to vectors that are no models.
        """
        peer = self._acting("mix")
        if peer.job.server is not None or not isinstance(others, Mapping):
            raise ValueError("mix takes a dict of neighbours' vectors; with a server, use aggregate")
        rows = self.__by_peer(others, peer.sources)
        return peer.expect("mix", peer.combiner.mix(peer.as_vector("own", own), rows, name))

    def __by_peer(
        self, vectors: Mapping[int, Any], allowed: Sequence[int], shape: tuple[int, ...] | None = None
    ) -> dict[int, np.ndarray]:
        rows = {key: self._peer.as_vector("a vector", vectors[key], shape).ravel() for key in vectors}
        return {one_of(key, allowed, "source"): row for key, row in rows.items()}

    def work(self, flops: float) -> Wait:
        """Spend the time that this peer's device needs for `flops` operations."""
        peer = self._peer
        return peer.expect("work", peer.occupy("aggregation", peer.device.work_s(amount("flops", flops))))

    def cryptography(self, *, curve_operations: float = 0, stream_bytes: float = 0) -> Wait:
        """Spend the time that one core of this peer's device needs for cryptography.

        One of the `curve_operations`, such as a key agreement, takes as long as verifying a signature. The
        `stream_bytes` are hashed, encrypted or generated at the speed of SHA-256.
        """
        peer = self._peer
        duration_s = amount("curve_operations", curve_operations) * peer.device.verify_s
        duration_s += amount("stream_bytes", stream_bytes) / peer.device.hash_bytes_per_s
        return peer.expect("cryptography", peer.occupy("hash", duration_s))

    # ---- results

    def finish(self, weights: np.ndarray, *, skipped: bool = False, at: Any = None) -> None:
        """End the present step with these `weights` (d,), which are evaluated.

        Those of a server's client are its personal model: the run's accuracy is then the mean of its clients'.
        A step that has made no update is `skipped`, which the figure ``skipped_steps`` counts.

        A peer that holds only a part of the model names it by `at`, a slice, mask or index into the weights, and
        may then give that part alone. The run evaluates it together with the other peers' parts of this step.
        """
        peer = self._acting("finish")
        if at is not None and peer.job.server is not None:
            raise ValueError(
                "the run reports a server's whole model; to finish with parts, declare pattern = 'all'"
            )
        if at is not None and np.shape(weights) != peer.initial_weights.shape:
            part, weights = weights, self.initial_weights
            weights[at] = peer.as_vector("the part of the weights", part, weights[at].shape)
        peer.finish(peer.as_vector("weights", weights), skipped, at)

    def record(self, name: str, value: float) -> None:
        """Add a figure of your own to the table ``recorded``.

        Its mean over honest peers and the server is the figure ``recorded_NAME`` of the run, and of a sweep.
        """
        if not (isinstance(name, str) and name.isascii() and name.isidentifier()):
            raise ValueError(f"a figure's name has letters, digits and underscores, got {name!r:.40}")
        if np.ndim(value) or np.asarray(value).dtype.kind not in "biuf":
            raise ValueError(f"a figure is one number, got {value!r:.40}")
        self._peer.record(name, float(value))

    def notify(self, sentence: str, code: str = OTHER, key: str = "") -> None:
        """Add a sentence to the run's notices, once however often; a Byzantine peer's is left out."""
        peer = self._attached
        if peer is None or not (peer.behaviour.accomplices() or peer.is_silent or peer.is_replaying):
            notify(sentence, code, key)

    # ---- messages

    def send(self, target: int, topic: str, content: Any) -> None:
        """Send a copy of `content` to one of :attr:`targets` or to oneself, once per step and topic.

        It consists of arrays, numbers, texts, bytes and None, in tuples, lists and dicts; its size on the wire
        follows from these. Mark a vector as :class:`Update`, :class:`Weights` or :class:`Exact` to say how
        ``learning.compression`` treats it. An unmarked float array (d,) is an update from a client, and exact
        from a server; between peers, a compression refuses it. Mark an array of any shape as
        :class:`Signal` to let attacks on updates change it, and to state its size.
        """
        peer = self._acting("send")
        is_own = isinstance(target, int | np.integer) and target == peer.index
        peer.outbox.send(peer.index if is_own else one_of(target, peer.targets, "target"), _topic(topic), content)

    def compress(self, update: np.ndarray, *, name: str = "") -> np.ndarray:
        """Return what ``learning.compression`` leaves of an update (d,), so that a peer can commit to it.

        In this step, that result arrives unchanged, at its compressed size. Error feedback is by `name`.
        """
        peer = self._acting("compress")
        return peer.outbox.compress(peer.as_vector("update", update), _topic(name))

    def broadcast(self, topic: str, content: Any) -> None:
        """Gossip `content` to all peers, this one included, along the topology's links in both directions.

        All get the same content, so attacks that change or drop single messages do not apply.
        """
        if self._peer.job.server is not None:
            raise ValueError("a server and its clients have no overlay to broadcast on; send to each target")
        self._acting("broadcast").outbox.broadcast(_topic(topic), content)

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
            Whom to wait for; by default all :attr:`sources`, and at a server the :attr:`cohort`.
        quorum : int, optional
            In place of `senders`: wait for this number of messages, from any peers.
        step : int, optional
            In which of their steps they have sent it; by default this peer's present one.
        timeout_s : float, optional
            The longest wait; by default :attr:`timeout_s`, and none for a server's client. A server by default
            waits as ``parameter_server`` does: for ``contracts.reveal_s`` from the first answer.
        """
        peer, job = self._acting("receive"), self._peer.job
        usual = job.cohort(self._step(step)) if peer is job.server else peer.sources_in(self._step(step))
        named = usual if senders is None else senders
        if peer is job.server and senders is None and quorum is None:
            job.used.add("protocol.participation")
        if not isinstance(named, Iterable):
            raise ValueError(f"senders is a list: write [{named}] for that peer, or quorum={named} for any peers")
        if senders is not None and quorum is not None:
            raise ValueError("give senders or quorum, not both")
        awaited = {one_of(sender, range(self.n_peers + bool(job.server)), "peer") for sender in named}
        need = awaited if quorum is None else int(amount("quorum", quorum))
        wait = peer.mailbox.receive(_topic(topic), self._step(step), need, self._timeout(timeout_s))
        return peer.expect("receive", wait)

    def next_message(self, *topics: str, timeout_s: float | None = None) -> Wait:
        """Take the oldest message of any step and sender, waiting if need be; return its :class:`Delivery`.

        Without `topics`, any topic counts. The result is None after `timeout_s`, which is as in :meth:`receive`.
        """
        peer = self._acting("next_message")
        return peer.expect("next_message", peer.next_message(list(map(_topic, topics)), self._timeout(timeout_s)))

    def give_up(self, sender: int) -> None:
        """Count a source's update as missed in this step; :meth:`receive` does so by itself."""
        peer = self._acting("give_up")
        peer.missed += (one_of(sender, peer.sources, "source"),)

    def arrived(self, topic: str) -> list[tuple[int, Any]]:
        """Take all messages that have arrived on a topic, of any step, without waiting: (sender, content)."""
        return self._acting("arrived").mailbox.take_arrived(_topic(topic))


def _reshaped(wait: Wait, shape: tuple[int, ...]) -> Wait:
    return (yield from wait).reshape(shape)


def _topic(topic: Any) -> str:
    if not isinstance(topic, str):
        raise ValueError(f"a topic is a text, got {topic!r:.40}")
    return topic
