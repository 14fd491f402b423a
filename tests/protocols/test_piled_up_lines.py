"""Liars send next to nothing, and have honest peers fill a narrow line."""

from __future__ import annotations

from typing import Any

import pytest
from small_runs import ask, events, playing, rested, seated_at, start, stay_offline_at, usual_world

from contracts_model import Phase
from contracts_model.formats import read_mask
from simdfl.errors import UserError
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.peers.powers import Powers
from simdfl.protocols.verified.checks import JUDGES_PATIENCE


def lines(mbps: float) -> tuple[str, str]:
    return f"network.uplink_mbps={mbps}", f"network.downlink_mbps={mbps}"


def slow_link(share: float) -> str:
    """Return the override by which peer 0 is honest and always online, but has a narrower line."""
    return f"faults=[{{name: slow_link, peers: [0], params: {{share: {share}}}}}]"


def honest_losses(world: Any) -> list[dict[str, Any]]:
    return [
        each for name in ("Unseated", "Fined") for each in events(world, name) if each["peer"] in world.honest
    ]


# ---- the channel's clock runs away from a narrow line


class Ticker(Byzantine):
    """Work honestly, and make a call that changes nothing as often as the channel allows."""

    def acts_freely(self, powers: Powers) -> Any:
        ledger: Any = powers.contracts["ledger"]
        while ledger.phase() < Phase.DONE:
            yield powers.sleep(0.5)
            if powers._chain.busy_until_s(powers.index) <= powers.now_s:
                powers.call("treasury", "fund")


@pytest.mark.parametrize("others_mbps", [None, 10.0])
def test_a_block_in_every_round_harms_no_line_that_the_channel_allows(others_mbps: float | None) -> None:
    """On a third of it, peers fell hundreds of blocks behind, and lost their seats and 4 ETH each."""
    channel = "protocol.anchoring.policy=epoch", "protocol.steps=4", playing(Ticker)
    with pytest.raises(UserError, match="need lines of") as refused:
        usual_world(*channel, *lines(10), slow_link(0.001))
    least = float(str(refused.value).split("lines of ")[1].split()[0])
    narrow = lines(least) if others_mbps is None else (*lines(others_mbps), slow_link(least / others_mbps))
    world = usual_world(*channel, *narrow, seed=2)
    assert world.run().completed
    assert not rested(world) & world.honest
    assert not honest_losses(world)


# ---- a rest never ends for the peer with the narrowest line


class Quarreller(Byzantine):
    """Work honestly, but have peer 0 rest once, as docs/security.md admits."""

    def acts_freely(self, powers: Powers) -> None:
        self.history, self.registry = powers._chain.history, powers.contracts["registry"]

    def _is_first_time(self) -> bool:
        return not any(mask & 1 for mask in self.registry.rested._slots.data.values())

    def claims_unshown(self, turn: Turn, target: int) -> bool:
        return target == 0 and self._is_first_time()

    def shows(self, turn: Turn, validator: int) -> bool:
        return not (validator == 0 and self.history.was_drawn(0, turn.peer, turn.step) and self._is_first_time())


@pytest.mark.slow
@pytest.mark.parametrize(("share", "uplink_mbps"), [(0.1, 100), (0.5, 100), (0.1, 1000)])
def test_a_peer_with_a_narrow_line_comes_back_from_its_rest(share: float, uplink_mbps: int) -> None:
    """Gradients piled up while it rested. So it was late after each rest, and then lost its seat."""
    large = "learning.privacy.data=private", "learning.nominal_parameters=10000000", "protocol.steps=60"
    speeds = f"network.uplink_mbps={uplink_mbps}", "network.downlink_mbps=100"
    world = usual_world(*large, *speeds, slow_link(share), playing(Quarreller, 3))
    world.run()
    rests = [each["reason"] for each in events(world, "Rests") if 0 in read_mask(each["peers"])]
    assert (rests, honest_losses(world)) == (["a gradient was not shown"], [])


@pytest.mark.parametrize(
    ("peers", "share", "others_share"),
    [(20, 0.6, 1), (40, 0.6, 1), (20, 0.75, 1), (10, 0.02, 1), (14, 0.1, 0.15)],
)
def test_a_peer_that_has_missed_a_deadline_is_in_time_after_its_rest(
    peers: int, share: float, others_share: float
) -> None:
    """It was sent all gradients if its line was half as broad as that of another peer, and so lost its seat."""
    job = f"peers.count={peers}", "contracts.assumed_byzantine=1", "protocol.steps=13"
    world = usual_world(*job, "learning.nominal_parameters=10000000", *lines(100), slow_link(share))
    world.network.narrow_line(1, others_share)
    stay_offline_at(world, [0], world.job.terms.commit_s + 60, "StepOpened", step=1)
    world.run()
    assert ([each["reason"] for each in events(world, "Rests")], honest_losses(world)) == (["no commitment"], [])


class Timer(Quarreller):
    """Have peer 0 rest once. In the last step of its rest, commit only when it has caught up.

    End each phase as soon as its deadline is over.
    """

    def is_awaited(self, victim: int, step: int) -> bool:
        return victim in self.registry.rested[step]

    def acts_freely(self, powers: Any) -> Any:
        super().acts_freely(powers)
        peer, hold_back = powers._peer, powers._peer.hold_back

        def wait_for_victim(turn: Any) -> Any:
            latest_s = peer.phase.deadline_s - 3 * peer.chain.block_time_s
            victim = self.coalition.notes["victim"]  # its requests tell where it is
            while self.is_awaited(victim.index, turn.step + 1) and victim.own_step < turn.step:
                if powers.now_s >= latest_s:
                    break
                yield powers.sleep(1.0)
            yield from hold_back(turn)

        peer.hold_back, ledger = wait_for_victim, powers.contracts["ledger"]
        while ledger.phase() < Phase.DONE:
            yield powers.next_block()
            if (
                ledger.phase() == Phase.COMMIT
                and powers.now_s + peer.chain.block_time_s > ledger.clock.deadline_s
            ):
                powers.call("ledger", "advance", tips=2)


def test_a_resting_peer_does_not_wait_for_gradients_that_it_will_not_get() -> None:
    """It waited for them while the next steps opened, came back too late, and lost its seat."""
    job = "learning.privacy.data=private", "protocol.steps=40", "contracts.reveal_s=200", *lines(100)
    world = usual_world(*job, slow_link(0.4), seated_at(Timer, [1, 2, 3]), seed=4)
    world.peers[1].behaviour.coalition.notes["victim"] = world.peers[0]
    world.run()
    rests = [each["reason"] for each in events(world, "Rests") if 0 in read_mask(each["peers"])]
    assert (rests, honest_losses(world)) == (["a gradient was not shown"], [])


def test_a_newcomer_on_a_usual_line_soon_keeps_up() -> None:
    """It does not hang up on gradients just because its first weights are still on their way."""
    late = "membership=[{join_step: 1}]", "contracts.probation_steps=3", "protocol.steps=8"
    world = usual_world(*late, *lines(100), "learning.nominal_parameters=10000000")
    world.run()
    assert len(events(world, "Probed")) >= 3


# ---- a hearing has no time for the downlinks of judges


class Denier(Byzantine):
    """Work honestly, but say as a validator that an honest peer has shown nothing."""

    def claims_unshown(self, turn: Turn, target: int) -> bool:
        return target not in self.accomplices()


NARROW_DOWNLINKS = (
    "learning.compression={name: top_k}",
    "learning.nominal_parameters=1000000000",
    "network.bandwidth=unlimited",
    "network.downlink_mbps=20",
)


def test_honest_suspects_keep_their_seats_where_downlinks_are_narrower_than_uplinks() -> None:
    world = usual_world(*NARROW_DOWNLINKS, "protocol.steps=80", playing(Denier, 3))
    result = world.run()
    assert (result.outcome, len(honest_losses(world))) == ("completed", 0)


def test_judges_wait_until_an_honest_suspect_and_all_liars_have_shown_them_something() -> None:
    world = usual_world(*NARROW_DOWNLINKS)
    one_s = 8 * world.training.shown_bytes(False) / 20e6
    assert JUDGES_PATIENCE * world.job.terms.vote_s > (world.job.terms.byzantine + 1) * one_s


# ---- gradients pile up on the uplink of a newcomer


class Asker(Byzantine):
    """Work honestly, and ask those on probation for weights."""

    def acts_freely(self, powers: Powers) -> Any:
        history, ledger = powers._chain.history, powers.contracts["ledger"]
        while ledger.phase() < Phase.DONE:
            yield powers.sleep(10.0)
            for newcomer in history.candidates:
                for back in (1, 2):
                    ask(powers, newcomer, "STATE?", max(0, history.open_step - back), None)


def test_the_first_gradient_of_a_newcomer_arrives() -> None:
    late = "membership=[{join_step: 1}]", "contracts.probation_steps=3", "protocol.steps=36"
    world = usual_world(*late, *lines(100), "learning.nominal_parameters=10000000", playing(Asker))
    world.run()
    assert events(world, "Joined")
    assert not rested(world) & world.honest


# ---- no deadline has time to download dealings that are proven on chain


class LateCommitter(Byzantine):
    """Commit slowly while all prove their dealings, so that the lock comes behind many long blocks."""

    def acts_freely(self, powers: Powers) -> None:
        self.terms = powers.deployment.terms

    def delay_s(self, turn: Turn) -> float:
        return 0.45 * self.terms.commit_s if turn.step == 0 else 0.0


def test_proofs_in_blocks_cost_a_peer_with_a_narrow_line_no_seat() -> None:
    proven = "beacon.verification=on_chain", "peers.count=64", "protocol.steps=34"
    world = usual_world(*proven, *lines(10), slow_link(0.01), playing(LateCommitter))
    start(world)
    while world.chain.history.open_step < 3 and world.chain.job.ledger.phase() < Phase.DONE:
        world.env.run(until=world.env.now + 20)
    assert not honest_losses(world)
