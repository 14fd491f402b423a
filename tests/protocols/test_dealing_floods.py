"""Liars give their dealings to all peers but one, so that the answers of honest peers fill its line."""

from __future__ import annotations

from collections import Counter
from typing import Any

import pytest
from small_runs import dealers, events, playing, rested, usual_world

from simdfl.network import Message
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.peers.powers import Powers
from simdfl.simulation import World


class AllButOne(Byzantine):
    """Send right dealings straight to all peers but the first honest one."""

    def delay_s(self, turn: Turn) -> float:
        """Let steps go on while its line is full."""
        return 15.0

    def wait_s(self, peer: Any, epoch: int) -> float:
        """Return how long to wait before anybody gets them."""
        return 0.0

    def acts_freely(self, powers: Powers) -> Any:
        peer: Any = powers._peer
        victim = min(set(range(self.coalition.n_peers)) - self.coalition.members)
        others = [other for other in range(self.coalition.n_peers) if other != victim]

        def send(message: Message) -> None:
            at_s = powers.now_s + self.wait_s(peer, message.step)
            peer.env.at(at_s, lambda: peer.network.send_each(message, others))

        peer.broadcast = send
        yield from ()


class AllButOneLate(AllButOne):
    """Send them when that peer has asked many others in vain: these then all offer them at once."""

    def wait_s(self, peer: Any, epoch: int) -> float:
        return float(peer.preparation._closes_s(epoch) - peer.env.now + 0.25 * peer.job.terms.deal_s)


def narrow_world(liar: type[Byzantine], liars: int, peers: int, mbps: int, *more: str) -> World:
    lines = (f"network.uplink_mbps={mbps}", f"network.downlink_mbps={mbps}")
    world: World = usual_world(playing(liar, liars), f"peers.count={peers}", *lines, *more)
    return world


@pytest.mark.parametrize("liar", [AllButOne, AllButOneLate])
def test_who_lacks_dealings_gets_each_of_them_about_once(liar: type[Byzantine]) -> None:
    world = narrow_world(liar, 9, 32, 1, "beacon.scheme=pvss_scrape", "protocol.steps=15")
    assert world.run().completed
    victim, copies = world.peers[min(world.honest)], Counter[int]()
    for (_, topic, _, dealer), times in victim.inbox.taken.items():
        copies[dealer] += times * (topic == "DEALING")
    assert len(victim.inbox.peek("DEALING", 0)) == 32
    assert 9 <= copies.total() <= 2 * 9


def test_answers_of_honest_peers_cost_nobody_its_seat() -> None:
    """It asked all others for each dealing. All answered, and steps went on without it."""
    world = narrow_world(AllButOne, 9, 32, 1, "beacon.scheme=pvss_scrape", "protocol.steps=20")
    result = world.run()
    assert (result.completed, result.removals, events(world, "Fined")) == (True, [], [])
    assert not rested(world) & world.honest
    assert dealers(world, 16) == set(range(32))


@pytest.mark.slow
def test_nor_need_one_of_a_hundred_rest_with_the_usual_beacon() -> None:
    world = narrow_world(AllButOne, 32, 100, 5, "protocol.steps=18")
    assert world.run().completed
    assert not rested(world) & world.honest
