"""Fee bidding: censoring by full blocks costs the adversary more than its victims, also with delays."""

from __future__ import annotations

from functools import partial
from typing import Any

import pytest

from contracts_model import Phase
from simdfl.network import Traffic
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.peers.powers import Powers
from tests.support.attackers import call_nonsense, refuse_requests
from tests.support.interference import delay_calls, delay_some_calls
from tests.support.small_runs import (
    NO_GRACE,
    PENALISING,
    events,
    fees_wei,
    liars_of,
    playing,
    sidelined,
    usual_world,
)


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
def test_fee_bumps_behind_a_delayed_transaction_cost_less_than_the_attackers_full_blocks(profile: str) -> None:
    """Attack: delay the bumped copies and fill cheap blocks, so that queued transactions catch up
    with a huge bid.
    """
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
def test_with_forks_full_blocks_cost_the_attacker_more_than_all_other_peers(depth: int) -> None:
    """Peers also bump for blocks that are not yet final, which must not be a cheap way to drive up their fees."""
    forks = f"chain.reorgs=[{{at_s: 1000000, depth: {depth}}}]"
    world = usual_world("protocol.steps=16", forks, playing(Plugger))
    assert world.run().completed
    liar_wei = fees_wei(world, liars_of(world))
    assert world.chain.fees_wei - liar_wei < liar_wei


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
def test_censoring_secrets_costs_over_ten_times_the_victims_fines(fork: int, held_blocks: int) -> None:
    """The attackers delay four reveals, then outbid them in every block.

    Bids must grow per block, also with forks.
    """
    forks = [f"chain.reorgs=[{{at_s: 1000000, depth: {fork}}}]"] if fork else []
    world = usual_world(
        PENALISING, "protocol.steps=5", "chain.profile=optimism", playing(Outbidder, LIARS), *forks
    )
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


def test_with_forks_a_delay_without_full_blocks_raises_the_priority_fee_at_most_once() -> None:
    """Blocks that are not yet final must not all count as full."""
    world = usual_world("peers.count=8", "protocol.steps=3", "chain.reorgs=[{at_s: 1000000, depth: 1}]")
    delay_calls(world, world.honest, 8 * world.chain.profile.block_time_s)
    assert world.run().completed
    receipts = [receipt for block in world.chain.blocks for receipt in block.receipts]
    assert max(receipt.priority_fee_wei for receipt in receipts) <= 4 * world.chain.profile.priority_fee_wei


class FreeFiller(Byzantine):
    """Fill the first seven blocks of each step, without a tip."""

    def acts_freely(self, powers: Powers) -> Any:
        while powers.contracts["ledger"].clock.phase < Phase.DONE:
            block = yield powers.next_block()
            for _ in range(7 * any(event.name == "StepOpened" for event in block.events)):
                call_nonsense(powers, tips=0)
                yield powers.next_block()


def test_blocks_full_of_cheaper_transactions_raise_the_priority_fee_at_most_once() -> None:
    """Attack: fill blocks without any priority fee while honest transactions are delayed."""
    world = usual_world("peers.count=8", "protocol.steps=2", playing(FreeFiller))
    profile = world.chain.profile
    delay_calls(world, world.honest, 8 * profile.block_time_s)
    assert world.run().completed
    honest = {world.job.terms.members[peer] for peer in world.honest}
    receipts = [receipt for block in world.chain.blocks for receipt in block.receipts if receipt.sender in honest]
    assert sum(block.gas_used > 0.98 * profile.gas_limit for block in world.chain.blocks) >= 7
    assert max(receipt.priority_fee_wei for receipt in receipts) <= 4 * profile.priority_fee_wei


class Latecomer(Byzantine):
    """Let all wait for one gradient in step 2; then fill seven blocks, from the end of a hold-up of eight on."""

    def sends_part(self, turn: Turn, receiver: int) -> bool:
        return turn.step != 2 or turn.peer != min(self.accomplices() & set(turn.contributors))

    def acts_freely(self, powers: Powers) -> Any:
        ledger: Any = powers.contracts["ledger"]
        peer: Any = powers._peer
        chain, profile, terms = powers._chain, powers._chain.profile, powers.deployment.terms
        refuse_requests(powers, self.accomplices())
        while (ledger.step(), ledger.phase()) != (2, Phase.REVEAL):
            yield powers.next_block()
        began_s, waiting_s = ledger.clock.began_s, terms.reveal_s / 2 - profile.inclusion_s() - 0.5
        if powers.index == min(self.accomplices() & set(chain.history.posted[2])):
            yield powers.sleep(began_s + waiting_s - powers.now_s)  # it counts, so that no liar has to rest
            powers.send(range(terms.n_peers), "GRADIENT", 2, peer.own_gradients[2])
        if powers.index == max(self.accomplices()):
            first = int(waiting_s // profile.block_time_s) + 1 + 8
            for block in range(first, first + 7):
                yield powers.sleep(began_s + (block - 0.6) * profile.block_time_s - powers.now_s)
                tips = [tx.priority_fee_wei for tx in chain.mempool.pending() if tx.call.function == "reveal"]
                call_nonsense(powers, max(tips, default=0) // profile.priority_fee_wei + 2)


def test_a_delay_of_eight_blocks_and_seven_full_blocks_make_no_secret_late() -> None:
    world = usual_world(NO_GRACE, "protocol.steps=5", playing(Latecomer, 4), "chain.profile=optimism")
    victims = sorted(world.honest)[:6]

    def is_held(message: Any) -> bool:
        call = message.content.call
        return message.sender in victims and call.function == "reveal" and call.args[0] == 3

    delay_some_calls(world.chain, 8 * world.chain.profile.block_time_s, is_held)
    assert world.run().completed
    opening = [block for block in world.chain.blocks if any(event.name == "StepOpened" for event in block.events)]
    assert opening[3].timestamp_s - opening[2].timestamp_s > 0.8 * world.job.terms.reveal_s
    assert not sidelined(world) & world.honest


class Buyer(Byzantine):
    """Fill seven blocks of step 2, from the end of a hold-up of eight on."""

    def acts_freely(self, powers: Powers) -> Any:
        ledger: Any = powers.contracts["ledger"]
        chain, profile = powers._chain, powers._chain.profile
        while (ledger.step(), ledger.phase()) != (2, Phase.COMMIT):
            yield powers.next_block()
        began_s = ledger.clock.began_s
        for block in range(9, 16):
            yield powers.sleep(began_s + (block - 0.6) * profile.block_time_s - powers.now_s)
            tips = [tx.priority_fee_wei for tx in chain.mempool.pending() if tx.call.function == "commit"]
            call_nonsense(powers, max(tips, default=0) // profile.priority_fee_wei + 2)


def test_a_delay_of_eight_blocks_and_seven_full_blocks_make_no_commitment_late() -> None:
    """The chain is slow here, so a deadline that is fixed in seconds would span too few blocks."""
    world = usual_world(NO_GRACE, "protocol.steps=4", playing(Buyer), "chain.block_time_s=12")
    victims = sorted(world.honest)[:4]

    def is_held(message: Any) -> bool:
        call = message.content.call
        return message.sender in victims and call.function == "commit" and call.args[0] == 2

    delay_some_calls(world.chain, 8 * 12, is_held)
    assert world.run().completed
    opening = [block for block in world.chain.blocks if any(event.name == "StepOpened" for event in block.events)]
    assert opening[3].number - opening[2].number > 15
    assert not sidelined(world) & world.honest
