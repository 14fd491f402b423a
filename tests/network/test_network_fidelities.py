"""The engines ``event`` (Python) and ``kernel`` (compiled) give identical results."""

from __future__ import annotations

import os
from functools import partial

import networkx as nx
import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simdfl.kernel import Environment, Inbox
from simdfl.network import Conditions, Message, Network, Traffic
from simdfl.network.compiled.code import forget_old_code, named_by_sources
from simdfl.network.message import HEADER_BYTES
from simdfl.network.schedule import Schedule, Spell
from simdfl.rng import Rng

KB = 1000
PAIR = ("event", "kernel")


def conditions(n, rng=None, **change):
    """Return equal fast lines, or lines drawn from few values, so that ties happen."""
    given = {
        "regions": np.zeros(n, dtype=int) if rng is None else rng.integers(0, 2, n),
        "region_latency_s": np.full((2, 2), 0.01) if rng is None else rng.choice([0.0, 0.01, 0.05], (2, 2)),
        "region_jitter": np.zeros((2, 2)) if rng is None else rng.choice([0.0, 0.3], (2, 2)),
        "access_latency_s": np.zeros(n) if rng is None else rng.choice([0.0, 0.002], n),
        "up_bps": np.full(n, 8e6) if rng is None else rng.choice([1e6, 8e6, np.inf], n),
        "down_bps": np.full(n, 8e6) if rng is None else rng.choice([1e6, 8e6, np.inf], n),
    }
    return Conditions(**{**given, **change})


class Stage:
    """A network whose actors wait, listen and notice conflicts; `log` says what they saw, and when."""

    def __init__(self, fidelity, graph, links, seed=0, validate_s=0.0, waits=(), listens=False):
        self.env = Environment()
        self.network = Network(self.env, graph, links, Rng(seed), validate_s, 0.05, np.inf, np.inf, fidelity)
        self.log: list[tuple] = []
        self.inboxes = [Inbox(self.env) for _ in graph]
        for peer, inbox in enumerate(self.inboxes):
            self.network.attach(peer, inbox)
            inbox.on_conflict(lambda *what, peer=peer: self.note("conflict", peer, *what[:3]))
            if listens:
                inbox.listen("L", lambda step, sender, note, peer=peer: self.hear(peer, step, sender))
        for wait in waits:
            self.env.process(self.wait(*wait))

    def note(self, *what):
        self.log.append((self.env.now, *what))

    def hear(self, peer, step, sender):
        """Answer what one hears, so that handlers send within the run of the engine."""
        self.note("heard", peer, step, sender)
        if sender != peer:
            self.network.send(note("A", step, peer), sender)

    def wait(self, peer, from_s, topic, step, need, patience_s):
        yield self.env.until_time(from_s)
        deadline_s = None if patience_s is None else from_s + patience_s
        got = yield self.inboxes[peer].collect(topic, step, need, deadline_s)
        self.note("collected", peer, topic, step, list(got.messages), got.complete)

    def at(self, time_s, act):
        self.env.at(time_s, act)

    def end(self):
        """Return the log, the counts, and the content of all inboxes in the order of arrival."""
        self.env.run()
        kept = [
            [(topic, step, list(inbox.peek(topic, step))) for topic in "XYA" for step in range(3)]
            for inbox in self.inboxes
        ]
        transport = self.network.transport
        return (
            self.log,
            kept,
            transport.transmissions,
            transport.sent_bytes.tolist(),
            transport.received_bytes.tolist(),
        )


def note(topic="X", step=0, sender=0, size=KB, content=None):
    return Message(topic, step, sender, content, max(0, size - HEADER_BYTES), Traffic.CONTROL)


@st.composite
def plays(draw):
    """Draw a graph, lines, and what everybody does."""
    n, seed = draw(st.integers(2, 7)), draw(st.integers(0, 10**6))
    peer, time_s = st.integers(0, n - 1), st.sampled_from([0.0, 0.004, 0.011, 0.0333333333, 9.0, 9.05, 9.3])
    sends = st.tuples(
        time_s,
        peer,
        st.one_of(st.none(), peer, st.lists(peer, max_size=n, unique=True)),
        st.sampled_from("XXXYL"),
        st.integers(0, 2),
        st.integers(HEADER_BYTES, 40 * KB),
        st.integers(0, 1),
    )
    need = st.one_of(st.integers(1, n), st.sets(peer, min_size=1))
    waits = st.tuples(
        peer, time_s, st.sampled_from("XYA"), st.integers(0, 2), need, st.sampled_from([None, 0.05])
    )
    outages = st.tuples(time_s, peer, st.sampled_from([0.01, 0.1]))
    spells = st.builds(
        Spell,
        at_s=time_s,
        for_s=st.just(0.02),
        scale_latency=st.sampled_from([1.0, 3.0]),
        scale_bandwidth=st.sampled_from([1.0, 0.3]),
        loss=st.sampled_from([0.0, 0.2]),
        split=st.sampled_from([(), ((0,),), ((0,), (1,))]),
    )
    return {
        "n": n,
        "seed": seed,
        "density": draw(st.sampled_from([0.4, 0.8, 1.0])),
        "validate_s": draw(st.sampled_from([0.0, 0.001])),
        "loss": draw(st.sampled_from([0.0, 0.0, 0.2])),
        "tail": draw(st.sampled_from(["exponential", "pareto"])),
        "transport": draw(st.sampled_from(["ideal", "tcp", "tcp_cubic"])),
        "sends": draw(st.lists(sends, max_size=12)),
        "waits": draw(st.lists(waits, max_size=6)),
        "outages": draw(st.lists(outages, max_size=2)),
        "spells": draw(st.lists(spells, max_size=1)),
        "refuses": draw(st.sampled_from([(), (1,)])),
        "doubted": draw(st.sampled_from([(), (0,), range(n)])),
        "longest_queue_s": draw(st.sampled_from([0.0, 0.002, 60.0])),
    }


def is_passed_on(stage, peer, message):
    """Decide by what a peer has, and note when it was asked."""
    stage.note("checks", peer, message.sender)
    return len(stage.inboxes[peer].peek("X", message.step)) % 2 == 1


def perform(fidelity, play, one_by_one=False):
    n, rng = play["n"], Rng(play["seed"])
    graph = nx.gnp_random_graph(n, play["density"], seed=play["seed"])
    links = conditions(
        n,
        rng.stream("lines"),
        loss=play["loss"],
        jitter_tail=play["tail"],
        transport=play["transport"],
    )
    stage = Stage(fidelity, graph, links, play["seed"], play["validate_s"], play["waits"], listens=True)
    if play["refuses"]:
        stage.network.filter_relays(lambda peer, to, message: (peer + to) % 2 == 0, play["refuses"])
    stage.network.doubt(play["doubted"])
    for peer in range(n):
        stage.network.check_broadcasts(peer, "X", partial(is_passed_on, stage, peer))
        stage.network.limit_queue(peer, play["longest_queue_s"])
    Schedule(stage.env, stage.network, play["spells"])
    for time_s, peer, for_s in play["outages"]:
        stage.at(time_s, lambda p=peer: stage.network.set_down(p, True))
        stage.at(time_s + for_s, lambda p=peer: stage.network.set_down(p, False))
    for time_s, sender, target, topic, step, size, content in play["sends"]:
        message = note(topic, step, sender, size, content)
        if target is None:
            stage.at(time_s, lambda m=message: stage.network.broadcast(m))
        elif isinstance(target, list) and one_by_one:
            stage.at(time_s, lambda m=message, to=target: [stage.network.send(m, t) for t in to])
        elif isinstance(target, list):
            stage.at(time_s, lambda m=message, to=target: stage.network.send_each(m, to))
        else:
            stage.at(time_s, lambda m=message, t=target: stage.network.send(m, t))
    return stage.end()


@settings(deadline=None, max_examples=50)
@given(plays())
def test_the_compiled_network_equals_the_event_network(play):
    """In random scenarios, both give the same delivery times, message order and byte counts."""
    assert perform("kernel", play) == perform("event", play)


@pytest.mark.slow
@settings(deadline=None, max_examples=1000)
@given(plays())
def test_the_compiled_network_equals_the_event_network_in_a_thousand_random_scenarios(play):
    assert perform("kernel", play) == perform("event", play)


@settings(deadline=None, max_examples=25)
@given(plays(), st.sampled_from(PAIR))
def test_sending_to_many_at_once_is_sending_to_one_after_the_other(play, fidelity):
    assert perform(fidelity, play) == perform(fidelity, play, one_by_one=True)


@pytest.mark.parametrize("fidelity", PAIR)
def test_equivocation_is_detected_as_soon_as_the_second_version_arrives(fidelity):
    stage = Stage(fidelity, nx.path_graph(3), conditions(3))
    stage.at(0.0, lambda: stage.network.broadcast(note(content="one")))
    stage.at(1.0, lambda: stage.network.broadcast(note(content="two")))
    log = stage.end()[0]
    assert [(round(time_s, 6), peer) for time_s, _, peer, *_ in log] == [(1.0, 0), (1.011, 1), (1.022, 2)]


@pytest.mark.parametrize("fidelity", PAIR)
def test_a_new_listener_gets_messages_that_were_already_in_transit(fidelity):
    stage = Stage(fidelity, nx.path_graph(2), conditions(2))
    stage.at(0.0, lambda: stage.network.broadcast(note("L")))
    stage.at(0.005, lambda: stage.inboxes[1].listen("L", lambda *heard: stage.note("heard", *heard[:2])))
    assert stage.end()[0] == [(0.011, "heard", 0, 0)]


def test_the_return_callback_fires_once_when_an_offline_peer_comes_back():
    env, told_s = Environment(), []
    network = Network(env, nx.complete_graph(2), conditions(2), Rng(0), 0.0)
    network.on_return(1, lambda: told_s.append(env.now))
    for at_s, is_down in ((1.0, False), (2.0, True), (3.0, False), (4.0, False)):
        env.at(at_s, lambda is_down=is_down: network.set_down(1, is_down))
    env.run(5.0)
    assert told_s == [3.0]


@pytest.mark.parametrize("place", [(-1, 1), (1 << 64, 1), (0, -1), (0, 1 << 48)], ids=str)
def test_a_message_whose_step_or_size_does_not_fit_a_header_is_not_sent(place):
    step, size_bytes = place
    network = Network(Environment(), nx.complete_graph(2), conditions(2), Rng(0), 0.0)
    network.send(Message("X", step, 0, None, size_bytes, Traffic.CONTROL), 1)
    assert not network.transport.sent_bytes.any()


def test_the_compiled_network_reuses_the_memory_of_delivered_messages():
    """A thousand successive floods must not grow its tables."""
    stage = Stage("kernel", nx.complete_graph(4), conditions(4))
    for k in range(1000):
        stage.at(float(k), lambda k=k: stage.network.broadcast(note(step=k)))
        stage.at(k + 0.5, lambda: [inbox.forget(("X",), 10**6) for inbox in stage.inboxes])
    assert stage.end()[2] == 1000 * (3 + 3 * 2)
    state = stage.network.transport._state
    assert len(state.messages) == 1024
    assert len(state.seen) == 16


def test_cached_machine_code_is_deleted_when_any_source_module_is_newer(tmp_path):
    """Compiled functions inline those of other modules, so a change to any module invalidates them."""
    caller, called, code = tmp_path / "caller.py", tmp_path / "called.py", tmp_path / "__pycache__/caller.nbi"
    code.parent.mkdir()
    for age, file in enumerate((code, called, caller)):
        file.touch()
        os.utime(file, (1000 - age, 1000 - age))
    forget_old_code(tmp_path)
    assert code.exists()
    os.utime(called, (1001, 1001))
    forget_old_code(tmp_path)
    assert not code.exists()


@pytest.mark.parametrize("fidelity", PAIR)
def test_a_message_is_admitted_by_what_its_receiver_knows_when_it_arrives(fidelity):
    stage = Stage(fidelity, nx.path_graph(2), conditions(2))
    inbox = stage.inboxes[1]
    inbox.admit("X", lambda step, sender, message: stage.env.now > 1.0)
    for step, at_s in enumerate([0.0, 2.0]):
        stage.env.at(at_s, partial(stage.network.send, Message("X", step, 0, None, 10, Traffic.CONTROL), 1))
    stage.env.at(1.5, lambda: setattr(stage, "early", dict(inbox.peek("X", 0))))
    stage.env.run(3.0)
    assert (stage.early, list(inbox.peek("X", 1))) == ({}, [0])


@pytest.mark.parametrize("fidelity", PAIR)
def test_an_inbox_keeps_its_slots_in_the_order_of_arrival_and_what_came_before_it_was_selective(fidelity):
    stage = Stage(fidelity, nx.path_graph(3), conditions(3))
    for at_s, topic, target in [(0.0, "A", 2), (0.1, "B", 1), (0.2, "A", 1), (0.6, "C", 1)]:
        stage.env.at(at_s, partial(stage.network.send, Message(topic, 0, 0, None, 10, Traffic.CONTROL), target))
    stage.env.at(0.5, lambda: setattr(stage.inboxes[1], "is_selective", True))
    stage.env.run(1.0)
    assert [message.topic for message in stage.inboxes[1].everything()] == ["B", "A"]


@pytest.mark.parametrize("fidelity", PAIR)
def test_an_actor_that_a_delivery_wakes_acts_before_the_next_delivery(fidelity):
    stage = Stage(fidelity, nx.path_graph(3), conditions(3))
    arrived = []
    for target in (1, 2):
        woken = stage.inboxes[target].collect("X", 0, 1)
        woken.callbacks.append(lambda _: arrived.append([len(inbox.peek("X", 0)) for inbox in stage.inboxes]))
        stage.network.send(Message("X", 0, 0, None, KB - HEADER_BYTES, Traffic.CONTROL), target)
    stage.env.run(1.0)
    assert arrived == [[0, 1, 0], [0, 1, 1]]


def test_machine_code_has_another_name_in_any_cache_once_a_module_beside_its_function_changes(tmp_path):
    namespace = {}
    exec(compile("def caller(): return 1", tmp_path / "caller.py", "exec"), namespace)
    names = []
    for text in ("x = 1", "x = 2", "x = 1"):
        (tmp_path / "called.py").write_text(text)
        names.append(named_by_sources(namespace["caller"]).__qualname__)
    assert names[0] == names[2] != names[1]
