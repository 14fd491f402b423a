"""A peer downloads relayed bulk messages one at a time, taking their sources in round-robin order."""

from __future__ import annotations

import networkx as nx
import numpy as np
import pytest
from test_network_conditions import KB, Line

from simdfl.kernel import Inbox
from simdfl.network import Message, Traffic
from simdfl.network.message import HEADER_BYTES


class Reader(Line):
    """Peer 0 has asked peers 1 and 2 for everything. It reads with half of its line, so one message in 0.2 s."""

    def __init__(self, turn_s=0.2):
        super().__init__("event", nx.complete_graph(6), up_bps=np.full(6, 80e6))
        self.inbox = Inbox(self.env)
        self.inbox.is_selective = True
        self.inbox.admit("X", lambda step, maker, message: message.content == "right", lambda *header: True)
        self.network.attach(0, self.inbox)
        self.network.read_in_turn(0, "X", lambda message, source: source != message.sender, lambda _: turn_s)
        self.network.transport.on_delivery = lambda time_s, to, message: self.log.append(
            (round(time_s, 1), message.sender, message.content)
        )

    def offer(self, source, maker, content="right"):
        self.inbox.asked[source, "X", 0, maker] += 1
        message = Message("X", 0, maker, content, 100 * KB - HEADER_BYTES, Traffic.BEACON)
        assert self.network.send(message, 0, source)

    def take_offline(self, peer, until_s):
        self.network.set_down(peer, True)
        self.env.at(until_s, lambda: self.network.set_down(peer, False))


def test_a_message_offered_by_two_relays_is_downloaded_only_once():
    reader = Reader()
    for source, maker in ((1, 3), (2, 3), (2, 4), (1, 4)):
        reader.offer(source, maker)
    assert reader.play() == [(0.1, 3, "right"), (0.3, 4, "right")]


def test_a_relay_that_offers_junk_gets_only_its_round_robin_share_of_downloads():
    reader = Reader()
    for maker in (3, 3, 3, 4):
        reader.offer(1, maker, "nonsense")
    reader.offer(2, 3)
    assert reader.play() == [(0.1, 3, "nonsense"), (0.3, 3, "nonsense"), (0.5, 3, "right"), (0.7, 4, "nonsense")]


@pytest.mark.parametrize(
    ("turn_s", "back_s", "arrives_s"), [(10.0, 14.9, 15.0), (10.0, 15.1, 30.1), (1.0, 2.9, 3.0), (1.0, 3.1, 4.1)]
)
def test_a_briefly_offline_source_keeps_its_download_slot(turn_s, back_s, arrives_s):
    """Attack: interrupt a challenged peer at each of its slots, so that its evidence is never downloaded."""
    reader = Reader(turn_s)
    for source, maker in ((1, 3), (2, 4), (1, 5), (1, 2)):
        reader.offer(source, maker)
    reader.take_offline(2, until_s=back_s)
    assert (arrives_s, 4, "right") in reader.play()


def test_a_source_that_misses_its_download_slot_gets_another_when_it_returns():
    reader = Reader()
    for source, maker in ((1, 3), (2, 4), (1, 5)):
        reader.offer(source, maker)
    reader.take_offline(2, until_s=60.0)
    assert reader.play() == [(0.1, 3, "right"), (0.5, 5, "right"), (60.1, 4, "right")]


def test_a_returning_sources_offer_is_skipped_if_another_source_has_delivered_the_message():
    reader = Reader()
    for source, maker in ((1, 3), (2, 4), (1, 4)):
        reader.offer(source, maker)
    reader.take_offline(2, until_s=1.0)
    assert reader.play() == [(0.1, 3, "right"), (0.5, 4, "right")]


def test_a_message_from_its_author_does_not_queue_behind_relayed_offers():
    reader = Reader()
    for _ in range(5):
        reader.offer(1, 3, "nonsense")
    reader.env.at(0.11, lambda: reader.offer(2, 2))
    assert (0.2, 2, "right") in reader.play()


@pytest.mark.parametrize("back_s", [0.25, 60.0])
def test_a_source_that_was_offline_during_its_download_slot_can_cancel_its_response(back_s):
    """Attack: interrupt a source when its responses are due, so that stale ones pile up and
    saturate its uplink.
    """
    reader = Reader()
    reader.network.resumes_at_s[2] = lambda message, target: np.inf
    reader.offer(1, 3)
    reader.offer(2, 4)
    reader.take_offline(2, until_s=back_s)
    assert reader.play() == [(0.1, 3, "right")]


def test_a_source_that_is_not_ready_does_not_block_downloads_from_other_sources():
    reader = Reader()
    reader.network.resumes_at_s[2] = lambda message, target: 7.0
    for source, maker in ((1, 3), (2, 4), (1, 5)):
        reader.offer(source, maker)
    assert reader.play() == [(0.1, 3, "right"), (0.3, 5, "right"), (7.1, 4, "right")]


@pytest.mark.parametrize("targets", [[0], [1, 0], [0, 1]])
@pytest.mark.parametrize("back_s", [0.0, 5.0])
def test_a_message_sent_with_send_each_bypasses_admission_control(targets, back_s):
    """A multicast (`send_each`) is delivered without waiting for the receiver to grant a download slot.

    It arrives wherever its sender stands in the list of targets, and also after an outage of the sender.
    """
    reader = Reader()
    reader.inbox.listen("BLOCK", lambda *arrived: None)
    if back_s:
        reader.take_offline(1, until_s=back_s)
    reader.network.send_each(Message("BLOCK", 0, 1, "long", 100 * KB, Traffic.CHAIN), targets)
    assert reader.play() == [(back_s + 0.1, 1, "long")]
