"""Attacks on tolerant arithmetic, in which honest peers' devices compute slightly different numbers."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest

from adversaries.data import DataAttack
from contracts_model.draw import read_draws
from simdfl.errors import UserError
from simdfl.learning.optimisation.compression import bounded
from simdfl.learning.poison import Noise, Poison
from simdfl.learning.sampling import batch_seed
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.peers.powers import Powers
from simdfl.protocols.training import ModelState
from simdfl.protocols.verified.arithmetic import SAFETY, Tolerant, is_within, tolerance
from simdfl.protocols.verified.disputes.stretches import (
    Place,
    Stretch,
    drawn_stretch,
    is_same_stretch,
    make_stretch,
)
from simdfl.protocols.verified.job import Gradient, StepRecord
from simdfl.rng import Rng
from simdfl.simulation import World
from tests.support.draws import always_check, always_validate, script_draws
from tests.support.small_runs import (
    DEVICES_DIFFER,
    STRETCHES,
    build_small,
    events,
    finish,
    liars_of,
    playing,
    reasons,
    removed,
    run_small,
)

JOB = (DEVICES_DIFFER, "contracts.assumed_byzantine=2", "protocol.validators=4")


def give_liars_the_usual_device(world: World) -> None:
    """Let three honest peers have a device that nobody else has."""
    devices = world.peers[0].job.arithmetic
    devices.classes[:] = 0
    devices.classes[sorted(world.honest)[:3]] = 1


def assert_validators_check_and_stay(world: World) -> None:
    result, rare = world.run(), sorted(world.honest)[:3]
    checks = events(world, "Attested")
    assert any(check["validator"] in rare and check["suspect"] not in world.honest for check in checks)
    assert not removed(result, "banned", byzantine=False)


class Giant(DataAttack):
    """Commit to huge examples, and compute right gradients on them."""

    def poison(self, peer: int) -> Poison:
        """Return noise for which gradients are too large to be sent."""
        return Noise(1e14)


@pytest.mark.slow
def test_extreme_private_samples_get_no_honest_validator_slashed(monkeypatch: pytest.MonkeyPatch) -> None:
    """Attack: choose samples on which devices differ widely, so that a validator with a rare device
    is outvoted.
    """
    world = build_small(playing(Giant, 2), *JOB, "learning.privacy.data=private", "learning.model.name=mlp")
    script_draws(
        monkeypatch, lambda draw: draw.validator in sorted(world.honest)[:3] and draw.suspect not in world.honest
    )
    give_liars_the_usual_device(world)
    assert_validators_check_and_stay(world)


class Leaper(Byzantine):
    """Vote against whoever is honest; :func:`leap` makes its rounds."""

    def votes(self, case: dict[str, Any], convicts: Sequence[int]) -> list[int]:
        """Return the parties that are no accomplices."""
        return [peer for peer in (case["suspect"], case["accuser"]) if peer not in self.coalition.members]


def leap(peer: Any, record: StepRecord) -> Gradient:
    """Return a round whose first stretch leads as far as possible, and whose others are right from there."""
    job, training = peer.job, peer.job.training
    seed = batch_seed(record.randomness, record.step, peer.index)
    far = np.random.default_rng(record.step).choice([-1e9, 1e9], training.n_parameters).astype(np.float32)
    places = peer.rounds[record.step] = [Place(np.zeros_like(far)), Place(far)]
    for number in range(1, training.stretches):
        steps = make_stretch(training, job.arithmetic, record.state, seed, peer.index, number, places[-1])
        places.append(places[-1].after(steps))
    return Gradient(job.pack(places[-1].moved)[0].content, tuple(place.hash for place in places[1:]))


@pytest.mark.slow
def test_an_extreme_intermediate_checkpoint_gets_no_honest_validator_slashed(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Attack: jump to huge weights in the first segment of local steps, so that devices disagree on
    all later ones.
    """
    rounds = (
        "learning.local_steps={count: 6, stretches: 6, optimiser: {name: sgd, learning_rate: 0.05}}",
        "learning.optimiser={name: sgd, learning_rate: 1}",
        "learning.model={name: mlp, params: {hidden: [16, 16]}}",
    )
    world = build_small(playing(Leaper, 2), *JOB, *rounds, "protocol.steps=6")
    script_draws(
        monkeypatch, lambda draw: draw.validator in sorted(world.honest)[:3] and draw.suspect not in world.honest
    )
    give_liars_the_usual_device(world)
    for liar in liars_of(world):
        world.peers[liar].choice.gradient = partial(leap, world.peers[liar])
    assert_validators_check_and_stay(world)


class Grumbler(Byzantine):
    """Call everything wrong that one is drawn for."""

    def attests(self, turn: Turn, target: int, is_right: bool) -> bool | None:
        """Do so without looking."""
        return False


def test_a_validator_that_challenges_a_valid_gradient_is_slashed(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise, it would never need to recompute, and could force uploads of evidence for free."""
    world = build_small(playing(Grumbler), *JOB)
    always_validate(monkeypatch, liars_of(world))
    result = finish(world)
    assert (len(removed(result, "banned", byzantine=True)), reasons(result)) == (1, {"false accusation"})


class Appraiser(Byzantine):
    """Accuse an honest peer whose gradient differs more from most others' than 999 of 1,000 do."""

    def acts_freely(self, powers: Powers) -> Any:
        """Compute all gradients again, as most judges' devices do."""
        peers = self.coalition.notes["peers"]
        devices, owed, values = peers[0].job.arithmetic, peers[0].job.gradient, peers[0].job.values
        while True:
            for event in (yield powers.next_block()).events:
                if event.name != "StepOpened" or event.fields["step"] == 0:
                    continue
                step = event.fields["step"] - 1
                for peer in (peer for peer in peers if step in peer.own_gradients and peer.index != powers.index):
                    sent, record = values(peer.own_gradients[step]), peer.records[step]
                    gradients = [owed(record, peer.index, judge) for judge in range(10)]
                    is_near = [is_within(tolerance(devices, each) / SAFETY, sent, each) for each in gradients]
                    if is_near.count(False) > 5:
                        powers.call("court", "accuse", 1, step, peer.index)


def test_an_honest_peer_with_an_unusually_imprecise_device_is_not_convicted() -> None:
    """Attack: recompute all gradients, and challenge one that deviates more than 999 of 1,000 honest ones do."""
    world = build_small(playing(Appraiser), DEVICES_DIFFER)
    liar, devices = min(set(range(10)) - set(world.honest)), world.peers[0].job.arithmetic
    devices.classes[:] = 0
    devices.classes[min(world.honest)] = 1
    devices.errors[1] = 1.5 * devices.relative / SAFETY
    world.peers[liar].behaviour.shared_notes()["peers"] = world.peers
    assert [row["peer"] for row in world.run().removals] == [liar]


class Borderline(Byzantine):
    """Plant the error that the lot asks for, and another one: most devices just still allow both, others do not.

    An accomplice keeps silent as a validator, so that the next one accuses when everybody knows the lot.
    """

    def craft(self, turn: Turn) -> np.ndarray:
        """Go as far as judges with the own device let one."""
        peer, lots = (
            self.coalition.notes["peers"][turn.peer],
            self.coalition.notes.get(("secrets", turn.step + 2), {}),
        )
        if turn.peer not in lots:
            return turn.own_gradient()
        devices, record = peer.job.arithmetic, peer.records[turn.step]
        moved = peer.job.gradient(record, turn.peer, turn.peer, lot=lots[turn.peer]).astype(np.float64)
        away = np.random.default_rng(turn.step).normal(size=len(moved))
        return (moved + 1.995 * tolerance(devices, moved) * away / np.linalg.norm(away)).astype(np.float32)

    def attests(self, turn: Turn, target: int, is_right: bool) -> bool | None:
        """Leave the accomplice to others."""
        return None if target in self.coalition.members else is_right


@pytest.mark.slow
def test_an_error_at_the_edge_of_the_tolerance_gets_no_honest_challenger_slashed() -> None:
    """It is too large on the challenger's rare device, and just acceptable on those of most voters."""
    planting = (DEVICES_DIFFER, "protocol.canary_permille=1000", "protocol.validators=3", "protocol.steps=24")
    world = build_small(playing(Borderline, 2), *planting, "contracts.assumed_byzantine=2", seed=6)
    devices = world.peers[0].job.arithmetic
    devices.classes[:] = 0
    devices.classes[sorted(world.honest)[:3]] = 1
    world.peers[min(set(range(10)) - set(world.honest))].behaviour.coalition.notes["peers"] = world.peers
    assert not removed(world.run(), "banned", byzantine=False)


@pytest.mark.parametrize("far", [0.0, 1.0, 2.0**14, 2.0**20])
def test_honest_devices_agree_on_a_segment_of_local_steps_from_any_starting_point(far: float) -> None:
    """Attack: start where a step is half an ulp, so that a validator on a rare device rounds differently."""
    steps, devices = np.full(650, 2.0**-10, np.float32), Tolerant(1e-3, np.full(2, 1e-4), np.arange(2), Rng(1))
    training: Any = SimpleNamespace(make_stretch=lambda *arguments: steps)
    state, start = ModelState(bytes(32), np.zeros(650, np.float32), (), b""), Place(np.full(650, far, np.float32))
    one, other = (make_stretch(training, devices, state, b"seed", device, 1, start) for device in range(2))
    assert is_same_stretch(devices, start, start.after(one), other, margin=1.0)


class Negator(Byzantine):
    """Show one's validator a stretch whose zeros have the other sign than those in one's message."""

    def gradient(self, turn: Turn) -> np.ndarray:
        """Return the right update, but for some tiny values: these are zero."""
        right = turn.own_gradient()
        return np.where(np.abs(right) > 1e-4 * np.abs(right).max(), right, np.float32(0))

    def shows(self, turn: Turn, validator: int) -> bool:
        """Show the true stretch to all but one's validator."""
        return (turn.step, turn.peer, validator) not in self.coalition.notes["shown"]

    def acts_freely(self, powers: Powers) -> Any:
        """Send it the other one before it asks."""
        shown, peer = self.coalition.notes.setdefault("shown", set()), self.coalition.notes["peers"][powers.index]
        while True:
            for event in (yield powers.next_block()).events:
                for draw in read_draws(event.fields["draws"]) if event.name == "StepOpened" else ():
                    if draw.suspect == powers.index:
                        shown.add((draw.step, draw.suspect, draw.validator))
                        number = drawn_stretch(event.fields["randomness"], draw.suspect, 3)
                        places = (peer.rounds[draw.step][place] for place in (number, number + 1, -1))
                        negated = [
                            Place(np.where(place.moved, place.moved, np.float32(-0.0))) for place in places
                        ]
                        yield powers.sleep(0.3)
                        powers.send(draw.validator, "SHOWN STRETCH", draw.step, Stretch(*negated))


@pytest.mark.slow
def test_negative_zeros_in_evidence_get_no_honest_validator_slashed(monkeypatch: pytest.MonkeyPatch) -> None:
    """Attack: give the validator -0.0 and the voters 0.0, which encode differently in half precision."""
    half = "learning.compression.name=float16"
    world = build_small(*STRETCHES, half, playing(Negator, 2), "protocol.steps=12")
    always_check(monkeypatch, liars_of(world))
    liar = next(peer for peer in world.peers if peer.index not in world.honest)
    liar.behaviour.shared_notes()["peers"] = world.peers
    result = world.run()
    assert liar.behaviour.shared_notes()["shown"]
    assert not removed(result, "banned", byzantine=False)


class Immune(DataAttack):
    """Commit to huge private examples, and then send what has nothing to do with them."""

    noise = 1e14

    def poison(self, peer: int) -> Poison:
        """Return noise whose gradients are far too long to be sent."""
        return Noise(self.noise)

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the opposite of what honest peers send in this step."""
        return -1000 * turn.honest_gradients(self.coalition).mean(axis=0)


@pytest.mark.parametrize("noise", [1e14, 1e30, 3e37])
def test_huge_private_samples_do_not_widen_the_tolerance_to_admit_any_gradient(
    noise: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The tolerance is relative to the gradient's norm, which must be bounded by what a message can hold."""
    monkeypatch.setattr(Immune, "noise", noise)
    world = build_small(playing(Immune, 1), *JOB, "learning.privacy.data=private")
    always_check(monkeypatch, liars_of(world))
    result = finish(world)
    assert removed(result, "banned", byzantine=True) == set(liars_of(world))
    assert not removed(result, "banned", byzantine=False)


@pytest.mark.parametrize("size", [1e8, 1e12, 1e30, 3e38, np.inf, np.nan])
def test_at_any_magnitude_the_tolerance_admits_an_honest_device_and_rejects_an_unrelated_vector(
    size: float,
) -> None:
    devices = Tolerant(1e-3, np.full(2, 1e-5), np.arange(2), Rng(1))
    gradient = np.float32(size) * np.logspace(-12, 0, 100, dtype=np.float32)
    ours, theirs = (bounded(devices.on_device(peer, gradient, b"")) for peer in range(2))
    assert is_within(tolerance(devices, ours), theirs, ours)
    assert not is_within(tolerance(devices, ours), np.ones(100, np.float32), ours)


@pytest.mark.slow
def test_the_reported_detection_probability_is_divided_by_the_number_of_segments() -> None:
    """An attacker needs to cheat in only one segment of local steps, and a validator repeats only one."""
    rounds = "learning.local_steps={{count: 4, stretches: {}}}"
    whole, parts = (run_small(*JOB, rounds.format(count), "protocol.steps=1")[1].assurance[0] for count in (1, 4))
    assert parts["detection_probability"] == pytest.approx(whole["detection_probability"] / 4)
    assert int(parts["breakeven_gain_wei"]) < int(whole["breakeven_gain_wei"]) / 4


@dataclass(frozen=True)
class OneBrightPixel(Poison):
    """Private examples that are right, but for one huge pixel."""

    def apply(self, x: np.ndarray, y: np.ndarray, data: Any, seed: bytes) -> Any:
        """Set it."""
        bright = x.copy()
        bright.reshape(len(x), -1)[:, 0] = 1e14
        return bright, y


class BehindASpike(DataAttack):
    """Keep the ten huge entries of the own gradient, and choose all others."""

    def poison(self, peer: int) -> Poison:
        """Return the pixel."""
        return OneBrightPixel()

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the opposite of what honest peers send, as long as half precision allows."""
        own, wish = turn.own_gradient(), -turn.honest_gradients(self.coalition).mean(axis=0)
        return np.where(np.abs(own) > 1e5, own, wish * (65000 / np.abs(wish).max()))


@pytest.mark.slow
def test_one_huge_private_pixel_does_not_make_every_half_precision_message_valid(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Messages saturate at 65,504, so a tolerance relative to the true gradient would cover them all."""
    job = (DEVICES_DIFFER, "contracts.assumed_byzantine=2", "protocol.validators=4", "protocol.steps=20")
    private = ("learning.privacy.data=private", "learning.compression.name=float16")
    world = build_small(playing(BehindASpike, 2), *job, *private)
    always_check(monkeypatch, liars_of(world))
    result = finish(world)
    checks = [check for check in events(world, "Attested") if check["validator"] in world.honest]
    assert {check["suspect"] for check in checks} >= liars_of(world)
    assert removed(result, "banned", byzantine=True) == liars_of(world)


def test_a_run_with_compression_reports_no_bound_on_undetectable_errors() -> None:
    """A change within the tolerance can make top-k send entirely different entries."""
    whole, packed = (
        run_small(*JOB, f"learning.compression.name={name}", "protocol.steps=1")[1].assurance[0]["free_budget"]
        for name in ("none", "top_k")
    )
    assert (whole > 0, packed) == (True, None)


def test_a_relative_error_below_float32_rounding_is_refused() -> None:
    """So small a tolerance could get an honest validator banned."""
    with pytest.raises(UserError, match="relative_error"):
        build_small("protocol.arithmetic={name: tolerant, relative_error: 3.0e-11}")
