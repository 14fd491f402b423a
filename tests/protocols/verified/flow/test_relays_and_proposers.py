"""Relays that drop, proposers that censor and copy, junk that fills blocks, values that make no sense."""

from __future__ import annotations

import pytest

from adversaries import FrontRunningProposer
from simdfl.errors import UserError
from simdfl.simulation.assembly.byzantine_relays import let_leaders_meddle
from tests.support.small_runs import (
    PENALISING,
    attack,
    build_small,
    finish,
    liars_of,
    reasons,
    removed,
    run_small,
    sidelined,
    weights_agree,
)

DEADLINES = [f"contracts.{name}_s=300" for name in ("register", "deal", "commit", "reveal", "recover", "vote")]


@pytest.mark.parametrize("name", ["selective_relay", "split_relay"])
def test_gossip_routes_around_relays_that_drop_messages(name: str) -> None:
    _, calm = run_small("protocol.steps=6")
    world, result = run_small("protocol.steps=6", f"adversaries=[{{name: {name}, count: 4}}]")
    assert result.completed
    assert result.removals == []
    assert not sidelined(world)
    assert result.summary["distinct_models"] == 1
    assert result.summary["transmissions"] < calm.summary["transmissions"]


def test_an_eclipse_attack_on_gossip_neither_aborts_the_job_nor_bans_an_honest_peer() -> None:
    _, result = run_small("protocol.steps=6", "adversaries=[{name: eclipse, count: 4}]")
    assert result.completed
    assert removed(result, "banned", False) == set()


@pytest.mark.slow
def test_censoring_proposers_slow_steps_down_but_get_nobody_removed() -> None:
    _, calm = run_small(PENALISING, "protocol.steps=20")
    _, result = run_small(PENALISING, "protocol.steps=20", "adversaries=[{name: censoring_proposer, count: 4}]")
    assert result.removals == []
    assert result.summary["step_s"] > 1.2 * calm.summary["step_s"]


LANE = "chain.source={name: shared_sequencer, params: {malicious: 0.4, slots_per_leader: 2, acts: ACTS, MORE}}"


def test_censoring_sequencer_leaders_delay_transactions_like_empty_slots_and_get_nobody_removed() -> None:
    waits = []
    for acts in ("censor", "empty"):
        lane = LANE.replace("ACTS", acts).replace("MORE", "seed: 2")
        _, result = run_small(PENALISING, "protocol.steps=6", lane, "beacon.epoch_outputs=80", *DEADLINES)
        assert result.removals == []
        waits.append(result.summary["call_wait_max_s"])
        assert result.summary["longest_bad_run"] >= 4
    assert waits[0] == pytest.approx(waits[1], abs=1e-3)
    assert waits[0] > 4.0


def test_censoring_proposers_are_refused_with_a_shared_sequencer() -> None:
    lane = LANE.replace("ACTS", "empty").replace("MORE", "seed: 2")
    with pytest.raises(UserError, match="with a shared sequencer its leaders propose blocks, not the peers"):
        run_small(lane, "beacon.epoch_outputs=80", *DEADLINES, attack("censoring_proposer", 2))


def test_a_front_running_proposer_steals_the_challengers_reward_but_prevents_no_ban() -> None:
    groups = (
        "adversaries=[{name: invalid_dealing, count: 1, start_step: 0}, {name: front_running_proposer, count: 3}]"
    )
    world = build_small("protocol.steps=3", groups)
    front_runner = next(peer.index for peer in world.peers if isinstance(peer.behaviour, FrontRunningProposer))
    world.chain.proposers.draw = lambda seed, header: front_runner
    [ban] = [row for row in finish(world).removals if row["reason"] == "invalid dealing"]
    assert ban["byzantine"]
    assert ban["reporter"] == front_runner


def test_block_spam_slows_steps_and_costs_the_spammers_ten_times_the_honest_fees() -> None:
    # contracts.deposit_wei leaves room for fees; a block takes four such calls
    spam = attack("block_spam", 2, calls=6, call_bytes=100_000)
    small_blocks = "chain.gas_limit=17_000_000"
    _, calm = run_small("protocol.steps=6", small_blocks)
    world, result = run_small("protocol.steps=6", small_blocks, spam)
    assert removed(result, "banned", False) == set()
    assert result.summary["step_s"] > calm.summary["step_s"]
    spent = {row["peer"]: 10**21 - int(row["balance_wei"]) for row in result.peers}
    spammers = set(range(10)) - world.honest
    assert min(spent[peer] for peer in spammers) > 10 * max(spent[peer] for peer in world.honest)


@pytest.mark.parametrize("name", ["LongGradient", "Extreme", "Garbage"])
def test_malformed_values_from_attackers_neither_stop_the_job_nor_get_an_honest_peer_removed(
    name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """That includes gradients of a wrong length: the check that refuses them before a run is off here."""
    monkeypatch.setattr("simdfl.simulation.assembly.roles.check_decisions", lambda *arguments: None)
    world, result = run_small(
        "protocol.steps=6", f"adversaries=[{{name: 'tests.support.hostile:{name}', count: 3}}]"
    )
    assert result.completed
    assert weights_agree(world, result)
    assert not any(row["peer"] in world.honest for row in result.removals)


def test_free_riders_that_replay_a_gradient_are_banned_and_nobody_else() -> None:
    world, result = run_small(attack("free_rider"))
    assert reasons(result) == {"wrong gradient"}
    assert removed(result, "banned", True) == set(range(10)) - world.honest
    assert removed(result, "banned", False) == set()


def test_silent_voters_block_no_verdict() -> None:
    groups = "adversaries=[{name: sign_flip, count: 2, start_step: 2}, {name: withhold_vote, count: 2}]"
    _, result = run_small(groups)
    assert len(removed(result, "banned", True)) == 2
    assert removed(result, "banned", False) == set()


def test_malicious_leaders_sign_for_the_chain_that_they_lead() -> None:
    """Peers of a sidechain have a client for each chain, and a transaction is valid only on its own."""
    lane = LANE.replace("ACTS", "front_run").replace("MORE", "seed: 2, functions: [withdraw]")
    world = build_small("protocol.anchoring.policy=epoch", lane, *DEADLINES, attack("sign_flip", 1))
    [liar] = [world.peers[peer] for peer in liars_of(world)]
    assert set(world.chains.base.proposers.clients.values()) == {liar.anchoring.base}
    world.chain.profile = world.chains.base.profile  # no scenario gives the sidechain leaders of its own
    let_leaders_meddle(world, [peer.keypair.address for peer in world.peers])
    assert set(world.chain.proposers.clients.values()) == {liar.chain}
