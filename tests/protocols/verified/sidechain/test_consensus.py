"""Attackers withhold the sidechain's blocks, votes or certificates from some peers."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest

from contracts_model import Phase
from contracts_model.formats import read_mask
from simdfl.chain.block import Block
from simdfl.chain.channel import BLOCK_HEADER_BYTES, SIGNATURE_BYTES
from simdfl.errors import UserError
from simdfl.network import Message
from simdfl.network.strategies import STRATEGIES
from simdfl.parameters import SETTLE_S
from simdfl.peers.behaviour import Byzantine
from simdfl.peers.powers import Powers
from simdfl.units import HASH_BYTES
from tests.protocols.verified.sidechain.channel_liars import PLAN, Secretive, agree, locks, until_own_turn
from tests.support.interference import stay_offline_at
from tests.support.small_runs import (
    CHANNEL,
    COMMIT_S,
    build_small,
    default_channel,
    events,
    playing,
    removed,
    rested,
    run_small,
    seated_at,
)


@pytest.mark.slow
def test_the_sidechain_continues_if_the_first_peer_to_register_goes_offline() -> None:
    """It must not be the only proposer until the others have registered."""
    world = build_small(*CHANNEL, "protocol.steps=4", "contracts.assumed_byzantine=2")
    assert world.chain is not None
    usual = world.peers[0].device
    for other in world.peers[1:]:
        other.device = replace(usual, group_exp_s=15.0)  # it needs a while for its key

    def leave_first(block: Any) -> None:
        if any(event.name == "Registered" and event.fields["peer"] == 0 for event in block.events):
            world.network.set_down(0, True)
            for other in world.peers:
                other.device = usual

    world.chain.on_block.append(leave_first)
    world.run()
    assert world.chain.job.ledger.phase() == Phase.DONE  # type: ignore[attr-defined]


class Inventor(Byzantine):
    """Have others vote for a block that one has made up, to get a certificate for it."""

    def acts_freely(self, powers: Powers) -> Any:
        """Send it while they vote for the true one."""
        while True:
            number = (yield powers.next_block()).number
            invented = Block(number, 0, bytes(32), b"\1" * 32, 0, 0, (), ())
            powers.send([peer for peer in range(10) if peer != powers.index], "PROPOSAL", number, invented)


def test_nobody_votes_for_a_forged_block() -> None:
    world = build_small(playing(Inventor), *CHANNEL, "protocol.steps=2")
    voted, signatures, proposals = set(), set(), []

    def overhear(time_s: float, target: int, message: Message) -> None:
        if message.topic == "VOTE":
            voted.add(message.digest)
        elif message.topic == "CERTIFICATE":
            signatures.add((message.size_bytes - HASH_BYTES) // SIGNATURE_BYTES)
        elif message.topic == "PROPOSAL" and message.sender in world.honest:
            proposals.append(message.size_bytes - HASH_BYTES * len(message.content.receipts))

    world.network.transport.on_delivery = overhear
    assert world.run().completed
    assert world.chain is not None
    assert min(proposals) > BLOCK_HEADER_BYTES + 7 * SIGNATURE_BYTES, (
        "it carries the certificate of the block before"
    )
    assert voted <= {block.hash for block in world.chain.blocks}
    assert signatures == {7}, "three liars and half of the seven others could sign two different blocks"


def test_blocks_are_certified_despite_a_latency_of_one_second() -> None:
    """Votes take longer than the first collector's timeout, so later timeouts must grow."""
    channel = ("protocol.anchoring.policy=epoch", "contracts.deal_s=60", "beacon.epoch_outputs=14")
    world = build_small(*channel, "network.latency_ms=1000", "protocol.steps=1")
    world.env.at(100.0, lambda: None if events(world, "Locked") else pytest.fail("no block has got its votes"))
    world.run()


def test_a_proposers_outage_of_one_second_makes_no_dealer_late() -> None:
    world = build_small(*CHANNEL, "network.latency_ms=200", "protocol.steps=4")
    chain: Any = world.chain
    makers: list[int] = []

    def connect(is_down: bool) -> None:
        makers.append(chain.collectors(len(chain.blocks))[0] if is_down else makers[0])
        world.network.set_down(makers[0], is_down)

    def interrupt(block: Block) -> None:
        if not makers and any(event.name == "Dealt" for event in block.events):
            world.env.at(world.env.now, lambda: connect(True))
            world.env.at(world.env.now + 1.0, lambda: connect(False))

    world.chain.on_block.append(interrupt)
    result = world.run()
    assert makers
    assert result.completed
    assert not events(world, "Rests")


class Quiet(Byzantine):
    """Compute as all others do, and vote for no block."""

    def sends_vote(self, step: int, block: Block, peers: Sequence[int]) -> Sequence[int]:
        """Send it to nobody."""
        return []


def test_a_briefly_offline_peer_votes_on_the_pending_block_when_it_returns() -> None:
    """The attackers withhold their votes, so its vote is needed, and must arrive without a round of revoting."""
    world = build_small(playing(Quiet, 3), *CHANNEL, "protocol.steps=4")
    chain: Any = world.chain
    gossip, proposals = chain._gossip, []

    def interrupt(proposed: Any, leader: int) -> None:
        """Take one line for a second when somebody asks for votes on a block with secrets."""
        gossip(proposed, leader)
        if any(event.name == "Revealed" for event in proposed.events) and len(proposals) < 12:
            proposals.append(chain._rounds[proposed.number])
            victim = next(peer for peer in world.honest if peer != leader)
            world.network.set_down(victim, True)
            world.env.at(world.env.now + 1.0, lambda: world.network.set_down(victim, False))

    chain._gossip = interrupt
    assert world.run().completed
    assert len(proposals) > 3
    assert not any(proposal.tries for proposal in proposals)  # nobody had to ask a second time


class Barrier(Quiet):
    """Pass nothing on, either."""

    def relays(self, step: int, origin: int, neighbour: int) -> bool:
        return False


@pytest.mark.slow
def test_a_peer_requests_blocks_that_it_missed_while_its_honest_neighbours_were_offline() -> None:
    """Its own link works throughout, so it must not be ejected."""
    world = build_small(playing(Barrier, 2), *CHANNEL, "contracts.assumed_byzantine=2", "protocol.steps=16")
    near = {peer: world.honest & set(world.network.neighbours(peer)) for peer in world.honest}
    alone = min(near, key=lambda peer: len(near[peer]))
    stay_offline_at(world, near[alone], 80.0, "StepOpened", step=2)
    result = world.run()
    assert result.completed
    assert alone not in removed(result, "unseated", byzantine=False)


@pytest.mark.slow
def test_the_sidechain_continues_if_a_proposer_crashes_before_sending_its_certificate() -> None:
    world, silent = build_small(*CHANNEL, "protocol.steps=4"), set()
    assert world.chains is not None
    assert world.chains.base is not None
    broadcast = world.network.broadcast

    def fall_silent(message: Message, *hops: Any) -> None:
        opens = message.topic == "CERTIFICATE" and any(e.name == "StepOpened" for e in message.content.events)
        if opens and not silent:
            silent.add(message.sender)
            world.network.set_down(message.sender, True)
        broadcast(message, *hops)

    world.network.broadcast = fall_silent  # type: ignore[method-assign]
    world.run()
    base = [event for block in world.chains.base.blocks for event in block.events]
    assert {event.fields["peer"] for event in base if event.name == "Withdrawn"} == set(range(10)) - silent


@pytest.mark.slow
def test_five_collectors_that_discard_votes_do_not_halt_the_sidechain() -> None:
    """They sit where a back-off over single collectors would always pick one of them."""
    channel = ("protocol.anchoring.policy=epoch", "contracts.deal_s=60", "beacon.epoch_outputs=64")
    world = build_small(*channel, "peers.count=20", "contracts.assumed_byzantine=5", "protocol.steps=4")
    chain: Any = world.chain
    count, keepers = chain.count, set()

    def keep(number: int, voter: int, collector: int) -> None:
        """Let five peers keep the votes from the first secrets on, the first of whom has them now."""
        if not keepers and any(event.name == "Revealed" for event in chain.blocks[number - 1].events):
            keepers.update((collector + place) % 20 for place in (0, 2, 6, 10, 18))
        if collector not in keepers:
            count(number, voter, collector)

    chain.count = keep
    world.env.at(200.0, lambda: None if events(world, "StateAgreed") else pytest.fail("the channel stands still"))
    result = world.run()
    assert (len(keepers), result.completed, result.removals) == (5, True, [])
    assert rested(world) <= keepers


def test_a_block_is_certified_promptly_even_if_its_first_five_vote_collectors_are_byzantine() -> None:
    """Attackers can influence who collects by going offline briefly, so that choice must not matter."""
    channel = ("protocol.anchoring.policy=epoch", "contracts.deal_s=60", "beacon.epoch_outputs=64")
    world = build_small(*channel, "peers.count=20", "contracts.assumed_byzantine=5", "protocol.steps=2")
    chain: Any = world.chain
    count, keepers, times_s = chain.count, set(), []

    def keep(number: int, voter: int, collector: int) -> None:
        """Of one block, let the first five that collect votes together keep them: liars are always so lucky."""
        if any(
            event.name == "Output" and event.fields["output"] == 1 for event in chain.blocks[number - 1].events
        ):
            times_s.append(world.env.now)
            if collector in chain.collectors(number)[:5]:
                keepers.add(collector)
                return
        count(number, voter, collector)

    chain.count = keep
    world.env.at(
        300.0, lambda: None if events(world, "Committed")[20:] else pytest.fail("the channel stands still")
    )
    result = world.run()
    assert keepers
    assert max(times_s) - min(times_s) < SETTLE_S + 1.0
    assert (result.completed, result.removals, events(world, "Rests")) == (True, [], [])


class Locker(Byzantine):
    """Commit last, in a block of one's own; open one's secret when honest peers have."""

    def acts_freely(self, powers: Powers) -> Any:
        client: Any = powers._client
        submit, n = client.submit, powers.deployment.terms.n_peers
        env, is_first = powers._peer.env, powers.index == min(self.coalition.members)

        def later(contract: str, function: str, *args: Any, **more: Any) -> None:
            at_s = powers.now_s
            if function in ("commit", "attest") and args[0] in PLAN["steps"] and is_first:
                number = int(2 * at_s) + 6
                at_s = (number + (powers.index - number) % n) / 2 - 0.01
            elif function == "reveal" and args[0] - 1 in PLAN["steps"]:
                at_s += 8.0
            env.at(at_s, lambda: submit(contract, function, *args, **more))

        client.submit = later
        yield powers.next_block()

    def sends_part(self, turn: Any, receiver: int) -> bool:
        return turn.step not in PLAN["silent"]

    def shows_certificate(self, step: int, block: Block, peers: Sequence[int]) -> Sequence[int]:
        """Leave out some whose turn comes in the next 3 s, or only after 7 s."""
        if (locks(block) or 0) - 1 not in PLAN["steps"]:
            return peers
        turns = [(min(self.coalition.members) + place) % 16 for place in (1, 2, 3, 4, 5, 15)]
        victims = [peer for peer in turns if peer not in self.coalition.members][:4]
        return [peer for peer in peers if peer not in victims]


def run_lockers(steps: int, seed: int, locked: set[int], silent: set[int], *more: str, liar: Any = Locker) -> Any:
    """Return a world that has run: liars sit wherever chance has put them."""
    agree(steps=locked, silent=silent)
    world = default_channel(f"protocol.steps={steps}", playing(liar, 4), *more, seed=seed)
    assert world.run().completed
    return world


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2])
def test_withholding_a_certificate_from_four_peers_gets_none_of_them_suspended(seed: int) -> None:
    """It is that of the block that opens the gradient exchange."""
    world = run_lockers(6, seed, {2}, set())
    assert not rested(world) & world.honest


@pytest.mark.slow
def test_withholding_certificates_repeatedly_forces_no_skipped_update() -> None:
    """Attack: get four honest peers suspended that way, then withhold one's own gradients."""
    world = run_lockers(24, 1, set(range(0, 24, 4)), {step for step in range(24) if step % 4 == 2})
    counted = [len(read_mask(fields["counted"])) for fields in events(world, "Counted")]
    assert all(counted)


class Stingy(Locker):
    """Vote for no block a second time, and show nobody its certificate."""

    def sends_vote(self, step: int, block: Block, peers: Sequence[int]) -> Sequence[int]:
        is_first, self.voted = block.number > getattr(self, "voted", 0), block.number
        return peers if is_first else []


@pytest.mark.slow
def test_a_peer_gets_a_withheld_certificate_even_without_a_quorum_of_revotes() -> None:
    world = run_lockers(6, 1, {3}, set(), "faults=[{name: crash, count: 2, start_step: 1}]", liar=Stingy)
    assert len(rested(world) & world.honest) == 2


class Eclipser(Secretive):
    """Make all blocks of step 3; from its lock on, show them to all but the victims."""

    def is_secretive(self) -> bool:
        return self.history.open_step == 3

    def shows_block(self, step: int, block: Block, peers: Sequence[int]) -> Sequence[int]:
        left_out = PLAN["victims"] if step == 3 and 4 in self.history.dealers else ()
        return [peer for peer in peers if peer not in left_out]

    def acts_freely(self, powers: Powers) -> Any:
        history = self.history = powers._client.history
        while 3 not in history.randomness:
            yield powers.next_block()
        while 4 not in history.randomness and powers.contracts["ledger"].phase() < Phase.DONE:
            yield until_own_turn(powers)
            for _ in range(PLAN["calls"]):
                powers.call("treasury", "fund")


def run_eclipse(liar: type[Eclipser], calls: int = 1) -> Any:
    agree(victims=[1, 6, 11, 15], calls=calls)
    world = default_channel("peers.count=16", "protocol.steps=6", seated_at(liar, [0, 4, 8, 12]))
    return world, world.run()


@pytest.mark.slow
@pytest.mark.parametrize("calls", [1, 70])
def test_sending_blocks_to_only_a_quorum_gets_no_excluded_peer_fined(calls: int) -> None:
    """They must get the blocks from others, and admission control must not reject large ones."""
    world, _ = run_eclipse(Eclipser, calls)
    assert not events(world, "Fined")


class Hider(Byzantine):
    """In step 3 make a block, and pass it on to nobody, now or later."""

    def shows_block(self, step: int, block: Block, peers: Sequence[int]) -> Sequence[int]:
        return [] if step >= 3 else peers

    def acts_freely(self, powers: Powers) -> Any:
        while 3 not in powers._client.history.randomness:
            yield powers.next_block()
        yield until_own_turn(powers)
        powers.call("treasury", "fund")


@pytest.mark.slow
@pytest.mark.parametrize(("n", "liars"), [(12, [0, 6]), (18, [0, 6, 12])])
def test_a_block_that_is_sent_to_nobody_does_not_halt_the_sidechain(n: int, liars: list[int]) -> None:
    """The attackers are spaced so that every retry falls into a Byzantine proposer's round."""
    world = default_channel(f"peers.count={n}", "protocol.steps=8", seated_at(Hider, liars))
    assert world.run().completed, f"stood still for {world.chain.stopped_s:.0f} s"


class Ender(Eclipser):
    """And help to recover no secret."""

    def opened_share(self, output: int, dealer: int, share: bytes) -> None:
        return None


@pytest.mark.slow
def test_sending_blocks_to_only_a_quorum_and_withholding_shares_cannot_abort_the_job() -> None:
    _, result = run_eclipse(Ender)
    assert result.completed, (result.outcome, result.removals)


class Sleeper(Byzantine):
    """The first liar makes the block with a lock; the others are offline in their turns, three seconds later."""

    def names_missing(self, turn: Any, missing: Any) -> Any:
        return PLAN["victims"] if turn.step == 3 else missing

    def shows_certificate(self, step: int, block: Block, peers: Sequence[int]) -> Sequence[int]:
        return [peer for peer in peers if peer not in PLAN["victims"] or locks(block) != 4]

    def acts_freely(self, powers: Powers) -> Any:
        client: Any = powers._client
        submit, n, env = client.submit, powers.deployment.terms.n_peers, powers._peer.env

        def last(contract: str, function: str, *args: Any, **more: Any) -> None:
            at_s = powers.now_s
            if function in ("commit", "attest") and args[0] == 3 and powers.index == min(self.coalition.members):
                number = int(2 * at_s) + 6
                at_s = (number + (powers.index - number) % n) / 2 - 0.01
            env.at(at_s, lambda: submit(contract, function, *args, **more))

        client.submit = last
        while 4 not in client.history.dealers:
            yield powers.next_block()
        turn_s = (powers.index - min(self.coalition.members)) / 2
        if turn_s:
            yield powers.sleep(turn_s - 0.05)
            powers._peer.network.set_down(powers.index, True)
            yield powers.sleep(0.1)
            powers._peer.network.set_down(powers.index, False)


def run_sleepers(n: int, liars: list[int], victims: list[int], seed: int = 1) -> Any:
    """Nothing is hidden but one certificate; and no block is made while the victims lack it."""
    agree(victims=victims)
    world = default_channel(f"peers.count={n}", "protocol.steps=6", seated_at(Sleeper, liars), seed=seed)
    return world, world.run()


@pytest.mark.slow
def test_a_withheld_certificate_suspends_nobody_even_if_the_next_proposers_are_offline() -> None:
    """The attackers skip their rounds, so that none of them starts the collection of votes."""
    world, _ = run_sleepers(32, [0, *range(6, 14)], [1, 2, 3, 4, 5])
    assert not rested(world) & world.honest


class Stacker(Locker):
    """Keep the certificate of a lock from four peers. Just before all would vote again, hide a new block."""

    def shows_certificate(self, step: int, block: Block, peers: Sequence[int]) -> Sequence[int]:
        is_ours = (locks(block) or 0) - 1 in PLAN["steps"]
        return [peer for peer in peers if not (is_ours and peer in PLAN["victims"])]

    def shows_block(self, step: int, block: Block, peers: Sequence[int]) -> Sequence[int]:
        return [] if block.number == PLAN.get("hidden") else peers

    def names_missing(self, turn: Any, missing: Any) -> Any:
        return PLAN["victims"] if turn.step in PLAN["steps"] else missing

    def acts_freely(self, powers: Powers) -> Any:
        yield from super().acts_freely(powers)
        while powers.index == sorted(self.coalition.members)[1]:
            block = yield powers.next_block()
            if (locks(block) or 0) - 1 in PLAN["steps"]:
                PLAN["hidden"] = block.number + 1
                yield until_own_turn(powers)
                powers.call("treasury", "fund")


@pytest.mark.slow
@pytest.mark.parametrize(("n", "liars"), [(16, [0, 5, 11, 12]), (20, [0, 5, 11, 12, 13])])
def test_a_hidden_block_on_top_of_a_withheld_certificate_suspends_no_honest_peer(
    n: int, liars: list[int]
) -> None:
    """Attack: keep a certificate from four peers, and hide a new block just before all would vote again."""
    agree(steps={2}, silent=set(), victims=[1, 2, 3, 4])
    world = default_channel(f"peers.count={n}", "protocol.steps=5", seated_at(Stacker, liars))
    world.run()
    assert not rested(world) & world.honest


class Deserter(Byzantine):
    """Show a peer that was offline no block and no certificate."""

    def shows_block(self, step: int, block: Block, peers: Sequence[int]) -> Sequence[int]:
        return [peer for peer in peers if peer != 0]

    shows_certificate = shows_block


@pytest.mark.slow
def test_a_returning_peer_gets_its_missed_blocks_although_its_first_neighbours_are_byzantine() -> None:
    world = build_small(
        seated_at(Deserter, [1, 2, 3]), *CHANNEL, "topology={name: complete}", "protocol.steps=40"
    )
    channel: Any = world.chain
    stay_offline_at(world, [0], COMMIT_S + 10.0, "StepOpened", step=2)
    behind: list[int] = []

    def look() -> None:
        behind.append(len(channel.blocks) - channel.clients[0].head)

    world.network.on_return(0, lambda: [world.env.at(world.env.now + wait_s, look) for wait_s in (0.5, 4.0)])
    world.run()
    assert behind[0] > 5
    assert behind[1] <= 2


def after_a_run() -> tuple[Any, list[tuple[float, Message, int]]]:
    """Return a world whose job is over, and a list that will get time, message and target of all that is sent."""
    world = build_small(*CHANNEL, "topology={name: complete}", "protocol.steps=4")
    world.run()
    sent: list[tuple[float, Message, int]] = []

    def note(message: Message, peers: Sequence[int]) -> None:
        sent.extend((world.env.now, message, peer) for peer in peers)

    world.env.run(world.env.now + 10.0)
    world.network.send_each = note  # type: ignore[method-assign,assignment]
    return world, sent


def ask_for_blocks(world: Any, asker: int, giver: int, head: int, last: int) -> None:
    """Let a peer ask another one as if it had only so many blocks."""
    client = world.chain.clients[asker]
    head, client.head = client.head, head
    client._ask(giver, last)
    client.head = head


def test_a_peer_serves_only_blocks_that_it_has() -> None:
    world, sent = after_a_run()
    world.chain.clients[1].head = 2
    for giver in (1, 2):
        ask_for_blocks(world, 0, giver, 0, 5)
    world.env.run(world.env.now + 0.4)
    given = sorted((message.sender, message.step) for _, message, peer in sent if peer == 0)
    assert given == [(1, 1), (1, 2), (2, 1), (2, 2), (2, 3), (2, 4), (2, 5)]


def test_serving_old_blocks_takes_an_eighteenth_of_the_uplink() -> None:
    """Otherwise, requests for thousands of them could delay the peer's own transactions."""
    world, sent = after_a_run()
    for asker in [1, 2, 3] * 3:
        ask_for_blocks(world, asker, 0, 0, 10)
    world.env.run(world.env.now + 10.0)
    sent_bps = 8 * sum(message.size_bytes for _, message, _ in sent[:-1]) / (sent[-1][0] - sent[0][0])
    assert sent_bps == pytest.approx(world.network.conditions.up_bps[0] / 18)


def test_a_request_for_one_block_does_not_wait_behind_a_request_for_many() -> None:
    world, sent = after_a_run()
    ask_for_blocks(world, 1, 0, 0, 10)
    ask_for_blocks(world, 2, 0, 9, 10)
    ask_for_blocks(world, 1, 0, 0, 10)
    world.env.run(world.env.now + 10.0)
    assert [peer for _, _, peer in sent].index(2) <= 2


def test_responses_with_old_blocks_do_not_pile_up_while_their_sender_is_offline() -> None:
    world, sent = after_a_run()
    ask_for_blocks(world, 1, 0, 0, 10)
    world.network.set_down(0, True)
    world.env.run(world.env.now + 10.0)
    assert len(sent) == 1
    world.network.set_down(0, False)
    world.env.run(world.env.now + 10.0)
    assert [message.step for _, message, _ in sent] == [*range(1, 11)]


@pytest.mark.slow
def test_peers_that_missed_a_proposal_get_it_at_the_next_revote() -> None:
    """Their votes are needed for a quorum, and their own rounds as proposers are far away."""
    world = build_small(
        seated_at(Quiet, [*range(9)]), "peers.count=30", "contracts={}", CHANNEL[0], "protocol.steps=1"
    )
    channel: Any = world.chain
    for peer in (27, 28, 29):
        world.network.set_down(peer, True)
    world.network.transport.resume = lambda peer: None  # their connections are lost
    heads: list[int] = []
    world.env.at(4.5, lambda: [world.network.set_down(peer, False) for peer in (27, 28, 29)])
    for at_s in (4.4, 7.0):
        world.env.at(at_s, lambda: heads.append(channel.clients[20].head))
    world.run()
    assert heads[0] == 0 < heads[1]


class Whisperer(Byzantine):
    """Show a certificate to one honest peer only."""

    def shows_certificate(self, step: int, block: Block, peers: Sequence[int]) -> Sequence[int]:
        return [peer for peer in peers if peer == 5]


def test_a_certificate_that_one_honest_peer_has_reaches_all_without_new_votes() -> None:
    """At first there is only one block, whose Byzantine proposer sends the certificate to a single peer."""
    world = build_small(seated_at(Whisperer, [0, 1]), *CHANNEL, "protocol.steps=4")
    channel: Any = world.chain
    channel._take_over = lambda: None
    includes, heads = channel._includes, []
    channel._includes = lambda call: (
        includes(call) and (bool(heads) or (channel._leader, channel.blocks) == (0, []))
    )
    world.env.at(15.0, lambda: heads.extend(channel.clients[peer].head for peer in world.honest))
    world.run()
    assert heads == [1] * 8


def test_peers_that_have_left_are_removed_from_the_proposers() -> None:
    world, _ = run_small(*CHANNEL, "contracts.assumed_byzantine=2", "membership=[{count: 2, leave_step: 1}]")
    channel: Any = world.chain
    assert channel.roster == sorted(channel.history.seated) != list(range(10))


class NearOnly(Byzantine):
    """Make a block in each of one's turns, and send it and its certificate straight to just a quorum."""

    def shows_block(self, step: int, block: Block, peers: Sequence[int]) -> Sequence[int]:
        """Leave out the far ones."""
        return [peer for peer in peers if peer not in range(20, 30) or step < 1]

    shows_certificate = shows_block

    def acts_freely(self, powers: Powers) -> Any:
        """Commit last, just before one's turn. So the lock is in a block of one liar, and the next follows."""
        peer: Any = powers._peer
        submit, ledger, kept = peer.chain.submit, peer.contracts["ledger"], []

        def keep(contract: str, function: str, *args: Any, **more: Any) -> int:
            if function in ("commit", "attest") and powers.index == 0:
                kept.append((contract, function, *args))
                return 0
            return int(submit(contract, function, *args, **more))

        peer.chain.submit = keep
        yield powers.sleep(1.0)
        while ledger.phase() < Phase.DONE:
            yield until_own_turn(powers)
            if kept and ledger.awaited.mask() == 1 << powers.index:
                submit(*kept.pop())
            submit("court", "close", 0)  # it fails, but makes a block
            yield powers.sleep(1.0)


@pytest.mark.slow
def test_two_hidden_blocks_get_no_distant_peer_on_a_ring_suspended() -> None:
    """Catching up on two blocks must not add a second at every hop."""
    job = ("peers.count=30", "protocol.steps=6", "topology.name=ring", "learning.dataset.name=synthetic")
    world = default_channel(*job, seated_at(NearOnly, [0, 1]))
    world.run()
    assert not rested(world) & world.honest


def test_push_gossip_is_refused_on_the_sidechain() -> None:
    """It sends each transaction dozens of times, so even rate-limited attackers could saturate all links."""
    with pytest.raises(UserError, match="many times"):
        default_channel("network.gossip.name=push")


@pytest.mark.parametrize("name", ["announce_pull", "gossipsub"])
def test_the_sidechain_accepts_only_gossip_strategies_that_declare_sends_once(
    name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The attribute `sends_once` promises that a strategy does not send a peer the same message many times."""
    default_channel(f"network.gossip.name={name}")
    monkeypatch.delattr(STRATEGIES[name], "sends_once")
    with pytest.raises(UserError, match="many times"):
        default_channel(f"network.gossip.name={name}")


def test_links_too_slow_for_the_sidechain_are_refused_and_the_error_names_a_sufficient_bandwidth() -> None:
    """On slower ones, revotes would pile up and keep gradients from arriving in time."""
    job = ("peers.count=10", "protocol.steps=1")
    with pytest.raises(UserError, match="need links of") as refused:
        default_channel(*job, "network.uplink_mbps=0.01")
    least = str(refused.value).split("links of ")[1].split()[0]
    world = default_channel(*job, f"network.uplink_mbps={least}", f"network.downlink_mbps={least}")
    assert world.run().completed
    assert (rested(world), len(world.chain.history.counted[0])) == (set(), 10)
    with pytest.raises(UserError, match="need links of"):
        default_channel(*job, "faults=[{name: slow_link, count: 1, params: {share: 0.0001}}]")
