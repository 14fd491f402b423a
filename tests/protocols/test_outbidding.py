"""What it costs to keep secrets out of all blocks until their deadline, for liars that choose their moment."""

from __future__ import annotations

from functools import partial
from typing import Any

import pytest
from small_runs import call_nonsense, events, fees_wei, liars_of, playing, usual_world

from contracts_model import Phase
from simdfl.network import Traffic
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.peers.powers import Powers

STEP, LIARS = 2, 4


class Outbidder(Byzantine):
    """Let honest secrets leave just before a block, as late as possible; then outbid those that still wait."""

    def sends_part(self, turn: Turn, receiver: int) -> bool:
        """Let all honest peers wait for one gradient."""
        is_awaited = turn.step == STEP and turn.peer == min(self.accomplices() & set(turn.contributors))
        return not is_awaited or receiver in self.accomplices()

    def acts_freely(self, powers: Powers) -> Any:
        """Fill each block that could have a secret."""
        ledger: Any = powers.contracts["ledger"]
        chain, block_s = powers._chain, powers._chain.profile.block_time_s
        powers._peer.exchange._requests.answer = lambda *answer, **more: None
        while (ledger.step(), ledger.phase()) != (STEP, Phase.REVEAL):
            yield powers.next_block()
        deadline_s = ledger.clock.deadline_s
        if powers.index == min(self.accomplices() & set(chain.history.posted[STEP])):
            last_s = deadline_s - powers.deployment.terms.reveal_s / 2 - chain.profile.inclusion_s()
            self.hand_over(powers, last_s // block_s * block_s - 0.045)
        while ledger.phase() == Phase.REVEAL:
            next_s = (powers.now_s // block_s + 2) * block_s
            yield powers.sleep(next_s - 0.8 * block_s - powers.now_s)
            secrets = [call for call in chain.mempool.pending() if call.call.function == "reveal"]
            if ledger.phase() == Phase.REVEAL and next_s > self.coalition.notes.get("held_until_s", deadline_s):
                best_wei = max((call.priority_fee_wei for call in secrets), default=0)
                self.outbid(powers, best_wei // chain.profile.priority_fee_wei + 1, is_last=next_s > deadline_s)

    def hand_over(self, powers: Powers, at_s: float) -> None:
        """Let the gradient reach all honest peers at that time."""
        peer: Any = powers._peer
        for other in set(range(powers.deployment.terms.n_peers)) - self.accomplices():
            way_s = peer.network.transport.links.between(powers.index, other)[0] / 1e9
            send = partial(
                powers.send, other, "GRADIENT", STEP, peer.own_gradients[STEP], traffic=Traffic.GRADIENT
            )
            peer.env.at(at_s - way_s, send)

    def outbid(self, powers: Powers, tips: int, is_last: bool) -> None:
        """Make one's part of the fifteen calls that fill a block, or end the phase."""
        if is_last:
            powers.call("ledger", "advance", tips=2 * tips, gas_limit=300_000)
            return
        call_nonsense(powers, tips, calls=4 - (powers.index == min(self.accomplices())))


@pytest.mark.slow
@pytest.mark.parametrize(("fork", "held_blocks"), [(0, 8), (4, 8), (4, 2)])
def test_to_keep_secrets_out_costs_more_than_it_harms(fork: int, held_blocks: int) -> None:
    """Tips grew only with every other block, or every fifth: four seats and 16 ETH cost as little as 0.06."""
    forks = [f"chain.reorgs=[{{at_s: 1000000, depth: {fork}}}]"] if fork else []
    world = usual_world("protocol.steps=5", "chain.profile=optimism", playing(Outbidder, LIARS), *forks)
    chain, env, block_s = world.chain, world.env, world.chain.profile.block_time_s
    post, due_s, notes = chain.post, {}, world.peers[min(liars_of(world))].behaviour.coalition.notes

    def hold(message: Any) -> None:
        """Hold up the secrets of four peers, once."""
        call = message.content.call
        is_secret = message.sender in world.honest and call.function == "reveal" and call.args[0] == STEP + 1
        if is_secret and len(due_s) < LIARS and -env.now % block_s < 0.05:
            due_s.setdefault(message.sender, notes.setdefault("held_until_s", env.now + held_blocks * block_s))
        env.at(max(env.now, due_s.get(message.sender, 0.0)), lambda: post(message))

    chain.post = hold
    world.run()
    paid_wei = fees_wei(world, liars_of(world))
    assert paid_wei > 10 * sum(fine["amount"] for fine in events(world, "Fined")) > 0
