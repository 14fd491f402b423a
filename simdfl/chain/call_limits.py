"""How fast calls may travel in the peers' own channel, where they cost nothing.

Each sender has a rate, ``calls_bps`` of the channel's profile. A call can be kept back at every place on its way,
and thousands then be let go at once. So each of these places keeps to the rate:

1. its sender, when it has made it;
2. its sender, when it sends it after an outage, or again;
3. each peer that passes it on;
4. the block that takes it.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable
from functools import partial
from math import inf

from simdfl.chain.mempool import MOST_WAITING
from simdfl.chain.profiles import ChainProfile
from simdfl.kernel import Environment
from simdfl.network import Message, Network
from simdfl.network.message import SIGNATURE_BYTES
from simdfl.network.tcp import SHORT_BYTES

KEPT_S = 1.0
"""What a peer has not sent of its part in the last second it can still send; what is older is lost."""
SHORTEST_CALL_BYTES = 32 + SIGNATURE_BYTES
"""No call is shorter: besides its signature it has a sender, a nonce, a gas limit and what it calls."""
LONGEST_CALL_BYTES = 1 << 16
"""Nobody passes on a longer call. Those that recover a secret are shorter in every job that can begin."""


class CallLimits:
    """What each sender has used of its rate, at each place.

    Parameters
    ----------
    env : Environment
        The clock.
    network : Network
        Tells who is offline.
    profile : ChainProfile
        Has the rate.
    gossip_s : float
        How much longer one call can travel than another.
    """

    def __init__(self, env: Environment, network: Network, profile: ChainProfile, gossip_s: float) -> None:
        self._env, self._network, self._gossip_s = env, network, gossip_s
        self._sending_s = profile.sending_s
        self.made_s: dict[int, float] = defaultdict(float)
        """By sender, until when the calls that it has made use up its rate."""
        self._late: dict[int, deque[tuple[Message, Callable[[], bool]]]] = defaultdict(deque)
        """By sender, the calls that it sends late or again, each with what sends it and tells whether it has."""
        self._passed_s: dict[tuple[int, int, int], float] = defaultdict(float)
        """By relay, sender and longest size, until when the calls that were passed on use up the rate."""
        self._let_in_s: dict[bytes, float] = {}
        """By sender, until when its calls in blocks use up the rate."""

    def send_new(self, message: Message, send: Callable[[], bool]) -> None:
        """Send a new call when others pass on so much of its sender's calls; the next one waits until then."""

        def send_if_online() -> None:
            if self._network.is_down(message.sender):
                self.send_late(message, send)
            else:
                send()

        if message.size_bytes <= LONGEST_CALL_BYTES:
            begins_s = max(self._env.now - KEPT_S, self.made_s[message.sender])
            ends_s = self.made_s[message.sender] = begins_s + self._sending_s(message.size_bytes)
            self._env.at(max(self._env.now, ends_s), send_if_online)

    def send_late(self, message: Message, send: Callable[[], bool]) -> None:
        """Send a call after an outage, or again. Such calls leave one by one, and no faster than new ones.

        Others would hang up on more: else a liar could save up thousands, and fill their lines.
        """
        self._late[message.sender].append((message, send))
        if len(self._late[message.sender]) == 1:
            self._send_first_late(message.sender)

    def _send_first_late(self, peer: int) -> None:
        """Send a peer's first late call when it is online. That stays the first until its pause is over."""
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
        """Return whether a peer passes on a call, and count it if so: a liar can deliver many at once.

        Each sender has two limits (token buckets), one for all its calls and one for its short ones, as all other
        messages wait for those. Both allow its rate of calls. Gossip keeps neither their pace nor their order, so
        a burst may hold one call of the longest size, and as many as it may send in some seconds.
        """
        if message.size_bytes > LONGEST_CALL_BYTES:
            return False
        now_s, ends_s = self._env.now, {}
        for longest in (SHORT_BYTES, LONGEST_CALL_BYTES):
            if message.size_bytes <= longest:
                limit = relay, message.sender, longest
                burst_s = self._sending_s(longest) + KEPT_S + self._gossip_s
                ends_s[limit] = max(now_s - burst_s, self._passed_s[limit]) + self._sending_s(message.size_bytes)
        if max(ends_s.values()) > now_s:
            return False
        self._passed_s.update(ends_s)
        return True

    def let_in(self, sender: bytes) -> bool:
        """Return whether a block may have one more call of a sender, and count it if so.

        Blocks may take as many at once as can wait, and then only as many as it can make of the shortest ones.
        Else liars could save up calls for hours, and make every block so long that it fills narrow lines.
        """
        now_s, each_s = self._env.now, self._sending_s(SHORTEST_CALL_BYTES)
        ends_s = max(now_s - MOST_WAITING * each_s, self._let_in_s.get(sender, -inf) + each_s)
        if ends_s > now_s:
            return False
        self._let_in_s[sender] = ends_s
        return True
