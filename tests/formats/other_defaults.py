"""Print what every stored run gives, as JSON; with the argument ``changed``, after many defaults have changed.

It runs in a process of its own, as the sections of a scenario are built only once.
"""

import hashlib
import json
import sys
from inspect import unwrap
from pathlib import Path

import numpy as np

import simdfl
from simdfl.auditing.inspection import Request, inspect
from simdfl.auditing.provided import Provided
from simdfl.data import splitting
from simdfl.learning.default_parameters import REGISTRIES, default_parameters
from simdfl.results.export.trained import has_chain, open_trained
from simdfl.scenario import Scenario, contract_terms, loads
from simdfl.scenario.marks import _walk

RELEASES = Path(__file__).parents[1] / "releases"
KEYS = {
    "seed": 5,
    "protocol.spare_steps": 50,
    "protocol.validators": 0,
    "protocol.checks": "all",
    "protocol.rollback_steps": "auto",
    "protocol.replay_steps": 8,
    "protocol.clip_radius": 0.5,
    "learning.batch_size": 8,
    "learning.dataset.name": "synthetic",
    "learning.model.name": "logistic",
    "learning.optimiser.name": "sgd",
    "learning.optimiser.learning_rate": 0.3,
    "learning.local_steps.optimiser.learning_rate": 0.01,
    "learning.compression.error_feedback": 0.5,
    "beacon.epoch_outputs": 12,
    "beacon.paired": True,
    "chain.profile": "ethereum",
    "contracts.absence": "pause",
    "contracts.grace_percent": 25,
    "contracts.deposit_wei": 10**18,
}
PARAMETERS = {
    ("dataset", "digits"): {"test_fraction": 0.2},
    ("dataset", "synthetic"): {"separation": 1.0},
    ("partition", "dirichlet"): {"alpha": 3.0},
    ("model", "mlp"): {"hidden": (32,), "activation": "tanh"},
    ("optimiser", "momentum"): {"beta": 0.5},
    ("optimiser", "adam"): {"eps": 1e-8},
}


def change_defaults():
    sections = list(_walk(Scenario))
    for key, section, name in sections:
        if key in KEYS:
            section.model_fields[name].default = KEYS[key]
    for _, section, _ in reversed(sections):
        section.model_rebuild(force=True)
    for (section, name), changes in PARAMETERS.items():
        function = REGISTRIES[section][name]
        unwrap(function).__kwdefaults__ |= changes
        assert changes.keys() <= default_parameters(function).keys()
    splitting.TEST_FRACTION = 0.4
    contract_terms.USUAL_S["commit_s"] = contract_terms.USUAL_WITH_SUM_S["commit_s"] = 77


def what_it_gives(folder):
    found = {}
    if has_chain(folder):
        outcome = inspect(Request(folder, 2))
        found = {"verdict": outcome.verdict, "reasons": outcome.findings.not_derived_codes, "run": outcome.run}
    try:
        trained = open_trained(folder, Provided())
    except simdfl.UserError as error:
        return found | {"refusal": str(error)}
    outputs = trained.model.apply(trained.weights, trained.data.x_test[:8])
    return found | {"export": hashlib.sha256(np.asarray(outputs).tobytes()).hexdigest()}


if __name__ == "__main__":
    if sys.argv[1:] == ["changed"]:
        change_defaults()
    folders = sorted(
        {file.parent for name in ("manifest", "provenance") for file in RELEASES.rglob(f"{name}.json")}
    )
    found = {folder.relative_to(RELEASES).as_posix(): what_it_gives(folder) for folder in folders}
    print(json.dumps({"seed": loads("name: x").scenario.seed, "runs": found}))
