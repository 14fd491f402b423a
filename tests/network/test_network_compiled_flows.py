"""Flows give the same results in Python, in compiled code, and when they change from one to the other."""

from dataclasses import astuple, replace
from functools import partial
from random import Random

import networkx as nx
import numpy as np
import pytest
from test_network_conditions import KB, Line
from test_network_fidelities import conditions

from simdfl.kernel import Environment
from simdfl.network import Message, Network, Traffic
from simdfl.network.bulk import transfers
from simdfl.network.clock import first_ns
from simdfl.network.routes import Routes
from simdfl.network.schedule import Schedule, Spell
from simdfl.rng import Rng

pytestmark = pytest.mark.extended


def drawn_network(seed, env, fidelity):
    random = Random(seed)
    graph = nx.connected_watts_strogatz_graph(random.randint(3, 10), 3, 0.3, seed=seed)
    nx.set_edge_attributes(graph, 4e6, "bandwidth_bps")
    links = conditions(
        len(graph),
        Rng(seed).stream("lines"),
        loss=random.choice([0.0, 0.03]),
        transport=random.choice(["ideal", "tcp", "tcp_cubic"]),
        connections=random.choice([1, 3]),
        routes=random.choice([None, None, Routes(graph)]),
    )
    routing = random.choice(["direct", "direct", "overlay"])
    return Network(env, graph, links, Rng(seed), 0.001, fidelity=fidelity, routing=routing)


def observed(seed, fidelity):
    """Return all that can be seen of crowded, mixed traffic with replies, cancellations, outages and episodes."""
    random = Random(-seed)
    env = Environment()
    network = drawn_network(seed, env, fidelity)
    transport = network.transport
    peers = range(network.n_peers)
    log = []

    def look(peer):
        incoming = [(message.step, needs_s) for message, needs_s in network.incoming(peer)]
        log.append((env.now, incoming, transport.metered_bytes))

    def hear(time_s, peer, message):
        log.append((time_s, peer, message.step))
        if message.step % 7 == 0:
            network.send(replace(message, step=message.step + 1, sender=peer), message.sender)
        elif message.step % 7 == 2:
            env.at(time_s + 0.001, partial(look, peer))

    transport.on_delivery = hear
    transport.on_copy = lambda copy: (
        copy.message.size_bytes > 3 * KB and log.append(astuple(replace(copy, message=None)))
    )
    transport.meter([0, 2])
    for step in range(120):
        source, target = random.sample(peers, 2)
        at_s = random.choice([0.0, 1.0, random.uniform(0, 9)])
        size = random.choice([2 * KB, 20 * KB, random.randrange(3 * KB, 400 * KB)])
        message = Message("X", step, source, None, size, random.choice(list(Traffic)))
        env.at(at_s, partial(network.send, message, target) if step % 20 else partial(network.broadcast, message))
        if step % 5 == 1:
            env.at(
                at_s + random.random(), lambda copy=(message, source, target): log.append(transport.cancel(*copy))
            )
    for peer in random.sample(peers, 2):
        env.at(at_s := random.uniform(0, 9), partial(network.set_down, peer, True))
        env.at(at_s + random.choice([0.1, 3, 65]), partial(network.set_down, peer, False))
    worse = Spell(random.uniform(0, 5), 2, scale_latency=2, scale_bandwidth=0.3, loss=0.1)
    Schedule(env, network, [worse, Spell(random.uniform(0, 9), 2, split=((0, 1),))])
    env.run(random.choice([8, 200]))
    transport.count_unfinished()
    limits = (
        transport.bulk.flows.limiting_ns(first_ns(env.now)),
        transport.bulk.latency_ns,
        transport.bulk.repair_ns,
    )
    return log, limits, sorted(transport.bytes_between().items()), transport.received_bytes.tolist()


@pytest.mark.parametrize("seeds", [range(12), pytest.param(range(12, 200), marks=pytest.mark.slow)], ids=str)
def test_switching_transfers_to_compiled_code_at_the_start_or_midway_changes_no_result(seeds, monkeypatch):
    plain = [observed(seed, "event") for seed in seeds]
    monkeypatch.setattr(transfers, "WORTH_COMPILING", 100)
    for seed, expected in zip(seeds, plain):
        assert observed(seed, "kernel") == expected, seed
        assert observed(seed, "event") == expected, seed


@pytest.mark.parametrize(("size", "bps"), [(10**13, 8e6), (10**13, 8e8), (10**7, 8.0)])
def test_a_huge_or_endless_transfer_does_not_overflow_compiled_integers(size, bps):
    logs = []
    for fidelity in ("event", "kernel"):
        line = Line(
            fidelity, nx.complete_graph(2), transport="tcp", up_bps=np.full(2, bps), down_bps=np.full(2, bps)
        )
        line.send(0.0, 0, 1, size)
        logs.append(line.play())
    assert logs[0] == logs[1] == [(pytest.approx(8 * size / bps, abs=1), 1)]
