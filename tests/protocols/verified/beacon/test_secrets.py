"""Attacks with secrets that worked once, as somebody would write them today."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Any

import pytest

from contracts_model import Phase
from contracts_model.formats import read_mask
from simdfl.chain.block import Block
from simdfl.crypto.beacon import make_beacon
from simdfl.crypto.hashing import digest
from simdfl.errors import UserError
from simdfl.learning.devices import DEVICES
from simdfl.network import Message
from simdfl.peers.behaviour import Byzantine, Dealer, Turn
from simdfl.peers.powers import Powers
from simdfl.protocols.verified.beacon.state import DealtEpoch
from simdfl.simulation import World
from tests.support.attackers import Silent, ask
from tests.support.interference import stay_offline_at
from tests.support.small_runs import (
    LARGE,
    attack,
    build_small,
    dealers,
    enough,
    events,
    liars_of,
    playing,
    reasons,
    removed,
    run_small,
    weights_agree,
)


class Hidden(Byzantine):
    """Commit to a gradient and send it to nobody, while an accomplice keeps its secret."""

    def sends_part(self, turn: Turn, receiver: int) -> bool:
        """Send nothing in one step."""
        return turn.step != 3 or turn.peer != min(self.coalition.members)

    def reveals(self, turn: Turn) -> bool:
        """Withhold a secret in the same one."""
        return turn.step != 3 or turn.peer != max(self.coalition.members)


def test_a_secret_that_is_left_out_hides_no_missing_gradient() -> None:
    """Else a gradient counted that nobody had, and no honest peer could go on."""
    world, result = run_small(playing(Hidden, 2), "beacon.scheme=commit_reveal", "protocol.steps=6")
    assert events(world, "Skipped")
    assert weights_agree(world, result)
    assert len(result.steps) == 6


class Withholder(Byzantine):
    """Never open one's secret."""

    def reveals(self, turn: Turn) -> bool:
        """Say nothing from some step on."""
        return turn.step < 3


def test_more_liars_than_assumed_do_not_keep_all_deposits() -> None:
    """The job goes on without their secrets, and then all get their deposits back."""
    settings = ("beacon.scheme=commit_reveal", "contracts.assumed_byzantine=2", "protocol.steps=6")
    world, result = run_small(playing(Withholder, 4), *settings)
    assert result.completed
    assert {fields["peer"] for fields in events(world, "Withdrawn")} >= set(world.honest)


class Verbose(Byzantine):
    """Deal so many bytes that they fit into no call, and keep the secret that they are to hold."""

    def transcript(self, dealer: Dealer) -> bytes:
        """Add nonsense."""
        return dealer.transcript + bytes(600_000)

    def reveals(self, turn: Turn) -> bool:
        """Keep it."""
        return turn.step < 3


def test_dealings_that_nobody_can_show_to_the_contract_do_not_count() -> None:
    """Else nobody could prove them wrong, nor recover their secrets, and one liar ended the job."""
    world, result = run_small(playing(Verbose), "protocol.steps=6")
    assert result.completed
    assert dealers(world) == world.honest


def test_who_deals_every_secret_alone_has_not_dealt() -> None:
    """One dealing serves several outputs. With one for each, others could not check them all in time."""
    world = build_small(playing(Silent), "protocol.steps=2")
    [liar] = set(range(10)) - set(world.honest)
    beacon, scheme = world.peers[liar].beacon, world.peers[liar].job.scheme
    make = world.peers[liar].preparation._make_dealings

    def deal_each(epoch: int, receivers: list[int], threshold: int) -> DealtEpoch:
        made, commitments, transcripts = make(epoch, receivers, threshold), [], []
        for output in made.outputs:
            context, coordinate = beacon.place(output, liar, receivers)
            alone = scheme.deal(context, beacon.keys(receivers), threshold, bytes([output]) * 32).transcript
            transcripts.append(alone)
            commitments.append(scheme.commitment(len(receivers), threshold, alone, coordinate))
        return replace(made, transcripts=tuple(transcripts), commitments=tuple(commitments))

    world.peers[liar].preparation._make_dealings = deal_each
    world.run()
    assert dealers(world) == world.honest


def deal_to_few(world: World, receivers: int) -> None:
    """Let the only liar send its dealings to so many honest peers."""
    [liar] = set(range(10)) - set(world.honest)
    broadcast = world.network.broadcast

    def send_to_few(message: Message, *hops: Any) -> None:
        if (message.topic, message.sender) != ("DEALING", liar):
            return broadcast(message, *hops)
        for receiver in sorted(world.honest)[:receivers]:
            world.network.send(message, receiver)
        return None

    world.network.broadcast = send_to_few  # type: ignore[method-assign]


@pytest.mark.parametrize("receivers", [1, 4])
def test_a_secret_that_was_dealt_to_too_few_can_be_recovered(receivers: int) -> None:
    """It counts, as an honest peer has it, but they were too few to put it together: the job ended."""
    world = build_small(playing(Silent), "protocol.steps=6", "contracts.assumed_byzantine=2")
    deal_to_few(world, receivers)
    result = world.run()
    assert result.completed
    assert reasons(result) == {"withheld its secret"}


class Hoarder(Silent):
    """Keep one's secret, and have all who could help to recover it send weights."""

    def link_factor(self) -> float:
        """Have a line that bears them all."""
        return 10.0

    def acts_freely(self, powers: Powers) -> Any:
        """Ask again and again."""
        super().acts_freely(powers)
        while True:
            step = powers.deployment.contracts["ledger"].step()  # type: ignore[attr-defined]
            for whom in set(range(10)) - {powers.index}:
                ask(powers, whom, "STATE?", step, None)
            yield powers.sleep(2.0)


def test_who_asks_for_weights_keeps_nobody_from_what_it_needs() -> None:
    """Else dealings, which are short, came too late to recover a secret, and one liar ended the job."""
    world = build_small(playing(Hoarder), *LARGE, "protocol.steps=6")
    deal_to_few(world, 4)
    result = world.run()
    assert result.completed
    assert reasons(result) == {"withheld its secret"}


class Unlucky(Byzantine):
    """An honest peer that plants errors, and whose connection is bad when its secret is to be opened."""

    def plants(self, turn: Turn) -> bool:
        """Do as honest peers do."""
        return True

    def attests(self, turn: Turn, target: int, is_right: bool) -> bool | None:
        """Do as honest peers do."""
        return is_right

    def reveals(self, turn: Turn) -> bool:
        """Miss one draw."""
        return turn.step != 4


def test_who_is_late_for_a_draw_can_still_show_that_its_error_was_planted() -> None:
    """Else everybody was banned that had planted one, and was offline with others when its secret was due."""
    planting = ("protocol.canary_permille=1000", "protocol.validators=3", "contracts.assumed_byzantine=2")
    more = ("beacon.scheme=commit_reveal", "protocol.steps=8")
    world, result = run_small(playing(Unlucky, 4), *planting, *more)
    assert events(world, "Skipped")
    assert result.removals == []


@pytest.mark.parametrize(("late_s", "rests"), [(36.0, set()), (70.0, {"no dealing"})])
def test_who_could_not_deal_in_time_plants_no_error(late_s: float, rests: set[str]) -> None:
    """Liars that make two blocks in a row can leave its dealing out: then nobody could check its lot."""
    more = ("protocol.canary_permille=1000", "protocol.validators=4", "contracts.assumed_byzantine=2")
    world = build_small(*more, "protocol.steps=18")
    for late in (2, 5):
        in_time = world.peers[late].preparation._deal

        def deal(epoch: int, receivers: list[int], in_time: Any = in_time) -> Any:
            yield world.env.sleep(late_s * (epoch == 1))
            yield from in_time(epoch, receivers)

        world.peers[late].preparation._deal = deal
    assert not world.run().removals
    assert {fields["reason"] for fields in events(world, "Rests")} == rests


def test_a_withheld_secret_stops_no_job_whose_dealings_are_proven_on_chain() -> None:
    """Attack: withhold a secret where dealings are proven on chain. Without the defence, nobody had the parts,
    and the job ended.
    """
    proven = ("beacon.verification=on_chain", "contracts.deal_s=200", "contracts.assumed_byzantine=2")
    _, result = run_small(*proven, "protocol.steps=7", attack("withhold_reveal", 1))
    assert result.completed
    assert reasons(result) == {"withheld its secret"}


def test_who_proves_its_dealings_too_late_makes_one_useless_call() -> None:
    """It made all that were left at once, and paid for them."""
    world = build_small("beacon.verification=on_chain", "contracts.deal_s=44", "protocol.steps=18")

    def interrupt(block: Block) -> None:
        """Take a peer off the network until the epoch has begun for which it is to deal."""
        for event in block.events:
            if (event.name, event.fields.get("epoch")) == ("EpochOpened", 1):
                world.env.at(world.env.now, partial(world.network.set_down, 3, True))
            if (event.name, event.fields.get("step")) == ("StepOpened", 9):
                world.env.at(world.env.now, partial(world.network.set_down, 3, False))

    world.chain.on_block.append(interrupt)
    world.run()
    receipts = [receipt for block in world.chain.blocks for receipt in block.receipts]
    failed = [receipt for receipt in receipts if receipt.function == "prove" and receipt.reason]
    assert len(failed) == 1


class BadDealer(Byzantine):
    """Deal a secret that nobody can put together."""

    def transcript(self, dealer: Dealer) -> bytes:
        """Let the first of the coalition do so."""
        return dealer.of_degree(dealer.threshold) if self.is_first else dealer.transcript

    is_first = False


def test_there_is_time_to_prove_a_dealing_wrong(monkeypatch: pytest.MonkeyPatch) -> None:
    """All waited for dealings of an accomplice that never came, and had not checked the others in time."""
    monkeypatch.setitem(DEVICES, "laptop_cpu", replace(DEVICES["laptop_cpu"], group_exp_s=0.02))
    settings = (playing(BadDealer, 2), "contracts.assumed_byzantine=2", "protocol.steps=15")
    with pytest.raises(UserError, match=r"deal_s: 66 s is too short"):
        build_small(*settings, "beacon.epoch_outputs=16", "contracts.deal_s=66")
    world = build_small(*settings, "beacon.epoch_outputs=16", "contracts.deal_s=68")
    first, second = sorted(set(range(10)) - set(world.honest))
    world.peers[first].behaviour.is_first = True
    world.peers[second].gossip = lambda message, is_needed: None
    assert removed(world.run(), "banned", byzantine=True) == {first}


class Locksmith(Byzantine):
    """Register a fresh key, and prove to the contract that what others have dealt does not fit it."""

    def acts_freely(self, powers: Powers) -> Any:
        """Register first, and prove each dealing wrong as soon as it arrives."""
        terms, scheme, proven = powers.deployment.terms, make_beacon("pvss_ldei", "ideal"), set()
        secret, key = scheme.make_key(bytes(32))
        proof = scheme.prove_possession(terms.run + powers.keypair.address, secret, bytes(32))
        powers.call("registry", "register", key, proof, value_wei=terms.deposit_wei)
        while True:
            yield powers.next_block()
            for dealer, message in powers.heard("DEALING", 0).items():
                if dealer not in {powers.index, *proven}:
                    proven.add(dealer)
                    powers.call("beacon", "dispute", 0, dealer, *message.content.proof(0))


def test_who_registers_another_key_than_others_expect_proves_no_dealing_wrong() -> None:
    """All others had dealt for the expected one: they were banned, and the liar got a part of each deposit."""
    _, result = run_small(playing(Locksmith), "protocol.steps=2")
    assert (result.completed, result.removals) == (True, [])


class Hasty(Byzantine):
    """End every phase as soon as its time is over."""

    def acts_freely(self, powers: Powers) -> Any:
        """Call the deadline in every block after it."""
        ledger: Any = powers.contracts["ledger"]
        while ledger.clock.phase < Phase.DONE:
            yield powers.next_block()
            if powers.now_s > ledger.clock.deadline_s:
                powers.call("ledger", "advance")


def test_late_peers_open_their_own_secrets_before_others_put_them_together() -> None:
    """All honest peers were offline once, and others put together their secrets, with those of eleven outputs."""
    world = build_small(playing(Hasty, 3), "protocol.steps=14", "beacon.epoch_outputs=16", "contracts.deal_s=66")
    stay_offline_at(world, world.honest, 100.0, "Locked", output=3)
    assert world.run().completed
    assert len(read_mask(events(world, "Withheld")[0]["dealers"])) == 7
    assert not events(world, "Recovered")
    assert not any(
        world.peers[peer].inbox.peek("SHARE", 30 + other) for peer in world.honest for other in range(10)
    )


class FirstInLine(Byzantine):
    """Keep secrets in a step in which the first two turns to recover one of them belong to liars."""

    def reveals(self, turn: Turn) -> bool:
        """Keep so many secrets that there is a call with that number."""
        return turn.peer not in self.coalition.notes.get(("keep", turn.step), ())

    def acts_freely(self, powers: Powers) -> Any:
        """Work out the turns from the output that has opened the step; end the recovery when it is overdue."""
        liars, peers = sorted(self.coalition.members), range(self.coalition.n_peers)
        while True:
            for event in (yield powers.next_block()).events:
                for number in range(len(liars)) if event.name == "StepOpened" else ():
                    name = digest("simdfl/turns", event.fields["randomness"], repr(("recover", number)).encode())
                    order = sorted(
                        peers, key=lambda peer: digest("simdfl/turn", name, peer.to_bytes(4, "little"))
                    )
                    if set(order[:3]) <= set(liars):
                        self.coalition.notes.setdefault(("keep", event.fields["step"]), liars[: number + 1])
                if event.name == "Phase" and event.fields["phase"] == Phase.RECOVER:
                    yield powers.sleep(event.fields["deadline"] + 0.5 - powers.now_s)
                    powers.call("ledger", "advance", tips=2)


@pytest.mark.slow
def test_liars_that_are_first_in_line_to_recover_a_secret_do_not_end_the_job() -> None:
    """With the least time that was allowed, it was over before the turn of an honest peer."""
    job = (playing(FirstInLine, 5), "peers.count=20", "contracts.assumed_byzantine=5", "protocol.steps=60")
    with pytest.raises(UserError, match="recover_s") as refused:
        build_small(*job, "contracts.recover_s=1")
    least = enough(refused.value)["recover_s"]
    world = build_small(*job, f"contracts.recover_s={least}", "contracts.deal_s=null")
    for liar in liars_of(world):  # they let their turns pass
        world.peers[liar].recovery._recover_all = lambda *anything: (nothing for nothing in ())
    result = world.run()
    assert events(world, "Withheld")
    assert result.outcome == "completed"


class Jammer(Byzantine):
    """Keep a secret, and send long messages to the place where blocks are made while others recover it."""

    def reveals(self, turn: Turn) -> bool:
        return turn.step != 2

    def acts_freely(self, powers: Powers) -> Any:
        while not any(event.name == "Withheld" for event in (yield powers.next_block()).events):
            pass
        powers.send([self.coalition.n_peers] * 30_000, "NONSENSE", 0, None, size_bytes=1_000_000)


@pytest.mark.slow
def test_many_long_messages_to_the_makers_of_blocks_keep_no_call_out() -> None:
    """Each call got as little of their line as each of these messages, and came after the deadline."""
    job = (playing(Jammer), "peers.count=20", "protocol.steps=4", "contracts.recover_s=null")
    world = build_small(*job, "contracts.deal_s=null")
    world.network.narrow_line(world.network.host, 1 / 1000)  # so that a thousandth of the messages is enough
    result = world.run()
    assert result.outcome == "completed"
    assert events(world, "Recovered")
