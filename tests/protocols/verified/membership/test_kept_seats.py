"""``keep_seat``: an online peer is not ejected, however far attackers make it fall behind while suspended."""

from __future__ import annotations

from typing import Any

import pytest

from tests.support.draws import script_draws
from tests.support.interference import delay_messages, delay_some_calls, stay_offline_at
from tests.support.small_runs import PENALISING, SAMPLED, events, rests_of_the_first, usual_world, weights_agree

BACK = 10
"""The step in which peer 0 is back from its first rest."""


def after_a_rest(*more: str, steps: int = 12) -> Any:
    """Return a world in which peer 0 is late in step 1, and then rests."""
    world = usual_world(PENALISING, "peers.count=8", f"protocol.steps={steps}", *more)
    stay_offline_at(world, [0], 0.55 * world.job.terms.commit_s, "StepOpened", step=1)
    return world


def starve(world: Any, topics: tuple[str, ...] = ("GRADIENT", "STATE"), until_step: int = 10**6) -> None:
    """Let nothing of these topics reach peer 0 from step 3 on: that is the worst that liars can do to it."""
    history = world.chain.history
    delay_messages(
        world, 1e6, lambda sent, to: to == 0 and sent.topic in topics and 3 <= history.open_step < until_step
    )


def watch_calls(world: Any) -> list[Any]:
    """Return a list that gets each call to keep a seat, also those that fail."""
    calls: list[Any] = []
    world.chain.on_block.append(
        lambda block: calls.extend(call for call in block.receipts if call.function == "keep_seat")
    )
    return calls


@pytest.mark.slow
@pytest.mark.parametrize("policy", ["step", "epoch"])
def test_a_peer_starved_of_weights_is_suspended_again_instead_of_ejected(policy: str) -> None:
    """Once gradients and weights reach it again, it must contribute as before."""
    world = after_a_rest(f"protocol.anchoring.policy={policy}", "output.audit=true", steps=32)
    starve(world, until_step=22)
    result = world.run()
    assert (result.completed, result.removals) == (True, [])
    assert rests_of_the_first(world) == ["late", "no commitment", "no commitment"]
    assert 0 in world.chain.history.counted[31] or 0 in world.chain.history.counted[30]
    assert weights_agree(world, result)


def test_keep_seat_prevents_ejection_even_if_it_is_delayed_for_most_of_the_deadline() -> None:
    world = after_a_rest()
    starve(world)
    held_s = 0.7 * world.job.terms.commit_s
    delay_some_calls(world.chain, held_s, lambda sent: sent.content.call.function == "keep_seat")
    assert world.run().removals == []
    assert events(world, "SeatKept") == [{"peer": 0}]


def test_a_validator_that_lacks_only_the_previous_steps_weights_is_not_ejected(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    world = after_a_rest(SAMPLED)
    script_draws(monkeypatch, lambda draw: (draw.validator, draw.step) == (0, BACK - 1))
    peer, history, keep = world.peers[0], world.chain.history, world.peers[0].keep
    starve(world, ("STATE",))

    def keep_as_after_a_skipped_step(record: Any) -> None:
        keep(record)
        if record.step == BACK:
            del peer.records[BACK - 1]

    peer.keep = keep_as_after_a_skipped_step
    result = world.run()
    assert BACK in peer.records
    assert 0 in {draw.validator for draw in history.draws[BACK]}
    assert (rests_of_the_first(world), result.removals) == (["late", "no commitment"], [])


def test_a_peer_that_is_ready_after_its_suspension_sends_no_keep_seat_transaction() -> None:
    """That holds even if another peer's outage prolongs the step."""
    world = after_a_rest()
    stay_offline_at(world, [1], 0.4 * world.job.terms.commit_s, "StepOpened", step=BACK)
    calls = watch_calls(world)
    world.run()
    assert (rests_of_the_first(world), calls) == (["late"], [])


def test_discarding_the_records_of_old_steps_triggers_no_keep_seat_transaction() -> None:
    world = after_a_rest("contracts.commit_s=300", steps=40)
    calls = watch_calls(world)
    world.run()
    assert (rests_of_the_first(world), calls) == (["late"], [])


def test_a_lagging_peer_sends_no_keep_seat_transaction_before_its_suspension_ends() -> None:
    world = after_a_rest(steps=BACK - 1)
    starve(world)
    stay_offline_at(world, [1], 0.4 * world.job.terms.commit_s, "StepOpened", step=6)
    calls = watch_calls(world)
    world.run()
    assert calls == []


def test_a_peer_that_is_offline_after_its_suspension_is_still_ejected() -> None:
    world = after_a_rest()
    starve(world)
    stay_offline_at(world, [0], 1.5 * world.job.terms.commit_s, "StepOpened", step=BACK)
    assert [(row["peer"], row["reason"]) for row in world.run().removals] == [(0, "no commitment")]


def test_an_ejected_peer_sends_no_further_keep_seat_transactions() -> None:
    """The contracts still record a suspension for it, which ends some steps later."""
    world = after_a_rest(steps=2 * BACK + 2)
    starve(world)
    stay_offline_at(world, [0], 1.5 * world.job.terms.commit_s, "StepOpened", step=BACK)
    stay_offline_at(world, [1], 0.4 * world.job.terms.commit_s, "StepOpened", step=2 * BACK - 1)
    calls = watch_calls(world)
    assert [row["peer"] for row in world.run().removals] == [0]
    assert world.chain.history.rests[0] == 1
    assert len(calls) <= 1  # the one that it had made while it was offline
