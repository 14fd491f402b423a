"""A peer with a congested uplink stops relaying gossip, so that its own messages still leave in time."""

from __future__ import annotations

from functools import partial

import networkx as nx
import numpy as np
import pytest

from simdfl.kernel import Environment, Inbox
from simdfl.network import Conditions, Message, Network, Traffic
from simdfl.network.epidemics import HAVE, WANT
from simdfl.network.gossipsub import IHAVE, IWANT
from simdfl.network.message import HEADER_BYTES
from simdfl.network.strategies import make_gossip
from simdfl.rng import Rng
from tests.support.engines import both_engines

MIDDLE, LIAR, OTHER = 0, 1, 2
ALL_WAYS = pytest.mark.parametrize("gossip", ["flood", "gossipsub", "announce_pull"])


class Star:
    """One peer with five neighbours. Its uplink carries a hundred messages a second; all other lines are fast."""

    def __init__(self, fidelity: str, gossip: str, longest_s: float | None) -> None:
        self.env, up_bps = Environment(), np.array([8e5, *[8e8] * 5])
        zeros = np.zeros(6)
        lines = Conditions(zeros.astype(int), np.full((1, 1), 0.01), np.zeros((1, 1)), zeros, up_bps, zeros + 8e8)
        strategy = make_gossip(gossip, {})
        self.network = Network(self.env, nx.star_graph(5), lines, Rng(0), 0.0, fidelity=fidelity, gossip=strategy)
        self.arrived_s: dict[str, float] = {}
        """By topic, when the last message has reached the peer OTHER."""
        for peer in range(6):
            self.network.attach(peer, Inbox(self.env))
        self.network.transport.on_delivery = self._note
        if longest_s is not None:
            self.network.limit_queue(MIDDLE, longest_s)

    def _note(self, time_s: float, target: int, message: Message) -> None:
        if target == OTHER:
            self.arrived_s[message.topic] = time_s

    def broadcast(self, time_s: float, topic: str, sender: int, count: int = 1) -> None:
        for number in range(count):
            self.env.at(time_s, partial(self.network.broadcast, note(topic, sender, number)))

    def name_made_up(self, gossip: str, count: int) -> None:
        """Let the liar name so many messages that do not exist."""
        for number in range(count):
            made_up = note("MADE UP", LIAR, number)
            kind, content = (HAVE, made_up) if gossip == "announce_pull" else (IHAVE, [made_up])
            self.network.gossip.tell(kind, LIAR, MIDDLE, content)

    def send(self, time_s: float, topic: str, target: int, count: int = 1) -> None:
        for number in range(count):
            self.env.at(time_s, partial(self.network.send, note(topic, MIDDLE, number), target))


def note(topic: str, sender: int, number: int) -> Message:
    return Message(topic, number, sender, None, 1000 - HEADER_BYTES, Traffic.CONTROL)


@both_engines
@ALL_WAYS
def test_the_queue_limit_bounds_how_long_relayed_junk_delays_a_peers_own_message(fidelity, gossip):
    waited_s = {}
    for longest_s in (None, 2.0):
        star = Star(fidelity, gossip, longest_s)
        star.broadcast(0.0, "NOISE", LIAR, 300)
        star.send(1.5, "SECRET", OTHER)
        star.env.run()
        waited_s[longest_s] = star.arrived_s["SECRET"] - 1.5
    assert waited_s[2.0] < 2.1 < 8.0 < waited_s[None]


@both_engines
@pytest.mark.parametrize("gossip", ["flood", "gossipsub"])
@pytest.mark.parametrize(("at_s", "is_passed_on"), [(0.9, False), (1.1, True)])
def test_a_peer_resumes_relaying_as_soon_as_its_queue_is_below_the_limit(fidelity, gossip, at_s, is_passed_on):
    star = Star(fidelity, gossip, longest_s=2.0)
    star.send(0.0, "OWN", LIAR, 300)
    star.broadcast(at_s, "NEWS", LIAR)
    star.env.run()
    assert ("NEWS" in star.arrived_s) == is_passed_on


@both_engines
def test_a_congested_peer_does_not_relay_validated_broadcasts_either(fidelity):
    star = Star(fidelity, "flood", longest_s=2.0)
    star.network.check_broadcasts(MIDDLE, "NEWS", lambda message: True, of_all=True)
    star.send(0.0, "OWN", LIAR, 300)
    star.broadcast(0.5, "NEWS", LIAR)
    star.env.run()
    assert "NEWS" not in star.arrived_s


@both_engines
@ALL_WAYS
def test_a_congested_peer_still_sends_its_own_broadcasts(fidelity, gossip):
    star = Star(fidelity, gossip, longest_s=2.0)
    star.send(0.0, "OWN", LIAR, 300)
    star.broadcast(0.5, "CALL", MIDDLE)
    star.env.run()
    assert star.arrived_s["CALL"] < 3.2


@pytest.mark.parametrize("gossip", ["gossipsub", "announce_pull"])
def test_requests_for_invented_messages_use_only_the_attackers_share_of_the_uplink(gossip):
    """Bandwidth DoS: a neighbour announces messages that do not exist, so that requests for them
    fill the uplink.
    """
    star = Star("event", gossip, longest_s=2.0)
    for second in range(10):
        star.env.at(second, partial(star.name_made_up, gossip, 1000))
    star.env.run(until=9.5)
    part_bytes = 100_000 / (4 * 5)
    assert 10 * part_bytes < star.network.transport.sent_bytes[:, MIDDLE].sum() < 11.5 * part_bytes
    star.broadcast(9.5, "NEWS", 3)
    star.env.run()
    assert star.arrived_s["NEWS"] < 9.7


def test_repeated_announcements_of_a_message_by_one_neighbour_cause_one_request():
    """Otherwise, an attacker could queue up minutes of requests by repeating an announcement."""
    star, made_up = Star("event", "announce_pull", longest_s=None), note("MADE UP", LIAR, 0)
    for _ in range(50):
        star.network.gossip.tell(HAVE, LIAR, MIDDLE, made_up)
    star.env.run()
    assert star.network.gossip.sent[WANT] == 1


@both_engines
def test_one_request_for_many_messages_cannot_exceed_the_responders_queue_limit(fidelity):
    """Responses that are queued at the same instant count towards the limit too."""
    star = Star(fidelity, "gossipsub", longest_s=2.0)
    star.broadcast(0.0, "NOISE", LIAR, 1000)
    star.env.run(until=3.0)
    star.network.gossip.tell(IWANT, LIAR, MIDDLE, list(star.network.gossip.known[MIDDLE]), 1000)
    star.send(3.5, "SECRET", OTHER)
    star.env.run()
    assert 4.5 < star.arrived_s["SECRET"] < 5.6


def test_a_peer_announces_its_own_message_even_when_its_budget_for_relaying_is_used_up():
    star = Star("event", "announce_pull", longest_s=2.0)
    while star.network.gossip.tell(HAVE, MIDDLE, OTHER, note("NOISE", LIAR, 0)):
        pass
    star.broadcast(0.0, "CALL", MIDDLE)
    star.env.run()
    assert "CALL" in star.arrived_s


def test_each_neighbour_has_its_own_budget_for_announcements():
    star, name, told = Star("event", "announce_pull", longest_s=2.0), note("NOISE", LIAR, 0), {}
    for neighbour in (LIAR, OTHER):
        told[neighbour] = sum(star.network.gossip.tell(HAVE, MIDDLE, neighbour, name) for _ in range(1000))
    assert 0 < told[OTHER] == told[LIAR] < 1000


@both_engines
@pytest.mark.parametrize("gossip", ["flood", "gossipsub"])
@pytest.mark.parametrize(
    ("topic", "name", "is_passed_on"),
    [("NEWS", LIAR, True), ("NEWS", MIDDLE, False), ("NEWS", 3, False), ("UNKNOWN", LIAR, False)],
)
def test_broadcasts_with_a_forged_sender_or_an_unknown_topic_are_not_relayed(
    fidelity, gossip, topic, name, is_passed_on
):
    """Attack: bypass validation by claiming an honest sender, and so saturate all links."""
    star, message = Star(fidelity, gossip, longest_s=2.0), note(topic, name, 0)
    star.network.doubt([LIAR])
    star.network.check_broadcasts(MIDDLE, "NEWS", lambda message: True)
    if gossip == "flood":
        star.network.transport.flood(message, LIAR, 0.0)
    else:
        star.network.gossip.give(LIAR, MIDDLE, message)
    star.env.run()
    assert (topic in star.arrived_s) == is_passed_on
