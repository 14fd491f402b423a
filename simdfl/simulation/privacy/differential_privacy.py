"""Differential privacy in a run: what is refused, how much noise is added, and the ε that peers have spent."""

import math
from bisect import bisect_right
from collections import Counter
from collections.abc import Iterable
from functools import partial
from itertools import islice

import numpy as np

from simdfl.aggregation import needs_root
from simdfl.errors import UserError
from simdfl.learning.privacy.accountant import Releases, epsilon_of, library, multiplier_for, worst_epsilon
from simdfl.learning.privacy.local import ByClient, BySample, expected_batch
from simdfl.learning.privacy.mechanism import CentralNoise, Gaussian
from simdfl.learning.sampling import BatchSeed
from simdfl.notices import Notice
from simdfl.peers.adapters import SeededSecrets
from simdfl.rng import Rng
from simdfl.scenario.privacy_checks import NOT_WITH_CHECKS, why_no_central_noise
from simdfl.scenario.sections.learning import DifferentialPrivacy
from simdfl.simulation.recording.observer import RunStopped
from simdfl.simulation.recording.result import Row
from simdfl.simulation.world import World

KEY = "learning.privacy.dp"
WELL_SPENT = 0.9
"""A run that spends a smaller share of its budget gets a notice."""
USUAL_DELTA_DIGITS = 5
"""The default δ is 1e-5, unless the protected units call for less."""
OBSERVERS = {"local": "anybody", "central": "outsiders"}


def add_noise(world: World, rng: Rng) -> None:
    """Give the training the noise that the scenario asks for, once the protocol has added its peers.

    Raises
    ------
    UserError
        If model, partition, aggregator or arithmetic rule it out, or the accountant is not installed.
    """
    scenario, training = world.scenario, world.training
    if (dp := scenario.learning.privacy.dp) is None:
        return
    _check(world)
    multiplier, planned = dp.noise_multiplier or 0.0, _planned_updates(world, dp)
    if dp.epsilon is not None or multiplier:
        library()  # its absence must not show only after the run
        _check_delta(world, dp)
    if dp.epsilon is not None:
        releases = (_releases(world, dp, peer, count) for peer, count in planned.items())
        multiplier = multiplier_for(dp.epsilon, releases, _delta(world, dp))
    gaussian = Gaussian(dp.clip, multiplier)
    if dp.noise == "central":
        expected = scenario.protocol.participation * scenario.peers.count
        stream = partial(rng.stream, "dp-central-noise")
        training.central_noise = CentralNoise(gaussian, expected, training.n_parameters, stream)
    else:
        kind = BySample if dp.unit == "sample" else ByClient
        training.local_noise = kind(training.engine, gaussian, partial(SeededSecrets, rng))
        if dp.epsilon is not None:
            training.local_noise.check_release = partial(_stop_at_budget, world, dp, planned)


def _check(world: World) -> None:
    """Refuse what the scenario's names alone do not show; :mod:`simdfl.scenario.privacy_checks` has the rest."""
    model, partition = world.training.engine.model, world.training.partition
    if world.traits.is_checked:
        raise UserError(f"{KEY}: {NOT_WITH_CHECKS}")
    if world.scenario.learning.privacy.has_central_noise and not world.traits.adds_central_noise:
        raise UserError(f"{KEY}.noise: {why_no_central_noise(str(world.scenario.protocol.name), world.traits)}")
    if model.is_portable:
        raise UserError(f"protocol.arithmetic.name: {KEY} has no portable clipping and noise; use exact")
    if model.has_statistics:
        raise UserError(
            f"learning.model: BatchNorm's statistics come from private samples without noise, which voids {KEY}; "
            "use GroupNorm or LayerNorm"
        )
    dp = world.scenario.learning.privacy.dp
    if dp is not None and dp.unit == "sample" and world.training.engine.dataset.weights is not None:
        raise UserError(
            f"learning.dataset: its sampler weighs the samples, and {KEY} accounts for drawing all alike; remove "
            "the sampler, and weigh the classes in learning.loss"
        )
    check_rule(world)
    assert partition is not None
    if repeated := np.count_nonzero(np.bincount(np.concatenate(partition)) > 1):
        raise UserError(
            f"learning.partition: {repeated:,} samples are held more than once, and {KEY} accounts for one "
            "copy; use disjoint shards"
        )


def check_rule(world: World) -> None:
    """Refuse an aggregator that reads private samples; where peers have own models, it trusts their vector."""
    if world.scenario.learning.privacy.dp and needs_root(world.rule) and not world.traits.has_own_models:
        raise UserError(
            f"protocol.rule: its trusted gradient comes from private samples without noise, which voids {KEY}; "
            "use an aggregator such as trimmed_mean"
        )


def _units(world: World, dp: DifferentialPrivacy) -> int:
    """Return how many samples or clients are protected."""
    partition = world.training.partition
    assert partition is not None
    return sum(map(len, partition)) if dp.unit == "sample" else len(partition)


def _delta(world: World, dp: DifferentialPrivacy) -> float:
    """Return the stated δ, or else the greatest power of ten that is at most 1e-5 and below 1 / units."""
    return dp.delta or float(f"1e-{max(USUAL_DELTA_DIGITS, len(str(_units(world, dp))))}")


def _check_delta(world: World, dp: DifferentialPrivacy) -> None:
    if (delta := _delta(world, dp)) >= 1 / (units := _units(world, dp)):
        raise UserError(
            f"{KEY}.delta: {delta:g} would allow publishing one of the {units:,} {dp.unit}s at random; leave it "
            f"out, or use much less than {1 / units:.2g}"
        )


def _stop_at_budget(world: World, dp: DifferentialPrivacy, planned: dict[int, int], seed: BatchSeed) -> None:
    """End the run before an honest peer computes an update that its budget does not cover."""
    peer, noise, observer = seed.contributor, world.training.noise, world.observer
    assert noise is not None
    assert dp.epsilon is not None
    made = len(noise.released(peer))
    if made < planned.get(peer, 0) or peer not in observer.honest:
        return
    if (
        epsilon_of(noise.gaussian.multiplier, _releases(world, dp, peer, made + 1), _delta(world, dp))
        > dp.epsilon
    ):
        observer.stop_after(seed.step - 1)
        raise RunStopped(
            f"peer {peer} has spent {KEY}.epsilon on {made} updates, in step {seed.step}; the noise covers one "
            "update for each step, so give noise_multiplier to make more"
        )


def _planned_updates(world: World, dp: DifferentialPrivacy) -> dict[int, int]:
    """Return by peer how many updates the noise must cover: one for each step in which it is known to work."""
    steps = world.scenario.protocol.steps
    if world.cohort is None or dp.noise == "central":
        return dict.fromkeys(range(world.scenario.peers.count), steps)
    return Counter(peer for step in range(steps) for peer in world.cohort(step))


def _releases(world: World, dp: DifferentialPrivacy, peer: int, updates: int) -> Releases:
    """Return what a peer's updates amount to. Sampling clients amplifies no local noise: it is no secret."""
    if dp.unit == "client":
        return Releases(world.scenario.protocol.participation if dp.noise == "central" else 1.0, updates)
    engine = world.training.engine
    samples = engine.samples_of(peer)
    return Releases(expected_batch(engine, samples) / samples, updates * engine.batching.steps(samples))


def epsilon_after(world: World, step: int) -> float | None:
    """Return the greatest ε that an honest peer has spent on the steps up to this one; None without noise."""
    dp, noise = world.scenario.learning.privacy.dp, world.training.noise
    if dp is None or noise is None or not noise.gaussian.multiplier:
        return None
    return _spent(world, dp, _delta(world, dp), _exposed(world, dp), step)


def _exposed(world: World, dp: DifferentialPrivacy) -> list[int]:
    """Return the honest peers that have released anything; under central noise one, as all are alike."""
    noise = world.training.noise
    assert noise is not None
    exposed = filter(noise.released, world.observer.honest)
    return list(islice(exposed, 1 if dp.noise == "central" else None))


def _spent(
    world: World, dp: DifferentialPrivacy, delta: float, among: Iterable[int], step: float = math.inf
) -> float:
    noise = world.training.noise
    assert noise is not None
    counts = (_releases(world, dp, peer, bisect_right(noise.released(peer), step)) for peer in among)
    return worst_epsilon(noise.gaussian.multiplier, counts, delta)


def add_epsilon(world: World, steps: list[Row], peers: list[Row]) -> Row:
    """Add ε to the rows of evaluated steps and of honest peers, and return the run's figures on privacy."""
    for row in (*steps, *peers):
        row["epsilon"] = None
    dp, noise = world.scenario.learning.privacy.dp, world.training.noise
    if dp is None or noise is None:
        return {}
    multiplier, honest = noise.gaussian.multiplier, world.observer.honest
    figures = {"noise_multiplier": multiplier, "dp_unit": dp.unit}
    if not multiplier:
        return figures
    exposed, delta = _exposed(world, dp), _delta(world, dp)  # once, as the peers may be millions
    for row in steps:
        if row["loss"] is not None:
            row["epsilon"] = _spent(world, dp, delta, exposed, row["step"])
    for peer in honest:
        peers[peer]["epsilon"] = _spent(world, dp, delta, [peer])
    epsilon = _spent(world, dp, delta, exposed)
    if dp.epsilon is not None and epsilon < WELL_SPENT * dp.epsilon:
        world.notices.append(
            Notice(
                f"ε is only {epsilon:.3g}, as {KEY}.epsilon planned for more updates than any honest peer has "
                "made; less noise would do, so give noise_multiplier, and compare runs by their column epsilon.",
                "budget_unspent",
                f"{KEY}.epsilon",
            )
        )
    return figures | {"epsilon": epsilon, "delta": delta, "dp_observer": OBSERVERS[dp.noise]}
