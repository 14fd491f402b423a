"""Attacks on the sidechain's checkpoints (*anchors*), and on the stakes that the base chain holds."""

from __future__ import annotations

import sys
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from contracts_model import Event, Finding, Phase
from contracts_model.anchor import anchor_window_s
from contracts_model.formats import mask_words, read_mask
from contracts_model.storage import mask_of
from simdfl.auditing.inspection import Request, inspect
from simdfl.chain.channel import PeerChannel
from simdfl.chain.history import ChainHistory
from simdfl.errors import UserError
from simdfl.network import Message
from simdfl.peers.behaviour import Behaviour, Byzantine, Turn
from simdfl.peers.powers import Powers
from simdfl.results.storage.publication import write_publication
from simdfl.simulation import World
from simdfl.simulation.setups.verified import chains
from tests.support.interference import stay_offline
from tests.support.small_runs import (
    CHANNEL,
    attack,
    build_small,
    default_channel,
    events,
    liars_of,
    playing,
    removed,
    run_small,
)


def base_events(world: World) -> list[Event]:
    """Return all events of the base chain."""
    assert world.chains.base is not None
    return [event for block in world.chains.base.blocks for event in block.events]


class Usurper(Byzantine):
    """Send worthless signatures of anchors in the names of all others, before they have made their own."""

    def acts_freely(self, powers: Powers) -> Any:
        """Be the first, everywhere."""
        for name in [peer for peer in range(10) if peer != powers.index]:
            powers.send(range(10), "ANCHOR", 0, None, sender=name, digest=b"\1" * 32, signature=b"\1" * 65)
        yield powers.next_block()


def test_forged_anchor_signatures_do_not_displace_the_real_ones() -> None:
    """Without an anchor, banned peers would get their stakes back."""
    world, _ = run_small(playing(Usurper), *CHANNEL, "protocol.steps=4")
    assert world.chains is not None
    base = [event.name for event in base_events(world)]
    assert base.count("Anchored") == 1
    assert base.count("Withdrawn") == 10


class LastMinute(Byzantine):
    """Accuse an honest peer so late that its case is open when all others take their money."""

    def acts_freely(self, powers: Powers) -> Any:
        """Wait for the end, and then until some seconds before nobody can accuse any more."""
        ledger: Any = powers.deployment.contracts["ledger"]
        while ledger.phase() < Phase.DONE:
            yield powers.next_block()
        yield powers.sleep(ledger.clock.deadline_s - powers.now_s - 3.5)
        victim = next(peer for peer in range(10) if peer != powers.index and ledger.made_gradient(3, peer))
        powers.call("court", "accuse", 1, 3, victim, tips=9)


def test_a_peer_challenged_at_the_last_moment_withdraws_its_stake_on_a_chain_with_forks() -> None:
    """Its first attempt fails on a dispute that is not yet final, so it must retry."""
    seconds = [f"contracts.{phase}_s=150" for phase in ("register", "commit", "reveal", "recover", "vote")]
    chain = ("chain.source={name: poisson, params: {propagation_s: 0.5}}", "contracts.deal_s=300", *seconds)
    world, _ = run_small(playing(LastMinute), "protocol.steps=4", "beacon.epoch_outputs=30", *chain, seed=20)
    assert [fields["finding"] for fields in events(world, "Closed")] == [Finding.NOT_GUILTY]
    assert len(events(world, "Withdrawn")) == 9


@pytest.mark.parametrize("trouble", [playing(LastMinute), "faults=[{name: crash, count: 1, start_step: 3}]"])
def test_the_last_anchor_pays_all_honest_peers(trouble: str) -> None:
    """That includes a peer that is challenged or offline at the end."""
    world, result = run_small(*CHANNEL, "protocol.steps=4", "peers.device=tests.support.small_runs:SLOW", trouble)
    assert world.chains is not None
    assert world.chains.base is not None
    payouts = world.chains.base.job.contracts["anchor"].payouts  # type: ignore[attr-defined]
    paid = {peer for peer in range(10) if payouts[peer] >= world.job.terms.deposit_wei}
    assert paid == set(range(10)) - removed(result, "banned", byzantine=True)


class Donor(Byzantine):
    """Give the pot a wei in every block, so that no two peers see the same amounts."""

    def acts_freely(self, powers: Powers) -> Any:
        """Begin when nobody can accuse any more."""
        while powers.deployment.contracts["ledger"].phase() < Phase.DONE:  # type: ignore[attr-defined]
            yield powers.next_block()
        yield powers.sleep(powers.deployment.terms.vote_s - 3.0)
        for _ in range(300):
            powers.call("treasury", "fund", value_wei=1)
            yield powers.sleep(0.1)


def test_constant_state_changes_cannot_split_the_signers_of_the_last_anchor() -> None:
    """Attack: donate a wei in every block, so that no two peers see the same payouts."""
    world, _ = run_small(*CHANNEL, "protocol.steps=4", "network.latency_ms=200", playing(Donor))
    assert world.chains is not None
    base = [event.name for event in base_events(world)]
    assert base.count("Withdrawn") == 10


class Leaver(Byzantine):
    """Leave just when an epoch ends, so that some peers still see one's seat and others do not."""

    def acts_freely(self, powers: Powers) -> Any:
        """Wait for the first step of the next epoch."""
        while powers.deployment.contracts["ledger"].step() < 14:  # type: ignore[attr-defined]
            yield powers.next_block()
        powers.call("registry", "leave")


@pytest.mark.slow
def test_leaving_at_an_epochs_end_cannot_split_the_signers_of_its_anchor() -> None:
    """Without anchors, all stakes are eventually returned, even those of banned peers, and no
    rewards are paid.
    """
    world, _ = run_small(*CHANNEL, "protocol.steps=16", "network.latency_ms=200", playing(Leaver))
    assert world.chains is not None
    base = base_events(world)
    assert [event.fields["epoch"] for event in base if event.name == "Anchored"] == [0, 1]


class Latecomer(Byzantine):
    """Leave some seconds after an epoch ends, to change the active set while others sign its anchor."""

    def acts_freely(self, powers: Powers) -> Any:
        """Wait for the first step of the next epoch."""
        while powers.deployment.contracts["ledger"].step() < 14:  # type: ignore[attr-defined]
            yield powers.next_block()
        yield powers.sleep(15.0)
        powers.call("registry", "leave")


@pytest.mark.slow
def test_peers_sign_anchors_only_with_an_active_set_from_blocks_that_they_have() -> None:
    """A proposer can withhold a certificate, so signers must not read state beyond their own head."""
    world = build_small(playing(Latecomer), *CHANNEL, "protocol.steps=16")
    broadcast, signed = world.network.broadcast, []

    def keep(message: Message, *hops: Any) -> None:
        leaves = message.topic == "CERTIFICATE" and any(e.name == "Left" for e in message.content.events)
        world.env.at(world.env.now + 5.0 * leaves, lambda: broadcast(message, *hops))

    world.network.broadcast = keep  # type: ignore[method-assign]
    for peer in sorted(world.honest):
        anchoring, chain = world.peers[peer].anchoring, world.peers[peer].chain
        anchor = anchoring._anchor

        def sign(epoch: int, content: Any, send: Any, chain: Any = chain, anchor: Any = anchor) -> Any:
            signed.append((chain.head, content[1]))
            return anchor(epoch, content, send)

        anchoring._anchor = sign
    world.run()
    assert world.chain is not None
    history, rosters = ChainHistory(), []
    for block in world.chain.blocks:
        for event in block.events:
            history.record(event)
        rosters.append(mask_words(mask_of(history.seated)))
    assert events(world, "Left")
    assert len(signed) > 9
    assert all(roster in rosters[:head] for head, roster in signed)


def stakes_nothing(world: World, liar: int) -> None:
    """Send nothing to the base chain."""
    world.peers[liar].anchoring.base.submit = lambda *call, **more: None


def spends_its_stake_twice(world: World, liar: int) -> None:
    """Stake, and before a fork undoes that, pay more for another call in its place."""
    base = world.peers[liar].anchoring.base

    def replace_stake() -> None:
        base._nonce = 0
        base.submit("anchor", "withdraw", tips=9)

    world.env.at(2.5, replace_stake)


@pytest.mark.parametrize("lie", [stakes_nothing, spends_its_stake_twice])
def test_a_peer_without_a_final_stake_does_not_enter_the_sidechain(lie: Any) -> None:
    """It stakes nothing, or double-spends its stake in a fork. No anchor that names it could be accepted."""
    world = build_small(*CHANNEL, "protocol.steps=4", "chain.reorgs=[{at_s: 3.5, depth: 1}]")
    lie(world, 3)
    result = world.run()
    assert result.completed
    assert world.chains is not None
    base = base_events(world)
    assert [event.name for event in base].count("Anchored") == 1
    withdrawn = {event.fields["peer"]: event.fields["amount"] for event in base if event.name == "Withdrawn"}
    assert withdrawn.keys() == set(range(10)) - {3}
    assert min(withdrawn.values()) >= world.job.terms.deposit_wei


class NonSigner(Byzantine):
    """Sign no anchor."""

    def anchors(self, epoch: int, content: tuple[Any, ...]) -> tuple[Any, ...]:
        """Sign something else."""
        return (b"\1" * 32, *content[1:])


def test_the_last_anchor_is_posted_although_signers_were_briefly_offline() -> None:
    """Three attackers do not sign, so the two interrupted signatures must still arrive."""
    world = build_small(playing(NonSigner, 3), *CHANNEL, "protocol.steps=4")
    assert world.chains is not None
    assert world.chains.base is not None
    for peer in sorted(world.honest)[:2]:
        anchoring = world.peers[peer].anchoring
        sign = anchoring._anchor

        def lose_connection(*args: Any, peer: int = peer, sign: Any = sign) -> Any:
            world.network.set_down(peer, True)
            world.env.at(world.env.now + 1.0, lambda: world.network.set_down(peer, False))
            return sign(*args)

        anchoring._anchor = lose_connection
    world.run()
    base = [event.name for event in base_events(world)]
    assert base.count("Withdrawn") == 10


def lose_line_at(world: World, topic: str, peers: list[int]) -> set[int]:
    """Take each of these peers off the network for a second when it sends something to all; return who did."""
    missed: set[int] = set()

    def interrupt(send: Any) -> Any:
        def lose_connection(message: Message, *targets: Any) -> None:
            if message.topic == topic and message.sender in set(peers) - missed:
                missed.add(message.sender)
                stay_offline(world, message.sender, 1.0)
            send(message, *targets)

        return lose_connection

    world.network.broadcast = interrupt(world.network.broadcast)  # type: ignore[method-assign]
    world.network.send_each = interrupt(world.network.send_each)  # type: ignore[method-assign]
    return missed


@pytest.mark.slow
def test_an_epochs_anchor_is_posted_although_signers_were_briefly_offline() -> None:
    """Three attackers do not sign, so the two interrupted signatures must still arrive."""
    short = ("beacon.epoch_outputs=20", "protocol.steps=32", "contracts.commit_s=30")
    world = build_small(playing(NonSigner, 3), *CHANNEL, *short)
    assert world.chains is not None
    assert world.chains.base is not None
    offline = sorted(world.honest)[:2]
    missed = lose_line_at(world, "ANCHOR", offline)
    world.run()
    assert missed == set(offline)
    base = base_events(world)
    assert [event.fields["epoch"] for event in base if event.name == "Anchored"] == [0, 1]


@pytest.mark.slow
def test_remaining_peers_get_their_stakes_back_if_too_few_are_left_for_the_last_anchor() -> None:
    """They must withdraw once the base chain has stopped waiting for it."""
    world = build_small(*CHANNEL, "protocol.steps=4")
    assert world.chain is not None
    assert world.chains is not None
    assert world.chains.base is not None

    def leave(block: Any) -> None:
        if any(event.name == "Phase" and event.fields["phase"] == Phase.DONE for event in block.events):
            for peer in range(5):
                world.env.at(world.env.now + 5.0, lambda peer=peer: world.network.set_down(peer, True))

    world.chain.on_block.append(leave)
    world.run()
    base = base_events(world)
    assert {event.fields["peer"] for event in base if event.name == "Withdrawn"} == set(range(5, 10))


def test_anchors_are_accepted_although_peers_that_have_left_sign_them_too() -> None:
    leaving = ("contracts.assumed_byzantine=2", "protocol.steps=14", "membership=[{count: 3, leave_step: 1}]")
    world, _ = run_small(*CHANNEL, *leaving)
    assert world.chains is not None
    base = base_events(world)
    assert [event.fields["epoch"] for event in base if event.name == "Anchored"] == [0, 1]


@pytest.mark.parametrize("is_offline", [False, True])
def test_all_stakes_are_withdrawn_on_a_base_chain_with_deep_forks(is_offline: bool) -> None:
    """The run must last until the last withdrawal is final, also if its sender is briefly offline."""
    world = build_small(*CHANNEL, "protocol.steps=4", "chain.reorgs=[{at_s: 30, depth: 12}]")
    assert world.chains is not None
    assert world.chains.base is not None
    chain = world.peers[9].chain
    submit = chain.submit

    def leave(contract: str, function: str, *args: Any, **more: Any) -> None:
        submit(contract, function, *args, **more)
        if function == "withdraw" and is_offline:
            world.env.at(world.env.now + 2.0 * chain.inclusion_s - 0.5, lambda: stay_offline(world, 9, 1.0))

    chain.submit = leave
    world.run()
    base = base_events(world)
    assert {event.fields["peer"] for event in base if event.name == "Withdrawn"} == set(range(10))


def test_the_registration_deadline_covers_the_finality_of_stakes_on_the_base_chain() -> None:
    """Otherwise, the first peers on the sidechain could end registration before the others' stakes are final."""
    slow = ("chain.block_time_s=12", "chain.reorgs=[{at_s: 30, depth: 30}]")
    with pytest.raises(UserError, match="register_s: 90 s is too short"):
        build_small(*CHANNEL, *slow, "contracts.register_s=90")
    _, result = run_small(*CHANNEL, *slow, "protocol.steps=2")
    assert result.outcome == "completed"
    assert not result.removals


@pytest.mark.slow
def test_remaining_peers_get_their_stakes_back_when_the_sidechain_halts() -> None:
    """Too few are online to certify blocks, so the job never ends there."""
    world = build_small(*CHANNEL, "protocol.steps=14", "faults=[{name: crash, count: 4, start_step: 2}]")
    assert world.chains is not None
    assert world.chains.base is not None
    world.run()
    base = base_events(world)
    gone = {peer.index for peer in world.peers if peer.has_crashed}  # type: ignore[attr-defined]
    assert len(gone) == 4
    assert {event.fields["peer"] for event in base if event.name == "Withdrawn"} == set(range(10)) - gone


def test_a_sidechain_job_does_not_begin_until_its_owner_has_funded_the_base_chain(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Funds on the sidechain alone are worthless, so the owner would get a trained model for free."""
    fund = chains.fund_rewards
    in_channel = lambda chain, owner: fund(chain, owner) if isinstance(chain, PeerChannel) else None  # noqa: E731
    monkeypatch.setattr(sys.modules["simdfl.simulation.setups.verified.setup"], "fund_rewards", in_channel)
    world, _ = run_small(*CHANNEL, "protocol.steps=2")
    assert not events(world, "StepOpened")


class LastKeeper(Byzantine):
    """Keep the secret of the output that begins the second epoch."""

    def reveals(self, turn: Turn) -> bool:
        """Open all others."""
        return turn.step != 7


def test_an_anchor_still_names_a_peer_ejected_since_the_epochs_last_commit_phase() -> None:
    """Otherwise, attackers could get honest peers ejected just then, and be a majority of the next
    anchor's signers.
    """
    epochs = ("protocol.anchoring.policy=epoch", "contracts.deal_s=14", "beacon.epoch_outputs=8")
    world, result = run_small(playing(LastKeeper), *epochs, "protocol.steps=10")
    assert [row["kind"] for row in result.removals] == ["unseated"]
    first, last = (
        event.fields for block in result.base_blocks for event in block.events if event.name == "Anchored"
    )
    assert (read_mask(first["roster"]), read_mask(last["roster"])) == (list(range(10)), sorted(world.honest))


SHORT = (
    *("contracts.commit_s=40", "contracts.reveal_s=30", "contracts.recover_s=32", "contracts.vote_s=20"),
    *("contracts.deal_s=22", "beacon.epoch_outputs=5", "contracts.register_s=30"),
)
"""Ample, but the base chain does not wait for so long."""


@pytest.mark.slow
def test_a_run_whose_last_anchor_pays_nothing_fails_the_audit(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Signing such an anchor takes a majority of the keys, and leaves everybody without a reward."""
    monkeypatch.setattr(Behaviour, "anchors", lambda self, epoch, content: (*content[:3], []))
    _, result = run_small(*CHANNEL, "protocol.steps=2")
    write_publication(tmp_path, result)
    assert any(event.name == "Anchored" for block in result.base_blocks for event in block.events)
    assert inspect(Request(tmp_path, 2, head=result.base_blocks[-1].hash.hex())).verdict == "not derived"


@pytest.mark.slow
def test_remaining_peers_get_their_stakes_back_from_a_base_chain_with_subsecond_blocks() -> None:
    """A withdrawal fails in the last second in which an anchor could still come."""
    away = "faults=[{name: crash, count: 6, start_step: 1}]"
    world = default_channel("protocol.steps=4", "chain.profile=arbitrum", *SHORT, away)
    base = [event for block in world.run().base_blocks for event in block.events]
    online = {peer.index for peer in world.peers if not peer.has_crashed}
    assert {event.fields["peer"] for event in base if event.name == "Withdrawn"} == online


class Debtor(Byzantine):
    """Keep a secret whenever one has a seat, and ask to come back with a whole deposit."""

    def reveals(self, turn: Turn) -> bool:
        return False

    def acts_freely(self, powers: Powers) -> Any:
        while not (fines := [event for event in (yield powers.next_block()).events if event.name == "Fined"]):
            pass
        powers.call("registry", "rejoin", value_wei=fines[0].fields["amount"])


def test_a_fined_peer_cannot_top_up_its_stake_with_money_that_exists_only_on_the_sidechain() -> None:
    """Otherwise, repeated fines would leave it a member with nothing at stake on the base chain."""
    world, _ = run_small(*CHANNEL, "contracts.probation_steps=1", "protocol.steps=4", playing(Debtor))
    assert (len(events(world, "Fined")), events(world, "Rejoined")) == (1, [])


def test_a_fined_peer_that_cannot_rejoin_the_sidechain_withdraws_the_rest_of_its_stake() -> None:
    world, result = run_small(
        *CHANNEL, "contracts.probation_steps=1", "protocol.steps=4", attack("withhold_reveal", 1)
    )
    assert len(events(world, "Withdrawn")) == 10
    balances = sorted(int(row["balance_wei"]) / 1e18 for row in result.peers)
    assert balances == pytest.approx([1028.0] + [1032.0] * 9, abs=0.1)


def test_a_sidechain_is_refused_if_its_quorum_would_need_a_byzantine_vote() -> None:
    """Attackers could otherwise halt it when one of them is checked, and get their stakes back."""
    job = (*CHANNEL, "contracts.assumed_byzantine=4")
    assert build_small(*job, "peers.count=13")
    with pytest.raises(UserError, match="could halt"):
        build_small(*job, "peers.count=12")
    with pytest.raises(UserError, match="could halt"):
        build_small(*job, "peers.count=13", "membership=[{join_step: 5}]", "contracts.probation_steps=2")


@pytest.mark.slow
def test_the_sidechain_does_not_resume_after_the_base_chain_has_released_the_stakes() -> None:
    """After so long an outage, attackers would have nothing to lose. The run must end as aborted."""
    job = (*CHANNEL, "protocol.steps=14")
    away_s = anchor_window_s(build_small(*job).job.terms) + 100
    away = f"faults=[{{name: crash, count: 4, start_step: 2, params: {{return_after_s: {away_s}}}}}]"
    world, result = run_small(*job, "adversaries=[{name: sign_flip, count: 3, start_step: 4}]", away)
    assert result.outcome.startswith("aborted: no anchor came in time")
    assert not events(world, "Banned")
    assert {event.fields["peer"] for event in base_events(world) if event.name == "Withdrawn"} >= world.honest


class Stayer(Byzantine):
    """Work honestly in the channel; :func:`sign_at_last` signs its anchors."""

    def returns(self) -> bool:
        """Do not come back after a loss of the seat."""
        return False


def sign_at_last(peer: Any, epoch: int, content: Any) -> Any:
    """Sign only the first anchor, and post it just before the base chain gives up."""
    if epoch == 0:
        yield peer.env.sleep(peer.anchoring.base.storage.anchor_due_s() - 20 - peer.env.now)
        peer.turns_before = lambda *task: 0
        yield from peer.anchoring._anchor(epoch, content, peer.network.broadcast)


@pytest.mark.slow
def test_an_old_anchor_posted_at_the_last_moment_does_not_lock_honest_stakes() -> None:
    """It extends the base chain's deadline before its block is final, so failed withdrawals must be retried."""
    job = (*CHANNEL, "beacon.epoch_outputs=4", "contracts.deal_s=null", "protocol.steps=6")
    forks = ("chain.source={name: poisson, params: {propagation_s: 1}}", "chain.block_time_s=8")
    world = build_small(*job, *forks, playing(Stayer, 3), "faults=[{name: crash, count: 2, start_step: 1}]")
    for peer in (world.peers[liar] for liar in liars_of(world)):
        peer.anchoring._insist = partial(sign_at_last, peer)
    result, anchor = world.run(), world.chains.base.job.contracts["anchor"]
    assert (anchor.epochs, anchor.is_settled, result.completed) == (1, 0, False)
    assert all(world.peers[peer].has_crashed for peer in world.honest if peer in anchor.staked)


class LastAccuser(Byzantine):
    """Accuse an honest peer when the job is done."""

    def acts_freely(self, powers: Powers) -> Any:
        """Wait for the end."""
        ledger: Any = powers.contracts["ledger"]
        while ledger.phase() < Phase.DONE:
            yield powers.next_block()
        victim = next(peer for peer in range(10) if peer != powers.index and ledger.made_gradient(3, peer))
        powers.call("court", "accuse", 1, 3, victim)


@pytest.mark.parametrize(("hearings", "is_paid"), [(3, True), (8, False)])
def test_the_last_anchor_waits_a_limited_time_for_an_adjourned_dispute(
    hearings: int, is_paid: bool, tmp_path: Path
) -> None:
    """An offline challenged peer is paid if it returns after three voting periods, but not after eight."""
    world = build_small(playing(LastAccuser), *CHANNEL, "protocol.steps=4", "learning.privacy.data=private")

    def cut_off(block: Any) -> None:
        for event in block.events:
            if event.name == "Accused":
                stay_offline(world, event.fields["suspect"], hearings * world.job.terms.vote_s)

    world.chain.on_block.append(cut_off)
    write_publication(tmp_path, result := world.run())
    [case] = events(world, "Accused")
    assert events(world, "Adjourned")
    paid = {event.fields["peer"] for event in base_events(world) if event.name == "Withdrawn"}
    assert paid >= world.honest - {case["suspect"]}
    assert (case["suspect"] in paid) == is_paid
    assert inspect(Request(tmp_path, head=result.base_blocks[-1].hash.hex())).verdict == "consistent"


@pytest.mark.slow
def test_a_halted_sidechain_is_reported_as_aborted_for_lack_of_an_anchor() -> None:
    """That tells the user what becomes of the stakes, which a mere lack of progress would not."""
    _, result = run_small(*CHANNEL, "faults=[{name: crash, count: 4, start_step: 2}]")
    assert result.outcome == "aborted: no anchor came in time (step 2)"
