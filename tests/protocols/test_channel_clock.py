"""Liars that make use of the clock of the peers' own channel, which stands still while they hold a block up."""

from __future__ import annotations

from typing import Any

import pytest
from small_runs import default_channel, events, liars_of, playing, rested, seated_at

from contracts_model import Phase
from simdfl.network import Message
from simdfl.peers.behaviour import Byzantine
from simdfl.peers.powers import Powers

PLAN: dict[str, Any] = {}
"""What the liars of a test have agreed on."""


class Ticker(Byzantine):
    """When the time for dealing ends, make a block in each of one's turns; only accomplices get certificates."""

    def acts_freely(self, powers: Powers) -> Any:
        client: Any = powers._client
        epoch = PLAN["epoch"]
        while epoch not in client.history.dealing_ends:
            yield powers.next_block()
        yield powers.sleep(max(0.0, client.when_s(client.history.dealing_ends[epoch]) - 10.0 - powers.now_s))
        PLAN["is_on"] = True
        while epoch * powers.deployment.terms.epoch_outputs not in client.history.dealers:
            roster, number = client.blockchain.roster(), int(2 * powers.now_s + 0.1) + 1
            while roster[number % len(roster)] != powers.index:
                number += 1
            yield powers.sleep(number / 2 - 0.01 - powers.now_s)
            if powers.contracts["ledger"].phase() >= Phase.DONE:
                break
            powers.call("treasury", "fund")
        PLAN["is_on"] = False


def run_tickers(n: int, liars: list[int], epoch: int, steps: int, seed: int = 1) -> Any:
    PLAN.clear()
    PLAN.update(is_on=False, epoch=epoch)
    ticker = seated_at(Ticker, liars)
    world = default_channel(f"peers.count={n}", f"protocol.steps={steps}", ticker, seed=seed)
    broadcast, submit = world.network.broadcast, world.chain.clients[liars[0]].submit

    def tell_accomplices(message: Message, *hops: Any) -> None:
        if message.sender in liars and message.topic == "CERTIFICATE" and PLAN["is_on"]:
            for liar in liars:
                world.network.send(message, liar)
        else:
            broadcast(message, *hops)

    world.network.broadcast = tell_accomplices
    world.chain.clients[liars[0]].submit = lambda contract, function, *args, **more: (
        None if (function, args[:1]) == ("deal", (epoch,)) else submit(contract, function, *args, **more)
    )
    return world, world.run()


def test_who_stops_the_clock_again_and_again_does_not_keep_others_from_confirming() -> None:
    world, result = run_tickers(16, [0, 4, 8, 12], 0, 6)
    assert result.completed, events(world, "Aborted")


class Quitter(Byzantine):
    """Vote for no block after the end of the job."""

    def acts_freely(self, powers: Powers) -> Any:
        client: Any = powers._client
        while not powers._peer.over.triggered:
            yield powers.next_block()
        client.vote = lambda block: None
        powers.call("treasury", "fund")


def test_a_run_ends_whose_channel_stops_after_the_last_step() -> None:
    away = "faults=[{name: crash, count: 2, start_step: 3}]"
    world = default_channel("protocol.steps=4", playing(Quitter, 4), away)

    def give_up() -> None:
        raise AssertionError("the run goes on long after the base chain has paid all back")

    world.chain.env.at(30_000.0, give_up)
    world.run()


AWAY = "faults=[{name: crash, count: 3, start_step: 1}]"


class Patient(Byzantine):
    """Vote for the block with a lock only after 20 s, and only to accomplices; show it to all but four."""

    def names_missing(self, turn: Any, missing: Any) -> Any:
        return PLAN.get("victims", ()) if turn.step == 3 else missing

    def acts_freely(self, powers: Powers) -> Any:
        client: Any = powers._client
        chain, network, liars = client.blockchain, powers._peer.network, self.coalition.members
        vote, submit, send_each = client.vote, client.submit, network.send_each

        def vote_late(block: Any) -> None:
            if not any(e.name == "Locked" and e.fields["output"] == 4 for e in block.events):
                vote(block)
            elif powers.now_s >= PLAN.setdefault("until_s", powers.now_s + PLAN["hold_s"]):
                network.send_each = lambda message, to: send_each(message, [p for p in to if p in liars])
                vote(block)
                network.send_each = send_each

        def open_late(contract: str, function: str, *args: Any, **more: Any) -> None:
            wait_s = 10.0 * (function == "reveal" and args[0] == 4)
            chain.env.at(powers.now_s + wait_s, lambda: submit(contract, function, *args, **more))

        client.vote, client.submit = vote_late, open_late
        while 4 not in client.history.dealers:
            block = yield powers.next_block()
        PLAN["victims"] = [p for p in client.history.posted[3] if p not in liars][:4]
        while client.head < block.number:
            yield powers.sleep(0.05)
        for peer in set(range(20)) - set(PLAN["victims"]):
            network.send(chain.certificate(chain.blocks[block.number - 1], powers.index), peer)


def run_patient(hold_s: float, seed: int) -> Any:
    PLAN.clear()
    PLAN.update(hold_s=hold_s)
    world = default_channel("peers.count=20", "protocol.steps=6", playing(Patient, 5), AWAY, seed=seed)
    assert world.run().completed
    return world


def test_who_holds_up_a_block_and_then_shows_it_to_most_makes_no_online_peer_rest() -> None:
    world = run_patient(20.0, seed=1)
    assert not rested(world) & set(PLAN["victims"])


class Deaf(Byzantine):
    """Make all blocks while secrets are opened, and take no notice of five of them."""

    def includes(self, step: int, sender: int, function: str) -> bool:
        return not (step == 3 and function == "reveal" and sender in PLAN["victims"])

    def acts_freely(self, powers: Powers) -> Any:
        client: Any = powers._client
        network, liars = powers._peer.network, self.coalition.members
        vote, send_each, ledger = client.vote, network.send_each, powers.contracts["ledger"]

        def vote_to_accomplices(block: Any) -> None:
            if (ledger.phase(), ledger.clock.round) == (Phase.REVEAL, 4):
                network.send_each = lambda message, to: send_each(message, [p for p in to if p in liars])
            vote(block)
            network.send_each = send_each

        client.vote = vote_to_accomplices
        while 4 not in client.history.dealers:
            yield powers.next_block()
        PLAN["victims"] = [p for p in client.history.dealers[4] if p not in liars][:5]
        while ledger.phase() == Phase.REVEAL:
            powers.call("ledger", "advance")
            yield powers.sleep(2.0)


def run_deaf(seed: int) -> Any:
    PLAN.clear()
    PLAN.update(victims=[])
    world = default_channel("peers.count=20", "protocol.steps=6", playing(Deaf, 5), AWAY, seed=seed)
    liars, broadcast, hear = liars_of(world), world.network.broadcast, world.chain.hear
    ledger, members = world.chain.job.ledger, world.job.terms.members

    def tell_accomplices(message: Message, *hops: Any) -> None:
        is_on = (ledger.phase(), ledger.clock.round) == (Phase.REVEAL, 4)
        if message.sender in liars and message.topic == "CERTIFICATE" and is_on:
            world.network.send_each(message, sorted(liars))
        else:
            broadcast(message, *hops)

    def ignore(peer: int, transaction: Any) -> None:
        call = transaction.call
        is_victim = call.sender in [members[victim] for victim in PLAN["victims"]]
        if not (peer in liars and is_victim and call.function == "reveal" and call.args[0] == 4):
            hear(peer, transaction)

    world.network.broadcast, world.chain.hear = tell_accomplices, ignore
    return world, world.run()


def test_liars_that_take_no_notice_of_a_secret_cannot_leave_it_out() -> None:
    world, _ = run_deaf(seed=1)
    assert not events(world, "Fined")


class Blinker(Byzantine):
    """From step 3 on vote for no block, and certify none."""

    def acts_freely(self, powers: Powers) -> Any:
        client: Any = powers._client
        while 3 not in client.history.randomness:
            yield powers.next_block()
        client.vote = lambda block: None
        PLAN["is_on"] = True


def run_blinkers(n: int, liars: int, victims: int, seed: int = 1) -> Any:
    """Liars interrupt honest lines for 0.2 s whenever all are about to collect votes: they know that time."""
    PLAN.clear()
    PLAN.update(is_on=False, blinks=0)
    world = default_channel(f"peers.count={n}", "protocol.steps=8", playing(Blinker, liars), seed=seed)
    chain, network, env, bad = world.chain, world.network, world.env, liars_of(world)
    broadcast = network.broadcast

    def keep(message: Message, *hops: Any) -> None:
        if not (PLAN["is_on"] and message.sender in bad and message.topic == "CERTIFICATE"):
            broadcast(message, *hops)

    def blink() -> None:
        env.at(env.now + 0.5, blink)
        last, due_s = chain._rounds.get(len(chain.blocks)), round(2 * env.now + 0.2) / 2
        if PLAN["is_on"] and not last.certified and due_s - last.since_s >= 3.0 * (1 + last.tries // 2):
            leader = chain.roster()[round(2 * due_s) % len(chain.roster())]
            PLAN["blinks"] += 1
            for peer in sorted(world.honest - {leader})[:victims]:
                network.set_down(peer, True)
                env.at(env.now + 0.2, lambda peer=peer: network.set_down(peer, False))

    count = chain.count
    chain.count = lambda number, voter, collector: (
        None if PLAN["is_on"] and collector in bad else count(number, voter, collector)
    )
    network.broadcast = keep
    env.at(0.4, blink)
    return world, world.run()


def test_short_interruptions_do_not_stop_the_channel_for_good() -> None:
    world, result = run_blinkers(16, 4, 2)
    assert result.completed
    assert world.chains.base.job.anchor.is_settled


class Eclipser(Byzantine):
    """During step 3 make a block in each of one's turns."""

    def acts_freely(self, powers: Powers) -> Any:
        client: Any = powers._client
        while 3 not in client.history.randomness:
            yield powers.next_block()
        while 4 not in client.history.randomness and powers.contracts["ledger"].phase() < Phase.DONE:
            roster, number = client.blockchain.roster(), int(2 * powers.now_s + 0.1) + 1
            while roster[number % len(roster)] != powers.index:
                number += 1
            yield powers.sleep(number / 2 - 0.01 - powers.now_s)
            powers.call("treasury", "fund")


def run_eclipse(n: int, liars: list[int], victims: list[int], seed: int = 1, liar: type = Eclipser) -> Any:
    """Certificates go only to accomplices, so liars make all blocks. These go to all but the victims."""
    world = default_channel(f"peers.count={n}", "protocol.steps=6", seated_at(liar, liars), seed=seed)
    network, history, broadcast = world.network, world.chain.history, world.network.broadcast

    def choose(message: Message, *hops: Any) -> None:
        is_on = 3 in history.randomness and 4 not in history.randomness and message.sender in liars
        if is_on and message.topic == "CERTIFICATE":
            network.send_each(message, liars)
        elif is_on and message.topic == "PROPOSAL" and 4 in history.dealers:
            network.send_each(message, [peer for peer in range(n) if peer not in victims])
        else:
            broadcast(message, *hops)

    network.broadcast = choose
    return world, world.run()


def test_who_shows_its_blocks_to_a_quorum_only_costs_no_online_peer_money() -> None:
    world, _ = run_eclipse(16, [0, 4, 8, 12], [1, 6, 11, 15])
    assert not events(world, "Fined")


class Hider(Byzantine):
    """In step 3 make a block, and pass it on to nobody, now or later."""

    def acts_freely(self, powers: Powers) -> Any:
        while 3 not in powers._client.history.randomness:
            yield powers.next_block()
        PLAN["is_on"] = True
        n = powers.deployment.terms.n_peers
        number = int(2 * powers.now_s) + 2
        yield powers.sleep((number + (powers.index - number) % n) / 2 - 0.01 - powers.now_s)
        powers.call("treasury", "fund")


def run_hiders(n: int, liars: list[int], seed: int = 1) -> Any:
    PLAN.clear()
    world = default_channel(f"peers.count={n}", "protocol.steps=8", seated_at(Hider, liars), seed=seed)
    broadcast = world.network.broadcast

    def hide(message: Message, *hops: Any) -> None:
        if not (PLAN.get("is_on") and message.topic == "PROPOSAL" and message.sender in liars):
            broadcast(message, *hops)

    world.network.broadcast = hide
    return world, world.run()


@pytest.mark.parametrize(("n", "liars"), [(12, [0, 6]), (18, [0, 6, 12])])
def test_a_block_that_nobody_is_shown_does_not_stop_the_channel(n: int, liars: list[int]) -> None:
    world, result = run_hiders(n, liars)
    assert result.completed, f"stood still for {world.chain.stopped_s:.0f} s"


class Ender(Eclipser):
    """And help to recover no secret."""

    def opened_share(self, output: int, dealer: int, share: bytes) -> None:
        return None


def test_who_shows_its_blocks_to_a_quorum_only_does_not_end_the_job() -> None:
    _, result = run_eclipse(16, [0, 4, 8, 12], [1, 6, 11, 15], liar=Ender)
    assert result.completed, (result.outcome, result.removals)


class Sleeper(Byzantine):
    """The first liar makes the block with a lock; the others are offline in their turns, three seconds later."""

    def names_missing(self, turn: Any, missing: Any) -> Any:
        return PLAN["victims"] if turn.step == 3 else missing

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
    PLAN.clear()
    PLAN.update(victims=victims)
    world = default_channel(f"peers.count={n}", "protocol.steps=6", seated_at(Sleeper, liars), seed=seed)
    broadcast = world.network.broadcast

    def leave_some_out(message: Message, *hops: Any) -> None:
        is_mine = message.sender in liars and message.topic == "CERTIFICATE"
        if is_mine and any(e.name == "Locked" and e.fields["output"] == 4 for e in message.content.events):
            world.network.send_each(message, [peer for peer in range(n) if peer not in victims])
        else:
            broadcast(message, *hops)

    world.network.broadcast = leave_some_out
    return world, world.run()


def test_liars_that_are_offline_in_their_turns_make_nobody_rest() -> None:
    world, _ = run_sleepers(32, [0, *range(6, 14)], [1, 2, 3, 4, 5])
    assert not rested(world) & world.honest
