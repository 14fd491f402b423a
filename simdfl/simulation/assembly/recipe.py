"""A run's recipe as it was understood: who steps which optimiser at which rates, and what looks unmeant."""

from collections.abc import Iterator
from typing import Any

import numpy as np

from simdfl.data.dataset import Dataset
from simdfl.errors import UserError
from simdfl.learning.default_parameters import add_default_parameters
from simdfl.learning.engine.calibration import CALIBRATION_SAMPLES
from simdfl.learning.engine.gradients import GradientEngine
from simdfl.learning.optimisation.schedules import make_schedule, rate_at
from simdfl.notices import Notice
from simdfl.plugins.protocols import traits_of
from simdfl.scenario import Scenario
from simdfl.scenario.rates import LOCAL, optimisers_of
from simdfl.scenario.sections import Learning
from simdfl.scenario.sections.learning import LocalOptimiserConfig, OptimiserConfig
from simdfl.support.trees import value_at

MOST_RATES = 200
"""Of a longer run, evenly spaced steps stand for all."""
EARLY_SHARE = 0.97
"""Learning ends early if the first half of a run has this share of the sum of its rates. Tenfold decays after
each third of a run give 95 %."""
LOW_SHARE = 0.11
"""It also does if the rate rests at a tenth of its peak, or less, from the run's first quarter on."""


def with_batches_of_loaders(learning: Learning, data: Dataset) -> Learning:
    """Return the section with its loaders' batch size and ``drop_last`` written out, where it states none.

    Raises
    ------
    UserError
        If the loaders' batch sizes differ, or their ``drop_last``.
    """
    rounds = learning.local_steps
    changes: dict[str, Any] = {}
    if "batch_size" not in learning.model_fields_set and data.batch_sizes - {learning.batch_size}:
        if len(data.batch_sizes) > 1:
            raise UserError(
                f"learning.batch_size: is missing, and the loaders have the sizes {sorted(data.batch_sizes)}; "
                "state the one that all peers use"
            )
        [changes["batch_size"]] = data.batch_sizes
    if rounds is not None and rounds.epochs and rounds.drop_last is None and True in data.drop_last:
        if len(data.drop_last) > 1 and learning.batch_size != "full":
            raise UserError(
                "learning.local_steps.drop_last: only some of the training loaders drop their last batch, and "
                "all peers follow one recipe; set it to true or false"
            )
        changes["local_steps"] = rounds.model_copy(update={"drop_last": True})
    return learning.model_copy(update=changes)


def early_ends(scenario: Scenario) -> Iterator[Notice]:
    """Yield a notice for each schedule that ends learning early."""
    steps = scenario.protocol.steps
    for key, optimiser in optimisers_of(scenario).items():
        rates = _rates(key, optimiser, steps)
        first_half = sum(rates[: (len(rates) + 1) // 2])
        later = set(rates[len(rates) // 4 :])
        rests_low = len(later) == 1 and rates[-1] < LOW_SHARE * max(rates)
        if len(rates) > 3 and (rests_low or first_half > EARLY_SHARE * sum(rates)):
            yield Notice(
                f"{key}.schedule ends learning early: halfway through the run, the rate is "
                f"{rates[len(rates) // 2]:.3g}, after a peak of {max(rates):.3g}. It counts the {steps:,} steps "
                "of the protocol, and neither epochs nor local steps; stretch it to these.",
                "schedule_ends_early",
                f"{key}.schedule",
            )


def _rates(key: str, optimiser: OptimiserConfig | LocalOptimiserConfig, steps: int) -> list[float]:
    """Return an optimiser's rates from the first step to the last; one number if it is constant."""
    if optimiser.schedule.name == "constant":
        return [optimiser.learning_rate]
    schedule = make_schedule(optimiser.schedule.completed(optimiser.learning_rate, steps), f"{key}.schedule")
    return [rate_at(schedule, int(step)) for step in np.linspace(0, steps - 1, min(steps, MOST_RATES)).round()]


def recipe_figures(scenario: Scenario, engine: GradientEngine) -> dict[str, Any]:
    """Return the recipe as JSON values, for :func:`~simdfl.results.text.data_sheet.recipe_sheet`."""
    steps, rounds, traits = (
        scenario.protocol.steps,
        scenario.learning.local_steps,
        traits_of(scenario.protocol.name),
    )
    settings = scenario.model_dump(include={"learning"})
    add_default_parameters(settings["learning"])
    optimisers = []
    for key, optimiser in optimisers_of(scenario).items():
        rates = _rates(key, optimiser, steps)
        optimisers.append(
            {
                "who": "server" if traits.has_server and key != LOCAL else "each peer",
                "along": "gradients" if key == LOCAL or rounds is None else "rounds' updates",
                "name": optimiser.name.rpartition(":")[2],
                "rates": [f"{rate:.3g}" for rate in (rates[0], rates[-1])],
                "eps": value_at(settings, (*key.split("."), "params", "eps")),
            }
        )
    records = np.mean([engine.batching.records(engine.samples_of(peer)) for peer in range(scenario.peers.count)])
    samples = float(records) * (engine.local_steps.stretches if engine.local_steps else 1)
    figures = {"optimisers": optimisers, "steps": steps, "peers": scenario.sampled_count or scenario.peers.count}
    figures |= {"batch_size": scenario.learning.batch_size, "epochs_an_update": samples / engine.dataset.n_train}
    if engine.model.has_statistics:
        figures["calibration_samples"] = min(CALIBRATION_SAMPLES, engine.dataset.n_train)
    if rounds is None:
        return figures
    period = scenario.protocol.replay_steps if traits.is_checked else 0
    return figures | {"keeps_moments": engine.keeps_moments, "period": period, "clip": rounds.clip}
