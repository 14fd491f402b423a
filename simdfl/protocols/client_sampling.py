"""A parameter server that samples its clients (``protocol.participation``).

Only a round's cohort downloads the weights, computes and uploads. An idle client gets no message, causes no event
and holds no weights, so a round costs the same in any population. The server's model is that of the run.
"""

from collections.abc import Callable, Sequence
from typing import Any

import numpy as np
from simpy.events import Event

from simdfl.kernel.actor import Life
from simdfl.network import Message, Traffic
from simdfl.peers.behaviour import Behaviour, overrides
from simdfl.peers.peer import Seat
from simdfl.protocols.baseline import BaselineJob
from simdfl.protocols.events import StepFinished
from simdfl.protocols.honest_clients import HonestClients
from simdfl.protocols.parameter_server import ParameterServer, ServerPeer


class SampledClient(ServerPeer):
    """A client that sleeps until it is sampled."""

    def __init__(self, seat: Seat, job: BaselineJob) -> None:
        super().__init__(seat, job)
        self._calls: list[tuple[int | None, float]] = []
        self._called_s = 0.0
        self._called: Event | None = None
        self._sound_steps = 0
        """The number of steps before which it is known not to have crashed."""
        self._has_ended = False
        """Whether it is known to have crashed right after these."""

    def call(self, step: int | None) -> None:
        """Let the client await the weights of a step, after any earlier ones; None ends its life."""
        self._calls.append((step, self.env.now))
        if self._called is not None and not self._called.triggered:
            self._called.succeed()

    def run(self) -> Life:
        """Download, compute and upload in each step for which it is called."""
        while (step := (yield from self._next_call())) is not None:
            if step:
                if self.has_crashed(step - 1):
                    return
                yield from self._download(step - 1)
            if step == self.job.steps or self.has_crashed(step):
                return
            yield from self.upload(step)
            self.state = self.job.training.genesis  # so idle clients keep no past model in memory

    def _next_call(self) -> Life:
        if not self._calls:
            self._called = self.env.event()
            yield self._called
        step, self._called_s = self._calls.pop(0)
        return step

    def _download(self, step: int) -> Life:
        """Take the weights with which a step has ended."""
        got = yield self.inbox.collect("MODEL", step, [self.network.host])
        self.state = got.messages[self.network.host].content
        self.inbox.forget(("MODEL",), step + 1)
        if self.env.now <= self._called_s + self.job.wait_s:  # else the job has gone on without it
            self.job.trace(self.env.now, StepFinished(step, self.index, self.state.digest))

    def has_crashed(self, step: int) -> bool:
        """Return whether this client falls silent before `step`, or has done so while it was idle."""
        while not self._has_ended and self._sound_steps <= step and overrides(self.behaviour, "has_crashed"):
            self._has_ended = super().has_crashed(self._sound_steps)
            self._sound_steps += not self._has_ended
        return self._has_ended and self._sound_steps <= step

    def become(self, behaviour: Behaviour) -> None:
        """Decide as `behaviour` does from its first step on, unless the client has crashed before."""
        if behaviour is not self.behaviour:
            self.has_crashed(getattr(behaviour, "start_step", 0) - 1)
        super().become(behaviour)


class SamplingServer(ParameterServer):
    """A server that sends its weights to the next cohort alone.

    It takes a :class:`ParameterServer`'s arguments, all `clients`, and ``is_honest(index)``: like every run, this
    one ends when no honest peer is left.
    """

    def __init__(self, *base: Any, clients: Sequence[SampledClient], is_honest: Callable[[int], bool]) -> None:
        super().__init__(*base)
        self._clients = clients
        honest = HonestClients(clients, is_honest)
        self.has_clients = lambda step: honest.any_left(step, self.env.now)

    def run(self) -> Life:
        """Call a cohort and aggregate its updates, round by round."""
        self._call(0)
        yield from super().run()
        for client in self._clients:
            client.call(None)

    def _call(self, step: int) -> None:
        for index in self._job.contributors(step):
            self._clients[index].call(step)

    def _as_downloaded(self, aggregate: np.ndarray) -> np.ndarray:
        """Return the aggregate (d,) as it is: only weights travel."""
        return aggregate

    def _send(self, step: int, content: tuple[np.ndarray, bytes] | None) -> None:
        """End the step, and send the weights to the next one's cohort."""
        job, host = self._job, self._network.host
        job.trace(self.env.now, StepFinished(step, host, self.state.digest))
        self._call(step + 1)
        weights = Message("MODEL", step, host, self.state, job.training.sizes.vector_bytes(), Traffic.GRADIENT)
        self._network.send_each(weights, job.contributors(step + 1))
