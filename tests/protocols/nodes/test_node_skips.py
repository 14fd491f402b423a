"""A node's server makes no step without an update."""

import numpy as np

from tests.support.nodes import PlainFedAvg, run, world_of

MOMENTUM = {"learning.optimiser.params": {"momentum": 0.5}}


def test_weights_and_momentum_stay_in_a_step_without_updates():
    class Gap(PlainFedAvg):
        def combine(self, updates):
            return self.aggregate({} if self.step == 1 else {0: np.ones_like(self.initial_weights)})

    world = world_of(Gap, MOMENTUM, {"protocol.steps": 3})
    result = world.run()
    np.testing.assert_allclose(world.training.genesis.params - result.params, 0.7 * (1 + 1.5), rtol=1e-5)
    assert result.summary["skipped_steps"] == 1


def test_a_step_whose_cohort_has_crashed_is_skipped_as_in_the_parameter_server():
    crashes = {"protocol.participation": 0.125, "protocol.steps": 8, "faults": [{"name": "crash", "count": 4}]}
    ours, theirs = (run(protocol, MOMENTUM, crashes) for protocol in (PlainFedAvg, "parameter_server"))
    assert ours.summary["skipped_steps"] > 0
    np.testing.assert_allclose(ours.params, theirs.params, atol=1e-5)
