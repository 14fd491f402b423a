"""What all servers share, shipped or written as a ``Node``: their deadline, and when clients' faults strike."""

import math
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Any

from simdfl.kernel import Actor
from simdfl.kernel.actor import Life


@dataclass(frozen=True)
class ServerRules:
    """How a server treats its clients.

    Parameters
    ----------
    wait_s : float
        How long it waits for the others once the first client has answered (``contracts.reveal_s``).
    first_s : float
        How long it waits for the first answer.
    only_clients : sequence of Peer
        All clients, unless it samples. With nobody else to ask, it waits on while any of these can still answer.
    fallible : sequence of Peer
        The clients that may crash and return.
    """

    wait_s: float
    first_s: float
    only_clients: Sequence[Any] = ()
    fallible: Sequence[Any] = ()

    def begin_step(self, step: int) -> None:
        """Let clients crash by the server's steps, whether they are sampled, idle or behind."""
        for client in self.fallible:
            client.absence.begin_step(client.turn(step))

    def collect(self, server: Actor, topic: str, step: int, need: int | Collection[int]) -> Life:
        """Wait for answers as :meth:`~simdfl.kernel.Inbox.collect` does, until the deadline."""
        inbox = server.inbox
        timed_out_s = inbox.timed_out_s
        until_s = server.env.now + self.first_s
        while need and not _has_answer(held := inbox.peek(topic, step), need):
            if server.env.now >= until_s:
                if not self._can_answer():
                    return (yield inbox.collect(topic, step, need, server.env.now))
                until_s += self.first_s
            yield inbox.collect(topic, step, len(held) + 1, until_s)
        inbox.timed_out_s = timed_out_s  # a wait that was renewed until an answer came was not in vain
        return (yield inbox.collect(topic, step, need, server.env.now + self.wait_s))

    def _can_answer(self) -> bool:
        """Return whether a client is computing, transferring or going to return."""
        if not self.only_clients:
            return False
        if any(client.is_working or client.absence.will_return for client in self.only_clients):
            return True
        network = self.only_clients[0].network
        return any(left_s < math.inf for host in range(network.host + 1) for _, left_s in network.incoming(host))


def _has_answer(senders: Collection[int], need: int | Collection[int]) -> bool:
    return any(isinstance(need, int) or sender in need for sender in senders)
