"""Attacks where devices differ: a liar chooses something to compute at which they differ widely."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any

import numpy as np
from small_runs import DEVICES_DIFFER, build_small, events, liars_of, playing, reasons, removed, run_small

from adversaries.data import DataAttack
from simdfl.learning.poison import Noise, Poison
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.protocols.verified.job import Gradient, StepRecord
from simdfl.protocols.verified.stretches import Place, make_stretch
from simdfl.simulation import World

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


def test_private_examples_on_which_devices_differ_cost_no_validator_its_deposit() -> None:
    """Most judges found the gradient right, and banned who had another device."""
    world = build_small(playing(Giant, 2), *JOB, "learning.privacy.data=private", "learning.model.name=mlp")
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
    seed = training.batch_seed(record.randomness, record.step, peer.index)
    far = np.random.default_rng(record.step).choice([-1e9, 1e9], training.n_parameters).astype(np.float32)
    places = peer.rounds[record.step] = [Place(np.zeros_like(far)), Place(far)]
    for number in range(1, training.stretches):
        steps = make_stretch(training, job.arithmetic, record.state, seed, peer.index, number, places[-1])
        places.append(places[-1].after(steps))
    return Gradient(job.pack(places[-1].moved)[0].content, tuple(place.hash for place in places[1:]))


def test_a_place_at_which_devices_differ_costs_no_validator_its_deposit() -> None:
    """One wrong stretch made a trap of all later ones."""
    rounds = (
        "learning.local_steps={count: 6, stretches: 6, optimiser: {name: sgd, learning_rate: 0.05}}",
        "learning.optimiser={name: sgd, learning_rate: 1}",
        "learning.model={name: mlp, params: {hidden: [16, 16]}}",
    )
    world = build_small(playing(Leaper, 2), *JOB, *rounds, "protocol.steps=6")
    give_liars_the_usual_device(world)
    for liar in liars_of(world):
        world.peers[liar].choose_gradient = partial(leap, world.peers[liar])
    assert_validators_check_and_stay(world)


class Grumbler(Byzantine):
    """Call everything wrong that one is drawn for."""

    def attests(self, turn: Turn, target: int, is_right: bool) -> bool | None:
        """Do so without looking."""
        return False


def test_a_validator_that_calls_a_right_gradient_wrong_loses_its_deposit() -> None:
    """While it did not, it never had to look, and could make honest peers show gigabytes again and again."""
    _, result = run_small(playing(Grumbler), *JOB)
    assert (len(removed(result, "banned", byzantine=True)), reasons(result)) == (1, {"false accusation"})
