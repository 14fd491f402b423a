"""The store returns contents by their hash, over a link that all peers share."""

import numpy as np
import pytest

from simdfl.errors import UserError
from simdfl.protocols.node import Update, store
from simdfl.protocols.node.store import content_hash
from simdfl.results.metrics.run_metrics import run_figures
from tests.support.nodes import FLIP, N, each_step, recorded, run

MB = 10**6
FAST_PEERS = {"network.uplink_mbps": 10_000, "network.downlink_mbps": 10_000, "network.latency_ms": 0.1}


def storing(body, *changes, steps=1):
    return run(each_step(body, has_store=True), {"protocol.steps": steps}, *changes)


def test_a_peer_gets_what_another_has_put_and_nothing_for_an_unknown_hash():
    def body(node):
        digest = yield from node.put({"by": node.index})
        node.send((node.index + 1) % N, "hash", digest)
        got = yield from node.get((yield from node.receive("hash", quorum=1)) | {"unknown": bytes(32)})
        before = (node.index - 1) % N
        return got == {before: {"by": before}} and (yield from node.get(bytes(32))) is None

    assert recorded(storing(body)) == [True] * N


def test_contents_that_differ_in_value_type_or_shape_have_different_hashes():
    arrays = [np.zeros(4, np.float32), np.ones(4, np.float32), np.zeros(4, np.int32), np.zeros((2, 2), np.int32)]
    contents = [1, "1", b"1", (1,), (1, 2), ((1, 2),), {1: 2}, {1: 3}, *arrays]
    assert len(set(map(content_hash, contents))) == len(contents)


@pytest.mark.parametrize(("downlink_mbps", "uplink_mbps"), [(8, 8000), (8000, 4)])
def test_transfers_take_their_bytes_over_the_stores_bandwidth(downlink_mbps, uplink_mbps):
    def body(node):
        yield from node.get((yield from node.put(bytes([node.index]) * MB, timeout_s=99)), timeout_s=99)
        return node.now_s

    link = {"network.server": {"downlink_mbps": downlink_mbps, "uplink_mbps": uplink_mbps}}
    expected_s = N * 8 / min(downlink_mbps, uplink_mbps)
    result = storing(body, FAST_PEERS, link)
    assert max(recorded(result)) == pytest.approx(expected_s, rel=0.1)


def test_an_honest_peers_bytes_count_its_downloads():
    def body(node):
        digest = yield from node.put(bytes([node.index]) * 10_000)
        for _ in range(50 if node.index == 1 else 3):
            yield from node.get(digest)

    result = storing(body, FLIP, steps=2)
    figures = run_figures(result)
    assert figures["honest_served_bytes"] == pytest.approx(30_000, rel=0.05)
    assert figures["honest_bytes"] == pytest.approx(40_000, rel=0.05)
    assert result.steps[-1]["sent_bytes"] == pytest.approx(80_000, rel=0.05)


def test_a_content_that_is_put_twice_stays_for_the_longer_time():
    def body(node):
        yield from node.sleep(10 * (node.step + 1) - node.now_s)
        for keep_steps in (3, 1):
            yield from node.put(node.step, keep_steps=keep_steps)
        return (yield from node.get(content_hash(0))) == 0

    assert sum(recorded(storing(body, steps=4))) == N * 3


def test_an_upload_that_outlasts_its_timeout_gives_no_hash():
    def body(node):
        return (yield from node.put(bytes(MB), timeout_s=1)) is None

    assert recorded(storing(body, {"network.uplink_mbps": 1})) == [True] * N


@pytest.mark.parametrize(("keep_steps", "steps_held"), [(None, 4), (1, 1), (2, 2)])
def test_a_content_is_dropped_when_all_peers_are_its_steps_further(keep_steps, steps_held):
    def body(node):
        yield from node.sleep(10 * (node.step + 1) - node.now_s)
        yield from node.put(node.step, keep_steps=keep_steps)
        return (yield from node.get(content_hash(0))) == 0

    assert sum(recorded(storing(body, steps=4))) == N * steps_held


@pytest.mark.parametrize("compression", ["top_k", "int8", "stochastic"])
def test_an_update_that_the_node_has_compressed_arrives_bit_for_bit(compression):
    def body(node):
        whole = yield from node.gradient(node.initial_weights)
        update = node.compress(whole)
        node.send(node.index, "own", update)
        sent = (yield from node.receive("own", [node.index]))[node.index]
        stored = yield from node.get((yield from node.put(Update(update))))
        return sent.tobytes() == stored.tobytes() == update.tobytes() != whole.tobytes()

    assert recorded(storing(body, {"learning.compression": {"name": compression}}, steps=2)) == [True] * 2 * N


def test_a_store_that_outgrows_the_memory_is_refused_with_the_cure(monkeypatch):
    monkeypatch.setattr(store, "memory_bytes", lambda: 4000)
    with pytest.raises(UserError, match="keep_steps"):
        storing(lambda node: node.put(bytes([node.index]) * 1000))


def test_paths_between_peers_are_said_to_have_no_effect_if_they_only_use_the_store():
    def body(node):
        yield from node.put(1)

    notices = storing(body, {"network.routing": "overlay"}).summary["notices"]
    assert ("unused_in_run", "network.routing") in [(notice.code, notice.key) for notice in notices]
