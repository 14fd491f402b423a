"""Attacks where devices differ: a liar chooses something to compute at which they differ widely."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any

import numpy as np
from small_runs import DEVICES_DIFFER, attack, build_small, events, liars_of, playing, reasons, removed, run_small

from adversaries.data import DataAttack
from simdfl.learning.poison import Noise, Poison
from simdfl.peers.behaviour import Byzantine
from simdfl.protocols.verified.job import Gradient, StepRecord
from simdfl.protocols.verified.stretches import Place, go_on
from simdfl.simulation import World

JOB = (DEVICES_DIFFER, "contracts.assumed_byzantine=2", "protocol.validators=4")


def give_liars_the_usual_device(world: World) -> None:
    """Let three honest peers have a device that nobody else has."""
    devices = world.peers[0].job.arithmetic
    devices.classes[:] = 0
    devices.classes[sorted(world.honest)[:3]] = 1


def assert_validators_accuse_and_stay(world: World) -> None:
    result = world.run()
    assert {case["accuser"] for case in events(world, "Accused")} & world.honest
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
    assert_validators_accuse_and_stay(world)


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
        places.append(go_on(training, job.arithmetic, record.state, seed, peer.index, number, places[-1]))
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
    assert_validators_accuse_and_stay(world)


def test_who_accuses_without_being_drawn_still_risks_its_deposit() -> None:
    _, result = run_small(attack("false_accusation", 1), *JOB, "protocol.steps=5")
    assert (len(removed(result, "banned", byzantine=True)), reasons(result)) == (1, {"false accusation"})
