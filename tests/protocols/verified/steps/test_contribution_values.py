"""A contribution is worth the loss that it removes."""

from __future__ import annotations

from types import SimpleNamespace

import numpy as np

from simdfl.protocols.training import ModelState
from simdfl.protocols.verified.contributions import FIXED_ONE, ContributionGame, Valuation


def values(*updates: float) -> list[float]:
    """Return what updates are worth to a model of one weight, which is 3, and whose loss is its square."""
    training = SimpleNamespace(
        n_parameters=1,
        optimiser=SimpleNamespace(update=lambda params, state, update: (params - update, state)),
        engine=SimpleNamespace(test_loss=lambda params, seed, records: float(params[0] ** 2)),
    )
    state = ModelState(b"state", np.float32([3]), None, b"")
    game = ContributionGame(training, Valuation(permutations=4, records=1))
    weights = game.weights(state, bytes(32), {peer: np.float32([size]) for peer, size in enumerate(updates)})
    return [weights[peer] / FIXED_ONE for peer in range(len(updates))]


def test_the_contribution_value_of_a_single_update_is_the_loss_reduction_that_it_causes() -> None:
    assert values(1) == [9 - 4]


def test_an_update_that_does_not_lower_the_loss_is_worth_nothing() -> None:
    assert values(-1) == values(0) == [0]


def test_the_contribution_values_of_two_equal_updates_add_up_to_their_joint_loss_reduction() -> None:
    assert sum(values(1, 1)) == 9 - 4
