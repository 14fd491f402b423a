"""A peer fetches missed blocks from the chain node, and such requests cannot saturate a link."""

from __future__ import annotations

from functools import partial
from typing import Any

import numpy as np
import pytest

from simdfl.chain.blockchain import sync_digest
from simdfl.peers.behaviour import Byzantine
from simdfl.peers.powers import Powers
from simdfl.simulation import World
from tests.support.interference import stay_offline
from tests.support.small_runs import build_small, playing, run_small, start


def blocks_sent_to(world: World, peer: int) -> list[int]:
    """Return a list that will hold the number of each block that a peer gets from now on."""
    numbers: list[int] = []
    world.network.transport.on_delivery = lambda time_s, whom, message: (
        whom == peer and message.topic.startswith("BLOCK") and numbers.append(message.step)
    )
    return numbers


def test_a_rate_limited_block_request_cannot_be_replayed_later() -> None:
    """Attack: record requests that were refused as too frequent, and replay them to have all blocks
    sent again.
    """
    world, requests = build_small("protocol.steps=40"), []
    send = world.network.send
    world.network.send = lambda message, *to, **more: (requests.append(message), send(message, *to, **more))[1]
    numbers = blocks_sent_to(world, 3)
    for at_s in (10.0, 10.2, 10.4):
        world.env.at(at_s, partial(stay_offline, world, 3, 0.1))
    start(world)
    world.env.run(until=120.0)
    noted = [request for request in requests if request.topic == "SYNC"]
    for request in noted:
        send(request, world.network.host, source=0)
        world.env.run(until=world.env.now + 5.0)
    assert len(noted) == 3
    assert len(numbers) == len(set(numbers)) > 40


@pytest.mark.parametrize("for_s", [30.0, 59.0, 61.0, 100.0])
def test_a_returning_peer_gets_each_block_once_despite_link_outages(for_s: float) -> None:
    """Attack: keep interrupting a slow link, so that blocks in transit are sent again and the peer
    falls behind.
    """
    world = build_small("protocol.steps=40", "network.downlink_mbps=1")
    numbers = blocks_sent_to(world, 3)
    world.env.at(20.5, partial(stay_offline, world, 3, for_s))
    for later in range(1, 10):
        world.env.at(20.5 + for_s + 0.02 * later, partial(stay_offline, world, 3, 0.01))
    start(world)
    world.env.run(until=141.5)
    assert sorted(numbers) == [block.number for block in world.chain.blocks if block.events]


def test_blocks_lost_in_two_successive_outages_are_sent_a_third_time() -> None:
    """Also if another peer has just been sent them."""
    world = build_small("protocol.steps=60")
    world.env.at(20.5, partial(stay_offline, world, 3, 100.0))
    world.env.at(20.5, partial(stay_offline, world, 4, 160.0))
    world.env.at(120.501, partial(stay_offline, world, 3, 61.0))
    start(world)
    world.env.run(until=183.5)
    newest = world.chain.before(len(world.chain.blocks) + 1)
    assert [world.peers[peer].chain.head for peer in (3, 4)] == [newest, newest]


class Reader(Byzantine):
    """Ask for all blocks again and again."""

    def acts_freely(self, powers: Powers) -> Any:
        """Do so a hundred times a second."""
        chain_id = powers._chain.chain_id
        for count in range(1000, 3000):
            signature = powers.keypair.sign(sync_digest(chain_id, 0, count))
            powers.send(10, "SYNC", 0, count, signature=signature, size_bytes=8)
            yield powers.sleep(0.01)


def test_repeated_block_requests_cannot_saturate_the_chain_nodes_uplink() -> None:
    world, _ = run_small(playing(Reader), "protocol.steps=4")
    received = world.network.received_by_class()["chain"]
    assert received.max() < 10 * np.median(received)
