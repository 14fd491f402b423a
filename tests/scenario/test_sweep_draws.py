"""A sweep's seeds, and its random search."""

from pathlib import Path

import pytest

import simdfl
from simdfl.scenario.sweeps.points import make_plan
from simdfl.scenario.sweeps.sweep_file import loads_sweep


def plan(text):
    return make_plan(*loads_sweep(f"name: s\nbase: quick\n{text}"), Path("s.yaml"))


def test_seeds_from_a_first_one():
    assert [run.seed for run in plan("seeds: {first: 5, count: 2}").runs] == [5, 6]
    assert [run.seed for run in plan("seeds: {count: 2}").runs] == [1, 2]


def test_random_search_draws_the_same_values_for_a_draw_seed():
    text = "samples: 2\ndraw_seed: 3\ngrid: {peers.count: [6, 7]}\nrandom:\n"
    text += "  learning.optimiser.learning_rate: {log_uniform: [0.001, 1]}\n"
    text += "  protocol.steps: {int_uniform: [1, 50]}"
    assert [tuple(run.varied.values()) for run in plan(text).runs] == [
        (6, 0.0149698, 31),
        (6, 0.0595158, 21),
        (7, 0.0149698, 31),
        (7, 0.0595158, 21),
    ]


@pytest.mark.parametrize(
    "text",
    [
        "seeds: {first: 1}",
        "seeds: {count: 2, step: 2}",
        "samples: 2",
        "draw_seed: 2",
        "random: {peers.count: {choice: [6]}}",
        "samples: 1\nrandom: {seed: {choice: [6]}}",
        "samples: 1\nrandom: {network.loss: {uniform: [0.2, 0.1]}}",
        "samples: 1\nrandom: {network.loss: {log_uniform: [0, 0.1]}}",
        "samples: 1\nrandom: {network.loss: {}}",
        "samples: 1000000000\nrandom: {network.loss: {uniform: [0, 0.1]}}",
    ],
)
def test_a_mistake_in_seeds_or_draws_is_refused(text):
    with pytest.raises(simdfl.UserError):
        plan(text)
