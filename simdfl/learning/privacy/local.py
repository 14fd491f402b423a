"""Updates under local noise, which stand in for those of the gradient engine.

Batches and noise come from their peer's secrets, never from the public seed alone. Every release has draws of
its own, even where a protocol names one batch twice: equal noise would cancel in the difference of two updates.
"""

from abc import ABC, abstractmethod
from bisect import insort
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any
from weakref import WeakValueDictionary

import jax.numpy as jnp
import numpy as np

from simdfl.learning.engine import local_epochs
from simdfl.learning.engine.gradients import GradientEngine, request_key
from simdfl.learning.engine.handles import GradientHandle, Slot
from simdfl.learning.engine.threads import Threads, for_any_thread, local
from simdfl.learning.poison import Poison
from simdfl.learning.privacy.mechanism import Gaussian
from simdfl.learning.privacy.per_sample import chunk_width, clipped_sum
from simdfl.learning.sampling import BatchSeed
from simdfl.support.memo import Memo
from simdfl.support.store import NOTHING


@dataclass(frozen=True, eq=False)
class _Request:
    """The arguments of a request, and the `number` of releases that its seed has had before."""

    state: bytes
    seed: BatchSeed
    poison: Poison | None
    population: np.ndarray
    moments: Any
    correction: np.ndarray | None
    number: int


@dataclass(eq=False)
class _Round:
    """A request for DP-SGD from the weights `begun` (d,); its `result` is the update with the moments."""

    asked: _Request
    begun: np.ndarray
    result: tuple[np.ndarray, Any] | None = None


class PrivateUpdate(GradientHandle):
    """An update that `compute` returns, with the local optimiser's moments, when it is first read."""

    def __init__(self, compute: Callable[[], tuple[np.ndarray, Any]], samples: Callable[[], np.ndarray]) -> None:
        self._samples = samples
        self._compute: Callable[[], tuple[np.ndarray, Any]] | None = compute

    def value(self) -> np.ndarray:
        """Return the update (d,) float32, read-only."""
        if self._compute is not None:
            (self._value, self._moments), self._compute = self._compute(), None
            self._value.flags.writeable = False
        return self._value

    def loss(self) -> float:
        """Return NaN: a batch's loss has no noise."""
        return float("nan")

    def samples(self) -> np.ndarray:
        """Return the indices (k,) of the training samples behind it."""
        return self._samples()

    def moments(self) -> Any:
        """Return the local optimiser's state at the end of the round."""
        self.value()
        return self._moments


class LocalNoise(ABC):
    """Computes the peers' private updates, and counts those that they release.

    Parameters
    ----------
    secrets_of : callable
        Returns a peer's :class:`~simdfl.peers.ports.Secrets`.
    """

    def __init__(self, engine: GradientEngine, gaussian: Gaussian, secrets_of: Callable[[int], Any]) -> None:
        self.gaussian = gaussian
        self.check_release: Callable[[BatchSeed], None] = lambda seed: None
        """Is called before each release, and raises if the budget does not cover it."""
        self._engine = engine
        self._secrets_of = secrets_of
        self._steps: dict[int, list[int]] = defaultdict(list)
        self._latest: dict[bytes, tuple[int, bytes]] = {}
        """By seed, the number and the state of its latest release."""
        self._updates = Memo(engine.capacity)
        self._alive: WeakValueDictionary[object, PrivateUpdate] = WeakValueDictionary()

    def release(self, state: bytes, seed: BatchSeed) -> None:
        """Count an update that its peer is about to compute and use."""
        self.check_release(seed)
        self._latest[seed] = self._number(seed, None), state
        insort(self._steps[seed.contributor], seed.step)

    def released(self, peer: int) -> list[int]:
        """Return the step of each update that a peer has released, ascending."""
        return self._steps.get(peer, [])

    def _number(self, seed: BatchSeed, state: bytes | None) -> int:
        """Return the number of the seed's latest release if that was at this state, else that of its next one."""
        number, released_at = self._latest.get(seed, (-1, b""))
        return number + (state != released_at)

    def request(
        self,
        state: bytes,
        seed: BatchSeed,
        poison: Poison | None,
        population: np.ndarray | None,
        moments: Any = None,
        correction: np.ndarray | None = None,
    ) -> GradientHandle:
        """Ask as of :meth:`~simdfl.learning.engine.gradients.GradientEngine.request`; this counts no release."""
        if population is None:  # nobody's batch, which only an omniscient attacker can draw
            return self._engine.request(state, seed, poison, None, moments, correction)
        correction = self._engine.as_correction(correction)
        asked = _Request(state, seed, poison, population, moments, correction, self._number(seed, state))
        key = request_key(state, seed, poison, moments, correction), asked.number
        update = self._updates.get(key, lambda: self._alive.get(key) or self._ask(asked))
        self._alive[key] = update
        return update

    @abstractmethod
    def _ask(self, asked: _Request) -> PrivateUpdate: ...

    def _stream(self, name: str, seed: BatchSeed, number: int) -> np.random.Generator:
        return self._secrets_of(seed.contributor).stream(name, seed.hex(), number)


class ByClient(LocalNoise):
    """A peer trains as usual, then clips and noises the update of the round."""

    def _ask(self, asked: _Request) -> PrivateUpdate:
        plain = self._engine.request(
            asked.state, asked.seed, asked.poison, asked.population, asked.moments, asked.correction
        )

        def compute() -> tuple[np.ndarray, Any]:
            noise = self._stream("dp-noise", asked.seed, asked.number)
            return self.gaussian.noised_mean(self.gaussian.clipped(plain.value()), 1, noise), plain.moments()

        samples = plain.samples()
        return PrivateUpdate(compute, lambda: samples)


def expected_batch(engine: GradientEngine, samples: int) -> int:
    """Return the mean size of the Poisson batches of a peer with that many samples."""
    return min(engine.batching.size or samples, samples)


class BySample(LocalNoise):
    """DP-SGD: each local step noises the sum of the clipped gradients of a Poisson batch."""

    def __init__(self, engine: GradientEngine, gaussian: Gaussian, secrets_of: Callable[[int], Any]) -> None:
        super().__init__(engine, gaussian, secrets_of)
        self._width = chunk_width(engine.model, engine.batch_size)
        calls = engine.batching.records(engine.mean_samples) / self._width
        self._threads = Threads(self._width * engine.model.flops_per_sample, calls)
        self._pending: WeakValueDictionary[int, _Round] = WeakValueDictionary()

    def batches(self, seed: BatchSeed, population: np.ndarray, number: int = 0) -> list[np.ndarray]:
        """Return the samples of each local step of a release, out of its peer's `population` (k,)."""
        size, rng = len(population), self._stream("dp-batch", seed, number)
        rate = expected_batch(self._engine, size) / size
        return [population[rng.random(size) < rate] for _ in range(self._engine.batching.steps(size))]

    def _ask(self, asked: _Request) -> PrivateUpdate:
        engine = self._engine
        wanted = _Round(asked, engine.weights(asked.state))
        self._pending[id(wanted)] = wanted
        engine.stats.requested += 1

        def compute() -> tuple[np.ndarray, Any]:
            if wanted.result is None:  # some of the others may never be read, so one thread leaves them
                self._compute(list(self._pending.values()) if self._threads.count() > 1 else [wanted])
            assert wanted.result is not None
            engine.stats.computed += 1
            return wanted.result

        drawn = asked.seed, asked.population, asked.number
        return PrivateUpdate(compute, lambda: np.concatenate(self.batches(*drawn)))

    def _compute(self, rounds: list[_Round]) -> None:
        """Give rounds their results: from the store, or else computed side by side."""
        store = NOTHING if self._engine.keeps_moments else self._engine.store
        slots = {one: self._draw(one.asked) for one in rounds}
        noises = {one: self._stream("dp-noise", one.asked.seed, one.asked.number) for one in rounds}

        def name(one: _Round) -> list[bytes]:
            return [one.asked.seed, b"%d" % one.asked.number, *slots[one].content()]

        for one in rounds:
            if store is not NOTHING and (kept := store.find("private update", name(one))) is not None:
                one.result = np.frombuffer(kept, np.float32), None
        missing = [one for one in rounds if one.result is None]
        missing.sort(key=lambda one: len(slots[one].indices), reverse=True)

        def compute(at: int) -> None:
            one = missing[at]
            one.result = self._round(one.asked, slots[one], one.begun, noises[one])

        try:
            self._threads.map(compute, range(len(missing)))
        finally:  # a resumed run keeps what is finished
            for one in missing:
                if store is not NOTHING and one.result is not None:
                    store.keep("private update", name(one), one.result[0].tobytes())
        for one in rounds:
            del self._pending[id(one)]

    def _draw(self, asked: _Request) -> Slot:
        """Return the batches of a round, one after the other."""
        data, steps, poison = self._engine.dataset, self._engine.local_steps, asked.poison
        batches = self.batches(asked.seed, asked.population, asked.number)
        batches = batches if poison is None else batches[: poison.steps(len(batches))]
        indices = np.concatenate(batches)
        slot = Slot(None, asked.state, 0, indices, data.y_train[indices], correction=asked.correction)
        slot.sizes = np.array([len(batch) for batch in batches])
        slot.rate_factor = None if steps is None else steps.rate_factor(asked.seed.step)
        if poison is not None and len(indices):
            slot.x, slot.labels = poison.apply(data.x_train[indices], slot.labels, data, asked.seed)
        if self._engine.model.draws_in_training:
            rng = self._stream("dp-dropout", asked.seed, asked.number)
            slot.keys = rng.integers(2**32, size=(len(indices), 2), dtype=np.uint32)
        return slot

    def _round(
        self, asked: _Request, slot: Slot, begun: np.ndarray, noise: np.random.Generator
    ) -> tuple[np.ndarray, Any]:
        """Return the update (d,) from the weights `begun` (d,), and the moments that the next round takes on."""
        engine, steps = self._engine, self._engine.local_steps
        expected = expected_batch(engine, len(asked.population))

        def gradient(params: np.ndarray, rows: slice) -> np.ndarray:
            x = engine.dataset.x_train[slot.indices[rows]] if slot.x is None else slot.x[rows]
            keys = None if slot.keys is None else slot.keys[rows]
            total = clipped_sum(
                local(engine.model), params, x, slot.labels[rows], self.gaussian.clip, keys, self._width
            )
            return self.gaussian.noised_mean(total, expected, noise)

        if steps is None:
            return gradient(begun, slice(None)), None
        assert slot.sizes is not None
        params: Any = local(jnp.asarray(begun))
        terms = steps.terms(slot).anchored(params)
        state = local_epochs.first_state(steps.optimiser, params, local(asked.moments), len(slot.sizes))
        for size, end in zip(slot.sizes, np.cumsum(slot.sizes)):
            noised = gradient(params, slice(end - size, end))
            params, state = local_epochs.advance(steps.optimiser, params, state, noised, terms)
        return np.asarray(jnp.subtract(begun, params)), for_any_thread(state) if engine.keeps_moments else None
