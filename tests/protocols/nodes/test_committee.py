"""The protocol ``committee``: whom it pays, slashes and seats, and what its runs report."""

import ast
import inspect
import json
from statistics import median

import pytest

import simdfl
from contracts_model.committee import CommitteeContract, peers_in
from simdfl.errors import UserError
from simdfl.protocols.committee import Committee
from simdfl.results.metrics.run_metrics import run_figures
from tests.support.conservation import check_conservation
from tests.support.nodes import BASE, N, codes, run, world_of
from tests.support.solidity_committee import SolidityCommittee

STAKE_WEI = 1000
REWARD_WEI = 7
STEPS = 6
SMALL = {
    "protocol.steps": STEPS,
    "protocol.validators": 3,
    "learning.partition": "iid",
    "contracts.deposit_wei": STAKE_WEI,
    "contracts.reward_wei": REWARD_WEI,
}
FLIP = {"adversaries": [{"name": "sign_flip", "peers": [1]}]}
REORGS = {"chain.reorgs": [{"at_s": 5, "depth": 2}, {"at_s": 15, "depth": 2}]}


def logged(result, name):
    return [json.loads(row["fields"]) for row in result.events if row["name"] == name]


def banned(result):
    return sorted(row["peer"] for row in result.removals if row["kind"] == "banned")


@pytest.fixture(scope="module")
def attacked():
    return run("committee", SMALL, FLIP)


def test_a_plain_attacker_loses_its_stake_in_three_parts_and_no_update_of_it_is_used(attacked):
    rows = [(row["peer"], row["kind"], row["slashed_wei"]) for row in attacked.removals]
    assert rows == [(1, "fined", "333"), (1, "fined", "333"), (1, "banned", "334")]
    assert attacked.peers[1]["updates_used"] == 0
    assert attacked.steps[-1]["loss"] < attacked.steps[0]["loss"]


def test_the_best_trainers_form_the_next_committee(attacked):
    for settled, opened in zip(logged(attacked, "Settled"), logged(attacked, "Opened")[1:-1]):
        medians = bytes.fromhex(settled["medians"])
        assert sorted(medians[peer] for peer in peers_in(opened["seated"])) == sorted(medians)[-3:]
        assert not opened["seated"] & opened["trainers"]


def test_tied_peers_take_turns_in_seats_and_in_the_aggregate():
    class Indifferent(Committee):
        def score_of(self, before, after):
            return 128

    result = run(Indifferent, SMALL, {"protocol.steps": 2 * N, "protocol.validators": 1})
    assert {opened["seated"] for opened in logged(result, "Opened")[:-1]} == {1 << peer for peer in range(N)}
    assert min(row["updates_used"] for row in result.peers) > 4


def test_scores_rank_changes_far_below_the_tolerance():
    scores = [Committee().score_of(1.0, 1.0 - gain) for gain in (-2e-4, -1e-4, 1e-4, 2e-4, 1e-2, 2e-2)]
    assert scores == sorted(set(scores))


@pytest.mark.slow
@pytest.mark.parametrize(("protocol", "peers", "seats"), [(Committee, 256, 5), (SolidityCommittee, 50, 20)])
def test_a_large_committee_has_gas_to_settle(protocol, peers, seats):
    result = run(protocol, SMALL, {"peers.count": peers, "protocol.validators": seats, "protocol.steps": 1})
    assert result.completed
    assert not any(row["failed"] for row in result.calls)


def test_a_phase_that_cannot_be_closed_ends_the_run_with_the_reason():
    class Stingy(Committee):
        def closing_gas(self):
            return 180_000

    with pytest.raises(UserError, match="out of gas"):
        run(Stingy, SMALL)


def test_a_run_tells_of_peers_that_never_stake(attacked):
    crashed = run("committee", SMALL, {"faults": [{"name": "crash", "peers": [2]}], "protocol.steps": 1})
    assert "never_joined" in set(codes(crashed)) - set(codes(attacked))


def test_a_deadline_before_finality_is_refused():
    with pytest.raises(UserError, match=r"contracts\.reveal_s.*to become final"):
        run("committee", SMALL, {"contracts.reveal_s": 30, "chain.finality_blocks": 64})


def test_figures_have_each_sides_earnings_and_the_downloads():
    money = {"contracts.deposit_wei": 5 * 10**18, "contracts.reward_wei": 10**16}
    figures = run_figures(run("committee", SMALL, FLIP, money))
    assert figures["honest_net_eth"] == pytest.approx(STEPS * 0.01, abs=0.001)
    assert figures["byzantine_net_eth"] == pytest.approx(-5, abs=0.011)
    large = {"learning.nominal_parameters": 10**6, "protocol.steps": 1}
    downloads = 3 * 5 + 5 * 3 - 3  # members get all five updates, and trainers the best three but their own
    received = run_figures(run("committee", SMALL, large))["honest_received_bytes"]
    assert received == pytest.approx(downloads * 4e6 / N, rel=0.01)


def test_the_best_share_of_the_updates_is_aggregated():
    result = run("committee", SMALL, {"protocol.steps": 1}, share=0.4)
    medians = bytes.fromhex(logged(result, "Settled")[0]["medians"])
    assert sorted(medians[row["peer"]] for row in result.peers if row["updates_used"]) == sorted(medians)[-2:]


@pytest.mark.parametrize("seats", [3, 4])
def test_the_contract_takes_the_median_of_the_scores(seats):
    class Fixed(Committee):
        def score_of(self, before, after):
            return 100 + 2 * self.index**2

    result = run(Fixed, SMALL, {"protocol.steps": 1, "protocol.validators": seats})
    expected = median(100 + 2 * peer**2 for peer in peers_in(logged(result, "Opened")[0]["seated"]))
    assert set(bytes.fromhex(logged(result, "Settled")[0]["medians"])) == {0, expected}


@pytest.mark.parametrize("chain", [{}, REORGS, {"chain.source": "poisson"}])
def test_money_is_conserved_to_the_wei(chain):
    world = world_of("committee", SMALL, FLIP, chain)
    result = world.run()
    job = world.chain.job
    check_conservation(job)
    assert chain != REORGS or world.chain.tree.reorganisations
    for peer, account in zip(result.peers, result.accounts, strict=True):
        fees_wei = sum(int(row["fee_wei"] or 0) for row in result.events if row["sender"] == peer["peer"])
        seats = sum(opened["seated"] >> peer["peer"] & 1 for opened in logged(result, "Opened"))
        gain_wei = seats * REWARD_WEI - STAKE_WEI if peer["byzantine"] else STEPS * REWARD_WEI
        assert int(peer["balance_wei"]) - 1000 * 10**18 == int(account["net_wei"]) == gain_wei - fees_wei


@pytest.mark.parametrize(
    "changes",
    [{}, {"protocol.rule": "centered_clip"}, {"learning.compression": {"name": "top_k"}}],
)
def test_all_peers_hold_the_same_weights(changes):
    assert run_figures(run("committee", SMALL, FLIP, changes))["distinct_models"] == 1


@pytest.mark.parametrize(
    ("fault", "kinds"),
    [
        ({"name": "dropout", "stop_step": 1}, ["fined"]),
        ({"name": "crash", "start_step": 1}, ["fined", "fined", "banned"]),
    ],
)
def test_a_missed_deadline_is_fined_and_the_third_is_a_ban(fault, kinds):
    trainer = peers_in(logged(run("committee", SMALL, {"protocol.steps": 1}), "Opened")[0]["trainers"])[0]
    result = run("committee", SMALL, {"faults": [fault | {"peers": [trainer]}]})
    assert result.completed
    assert [(row["peer"], row["kind"]) for row in result.removals] == [(trainer, kind) for kind in kinds]


def test_a_captured_committee_bans_every_honest_peer(attacked):
    first = logged(attacked, "Opened")[0]
    coalition = peers_in(first["seated"])[:2] + peers_in(first["trainers"])[:2]
    slander = {"adversaries": [{"name": "false_attestation", "peers": coalition}], "protocol.steps": 14}
    assert banned(run("committee", SMALL, slander)) == sorted(set(range(N)) - set(coalition))


def test_without_two_active_peers_the_remaining_steps_are_skipped():
    result = run("committee", SMALL, FLIP, {"peers.count": 2, "protocol.validators": 1})
    assert result.completed
    assert "no_committee" in codes(result)
    assert run_figures(result)["skipped_steps"] >= STEPS - 1


@pytest.mark.parametrize(
    "changes",
    [
        {"protocol.validators": 5},
        {"protocol.params.share": 0},
        {"protocol.params.tolerance": 0},
        {"protocol.params.samples": 0},
    ],
)
def test_a_refusal_names_its_key_and_what_is_needed(changes):
    with pytest.raises(UserError, match=f"{next(iter(changes))}: a committee needs"):
        world_of("committee", SMALL, changes)


@pytest.mark.parametrize("kind", [Committee, CommitteeContract])
def test_it_is_written_on_public_names(kind):
    tree = ast.parse(inspect.getsource(inspect.getmodule(kind)))
    modules = {node.module for node in ast.walk(tree) if isinstance(node, ast.ImportFrom)}
    public = {f"contracts_model.{name}" for name in ("abi", "runtime", "storage", "committee")}
    public |= {"simdfl.errors", "simdfl.protocols.node", "simdfl.scenario"}
    assert {name for name in modules if name.startswith(("simdfl", "contracts_model"))} <= public
    used = {node.attr for node in ast.walk(tree) if isinstance(node, ast.Attribute)}
    assert {name for name in used if name.startswith("_")} <= set(vars(kind))


@pytest.mark.extended
def test_a_stored_run_has_its_events_and_money_and_replays_its_blocks(tmp_path):
    made = simdfl.simulate(BASE, SMALL | FLIP | {"protocol.name": "committee"})
    made.save(tmp_path / "run")
    stored = simdfl.load(tmp_path / "run")
    assert stored.events.equals(made.events)
    assert stored.accounts.equals(made.accounts)
    replay = stored.replay().save(tmp_path / "replay.html").read_text()
    assert all(word in replay for word in ("committee.score", "Slashed", "low score"))


@pytest.mark.parametrize(("cap", "limit"), [(None, 2**24), (20_000_000, 20_000_000)])
def test_a_large_committee_asks_for_as_much_gas_as_the_chain_allows(cap, limit):
    large = {"peers.count": 100, "protocol.validators": 40, "chain.tx_gas_cap": cap, "learning.partition": "iid"}
    node = world_of("committee", large).peers[0].node
    assert node.closing_gas() == limit
