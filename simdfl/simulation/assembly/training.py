"""A run's data, model, optimisers and compression, from the section ``learning``."""

import math
from functools import partial

import numpy as np

from simdfl.errors import UserError
from simdfl.learning.engine import backend, determinism_check
from simdfl.learning.engine.gradients import REMEMBERED_STEPS, GradientEngine
from simdfl.learning.engine.hidden_state import witnessed, witnesses_of
from simdfl.learning.engine.local_steps import LocalSteps, make_local_steps
from simdfl.learning.engine.states import own_rows, shared_states
from simdfl.learning.model import Model
from simdfl.learning.modules.ways import require_right_export
from simdfl.learning.optimisation.compression import LARGEST_HALF, make_packing
from simdfl.learning.optimisation.forecast import Forecasting
from simdfl.learning.optimisation.optimisers import check_steps, make_optimiser
from simdfl.learning.partitioning.private_shards import Shards
from simdfl.learning.portable.known_results import require_known_results
from simdfl.learning.portable.streams import learning_rng
from simdfl.learning.sizes import nominal_sizes
from simdfl.learning.task import first_weights, load_task
from simdfl.limits import check_memory
from simdfl.notices import Notice, notify
from simdfl.plugins.protocols import traits_of
from simdfl.plugins.registry import is_own
from simdfl.protocols.training import Training
from simdfl.rng import Rng
from simdfl.scenario import Scenario
from simdfl.scenario.applicability import overlaps, replay_steps, replays_moments, uses
from simdfl.scenario.manifest_settings import learning_rate
from simdfl.simulation.assembly.recipe import early_ends, with_loaders_drop_last

HEADROOM = 64
"""The factor by which an update may exceed the first one, and still fit into half precision."""
PROFILE_NOTICE = (
    "cost profile: sizes and durations are those of {nominal:,} parameters; learned figures are those of a small "
    "stand-in model of {real:,}."
)


def with_recipe_of_data(
    scenario: Scenario, placed: Scenario, training: Training, byzantine: frozenset[int], rng: Rng
) -> tuple[Scenario, Training]:
    """Return scenario and training with what the data add; `placed` has the data's users at their peers."""
    if (placed := with_loaders_drop_last(placed, training.engine.dataset)) is not scenario:
        scenario, training = placed, make_training(placed, byzantine, rng)
    if (scaled := _with_room_in_float16(scenario, training)) is not scenario:
        scenario, training = scaled, make_training(scaled, byzantine, rng)
    for notice in early_ends(scenario):
        notify(notice)
    return scenario, training


def _with_room_in_float16(scenario: Scenario, training: Training) -> Scenario:
    """Return the scenario with a scale for ``float16`` if a first update comes near the end of its range."""
    section, engine = scenario.learning.compression, training.engine
    if section.name != "float16" or "scale" in section.params or scenario.learning.privacy.dp:
        return scenario
    peak = float(np.abs(engine.trial_update(training.genesis.params)).max())
    if not LARGEST_HALF < HEADROOM * peak < np.inf:
        return scenario
    scale = 2.0 ** -math.ceil(math.log2(HEADROOM * peak / LARGEST_HALF))
    return scenario.with_value("learning.compression.params", {"scale": scale})


def make_training(scenario: Scenario, byzantine: frozenset[int], rng: Rng) -> Training:
    """Load data and model, and return them with the optimisers and the compression."""
    backend.start()
    section = scenario.learning
    dataset, partition, model = load_task(section, scenario.peers.count, learning_rng(scenario), byzantine)
    if model.is_portable:
        require_known_results()
    n_computing = scenario.sampled_count or scenario.peers.count
    check_memory(model.n_parameters, n_computing)
    traits = traits_of(scenario.protocol.name)
    own_states = traits.has_own_models
    states = own_rows(scenario.peers.count) if own_states else shared_states(model.n_parameters)
    engine = GradientEngine(
        model,
        dataset,
        section.batch_size,
        REMEMBERED_STEPS * n_computing,
        states=states,
        own_states=own_states,
        partition=partition,
        local_steps=_make_local_steps(scenario, model),
        cohorts=scenario.sampled_count is not None,
    )
    if section.nominal_parameters is not None:
        engine.sizes = nominal_sizes(
            model, engine.records_a_round, section.nominal_parameters, section.nominal_flops
        )
    engine.charges_portable &= traits.is_checked  # so the twin learns the same, at the ordinary cost
    differing = engine.test_devices(rng.stream("self-test"))
    kind, rate = section.optimiser, learning_rate(scenario)
    devices_differ = scenario.protocol.arithmetic.name == "tolerant" and not own_states
    optimiser = make_optimiser(
        kind.name,
        kind.params,
        rate,
        "learning.optimiser",
        devices_differ,
        model.is_portable,
        model=model,
        decay_groups=kind.decay_groups,
    )
    params = first_weights(section, model, learning_rng(scenario))
    check_steps(optimiser, len(params), "learning.optimiser")
    if engine.local_steps is not None:
        check_steps(engine.local_steps.optimiser, len(params), "learning.local_steps.optimiser")
    engine.require_portable_rules(params)
    require_right_export(section, model, params, dataset)
    shards = Shards(dataset, partition) if partition and section.privacy.data == "private" else None
    momentum = 0.0 if traits.is_checked else section.worker_momentum
    about_devices = {"unused_accelerator": backend.unused_accelerator(), "devices_differ": differing}
    notices: list[str] = [Notice(sentence, code) for code, sentence in about_devices.items() if sentence]
    if engine.sizes.is_profile:
        notices.append(
            Notice(
                PROFILE_NOTICE.format(nominal=engine.sizes.nominal, real=engine.sizes.real),
                "cost_profile",
                "learning.nominal_parameters",
            )
        )
    make = partial(make_packing, section.compression, len(params), model.is_portable, model.shapes)
    packing = witnessed(make) if traits.is_checked else make()
    size_bytes, sizes = packing.compression.size_bytes, engine.sizes
    if (
        is_own(section.compression.name)
        and sizes.is_profile
        and size_bytes(sizes.nominal) == size_bytes(sizes.real)
    ):
        raise UserError(
            "learning.compression: its size_bytes charges an update of the nominal model as few bytes as one "
            "of the real model; let it grow with its argument, which is the nominal number of parameters"
        )
    if overlaps(scenario):
        optimiser = Forecasting.of(optimiser)
    training = Training(engine, optimiser, params, shards, packing, partition, momentum)
    if traits.is_checked:
        notices += _guard_recomputations(training)
    training.is_replayed = traits.has_stakes and replay_steps(scenario) > 0
    check_memory(model.n_parameters, n_computing, max(1, own_states + training.kept_vectors))
    engine.peak = 0.0 if section.compression.name == "float16" else None
    training.initial_spread = section.initial_spread
    for notice in notices:
        notify(notice)
    return training


def _guard_recomputations(training: Training) -> list[Notice]:
    """Make sure that a recomputation has the first one's bits; return a notice if the device varies them."""
    engine = training.engine
    training.witnesses = witnesses_of(training.optimiser, engine.local_steps, training.n_parameters)
    if engine.keep_first_bits(training.genesis.params):
        return []
    if engine.keeps_moments:
        raise UserError(determinism_check.NO_REPLAYS)
    return [Notice(determinism_check.NOTICE, "not_repeatable")]


def _make_local_steps(scenario: Scenario, model: Model) -> LocalSteps | None:
    protocol, section = scenario.protocol, scenario.learning.local_steps
    traits = traits_of(protocol.name)
    dp = scenario.learning.privacy.dp
    by_stretches = uses(traits, "learning.local_steps.stretches") and protocol.arithmetic.name == "tolerant"
    if traits.is_checked:
        keeps_moments = uses(traits, "protocol.replay_steps") and replays_moments(scenario)
    else:
        keeps_moments = section is not None and section.moments != "reset"
    return make_local_steps(
        section,
        model=model,
        keeps_moments=keeps_moments,
        by_stretches=by_stretches,
        rounds=protocol.steps,
        is_interpreted=protocol.arithmetic.name == "portable",
        keeps_only_batch=dp is not None and dp.unit == "sample",  # Poisson batches have no last one
    )
