"""Attacks on the beacon's secrets: withholding them, dealing them badly, and obstructing their recovery."""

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
    PENALISING,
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


def test_a_withheld_secret_does_not_get_an_unavailable_gradient_included() -> None:
    """Under commit-reveal, one attacker sends its gradient to nobody while another withholds its secret."""
    world, result = run_small(playing(Hidden, 2), "beacon.scheme=commit_reveal", "protocol.steps=6")
    assert events(world, "Skipped")
    assert weights_agree(world, result)
    assert len(result.steps) == 6


class Withholder(Byzantine):
    """Never open one's secret."""

    def reveals(self, turn: Turn) -> bool:
        """Say nothing from some step on."""
        return turn.step < 3


def test_honest_stakes_are_returned_even_if_more_than_b_peers_withhold_secrets() -> None:
    """Under commit-reveal, the job continues without those secrets."""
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


def test_a_transcript_too_large_for_a_transaction_is_excluded() -> None:
    """Nobody could prove it invalid or reconstruct its secret on chain, so one attacker could abort the job."""
    world, result = run_small(playing(Verbose), "protocol.steps=6")
    assert result.completed
    assert dealers(world) == world.honest


def test_a_dealer_that_does_not_pack_its_secrets_is_excluded() -> None:
    """One packed PVSS transcript must hold the secrets of several beacon outputs.

    With one transcript for each output, others could not verify them in time.
    """
    world = build_small(PENALISING, playing(Silent), "protocol.steps=2")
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
def test_a_withheld_secret_is_recovered_although_its_transcript_was_sent_to_too_few_peers(receivers: int) -> None:
    """The others must fetch it from the honest peers that have it."""
    world = build_small(PENALISING, playing(Silent), "protocol.steps=6", "contracts.assumed_byzantine=2")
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


def test_state_sync_requests_do_not_starve_requests_for_transcripts() -> None:
    """Attack: withhold a secret, and keep the peers that hold its transcript busy uploading weights."""
    world = build_small(PENALISING, playing(Hoarder), *LARGE, "protocol.steps=6")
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


def test_a_peer_that_misses_revealing_its_canary_seed_is_not_punished_for_the_canary() -> None:
    """It can still disclose the seed to the voters."""
    planting = ("protocol.canary_permille=1000", "protocol.validators=3", "contracts.assumed_byzantine=2")
    more = ("beacon.scheme=commit_reveal", "protocol.steps=8")
    world, result = run_small(playing(Unlucky, 4), *planting, *more)
    assert events(world, "Skipped")
    assert result.removals == []


@pytest.mark.parametrize(("late_s", "rests"), [(36.0, set()), (70.0, {"no dealing"})])
def test_a_peer_that_deals_late_is_not_punished_for_a_canary(late_s: float, rests: set[str]) -> None:
    """Censorship can delay its transcript.

    Nobody could then verify its canary seed, so it must send no canary.
    """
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


def test_a_withheld_secret_is_recovered_when_transcripts_are_verified_on_chain() -> None:
    """Peers need their shares in this mode too."""
    proven = ("beacon.verification=on_chain", "contracts.deal_s=200", "contracts.assumed_byzantine=2")
    _, result = run_small(PENALISING, *proven, "protocol.steps=7", attack("withhold_reveal", 1))
    assert result.completed
    assert reasons(result) == {"withheld its secret"}


def test_a_dealer_that_is_too_late_with_its_proofs_pays_for_only_one_failed_transaction() -> None:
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


def test_the_shortest_allowed_dealing_phase_suffices_to_prove_a_transcript_invalid(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Verification is slow, and a colluder makes all peers wait for a transcript that never comes."""
    monkeypatch.setitem(DEVICES, "laptop_cpu", replace(DEVICES["laptop_cpu"], group_exp_s=0.02))
    settings = (playing(BadDealer, 2), "contracts.assumed_byzantine=2", "protocol.steps=15")
    with pytest.raises(UserError, match=r"deal_s: 66 s is too short"):
        build_small(PENALISING, *settings, "beacon.epoch_outputs=16", "contracts.deal_s=66")
    world = build_small(PENALISING, *settings, "beacon.epoch_outputs=16", "contracts.deal_s=68")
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


def test_registering_a_fresh_beacon_key_does_not_make_honest_transcripts_invalid() -> None:
    """Dealers must encrypt to the registered key, or the attacker could get them all slashed."""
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


def test_after_a_mass_outage_peers_reveal_their_own_secrets_before_any_shares_are_sent() -> None:
    """Reconstruction would also expose the future secrets that are packed into the same transcripts."""
    world = build_small(
        PENALISING, playing(Hasty, 3), "protocol.steps=14", "beacon.epoch_outputs=16", "contracts.deal_s=66"
    )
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
def test_attackers_that_are_first_in_the_order_of_recovery_cannot_abort_the_job() -> None:
    """Peers take turns to submit a reconstructed secret.

    The attackers skip theirs, so even the shortest allowed `recover_s` must reach an honest peer's slot.
    """
    job = (playing(FirstInLine, 5), "peers.count=20", "contracts.assumed_byzantine=5", "protocol.steps=60")
    with pytest.raises(UserError, match="recover_s") as refused:
        build_small(PENALISING, *job, "contracts.recover_s=1")
    least = enough(refused.value)["recover_s"]
    world = build_small(PENALISING, *job, f"contracts.recover_s={least}", "contracts.deal_s=null")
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
def test_flooding_the_chain_node_with_bulk_messages_does_not_block_the_recovery_of_a_secret() -> None:
    """Its link is shared per connection, so 30,000 junk messages must not crowd out honest transactions."""
    job = (playing(Jammer), "peers.count=20", "protocol.steps=4", "contracts.recover_s=null")
    world = build_small(PENALISING, *job, "contracts.deal_s=null")
    world.network.narrow_line(world.network.host, 1 / 1000)  # so that a thousandth of the messages is enough
    result = world.run()
    assert result.outcome == "completed"
    assert events(world, "Recovered")
