"""A stored run of an own protocol opens, reports and replays without that protocol's code."""

import json
import shutil
import sys

import pytest

import simdfl
from simdfl.cli import main
from simdfl.plugins.own_code import forget_named
from simdfl.results.replay.source import Recorded
from simdfl.results.storage.folder_reader import read_folder
from simdfl.studies.matrix import all_cells

MODULE = """
from simdfl.protocols.node import Node


class Relay(Node):
    def run(self):
        x = self.initial_weights
        for _ in range(self.steps):
            x = self.descend(x, (yield from self.gradient(x)))
            for target in self.targets:
                self.send(target, "x", x)
            x = yield from self.aggregate((yield from self.receive("x")) | {self.index: x})
            self.finish(x)
"""
SCENARIO = """
name: relay
protocol: {name: "stored_relay:Relay", steps: 3}
topology: {name: from_file, params: {path: arcs.edgelist, directed: true}}
learning: {model: logistic}
"""


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """The run's folder; from then on, to import the protocol's module fails."""
    home = tmp_path_factory.mktemp("own")
    (home / "stored_relay.py").write_text(MODULE)
    (home / "relay.yaml").write_text(SCENARIO)
    (home / "arcs.edgelist").write_text("0 1\n1 2\n2 3\n3 0\n0 3\n")
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(home)
        simdfl.simulate(home / "relay.yaml").save(home / "run")
        cells = all_cells(["sign_flip", "withhold_reveal"], ["stored_relay:Relay"])
        assert [cell.attack for cell in cells] == ["none", "sign_flip"]
        forget_named()
        shutil.rmtree(home / "__pycache__", ignore_errors=True)
        (home / "stored_relay.py").write_text("raise SystemExit('imported')")
        yield home / "run"
    assert "stored_relay" not in sys.modules


pytestmark = pytest.mark.extended


def test_it_opens(folder):
    run = simdfl.load(folder)
    assert set(run.steps["protocol"]) == {"stored_relay:Relay"}
    assert "consensus distance" in str(run)
    assert "Metropolis" not in str(run)


def test_its_replay_shows_messages_along_the_arcs(folder):
    head, *steps = map(json.loads, Recorded(read_folder(folder), "", folder).lines())
    assert (head["run"]["pattern"], head["run"]["sends"]) == ("neighbours", "messages")
    assert sorted(head["run"]["one_way"]) == [[0, 1], [1, 2], [2, 3]]
    assert len(steps) == 5
    assert main(["replay", str(folder)]) == 0


@pytest.mark.usefixtures("blank_pictures")
def test_it_has_a_report(folder):
    assert main(["report", str(folder)]) == 0
    assert "Relay" in (folder / "report.html").read_text("utf-8")
