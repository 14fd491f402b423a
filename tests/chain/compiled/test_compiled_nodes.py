"""A node reaches any contract, and the chain treats it as a real one would."""

import json
from decimal import Decimal
from functools import partial

import pytest

import simdfl
from contracts_model.abi import Uint
from contracts_model.deployment import Call
from contracts_model.runtime import Contract, address_of, external, require
from simdfl.cli import main
from simdfl.crypto.hashing import keccak256
from simdfl.errors import UserError
from simdfl.results.metrics.run_metrics import run_figures
from simdfl.units import ETHER, GWEI
from tests.support.compiled import ALICE, BOB, Stage
from tests.support.conservation import check_conservation
from tests.support.nodes import BASE, FLIP, codes, each_step, noticed_keys, notices, recorded, world_of
from tests.support.vyper_contracts import FACTORY, JOB, TOKEN, abi_of, compiled

# isort: split
import rlp

from simdfl.chain.compiled.evm import Log
from simdfl.chain.compiled.tokens import TRANSFER, is_transfer, token_flows

N = 3
NEW_YEAR_S = 20_454 * 86_400  # days from 1970 to 2026
PRIVATE = {"chain.gas_limit": 10**9, "chain.tx_gas_cap": 10**8}


def run(body, contracts, *changes, **attributes):
    protocol = each_step(body, contracts=contracts, **attributes)
    world = world_of(protocol, {"peers.count": N, "protocol.steps": 1}, *changes)
    result = world.run()
    check_conservation(world.chain.job)
    assert result.completed
    return result


def done(node, *call, **more):
    return (yield from node.receipt(node.submit(*call, **more)))


def job(count=1, **more):
    return {"job": compiled(JOB, [count], **more)}


# ---- return values

TICKETS = """
issued: uint256

@external
def take(count: uint256) -> uint256:
    assert count > 0
    self.issued += count
    return self.issued

@external
def both() -> (bool, String[8]):
    return True, "two"

@external
def nothing():
    pass
"""


class Tickets(Contract):
    def __init__(self, *base):
        super().__init__(*base)
        self.issued = []

    @external
    def take(self, ctx, count: Uint):
        require(count > 0, "none")
        self.issued.append(count)
        return self.issued


def test_a_receipt_has_what_the_transaction_returned_in_its_place_in_the_block():
    def body(node):
        if node.index == 0:
            sent = [node.submit(name, "take", count) for name in ("vyper", "python") for count in (2, 0, 3)]
            sent += [node.submit("vyper", "both"), node.submit("vyper", "nothing")]
            values = []
            for one in sent:
                values.append((yield from node.receipt(one)).return_value)  # noqa: PERF401
            assert values == [2, None, 5, [2], None, [2, 3], (True, "two"), None]
            return True

    assert recorded(run(body, {"vyper": compiled(TICKETS), "python": Tickets})) == [True]


# ---- addresses


def test_the_children_of_a_factory_are_called_and_told_apart_by_their_addresses():
    def body(node):
        if node.index == 0:
            node.submit("factory", "start", "template")
            node.submit("factory", "start", "template")
        joined = yield from node.events("Joined", 2)
        first, second = (node.read("factory", "jobs", place) for place in range(2))
        assert [event.address for event in joined[:2]] == [first, second]
        assert joined[0] == {"who": address_of("factory")}
        node.submit("child", "join", address=f"0x{second.hex()}")
        assert len((yield from node.events("Joined", 1 + N, address=second))) == 1 + N
        assert len((yield from node.events("Joined", 0, address=first))) == 1
        assert [node.read("child", "count", address=one) for one in (first, second, "template")] == [1, 1 + N, 7]

    contracts = {"template": compiled(JOB, [7]), "factory": compiled(FACTORY), "child": abi_of(JOB)}
    result = run(body, contracts)
    assert {(row["contract"], row["function"]): row["calls"] for row in result.calls} == {
        ("template", "constructor"): 1,
        ("factory", "constructor"): 1,
        ("factory", "start"): 2,
        ("child", "join"): N,
    }
    assert len({row["address"] for row in result.events if row["name"] == "Joined"}) == 2


def test_an_undeployed_abi_names_the_events_of_a_child_before_any_other():
    template = compiled(JOB, [0])
    template.abi = json.loads(json.dumps(template.abi).replace('"who"', '"other"'))
    stage = Stage({"factory": compiled(FACTORY), "template": template, "child": abi_of(JOB)})
    assert stage.send("start", "template").events == (("child", "Joined", {"who": address_of("factory")}),)


def test_the_owner_deploys_at_the_named_address_and_a_peer_by_its_nonce():
    def serve(node):
        receipt = yield from done(node, "later", "constructor", node.read("job", "count") + 1, value_wei=5)
        assert receipt.contract_address == address_of("later")

    def body(node):
        own = (yield from done(node, "later", "constructor", 100 + node.index)).contract_address
        assert own == keccak256(rlp.encode([node.terms.members[node.index], 0]))[12:]
        assert node.read("later", "count", address=own) == 100 + node.index
        yield from node.events("constructor", address="later")
        assert (node.read("later", "count"), node.read("later", "funds")) == (8, 5)
        assert (yield from done(node, "later", "join")).contract_address is None

    result = run(body, job(7) | {"later": compiled(JOB, deploy=False)}, serve=serve)
    assert [row["calls"] for row in result.calls if row["function"] == "constructor"] == [1, N + 1]


def test_a_call_to_an_address_without_code_fails_and_keeps_its_value():
    def body(node):
        with pytest.raises(ValueError, match="address="):
            node.read("child", "count")
        assert "address=" in (yield from done(node, "child", "fallback", value_wei=9)).reason
        with pytest.raises(ValueError, match="'child' is not deployed"):
            yield from node.events("Joined", 0, address="child")
        return "no contract at" in (yield from done(node, "child", "join", address=bytes(20), value_wei=9)).reason

    result = run(body, {"child": abi_of(JOB)})
    assert recorded(result) == [True] * N
    assert all(int(row["net_wei"]) == -int(row["gas_fee_wei"]) for row in result.accounts)


def test_a_wait_for_a_contract_that_the_owner_never_deploys_is_refused():
    contracts = {"later": compiled(JOB, deploy=False)}
    with pytest.raises(UserError, match="'later' is not deployed"):
        run(lambda node: node.events("Joined", address="later"), contracts, serve=lambda node: node.sleep(1))


def test_a_sequencer_can_name_the_functions_of_a_child():
    functions = Stage({"child": abi_of(JOB)}).job.functions()
    assert {"join", "fallback", "constructor"} <= {function.name for function in functions}


@pytest.mark.parametrize(
    ("call", "more", "told"),
    [
        ((bytes(20), "join"), {}, "address="),
        (("jbo", "join"), {}, "name one of job"),
        (("job", "join"), {"address": b"short"}, "20 bytes"),
        (("plain", "join"), {"address": bytes(20)}, "Python contract"),
        (("child", "constructor", 1), {}, "only an ABI"),
        (("job", "fallback", 1), {}, "bytes"),
        (("job", "fallback", b"a", b"b"), {}, "one argument"),
        (("job", "join"), {"gas_limit": 2**24 + 1}, "chain.tx_gas_cap"),
    ],
)
def test_a_wrong_target_is_refused_with_its_cure(call, more, told):
    with pytest.raises(UserError, match=told):
        run(lambda node: done(node, *call, **more), job() | {"child": abi_of(JOB), "plain": Contract})


def test_a_fallback_gets_raw_calldata():
    stage = Stage(job())
    for data, size in ((b"\x01" * 52, 52), ("0x010203", 3)):
        assert stage.send("fallback", data).succeeded
        assert stage.read("size") == size


# ---- ether for constructors


def test_any_constructor_gets_its_value_on_top_of_the_owners_balance():
    stage = Stage(
        job(value_wei=0) | {"rich": compiled(JOB, [0], value_wei=lambda terms: terms.n_peers * 10**4 * ETHER)}
    )
    assert (stage.read("funds"), stage.read("funds", to="rich")) == (0, 2 * 10**4 * ETHER)
    check_conservation(stage.job)


@pytest.mark.parametrize(
    ("source", "args", "value"), [(FACTORY, [], 1), (JOB, [0], 1e18), (JOB, [0], -1)], ids=range(3)
)
def test_a_value_that_cannot_be_paid_is_refused(source, args, value):
    with pytest.raises(UserError, match="value_wei"):
        Stage({"one": compiled(source, args, value_wei=value)})


@pytest.mark.parametrize(("more", "is_used"), [({}, True), ({"value_wei": 1}, False)])
def test_the_reward_counts_as_used_if_a_constructor_takes_the_pool(more, is_used):
    result = run(lambda node: node.sleep(1), job(**more), {"contracts.reward_wei": 1000})
    assert ("contracts.reward_wei" not in noticed_keys(result)) == is_used


# ---- time


@pytest.mark.parametrize(("changes", "start_s"), [({}, NEW_YEAR_S), ({"chain.genesis_timestamp_s": 0}, 0)])
def test_views_see_unix_time_pass_in_empty_blocks(changes, start_s):
    def body(node):
        assert node.terms.genesis_timestamp_s == start_s
        assert [node.read("job", "born", place) for place in range(4)] == [1, start_s, GWEI, 10**8]
        yield from node.sleep(61)
        assert node.read("job", "clock") == (30, start_s + 60)
        return not (yield from done(node, "job", "join")).reason

    assert recorded(run(body, job(), changes, {"chain.gas_limit": 10**8})) == [bool(start_s)] * N


def test_views_see_only_final_blocks():
    def body(node):
        yield from node.sleep(61)
        return node.read("job", "clock")[0]

    assert recorded(run(body, job(), {"chain.finality_blocks": 5})) == [25] * N


def test_the_clock_of_an_offline_peer_stands_still():
    def body(node):
        yield from node.sleep(61)
        return node.read("job", "clock")[0]

    world = world_of(each_step(body, contracts=job()), {"peers.count": N, "protocol.steps": 1})
    world.env.at(21, lambda: world.network.set_down(1, True))
    assert recorded(world.run()) == [30, 10, 30]


@pytest.mark.parametrize(
    ("contracts", "converts", "is_told"), [(job, False, True), (job, True, False), (dict, False, False)]
)
def test_a_node_that_may_mix_two_clocks_is_told(contracts, converts, is_told):
    def body(node):
        yield from node.sleep(1)
        return node.now_s + (node.terms.genesis_timestamp_s if converts else 0)

    assert ("unix_time" in codes(run(body, contracts() | {"factory": compiled(FACTORY)}))) == is_told


def test_a_view_does_not_run_ahead_of_a_block_that_has_not_arrived():
    def body(node):
        node.submit("job", "join")
        while node.now_s < 20:
            yield from node.sleep(0.5)
            assert node.read("job", "count") == len((yield from node.events("Joined", 0)))
        return node.read("job", "count")

    assert recorded(run(body, job(0), {"network.access_latency_ms": 3000})) == [N] * N


def test_a_wait_until_a_timestamp_less_the_simulated_time_still_ends_then():
    def body(node):
        yield from node.sleep(node.read("job", "born", 1) + 50 - node.now_s)
        return node.now_s

    result = run(body, job())
    assert recorded(result) == [50] * N
    assert "unix_time" in codes(result)


# ---- gas and size


def test_gas_is_estimated_after_the_own_pending_transactions():
    def body(node):
        if node.index == 0:
            node.submit("job", "join", gas_limit=200_000)
            for cells in (100, 200):
                sent = node.submit("job", "fill", cells)
            receipt = yield from node.receipt(sent)
            assert 4 * 10**6 < receipt.gas_used < receipt.gas_limit < 1.3 * receipt.gas_used
            assert (node.read("job", "count"), len(node.read("job", "model"))) == (1, 300)

    assert "reverted" not in codes(run(body, job(0)))


def test_an_estimate_begins_at_the_newest_state_and_covers_what_is_refunded():
    def body(node):
        if node.index == 0:
            yield from done(node, "job", "fill", 1)
            yield from done(node, "job", "fill", 350, gas_limit=9_000_000)
            receipt = yield from done(node, "job", "clear")
            return not receipt.reason and receipt.gas_limit / receipt.gas_used

    assert recorded(run(body, job())) == pytest.approx([1.25 / 0.8], rel=1e-3)  # refunds are capped at a fifth


def test_a_given_gas_limit_stands():
    result = run(lambda node: done(node, "job", "fill", 10, gas_limit=100_000), job())
    assert "out of gas" in notices(result)


@pytest.mark.extended
@pytest.mark.parametrize(("changes", "reason"), [({}, "out of gas"), (PRIVATE, "")])
def test_a_private_chain_takes_a_transaction_beyond_the_public_cap(changes, reason):
    def body(node):
        if node.index == 0:
            return (yield from done(node, "job", "fill", 800)).reason == reason

    result = run(body, job(), changes)
    assert recorded(result) == [True]
    assert ("raise chain.tx_gas_cap" in notices(result)) == bool(reason)


def test_a_cap_that_fits_no_block_is_refused():
    with pytest.raises(UserError, match=r"chain\.gas_limit"):
        run(lambda node: node.sleep(1), job(), {"chain.tx_gas_cap": 10**8})


@pytest.mark.parametrize(("changes", "most"), [({}, 24_576), ({"chain.max_code_bytes": 30_000}, 30_000)])
def test_the_limit_on_code_holds_for_a_factory_too(changes, most):
    def body(node):
        reason = (yield from done(node, "factory", "deploy_zeros", most - 1 + node.index)).reason
        assert not reason or "chain.max_code_bytes" in reason
        return not reason

    assert recorded(run(body, {"factory": compiled(FACTORY)}, changes)) == [True, True, False]


# ---- bytes


def test_a_large_result_crosses_the_link_before_the_next_wait():
    def body(node, reads):
        if node.index == 0:
            node.submit("job", "fill", 100)
        yield from node.sleep(30)
        for _ in range(reads):
            node.read("job", "model")
        node.read("job", "count")
        yield from node.sleep(1)
        return node.now_s - 31

    results = [run(partial(body, reads=reads), job(), {"network.downlink_mbps": 0.1}) for reads in (0, 50)]
    size_bytes = 50 * (100 + 2) * 32
    assert recorded(results[0]) == [0] * N
    assert recorded(results[1]) == pytest.approx([8 * size_bytes / 1e5] * N, rel=0.1)
    without, with_reads = map(run_figures, results)
    for figure in ("honest_bytes", "honest_served_bytes", "honest_received_bytes"):
        assert with_reads[figure] - without[figure] == pytest.approx(size_bytes, rel=0.1)


def test_a_result_that_a_peer_reads_last_counts_too():
    def body(node):
        if node.index == 0:
            node.submit("job", "fill", 40)
        yield from node.sleep(30)
        node.read("job", "model")

    assert run(body, job()).summary["honest_served_bytes"] == pytest.approx(42 * 32, rel=0.1)


def test_the_owner_reads_without_a_link():
    def serve(node):
        yield from done(node, "job", "fill", 40)
        node.read("job", "model")
        began_s = node.now_s
        yield from node.sleep(0)
        node.record("value", node.now_s - began_s)

    result = run(lambda node: node.sleep(1), job(), serve=serve)
    assert (recorded(result), result.summary["honest_served_bytes"]) == ([0], 0)


# ---- tokens


def tokens_of(result, column):
    return [json.loads(row[column], parse_float=Decimal) for row in result.accounts]


def test_accounts_have_the_tokens_that_the_contract_has():
    def body(node):
        node.submit("gold", "mint", 3 * ETHER + node.index)
        node.submit("gold", "transfer", "gold", 9 * ETHER)  # fails after its log
        yield from done(node, "gold", "transfer", "gold", ETHER // 2)
        balances[node.index] = node.read("gold", "balanceOf", node.terms.members[node.index])

    balances = {}
    result = run(body, {"gold": compiled(TOKEN, lambda terms: [terms.members[1]])})
    assert tokens_of(result, "tokens_out") == [{"gold": Decimal("0.5")}] * N
    for peer, received in enumerate(tokens_of(result, "tokens_in")):
        assert (received["gold"] - Decimal("0.5")) * ETHER == balances[peer]
    assert run_figures(result)["honest_net_tokens"] == pytest.approx(2.5)


def test_a_transfer_that_an_adversary_only_tries_does_not_count():
    stage = Stage({"gold": compiled(TOKEN, [BOB])})
    with stage.job.taken_back():
        assert stage.job.execute(Call(ALICE, "gold", "mint", (5,)), 0, 10**6).succeeded
    assert list(stage.job.token_flows()["gold"].received) == [BOB]


def test_only_erc_20_transfers_count_and_each_in_its_own_unit():
    transfer = Log(b"t" * 20, (TRANSFER, bytes(12) + ALICE, bytes(12) + BOB), (1234).to_bytes(32))
    assert not is_transfer(transfer._replace(topics=(*transfer.topics, transfer.data), data=b""))
    for decimals, amount in (((2).to_bytes(32), "12.34"), (b"", "1234")):
        [flow] = token_flows([transfer], {transfer.address: "t"}, lambda *call, answer=decimals: answer).values()
        assert flow == ({BOB: Decimal(amount)}, {ALICE: Decimal(amount)})


@pytest.mark.extended
@pytest.mark.usefixtures("blank_pictures")
def test_the_summary_and_the_report_give_each_sides_tokens(tmp_path):
    def body(node):
        yield from done(node, "<gold>", "mint", (7 if node.index == 1 else 2) * ETHER)
        yield from done(node, "job", "constructor", 1, value_wei=5)  # so that its ether is unknown

    contracts = {"<gold>": compiled(TOKEN, ["job"]), "job": compiled(JOB, deploy=False)}
    changes = {"protocol.name": each_step(body, contracts=contracts), "protocol.steps": 1, "peers.count": N}
    result = simdfl.simulate(BASE, changes | FLIP)
    assert (result.figures["honest_net_tokens"], result.figures["byzantine_net_tokens"]) == (2, 7)
    assert (result.accounts["wallet_change_wei"] + result.accounts["gas_fee_wei"]).tolist() == [-5] * N
    result.save(tmp_path / "run")
    summary = " ".join((tmp_path / "run" / "summary.txt").read_text("utf-8").split())
    assert "honest peers 2 on average, Byzantine peers 7" in summary
    assert main(["report", str(tmp_path / "run")]) == 0
    report = (tmp_path / "run" / "report.html").read_text("utf-8")
    assert "token &lt;gold&gt;" in report
    assert "<gold>" not in report


def test_tokens_without_a_name_are_kept_apart_by_symbol_and_address():
    def body(node):
        if node.index < 2:
            own = (yield from done(node, "token", "constructor", "token")).contract_address
            yield from done(node, "token", "mint", (1 + node.index) * ETHER, address=own)

    result = run(body, {"token": compiled(TOKEN, deploy=False)})
    received = tokens_of(result, "tokens_in")
    assert [name.split()[0] for name in received[0]] == ["GOLD", "GOLD"]
    assert [sorted(amounts.values()) for amounts in received] == [[0, 1], [0, 2], [0, 0]]
    assert run_figures(result)["honest_net_tokens"] is None
