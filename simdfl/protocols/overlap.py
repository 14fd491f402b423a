"""``protocol.overlap``: a peer computes its next update while the last one travels.

::

    device | update s | update s + 1 | update s + 2 |
    links             | exchange s   | exchange s + 1 |

An early update starts from a forecast (:mod:`simdfl.learning.optimisation.forecast`). If its step then opens with
other starting weights, as after a skipped step, a rollback or a state sync, the peer computes it anew.
"""

from dataclasses import replace
from typing import NamedTuple

import numpy as np
from simpy.events import Event

from simdfl.kernel.actor import Life
from simdfl.peers.behaviour import Turn
from simdfl.peers.peer import Peer
from simdfl.protocols.training import ModelState, Training
from simdfl.support.canonical_bytes import same_bits


class _Early(NamedTuple):
    """An update that began before its step: its inputs, and the event of its completion."""

    step: int
    builds_on: int | None
    start: np.ndarray
    done: Event


class OwnUpdates:
    """The time that one peer spends on its own updates, in a job with overlap or without.

    An update `builds_on` the local optimiser's moments of an earlier step. A protocol names that step only
    where it can turn out to be another one than was expected.
    """

    def __init__(self, peer: Peer, training: Training) -> None:
        self._peer, self._training = peer, training
        self._early: _Early | None = None
        self._due_step = -1
        """The last step whose update this peer has needed, or given up."""

    def begin_next(self, turn: Turn, state: ModelState, builds_on: int | None = None) -> None:
        """Begin the update of the step after that of `turn` and `state`, if the job overlaps."""
        peer, step = self._peer, turn.step + 1
        if not self._training.overlaps or step <= self._due_step:
            return
        self._cancel()
        done = peer.begin_gradient(self._training.engine, replace(turn, step=step))
        self._early = _Early(step, builds_on, self._training.forecast(state), done)

    def compute(self, turn: Turn, state: ModelState, builds_on: int | None = None) -> Life:
        """Finish the update of a step that has opened with `state`, or compute all of it."""
        early, self._due_step = self._early, turn.step
        is_of_this_step = early is not None and (early.step, early.builds_on) == (turn.step, builds_on)
        if not (early and is_of_this_step and same_bits(early.start, state.start)):
            self._cancel()
        begun, self._early = self._early and self._early.done, None
        yield from self._peer.compute_gradient(self._training.engine, turn, begun)

    def give_up(self, step: int) -> None:
        """Free the device of an early update that a step has not needed."""
        self._due_step = step
        self._cancel()

    def _cancel(self) -> None:
        if self._early is not None:
            self._peer.processor.cancel(self._early.done)
        self._early = None
