"""What liars gain by holding up messages and calls. Hearings and dealings give them several steps for that."""

from __future__ import annotations

from typing import Any

import pytest
from small_runs import (
    DEVICES_DIFFER,
    STRETCHES,
    delay_calls,
    delay_messages,
    events,
    hold_up,
    playing,
    removed,
    rested,
    usual_world,
)

from contracts_model import Phase
from simdfl.chain.block import Block
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.peers.powers import Powers

PRIVATE = "learning.privacy.data=private"


class SawNothing(Byzantine):
    """As a validator, say once that an honest peer has shown nothing."""

    def claims_unshown(self, turn: Turn, target: int) -> bool:
        is_time, me = turn.step >= 3 and target not in self.accomplices(), (turn.step, turn.peer)
        return is_time and self.coalition.notes.setdefault("by", me) == me

    def votes(self, case: dict[str, Any], guilty: Any) -> Any:
        return [case["suspect"]]

    def acts_freely(self, powers: Powers) -> Any:
        """End each hearing as soon as its time is over."""
        while powers.contracts["ledger"].clock.phase < Phase.DONE:
            yield powers.next_block()
            case = powers.contracts["court"].cases[1]
            if case and 0 < case.deadline_s < powers.now_s + 12:
                powers.call("court", "close", 1)


@pytest.mark.parametrize(
    "shown",
    [(PRIVATE, "learning.compression.name=top_k"), (PRIVATE, DEVICES_DIFFER), STRETCHES],
    ids=["records and what was left out", "records and a gradient", "a stretch"],
)
def test_a_suspect_keeps_its_seat_when_all_that_it_shows_is_held_up(shown: tuple[str, ...]) -> None:
    """Judges asked for one thing after the other, and hearings had time for one hold-up in each half."""
    world = usual_world("chain.profile=ethereum_l1", "protocol.steps=16", *shown, playing(SawNothing, 3))

    def is_held(message: Any, target: int) -> bool:
        return message.topic.startswith("SHOW") and any(
            case["step"] == message.step for case in world.chain.history.open_cases.values()
        )

    def hold(block: Block) -> None:
        if any(event.name == "Accused" for event in block.events):
            for peer in world.honest:
                hold_up(world, peer, held_s, ("BLOCK",))

    held_s = 8 * world.chain.profile.block_time_s
    world.chain.on_block.append(hold)
    delay_messages(world, held_s, is_held)
    delay_calls(world, world.honest, held_s)
    result = world.run()
    assert events(world, "Accused")
    assert not removed(result, "unseated", byzantine=False)


@pytest.mark.parametrize("topics", [("BLOCK",), ("DEALING",)])
def test_dealings_stand_a_hold_up_of_eight_blocks(topics: tuple[str]) -> None:
    world = usual_world("peers.count=10", "protocol.steps=20")

    def hold(block: Block) -> None:
        if any(event.name == "EpochOpened" and event.fields["epoch"] == 1 for event in block.events):
            for peer in range(7):
                hold_up(world, peer, 8 * world.chain.profile.block_time_s, topics)

    world.chain.on_block.append(hold)
    assert world.run().completed
    assert not rested(world)


def test_calls_that_are_held_up_cost_no_more_where_forks_happen() -> None:
    """Every block counted as full there, so tips grew 65,536-fold. Peers spent all that they had."""
    world = usual_world("peers.count=8", "protocol.steps=3", "chain.reorgs=[{at_s: 1000000, depth: 1}]")
    delay_calls(world, world.honest, 8 * world.chain.profile.block_time_s)
    assert world.run().completed
    receipts = [receipt for block in world.chain.blocks for receipt in block.receipts]
    assert max(receipt.priority_fee_wei for receipt in receipts) <= 4 * world.chain.profile.priority_fee_wei


class FreeFiller(Byzantine):
    """Fill the first seven blocks of each step, without a tip."""

    def acts_freely(self, powers: Powers) -> Any:
        nonsense = (0, powers.index, b"\x01" * 98_000, b"", [])
        while powers.contracts["ledger"].clock.phase < Phase.DONE:
            block = yield powers.next_block()
            for _ in range(7 * any(event.name == "StepOpened" for event in block.events)):
                for _ in range(15):
                    powers.call("beacon", "dispute", *nonsense, gas_limit=3_990_000, tips=0)
                yield powers.next_block()


def test_blocks_that_are_full_of_cheaper_calls_raise_no_tip() -> None:
    """While honest calls were held up, a liar filled blocks for nothing. Peers paid 100 times their reward."""
    world = usual_world("peers.count=8", "protocol.steps=2", playing(FreeFiller))
    profile = world.chain.profile
    delay_calls(world, world.honest, 8 * profile.block_time_s)
    assert world.run().completed
    honest = {world.job.terms.members[peer] for peer in world.honest}
    receipts = [receipt for block in world.chain.blocks for receipt in block.receipts if receipt.sender in honest]
    assert sum(block.gas_used > 0.98 * profile.gas_limit for block in world.chain.blocks) >= 7
    assert max(receipt.priority_fee_wei for receipt in receipts) <= 4 * profile.priority_fee_wei


@pytest.mark.parametrize(
    ("shown", "messages"),
    [((PRIVATE,), 4), (STRETCHES, 6), (("protocol.canary_permille=200",), 8)],
    ids=["records", "a stretch", "a lot, for which only the second hearing is left"],
)
def test_two_hearings_have_time_for_a_hold_up_of_each_message(shown: tuple[str, ...], messages: int) -> None:
    """Beside these, calls and messages need twelve blocks."""
    world = usual_world("chain.profile=ethereum_l1", *shown)
    assert 2 * world.job.terms.vote_s >= (8 * messages + 12) * world.chain.profile.block_time_s
