"""An honest run of the verified protocol: its phases, its times, its money."""

from __future__ import annotations

import gc
import os
import subprocess
import sys

import pytest

from contracts_model import Phase
from simdfl.chain.block import event_json
from simdfl.crypto.hashing import sha256
from simdfl.protocols.verified.beacon.state import DealtEpoch
from simdfl.simulation import RunResult, World
from tests.support.small_runs import attack, events, removed, run_small, weights_agree


@pytest.fixture(scope="module")
def honest_run() -> tuple[World, RunResult]:
    """Return a run of two epochs, for those who only look at it."""
    return run_small("protocol.steps=12")


def test_a_step_takes_two_blocks_and_nobody_is_removed(honest_run: tuple[World, RunResult]) -> None:
    world, result = honest_run
    assert result.completed
    assert result.removals == []
    assert weights_agree(world, result)
    phases = [fields["phase"] for fields in events(world, "Phase")]
    assert phases == [Phase.DEAL, *[Phase.REVEAL, Phase.COMMIT] * 13, Phase.DONE]
    assert result.summary["step_s"] == pytest.approx(2 * 2.0, abs=1e-3)


def test_every_gradient_travels_to_everybody_once(honest_run: tuple[World, RunResult]) -> None:
    """Nine copies of 650 parameters of four bytes each, with headers; validators send none."""
    _, result = honest_run
    senders_a_step = (10 + 11 * 8) / 12
    assert result.summary["gradient_bytes"] == pytest.approx(9 * (4 * 650 + 24) * senders_a_step / 10)


def test_everybody_takes_back_its_deposit_with_a_reward_for_every_step(
    honest_run: tuple[World, RunResult],
) -> None:
    world, _ = honest_run
    rewards = {fields["peer"]: fields["amount"] - 32 * 10**18 for fields in events(world, "Withdrawn")}
    assert rewards == dict.fromkeys(range(10), 13 * 10**15)


def test_same_seed_same_run_in_another_process_too() -> None:
    script = (
        "from tests.support.small_runs import run_small; print(run_small('protocol.steps=3')[1].trace_digest)"
    )
    other = subprocess.run(
        [sys.executable, "-c", script],
        capture_output=True,
        text=True,
        check=True,
        env={**os.environ, "PYTHONHASHSEED": "7"},
    )
    digests = [run_small("protocol.steps=3", seed=seed)[1].trace_digest for seed in (1, 2)]
    assert other.stdout.strip() == digests[0] != digests[1]


def test_real_sharings_and_ideal_ones_differ_in_secrets_only() -> None:
    real, ideal = (run_small("protocol.steps=3", f"beacon.group={group}") for group in ("bls12_381", "ideal"))
    for name in ("gas", "transactions", "beacon_bytes", "gradient_bytes"):
        assert real[1].summary[name] == pytest.approx(ideal[1].summary[name], rel=0.01)
    assert real[1].trace_digest != ideal[1].trace_digest


def test_peers_wait_for_finality_twice_a_step() -> None:
    """They hear of the lock, and of the step that opens next, when so many blocks lie on top."""
    chain = ("chain.finality_blocks=5", "contracts.deal_s=90", "beacon.epoch_outputs=16")
    _, result = run_small(*chain)
    assert result.summary["step_s"] == pytest.approx((2 + 2 * 5) * 2.0)


def test_gradients_are_computed_while_a_step_becomes_final() -> None:
    """Where that takes longer than five blocks, a step takes as much longer as the lock needs to be final."""
    slow = ("contracts.deal_s=90", "beacon.epoch_outputs=16", "peers.device=tests.support.small_runs:SLOW")
    at_once, later = (run_small(*slow, f"chain.finality_blocks={blocks}")[1] for blocks in (0, 5))
    assert at_once.summary["step_s"] > (2 + 5) * 2.0
    assert later.summary["step_s"] - at_once.summary["step_s"] == pytest.approx(5 * 2.0, abs=4.0)


@pytest.mark.parametrize("scheme", ["commit_reveal", "randao", "pvss_scrape", "ideal"])
def test_other_beacons_need_nothing_but_the_steps_either(scheme: str) -> None:
    world, result = run_small(f"beacon.scheme={scheme}")
    assert (result.completed, result.removals) == (True, [])
    assert weights_agree(world, result)


def test_steps_among_the_peers_put_one_hash_an_epoch_on_the_chain() -> None:
    """All calls of the steps run in the peers' own channel; the base chain settles what it decided."""
    world, result = run_small("protocol.anchoring.policy=epoch", "contracts.deal_s=14", "beacon.epoch_outputs=14")
    assert result.completed
    assert weights_agree(world, result)
    assert world.chains is not None
    assert world.chains.base is not None
    base = [event for block in world.chains.base.blocks for event in block.events]
    assert [event.fields["epoch"] for event in base if event.name == "Anchored"] == [0]
    withdrawn = {event.fields["peer"]: event.fields["amount"] for event in base if event.name == "Withdrawn"}
    assert withdrawn == dict.fromkeys(range(10), 32 * 10**18 + 9 * 10**15)
    world.chains.base.job.check_conservation()


def test_what_a_small_run_costs_is_known_to_the_byte() -> None:
    """A time not charged, a message not counted or a call too many shows here.

    Gas is not exact: zero bytes of hashes are cheaper.
    """
    _, result = run_small("protocol.steps=6")
    assert result.simulated_s == pytest.approx(170.0526, abs=1e-3)
    assert result.summary["step_s"] == pytest.approx(4.0, abs=1e-4)
    assert {row["traffic"]: row["sent_bytes"] for row in result.traffic} == {
        "gradient": 1_180_800,
        "control": 0,
        "beacon": 572_880,
        "chain": 73_211,
    }
    assert {row["function"]: row["calls"] for row in result.calls} == {
        "fund": 1,
        "register": 10,
        "deal": 10,
        "confirm": 10,
        "advance": 1,
        "commit": 58,
        "attest": 12,
        "reveal": 70,
        "withdraw": 10,
    }
    gas = {
        "register": 1_613_284,
        "deal": 639_888,
        "confirm": 574_530,
        "commit": 4_210_636,
        "attest": 759_772,
        "reveal": 6_961_367,
    }
    assert {row["function"]: row["gas"] for row in result.calls if row["function"] in gas} == {
        name: pytest.approx(used, rel=0.002) for name, used in gas.items()
    }


def test_a_run_with_liars_has_a_known_digest() -> None:
    """Any change of what happens on chain, or when, shows here. If it is meant, say so in the changelog.

    The digest is that of the random numbers of NumPy 2.4. It leaves out what depends on the
    last bits of gradients: so it is the same on all processors.
    """
    liars = "adversaries=[{name: sign_flip, count: 2, start_step: 2}, {name: withhold_reveal, count: 1}]"
    _, result = run_small("protocol.steps=10", "beacon.group=bls12_381", liars)
    told = [
        (block.timestamp_s, event.name, event_json(event.fields | {"root": b"", "state": b""}))
        for block in result.blocks
        for event in block.events
        if event.name != "Refunded"
    ]
    assert {row["kind"] for row in result.removals} == {"banned", "unseated"}
    assert sha256(repr(told).encode()).hex()[:16] == "c4f8419ee30816f6"
    assert result.loss == pytest.approx(1.83473, rel=1e-4)


def test_bans_reach_the_stakes_on_the_base_chain() -> None:
    """The banned are still among those whose signatures the next anchor needs; the others are enough."""
    channel = ("protocol.anchoring.policy=epoch", "contracts.deal_s=14", "beacon.epoch_outputs=8")
    world, result = run_small(*channel, "protocol.steps=20", attack("sign_flip", 3))
    banned = removed(result, "banned", byzantine=True)
    assert banned
    assert world.chains is not None
    assert world.chains.base is not None
    base = [event for block in world.chains.base.blocks for event in block.events]
    assert [event.fields["epoch"] for event in base if event.name == "Anchored"] == [0, 1, 2]
    assert {event.fields["peer"] for event in base if event.name == "Withdrawn"} == set(range(10)) - banned


def test_long_runs_forget_what_nobody_needs_any_more() -> None:
    """Dealings of past epochs, and who has heard of calls that are in a block, would fill the memory."""
    channel = ("protocol.anchoring.policy=epoch", "contracts.deal_s=14", "beacon.epoch_outputs=8")
    world, _ = run_small(*channel, "protocol.steps=32")
    held = [thing for thing in gc.get_objects() if type(thing) is DealtEpoch and thing.run == world.job.terms.run]
    assert 0 < len(held) <= 3 * 10  # three of five epochs, of ten dealers
    assert len(world.chain._heard) <= len(world.chain.mempool)


def test_a_trusted_dealer_pays_enough_where_blocks_are_full() -> None:
    """Nobody looks after its calls, and a job ended as none of them got into a block."""
    full = ("chain.demand={load: 8, cap_wei: 60000000000}", "contracts.deal_s=60", "beacon.epoch_outputs=16")
    _, result = run_small("beacon.scheme=ideal", *full)
    assert result.completed
