"""A shipped protocol that is rebuilt as a Node meets the same attackers."""

import numpy as np
import pytest

from simdfl.protocols.node import Node, Weights
from tests.support.nodes import run

pytestmark = pytest.mark.extended

JOB = {"topology": "complete", "learning.optimiser.params": {"momentum": 0.5}}


class AdaptThenCombine(Node):
    def run(self):
        x = self.initial_weights
        for _ in range(self.steps):
            x = self.descend(x, (yield from self.gradient(x)))
            for target in self.targets:
                self.send(target, "model", Weights(x))
            x = yield from self.mix(x, (yield from self.receive("model")))
            self.finish(x)


class ByAggregate(AdaptThenCombine):
    def mix(self, own, others):
        return self.aggregate({self.index: own, **others})


class CombineAndAdapt(Node):
    def run(self):
        x = self.initial_weights
        for _ in range(self.steps):
            for target in self.targets:
                self.send(target, "model", Weights(x))
            gradient = yield from self.gradient(x)
            x = self.descend((yield from self.mix(x, (yield from self.receive("model")))), gradient)
            self.finish(x)


class AllReduce(Node):
    pattern = "all"

    def run(self):
        x = self.initial_weights
        for _ in range(self.steps):
            gradient = yield from self.gradient(x)
            for target in (self.index, *self.targets):
                self.send(target, "gradient", gradient)
            got = yield from self.receive("gradient", quorum=self.n_peers)
            x = self.descend(x, (yield from self.aggregate(got, shared=True)))
            self.finish(x)


ADAPTING_FIRST = {"protocol.gossip.order": "adapt_then_combine"}
COMBINING_FIRST = {"protocol.gossip.order": "combine_and_adapt"}


@pytest.mark.parametrize(
    ("own", "shipped", "settings", "attack"),
    [
        (AdaptThenCombine, "gossip_sgd", ADAPTING_FIRST, "sign_flip"),
        (AdaptThenCombine, "gossip_sgd", ADAPTING_FIRST, "label_flip"),
        (AdaptThenCombine, "gossip_sgd", ADAPTING_FIRST, "inverse"),
        (AdaptThenCombine, "gossip_sgd", ADAPTING_FIRST, "nan"),
        (ByAggregate, "gossip_sgd", ADAPTING_FIRST, "sign_flip"),
        (CombineAndAdapt, "gossip_sgd", COMBINING_FIRST, "sign_flip"),
        (AllReduce, "all_reduce", {}, "inverse"),
    ],
)
def test_both_end_with_the_same_model(own, shipped, settings, attack):
    params = {"scale": 2} if attack == "sign_flip" else {}
    attacked = JOB | {"adversaries": [{"name": attack, "peers": [1, 6], "start_step": 1, "params": params}]}
    np.testing.assert_allclose(run(own, attacked).params, run(shipped, attacked, settings).params, atol=1e-4)
