"""Attacks on validators, voters (*judges*) and the dispute contract (*court*)."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Any

import numpy as np
import pytest

from adversaries.validation import RefuseToShow
from contracts_model.court import Kind
from contracts_model.draw import Draw, read_draws
from contracts_model.formats import read_mask
from contracts_model.storage import members
from contracts_model.terms import Finding
from simdfl.errors import UserError
from simdfl.network import Message
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.peers.powers import Powers
from simdfl.protocols.verified.arithmetic import Tolerant
from simdfl.scenario import load
from simdfl.simulation import RunResult, World, build
from tests.support.attackers import ask
from tests.support.draws import always_check, always_validate, never_draw, script_draws, search
from tests.support.interference import delay_messages
from tests.support.small_runs import (
    DEVICES_DIFFER,
    LARGE,
    PENALISING,
    SAMPLED,
    STRETCHES,
    TUNED,
    UNCHECKED,
    attack,
    build_small,
    events,
    finish,
    liars_of,
    playing,
    reasons,
    removed,
    run_small,
)


class Hesitant(Byzantine):
    """Lie, keep one's lot off the chain, and show judges one's data only when they have waited for long.

    It was then too late to ask for the lot, so they said nothing, and the case ended.
    """

    def craft(self, turn: Turn) -> np.ndarray:
        """Let the first of the coalition lie once."""
        right = turn.own_gradient()
        return -right if (turn.step, turn.peer) == (2, min(self.coalition.members)) else right

    def delay_s(self, turn: Turn) -> float:
        """Let it miss the next deadline: who does has no secret to open."""
        return 400.0 if (turn.step, turn.peer) == (3, min(self.coalition.members)) else 0.0

    def shows(self, turn: Turn, validator: int) -> bool:
        """Show nothing about the lie before."""
        return turn.step != 2 or "shows" in self.coalition.notes

    def acts_freely(self, powers: Powers) -> Any:
        """Let an accomplice accuse the liar, in case that no validator does."""
        liar, accuser, number = min(self.coalition.members), max(self.coalition.members), None
        while True:
            for event in (yield powers.next_block()).events:
                if event.name == "StepOpened" and (event.fields["step"], powers.index) == (4, accuser):
                    powers.call("court", "accuse", 1, 2, liar)
                if event.name == "Accused" and (event.fields["step"], event.fields["suspect"]) == (2, liar):
                    number = event.fields["case"]
                if event.name == "Hearing" and (event.fields["case"], event.fields["hearing"]) == (number, 2):
                    yield powers.sleep(15.0)
                    self.coalition.notes["shows"] = True


@pytest.mark.slow
def test_an_attacker_that_discloses_its_evidence_at_the_last_moment_is_still_convicted(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """It also keeps its canary seed off the chain.

    With a block every 12 s, voters must still get to request it.
    """
    slow = ("chain.profile=ethereum_l1", "contracts.deal_s=200", "contracts.register_s=120")
    private = ("learning.privacy.data=private", "protocol.canary_permille=200", "protocol.steps=24")
    world = build_small(playing(Hesitant, 2), *private, *slow, "beacon.epoch_outputs=16")
    never_draw(monkeypatch, liars_of(world))
    result = finish(world)
    assert len(removed(result, "banned", byzantine=True)) == 1
    assert not removed(result, "banned", byzantine=False)


class Moody(RefuseToShow):
    """Lie, and show judges one's data in every other step."""

    def shows(self, turn: Turn, validator: int) -> bool:
        """Show those of odd steps."""
        return turn.step % 2 == 1


def test_undecided_disputes_of_a_banned_peer_do_not_keep_the_run_from_ending(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    hides = ("learning.privacy.data=private", "contracts.assumed_byzantine=2", playing(Moody, 2))
    world = build_small(PENALISING, *hides, "protocol.validators=4", "protocol.steps=12")
    always_check(monkeypatch, liars_of(world))
    result = finish(world)
    closed = {fields["case"] for fields in events(world, "Closed")}
    waiting = {fields["suspect"] for fields in events(world, "Accused") if fields["case"] not in closed}
    assert waiting & removed(result, "banned", byzantine=True)
    assert result.completed


class Cornered(Byzantine):
    """Lie, show one's validator what it needs, and one's judges nothing; when one is found out, go on."""

    def craft(self, turn: Turn) -> np.ndarray:
        """Lie always."""
        return -turn.own_gradient()

    def shows(self, turn: Turn, validator: int) -> bool:
        """Show it to nobody but who was drawn."""
        return (turn.peer, turn.step, validator) in self.coalition.notes["drawn"]

    def acts_freely(self, powers: Powers) -> Any:
        """Note who was drawn."""
        drawn = self.coalition.notes.setdefault("drawn", set())
        while True:
            for event in (yield powers.next_block()).events:
                if event.name == "StepOpened":
                    drawn |= {
                        (draw.suspect, draw.step, draw.validator) for draw in read_draws(event.fields["draws"])
                    }


@pytest.mark.slow
def test_gradients_of_a_peer_that_withholds_evidence_from_voters_are_excluded_early(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """It has nothing left to lose, so its gradients must not be included for both voting periods."""
    private = ("learning.privacy.data=private", "contracts.assumed_byzantine=2", "protocol.steps=40")
    world = build_small(PENALISING, *private, playing(Cornered, 2))
    always_check(monkeypatch, liars_of(world))
    result = finish(world)
    found_s, counted_s = dict[int, int](), dict[int, int]()
    for block in world.chain.blocks:
        for event in block.events:
            if event.name == "Accused":
                found_s.setdefault(event.fields["suspect"], block.timestamp_s)
            elif event.name == "Counted":
                counted_s |= dict.fromkeys(read_mask(event.fields["counted"]), block.timestamp_s)
    liars = set(range(10)) - world.honest
    assert found_s.keys() == liars
    assert all(counted_s[liar] - found_s[liar] < 0.6 * world.chain.job.terms.vote_s for liar in liars)
    assert removed(result, "unseated", byzantine=True) == liars


class Undecided(Byzantine):
    """Accuse an accomplice that shows its data to half of the judges."""

    def accuses(self, turn: Turn, suspects: Sequence[int]) -> Sequence[int]:
        """Accuse it."""
        first, second = sorted(self.coalition.members)
        return [first] if turn.step > 3 and turn.peer == second else []

    def shows(self, turn: Turn, validator: int) -> bool:
        """Let neither side have a majority."""
        honest = [peer for peer in range(10) if peer not in self.coalition.members]
        return validator not in honest[4:]

    def votes(self, case: dict[str, Any], guilty: Sequence[int]) -> Sequence[int]:
        """Find it guilty."""
        return [case["suspect"]]


def test_an_undecidable_dispute_does_not_block_honest_withdrawals() -> None:
    """Attack: disclose private samples to only half of the voters, so that neither side gets a majority."""
    hides = ("learning.privacy.data=private", "contracts.assumed_byzantine=2", "protocol.steps=8")
    world, _ = run_small(*hides, playing(Undecided, 2))
    assert {fields["case"] for fields in events(world, "Adjourned")}
    assert not events(world, "Closed")
    withdrawn = {fields["peer"]: fields["amount"] for fields in events(world, "Withdrawn")}
    assert withdrawn.keys() >= set(world.honest)
    assert world.env.now < 1500


class Crowd(Byzantine):
    """Accuse one honest peer of several steps at once: it must show all judges a lot about each."""

    def acts_freely(self, powers: Powers) -> Any:
        """Accuse of another step than one's accomplice does."""
        number = sorted(self.coalition.members).index(powers.index)
        victim = min(set(range(10)) - self.coalition.members)
        made = powers.deployment.contracts["ledger"].made_gradient  # type: ignore[attr-defined]
        while True:
            for event in (yield powers.next_block()).events:
                if event.name == "StepOpened" and event.fields["step"] == 8:
                    steps = [step for step in range(7, 0, -1) if made(step, victim)]
                    powers.call("court", "accuse", 1, steps[number], victim)
                    return

    def votes(self, case: dict[str, Any], guilty: Sequence[int]) -> Sequence[int]:
        """Find it guilty."""
        return [case["suspect"]]


@pytest.mark.slow
def test_a_challenged_peer_whose_link_is_too_slow_for_its_evidence_is_not_slashed() -> None:
    """The dispute is adjourned until the evidence arrives, and then the false challengers are banned."""
    period = ("contracts.vote_s=300", "network.host=ideal")  # it only just suffices for the links
    world = build_small(SAMPLED, playing(Crowd, 2), *LARGE, "protocol.steps=14", *period)

    def get_narrower(block: Any) -> None:
        for event in block.events:
            if event.name == "Accused":
                world.network.narrow_line(event.fields["suspect"], 0.0625)

    world.chain.on_block.append(get_narrower)
    result = world.run()
    assert events(world, "Adjourned")
    assert not removed(result, "banned", byzantine=False)
    # As a validator on its narrow link, the suspect may lack evidence: that opens a dispute without a challenger.
    challengers = {case["accuser"] for case in events(world, "Accused") if case["accuser"] >= 0}
    assert removed(result, "banned", byzantine=True) == challengers != set()


@pytest.mark.slow
@pytest.mark.parametrize("hearings", [1.5, 6.0])
def test_a_peer_that_goes_offline_after_accusing_a_lazy_validator_is_not_slashed(
    hearings: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Only it can disclose the private samples behind its canary, so the voters must wait."""
    private = ("learning.privacy.data=private", "protocol.canary_permille=1000", "protocol.steps=14")
    world = build_small(attack("lazy_validator", 1), *private, "contracts.assumed_byzantine=2")
    always_validate(monkeypatch, liars_of(world))
    away: list[int] = []

    def lose_connection(block: Any) -> None:
        for event in block.events:
            if event.name == "Accused" and event.fields["kind"] == 2 and not away:
                away.append(event.fields["accuser"])
                world.network.set_down(away[0], True)
                world.env.at(world.env.now + hearings * world.chain.job.terms.vote_s, come_back)

    def come_back() -> None:
        world.network.set_down(away[0], False)

    world.chain.on_block.append(lose_connection)
    result = world.run()
    assert away
    assert hearings > 3 or removed(result, "banned", byzantine=True)
    assert not removed(result, "banned", byzantine=False)


@pytest.mark.slow
@pytest.mark.parametrize("accused", [attack("stake_griefing", 2), "protocol.canary_permille=300"])
def test_the_shortest_allowed_voting_period_suffices_to_upload_evidence_to_all_voters(accused: str) -> None:
    """With a shorter one, false challenges or mere canaries would get honest peers ejected."""
    larger = (
        *LARGE,
        *TUNED,
        "peers.device=gpu_h100",
        "learning.nominal_parameters=4000000000",
        "network.host=ideal",  # the least deadline is that of the links
        "protocol.steps=14",
        accused,
    )
    with pytest.raises(UserError, match=r"contracts\.vote_s: 90 s .* at least 1165"):
        build_small(SAMPLED, *larger, "contracts.vote_s=90")
    world, result = run_small(SAMPLED, *larger, "contracts.vote_s=1165")
    assert events(world, "Accused")
    assert not result.removals


class Vulture(Byzantine):
    """Accuse whoever could not send its gradient."""

    def acts_freely(self, powers: Powers) -> Any:
        """Wait for such a peer."""
        ledger = powers.deployment.contracts["ledger"]
        while True:
            for event in (yield powers.next_block()).events:
                if event.name != "Counted":
                    continue
                missing = ledger.contributors.mask() & ~int.from_bytes(event.fields["counted"], "little")  # type: ignore[attr-defined]
                for suspect in members(missing):
                    powers.call("court", "accuse", 1, event.fields["step"], suspect)
                    return


@pytest.mark.slow
@pytest.mark.parametrize("settings", [(DEVICES_DIFFER,), STRETCHES])
def test_a_peer_challenged_for_a_gradient_lost_in_an_outage_is_not_slashed(settings: tuple[str, ...]) -> None:
    """In tolerant arithmetic the voters need that gradient, and none of them has received it."""
    world = build_small(playing(Vulture), *settings, "protocol.steps=12", "contracts.assumed_byzantine=2")
    unlucky = world.peers[max(world.honest)]
    send = unlucky.exchange.send

    def lose_connection(record: Any, gradient: Any) -> None:
        if record.step == 6:
            world.network.set_down(unlucky.index, True)
            world.env.at(world.env.now + 80.0, lambda: world.network.set_down(unlucky.index, False))
        send(record, gradient)

    unlucky.exchange.send = lose_connection
    result = world.run()
    assert events(world, "Accused")
    assert not removed(result, "banned", byzantine=False)


class Tardy(Byzantine):
    """Accuse an honest peer of its oldest gradient when the next step is about to begin."""

    def acts_freely(self, powers: Powers) -> Any:
        """Wait until others are about to forget a step."""
        victim = min(set(range(10)) - self.coalition.members)
        made = powers.deployment.contracts["ledger"].made_gradient  # type: ignore[attr-defined]
        while True:
            for event in (yield powers.next_block()).events:
                if event.name == "Locked" and event.fields["output"] > 10:
                    oldest = event.fields["output"] - 1 - powers.deployment.terms.window
                    if made(oldest, victim):
                        powers.call("court", "accuse", 1, oldest, victim)


def test_slow_voters_finish_safely_after_a_dispute_on_the_oldest_step_has_closed() -> None:
    """Peers may discard that step's gradients while the slow ones are still recomputing."""
    more = ("protocol.steps=16", "contracts.assumed_byzantine=2", "contracts.commit_s=200")
    world = build_small(playing(Tardy), DEVICES_DIFFER, "peers.device=tests.support.small_runs:SLOW", *more)
    for slow in sorted(world.honest)[-2:]:
        world.peers[slow].slowness *= 3
    result = world.run()
    assert removed(result, "banned", byzantine=True) == set(range(10)) - set(world.honest)
    assert not removed(result, "banned", byzantine=False)


class Litigant(Byzantine):
    """Make errors that are nobody's fault, and let an accomplice accuse each of them: all must compute again."""

    error = np.float32(0.0)

    def craft(self, turn: Turn) -> np.ndarray:
        """Return a gradient that is a little too long."""
        right = turn.own_gradient()
        return right * (1 + self.error) if self.error else right

    def plants(self, turn: Turn) -> bool:
        """Do as the lot says."""
        return True

    def accuses(self, turn: Turn, suspects: Sequence[int]) -> Sequence[int]:
        """Accuse the next accomplice in every step."""
        liars = sorted(self.coalition.members)
        return [liars[liars.index(turn.peer) - 1]]


@pytest.mark.parametrize("errors", [DEVICES_DIFFER, "protocol.canary_permille=1000"])
def test_challenging_a_colluders_blameless_error_costs_the_challenger_its_stake(
    errors: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Compute DoS: canaries and errors within the tolerance must not let attackers force
    recomputations for free.
    """
    world = build_small(playing(Litigant, 3), errors)
    arithmetic = world.job.arithmetic
    if isinstance(arithmetic, Tolerant):  # more than judges call right, and less than they call wrong
        monkeypatch.setattr(Litigant, "error", np.float32(0.75 * arithmetic.relative))
    result = world.run()
    assert reasons(result) - {"did not look"} == {"false accusation"}
    liars = set(range(10)) - set(world.honest)
    cases = [case for case in events(world, "Accused") if case["kind"] == Kind.GRADIENT]
    accusers = [case["accuser"] for case in cases if case["suspect"] in liars]
    assert set(accusers) & liars <= removed(result, "banned", byzantine=True)


class Hurried(Byzantine):
    """Lie, and let an accomplice accuse at once; another one makes the step after that last.

    Meanwhile nobody can say whether the error was planted, and nobody can accuse of the same again.
    """

    def _role(self, turn: Turn) -> int:
        return sorted(self.coalition.members).index(turn.peer)

    def craft(self, turn: Turn) -> np.ndarray:
        """Lie once."""
        right = turn.own_gradient()
        return -right if (turn.step, self._role(turn)) == (3, 0) else right

    def accuses(self, turn: Turn, suspects: Sequence[int]) -> Sequence[int]:
        """Accuse the liar before lots are open."""
        return [min(self.coalition.members)] if (turn.step, self._role(turn)) == (4, 1) else []

    def delay_s(self, turn: Turn) -> float:
        """Miss a deadline."""
        return 1000.0 if (turn.step, self._role(turn)) == (4, 2) else 0.0


def test_a_dispute_stays_open_until_the_canary_seed_is_revealed(monkeypatch: pytest.MonkeyPatch) -> None:
    """Attack: a colluder challenges at once, and another slows the step, so that voting would end
    without a verdict.
    """
    world = build_small(playing(Hurried, 3), "protocol.canary_permille=100", "contracts.commit_s=450")
    never_draw(monkeypatch, liars_of(world))
    result = finish(world)
    assert removed(result, "banned", byzantine=True) == {min(set(range(10)) - set(world.honest))}
    assert not removed(result, "banned", byzantine=False)


class Opportunist(Byzantine):
    """Lie while honest peers are offline, and be accused by an accomplice: too few judges had the weights."""

    def craft(self, turn: Turn) -> np.ndarray:
        """Let the first of the coalition lie once."""
        right = turn.own_gradient()
        return -right if (turn.step, turn.peer) == (7, min(self.coalition.members)) else right

    def accuses(self, turn: Turn, suspects: Sequence[int]) -> Sequence[int]:
        """Let the last one accuse it."""
        return [min(self.coalition.members)] if (turn.step, turn.peer) == (8, max(self.coalition.members)) else []

    def votes(self, case: dict[str, Any], guilty: Sequence[int]) -> None:
        """Say nothing."""


def take_two_offline(world: World) -> None:
    """Take two honest peers off the network when step 5 opens, until step 9 does."""

    def watch(block: Any) -> None:
        for event in block.events:
            if event.name == "StepOpened" and event.fields["step"] in (5, 9):
                for peer in sorted(world.honest)[:2]:
                    world.network.set_down(peer, event.fields["step"] == 5)

    assert world.chain is not None
    world.chain.on_block.append(watch)


def test_voters_that_were_offline_during_a_step_can_still_convict_its_attacker() -> None:
    """A colluder challenges while too few voters have that step's weights, so the returning ones
    must fetch them.
    """
    world = build_small(playing(Opportunist, 3), "protocol.steps=16", *UNCHECKED)
    take_two_offline(world)
    result = world.run()
    assert removed(result, "banned", byzantine=True) == {min(set(range(10)) - set(world.honest))}
    assert not removed(result, "banned", byzantine=False)


class Dawdler(Opportunist):
    """Lie while honest peers are offline, together with an accomplice; let another one accuse both in turn."""

    def craft(self, turn: Turn) -> np.ndarray:
        """Let all but the last of the coalition lie once."""
        right = turn.own_gradient()
        return -right if turn.step == 7 and turn.peer != max(self.coalition.members) else right

    def accuses(self, turn: Turn, suspects: Sequence[int]) -> Sequence[int]:
        """Accuse nobody here."""
        return []

    def attests(self, turn: Turn, target: int, is_right: bool) -> bool | None:
        """Leave accomplices to each other."""
        return None if target in self.coalition.members else is_right

    def acts_freely(self, powers: Powers) -> Any:
        """Accuse the second one when the case of the first is closed."""
        first, second, last = sorted(self.coalition.members)
        while powers.index == last:
            for event in (yield powers.next_block()).events:
                if event.name == "StepOpened" and event.fields["step"] == 9:
                    powers.call("court", "accuse", 1, 7, first)
                if event.name == "Closed" and event.fields["case"] == 1:
                    yield powers.sleep(8.0)
                    powers.call("court", "accuse", 1, 7, second)


def test_a_voter_that_received_weights_twice_can_still_vote_in_a_second_dispute() -> None:
    """Attackers answer its state-sync request late, after an honest peer has answered."""
    world = build_small(playing(Dawdler, 3), "protocol.steps=18", *UNCHECKED)
    take_two_offline(world)
    liars = sorted(set(range(10)) - set(world.honest))
    for liar in liars:
        peer = world.peers[liar]

        def answer_late(*request: Any, serve: Any = peer.membership._serve) -> None:
            world.env.at(world.env.now + 8.0, partial(serve, *request))

        peer.inbox.listen("STATE?", answer_late)
    assert removed(world.run(), "banned", byzantine=True) == set(liars[:2])


class Plaintiff(Byzantine):
    """Accuse an honest peer of its right gradient, and ask everybody for private data as a judge of it."""

    def acts_freely(self, powers: Powers) -> Any:
        """Do so in one step."""
        made = powers.deployment.contracts["ledger"].made_gradient  # type: ignore[attr-defined]
        others = [peer for peer in range(10) if peer not in self.coalition.members]
        while True:
            for event in (yield powers.next_block()).events:
                opens = event.name == "StepOpened" and event.fields["step"] == 4
                if opens and powers.index == max(self.coalition.members):
                    powers.call("court", "accuse", 1, 3, next(peer for peer in others if made(3, peer)))
                if event.name == "Hearing":
                    for other in others:
                        ask(powers, other, "SHOW", 3, "BATCH")

    def votes(self, case: dict[str, Any], guilty: Sequence[int]) -> Sequence[int]:
        """Find it guilty."""
        return [case["suspect"]]


PRIVATE = ("learning.privacy.data=private", "protocol.steps=12", "protocol.canary_permille=0")


def interrupt_line(world: World, peer: int, times: int) -> None:
    """Take a peer off the network for a second, and again when what it has missed is on its way."""
    for at_s in (world.env.now + 1.001 * time for time in range(times)):
        world.env.at(at_s + 0.001, lambda: world.network.set_down(peer, True))
        world.env.at(at_s + 1.0, lambda: world.network.set_down(peer, False))


@pytest.mark.parametrize(("narrow_bps", "times"), [(None, 1), (1.0, 1), (None, 3)])
def test_evidence_reaches_voters_despite_brief_outages_of_their_links(
    narrow_bps: float | None, times: int
) -> None:
    """Otherwise, an attacker could frame an honest peer.

    Byzantine voters with very slow links must not delay it.
    """
    world = build_small(playing(Plaintiff, 3), *PRIVATE)
    judges, lost, send = sorted(world.honest)[-4:], set[int](), world.network.send
    if narrow_bps is not None:
        down_bps = world.network.conditions.down_bps.copy()
        down_bps[sorted(set(range(10)) - set(world.honest))] = narrow_bps
        world.network.conditions = replace(world.network.conditions, down_bps=down_bps)

    def interrupt(message: Message, target: int, source: int | None = None) -> bool:
        is_taken = send(message, target, source)
        is_evidence = (message.topic, message.step, message.sender) == ("SHOWN BATCH", 3, min(world.honest))
        if is_evidence and target in judges and target not in lost:
            lost.add(target)
            interrupt_line(world, target, times)
        return is_taken

    world.network.send = interrupt  # type: ignore[method-assign]
    result = world.run()
    assert lost == set(judges)
    assert reasons(result) == {"false accusation"}


def test_replayed_validator_requests_do_not_duplicate_the_upload_of_evidence() -> None:
    world, shown = build_small(SAMPLED, *LARGE, "protocol.steps=5"), Counter[tuple[int, int, int]]()
    send = world.network.send

    def repeat(message: Message, target: int, source: int | None = None) -> bool:
        if message.topic == "SHOW":
            for _ in range(9):
                send(message, target, source)
        is_taken = send(message, target, source)
        shown[message.step, message.sender, target] += is_taken and message.topic == "SHOWN LEFT OUT"
        return is_taken

    world.network.send = repeat  # type: ignore[method-assign]
    world.run()
    assert max(shown.values()) == 1


def test_voters_get_the_private_samples_of_only_the_challenged_peer() -> None:
    """Otherwise, one false challenge would give colluding voters everybody's data."""
    world, shown = build_small(playing(Plaintiff, 3), *PRIVATE), set()

    def overhear(time_s: float, target: int, message: Message) -> None:
        if (message.topic, message.step) == ("SHOWN BATCH", 3) and target not in world.honest:
            shown.add(message.sender)

    world.network.transport.on_delivery = overhear
    world.run()
    [accused] = events(world, "Accused")
    validated = {draw.suspect for draw in world.chain.history.draws[4] if draw.validator not in world.honest}
    assert shown - validated == {accused["suspect"]}


class Latecomer(Byzantine):
    """Accuse an honest validator in the last step in which one can."""

    def acts_freely(self, powers: Powers) -> Any:
        """Remember who has validated, and say that it did not look."""
        drawn: dict[int, list[int]] = {}
        while True:
            for event in (yield powers.next_block()).events:
                if event.name == "StepOpened":
                    step, draws = event.fields["step"], read_draws(event.fields["draws"])
                    drawn[step] = [draw.validator for draw in draws if draw.validator != powers.index]
                    for validator in drawn.get(step - powers.deployment.terms.window, ()):
                        powers.call("court", "accuse", 2, step - powers.deployment.terms.window, validator)


def test_a_false_accusation_of_a_validator_at_the_end_of_the_dispute_window_is_slashed() -> None:
    """Voters must still have the weights from which that validator recomputed."""
    world, result = run_small(SAMPLED, playing(Latecomer), "protocol.steps=14", "contracts.assumed_byzantine=2")
    assert reasons(result) == {"false accusation"}
    assert removed(result, "banned", byzantine=True) == set(range(10)) - set(world.honest)


def run_with_lazy_validators(
    patch: pytest.MonkeyPatch, seed: int, delay_s: int, lazy_from: int
) -> tuple[World, RunResult]:
    """Run a job with a gigabyte of evidence, which is delayed for the first dispute about a validator.

    The lazy peers validate from a given step on, and always the same honest peer.
    """
    large = ("learning.nominal_parameters=1000000000", "network.uplink_mbps=1000", "network.downlink_mbps=1000")
    shown = ("learning.compression={name: top_k, params: {chunk: 256, keep: 8}}", "learning.privacy.data=private")
    job = (
        "contracts.assumed_byzantine=3",
        "protocol.steps=12",
        "protocol.canary_permille=500",
        "network.host=ideal",
        f"seed={seed}",
    )
    world = build(load("canaries", [*large, *TUNED, *shown, *job]).scenario)
    history, lazy, victim = world.chain.history, liars_of(world), min(world.honest)

    def is_wanted(draw: Draw) -> bool:
        if draw.step < lazy_from:
            return draw.validator not in lazy and draw.validator != victim
        return draw.validator in lazy and draw.suspect == victim

    script_draws(patch, is_wanted)

    def is_for_first_case(sent: Any, _: int) -> bool:
        steps = [case["step"] - 1 for case in history.cases.values() if case["kind"] == Kind.CANARY]
        return bool(delay_s) and sent.topic.startswith("SHOW") and steps[:1] == [sent.step]

    delay_messages(world, delay_s, is_for_first_case)
    return world, world.run()


def delayed_accusations(result: RunResult) -> list[int]:
    """Return the steps in which a validator was accused three or more steps after its attestation."""
    step, delayed = -1, []
    for event in (event for block in result.blocks for event in block.events):
        step += event.name == "StepOpened"
        if event.name == "Accused" and event.fields["kind"] == Kind.CANARY and step - event.fields["step"] >= 3:
            delayed.append(step)
    return delayed


@pytest.mark.slow
@pytest.mark.parametrize(
    ("delay_s", "lazy_from", "from_step"),
    [(0, 0, 0), (0, 7, 12), (60, 0, 0)],
    ids=["in turn", "after the last step", "late evidence"],
)
def test_a_second_lazy_validator_is_accused_when_the_first_dispute_ends(
    delay_s: int, lazy_from: int, from_step: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A peer can have only one challenge open, and a gigabyte of evidence makes each last for steps."""
    world, result = search(
        lambda seed: run_with_lazy_validators(monkeypatch, seed, delay_s, lazy_from),
        lambda run: any(step >= from_step for step in delayed_accusations(run[1])),
    )
    history = world.chain.history
    lazy = {
        draw.validator
        for step, draws in history.draws.items()
        for draw in draws
        if draw.step in world.peers[draw.suspect].planted
        and history.attested.get((step, draw.validator)) == Finding.NOT_GUILTY
        and draw.suspect in history.secrets[step + 1]
    }
    # Compression can drop a planted error: then honest validators call that gradient right, too.
    assert set() < lazy - world.honest <= removed(result, "banned", byzantine=True)
