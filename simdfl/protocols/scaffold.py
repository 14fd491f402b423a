"""SCAFFOLD, written on the public interface of :class:`~simdfl.protocols.node.Node` alone."""

from typing import Any

import numpy as np

from simdfl.plugins.protocols import with_traits_of
from simdfl.protocols.node import Exact, Node, Update, Wait
from simdfl.scenario import Scenario


@with_traits_of("scaffold")
class Scaffold(Node):
    """FedAvg whose local steps are corrected for client drift by control variates.

    Client i steps along ``g_i - c_i + c``, where c_i estimates its own gradient and c is the mean of all c_i.
    `protocol.rule` aggregates the updates, and apart from them the changes of the c_i.

    References
    ----------
    Karimireddy et al., "SCAFFOLD: stochastic controlled averaging for federated learning", ICML 2020,
    algorithm 1 with option II.
    """

    extra_vectors = 1
    _kept_vectors = 2  # c_i, and its value before the last round

    def check_scenario(self, scenario: Scenario) -> None:
        """Say so where there is no drift to correct, or where the correction is biased."""
        if scenario.protocol.rule.name not in ("mean", "weighted_mean"):
            self.notify(
                "scaffold needs the exact mean of its control variates, so the errors of protocol.rule add up "
                "even without attackers; use mean, or this aggregator in parameter_server.",
                "biased_by_rule",
                "protocol.rule",
            )
        if scenario.learning.local_steps is None and scenario.protocol.participation == 1:
            self.notify(
                "With one gradient a round from every client, scaffold has no drift to correct; set "
                "learning.local_steps or protocol.participation.",
                "no_drift",
                "learning.local_steps",
            )

    def serve(self) -> Wait:
        """Send x and c to the cohort, and move both by what comes back."""
        x = self.initial_weights
        c = np.zeros_like(x)
        last_heard: dict[int, int] = {}
        for step in range(self.steps):
            for client in self.cohort:
                self.send(client, "model", (x, c, last_heard.get(client)))
            got = yield from self.receive("update")
            last_heard |= dict.fromkeys(got, step)
            update = yield from self.aggregate({client: both[0] for client, both in got.items()})
            change = yield from self.aggregate({client: both[1] for client, both in got.items()}, name="control")
            x = self.descend(x, update)
            c = c + self.share_of(got) * change
            self.finish(x)

    def run(self) -> Wait:
        """Answer each model with a corrected round of local steps."""
        self.c_i: Any = 0.0  # a scalar until the first round, so that an idle client holds no vector
        before, last_sent = self.c_i, None
        while True:
            x, c, last_heard = (yield from self.next_message("model")).content
            if last_heard != last_sent:  # c lacks the last change, which came late: it would stay as a bias
                self.c_i = before
            update = yield from self.update(self.train, x, c)  # x - y_i
            with np.errstate(over="ignore", invalid="ignore"):  # an attack's update may be infinite
                change = update / self.summed_rate - c if self.summed_rate else 0 * c
                before, last_sent, self.c_i = self.c_i, self.step, self.c_i + change
            self.send(self.server, "update", (Update(update), Exact(change)))
            del x, c, update, change  # an idle client holds only its control variates

    def train(self, x: np.ndarray, c: np.ndarray) -> Wait:
        """Return the update (d,) of the local steps from x."""
        return self.local_update(x, correction=c - self.c_i)
