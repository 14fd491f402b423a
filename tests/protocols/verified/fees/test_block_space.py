"""Attacks on block space: censorship by full blocks, and transactions that need too much gas."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import Any

import pytest

from contracts_model import Phase
from contracts_model.court import Kind
from contracts_model.job_gas import Counting
from simdfl.crypto.sharing import Setting
from simdfl.errors import UserError
from simdfl.network import Message
from simdfl.peers.behaviour import Byzantine, Dealer, Turn
from simdfl.peers.powers import Powers
from simdfl.protocols.verified.peer import Member
from tests.support.interference import stay_offline_at
from tests.support.small_runs import (
    NO_REPEATS,
    PENALISING,
    SAMPLED,
    attack,
    build_small,
    dealers,
    enough,
    events,
    playing,
    reasons,
    removed,
    run_small,
    sidelined,
)


class Crowder(Byzantine):
    """Deal nothing instead of the secret of output 1, and fill all blocks in which others could prove that."""

    def transcript(self, dealer: Dealer) -> bytes:
        """Share a polynomial that is zero there."""
        scheme: Any = dealer.job.scheme
        keys = tuple(scheme.group.decode(key) for key in dealer.receivers)
        setting = Setting(scheme.group, dealer.context, keys, dealer.threshold)
        factor = [0, *range(1, dealer.threshold), 0]
        polynomial = [low + high for low, high in pairwise(factor)]
        return scheme.sharing.deal_polynomials([setting], [polynomial], [dealer.seed])[0].transcript

    def reveals(self, turn: Turn) -> bool:
        """Keep all secrets."""
        return False

    def acts_freely(self, powers: Powers) -> Any:
        """Begin when others have checked the dealings, and end the phase in time."""
        ledger: Any = powers.contracts["ledger"]
        while ledger.phase() != Phase.DEAL or powers.now_s < ledger.clock.deadline_s - 11.0:
            yield powers.next_block()
        while ledger.phase() == Phase.DEAL:
            if powers.now_s >= ledger.clock.deadline_s:
                powers.call("ledger", "advance", tips=41)
            for _ in range(13):
                junk = (0, powers.index, b"\x01" * 98_500, b"", [])
                powers.call("beacon", "dispute", *junk, gas_limit=4_500_000, tips=40)
            yield powers.next_block()


def test_filling_blocks_does_not_save_the_dealer_of_an_invalid_transcript() -> None:
    """The attacker tries to censor the fraud proof until the phase ends.

    It must be banned, and the job complete.
    """
    world, result = run_small(playing(Crowder), "protocol.steps=4")
    assert world.chain is not None
    blocks = world.chain.blocks
    lock = next(block.number for block in blocks if any(event.name == "Locked" for event in block.events))
    assert all(block.gas_used > 50_000_000 for block in blocks[lock - 4 : lock])
    assert reasons(result) == {"invalid dealing"}
    assert result.completed


class Patient(Crowder):
    """Deal nothing instead of the secret of output 9, and keep that one."""

    def transcript(self, dealer: Dealer) -> bytes:
        """Deal all others as one should."""
        return super().transcript(dealer) if dealer.output == 8 else dealer.transcript

    def reveals(self, turn: Turn) -> bool:
        """Open all others."""
        return turn.step != 8

    def acts_freely(self, powers: Powers) -> Any:
        """Do nothing else."""
        yield from ()


def test_peers_submit_a_fraud_proof_even_while_other_transactions_of_theirs_are_pending() -> None:
    """During training there is always one, so an invalid transcript for a later epoch would go unproven."""
    _, result = run_small(playing(Patient), "protocol.steps=12")
    assert reasons(result) == {"invalid dealing"}
    assert result.completed


class Bouncer(Byzantine):
    """Let the secrets of all but three peers into a block, and no call into any other before the deadline."""

    def acts_freely(self, powers: Powers) -> Any:
        """Leave, fill blocks when the third output opens, and end the phase as soon as that is possible."""
        ledger: Any = powers.contracts["ledger"]

        def fill(*sizes: int) -> None:
            for size in sizes:
                junk = (0, powers.index, b"\x01" * size, b"", [])
                powers.call("beacon", "dispute", *junk, gas_limit=4_500_000, tips=40)

        while not ledger.is_running():
            yield powers.next_block()
        powers.call("registry", "leave")
        while (ledger.step(), ledger.phase()) != (2, Phase.REVEAL):
            yield powers.next_block()
        fill(98_500, 98_500, 98_500, 74_000)
        while (ledger.step(), ledger.phase()) == (2, Phase.REVEAL):
            yield powers.next_block()
            if powers.now_s >= ledger.clock.deadline_s:
                powers.call("ledger", "advance", tips=40)
            fill(98_500, 98_500, 98_500, 98_500)


@pytest.mark.parametrize("forks", ["[]", "[{at_s: 1000000, depth: 3}]"])
def test_fee_bumps_get_honest_secrets_past_an_attacker_that_fills_all_blocks(forks: str) -> None:
    """Otherwise, the censored peers would be ejected and fined."""
    chain = ("chain.gas_limit=17_000_000", f"chain.reorgs={forks}", "contracts.deal_s=54")
    world, result = run_small(PENALISING, playing(Bouncer), *chain, "protocol.steps=4", "beacon.epoch_outputs=16")
    assert result.summary["raised_bids"] > 0
    assert (result.completed, result.removals, events(world, "Fined")) == (True, [], [])


def test_replayed_old_transactions_do_not_use_up_a_peers_mempool_slots(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("simdfl.chain.mempool.MOST_WAITING", 4)  # for the usual limit the job must be long
    world = build_small("protocol.steps=8")
    heard: list[Message] = []

    def overhear(time_s: float, whom: int, message: Message) -> None:
        if message.topic == "TX" and message.sender == 3 and message not in heard:
            heard.append(message)

    def repeat() -> Any:
        while True:
            yield world.env.sleep(0.5)
            for message in heard[:8]:
                world.network.send(message, world.network.host, source=5)

    world.network.transport.on_delivery = overhear
    world.env.process(repeat())
    result = world.run()
    assert len(heard) > 8
    assert not result.removals
    assert not sidelined(world)


class Litterer(Byzantine):
    """Deal wrong secrets for the second epoch, all at once: the others must prove each of them wrong."""

    def transcript(self, dealer: Dealer) -> bytes:
        """Change the last byte of the proof."""
        right = dealer.transcript
        return right if dealer.output < 8 else right[:-1] + bytes([right[-1] ^ 1])


@pytest.mark.slow
def test_fraud_proofs_against_many_invalid_transcripts_do_not_congest_the_chain() -> None:
    """If every peer submitted every proof, honest transactions would miss their deadlines."""
    chain = ("chain.profile=ethereum_l1", "contracts.deal_s=120", "beacon.epoch_outputs=8")
    world, result = run_small(playing(Litterer, 12), *chain, "peers.count=40", "contracts.assumed_byzantine=12")
    assert len(removed(result, "banned", byzantine=True)) == len(result.removals) == 12
    assert not sidelined(world)
    assert world.chain is not None
    calls = [receipt for block in world.chain.blocks for receipt in block.receipts]
    assert sum(call.function == "dispute" and not call.reason for call in calls) == 12


class Scribbler(Byzantine):
    """Deal what is too short to be a dealing, as all accomplices do."""

    def transcript(self, dealer: Dealer) -> bytes:
        """Leave out the last byte."""
        return dealer.transcript[:-1]


def test_malformed_transcripts_are_excluded_without_any_fraud_proof() -> None:
    """A transaction from each peer for each of them would delay the honest secrets."""
    world, result = run_small(playing(Scribbler, 3), "protocol.steps=4")
    assert (result.completed, result.removals, dealers(world)) == (True, [], world.honest)
    assert world.chain is not None
    calls = [(r.sender, r.function) for block in world.chain.blocks for r in block.receipts]
    assert max(calls.count((each, "confirm")) for each, _ in calls) == 1
    assert "dispute" not in dict(map(reversed, calls))


def test_the_gas_limit_of_a_reveal_covers_reporting_all_150_gradients_missing() -> None:
    """Running out of gas would count as withholding the secret."""
    chain = build_small("peers.count=150", "contracts.deal_s=null", "protocol.steps=4").peers[0].chain
    room = Counting(150)
    for act in ("register", "deal"):
        room.everybody(act)
    room.wait()
    for act in ("reveal", "commit"):
        room.everybody(act)
    room.reveal(0, range(150))
    assert chain.gas_limit() < room.gas["beacon.reveal"][-1] < chain.gas_limit(named=150)


class Miser(Byzantine):
    """Keep one's secret in step 2, as all accomplices do."""

    def reveals(self, turn: Turn) -> bool:
        """Open all others."""
        return turn.step != 2


def test_each_withheld_secret_is_recovered_by_about_one_transaction() -> None:
    """Nine secrets may take at most twelve transactions.

    If every peer submitted every reconstructed secret, they would not fit into the blocks before the deadline.
    """
    more = ("peers.count=30", "contracts.assumed_byzantine=9", "contracts.deal_s=80", "protocol.steps=4")
    world, result = run_small(PENALISING, playing(Miser, 9), *more)
    assert len(events(world, "Recovered")) == len(result.removals) == 9
    assert world.chain is not None
    calls = [receipt for block in world.chain.blocks for receipt in block.receipts]
    assert sum(call.function == "recover" for call in calls) <= 12


@pytest.mark.slow
def test_the_shortest_recovery_deadline_suffices_if_a_block_holds_only_one_reconstructed_secret() -> None:
    """With more than b secrets missing, peers first wait for half of the deadline.

    They must not outbid each other.
    """
    more = ("peers.count=40", "contracts.assumed_byzantine=12", "contracts.deal_s=120", "protocol.steps=4")
    settings = (playing(Miser, 12), *more, "chain.gas_limit=17_000_000")
    with pytest.raises(UserError, match="recover_s") as refused:
        build_small(PENALISING, *settings, "contracts.recover_s=2")
    least = enough(refused.value)["recover_s"]
    world = build_small(PENALISING, *settings, f"contracts.recover_s={least}")
    stay_offline_at(world, [min(world.honest)], 300.0, "Locked", output=3)
    assert world.run().completed
    assert world.chain is not None
    assert len(events(world, "Recovered")) == 13
    calls = [call for block in world.chain.blocks for call in block.receipts if call.function == "recover"]
    assert max(call.priority_fee_wei for call in calls) <= 4 * world.chain.profile.priority_fee_wei


@pytest.mark.slow
def test_recovering_many_withheld_secrets_on_a_slow_chain_makes_no_honest_transaction_late() -> None:
    """Each `recover` transaction nearly fills a block, so a peer must not submit more while one is pending."""
    chain = ("chain.profile=ethereum_l1", "chain.gas_limit=17_000_000")
    deadlines = ("contracts.deal_s=400", "contracts.recover_s=252")
    more = ("peers.count=40", "contracts.assumed_byzantine=12", "protocol.steps=4")
    world, result = run_small(NO_REPEATS, PENALISING, playing(Miser, 12), *chain, *deadlines, *more)
    assert result.completed
    assert reasons(result) == {"withheld its secret"}
    assert len(result.removals) == 12
    assert not sidelined(world)


class Plaintiff(Byzantine):
    """Accuse an honest peer when secrets are due, as all accomplices but one do. That one ends phases in time."""

    def acts_freely(self, powers: Powers) -> Any:
        """Choose the next peer, each another one."""
        ledger: Any = powers.contracts["ledger"]
        members = self.accomplices()
        honest = [peer for peer in range(powers.deployment.terms.n_peers) if peer not in members]
        place = sorted(members).index(powers.index)
        while ledger.step() < 3:
            yield powers.next_block()
        if place:
            powers.call("court", "accuse", int(Kind.GRADIENT), 2, honest[place], tips=5)
            return
        while ledger.phase() < Phase.DONE:
            if powers.now_s + 12.0 > ledger.clock.deadline_s:
                powers.call("ledger", "advance", tips=40)
            yield powers.next_block()


@pytest.mark.slow
def test_votes_on_many_simultaneous_disputes_make_no_secret_late() -> None:
    """Attack: challenge many peers just before secrets are due.

    The shortest allowed deadline must cover all votes.
    """
    jobs = ("peers.count=80", "contracts.assumed_byzantine=25", "beacon.epoch_outputs=64", "protocol.steps=5")
    chain = ("chain.profile=ethereum_l1", "chain.gas_limit=17_000_000", "contracts.deal_s=1100")
    times = ["contracts.commit_s=266", "contracts.reveal_s=207"]
    settings = (playing(Plaintiff, 25), *jobs, *chain, *times, "contracts.recover_s=640")
    with pytest.raises(UserError, match=r"reveal_s: 90 s is too short .* use at least 207"):
        build_small(NO_REPEATS, PENALISING, *settings, "contracts.reveal_s=90")
    world, result = run_small(NO_REPEATS, PENALISING, *settings)
    assert result.completed
    assert reasons(result) == {"false accusation"}
    assert len(result.removals) == len(events(world, "Accused")) > 20
    assert not events(world, "Withheld")


def test_a_job_completes_with_the_smallest_allowed_block_gas_limit():
    """A transaction that asks for more gas than a block has would wait for ever."""
    with pytest.raises(UserError, match="use at least") as refused:
        build_small("beacon.scheme=ideal", "chain.gas_limit=16_000_000")
    least = str(refused.value).split()[-1]
    _, result = run_small("beacon.scheme=ideal", f"chain.gas_limit={least}")
    assert result.outcome == "completed"


def test_the_trusted_dealer_publishes_beacon_outputs_with_the_largest_allowed_gas_limit() -> None:
    """Attackers determine how much it needs, by reporting gradients as missing."""
    world, _ = run_small("beacon.scheme=ideal", "protocol.steps=2")
    assert world.chain is not None
    calls = [receipt for block in world.chain.blocks for receipt in block.receipts]
    limits = {receipt.gas_limit for receipt in calls if receipt.function == "publish"}
    assert limits == {world.chain.profile.tx_gas_cap}


class Spendthrift(Byzantine):
    """Keep the first secret that ends a step, and make the call dear that puts it together."""

    def reveals(self, turn: Turn) -> bool:
        """Only the first liar keeps its own, and only once."""
        return turn.step != 0 or turn.peer != min(self.coalition.members)

    def sends_part(self, turn: Turn, receiver: int) -> bool:
        """The others send no gradient, and have to rest."""
        return turn.step != 0 or turn.peer == min(self.coalition.members)

    def names_missing(self, turn: Turn, missing: Sequence[int]) -> Sequence[int]:
        """Name all others."""
        return range(len(turn.roster)) if turn.step == 0 else missing


def test_the_transaction_that_recovers_the_last_secret_has_enough_gas_to_open_the_next_step() -> None:
    """That also samples four validators, and suspends the attackers whose gradients are missing."""
    sizes = (
        SAMPLED,
        "peers.count=12",
        "protocol.validators=4",
        "contracts.assumed_byzantine=2",
        "protocol.steps=3",
    )
    world, result = run_small(playing(Spendthrift, 2), *sizes)
    assert (result.completed, len(events(world, "Recovered"))) == (True, 1)


class Doorman(Byzantine):
    """While the trusted dealer's call waits, make one small call in each block, and tip more than it can."""

    def acts_freely(self, powers: Powers) -> Any:
        """Wait for the output of step 2."""
        ledger: Any = powers.contracts["ledger"]
        while (ledger.step(), ledger.phase()) != (2, Phase.RECOVER):
            yield powers.next_block()
        while ledger.phase() == Phase.RECOVER:
            powers.call("beacon", "dispute", 0, 0, b"\x01" * 5_200, b"", [], gas_limit=300_000, tips=2_700)
            yield powers.next_block()


def test_small_transactions_cannot_censor_the_trusted_dealer() -> None:
    """Its gas limit is large and its priority fee low, so the smallest allowed block must have room beside it."""
    with pytest.raises(UserError, match="use at least") as refused:
        build_small("beacon.scheme=ideal", "chain.gas_limit=17_000_000")
    least = str(refused.value).split()[-1]
    _, result = run_small(playing(Doorman), "beacon.scheme=ideal", f"chain.gas_limit={least}")
    assert result.completed


def test_a_block_gas_limit_is_refused_if_recovering_a_secret_would_need_an_empty_block() -> None:
    with pytest.raises(UserError, match="only into empty blocks"):
        build_small("peers.count=200", "contracts={}", "chain.gas_limit=17_000_000")


def test_peers_cancel_their_pending_transactions_to_recover_a_secret_once_one_has_succeeded(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Otherwise, each peer's next commitment would wait behind its large, useless transaction."""
    monkeypatch.setattr(Member, "turns_before", lambda *arguments: 0)
    world = build_small(attack("withhold_reveal", 1), "protocol.steps=4")
    chain: Any = world.chain
    blocks: set[int] = set()

    def includes(transaction: Any) -> bool:
        """Let a block have room for one such call."""
        is_long, had_one = transaction.call.function == "recover", len(chain.blocks) in blocks
        blocks.update([len(chain.blocks)] * is_long)
        return not (is_long and had_one)

    chain._includes = includes
    result = world.run()
    assert result.completed
    assert sum(row["calls"] for row in result.calls if row["function"] == "recover") <= 2
    assert not sidelined(world) & world.honest
