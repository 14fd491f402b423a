"""The contracts' owner acts in protocols without a server."""

import pytest

from contracts_model.runtime import Contract, address_of, external, require
from simdfl.errors import UserError
from simdfl.protocols.node import Update
from tests.support.nodes import CRASH, N, PlainFedAvg, codes, each_step, noticed_keys, recorded, run

SHORT = {"protocol.steps": 2}


class Gate(Contract):
    @external
    def open(self, ctx, digest: bytes):
        require(ctx.sender == self.terms.owner, "not the owner")
        self.log(ctx, "Opened", digest=digest)

    @external
    def share(self, ctx):
        self.pay(ctx.sender, self.balance_wei() // N)


def owned(serve, body=lambda node: node.sleep(1), **attributes):
    return each_step(body, serve=serve, contracts={"gate": Gate}, **attributes)


@pytest.mark.parametrize("pattern", ["all", "neighbours"])
def test_the_owner_sets_up_the_contract_and_the_store(pattern):
    def serve(node):
        digest = yield from node.put(Update(node.initial_weights + 1))
        yield from node.receipt(node.submit("gate", "open", digest))

    def body(node):
        [opened] = yield from node.events("Opened", address="gate")
        assert opened.address == address_of("gate")
        return float((yield from node.get(opened["digest"]))[0] - node.initial_weights[0])

    result = run(owned(serve, body, pattern=pattern, has_store=True), SHORT)
    assert recorded(result) == pytest.approx([1] * 2 * N)
    assert [row["sender"] for row in result.events] == [-1]
    assert not {"reverted", "timed_out"} & set(codes(result))


def test_the_owner_follows_the_steps_and_makes_its_last_payouts():
    def serve(node):
        while node.step < node.steps:
            yield from node.sleep(0.3)
        node.record("ended_s", node.now_s)
        for _ in range(8):
            yield from node.receipt(node.submit("gate", "open", b""))

    result = run(owned(serve), SHORT)
    assert recorded(result) == pytest.approx([2.1])
    assert [(row["calls"], row["failed"]) for row in result.calls] == [(8, 0)]


def test_an_owner_that_never_ends_adds_no_time_to_the_run():
    def serve(node):
        while True:
            yield from node.sleep(5)

    result = run(owned(serve), SHORT)
    assert result.completed
    assert result.simulated_s == pytest.approx(run(owned(lambda node: node.sleep(1)), SHORT).simulated_s)


def test_an_owner_that_sends_transactions_for_ever_is_refused():
    def serve(node):
        while True:
            yield from node.receipt(node.submit("gate", "open", b""))

    with pytest.raises(UserError, match=r"end its loop when self\.step reaches"):
        run(owned(serve), SHORT)


@pytest.mark.parametrize(
    "act",
    [
        lambda node: node.finish(node.initial_weights),
        lambda node: node.send(0, "topic", 1),
        lambda node: node.broadcast("topic", 1),
        lambda node: node.gradient(node.initial_weights),
        lambda node: node.remove(0, "it is only told by peers"),
    ],
    ids=range(5),
)
def test_the_owner_is_no_peer(act):
    def serve(node):
        yield from act(node) or ()

    with pytest.raises(UserError, match="owner"):
        run(owned(serve), SHORT)


def test_a_serve_that_would_never_run_is_refused():
    with pytest.raises(UserError, match="serve would never run"):
        run(each_step(lambda node: node.sleep(1), serve=lambda node: node.sleep(1)), SHORT)


def test_a_helper_that_is_called_serve_is_left_alone():
    assert run(owned(lambda node, request: None), SHORT).completed


def test_the_owners_wait_after_the_end_is_no_deadlock():
    def serve(node):
        while True:
            yield from node.events("Never")

    assert run(owned(serve, lambda node: node.sleep(3000)), SHORT, {"contracts.reveal_s": 3600}).completed


def test_a_protocol_among_peers_may_inherit_from_one_with_a_server():
    class AmongPeers(PlainFedAvg):
        pattern = "all"
        contracts = {"gate": Gate}
        run = each_step(lambda node: node.sleep(1)).run

    assert run(AmongPeers, SHORT).completed


@pytest.mark.parametrize("pays", [False, True])
def test_the_reward_counts_as_used_if_a_python_contract_pays_out_of_the_pool(pays):
    def body(node):
        yield from node.receipt(node.submit("gate", "share")) if pays else node.sleep(1)

    result = run(each_step(body, contracts={"gate": Gate}), SHORT, {"contracts.reward_wei": 1000})
    assert ("contracts.reward_wei" not in noticed_keys(result)) == pays


@pytest.mark.parametrize(("round_s", "is_told"), [(9, False), (11, True)])
def test_clients_that_run_ahead_of_their_server_by_the_clock_are_told_of_late_faults(round_s, is_told):
    class Timed(PlainFedAvg):
        def serve(self):
            for _ in range(self.steps):
                yield from self.sleep(round_s)
                self.finish(self.initial_weights)

        def run(self):
            for _ in range(self.steps):
                yield from self.local_update(self.initial_weights)
                yield from self.sleep(10)

    assert ("clients_lag" in codes(run(Timed, CRASH, {"protocol.steps": 3}))) == is_told
