"""Attacks on canaries, the forced errors that expose lazy validators. A secret seed (*lot*) calls for them."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import numpy as np
import pytest

from adversaries.validation import LazyValidator
from contracts_model.court import Kind
from contracts_model.draw import read_draws
from simdfl.chain.history import ChainHistory
from simdfl.errors import UserError
from simdfl.learning.engine.gradients import GradientHandle
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.peers.powers import Powers
from tests.support.attackers import ask
from tests.support.draws import always_check, always_validate
from tests.support.small_runs import (
    DEVICES_DIFFER,
    LARGE,
    SAMPLED,
    STRETCHES,
    build_small,
    events,
    finish,
    liars_of,
    playing,
    reasons,
    removed,
    run_small,
    sidelined,
)


class Peeker(Byzantine):
    """As a validator, ask for the lot that says whether the error is planted, before it is open on chain."""

    def acts_freely(self, powers: Powers) -> Any:
        """Ask whom one was drawn to check, and note whose lots came too early."""
        asked = self.coalition.notes.setdefault("asked", [])
        while True:
            for event in (yield powers.next_block()).events:
                if event.name == "StepOpened":
                    for draw in read_draws(event.fields["draws"]):
                        if draw.validator == powers.index:
                            asked.append(draw)
                            ask(powers, draw.suspect, "SHOW", draw.step, "LOT")
                elif event.name == "Attested" and powers.heard("SHOWN LOT", event.fields["step"] - 1):
                    self.coalition.notes["knew"] = True


def test_a_validator_cannot_obtain_the_canary_seed_before_it_attests(monkeypatch: pytest.MonkeyPatch) -> None:
    """The seed would tell a lazy validator whether there is a canary, and leak a secret of the next
    beacon output.
    """
    world = build_small(SAMPLED, playing(Peeker, 3), "protocol.canary_permille=300")
    always_validate(monkeypatch, liars_of(world))
    finish(world)
    notes = world.peers[min(set(range(10)) - set(world.honest))].behaviour.shared_notes()
    assert notes["asked"]
    assert "knew" not in notes


class Glancer(Byzantine):
    """Compute nothing: call what looks like others' updates right, and the rest wrong."""

    def acts_freely(self, powers: Powers) -> Any:
        """Remember through whose eyes one looks."""
        self.peer = powers._peer  # type: ignore[attr-defined]

    def attests(self, turn: Turn, target: int, is_right: bool) -> bool | None:
        """Look at the zeros, the last bits, the length, and what weights of one class add up to."""
        begun = self.peer.records[turn.step - 1].state.params
        sent = {
            who: self.peer.job.values(m.content)
            for who, m in self.peer.inbox.peek("GRADIENT", turn.step - 1).items()
        }
        looks = {who: self._look(begun, update) for who, update in sent.items()}
        own, others = looks[target], np.array([look for who, look in looks.items() if who != target])
        return bool((np.abs(own - others.mean(axis=0)) <= 4 * others.std(axis=0) + 1e-6).all())

    def _look(self, begun: np.ndarray, update: np.ndarray) -> np.ndarray:
        off_grid = np.count_nonzero(begun - (begun - update) != update)
        classes = np.abs(update.reshape(-1, 10).sum(axis=1)).max()
        return np.array([np.count_nonzero(update), off_grid, classes, np.linalg.norm(update)])


ROUNDS = ("learning.local_steps={count: 5, optimiser: {name: adamw, learning_rate: 0.01}}",)


@pytest.mark.slow
@pytest.mark.parametrize("settings", [(), ROUNDS, (DEVICES_DIFFER,), ("learning.compression.name=float16",)])
def test_a_canary_cannot_be_told_from_honest_updates_without_recomputation(
    settings: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    """A lazy validator that compares only simple statistics of the updates must be slashed."""
    always = ("protocol.canary_permille=1000", "protocol.steps=12")
    world = build_small(SAMPLED, playing(Glancer), *always, *settings)
    always_validate(monkeypatch, liars_of(world))
    result = finish(world)
    assert reasons(result) == {"did not look"}


@pytest.mark.parametrize("settings", [(), (DEVICES_DIFFER,), STRETCHES])
def test_nobody_is_accused_if_a_canary_equals_the_valid_gradient(
    settings: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    """A model with nothing left to learn has zero gradients on any samples."""
    monkeypatch.setattr(GradientHandle, "value", lambda self: np.zeros(650, np.float32))
    world, _ = run_small("protocol.canary_permille=1000", *settings)
    assert not events(world, "Accused")


class Saviour(LazyValidator):
    """Accuse an accomplice that did not look, before the peer does that has planted the error."""

    def acts_freely(self, powers: Powers) -> Any:
        """Accuse it as soon as one can, and pay to be the first."""
        lazy, accuser = min(self.coalition.members), max(self.coalition.members)
        approved: set[int] = set()
        while True:
            for event in (yield powers.next_block()).events:
                fields = event.fields
                if event.name == "Attested" and (fields["validator"], fields["finding"]) == (lazy, 2):
                    approved.add(fields["step"])
                if event.name == "StepOpened" and fields["step"] - 1 in approved and powers.index == accuser:
                    powers.call("court", "accuse", 2, fields["step"] - 1, lazy, tips=9)


def test_a_lazy_validator_is_convicted_even_if_a_colluder_accuses_it_first(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Attack: front-run the honest challenge, and lose the dispute so that nobody can open it again."""
    world = build_small(SAMPLED, playing(Saviour, 2), "protocol.canary_permille=1000", "protocol.steps=16")
    always_validate(monkeypatch, {min(liars_of(world))})
    result = finish(world)
    liars = set(range(10)) - world.honest
    assert (max(liars), min(liars)) in {(case["accuser"], case["suspect"]) for case in events(world, "Accused")}
    assert min(liars) in removed(result, "banned", byzantine=True)
    assert "false accusation" not in reasons(result)


class Nothing(Byzantine):
    """Where the lot asks for an error, end the round at zero, where an error of some percent is none.

    Whoever looked at another stretch has found it right, and is accused.
    """

    def craft(self, turn: Turn) -> np.ndarray:
        """Return zeros."""
        return np.zeros_like(turn.own_gradient())

    def attests(self, turn: Turn, target: int, is_right: bool) -> bool | None:
        """Be honest as a validator."""
        return is_right

    def acts_freely(self, powers: Powers) -> Any:
        """Accuse as soon as the lot is open."""
        vouched: dict[int, tuple[int, int]] = {}
        while True:
            for event in (yield powers.next_block()).events:
                fields = event.fields
                if event.name == "Attested" and fields["suspect"] == powers.index and fields["finding"] == 2:
                    vouched[fields["step"] + 1] = fields["step"], fields["validator"]
                if event.name == "StepOpened" and fields["step"] in vouched:
                    powers.call("court", "accuse", 2, *vouched[fields["step"]])


@pytest.mark.slow
def test_an_undetectable_canary_gets_no_honest_validator_banned(monkeypatch: pytest.MonkeyPatch) -> None:
    """Attack: send a zero update, in which a relative error is zero, and accuse the validator that
    approves it.
    """
    more = ("protocol.canary_permille=1000", "protocol.steps=10", "protocol.validators=3")
    world = build_small(*STRETCHES, playing(Nothing, 3), *more)
    always_check(monkeypatch, liars_of(world))
    result = finish(world)
    assert any(case["kind"] == 2 for case in events(world, "Accused"))
    assert not removed(result, "banned", byzantine=False)


@pytest.mark.slow
def test_canaries_expose_a_validator_that_recomputes_no_segment_of_local_steps(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """It only compares the update with the last checkpoint, so a canary must not be visible there."""
    always_validate(monkeypatch, {2, 5})
    world = build_small(*STRETCHES, "protocol.canary_permille=500", "protocol.steps=16", "protocol.validators=3")
    for lazy in (2, 5):
        world.peers[lazy].checks._is_close = lambda *arguments: True  # it repeats no stretch
    result = world.run()
    assert result.removals
    assert {row["peer"] for row in result.removals} <= {2, 5}


class Dutiful(Byzantine):
    """Lie, and plant the errors that one has to plant."""

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the gradient with the other sign."""
        return -turn.own_gradient()

    def plants(self, turn: Turn) -> bool:
        """Do so."""
        return True


@pytest.mark.parametrize("settings", [(), (DEVICES_DIFFER,), pytest.param(STRETCHES, marks=pytest.mark.slow)])
def test_an_invalid_gradient_is_convicted_even_when_a_canary_was_due(
    settings: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    all_plant = ("protocol.canary_permille=1000", "protocol.steps=12")
    world = build_small(playing(Dutiful), *all_plant, *settings)
    always_check(monkeypatch, liars_of(world))
    result = finish(world)
    assert reasons(result) == {"wrong gradient"}


@pytest.mark.slow
def test_disputes_about_canaries_suspend_nobody_even_with_gigabytes_of_evidence() -> None:
    """Uploads to the voters must leave bandwidth for the next gradient and the next validator."""
    long = (*LARGE, *STRETCHES, "peers.device=gpu_h100", "learning.nominal_parameters=300000000")
    world, _ = run_small(*long, "protocol.canary_permille=300", "protocol.steps=12")
    assert events(world, "Accused")
    assert not sidelined(world)


@pytest.mark.slow
def test_no_honest_peer_is_banned_for_a_canary_close_to_the_arithmetic_tolerance() -> None:
    """A canary that a validator detects must not count as a valid gradient for the voters."""
    rough = "protocol.arithmetic={name: tolerant, relative_error: 0.003}"
    world, result = run_small(rough, "protocol.canary_permille=300", "protocol.steps=20")
    assert events(world, "Accused")
    assert not result.removals


@pytest.mark.parametrize("beacon", ["beacon.scheme=ideal", "beacon.epoch_outputs=2"])
def test_canaries_are_refused_with_a_trusted_dealer_or_epochs_of_two_beacon_outputs(beacon: str) -> None:
    """There, no step or only every second one could have a canary."""
    with pytest.raises(UserError, match="canary_permille"):
        build_small("protocol.canary_permille=200", beacon)


@pytest.mark.parametrize("kind", Kind)
def test_a_dispute_about_lazy_validation_gives_no_access_to_the_validators_own_samples(kind: Kind) -> None:
    """Such a dispute can be opened against anybody, even against a peer that is busy with another one."""
    history = ChainHistory()
    history.open_cases[1], history.judges[1] = {"kind": int(kind), "suspect": 3, "step": 5}, [0]
    assert history.may_ask(0, 3, 5) == (kind == Kind.GRADIENT)


def test_a_request_for_a_canary_seed_is_ignored_if_canaries_are_off() -> None:
    world, _ = run_small("protocol.steps=4")
    peer, answers = world.peers[0], []
    peer.checks._evidence._requests.answer = lambda *answer: answers.append(answer)
    peer.checks._evidence.show(1, 2, "LOT")
    assert not answers


def test_a_false_canary_seed_is_not_published() -> None:
    """An attacker could otherwise disclose one to itself, as a voter, and make the run impossible to audit."""
    world, _ = run_small("protocol.canary_permille=300", "protocol.steps=4")
    lot = world.peers[1].beacon.show(3)
    assert not world.peers[0].checks._evidence._take_canary_seed(1, 1, replace(lot, secret=lot.secret ^ 1))
    assert not world.job.shown_lots
    assert world.peers[0].checks._evidence._take_canary_seed(1, 1, lot)
    assert world.job.shown_lots == {(1, 1): lot}
