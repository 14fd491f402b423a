"""Attackers delay the sidechain's blocks.

Its clock, the block timestamps by which contracts measure deadlines, must stop meanwhile, so that no deadline
passes.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from itertools import pairwise
from typing import Any, cast

import pytest

from contracts_model import Call, Phase
from contracts_model.court import Kind
from simdfl.chain.block import Block
from simdfl.chain.channel import ChannelClient
from simdfl.chain.transaction import Transaction
from simdfl.errors import UserError
from simdfl.network import Message
from simdfl.parameters import CLOCK_RUNS_S, SETTLE_S
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.peers.powers import Powers
from simdfl.simulation import World
from tests.protocols.verified.sidechain.channel_liars import AWAY, PLAN, Secretive, agree, locks, until_own_turn
from tests.support.interference import stay_offline, stay_offline_at
from tests.support.small_runs import (
    build_small,
    default_channel,
    enough,
    events,
    liars_of,
    playing,
    rested,
    run_small,
    seated_at,
)


class Staller(Byzantine):
    """Vote for no block from when most secrets are open until their deadline, and then end the phase first."""

    def sends_part(self, turn: Turn, receiver: int) -> bool:
        """Let five peers open their secrets a second later than all others."""
        honest = [peer for peer in turn.roster if peer not in self.coalition.members]
        return turn.step != 3 or receiver not in honest[:5]

    def acts_freely(self, powers: Powers) -> Any:
        """Wait for the lock of output 4."""
        client: Any = powers._client
        while 4 not in client.history.dealers:
            block = yield powers.next_block()
        vote, until_s = client.vote, powers.contracts["ledger"].clock.deadline_s + 1
        client.vote = lambda new: vote(new) if new.number <= block.number or powers.now_s > until_s else None
        while not (yield powers.next_block()).receipts:  # the first one with calls gets no certificate
            pass
        while len(powers.open_secrets(4)) < len(client.history.dealers[4]) - 5:
            yield powers.sleep(0.02)
        powers.call("ledger", "advance")


@pytest.mark.slow
def test_withholding_block_votes_past_a_deadline_gets_no_peer_fined() -> None:
    """Three peers are offline, so blocks need the attackers' votes.

    The clock must stop while secrets are pending.
    """
    job = ("protocol.anchoring.policy=epoch", "peers.count=20", "contracts={}", "beacon.epoch_outputs=16")
    offline = "faults=[{name: crash, count: 3, start_step: 1}]"
    world, _ = run_small(playing(Staller, 5), *job, "protocol.steps=5", offline)
    assert world.chain.stopped_s > world.job.terms.reveal_s - 5
    assert not events(world, "Fined")


class LateVoter(Byzantine):
    """Vote for the block with a lock only after the deadline for secrets, just before a liar's turn."""

    def includes(self, step: int, sender: int, function: str) -> bool:
        """Leave out five secrets: they have waited for less than 3 s."""
        return not (step == 3 and function == "reveal" and sender in self.coalition.notes.get("victims", ()))

    def acts_freely(self, powers: Powers) -> Any:
        client: Any = powers._client
        while 4 not in client.history.dealers:
            block = yield powers.next_block()
        liars = self.coalition.members
        self.coalition.notes["victims"] = [p for p in client.history.dealers[4] if p not in liars][: len(liars)]
        vote, client.vote = client.vote, lambda new: None  # its own vote
        roster, number = sorted(client.history.seated), 2 * (powers.contracts["ledger"].clock.deadline_s + 2)
        while roster[number % len(roster)] not in liars:
            number += 1
        yield powers.sleep(number / 2 - 0.5 - powers.now_s)
        client.vote = vote
        vote(client.blockchain.blocks[block.number - 1])
        yield powers.sleep(0.48)
        if powers.index == roster[number % len(roster)]:
            powers.call("ledger", "advance")


@pytest.mark.slow
@pytest.mark.parametrize(("peers", "liars", "offline"), [(20, 5, 3), (16, 4, 2)])
def test_delaying_the_block_that_opens_the_reveal_phase_gets_no_peer_fined(
    peers: int, liars: int, offline: int
) -> None:
    """Attack: certify it only after the reveal deadline, and censor some secrets in the next block."""
    job = ("protocol.anchoring.policy=epoch", f"peers.count={peers}", "contracts={}", "beacon.epoch_outputs=16")
    away = f"faults=[{{name: crash, count: {offline}, start_step: 1}}]"
    world, _ = run_small(playing(LateVoter, liars), *job, "protocol.steps=6", away, seed=2)
    assert not events(world, "Fined")
    assert world.chain.stopped_s > world.job.terms.reveal_s


def conspire(world: Any, plan: Any) -> None:
    """Let liars make only the blocks of their plan."""
    liars, take = liars_of(world), world.chain._take

    def propose(found: Any) -> None:
        """A liar whose turn it is makes no block, unless the plan has one."""
        if found.maker not in liars or not plan["is_on"] or found.at_s == plan["due_s"]:
            take(found)

    world.chain._take = propose


class Relay(Secretive):
    """Whenever dealing begins, make three blocks, each just before others would collect its votes."""

    def includes(self, step: int, sender: int, function: str) -> bool:
        return not PLAN["is_on"] or sender in self.coalition.members or function == PLAN.get("move")

    def acts_freely(self, powers: Powers) -> Any:
        client: Any = powers._client
        n, submit, held = powers.deployment.terms.n_peers, client.submit, []
        first = PLAN["first"]
        # Nothing but the plan: the first liar registers last, in a block of its own.
        client.submit = lambda contract, function, *args, **more: (
            held.append((args, more)) if function == "register" else None
        )

        def at(time_s: float) -> Any:
            return powers.sleep(max(0.0, time_s - 0.01 - powers.now_s))

        def is_mine(time_s: float) -> bool:
            return round(2 * time_s) % n == powers.index

        yield powers.sleep(3.0)
        t0 = (first + 2 * n) / 2
        if powers.index == first:
            yield at(t0)
            PLAN.update(is_on=True, due_s=t0)
        submit("registry", "register", *held[0][0], **held[0][1])
        while powers.contracts["ledger"].phase() < Phase.COMMIT:
            for after_s, move in PLAN["moves"]:
                yield at(t0 + after_s - PLAN["lead_s"] * (move == "tell"))
                if move == "tell" and powers.index == first:  # so this honest leader lets nobody collect votes
                    certificate = client.blockchain.certificate(client.blockchain.blocks[-1], first)
                    powers._peer.network.send(certificate, round(2 * (t0 + after_s)) % n)
                elif move != "tell" and is_mine(t0 + after_s):
                    PLAN.update(due_s=t0 + after_s, move=move)
                    submit(*(("ledger", "advance") if move == "advance" else ("treasury", "fund")))
            t0 += PLAN["moves"][-1][0]
        PLAN["is_on"] = False


OF_16 = [(3.0, "tell"), (4.0, "block"), (7.0, "block"), (20.0, "block"), (23.0, "block"), (24.0, "advance")]


OF_24 = [(3.5, "block"), (6.5, "block"), (22.5, "block"), (24.0, "advance")]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("peers", "liars", "moves"), [(16, [1, 8, 9, 15], OF_16), (24, [1, 7, 8, 14, 20, 21, 22], OF_24)]
)
def test_a_series_of_slow_blocks_during_dealing_cannot_abort_the_job(peers: int, liars: Any, moves: Any) -> None:
    """Attackers chain their proposals whenever dealing begins, to make every honest transcript late."""
    agree(is_on=False, first=1, moves=moves, lead_s=0.065)
    relay = seated_at(Relay, liars)
    world = default_channel(
        f"contracts.assumed_byzantine={len(liars)}", f"peers.count={peers}", "protocol.steps=20", relay
    )
    assert world.job.terms.byzantine == len(liars)
    conspire(world, PLAN)
    assert world.run().completed


class Seer(Byzantine):
    """Hold up the block with a lock, and then the one that says that all honest secrets are missing."""

    def includes(self, step: int, sender: int, function: str) -> bool:
        return not (step == 3 and function == "reveal" and sender not in self.coalition.members)

    def acts_freely(self, powers: Powers) -> Any:
        client: Any = powers._client
        ledger: Any = powers.contracts["ledger"]
        while 4 not in client.history.dealers:
            block = yield powers.next_block()
        vote, client.vote = client.vote, lambda new: None
        roster, number = sorted(client.history.seated), 2 * (ledger.clock.deadline_s + 2)
        while roster[number % len(roster)] not in self.coalition.members:
            number += 1
        yield powers.sleep(number / 2 - 0.5 - powers.now_s)
        vote(client.blockchain.blocks[block.number - 1])
        yield powers.sleep(0.48)
        if powers.index == roster[number % len(roster)]:
            powers.call("ledger", "advance")
        yield powers.sleep(powers.deployment.terms.recover_s / 2 + 2.05)
        client.vote = vote
        vote(client.blockchain.blocks[-1])


@pytest.mark.slow
def test_delaying_two_blocks_does_not_expose_future_beacon_outputs() -> None:
    """Attack: censor all honest secrets and delay the next block, so that peers reconstruct each
    other's packed ones.
    """
    job = ("protocol.anchoring.policy=epoch", "peers.count=20", "contracts={}", "beacon.epoch_outputs=16")
    away = "faults=[{name: crash, count: 3, start_step: 1}]"
    world = build_small(playing(Seer, 5), *job, "protocol.steps=8", away)
    liars, shares = liars_of(world), {}

    def overhear(time_s: float, target: int, message: Message) -> None:
        if message.topic == "SHARE" and target in liars and message.sender not in liars:
            shares.setdefault(divmod(message.step, 20), set()).add(message.sender)

    world.network.transport.on_delivery = overhear
    assert world.run().completed
    terms, history = world.job.terms, world.chain.history
    known = {dealer for (_, dealer), who in shares.items() if len(who) + len(liars) >= terms.threshold(20)}
    served = range(5, terms.packing(20))  # one sharing has the secrets of outputs 0 to 7
    foreseen = [output for output in served if set(history.dealers[output]) <= known | liars]
    assert not foreseen


MOMENTS = {
    "dealing": lambda event: event.name == "EpochOpened" and event.fields["epoch"] == 1,
    "committing": lambda event: event.name == "StepOpened" and event.fields["step"] == 3,
    "the end": lambda event: event.name == "Phase" and event.fields["phase"] == Phase.DONE,
}


@pytest.mark.parametrize("moment", MOMENTS)
@pytest.mark.slow
def test_a_job_resumes_without_penalties_after_a_block_stalls_beyond_every_deadline(
    moment: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    job = ("protocol.anchoring.policy=epoch", "contracts={}", "beacon.epoch_outputs=8", "protocol.steps=12")
    world, vote, held = build_small(*job), ChannelClient.vote, {}
    channel = world.chain

    def hold_next(block: Block) -> None:
        if any(map(MOMENTS[moment], block.events)):
            held[block.number + 1] = world.env.now + 300.0
            channel.clients[0].submit("treasury", "fund")

    def vote_late(client: ChannelClient, block: Block) -> None:
        if world.env.now > held.get(block.number, 0.0):
            vote(client, block)

    channel.on_block.append(hold_next)
    monkeypatch.setattr(ChannelClient, "vote", vote_late)
    includes = channel._includes
    monkeypatch.setattr(
        channel,
        "_includes",
        lambda call: includes(call) and (len(channel.blocks) + 1 not in held or call.call.function == "fund"),
    )
    assert (world.run().completed, channel.stopped_s > 250.0) == (True, True)
    assert not events(world, "Rests") + events(world, "DealingReopened")
    assert len(events(world, "Withdrawn")) == 10


class Ticker(Secretive):
    """When the time for dealing ends, make a block in each of one's turns; only accomplices get certificates."""

    def acts_freely(self, powers: Powers) -> Any:
        client: Any = powers._client
        epoch = PLAN["epoch"]
        while epoch not in client.history.dealing_ends:
            yield powers.next_block()
        yield powers.sleep(max(0.0, client.when_s(client.history.dealing_ends[epoch]) - 10.0 - powers.now_s))
        PLAN["is_on"] = True
        while epoch * powers.deployment.terms.epoch_outputs not in client.history.dealers:
            yield until_own_turn(powers)
            if powers.contracts["ledger"].phase() >= Phase.DONE:
                break
            powers.call("treasury", "fund")
        PLAN["is_on"] = False


def run_tickers(n: int, liars: list[int], epoch: int, steps: int, seed: int = 1) -> Any:
    agree(is_on=False, epoch=epoch)
    ticker = seated_at(Ticker, liars)
    world = default_channel(
        f"peers.count={n}",
        f"protocol.steps={steps}",
        ticker,
        seed=seed,
    )
    submit = world.chain.clients[liars[0]].submit
    world.chain.clients[liars[0]].submit = lambda contract, function, *args, **more: (
        None if (function, args[:1]) == ("deal", (epoch,)) else submit(contract, function, *args, **more)
    )
    return world, world.run()


@pytest.mark.slow
def test_repeated_short_stops_of_the_sidechain_clock_do_not_keep_peers_from_confirming_transcripts() -> None:
    """Their wait for an attacker's missing transcript must still end."""
    world, result = run_tickers(16, [0, 4, 8, 12], 0, 6)
    assert result.completed, events(world, "Aborted")


class Quitter(Byzantine):
    """Vote for no block after the end of the job."""

    has_quit = False

    def sends_vote(self, step: int, block: Block, peers: Sequence[int]) -> Sequence[int]:
        return [] if self.has_quit else peers

    def acts_freely(self, powers: Powers) -> Any:
        while not powers._peer.over.triggered:
            yield powers.next_block()
        self.has_quit = True
        powers.call("treasury", "fund")


@pytest.mark.slow
def test_a_run_terminates_if_its_sidechain_halts_after_the_last_step() -> None:
    away = "faults=[{name: crash, count: 2, start_step: 3}]"
    world = default_channel("protocol.steps=4", playing(Quitter, 4), away)

    def give_up() -> None:
        raise AssertionError("the run goes on long after the base chain has paid all back")

    world.chain.env.at(2.5 * world.chains.base.job.anchor.window_s, give_up)
    world.run()


class Patient(Secretive):
    """Vote for the block with a lock only after 20 s, and only to accomplices; show it to all but four."""

    def names_missing(self, turn: Any, missing: Any) -> Any:
        return PLAN.get("victims", ()) if turn.step == 3 else missing

    def sends_vote(self, step: int, block: Block, peers: Sequence[int]) -> Sequence[int]:
        if locks(block) != 4:
            return peers
        is_time = self.powers.now_s >= PLAN.setdefault("until_s", self.powers.now_s + PLAN["hold_s"])
        return self.among_us(peers) if is_time else []

    def acts_freely(self, powers: Powers) -> Any:
        self.powers, client = powers, cast(Any, powers._client)
        chain, network, liars = client.blockchain, powers._peer.network, self.coalition.members
        submit = client.submit

        def open_late(contract: str, function: str, *args: Any, **more: Any) -> None:
            wait_s = 10.0 * (function == "reveal" and args[0] == 4)
            chain.env.at(powers.now_s + wait_s, lambda: submit(contract, function, *args, **more))

        client.submit = open_late
        while 4 not in client.history.dealers:
            block = yield powers.next_block()
        PLAN["victims"] = [p for p in client.history.posted[3] if p not in liars][:4]
        while client.head < block.number:
            yield powers.sleep(0.05)
        for peer in set(range(20)) - set(PLAN["victims"]):
            network.send(chain.certificate(chain.blocks[block.number - 1], powers.index), peer)


def run_patient(hold_s: float, seed: int) -> Any:
    agree(hold_s=hold_s)
    world = default_channel("peers.count=20", "protocol.steps=6", playing(Patient, 5), AWAY, seed=seed)
    assert world.run().completed
    return world


@pytest.mark.slow
def test_a_long_delayed_certificate_hidden_from_four_peers_gets_none_of_them_suspended() -> None:
    """Attack: stall a block until peers have backed off, then send its certificate to all but the victims."""
    world = run_patient(20.0, seed=1)
    assert not rested(world) & set(PLAN["victims"])


class Blinker(Byzantine):
    """From step 3 on vote for no block, and certify none."""

    def sends_vote(self, step: int, block: Block, peers: Sequence[int]) -> Sequence[int]:
        PLAN["is_on"] = step >= 3
        return [] if PLAN["is_on"] else peers

    shows_certificate = sends_vote


def run_blinkers(n: int, liars: int, victims: int, seed: int = 1) -> Any:
    """Liars interrupt honest lines for 0.2 s whenever all are about to collect votes: they know that time."""
    agree(is_on=False, blinks=0)
    world = default_channel(f"peers.count={n}", "protocol.steps=8", playing(Blinker, liars), seed=seed)
    chain, network, env, bad = world.chain, world.network, world.env, liars_of(world)

    def blink() -> None:
        env.at(env.now + 0.5, blink)
        last, due_s = chain._rounds.get(len(chain.blocks)), round(2 * env.now + 0.2) / 2
        if PLAN["is_on"] and not last.certified and due_s - last.since_s >= 3.0 * (1 + last.tries // 2):
            leader = chain.roster[round(2 * due_s) % len(chain.roster)]
            PLAN["blinks"] += 1
            for peer in sorted(world.honest - {leader})[:victims]:
                network.set_down(peer, True)
                env.at(env.now + 0.2, lambda peer=peer: network.set_down(peer, False))

    count = chain.count
    chain.count = lambda number, voter, collector: (
        None if PLAN["is_on"] and collector in bad else count(number, voter, collector)
    )
    env.at(0.4, blink)
    return world, world.run()


@pytest.mark.slow
def test_brief_outages_at_every_revote_do_not_halt_the_sidechain() -> None:
    """Attack: withhold one's own votes, and interrupt two honest links for 0.2 s whenever peers vote again."""
    world, result = run_blinkers(16, 4, 2)
    assert result.completed
    assert world.chains.base.job.anchor.is_settled


class Snail(Byzantine):
    """Make a block in each of one's turns while steps are made; send nobody a block, a vote or a certificate."""

    def shows_block(self, step: int, block: Block, peers: Sequence[int]) -> Sequence[int]:
        return []

    sends_vote = shows_certificate = shows_block

    def acts_freely(self, powers: Powers) -> Any:
        ledger: Any = powers.contracts["ledger"]
        while ledger.phase() < Phase.DONE:
            yield until_own_turn(powers)
            if ledger.phase() >= Phase.COMMIT:
                powers.call("treasury", "fund")


@pytest.mark.slow
@pytest.mark.parametrize("liars", [[0, 1, 2, 3, 4, 5], [0, 7, 14]])
def test_hidden_blocks_cannot_make_the_sidechain_miss_its_settlement_deadline_on_the_base_chain(
    liars: list[int],
) -> None:
    """No block may stop the sidechain's clock for longer than `SETTLE_S` plus a second, even with six consecutive
    Byzantine proposers.
    """
    world = default_channel("peers.count=21", "protocol.steps=6", seated_at(Snail, liars))
    channel, stops_s = world.chain, []
    channel.on_block.append(lambda block: stops_s.append(channel.stopped_s))
    assert world.run().completed
    assert 2.0 < max(later - earlier for earlier, later in pairwise(stops_s)) < SETTLE_S + 1.0
    assert stops_s[-1] < 4 * len(stops_s) * CLOCK_RUNS_S
    assert world.chains.base.job.anchor.is_settled


@pytest.mark.slow
def test_the_shortest_allowed_reveal_deadline_covers_blocks_that_attackers_hide() -> None:
    """After the delayed block that opens the phase, there must still be time to wait for gradients."""
    with pytest.raises(UserError, match="reveal_s") as refusal:
        default_channel("contracts.reveal_s=1")
    least_s = enough(refusal.value)["reveal_s"]
    world = default_channel("protocol.steps=5", f"contracts.reveal_s={least_s}", seated_at(Snail, [0, 4, 8, 12]))
    world.run()
    assert not rested(world) & world.honest
    assert all(fields["counted"] for fields in events(world, "Counted"))


class Sitter(Byzantine):
    """While two peers are away, have a block made just before a phase is overdue, and be silent for a while."""

    def acts_freely(self, powers: Powers) -> Any:
        client: Any = powers._client
        while 1 not in client.history.randomness:
            yield powers.next_block()
        yield powers.sleep(client.when_s(powers.contracts["ledger"].clock.deadline_s) + 0.1 - powers.now_s)
        powers.call("treasury", "fund")
        submit = client.submit
        client.submit = lambda *call, **more: None if call[1] == "advance" else submit(*call, **more)
        yield powers.sleep(0.3)
        powers._peer.network.set_down(powers.index, True)
        yield powers.sleep(5135.0)
        powers._peer.network.set_down(powers.index, False)
        client.submit = submit


@pytest.mark.slow
def test_peers_lose_no_transactions_while_the_sidechain_is_halted_for_over_an_hour() -> None:
    """Their retries must not overflow the mempool, where a dropped transaction would block all later ones."""
    away = "faults=[{name: crash, count: 2, start_step: 1}]"
    world = default_channel("protocol.steps=3", "contracts.vote_s=20", playing(Sitter, 4), away)
    assert (world.run().completed, events(world, "Fined")) == (True, [])
    assert world.chain.stopped_s > 5000.0
    assert len(events(world, "Withdrawn")) == 14
    assert world.chains.base.job.anchor.is_settled


class TurnTaker(Byzantine):
    """End a phase for secrets as soon as it is overdue, before the secrets of three peers."""

    def puts_last(self, step: int, sender: int, function: str) -> bool:
        """Leave no call out."""
        return function == "reveal" and sender in sorted(set(range(10)) - self.coalition.members)[:3]

    def acts_freely(self, powers: Powers) -> Any:
        """Call just before the deadline, so that the call waits for one's own block."""
        ledger: Any = powers.contracts["ledger"]
        while (ledger.step(), ledger.phase()) != (2, Phase.REVEAL):
            yield powers.next_block()
        yield powers.sleep(ledger.clock.deadline_s - powers.now_s)
        powers.call("ledger", "advance")


@pytest.mark.parametrize("part_of_a_turn", [0.04, 1.0])
def test_no_deadline_passes_while_every_proposer_is_offline_in_its_round(part_of_a_turn: float) -> None:
    """Otherwise, an attacker could propose the first block after the deadline, and make pending secrets late."""
    world = default_channel(playing(TurnTaker), "peers.count=10", "protocol.steps=4")
    chain, [liar], round_s = world.chain, liars_of(world), world.chain.profile.block_time_s

    def interrupt(block: Block) -> None:
        if any(event.name == "Locked" and event.fields["output"] == 3 for event in block.events):
            last = int((world.env.now + world.job.terms.reveal_s + 3) / round_s)
            last += (liar - last) % 10  # the liar's turn ends the attack
            for turn in range(int(world.env.now / round_s) + 1, last):
                away = partial(stay_offline, world, turn % 10, part_of_a_turn * round_s + 0.02)
                world.env.at(turn * round_s - 0.01, away)

    chain.on_block.append(interrupt)
    assert world.run().completed
    assert not events(world, "Fined")
    assert (chain.stopped_s > world.job.terms.reveal_s / 2) == (part_of_a_turn == 1.0)
    assert all(before.timestamp_s <= after.timestamp_s for before, after in pairwise(chain.blocks))


def slowness(world: World, from_s: float = 100.0, until_s: float = 200.0) -> float:
    """Return how many times slower than real time the clock of the blocks is; 1 if the job is done before."""
    stopped_s: list[float] = []

    def stop() -> None:
        stopped_s.append(world.chain.stopped_s)
        raise TimeoutError

    world.env.at(from_s, lambda: stopped_s.append(world.chain.stopped_s))
    world.env.at(until_s, stop)
    with suppress(UserError):
        assert world.run().completed
        return 1.0
    first_s, last_s = stopped_s  # nothing else has ended the run
    return (until_s - from_s) / max(1e-9, until_s - from_s - (last_s - first_s))


class Freezer(Secretive):
    """From step 2 on, commit to nothing, keep a call overdue, and make a block at the very end of each turn."""

    def acts_freely(self, powers: Powers) -> Any:
        """Go offline for the rest of one's turns."""
        client: Any = powers._client
        chain, ledger, submit = client.blockchain, client.blockchain.job.ledger, client.submit
        while ledger.step() < 2:
            yield powers.next_block()
        PLAN["is_on"] = True
        client.submit = lambda *call, **more: None if call[1] == "commit" else submit(*call, **more)
        call = Call(powers.keypair.address, "treasury", "fund")
        stuck = client._signed(Transaction(call, chain.job.calldata(call), 10**6, 100_000, 0, 0))
        client._post(stuck)
        while not powers._peer.over.triggered:
            yield until_own_turn(powers)
            powers.call("treasury", "fund")
            yield powers.sleep(0.005)
            client._network.set_down(powers.index, True)
            yield powers.sleep(0.504)
            client._network.set_down(powers.index, False)


def test_making_proposers_miss_their_rounds_slows_the_sidechain_clock_by_less_than_a_factor_of_five() -> None:
    """Attack: hide each block from the next proposers and add another, so that no deadline ever passes.

    Block timestamps must still advance at over a fifth of the rate of simulated time.
    """
    agree(is_on=False)
    world = default_channel(seated_at(Freezer, [0, 4, 8, 12]), "protocol.steps=8")
    assert slowness(world, 60.0, 110.0) < 5


def test_a_crashed_proposer_does_not_stop_the_sidechain_clock_while_no_transaction_is_overdue() -> None:
    """Over the whole job, block timestamps must fall less than a second behind simulated time."""
    world = default_channel(
        "peers.count=10", "protocol.steps=3", "faults=[{name: crash, count: 1, start_step: 1}]"
    )
    assert world.run().completed
    assert world.chain.stopped_s < 1.0


class Abstainer(Secretive):
    """From step 2 on, keep the votes on one's own block, and give none."""

    def shows_certificate(self, step: int, block: Block, peers: Sequence[int]) -> Sequence[int]:
        """Show nobody."""
        return [] if PLAN["is_on"] else peers

    sends_vote = shows_certificate

    def acts_freely(self, powers: Powers) -> Any:
        """Make a block."""
        ledger: Any = powers.contracts["ledger"]
        while ledger.step() < 2:
            yield powers.next_block()
        yield until_own_turn(powers)
        PLAN["is_on"] = True
        powers.call("treasury", "fund")


@pytest.mark.slow
def test_a_peer_that_is_briefly_offline_at_the_start_of_every_round_still_votes() -> None:
    """The attackers withhold their votes, so the sidechain would halt without those of two such peers."""
    agree(is_on=False)
    world = default_channel(playing(Abstainer, 4), "protocol.steps=4")
    for number in range(1, 400):
        for peer in sorted(world.honest)[:2]:
            world.env.at(number / 2 - 0.0005, partial(stay_offline, world, peer, 0.001))
    assert slowness(world) < 5


class Plaintiff(Byzantine):
    """Accuse peer 5, and hold the channel up for an hour as soon as the case is open."""

    def votes(self, case: dict[str, Any], guilty: Sequence[int]) -> None:
        """Never say more than that one was shown nothing."""

    def acts_freely(self, powers: Powers) -> Any:
        history = powers._client.history
        while 3 not in history.randomness:
            yield powers.next_block()
        if powers.index == 0:
            powers.call("court", "accuse", int(Kind.GRADIENT), 1, 5)
        while not history.open_cases:
            yield powers.next_block()
        yield powers.sleep(1.0)
        powers._peer.network.set_down(powers.index, True)
        yield powers.sleep(3600.0)
        powers._peer.network.set_down(powers.index, False)


@pytest.mark.slow
def test_a_challenged_peer_that_is_offline_only_while_the_sidechain_clock_is_stopped_is_not_ejected() -> None:
    """The voters' back-off must not grow meanwhile, so that they request its evidence again in time."""
    world = default_channel("protocol.steps=8", "learning.privacy.data=private", seated_at(Plaintiff, [0, 4, 8]))
    stay_offline_at(world, [5], 3000.0, "Hearing", hearing=1)

    def stop_the_channel() -> Any:
        while not world.peers[1].history.open_cases:
            yield world.env.sleep(1.0)
        for peer in (6, 7, 9, 10):
            stay_offline(world, peer, 3600.0)

    world.env.process(stop_the_channel())
    result = world.run()
    assert world.chain.stopped_s > 3000.0
    assert [removal["peer"] for removal in result.removals if not removal["byzantine"]] == []
