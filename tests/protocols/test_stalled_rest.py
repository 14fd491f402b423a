"""Nobody waits for a peer that rests. So liars can keep it in one step until it is back at work."""

from __future__ import annotations

from typing import Any

import pytest
from small_runs import ask, hold_up, liars_of, playing, refuse_requests, rested, usual_world

from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.peers.powers import Powers
from simdfl.scenario import load
from simdfl.simulation import build

pytestmark = pytest.mark.usefixtures("no_seat_is_kept")

HELD_BLOCKS, OVERTAKING_S = 8, 0.5


class Staller(Byzantine):
    """Make a peer rest, keep one gradient of that step from it, and ask everybody for weights when it is back."""

    def claims_unshown(self, turn: Turn, target: int) -> bool:
        notes = self.coalition.notes
        if turn.step < 2 or target in self.accomplices() or "victim" in notes:
            return False
        notes.update(victim=target, step=turn.step, giver=min(self.accomplices() & set(turn.contributors)))
        return True

    def sends_part(self, turn: Turn, receiver: int) -> bool:
        notes = self.coalition.notes
        if (turn.step, turn.peer) != (notes.get("step"), notes.get("giver")):
            return True
        return (
            receiver in [peer for peer in turn.roster if peer not in {*self.accomplices(), notes["victim"]}][:6]
        )

    def names_missing(self, turn: Turn, missing: Any) -> Any:
        return []

    def acts_freely(self, powers: Powers) -> Any:
        peer: Any = powers._peer
        notes, send = self.coalition.notes, peer.exchange.send
        refuse_requests(powers, self.accomplices())

        def send_late(record: Any, gradient: Any) -> None:
            """Let just enough peers have it, shortly before they stop waiting."""
            is_late = (record.step, powers.index) == (notes.get("step"), notes.get("giver"))
            at_s = peer.latest_s() - 1.0 if is_late else powers.now_s
            at_s -= is_late * 6 * 8 * peer.job.training.message_bytes() / 1e9
            peer.env.at(at_s, lambda: send(record, gradient))

        peer.exchange.send = send_late
        notes.setdefault("liars", []).append(powers)


def queue_up(powers: Powers, giver: int, step: int) -> None:
    """Ask a peer for weights and gradients of the last steps."""
    for earlier in range(step - 8, step):
        ask(powers, giver, "STATE?", earlier, None)
        for maker in powers._peer.history.counted[earlier]:  # type: ignore[attr-defined]
            ask(powers, giver, "WANT", earlier, maker)


@pytest.mark.slow
@pytest.mark.parametrize("are_all_late", [False, True])
def test_who_rests_and_is_online_keeps_its_seat(are_all_late: bool) -> None:
    """It gave up on a gradient one step before the others forget it, and took none that came a step late.

    So it needed all weights, and these came too late for its next step.
    """
    job = ("chain.profile=ethereum_l1", "protocol.steps=30", "beacon.epoch_outputs=32", "output.audit=false")
    small = ("learning.dataset={name: digits}", "learning.model={name: logistic}", "learning.local_steps.count=2")
    world = build(load("open_model", [*job, *small, playing(Staller, 3), "seed=6"]).scenario)
    chain, held_s = world.chain, HELD_BLOCKS * world.chain.profile.block_time_s
    notes = world.peers[min(liars_of(world))].behaviour.coalition.notes

    network, env, history = world.network, world.env, chain.history
    send = network.send

    def send_later(message: Any, target: int, source: int | None = None) -> bool:
        victim, step, delay_s = notes.get("victim"), notes.get("step", -9), 0.0
        if history.open_step > step and message.step == step:  # requests for that one gradient, and answers
            is_request = (message.topic, message.sender) == ("WANT", victim)
            is_answer = (message.topic, message.sender, target) == ("GRADIENT", notes["giver"], victim)
            delay_s = (is_request or is_answer) * (held_s if history.open_step < step + 9 else 5.0)
        is_of_its_rest = step < message.step == history.open_step < step + 9
        if is_of_its_rest and (message.topic, target) == ("GRADIENT", victim):
            delay_s = are_all_late * (held_s if message.step < step + 6 else 13.0)
        if (message.topic, message.sender) == ("STATE?", victim) and target in world.honest:
            for liar in notes["liars"]:  # they see the request, and overtake it
                queue_up(liar, target, history.open_step)
            delay_s = OVERTAKING_S
        if not delay_s:
            return bool(send(message, target, source))
        env.at(env.now + delay_s, lambda: send(message, target, source))
        return True

    def hold_news(block: Any) -> None:
        opened = [event.fields["step"] for event in block.events if event.name == "StepOpened"]
        if notes.get("step", -9) + 1 in opened:
            hold_up(world, notes["victim"], held_s, ("BLOCK",))

    def send_each_later(message: Any, targets: list[int]) -> None:
        for target in targets:
            send_later(message, target)

    network.send = send_later
    if are_all_late:
        network.send_each = send_each_later
    chain.on_block.append(hold_news)
    result = world.run()
    assert notes["victim"] in rested(world)
    assert (result.completed, result.removals) == (True, [])


def test_who_waits_for_weights_takes_no_old_gradients() -> None:
    """Else liars could save up theirs, and fill its line just then."""
    world = usual_world("peers.count=10", "protocol.steps=8")
    peer, history, taken = world.peers[0], world.chain.history, []

    def interrupt(block: Any) -> None:
        world.network.set_down(0, 1 <= history.open_step < 6)

    world.chain.on_block.append(interrupt)
    fetch = peer.membership.fetch

    def look(step: int, is_for_newest: bool = False) -> Any:
        for skipped in range(peer.own_step + 1, peer.newest_step):
            taken.extend(peer.exchange._is_expected(skipped, maker, 8) for maker in history.roots[skipped])
        return fetch(step, is_for_newest)

    peer.membership.fetch = look
    assert world.run().completed
    assert set(taken) == {False}
