"""Selective delivery of PVSS transcripts (*dealings*): to all honest peers but one, or to one alone."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import numpy as np
import pytest

from simdfl.network import Message
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.peers.powers import Powers
from simdfl.simulation import World
from tests.support.attackers import refuse_requests
from tests.support.interference import delay_messages, stay_offline_at
from tests.support.small_runs import (
    PENALISING,
    dealers,
    events,
    liars_of,
    playing,
    sidelined,
    usual_world,
)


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


def narrow_world(liar: type[Byzantine], liars: int, peers: int, mbps: int, *more: str, seed: int = 1) -> World:
    lines = (f"network.uplink_mbps={mbps}", f"network.downlink_mbps={mbps}")
    world: World = usual_world(playing(liar, liars), f"peers.count={peers}", *lines, *more, seed=seed)
    return world


@pytest.mark.slow
@pytest.mark.parametrize("liar", [AllButOne, AllButOneLate])
def test_a_peer_fetches_each_missing_transcript_about_once(liar: type[Byzantine]) -> None:
    world = narrow_world(liar, 9, 32, 1, "beacon.scheme=pvss_scrape", "protocol.steps=15")
    victim, copies, direct = min(world.honest), [], world.network.transport.direct

    def count(message: Message, source: int, targets: Any) -> None:
        copies.extend(target for target in targets if (message.topic, target) == ("DEALING", victim))
        direct(message, source, targets)

    world.network.transport.direct = count
    assert world.run().completed
    assert len(world.peers[victim].inbox.peek("DEALING", 0)) == 32
    assert 9 <= len(copies) <= 2 * 9


@pytest.mark.slow
def test_fetching_missing_transcripts_does_not_get_a_peer_on_a_slow_link_penalised() -> None:
    """Attack: send transcripts to all but the victim, so that everybody's responses to it saturate its link."""
    world = narrow_world(AllButOne, 9, 32, 1, PENALISING, "beacon.scheme=pvss_scrape", "protocol.steps=20")
    result = world.run()
    assert (result.completed, result.removals, events(world, "Fined")) == (True, [], [])
    assert not sidelined(world) & world.honest
    assert dealers(world, 16) == set(range(32))


@pytest.mark.slow
def test_selective_delivery_of_transcripts_suspends_no_honest_peer_among_a_hundred() -> None:
    world = narrow_world(AllButOne, 32, 100, 5, "protocol.steps=18")
    assert world.run().completed
    assert not sidelined(world) & world.honest


class OnlyOne(Byzantine):
    """Give right dealings at once to the first honest peer alone, answer no request, and keep a secret."""

    def reveals(self, turn: Turn) -> bool:
        return turn.step != 3

    def opened_share(self, output: int, dealer: int, share: bytes) -> None:
        """Help nobody."""

    def acts_freely(self, powers: Powers) -> Any:
        peer: Any = powers._peer
        liars = self.coalition.members
        refuse_requests(powers, liars)
        first = min(set(range(self.coalition.n_peers)) - liars)
        peer.broadcast = lambda message: powers.send([first, *liars], "DEALING", message.step, message.content)
        yield from ()


@pytest.mark.slow
def test_delayed_requests_for_transcripts_do_not_abort_the_job() -> None:
    """Only one honest peer has the attackers' transcripts. Its late responses must still be accepted."""
    world = narrow_world(OnlyOne, 5, 20, 2, PENALISING, "protocol.steps=15")
    delay_messages(world, 4.1, lambda message, target: (message.topic, target) == ("DEALING?", min(world.honest)))
    assert world.run().completed
    assert len(events(world, "Recovered")) == 5


@pytest.mark.slow
def test_on_slow_links_a_job_can_survive_the_crash_of_the_only_first_holder_of_transcripts() -> None:
    """The only honest peer with the attackers' transcripts crashes as it confirms them on chain.

    It serves them in random order, and in about a third of the runs one has not left yet, so one success in five
    seeds suffices.
    """

    def ends_well(seed: int) -> bool:
        world = narrow_world(OnlyOne, 9, 32, 1, PENALISING, "protocol.steps=15", seed=seed)
        stay_offline_at(world, [min(world.honest)], 2000.0, "Confirmed", receiver=min(world.honest))
        return world.run().completed

    assert any(ends_well(seed) for seed in range(1, 6))


class Keeper(Byzantine):
    """Follow the protocol, and keep one's dealings of all epochs."""

    def acts_freely(self, powers: Powers) -> Any:
        peer: Any = powers._peer
        broadcast, kept = peer.broadcast, self.coalition.notes.setdefault("kept", [])
        peer.broadcast = lambda message: (kept.append(message), self._spread(broadcast, message))
        yield from ()

    def _spread(self, broadcast: Any, message: Message) -> None:
        broadcast(message)


class Withholder(Keeper):
    """Broadcast none of them in time."""

    def _spread(self, broadcast: Any, message: Message) -> None:
        pass


def bytes_for_broadcasts(world: World, broadcast: Any, messages: list[Message]) -> np.ndarray:
    """Return how many bytes of dealings each peer sends when a liar broadcasts these."""
    before = world.network.bytes_by_class()["beacon"]
    for message in messages:
        broadcast(message)
    world.env.run(until=world.env.now + 10.0)
    return world.network.bytes_by_class()["beacon"] - before


def kept_dealings(liar: type[Keeper], *overrides: str) -> tuple[World, Any, list[Message]]:
    """Return a world with one liar after its last step, that liar, and its dealings of each epoch."""
    world = usual_world(playing(liar, 1), *overrides)
    assert world.run().completed
    [peer] = (world.peers[index] for index in liars_of(world))
    return world, peer, list(peer.behaviour.coalition.notes["kept"])


@pytest.mark.slow
@pytest.mark.parametrize("network", ["fidelity=event", "fidelity=kernel", "gossip={name: announce_pull}"])
def test_transcripts_of_a_past_epoch_are_not_relayed(network: str) -> None:
    """Bandwidth DoS: broadcast the transcripts of many old epochs while a secret must be reconstructed."""
    job = ("protocol.steps=5", "beacon.epoch_outputs=2", f"network.{network}")
    world, peer, kept = kept_dealings(Withholder, *job)
    sent_bytes = bytes_for_broadcasts(world, world.network.broadcast, kept[:1])
    assert np.flatnonzero(sent_bytes).tolist() == [peer.index]


def test_a_rebroadcast_transcript_is_not_relayed_again() -> None:
    world, peer, kept = kept_dealings(Keeper, "protocol.steps=4")
    sent_bytes = bytes_for_broadcasts(world, world.network.broadcast, kept)
    assert np.flatnonzero(sent_bytes).tolist() == [peer.index]


def test_a_late_transcript_is_relayed_within_its_epoch_and_a_forged_one_is_not() -> None:
    world, peer, [dealing] = kept_dealings(Withholder, "protocol.steps=4")
    sent_bytes = bytes_for_broadcasts(world, world.network.broadcast, [replace(dealing, content=None)])
    assert np.flatnonzero(sent_bytes).tolist() == [peer.index]
    assert bytes_for_broadcasts(world, world.network.broadcast, [dealing]).all()


def test_neighbours_reject_a_large_duplicate_transcript_after_its_header() -> None:
    job = ("protocol.steps=6", "beacon.epoch_outputs=4", "beacon.threshold_percent=33")
    world, peer, kept = kept_dealings(Keeper, *job)
    assert len(kept) == 2
    assert not bytes_for_broadcasts(world, peer.broadcast, kept).any()
