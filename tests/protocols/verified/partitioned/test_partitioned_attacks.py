"""Attacks and faults in the phase SUM: honest peers agree, nobody is framed, and a false report is slashed."""

from dataclasses import replace

import numpy as np
import pytest

from simdfl.peers.behaviour import Byzantine
from simdfl.protocols.verified.partitioned.messages import NONCE, PART, REPORT
from tests.support.audited_run import audit_with_head
from tests.support.plain_job import plain_weights
from tests.support.small_runs import (
    PARTITIONED,
    SOON,
    attack,
    build_small,
    calm_run,
    events,
    liars_of,
    removed,
    rested,
    run_small,
    seated_at,
    weights_agree,
)

pytestmark = pytest.mark.extended
SHORT = (PARTITIONED, "protocol.steps=4")


@pytest.mark.parametrize("name", ["sign_flip", "nan", "inf"])
def test_an_invalid_gradient_is_clipped_and_slashed_without_a_fallback(name):
    world, result = run_small(PARTITIONED, *SOON, attack(name, 2))
    assert result.summary["fallback_steps"] == 0
    assert {row["peer"] for row in result.removals} == liars_of(world)
    assert result.accuracy > 0.6


@pytest.mark.parametrize(
    "name", ["withhold_part", "withhold_aggregate", "withhold_report", "equivocate", "lying_projections"]
)
def test_a_saboteur_forces_the_fallback_and_changes_no_weight(name):
    world, result = run_small(*SHORT, "protocol.validators=0", attack(name, 1))
    assert result.summary["fallback_steps"] == 2
    assert result.summary["faster_exchange"]["name"] == "whole"
    assert "fallbacks" in {notice.code for notice in result.summary["notices"]}
    assert result.params == pytest.approx(plain_weights(world, range(4)), abs=1e-6)
    assert weights_agree(world, result)
    assert not rested(world)
    assert not result.removals


def test_a_covered_false_sum_gets_its_reporters_slashed_and_listed(tmp_path):
    """The attackers commit to valid gradients: only their reports are false."""
    world, result = run_small(PARTITIONED, *SOON, attack("aggregation_shift", 2, size=0.1))
    assert result.summary["fallback_steps"] == 0
    assert removed(result, "banned", True) == liars_of(world) == {row["peer"] for row in result.removals}
    outcome = audit_with_head(tmp_path / "run", result)
    assert outcome.verdict == "derived with lies"
    assert {(lie.maker, lie.is_hidden) for lie in outcome.wrong} == {(peer, False) for peer in liars_of(world)}


def test_no_report_covers_a_shift_beyond_the_bound():
    world, result = run_small(*SHORT, attack("aggregation_shift", size=2, relative=False))
    assert result.summary["fallback_steps"] == 2
    assert result.params == pytest.approx(plain_weights(world, range(4)), abs=1e-6)


class DeceivesTwo(Byzantine):
    """Sends a false sum to peers 0 and 1, and the true one to a quorum."""

    def aggregate_for(self, turn, receiver, value):
        return -value if receiver < 2 else value


def test_owners_with_a_false_sum_fetch_the_accepted_one_and_refuse_forgeries():
    world = build_small(PARTITIONED, seated_at(DeceivesTwo, [7, 8, 9]), "learning.nominal_parameters=100000")
    for peer in world.peers[7:]:
        answer = peer.exchange._requests.answer
        peer.exchange._requests.answer = lambda asker, message, answer=answer, **how: answer(
            asker, replace(message, content=message.content[::-1]) if "SUM" in message.topic else message, **how
        )
    result = world.run()
    assert result.summary["fallback_steps"] == 0
    assert weights_agree(world, result)
    assert len({peer.state.digest for peer in world.peers}) == 1
    assert not events(world, "Accused")
    assert not rested(world)


def tamper(world, change):
    """Let peer 9 sign and send ``change(topic, pieces, receiver)`` in place of each message of SUM."""
    messages = world.peers[9].partitioned._messages
    send = messages.send
    messages.send = lambda topic, step, pieces, receivers: [
        send(topic, step, change(topic, pieces, receiver), [receiver]) for receiver in receivers
    ]


@pytest.mark.parametrize(("topic", "piece"), [(NONCE, 0), (REPORT, 0), (PART, 1)])
def test_a_nonce_context_or_sketch_that_was_not_committed_is_refused(topic, piece):
    """A free nonce could choose the seed, a free sketch the plan, and a report under another plan could frame."""
    world = build_small(*SHORT, "protocol.validators=0")

    def change(sent, pieces, receiver):
        other = bytes([pieces[piece][0] ^ 1]) + pieces[piece][1:] if sent == topic else None
        return pieces if other is None else (*pieces[:piece], other, *pieces[piece + 1 :])

    tamper(world, change)
    assert world.run().summary["fallback_steps"] == 4


def test_a_committed_sketch_that_is_not_finite_falls_back(monkeypatch):
    monkeypatch.setattr(
        "simdfl.protocols.verified.job.first_sketch", lambda *_: np.full(2048, np.nan, "f4").tobytes()
    )
    assert run_small(*SHORT)[1].summary["fallback_steps"] == 4


def test_a_partition_counts_only_at_its_owner_and_with_its_signature():
    world, _ = calm_run(*SHORT)
    sender, message = next(iter(world.peers[0].inbox.peek(PART, 3).items()))
    assert world.peers[0].inbox.admits(PART, 3, sender, message)
    assert not world.peers[1].inbox.admits(PART, 3, sender, message)
    assert not world.peers[0].inbox.admits(PART, 3, sender, replace(message, signature=bytes(65)))


def test_a_checker_without_the_header_abstains():
    """Judging by the commitment alone would acquit a false report, and slash its honest challenger."""
    world, _ = run_small(*SHORT)
    checker = world.peers[0]
    checker.records[3].header = None
    checker.inbox.discard("SUM HEADER", 3, 0)
    assert (
        world.env.run(world.env.process(checker.checks.record_of(3))).header == world.peers[1].records[3].header
    )
    checker.records[2].header = None
    for peer in world.peers:
        peer.inbox.discard("SUM HEADER", 2, peer.index)
    assert world.env.run(world.env.process(checker.checks.record_of(2))) is None


def test_a_distrusted_contributor_is_excluded_through_the_fallback(monkeypatch):
    monkeypatch.setattr("simdfl.chain.history.ChainHistory.distrusted", [9])
    world, result = run_small(*SHORT, "protocol.validators=0")
    assert not any(9 in counted for counted in world.chain.history.counted.values())
    assert 0 < result.summary["fallback_steps"] < 4


@pytest.mark.parametrize("absence", ["penalise", "pause"])
def test_a_peer_that_was_offline_catches_up_and_works_again(absence):
    away = "faults=[{name: crash, peers: [0], start_step: 2, params: {return_after_s: 200}}]"
    world, result = run_small(
        PARTITIONED, away, "protocol.steps=24", f"contracts.absence={absence}", "contracts.probation_steps=1"
    )
    assert result.summary["fallback_steps"] == 0
    assert rested(world) == {0}
    assert 0 in world.chain.history.owners[23]
    assert len({peer.state.digest for peer in world.peers}) == 1
