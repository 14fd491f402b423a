"""Attacks and faults in the partitioned exchange: honest peers agree, and none of them is framed.

Each peer sums one partition of all gradients. Contributors then report sketches (random linear projections) of
their gradients, against which the sum is checked. If no quorum accepts it, the step falls back to sending whole
updates to everybody.
"""

from dataclasses import replace

import numpy as np
import pytest

from simdfl.peers.behaviour import Byzantine
from simdfl.protocols.verified.partitioned.messages import NONCE, PART, REPORT
from tests.support.audited_run import audit_with_head
from tests.support.plain_job import plain_weights
from tests.support.small_runs import (
    NO_GRACE,
    NO_ROLLBACKS,
    PARTITIONED,
    attack,
    build_small,
    calm_run,
    events,
    liars_of,
    removed,
    rested,
    run_small,
    seated_at,
    sidelined,
    weights_agree,
)

pytestmark = pytest.mark.extended
SHORT = (PARTITIONED, "protocol.steps=4")


@pytest.mark.parametrize("name", ["sign_flip", "nan", "inf"])
def test_senders_of_invalid_gradients_are_removed_without_a_fallback_to_whole_updates(name):
    """Sign-flipped or non-finite gradients get exactly their senders removed, and accuracy still exceeds 60 %."""
    world, result = run_small(PARTITIONED, "protocol.steps=14", attack(name, 2))
    assert result.summary["fallback_steps"] == 0
    assert {row["peer"] for row in result.removals} == liars_of(world)
    assert result.accuracy > 0.6


@pytest.mark.parametrize(
    "name", ["withhold_part", "withhold_aggregate", "withhold_report", "equivocate", "lying_projections"]
)
def test_sabotaging_the_exchange_forces_a_fallback_to_whole_updates_but_does_not_corrupt_the_weights(name):
    """One attacker withholds or falsifies its messages.

    The weights match a NumPy reference, nobody is penalised, and the summary reports the fallbacks and recommends
    exchanging whole updates.
    """
    world, result = run_small(*SHORT, attack(name, 1))
    assert result.summary["fallback_steps"] == 2
    assert result.summary["faster_exchange"]["name"] == "whole"
    assert "fallbacks" in {notice.code for notice in result.summary["notices"]}
    assert result.params == pytest.approx(plain_weights(world, range(4)), abs=1e-6)
    assert weights_agree(world, result)
    assert not sidelined(world)
    assert not result.removals


def test_attackers_that_hide_a_false_sum_behind_false_sketches_are_banned_and_named_by_the_audit(tmp_path):
    """They commit to valid gradients, shift the sum slightly, and report sketches that match the shift.

    No step falls back to whole updates, and no honest peer is removed.
    """
    world, result = run_small(PARTITIONED, attack("aggregation_shift", 2, size=0.1), NO_ROLLBACKS)
    assert result.summary["fallback_steps"] == 0
    assert removed(result, "banned", True) == liars_of(world) == {row["peer"] for row in result.removals}
    outcome = audit_with_head(tmp_path / "run", result)
    assert outcome.verdict == "derived with lies"
    assert {(lie.maker, lie.is_hidden) for lie in outcome.wrong} == {(peer, False) for peer in liars_of(world)}


def test_a_sum_shifted_beyond_the_clipping_bound_is_rejected_despite_matching_false_sketches():
    """Both attacked steps fall back to whole updates, and the weights match an attack-free NumPy reference."""
    world, result = run_small(*SHORT, attack("aggregation_shift", size=2, relative=False))
    assert result.summary["fallback_steps"] == 2
    assert result.params == pytest.approx(plain_weights(world, range(4)), abs=1e-6)


class DeceivesTwo(Byzantine):
    """Sends a false sum to peers 0 and 1, and the true one to a quorum."""

    def aggregate_for(self, turn, receiver, value):
        return -value if receiver < 2 else value


def test_peers_that_were_sent_a_false_sum_fetch_the_one_accepted_on_chain_and_reject_forged_responses():
    """Three attackers deceive two peers, and give a quorum the true sum.

    All end with the same weights, without a fallback to whole updates, a dispute or a suspension.
    """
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
    assert not sidelined(world)


def tamper(world, change):
    """Let peer 9 sign and send ``change(topic, pieces, receiver)`` in place of each message of SUM."""
    messages = world.peers[9].partitioned._messages
    send = messages.send
    messages.send = lambda topic, step, pieces, receivers: [
        send(topic, step, change(topic, pieces, receiver), [receiver]) for receiver in receivers
    ]


@pytest.mark.parametrize(("topic", "piece"), [(NONCE, 0), (REPORT, 0), (PART, 1)])
def test_a_tampered_nonce_report_context_or_gradient_sketch_forces_a_fallback_to_whole_updates(topic, piece):
    """Each must match the value that was fixed earlier.

    Otherwise, an attacker could choose the seed of the sum's check, choose the clip factors, or frame a peer with
    a report that was made under other clip factors.
    """
    world = build_small(*SHORT)

    def change(sent, pieces, receiver):
        other = bytes([pieces[piece][0] ^ 1]) + pieces[piece][1:] if sent == topic else None
        return pieces if other is None else (*pieces[:piece], other, *pieces[piece + 1 :])

    tamper(world, change)
    assert world.run().summary["fallback_steps"] == 4


def test_a_sketch_that_other_owners_have_accepted_does_not_vouch_for_a_tampered_one():
    world = build_small(*SHORT)

    def change(topic, pieces, receiver):
        return (pieces[0], bytes(len(pieces[1])), pieces[2]) if (topic, receiver) == (PART, 3) else pieces

    tamper(world, change)
    world.run()
    assert [9 in world.peers[owner].inbox.peek(PART, 3) for owner in (2, 3, 4)] == [True, False, True]


def test_a_committed_gradient_sketch_of_nans_forces_a_fallback_to_whole_updates(monkeypatch):
    monkeypatch.setattr(
        "simdfl.protocols.verified.job.first_sketch", lambda *_: np.full(2048, np.nan, "f4").tobytes()
    )
    assert run_small(*SHORT)[1].summary["fallback_steps"] == 4


def test_a_gradient_partition_is_accepted_only_by_the_peer_that_sums_it_and_only_with_a_valid_signature():
    world, _ = calm_run(*SHORT)
    sender, message = next(iter(world.peers[0].inbox.peek(PART, 3).items()))
    assert world.peers[0].inbox.admits(PART, 3, sender, message)
    assert not world.peers[1].inbox.admits(PART, 3, sender, message)
    assert not world.peers[0].inbox.admits(PART, 3, sender, replace(message, signature=bytes(65)))


def test_a_validator_fetches_a_missing_header_of_the_accepted_sum_and_abstains_if_nobody_has_it():
    """The header holds the hashes of the reported sketches.

    Judging by the gradient's commitment alone would acquit a false report, and slash its honest challenger.
    """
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


def test_peers_fall_back_to_whole_updates_to_exclude_a_contributor_that_is_losing_an_open_dispute(monkeypatch):
    """A majority has voted against it, so none of its gradients may be included. Not every step may fall back."""
    monkeypatch.setattr("simdfl.chain.history.ChainHistory.distrusted", [9])
    world, result = run_small(*SHORT)
    assert not any(9 in counted for counted in world.chain.history.counted.values())
    assert 0 < result.summary["fallback_steps"] < 4


@pytest.mark.parametrize("absence", ["penalise", "pause"])
def test_a_peer_that_was_offline_is_suspended_then_catches_up_and_sums_a_partition_again(absence):
    """No step falls back to whole updates, and all peers end with the same weights."""
    away = "faults=[{name: crash, peers: [0], start_step: 2, params: {return_after_s: 200}}]"
    world, result = run_small(
        PARTITIONED,
        away,
        "protocol.steps=24",
        f"contracts.absence={absence}",
        "contracts.probation_steps=1",
        NO_GRACE,
    )
    assert result.summary["fallback_steps"] == 0
    assert rested(world) == {0}
    assert 0 in world.chain.history.owners[23]
    assert len({peer.state.digest for peer in world.peers}) == 1
