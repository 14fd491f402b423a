"""Print what simdfl does with the keys that ``test_new_keys.py`` has added to a copy of it."""

import json
import sys
from pathlib import Path

import simdfl
from simdfl.auditing.inspection import Request, inspect
from simdfl.auditing.published import open_published
from simdfl.plugins.protocols import SHIPPED
from simdfl.protocols.node import Node
from simdfl.scenario import load, loads
from simdfl.scenario.manifest_settings import declare
from simdfl.scenario.twin import unverified_twin
from simdfl.simulation.idle_settings import refuse_idle

MODULE = "tests.formats.with_new_keys"


class OwnNode(Node):
    def run(self):
        yield from ()


class OwnNodeWithBeacon(OwnNode):
    has_beacon = True


def new_values(settings):
    return [settings.learning.for_all, settings.learning.for_chains]


def is_accepted(protocol, change):
    try:
        refuse_idle([loads("name: x", overrides=[change], protocol=protocol).scenario])
    except simdfl.UserError:
        return False
    return True


def report(releases):
    audited = [file.parent for file in releases.rglob("manifest.json") if "manifest.v1" not in file.read_text()]
    protocols = [*SHIPPED, f"{MODULE}:OwnNode", f"{MODULE}:OwnNodeWithBeacon"]
    stated = loads("name: x\nlearning: {for_all: 5, for_chains: 6}").scenario
    return {
        "source": simdfl.__file__,
        "manifests": [new_values(open_published(folder).settings) for folder in audited],
        "scenarios": [new_values(load(file).scenario) for file in releases.rglob("scenario.yaml")],
        "verdicts": [inspect(Request(releases / name, 2)).verdict for name in ("670cd9f9/run", "overlap")],
        "defaults": new_values(loads("name: x").scenario),
        "declared": [declare(stated)["learning"][key] for key in ("for_all", "for_chains")],
        "twin": new_values(unverified_twin(stated)),
        "refusing for_all": [name for name in protocols if not is_accepted(name, "learning.for_all=5")],
        "accepting for_chains": [name for name in protocols if is_accepted(name, "learning.for_chains=6")],
    }


if __name__ == "__main__":
    print(json.dumps(report(Path(sys.argv[1]))))
