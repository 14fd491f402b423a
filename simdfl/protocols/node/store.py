"""A content-addressed store at the infrastructure host, such as a bucket or a pinning service of IPFS.

It is honest and always online. Contents travel as bulk messages over its link, which all peers share.
"""

from collections.abc import Mapping
from dataclasses import replace
from itertools import count
from math import inf
from typing import Any

import numpy as np

from simdfl.crypto.hashing import digest
from simdfl.errors import UserError
from simdfl.kernel import Inbox
from simdfl.kernel.actor import Life
from simdfl.limits import memory_bytes
from simdfl.network import Message, Network, Traffic
from simdfl.protocols.node.job import NodeJob
from simdfl.protocols.node.peer import NodePeer

HASH_BYTES = 32


def content_hash(content: Any) -> bytes:
    """Return the SHA-256 of a message's content, with its structure and types."""
    if isinstance(content, dict):
        return digest("simdfl/store/dict", *map(content_hash, content.items()))
    if isinstance(content, tuple):
        return digest("simdfl/store/tuple", *map(content_hash, content))
    if isinstance(content, np.ndarray | np.generic):
        return digest("simdfl/store/array", f"{content.dtype}{content.shape}".encode(), content.tobytes())
    return digest("simdfl/store/value", ascii(content).encode())


def _memory_bytes(content: Any) -> int:
    if isinstance(content, dict | tuple):
        return sum(map(_memory_bytes, content.values() if isinstance(content, dict) else content))
    return len(content) if isinstance(content, str | bytes) else getattr(content, "nbytes", 0)


class ContentStore:
    """The store of a run, which listens at its host's `inbox`, and the peers' requests to it."""

    def __init__(self, job: NodeJob, network: Network, inbox: Inbox) -> None:
        self._job = job
        self._network = network
        self._held: dict[bytes, Message] = {}
        self._until_step: dict[bytes, float] = {}
        self._free_bytes = memory_bytes() // 2
        self._swept_step = 0
        self._requests = count()
        self._open: dict[int, tuple[Any, set[bytes], dict[bytes, Any]]] = {}
        """By request: the event that ends its wait, the hashes that are still due, and the contents so far."""
        inbox.listen("PUT", self._on_put)
        inbox.listen("GET", self._on_get)
        for host in job.hosts:
            host.inbox.listen("STORED", self._on_answer)

    # ---- at a peer

    def put(self, peer: NodePeer, content: Any, keep_steps: int | None, timeout_s: float | None) -> Life:
        """Return the hash of a content when the store has confirmed it; None at the timeout."""
        message = peer.outbox.for_store(content)
        if message is None:
            return None
        name = content_hash(message.content)
        yield from peer.occupy("hash", peer.device.hash_s(message.payload_bytes))
        until_step = inf if keep_steps is None else peer.step + max(1, keep_steps)
        upload = replace(message, topic="PUT", content=(name, message, until_step))
        return name if (yield from self._ask(peer, upload, {name}, timeout_s)) else None

    def get(self, peer: NodePeer, wanted: Mapping[Any, bytes], timeout_s: float | None) -> Life:
        """Return by their keys the contents that have arrived in time, after checking their hashes."""
        if not wanted:
            return {}
        names = list(dict.fromkeys(wanted.values()))
        request = Message("GET", peer.step, peer.index, names, HASH_BYTES * len(names), Traffic.CONTROL)
        got = yield from self._ask(peer, request, set(names), timeout_s)
        size_bytes = sum(message.payload_bytes for message in got.values())
        yield from peer.occupy("hash", peer.device.hash_s(size_bytes))
        return {key: got[name].content for key, name in wanted.items() if name in got}

    def _ask(self, peer: NodePeer, message: Message, names: set[bytes], timeout_s: float | None) -> Life:
        """Send a request, and return the stored messages by hash when all are answered or the time is over."""
        request = next(self._requests)
        answered = peer.env.event()
        self._open[request] = answered, names, {}
        if not peer.is_silent:
            peer.transport.send(replace(message, content=(request, message.content)), self._network.host)
        yield peer.env.any_of([answered, peer.env.until_time(peer.timeout_at_s(timeout_s))])
        self._job.timeouts["the store"] += bool(names) and timeout_s is None
        return self._open.pop(request)[2]

    def _on_answer(self, step: int, sender: int, message: Message) -> None:
        request, name, stored = message.content
        if request not in self._open:
            return
        answered, due, got = self._open[request]
        due.remove(name)
        if stored is not None:
            got[name] = stored
        if not due:
            answered.succeed()

    # ---- at the store

    def _on_put(self, step: int, sender: int, upload: Message) -> None:
        request, (name, stored, until_step) = upload.content
        self._drop_expired()
        if name not in self._held:
            self._held[name] = stored
            self._free_bytes -= _memory_bytes(stored.content)
        if self._free_bytes < 0:
            raise UserError(
                f"protocol.name: the store of {self._job.name} fills half of this machine's memory in step "
                f"{step}; give put keep_steps, or use a smaller model with learning.nominal_parameters"
            )
        self._until_step[name] = max(until_step, self._until_step.get(name, 0))
        self._answer(upload, (request, name, stored), HASH_BYTES, Traffic.CONTROL)

    def _on_get(self, step: int, sender: int, message: Message) -> None:
        request, names = message.content
        for name in names:
            if (stored := self._held.get(name)) is None:
                self._answer(message, (request, name, None), HASH_BYTES, Traffic.CONTROL)
            else:
                self._job.on_served(sender, stored.size_bytes)
                self._answer(message, (request, name, stored), stored.payload_bytes, stored.traffic)

    def _answer(self, asked: Message, content: Any, size_bytes: int, traffic: Traffic) -> None:
        answer = Message("STORED", asked.step, self._network.host, content, size_bytes, traffic)
        self._network.send(answer, asked.sender)

    def _drop_expired(self) -> None:
        """Drop what the slowest peer has left behind; with a server, its step counts."""
        job = self._job
        readers = [job.server] if job.server else [peer for peer in job.peers if not peer.has_ended]
        step = min((reader.step for reader in readers), default=0)
        if step > self._swept_step:
            self._swept_step = step
            for name in [name for name, until_step in self._until_step.items() if until_step <= step]:
                del self._until_step[name]
                self._free_bytes += _memory_bytes(self._held.pop(name).content)
