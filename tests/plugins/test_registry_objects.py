"""Python objects in a scenario: named, carried to other processes, and told apart by what they do."""

from __future__ import annotations

import pickle
import subprocess
import sys
from pathlib import Path

import networkx as nx
import numpy as np
import pytest

from simdfl.data.dataset import Dataset
from simdfl.errors import UserError
from simdfl.plugins.references import Reference, name_objects
from simdfl.scenario import Scenario, scenario_digest, show

NOTEBOOK = """
import pickle, sys
import numpy as np
from simdfl.peers.behaviour import Byzantine
from simdfl.plugins.references import name_objects
from simdfl.scenario import Scenario, scenario_digest

strength = 2.0

def helper(rows):
    return -strength * rows.mean(axis=0)

class Opposite(Byzantine):
    def craft(self, turn):
        return helper(turn.honest_gradients(self.coalition))

settings = {"name": "x", "adversaries": [{"name": Opposite, "count": 1}]}
scenario = Scenario.model_validate(name_objects(settings))
told = [scenario_digest(scenario), pickle.dumps(scenario).hex()]
strength = 3.0
print(*told, scenario_digest(Scenario.model_validate(name_objects(settings))))
"""


def run_notebook(hash_seed: int = 0) -> tuple[str, bytes, str]:
    """Define an attack in a process of its own, as a notebook does.

    Return the digest, the pickled scenario, and the digest after a number has changed that a helper uses.
    """
    command = [sys.executable, "-c", NOTEBOOK]
    environment = {"PYTHONHASHSEED": str(hash_seed), "PATH": "", "PYTHONPATH": str(Path(__file__).parents[2])}
    told = subprocess.run(command, capture_output=True, text=True, env=environment, check=True).stdout
    digest, scenario, changed = told.split()
    return digest, bytes.fromhex(scenario), changed


@pytest.mark.slow
def test_a_class_of_a_notebook_works_in_another_process_and_its_helpers_are_part_of_the_digest() -> None:
    digest, raw, changed = run_notebook()
    scenario = pickle.loads(raw)
    [group] = scenario.adversaries
    assert group.name == "__main__:Opposite"
    assert group.name.target.craft.__globals__["helper"](np.ones((3, 2))).tolist() == [-2.0, -2.0]
    assert scenario_digest(scenario) == digest == run_notebook(hash_seed=1)[0]
    assert digest != changed


def flip(honest: np.ndarray, count: int, rng: np.random.Generator) -> np.ndarray:
    return -honest.mean(axis=0)


def test_objects_may_stand_for_a_name_or_for_its_section() -> None:
    x, y = np.zeros((4, 2), dtype=np.float32), np.array([0, 1, 0, 1])
    settings = {
        "learning.dataset": (x, y, x, y),
        "learning": {"model": {"name": flip}},
        "adversaries": [{"name": flip, "count": np.int64(2), "params": {"scale": np.float32(0.5), "of": flip}}],
        "topology": nx.path_graph(3),
        "chain": {"gas_limit": 1},
        "seed": np.int64(3),
        "output.folder": Path("here"),
        "peers.count": np.arange(3),
        "protocol.steps": tuple(np.arange(4)),
    }
    named = name_objects(settings)
    place = f"{__name__}:flip"
    assert named["learning.dataset"]["name"].startswith("object:tuple-")
    assert named["learning"] == {"model": {"name": place}}
    assert named["adversaries"] == [{"name": place, "count": 2, "params": {"scale": 0.5, "of": place}}]
    assert named["topology"]["name"].target.number_of_nodes() == 3
    assert (named["chain"], named["seed"], named["output.folder"]) == ({"gas_limit": 1}, 3, "here")
    assert (named["peers.count"], named["protocol.steps"]) == ([0, 1, 2], [0, 1, 2, 3])
    assert type(named["seed"]) is int


def test_the_digest_of_values_ignores_only_whether_strings_are_shared() -> None:
    word, equal, row = "weights", "".join(["weigh", "ts"]), [1]
    shared, apart = Reference([word, word, row, row]), Reference([word, equal, row, row])
    assert shared.digest != apart.digest
    assert shared.digest_of_values() == apart.digest_of_values()
    others = [word, "bias", row, row], [word, word, row, [1]], np.zeros(3), np.ones(3)
    assert len({one.digest_of_values() for one in (shared, *map(Reference, others))}) == 5


def test_data_are_told_apart_by_content() -> None:
    x, y = np.zeros((4, 2), dtype=np.float32), np.array([0, 1, 0, 1])
    one, same, other = (Reference((a, y, a, y)) for a in (x, x.copy(), x + 1))
    assert (one, one.digest) == (same, same.digest)
    assert one != other
    assert isinstance(Reference(Dataset("own", x, y, x, y, 2)).target, Dataset)


def test_a_scenario_keeps_its_objects_through_copies_and_can_be_shown() -> None:
    named = name_objects({"name": "x", "adversaries": [{"name": flip, "count": 1}]})
    scenario = Scenario.model_validate(named).model_copy(deep=True)
    assert scenario.adversaries[0].name.target is flip
    assert f"name: {__name__}:flip" in show(scenario)


def test_what_cannot_be_sent_is_refused() -> None:
    lock = open(__file__, "a")  # noqa: SIM115
    with lock, pytest.raises(UserError, match="cannot be sent to other processes"):
        Reference((lock,))
