"""The models of peers that each hold only a part of the weights, as the stages of a pipeline do."""

from collections.abc import Callable, Mapping, Sequence
from math import inf
from typing import Any, NamedTuple

import numpy as np

from simdfl.protocols.node.contents import read_only


class Part(NamedTuple):
    """The `values` that a peer has for the entries `at` an index into the weights (d,)."""

    at: Any
    values: np.ndarray


class Assembly:
    """Completes each peer's part to a model, when all peers that still run have finished the step.

    An entry that a peer does not hold is the mean of its honest holders, or else of its Byzantine ones. If
    nobody holds it in a step, it stays as it was, at first in the whole models that peers have finished with.
    The nodes never see these models.
    """

    def __init__(self, peers: Sequence[Any], weights: np.ndarray, is_honest: Callable[[int], bool]) -> None:
        self._peers, self._weights, self._is_honest = peers, weights, is_honest
        self._absorb({peer.index: Part(slice(None), peer.state.params) for peer in peers if peer.step})
        self._waiting: dict[int, dict[int, Part]] = {}
        """By step and peer."""
        for peer in peers:
            if peer.gone_s is not None and peer.gone_s > peer.env.now:
                peer.env.at(peer.gone_s, self.report_complete)

    def add(self, step: int, peer: int, part: Part) -> None:
        """Take the part with which a peer ends a step."""
        self._waiting.setdefault(step, {})[peer] = part

    def report_complete(self) -> None:
        """Let the peers report their models of the steps for which no part can come any more."""
        while self._waiting and not any(_may_finish(peer, min(self._waiting)) for peer in self._peers):
            step = min(self._waiting)
            parts = self._waiting.pop(step)
            self._absorb(parts)
            for peer, part in sorted(parts.items()):
                self._peers[peer].report(step, _averaged([part], self._weights))

    def _absorb(self, parts: Mapping[int, Part]) -> None:
        honest = [part for peer, part in parts.items() if self._is_honest(peer)]
        self._weights = _averaged(honest, _averaged(list(parts.values()), self._weights))


def _may_finish(peer: Any, step: int) -> bool:
    is_gone = peer.env.now >= (inf if peer.gone_s is None else peer.gone_s)
    return peer.step <= step and not (peer.has_ended or peer.is_silent or is_gone)


def _averaged(parts: Sequence[Part], elsewhere: np.ndarray) -> np.ndarray:
    """Return the mean (d,) of the parts in each entry that any of them has."""
    sums, counts = np.zeros(len(elsewhere)), np.zeros(len(elsewhere))
    with np.errstate(invalid="ignore"):
        for at, values in parts:
            sums[at] += values
            counts[at] += 1
    return read_only(np.where(counts > 0, sums / np.maximum(counts, 1), elsewhere).astype(np.float32))
