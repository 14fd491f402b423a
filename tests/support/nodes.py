"""Small runs of protocols that are written as a Node."""

from simdfl.protocols.node import Node
from simdfl.scenario.from_python import load_given
from simdfl.simulation import build

N, STEPS, LOCAL_STEPS, LOCAL_RATE = 8, 5, 3, 0.1
BASE = {
    "protocol": {"steps": STEPS},
    "peers": {"count": N},
    "learning": {
        "dataset": {"name": "synthetic", "params": {"dim": 20, "n_classes": 4, "n_train": 320, "n_test": 80}},
        "model": "logistic",
        "partition": "dirichlet",
        "optimiser": {"name": "sgd", "learning_rate": 0.7},
    },
}
ROUNDS = {
    "learning.local_steps": {"count": LOCAL_STEPS, "optimiser": {"name": "sgd", "learning_rate": LOCAL_RATE}}
}
FLIP = {"adversaries": [{"name": "sign_flip", "peers": [1], "params": {"scale": 2}}]}
CRASH = {"faults": [{"name": "crash", "peers": [2], "start_step": 2}]}


def world_of(protocol, *changes, **params):
    merged = {key: value for some in changes for key, value in some.items()}
    return build(
        load_given(BASE, {"protocol.name": protocol, "protocol.params": params, **merged}, None, ()).scenario
    )


def run(protocol, *changes, **params):
    return world_of(protocol, *changes, **params).run()


def notices(result):
    return " ".join(result.summary["notices"])


def codes(result):
    return [notice.code for notice in result.summary["notices"]]


class PlainFedAvg(Node):
    """The FedAvg of the manual."""

    pattern = "server"

    def serve(self):
        x = self.initial_weights
        for _ in range(self.steps):
            for client in self.cohort:
                self.send(client, "model", x)
            x = self.descend(x, (yield from self.combine((yield from self.receive("update")))))
            self.finish(x)

    def combine(self, updates):
        return self.aggregate(updates)

    def run(self):
        while True:
            model = yield from self.next_message("model")
            self.send(self.server, "update", (yield from self.local_update(model.content)))


def each_step(body, **attributes):
    """Return a protocol whose step is the generator ``body(node)``; a result is recorded."""

    def life(node):
        for _ in range(node.steps):
            if isinstance(value := (yield from body(node)), int | float):
                node.record("value", value)
            node.finish(node.initial_weights)

    return type("EachStep", (Node,), {"pattern": "all", "run": life, **attributes})


def recorded(result):
    """Return the recorded values, by step and peer."""
    return [row["value"] for row in sorted(result.recorded, key=lambda row: (row["step"], row["peer"]))]


def noticed_keys(result):
    return {notice.key for notice in result.summary["notices"]}
