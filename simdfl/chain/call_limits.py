"""Rate limits for transactions on the peers' sidechain, which has no fees to deter spam.

Each sender has a rate, ``calls_bps`` of the sidechain's profile. Transactions can be held at every hop and then
released in a burst of thousands, so the rate is enforced at each of these:

1. its sender, when it has made it;
2. its sender, when it sends it after an outage, or again;
3. each peer that passes it on;
4. the block that takes it.
"""

from collections import defaultdict, deque
from collections.abc import Callable
from functools import partial
from math import inf

from simdfl.chain.mempool import MOST_WAITING
from simdfl.chain.profiles import ChainProfile
from simdfl.kernel import Environment
from simdfl.network import Message, Network
from simdfl.network.flow.bucket import Buckets
from simdfl.network.tcp import SHORT_BYTES
from simdfl.parameters import KEPT_S, LONGEST_CALL_BYTES
from simdfl.units import SIGNATURE_BYTES

SHORTEST_CALL_BYTES = 32 + SIGNATURE_BYTES
"""Lower bound on a transaction's size: signature, sender, nonce, gas limit and function."""


class CallLimits:
    """Each sender's use of its rate, at each hop.

    Parameters
    ----------
    network : Network
        Tells who is offline.
    gossip_s : float
        Maximum difference between the gossip delays of two transactions.
    """

    def __init__(self, env: Environment, network: Network, profile: ChainProfile, gossip_s: float) -> None:
        self._env, self._network, self._gossip_s = env, network, gossip_s
        self._sending_s = profile.sending_s
        self._made = Buckets()
        """By sender, for its new transactions."""
        self._late: dict[int, deque[tuple[Message, Callable[[], bool]]]] = defaultdict(deque)
        """By sender, its late or repeated transactions, each with a callback that sends it and tells whether it
        did.
        """
        self._passed = Buckets()
        """By relay, sender and size class, for relayed transactions."""
        self._let_in_s: dict[bytes, float] = {}
        """By sender, until when its included transactions use up the rate."""

    def busy_until_s(self, sender: int) -> float:
        """Return until when a sender's new transactions use up its rate."""
        return self._made.used_until_s.get(sender, 0.0)

    def send_new(self, message: Message, send: Callable[[], bool]) -> None:
        """Send a new transaction as soon as the sender's rate allows, so that relays accept it."""

        def send_if_online() -> None:
            if self._network.is_down(message.sender):
                self.send_late(message, send)
            else:
                send()

        if message.size_bytes <= LONGEST_CALL_BYTES:
            ends_s = self._made.charge(message.sender, self._env.now, self._sending_s(message.size_bytes), KEPT_S)
            self._env.at(max(self._env.now, ends_s), send_if_online)

    def send_late(self, message: Message, send: Callable[[], bool]) -> None:
        """Queue a retransmission or a transaction after an outage; they leave singly, at the normal rate.

        Receivers would reject a faster burst, which an attacker could use for bandwidth DoS.
        """
        self._late[message.sender].append((message, send))
        if len(self._late[message.sender]) == 1:
            self._send_first_late(message.sender)

    def _send_first_late(self, peer: int) -> None:
        """Send a peer's first late transaction once it is online; it heads the queue until its pause ends."""
        late = self._late[peer]

        def go_on() -> None:
            late.popleft()
            if late:
                self._send_first_late(peer)

        if self._network.is_down(peer):
            self._network.when_back(peer, partial(self._send_first_late, peer))
        else:
            message, send = late[0]
            pause_s = self._sending_s(message.size_bytes) if send() else 0.0
            self._env.at(self._env.now + pause_s, go_on)

    def let_pass(self, relay: int, message: Message) -> bool:
        """Return whether `relay` forwards a transaction, and charge it to the sender's rate if so.

        An attacker can deliver many at once. So each sender has two token buckets at its rate: one for all
        transactions, and one for small ones, which take priority over other traffic. Gossip preserves neither
        pace nor order, so a burst may hold one transaction of the maximum size plus a few seconds of the rate.
        """
        if message.size_bytes > LONGEST_CALL_BYTES:
            return False
        now_s, cost_s = self._env.now, self._sending_s(message.size_bytes)
        bursts_s = {
            (relay, message.sender, longest): self._sending_s(longest) + KEPT_S + self._gossip_s
            for longest in (SHORT_BYTES, LONGEST_CALL_BYTES)
            if message.size_bytes <= longest
        }
        if any(self._passed.due_s(key, now_s, cost_s, burst_s) > now_s for key, burst_s in bursts_s.items()):
            return False
        for key, burst_s in bursts_s.items():
            self._passed.charge(key, now_s, cost_s, burst_s)
        return True

    def let_in(self, sender: bytes) -> bool:
        """Return whether a block may include another transaction of a sender, and charge it if so.

        The burst is the sender's mempool quota, and it refills at its rate of the smallest transactions.
        Otherwise an attacker could save up transactions for hours, and make blocks that saturate slow links.
        """
        now_s, each_s = self._env.now, self._sending_s(SHORTEST_CALL_BYTES)
        ends_s = max(now_s - MOST_WAITING * each_s, self._let_in_s.get(sender, -inf) + each_s)
        if ends_s > now_s:
            return False
        self._let_in_s[sender] = ends_s
        return True
