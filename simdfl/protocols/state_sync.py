"""State sync among peers that trust each other: one whose model is not the most common one downloads that.

Each update names the state from which it was computed. A peer that has missed an aggregate, or applied one that
the others lack, thus learns of it in its next exchange. It goes on training while the download lasts, and then
applies the aggregates of that time to the downloaded state.
"""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

import numpy as np

from simdfl.network import Message, Traffic
from simdfl.peers.peer import Peer
from simdfl.protocols.training import ModelState, Training

REQUEST, RESPONSE = "COMMON STATE?", "COMMON STATE"
REQUEST_BYTES = 40
"""A step and a digest."""
PATIENCE_STEPS = 8
"""After these, a download counts as lost and is repeated with twice the patience."""


class Update(NamedTuple):
    """What a peer sends in a step: its values, and its state, of which only the digest travels."""

    values: np.ndarray
    state: ModelState


@dataclass
class _Download:
    step: int
    applied: list[tuple[np.ndarray, bytes]] = field(default_factory=list)
    state: ModelState | None = None


class StateSync:
    """One peer's part in it, as a holder of the common state and as a peer that lacks it."""

    def __init__(self, peer: Peer, training: Training) -> None:
        self._peer, self._training = peer, training
        self._download: _Download | None = None
        self._patience = PATIENCE_STEPS
        peer.inbox.listen(REQUEST, self._serve)
        peer.inbox.listen(RESPONSE, self._receive)

    def compare(self, step: int, own: ModelState, updates: Mapping[int, Message]) -> None:
        """Request the most common state of a step's updates, unless it is the own; the first peer breaks ties."""
        if self._download is not None or all(one.content.state is own for one in updates.values()):
            return
        states = {sender: updates[sender].content.state for sender in sorted(updates)}
        [(common, _)] = Counter(state.digest for state in states.values()).most_common(1)
        if common == own.digest:
            return
        holders = [sender for sender, state in states.items() if state.digest == common]
        holder, peer = holders[self._peer.index % len(holders)], self._peer
        self._download = _Download(step)
        peer.network.send(
            Message(REQUEST, step, peer.index, states[holder], REQUEST_BYTES, Traffic.CONTROL), holder
        )

    def after(self, state: ModelState, aggregate: np.ndarray, aggregate_digest: bytes) -> ModelState:
        """Return the state after an aggregate (d,); a download that has come takes the place of `state`."""
        download = self._download
        if download is None:
            return self._training.update(state, aggregate, aggregate_digest)
        download.applied.append((aggregate, aggregate_digest))
        if download.state is None:
            if len(download.applied) >= self._patience:
                self._download, self._patience = None, 2 * self._patience
            return self._training.update(state, aggregate, aggregate_digest)
        state, self._download = download.state, None
        for applied in download.applied:
            state = self._training.update(state, *applied)
        return state

    def _serve(self, step: int, sender: int, request: Message) -> None:
        peer, state = self._peer, request.content
        if peer.is_alive:
            size_bytes = self._training.state_bytes(state)
            peer.network.send(Message(RESPONSE, step, peer.index, state, size_bytes, Traffic.GRADIENT), sender)

    def _receive(self, step: int, sender: int, response: Message) -> None:
        if self._download is not None and self._download.step == step:
            self._download.state = response.content
