"""Gradient tracking, written on the public interface of :class:`~simdfl.protocols.node.Node` alone."""

import numpy as np

from simdfl.protocols.node import Exact, Node, Wait, Weights
from simdfl.scenario import Scenario


class GradientTracking(Node):
    """Gossip in which each peer steps along its estimate of all peers' mean gradient, whatever its own data.

    ``x = W (x - rate y)`` and ``y = W y + g - the previous g``, from ``y = g``. W has Metropolis weights, and
    `protocol.rule` mixes both vectors. Only the models are compressed: any error in y stays for ever.

    References
    ----------
    Pu and Nedić, "Distributed stochastic gradient tracking methods", Mathematical Programming 187, 2021 (DSGT).
    """

    extra_vectors = 1
    _kept_vectors = 3  # weights, tracker and last gradient

    def check_scenario(self, scenario: Scenario) -> None:
        """Say so where the aggregator biases the trackers."""
        if scenario.protocol.rule.name not in ("mean", "mixing"):
            self.notify(
                "gradient_tracking needs the exact mean of its trackers, so the errors of protocol.rule add up "
                "even without attackers; use mean, or this aggregator in gossip_sgd.",
                "biased_by_rule",
                "protocol.rule",
            )

    def run(self) -> Wait:
        """Correct the tracker y by the new gradient, step along it, and mix both with the neighbours'."""
        x = self.initial_weights
        y = previous = np.zeros_like(x)
        for _ in range(self.steps):
            g = yield from self.local_update(x)
            with np.errstate(over="ignore", invalid="ignore"):  # an attack's gradient may be infinite
                y, previous = y + (g - previous), g
            x = self.descend(x, y)
            for target in self.targets:
                self.send(target, "state", (Weights(x), Exact(y)))
            got = yield from self.receive("state")
            if len(got) < len(self.sources):
                self.notify(
                    "gradient_tracking has missed messages, so its trackers no longer sum to the gradients, and "
                    "the difference stays as a bias; gossip_sgd forgets such a loss.",
                    "biased_trackers",
                )
            x = yield from self.mix(x, {peer: both[0] for peer, both in got.items()})
            y = yield from self.mix(y, {peer: both[1] for peer, both in got.items()}, name="tracker")
            self.finish(x)
