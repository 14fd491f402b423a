"""Who fills blocks must pay more than all honest peers together, also if it holds up their calls."""

from __future__ import annotations

from functools import partial
from typing import Any

import pytest
from small_runs import call_nonsense, delay_some_calls, fees_wei, liars_of, playing, usual_world

from simdfl.peers.behaviour import Byzantine
from simdfl.peers.powers import Powers


def prepare(powers: Powers) -> None:
    """Let one's ordinary calls not stand in the way, and never offer more."""
    client: Any = powers._client
    client.submit, client._look_after = partial(client.submit, tips=6), lambda *call: None


class Wedger(Byzantine):
    """When an epoch opens, fill seven blocks for twice the usual tip, and one for five times."""

    def acts_freely(self, powers: Powers) -> Any:
        prepare(powers)
        while True:
            block = yield powers.next_block()
            if any(event.name == "EpochOpened" and event.fields["epoch"] for event in block.events):
                for tips in (2, 2, 2, 2, 2, 2, 2, 5):
                    call_nonsense(powers, tips)
                    yield powers.next_block()


def hold_up_higher_offers(world: Any) -> None:
    """Let each commitment come at once, and higher offers for it seven blocks after the first of them."""
    profile = world.chain.profile

    def is_held(message: Any) -> bool:
        call = message.content
        is_first = message.sender in world.honest and call.call.function in ("commit", "attest")
        return is_first and call.priority_fee_wei != profile.priority_fee_wei

    delay_some_calls(world.chain, 7 * profile.block_time_s, is_held)


@pytest.mark.slow
@pytest.mark.parametrize("profile", ["app_chain", "optimism"])
def test_calls_that_wait_behind_one_that_is_held_up_cost_less_than_the_full_blocks(profile: str) -> None:
    """After one block that outbid them they made up for eight, and peers paid five times their rewards."""
    world = usual_world("protocol.steps=17", f"chain.profile={profile}", playing(Wedger))
    hold_up_higher_offers(world)
    assert world.run().completed
    liar_wei = fees_wei(world, liars_of(world))
    assert world.chain.fees_wei - liar_wei < liar_wei


class Plugger(Byzantine):
    """In every fourth step, fill as many blocks for twice the usual tip as do not count yet, and one more."""

    def acts_freely(self, powers: Powers) -> Any:
        prepare(powers)
        while True:
            block = yield powers.next_block()
            if any(event.name == "StepOpened" and event.fields["step"] % 4 == 1 for event in block.events):
                for _ in range(powers._chain.profile.depth + 1):
                    call_nonsense(powers, 2)
                    yield powers.next_block()


@pytest.mark.slow
@pytest.mark.parametrize("depth", [4, 6])
def test_where_forks_happen_full_blocks_cost_their_filler_more_than_the_others(depth: int) -> None:
    """Peers made up for all blocks that did not count yet, and these had cost next to nothing."""
    forks = f"chain.reorgs=[{{at_s: 1000000, depth: {depth}}}]"
    world = usual_world("protocol.steps=16", forks, playing(Plugger))
    assert world.run().completed
    liar_wei = fees_wei(world, liars_of(world))
    assert world.chain.fees_wei - liar_wei < liar_wei
