"""A Node with a server, or with a declared update, is treated as the shipped protocols are."""

import numpy as np
import pytest

import simdfl
from simdfl.errors import UserError
from simdfl.protocols.node import Exact, Node, Update, Weights
from simdfl.testing import check_protocol
from tests.support.nodes import (
    BASE,
    CRASH,
    FLIP,
    LOCAL_RATE,
    LOCAL_STEPS,
    ROUNDS,
    STEPS,
    N,
    notices,
    run,
    world_of,
)

FULL, SAMPLED = {"learning.batch_size": "full"}, {"protocol.participation": 0.5}
TOP_K = {"learning.compression": {"name": "top_k", "params": {"keep": 8, "chunk": 64}}}


def attack(name):
    return {"adversaries": [{"name": name, "peers": [1, 5]}]}


class FedAvg(Node):
    pattern = "server"

    def serve(self):
        x = self.initial_weights
        for _ in range(self.steps):
            for client in self.cohort:
                self.send(client, "model", x)
            x = self.descend(x, (yield from self.aggregate((yield from self.receive("update")))))
            self.finish(x)

    def run(self):
        while True:
            model = yield from self.next_message("model")
            self.send(self.server, "update", (yield from self.contribution(model.content)))
            self.record("samples", self.n_samples)

    def contribution(self, x):
        return self.local_update(x)


class ByGradient(FedAvg):
    def contribution(self, x):
        return self.gradient(x)


class ByHand(Node):
    """FedAvg among peers, with local steps of its own."""

    pattern = "all"

    def __init__(self, form: str = "method"):
        self.form = form

    def train(self, y):
        x = y.copy()
        for batch in range(LOCAL_STEPS):
            y -= LOCAL_RATE * (yield from self.gradient(y, batch))
        return x - y

    def run(self):
        x = self.initial_weights
        for _ in range(self.steps):
            function = self.train if self.form == "method" else lambda y: self.train(y)
            update = yield from (self.train(x.copy()) if self.form == "bare" else self.update(function, x.copy()))
            for target in (self.index, *self.targets):
                self.send(target, "update", Update(update))
            x = self.descend(x, (yield from self.aggregate((yield from self.receive("update", quorum=N)))))
            self.finish(x)


@pytest.mark.parametrize("kind", [FedAvg, ByGradient])
@pytest.mark.parametrize(
    "changes",
    [
        {},
        FLIP,
        CRASH | SAMPLED,
        attack("alie") | {"protocol.rule": "krum"},
        attack("ipm") | SAMPLED | {"protocol.rule": "trimmed_mean"},
        attack("label_flip") | {"learning.worker_momentum": 0.9},
        attack("nan") | {"protocol.rule": "weighted_mean"},
        FLIP | {"protocol.rule": "fltrust"},
        TOP_K | SAMPLED,
        {"learning.local_steps.proximal": 2},
        {"learning.local_steps.optimiser.name": "adam", "network.fidelity": "kernel"} | SAMPLED,
        {"turns": [{"peer": 1, "step": 2, "becomes": "sign_flip"}]},
    ],
    ids=lambda changes: " ".join(changes),
)
def test_fedavg_on_a_node_is_the_shipped_one(kind, changes):
    ours, theirs = run(kind, ROUNDS, changes), run("parameter_server", ROUNDS, changes)
    np.testing.assert_allclose(ours.params, theirs.params, atol=1e-5, rtol=1e-5)
    for key in ("updates_used", "updates_late", "updates_skipped"):
        assert ours.summary[key] == theirs.summary[key]
    assert [row["sent_gradient_bytes"] for row in ours.peers] == [
        row["sent_gradient_bytes"] for row in theirs.peers
    ]


@pytest.mark.parametrize("protocol", [FedAvg, "parameter_server"])
def test_a_server_spends_two_operations_on_each_entry_of_each_update(protocol):
    huge = {"learning.nominal_parameters": 10**11, "learning.nominal_flops": 1}
    result = run(protocol, huge, {"network": {"bandwidth": "unlimited", "transport": "ideal", "host": "ideal"}})
    assert result.summary["step_s"] == pytest.approx(2 * N * 1e11 / 50e9, rel=0.02)


def test_its_rounds_take_as_long():
    large = {"learning.nominal_parameters": 25_000_000, "network.jitter": 0}
    ours, theirs = run(FedAvg, large), run("parameter_server", large)
    assert ours.summary["step_s"] == pytest.approx(theirs.summary["step_s"], rel=0.02)
    assert ours.simulated_s == ours.steps[-1]["finished_s"]


@pytest.mark.parametrize("form", ["method", "closure"])
@pytest.mark.parametrize("changes", [{}, FLIP, attack("alie"), attack("label_flip"), TOP_K], ids=str)
def test_an_attack_acts_on_the_declared_update_of_own_local_steps(form, changes):
    ours = run(ByHand, FULL, changes, form=form)
    theirs = run("parameter_server", FULL, ROUNDS, changes, {"protocol.download": "weights"})
    np.testing.assert_allclose(ours.params, theirs.params, atol=2e-3 if changes is TOP_K else 1e-5)
    assert {row["gradients_computed"] for row in ours.peers} == {STEPS * LOCAL_STEPS}
    assert "self.update" not in notices(ours)


def test_an_attack_on_undeclared_local_steps_gets_a_notice():
    assert "self.update" in notices(run(ByHand, FLIP, form="bare"))


def test_an_idle_client_costs_no_event_and_keeps_no_update():
    few, many = (
        world_of(FedAvg, {"peers.count": n, "protocol.participation": 4 / n, "learning.partition": None})
        for n in (8, 800)
    )
    assert few.run().summary["transmissions"] == many.run().summary["transmissions"] == 2 * 4 * STEPS
    assert few.training.engine.stats.flushes == STEPS
    assert all(peer.computer.weights is many.training.genesis.params for peer in many.peers)


def test_a_server_stops_when_no_honest_client_is_left():
    result = run(FedAvg, FLIP, {"faults": [{"name": "crash", "peers": [0, *range(2, N)], "start_step": 2}]})
    assert result.outcome == "aborted: no honest peer is left (step 2)"


@pytest.mark.parametrize("protocol", [FedAvg, "parameter_server"])
def test_a_client_that_is_left_out_does_not_prolong_a_step(protocol):
    late = {"faults": [{"name": "late", "count": 2, "params": {"delay_s": 500}}], "contracts.reveal_s": 90}
    assert run(protocol, late).steps[-1]["finished_s"] == pytest.approx(90 * STEPS, abs=3)


def test_an_attack_can_look_at_a_client_that_crashed_before_it_began():
    assert run("scaffold", attack("alie"), {"faults": [{"name": "crash", "peers": [0]}]}).completed


def test_an_attack_uses_up_nobodys_random_numbers():
    class Noisy(FedAvg):
        def contribution(self, x):
            return self.update(self.train, x)

        def train(self, x):
            gradient = yield from self.gradient(x)
            self.record("drawn", self.rng.random())
            return gradient

    assert run(Noisy, attack("alie")).recorded == run(Noisy, attack("sign_flip")).recorded


def test_a_quorum_counts_those_that_it_leaves_out():
    class Hasty(FedAvg):
        def receive(self, topic):
            return super().receive(topic, quorum=5)

    found = run(Hasty).summary
    assert found["updates_used"] == 5 * STEPS
    assert found["updates_late"] + found["updates_skipped"] == 3 * STEPS


def test_a_client_that_counts_its_own_steps_is_told_why_sampling_stops_it():
    class Counting(FedAvg):
        def run(self):
            for _ in range(self.steps):
                x = (yield from self.receive("model"))[self.server]
                self.send(self.server, "update", (yield from self.local_update(x)))
                self.finish(x)

    assert ["next_message" in notices(run(Counting, changes)) for changes in ({}, SAMPLED)] == [False, True]


@pytest.mark.extended
def test_updates_that_are_aggregated_one_by_one_are_not_hidden():
    class Claiming(FedAvg):
        hides_updates = True

    watched = {
        "learning.dataset": "digits",
        "learning.privacy": {"data": "private", "leakage": {"iterations": 1}},
    }
    assert run(Claiming, watched).summary["leakage"]["vectors_seen"] == N * STEPS


def test_the_default_buffer_suffices_for_a_robust_rule():
    result = run("fedbuff", SAMPLED, {"protocol.rule": "median"})
    assert result.summary["updates_used"] == 3 * STEPS
    assert result.summary["step_s"] == pytest.approx(result.simulated_s / STEPS)


class Gossip(Node):
    def __init__(self, place: int = 0, vectors: int = 1):
        self.place, self.vectors = place, vectors

    def run(self):
        x = self.initial_weights
        for _ in range(self.steps):
            x = self.descend(x, (yield from self.gradient(x)))
            for target in self.targets:
                self.send(target, "x", [Weights(x) if at == self.place else 0 * x for at in range(self.vectors)])
            got = yield from self.receive("x")
            x = yield from self.mix(x, {peer: sent[self.place] for peer, sent in got.items()})
            self.finish(x)


@pytest.mark.parametrize(
    "changes",
    [TOP_K, {"learning.initial_spread": 1}, {"protocol.rule": "self_centred_clip"}, {"protocol.rule": "ubar"}],
    ids=str,
)
def test_weights_are_compressed_and_mixed_as_in_gossip_sgd(changes):
    theirs = run("gossip_sgd", changes, {"protocol.gossip.order": "adapt_then_combine"})
    np.testing.assert_allclose(run(Gossip, changes).params, theirs.params, atol=1e-5)


def test_dissensus_matches_vectors_by_their_position():
    free = attack("dissensus") | {"network.bandwidth": "unlimited", "network.jitter": 0}
    alone, before, after = (run(Gossip, free, place=at, vectors=of).params for at, of in ((0, 1), (0, 2), (1, 2)))
    np.testing.assert_array_equal(before, after)
    np.testing.assert_allclose(before, alone, atol=1e-6)
    assert not np.allclose(alone, run(Gossip).params, atol=1e-3)


def sending(content, *changes):
    """Return a run in which each peer sends `content(integers)` to one other, and what came from peer 1."""
    came = []

    class Sender(Node):
        pattern = "all"

        def run(self):
            x = self.initial_weights
            for _ in range(self.steps):
                self.send((self.index + 1) % N, "t", content(np.arange(len(x), dtype=np.int32) * self.index))
                got = yield from self.next_message()
                came.extend([got.content] * (got.sender == 1))
                self.finish(x)

    return run(Sender, *changes), came[-1]


@pytest.mark.parametrize(
    ("content", "bits"),
    [(np.float32, 32), (np.int32, 32), (np.int16, 16), (np.bool_, 8), (Update, 32), (lambda v: Exact(v, 11), 11)],
)
def test_a_vector_of_any_type_grows_with_a_nominal_model(content, bits):
    result, _ = sending(content, {"learning.nominal_parameters": 1_000_000})
    assert (result.summary["gradient_bytes"], result.summary["control_bytes"]) == (24 + 125_000 * bits, 0)


@pytest.mark.parametrize("changes", [TOP_K, attack("dissensus")], ids=str)
def test_integers_are_compressed_and_attacked_if_they_are_marked_and_else_a_notice_says_so(changes):
    (bare, whole), (marked, changed) = sending(np.int32, changes), sending(Update, changes)
    assert whole.tolist() == list(range(len(whole))) != changed.tolist()
    assert changed.dtype == np.int32
    assert notices(bare).count("has no effect") == notices(marked).count("has no effect") + 1


def test_marked_integers_keep_digits_that_a_float_lacks():
    assert sending(lambda v: Update(v + np.int64(2**62)))[1][1] == 2**62 + 1


class Asynchronous(Node):
    """The server sends a client its model twice in one step, and takes the answers as they come."""

    pattern, is_synchronous = "server", False

    def serve(self):
        x = self.initial_weights
        for _ in range(self.steps):
            for client in (3, 3, 6):
                self.send(client, "model", x)
            yield from self.sleep(100)
            got = []
            while (one := (yield from self.next_message("update", timeout_s=1))) is not None:
                got.append(one)
            assert [(one.sender, one.step) for one in got] == [(client, self.step) for client in (6, 3, 3)]
            assert not np.array_equal(got[1].content, got[2].content)
            self.finish(x)

    def run(self):
        while True:
            x = (yield from self.next_message()).content
            yield from self.sleep(10 - self.index)
            self.send(self.server, "other", None)
            self.send(self.server, "update", (yield from self.local_update(x)))


def test_messages_are_taken_in_the_order_of_arrival_and_each_update_has_new_batches():
    assert run(Asynchronous).summary["step_s"] == 101


@pytest.mark.parametrize("declared", [True, False])
def test_peers_may_make_different_numbers_of_steps(declared):
    class Uneven(Node):
        is_synchronous = not declared

        def run(self):
            for _ in range(self.steps if self.index == 4 else 2):
                yield from self.sleep(1)
                self.finish(0 * self.initial_weights + self.index)

    result = run(Uneven)
    assert result.completed
    assert set(result.params) == {4}
    assert ("ended before" in notices(result)) != declared


def test_a_protocol_may_have_attributes_with_the_names_of_later_members():
    class Older(Gossip):
        def __init__(self):
            super().__init__()
            self.server = self.step = self.cohort = self.timeout_s = self.update = self.record = self.serve = 0

        def notify(self):
            pass

        def updates(self):
            pass

    assert run(Older).trace_digest == run(Gossip).trace_digest


def sends_within(node, x):
    node.send(node.server, "t", 1)
    return (yield from node.gradient(x))


@pytest.mark.parametrize(
    ("line", "said"),
    [
        (lambda node, x: node.update(sends_within, node, x), "may only compute"),
        (lambda node, x: node.update(x), "takes a function"),
        (lambda node, x: node.update(abs, x), "generator function"),
        (lambda node, x: node.send(7 - node.index, "t", 1), "is no target"),
        (lambda node, x: node.broadcast("t", 1), "no overlay"),
        (lambda node, x: node.send(node.server, "t", Exact(np.arange(9), 3)), "bits=4"),
        (lambda node, x: node.send(node.server, "t", Update(x[:3])), "use Exact"),
        (lambda node, x: node.record("=1+1", 1), "name"),
        (lambda node, x: node.record("norm", x), "one number"),
    ],
)
def test_a_misuse_is_told_with_the_users_line(line, said):
    class Wrong(FedAvg):
        contribution = line

    with pytest.raises(UserError, match=rf"(?s)test_node_updates.py:\d+.*{said}"):
        run(Wrong)


@pytest.mark.parametrize(
    ("protocol", "changes", "key"),
    [
        ("scaffold", {"protocol.rule": "fltrust"}, "protocol.rule"),
        ("scaffold", {"protocol.rule": "ubar"}, "protocol.rule"),
        ("gradient_tracking", {"protocol.rule": "ubar"}, "protocol.rule"),
        ("fedbuff", {"protocol.params": {"buffer_size": N + 1}}, "buffer_size"),
        ("fedbuff", {"protocol.params": {"staleness_exponent": -1}}, "staleness_exponent"),
    ],
)
def test_what_an_algorithm_cannot_do_is_refused(protocol, changes, key):
    with pytest.raises(UserError, match=key):
        run(protocol, changes)


def test_fedbuff_keeps_its_concurrency_and_replaces_clients_that_never_answer():
    crashes = {
        "faults": [{"name": "crash", "count": 5}],
        "protocol.participation": 1 / N,
        "contracts.reveal_s": 100,
    }
    result = run("fedbuff", crashes, buffer_size=4)
    assert [row["updates_used"] for row in result.steps] == [3] * STEPS
    assert result.summary["updates_skipped"] == 5 * STEPS
    assert result.summary["step_s"] == pytest.approx(5 * 100, abs=2)
    assert "contracts.reveal_s" in notices(result)


def test_fedbuff_takes_no_update_that_it_has_given_up_for_the_clients_next_one():
    late = {"name": "late", "peers": [3], "stop_step": 1, "params": {"delay_s": 15}}
    result = run("fedbuff", {"faults": [late], "contracts.reveal_s": 10}, buffer_size=N)
    assert [row["updates_used"] for row in result.steps[:3]] == [N - 1, N, N]
    assert {row["value"] for row in result.recorded if row["name"] == "staleness"} == {0}


SHIPPED = ["scaffold", "fedbuff", "gradient_tracking", "secure_aggregation"]


@pytest.mark.extended
@pytest.mark.parametrize("protocol", [FedAvg, *SHIPPED])
def test_it_passes_the_check_of_protocols(protocol):
    check_protocol(protocol)


@pytest.mark.parametrize("protocol", SHIPPED)
def test_the_proximal_term_shortens_a_round(protocol):
    first = world_of(protocol).training.genesis.params
    free, held = (
        run(protocol, ROUNDS, {"learning.local_steps.proximal": mu, "protocol.steps": 1}) for mu in (0, 5)
    )
    assert np.linalg.norm(held.params - first) < 0.8 * np.linalg.norm(free.params - first)


@pytest.mark.extended
def test_recorded_figures_are_stored_and_leave_out_byzantine_peers(tmp_path):
    simdfl.simulate(BASE, FLIP | {"protocol.name": FedAvg}).save(tmp_path / "run")
    stored, shards = simdfl.load(tmp_path / "run"), world_of(FedAvg, FLIP).training.partition
    assert len(stored.recorded) == N * STEPS
    assert stored.figures["recorded_samples"] == pytest.approx((320 - len(shards[1])) / (N - 1))


@pytest.mark.extended
def test_all_run_in_one_sweep_with_an_attack_and_a_crash():
    study = simdfl.vary(BASE | ROUNDS | FLIP | CRASH, {"protocol.name": SHIPPED}, seeds=1)
    assert set(study.runs["outcome"]) == {"completed"}
    assert (study.points["recorded_staleness"] > 0).tolist() == [False, True, False, False]
    assert study.plot("recorded_staleness").has_data()
