"""Liars that hold up blocks of the peers' own channel, or keep their certificates from some peers."""

from __future__ import annotations

from typing import Any

import pytest
from small_runs import build_small, default_channel, events, liars_of, playing, rested, run_small, seated_at

from contracts_model import Phase
from contracts_model.formats import read_mask
from simdfl.chain.block import Block
from simdfl.chain.channel import ChannelClient
from simdfl.network import Message
from simdfl.peers.behaviour import Byzantine
from simdfl.peers.powers import Powers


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


@pytest.mark.parametrize(("peers", "liars", "offline"), [(20, 5, 3), (16, 4, 2)])
def test_who_holds_up_the_block_with_the_lock_costs_no_online_peer_money(
    peers: int, liars: int, offline: int
) -> None:
    job = ("protocol.anchoring.policy=epoch", f"peers.count={peers}", "contracts={}", "beacon.epoch_outputs=16")
    away = f"faults=[{{name: crash, count: {offline}, start_step: 1}}]"
    world, _ = run_small(playing(LateVoter, liars), *job, "protocol.steps=6", away, seed=2)
    assert not events(world, "Fined")
    assert world.chain.stopped_s > world.job.terms.reveal_s


def conspire(world: Any, plan: Any) -> None:
    """Let liars make only the calls of their plan, and show certificates only to whom they like."""
    liars, broadcast = liars_of(world), world.network.broadcast

    def tell_accomplices(message: Message, *hops: Any) -> None:
        if message.sender in liars and message.topic == "CERTIFICATE" and plan["is_on"]:
            plan["certificate"] = message
            for liar in liars:
                world.network.send(message, liar)
        else:
            broadcast(message, *hops)

    world.network.broadcast = tell_accomplices
    take = world.chain._take

    def propose(found: Any) -> None:
        """A liar whose turn it is makes no block, unless the plan has one."""
        if found.maker not in liars or not plan["is_on"] or found.at_s == plan["due_s"]:
            take(found)

    world.chain._take = propose


PLAN: dict[str, Any] = {}
"""What the liars of a test have agreed on."""


class Relay(Byzantine):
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
                if (
                    move == "tell" and powers.index == first
                ):  # so this honest leader lets nobody collect the votes
                    powers._peer.network.send(PLAN["certificate"], round(2 * (t0 + after_s)) % n, source=first)
                elif move != "tell" and is_mine(t0 + after_s):
                    PLAN.update(due_s=t0 + after_s, move=move)
                    submit(*(("ledger", "advance") if move == "advance" else ("treasury", "fund")))
            t0 += PLAN["moves"][-1][0]
        PLAN["is_on"] = False


OF_16 = [(3.0, "tell"), (4.0, "block"), (7.0, "block"), (20.0, "block"), (23.0, "block"), (24.0, "advance")]
OF_24 = [(3.5, "block"), (6.5, "block"), (22.5, "block"), (24.0, "advance")]


@pytest.mark.parametrize(
    ("peers", "liars", "moves"), [(16, [1, 8, 9, 15], OF_16), (24, [1, 7, 8, 14, 20, 21, 22], OF_24)]
)
def test_liars_do_not_end_a_job_in_the_channel_while_all_are_online(peers: int, liars: Any, moves: Any) -> None:
    PLAN.clear()
    PLAN.update(is_on=False, first=1, moves=moves, lead_s=0.065)
    relay = seated_at(Relay, liars)
    world = default_channel(f"peers.count={peers}", "protocol.steps=20", relay)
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


def test_who_holds_up_two_blocks_learns_no_later_secrets() -> None:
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


def run_lockers(steps: int, seed: int, locked: set[int], silent: set[int], *more: str, liar: Any = Locker) -> Any:
    """Return a world that has run: liars sit wherever chance has put them."""
    PLAN.clear()
    PLAN.update(steps=locked, silent=silent)
    world = default_channel(f"protocol.steps={steps}", playing(liar, 4), *more, seed=seed)
    liars, broadcast = liars_of(world), world.network.broadcast

    def leave_some_out(message: Message, *hops: Any) -> None:
        is_mine = message.sender in liars and message.topic == "CERTIFICATE"
        outputs = [e.fields["output"] for e in message.content.events if e.name == "Locked"] if is_mine else []
        if not outputs or outputs[0] - 1 not in locked:
            broadcast(message, *hops)
            return
        # Those whose turn comes in the next 3 s, or only after 7 s, cannot have all collect the votes in time.
        turns = [(message.sender + place) % 16 for place in (1, 2, 3, 4, 5, 15)]
        victims = [peer for peer in turns if peer not in liars][:4]
        for peer in set(range(16)) - set(victims):
            world.network.send(message, peer)

    world.network.broadcast = leave_some_out
    assert world.run().completed
    return world


@pytest.mark.parametrize("seed", [1, 2])
def test_who_keeps_a_certificate_from_some_peers_does_not_make_them_rest(seed: int) -> None:
    world = run_lockers(6, seed, {2}, set())
    assert not rested(world) & world.honest


def test_who_keeps_certificates_from_some_peers_does_not_stop_the_training() -> None:
    """When four honest peers rest, liars send their gradients to nobody. Then all are called back, and so on."""
    world = run_lockers(24, 1, set(range(0, 24, 4)), {step for step in range(24) if step % 4 == 2})
    counted = [len(read_mask(fields["counted"])) for fields in events(world, "Counted")]
    assert all(counted)


class Stingy(Locker):
    """Vote for no block a second time, and show nobody its certificate."""

    def acts_freely(self, powers: Powers) -> Any:
        """Do so from the start."""
        client: Any = powers._client
        vote = client.vote
        client.vote = lambda block: vote(block) if client.head < block.number else None
        yield from super().acts_freely(powers)


def test_who_lacks_a_certificate_gets_it_although_too_few_vote_again() -> None:
    world = run_lockers(6, 1, {3}, set(), "faults=[{name: crash, count: 2, start_step: 1}]", liar=Stingy)
    assert len(rested(world) & world.honest) == 2


MOMENTS = {
    "dealing": lambda event: event.name == "EpochOpened" and event.fields["epoch"] == 1,
    "committing": lambda event: event.name == "StepOpened" and event.fields["step"] == 3,
    "the end": lambda event: event.name == "Phase" and event.fields["phase"] == Phase.DONE,
}


@pytest.mark.parametrize("moment", MOMENTS)
def test_a_job_goes_on_where_it_was_held_up(moment: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The block after that moment has one call, and no votes for longer than any deadline."""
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
