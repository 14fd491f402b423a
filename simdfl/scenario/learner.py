"""The one assembly of the training that a job's settings declare: for simulated peers, live ones and audits.

This module imports JAX, so loading a scenario does not import it.
"""

from collections.abc import Mapping
from types import MappingProxyType
from typing import Any

from simdfl.learning.engine.gradients import GradientEngine
from simdfl.learning.engine.local_steps import LocalSteps, make_local_steps
from simdfl.learning.engine.states import shared_states
from simdfl.learning.model import Model
from simdfl.learning.optimisation.compression import Packing, make_packing
from simdfl.learning.optimisation.forecast import Forecasting
from simdfl.learning.optimisation.optimisers import Optimiser, make_optimiser
from simdfl.learning.owed import Learner
from simdfl.learning.portable.streams import learning_rng
from simdfl.learning.task import Task, first_weights
from simdfl.plugins.protocols import traits_of
from simdfl.scenario.applicability import overlaps, replays_moments, uses
from simdfl.scenario.job_settings import JobSettings
from simdfl.scenario.manifest_settings import learning_rate

type Keywords = Mapping[str, Any]
TODAYS: Keywords = MappingProxyType({})
"""The keywords of a part that follows today's rules."""


def make_learner(
    settings: JobSettings,
    task: Task,
    of_engine: Keywords,
    of_optimisers: Keywords = TODAYS,
    of_local_steps: Keywords = TODAYS,
) -> Learner:
    """Return the engine, the optimisers, the compression and the first weights of a job.

    Parameters
    ----------
    of_engine : mapping
        Keywords of the engine that depend on where it runs, such as the sizes of its caches.
    of_optimisers, of_local_steps : mapping
        The former behaviour of a stored run; see :class:`simdfl.formats.rules.Rules`.

    Raises
    ------
    UserError
        If a name is unknown, or its parameters are refused.
    """
    section, model = settings.learning, task.model
    engine = GradientEngine(
        model,
        task.dataset,
        section.batch_size,
        partition=task.partition,
        local_steps=_local_steps(settings, model, of_local_steps),
        **{"states": shared_states(model.n_parameters), **of_engine},
    )
    optimiser = _outer_optimiser(settings, model, of_optimisers)
    weights = first_weights(section, model, learning_rng(settings))
    return Learner(engine, optimiser, packing_of(settings, model), weights, task.partition)


def packing_of(settings: JobSettings, model: Model) -> Packing:
    """Return the compression of a job's updates."""
    return make_packing(settings.learning.compression, model.n_parameters, model.is_portable, model.shapes)


def _outer_optimiser(settings: JobSettings, model: Model, of_rules: Keywords) -> Optimiser:
    chosen = settings.learning.optimiser
    has_own_models = traits_of(settings.protocol.name).has_own_models
    # Peers that share a model must make the same step on unlike devices.
    must_agree = settings.protocol.arithmetic.name == "tolerant" and not has_own_models
    optimiser = make_optimiser(
        chosen.name,
        chosen.params,
        learning_rate(settings),
        "learning.optimiser",
        is_portable=must_agree,
        is_interpreted=model.is_portable,
        model=model,
        decay_groups=chosen.decay_groups,
        **of_rules,
    )
    if overlaps(settings):
        return Forecasting.of(optimiser)
    return optimiser


def _local_steps(settings: JobSettings, model: Model, of_rules: Keywords) -> LocalSteps | None:
    protocol, rounds = settings.protocol, settings.learning.local_steps
    if rounds is None:
        return None
    traits = traits_of(protocol.name)
    if traits.is_checked:  # others must be able to derive the moments
        keeps_moments = uses(traits, "protocol.replay_steps") and replays_moments(settings)
    else:
        keeps_moments = rounds.moments != "reset"
    dp = settings.learning.privacy.dp
    has_poisson_batches = dp is not None and dp.unit == "sample"  # they have no last one
    return make_local_steps(
        rounds,
        model=model,
        keeps_moments=keeps_moments,
        by_stretches=uses(traits, "learning.local_steps.stretches") and protocol.arithmetic.name == "tolerant",
        rounds=protocol.steps,
        is_interpreted=model.is_portable,
        **{"keeps_only_batch": has_poisson_batches, **of_rules},
    )
