"""A protocol written as a Node: what it can do, what the simulator does to it, and what it is told."""

from collections import namedtuple
from dataclasses import replace

import networkx as nx
import numpy as np
import pytest

from contracts_model.runtime import Contract, external, require
from simdfl.errors import UserError
from simdfl.plugins.protocols import SHIPPED, Traits, known_traits, traits_of, with_traits_of
from simdfl.protocols.node import Node, Update
from simdfl.scenario.from_python import load_given
from simdfl.simulation import build
from simdfl.simulation.effects import check_effects, concerns
from simdfl.simulation.setups.registry import SETUPS
from simdfl.testing import check_protocol

BASE = {
    "protocol": {"steps": 3},
    "peers": {"count": 4},
    "topology": "ring",
    "learning": {"model": "logistic", "evaluate_every": 1, "optimiser": {"name": "sgd", "learning_rate": 0.5}},
}
CYCLE = nx.DiGraph([(0, 1), (1, 2), (2, 3), (3, 0), (0, 2)])
LIAR = {"name": "sign_flip", "peers": [1], "params": {"scale": 2}}
Pair = namedtuple("Pair", "vector mass")


def scenario_of(protocol, changes=None):
    return load_given(BASE, {"protocol.name": protocol, **(changes or {})}, None, ()).scenario


def run(protocol, changes=None):
    return build(scenario_of(protocol, changes)).run()


class Averaging(Node):
    """Every peer sends its gradient to its targets, and steps along the aggregate."""

    def __init__(self, rate: float = 1.0):
        self.rate = rate

    def run(self):
        x = self.initial_weights
        for _ in range(self.steps):
            gradient = yield from self.gradient(x)
            for target in self.targets:
                self.send(target, "g", gradient)
            got = yield from self.receive("g")
            x = self.descend(x, self.rate * (yield from self.aggregate(got | {self.index: gradient})))
            self.finish(x)


class AllToAll(Averaging):
    pattern = "all"


class Scripted(Node):
    """Does `Scripted.script` in each step, and keeps what that returns."""

    script = seen = None

    def run(self):
        for step in range(self.steps):
            Scripted.seen[step, self.index] = yield from Scripted.script(self)
            yield from self.sleep(1)
            self.finish(self.initial_weights)


class Board(Contract):
    @external
    def post(self, ctx, step: int, value: int):
        require(value < 3, "too large")
        self.log(ctx, "Banned", step=step, value=value)  # a name that simdfl's contracts use too
        self.log(ctx, "Phase")


class OnChain(Scripted):
    contracts = {"board": Board}


def play(script, changes=None, kind="Scripted"):
    Scripted.script, Scripted.seen = script, {}
    return run(f"{__name__}:{kind}", changes), Scripted.seen


def exchange(node):
    gradient = yield from node.gradient(node.initial_weights)
    for target in node.targets:
        node.send(target, "g", Pair(gradient, 0.5))
    return gradient, (yield from node.receive("g", timeout_s=5))


def test_every_shipped_protocol_has_a_setup_with_its_traits():
    for name, declared in SHIPPED.items():  # of a shipped node, more is known than its class says
        derived = SETUPS[name].traits
        if issubclass(SETUPS[name], Node):
            used = {"decisions": derived.decisions & declared.decisions}
            used["broadcasts"] = derived.broadcasts and declared.broadcasts
            known = {
                key: getattr(declared, key) for key in ("sends", "only_store", "peer_steps_per_s", "keeps_sums")
            }
            derived = replace(derived, **known, **used)
        assert derived == declared


def test_a_copy_of_a_shipped_node_has_its_traits_but_for_those_that_it_sets():
    @with_traits_of("fedbuff")
    class Waiting(Node):
        is_synchronous = True

    assert (Waiting.pattern, Waiting.is_synchronous) == ("server", True)


def test_a_name_a_class_and_an_object_are_the_same_protocol():
    slower = {"protocol.params": {"rate": 0.5}}
    results = run(f"{__name__}:Averaging", slower), run(Averaging, slower), run(Averaging(0.5))
    assert len({result.trace_digest for result in results}) == 1
    assert run(Averaging).trace_digest != results[0].trace_digest
    assert type(results[1].protocol) is str


def test_averaging_among_all_learns_what_the_parameter_server_learns():
    ours, theirs = run(AllToAll, {"topology": "random_regular"}), run("parameter_server")
    np.testing.assert_allclose(ours.params, theirs.params, atol=1e-6)
    assert {row["peer"] for row in ours.gradients} == {0, 1, 2, 3}


def test_messages_follow_the_arcs_and_are_counted():
    result, seen = play(exchange, {"topology": CYCLE})
    assert [sorted(seen[0, peer][1]) for peer in range(4)] == [[3], [0], [0, 1], [2]]
    np.testing.assert_array_equal(seen[0, 2][1][1].vector, seen[0, 1][0])
    assert not seen[0, 2][1][1].vector.flags.writeable
    one_bytes = 24 + 4 * len(result.params) + 8
    assert [row["sent_gradient_bytes"] for row in result.peers] == [3 * k * one_bytes for k in (2, 1, 1, 1)]


def test_a_message_is_a_copy():
    def script(node):
        part = np.zeros(3)
        node.send(node.index, "t", {"part": [part]})
        part += 1
        return (yield from node.receive("t", [node.index]))

    assert play(script)[1][0, 0][0]["part"][0].tolist() == [0, 0, 0]


def test_compression_changes_what_arrives_and_its_size():
    def marked(node):
        gradient = yield from node.gradient(node.initial_weights)
        for target in node.targets:
            node.send(target, "update", Update(gradient))
        return gradient, (yield from node.receive("update"))

    (whole, _), (packed, seen) = play(marked), play(marked, {"learning.compression": "top_k"})
    assert np.count_nonzero(seen[0, 0][1][1]) < np.count_nonzero(seen[0, 1][0]) / 2
    assert packed.peers[0]["sent_gradient_bytes"] < whole.peers[0]["sent_gradient_bytes"] / 2


def test_an_attack_replaces_the_gradient_of_its_peers_alone():
    (_, calm), (_, attacked) = play(exchange), play(exchange, {"adversaries": [LIAR]})
    np.testing.assert_array_equal(attacked[0, 1][0], -2 * calm[0, 1][0])
    np.testing.assert_array_equal(attacked[0, 0][0], calm[0, 0][0])


def test_attacks_on_messages_change_and_drop_them():
    _, seen = play(exchange, {"adversaries": [{"name": "dissensus", "peers": [1]}]})
    assert not np.array_equal(seen[1, 0][1][1].vector, seen[1, 1][0])
    _, seen = play(exchange, {"adversaries": [{"name": "withhold_part", "peers": [1]}], "topology": "complete"})
    assert any(1 not in seen[0, peer][1] for peer in (0, 2, 3))


def test_an_attacker_that_spoils_its_own_weights_does_not_end_the_run():
    class Alone(Node):
        def run(self):
            x = self.initial_weights
            for _ in range(self.steps):
                x = x - (yield from self.gradient(x))
                self.finish(x)

    assert run(Alone, {"adversaries": [{"name": "nan", "peers": [1]}]}).completed


@pytest.mark.parametrize(
    "changes",
    [
        {"faults": [{"name": "crash", "peers": [1], "start_step": 1}]},
        {"turns": [{"peer": 1, "step": 1, "becomes": "leave"}]},
    ],
)
def test_a_crashed_peer_falls_silent(changes):
    result, seen = play(exchange, changes)
    assert result.completed
    assert [sorted(seen[step, 0][1]) for step in range(3)] == [[1, 3], [3], [3]]
    assert result.peers[1]["gradients_computed"] == 1


@pytest.mark.parametrize("gossip", ["flood", "gossipsub"])
def test_a_broadcast_reaches_all(gossip):
    def script(node):
        node.broadcast("hello", node.index)
        return (yield from node.receive("hello", quorum=node.n_peers))

    _, seen = play(script, {"network.gossip": gossip, "peers.count": 6})
    assert all(got == {peer: peer for peer in range(6)} for got in seen.values())


def test_an_attack_on_single_messages_gets_a_notice_if_the_code_sends_none():
    def script(node):
        node.broadcast("g", (yield from node.gradient(node.initial_weights)))

    attacks = {"adversaries": [LIAR, {"name": "dissensus", "peers": [2]}], "peers.count": 6}
    [notice] = [one for one in play(script, attacks)[0].summary["notices"] if "adversaries" in one]
    assert "(dissensus) has no effect" in notice
    assert not any("adversaries" in one for one in play(exchange, attacks)[0].summary["notices"])


@pytest.mark.parametrize(
    "wait",
    [lambda node: node.sleep(86_400), lambda node: node.receive("t", timeout_s=86_400)],
    ids=["sleep", "timeout"],
)
def test_a_wait_of_a_day_is_no_deadlock(wait):
    result, _ = play(wait)
    assert result.completed
    assert result.summary["step_s"] == pytest.approx(86_401)


def test_polling_for_ever_is_one():
    def script(node):
        while not node.arrived("never"):
            yield from node.sleep(100)

    assert "no progress" in play(script)[0].outcome


def test_what_has_arrived_is_taken_once_whatever_its_step():
    def script(node):
        got = node.arrived("a"), node.arrived("a")
        node.send(node.targets[0], "a", node.shared_rng().random())
        node.send(node.targets[0], "ab", "other")
        yield from node.work(1e6)
        return got

    _, seen = play(script, {"topology": CYCLE})
    [(sender, number)], again = seen[1, 1]
    assert (sender, again) == (0, [])
    assert [drawn for _, drawn in seen[1, 2][0]] == [number]
    assert seen[2, 1][0][0][1] != number


def test_batches_and_private_randomness_differ():
    def script(node):
        x = node.initial_weights
        losses = []
        for batch in (0, 0, 1):
            loss = yield from node.loss(x + np.arange(len(x)) / len(x), batch)
            losses.append(loss)
        return losses, node.rng.random()

    _, seen = play(script)
    (first, again, other), _ = seen[0, 0]
    assert first == again != other
    assert len({drawn for _, drawn in seen.values()}) == 12


def post(node):
    step = len([key for key in Scripted.seen if key[1] == node.index])
    node.submit("board", "post", step, node.index)
    return (yield from node.events("Banned", 3))


def test_own_contracts_run_on_a_chain():
    result, seen = play(post, {"chain.block_time_s": 3}, "OnChain")
    assert result.completed
    assert sorted(event["value"] for event in seen[2, 0]) == [0, 1, 2]
    assert seen[2, 0] == seen[2, 3]
    assert [(row["calls"], row["failed"]) for row in result.calls] == [(12, 3)]
    assert result.summary["gas"] > 4 * 21_000
    assert 3 <= result.summary["step_s"] <= 9
    assert result.removals == []
    assert not any("chain" in notice or "timeout" in notice for notice in result.summary["notices"])


def test_proposers_learn_the_step_from_the_events():
    world = build(scenario_of(f"{__name__}:OnChain"))
    Scripted.script, Scripted.seen = post, {}
    world.run()
    assert world.chain.history.open_step == 2


def test_a_late_peer_holds_its_gradient_back():
    late, _ = play(exchange, {"faults": [{"name": "late", "peers": [1], "params": {"delay_s": 2}}]})
    assert late.summary["step_s"] > 2.5 > play(exchange)[0].summary["step_s"]


def test_the_optimiser_keeps_its_state_from_step_to_step():
    momentum = {"learning.optimiser.name": "momentum", "topology": "random_regular"}
    np.testing.assert_allclose(
        run(AllToAll, momentum).params, run("parameter_server", momentum).params, atol=1e-6
    )


def test_the_aggregator_is_made_for_the_byzantine_sources():
    def script(node):
        ones = np.ones_like(node.initial_weights)
        return (yield from node.aggregate(dict(zip((node.index, *node.sources), (ones, 2 * ones, 90 * ones)))))

    assert play(script, {"protocol.rule": "trimmed_mean", "adversaries": [LIAR]})[1][0, 0][0] == 2


def test_vectors_and_their_parts_grow_with_a_nominal_model():
    def script(node):
        x = node.initial_weights
        node.send(node.targets[0], "t", [x, x[: len(x) // 2]])
        yield from ()

    result, _ = play(script, {"learning.nominal_parameters": 100_000})
    assert result.peers[0]["sent_gradient_bytes"] == 3 * (24 + 600_000)


def test_attacks_and_keys_have_an_effect_by_the_traits():
    own, on_chain = f"{__name__}:Averaging", f"{__name__}:OnChain"
    assert concerns("censoring_proposer", [own, on_chain]) == (on_chain,)
    with pytest.raises(UserError, match=r"withhold_reveal.*has no effect"):
        check_effects([scenario_of(own, {"adversaries": [{"name": "withhold_reveal", "count": 1}]})])
    median = {"protocol.rule": "median", "protocol.validators": 1}
    check_effects([scenario_of("btard", median), scenario_of(own, median)])


def test_settings_that_the_code_never_uses_get_a_notice():
    changes = {"protocol.rule": "median", "chain.block_time_s": 3, "network.gossip": "gossipsub"}
    notices = " ".join(play(exchange, changes)[0].summary["notices"])
    for key in ("protocol.rule", "chain.block_time_s", "network.gossip", "learning.optimiser"):
        assert f"{key} has no effect" in notices
    assert run(Averaging, {"protocol.rule": "median"}).summary["notices"] == []


@pytest.mark.parametrize(
    ("line", "said"),
    [
        (lambda node: node.send((node.index + 2) % 4, "t", 1), "is no target"),
        (lambda node: node.send(node.index, "t", print), "cannot be sent"),
        (lambda node: [node.send(node.index, "t", 1) for _ in "ab"], "one message per sender"),
        (lambda node: [node.broadcast("t", 1), node.send(node.index, "t", 1)], "one message per sender"),
        (lambda node: node.finish(np.zeros(2)), r"shape \(2,\)"),
        (lambda node: node.finish(node.gradient(node.initial_weights)), "yield from"),
        (lambda node: [node.finish(node.initial_weights) for _ in range(4)], "all 3 steps"),
        (lambda node: node.submit("board", "post"), "has no chain"),
        (lambda node: node.receive("t", timeout_s=-1), "at least 0"),
        (lambda node: node.aggregate({}), "at least one"),
        (lambda node: node.receive("t", 2), r"\[2\].*quorum=2"),
        (lambda node: node.receive("t", [2], quorum=1), "not both"),
        (lambda node: node.receive("t", step=0.5), "whole number"),
        (lambda node: node.sleep(5), "yield from self.sleep"),
        (lambda node: node.work(5), "yield from self.work"),
        (lambda node: node.receive("t"), "yield from self.receive"),
        (lambda node: node.gradient(node.initial_weights), "yield from self.gradient"),
    ],
)
def test_a_misuse_is_told_with_the_users_line(line, said):
    def script(node):
        line(node)
        yield from ()

    with pytest.raises(UserError, match=rf"(?s)test_own_protocols.py:\d+.*{said}"):
        play(script)


class Plain(Node):
    def run(self):
        return None


class Short(Node):
    def run(self):
        yield from self.sleep(1)


class Yielding(Node):
    def run(self):
        yield self.sleep(1)


class Served(Short):
    pattern = "server"


class Deaf(Node):
    def run(self):
        for _ in range(self.steps):
            yield from self.receive("typo")
            self.finish(self.initial_weights)


class Idle(Node):
    def run(self):
        for _ in range(self.steps):
            yield from self.sleep(1)
            self.finish(self.initial_weights)


class Unseeded(Averaging):
    def descend(self, weights, gradient):
        return super().descend(weights, gradient * np.random.default_rng().uniform(0.9, 1))


class Brittle(Averaging):
    def aggregate(self, vectors):
        return super().aggregate({peer: vectors[peer] for peer in self.sources})


@pytest.mark.parametrize(
    ("protocol", "params", "said"),
    [
        (Plain, {}, "is no generator"),
        (Short, {}, "after 0 of 3 steps"),
        (Yielding, {}, r"(?s)test_own_protocols.py:\d+.*yield from"),
        (Served, {}, "define the server's generator"),
        (Node, {}, "must define run"),
        (exchange, {}, "is no protocol"),
        (Averaging, {"rte": 1}, "did you mean 'rate'"),
        (Averaging(), {"rate": 1}, "is an object"),
        ("gossip_sgd", {"rate": 1}, "there are none"),
        ("gosip_sgd", {}, "did you mean 'gossip_sgd'"),
    ],
)
def test_what_is_no_protocol_is_refused(protocol, params, said):
    with pytest.raises(UserError, match=said):
        run(protocol, {"protocol.params": params})


@pytest.mark.extended
@pytest.mark.parametrize(
    ("protocol", "said"),
    [(Deaf, "at the timeout"), (Idle, "does not learn"), (Unseeded, "differ"), (Brittle, "if a peer crashes")],
)
def test_the_check_finds_what_is_wrong(protocol, said):
    with pytest.raises(AssertionError, match=said):
        check_protocol(protocol)


def test_stored_traits_are_what_a_reader_needs():
    traits = traits_of(f"{__name__}:AllToAll")
    stored = known_traits("gone:AllToAll", traits.to_store())
    assert (stored.pattern, stored.has_own_models) == ("all", True)
    assert known_traits("gone:X", {"pattern": "ring", "has_stakes": True, "twin": 5}) == Traits()
