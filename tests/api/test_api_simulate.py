"""``simdfl.simulate``: the run of the command line from a name, a file or a dict; mistakes; Ctrl-C."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import psutil
import pytest

import simdfl
from simdfl.errors import UserError
from simdfl.peers.behaviour import Byzantine
from simdfl.scenario import loads
from simdfl.scenario.from_python import load_given

ROOT = Path(__file__).resolve().parents[2]
QUICK = ROOT / "scenarios" / "quick.yaml"
TINY = {
    "protocol": {"name": "all_reduce", "steps": 2},
    "peers.count": 6,
    "topology.name": "complete",
    "learning.model.name": "logistic",
}


def test_a_dict_a_file_and_the_command_line_mean_the_same() -> None:
    text = QUICK.read_text(encoding="utf-8")
    changed = loads(text, "quick.yaml", ["peers.count=8", "protocol.steps=3"], seed=5)
    changes = {"peers.count": 8, "protocol": {"steps": 3}}
    assert load_given(QUICK, changes, 5, None).scenario == changed.scenario
    dotted = {"name": "quick", "peers.count": 8, "protocol.steps": 3, "seed": 5}
    nested = {"name": "quick", "peers": {"count": 8}, "protocol": {"steps": 3}, "seed": 5}
    assert load_given(dotted, {}, None, None) == load_given(nested, {}, None, None)


def test_a_run_is_that_of_the_same_scenario_elsewhere() -> None:
    from simdfl.simulation import build

    run = simdfl.simulate(TINY, {"protocol.steps": 3}, seed=7)
    same = load_given(TINY, {"protocol.steps": 3}, 7, None).scenario
    assert run.digest == build(same).run().trace_digest
    assert len(run.steps) == 3
    assert set(run.steps["seed"]) == {7}


def test_baselines_run_unless_they_are_left_out() -> None:
    scenario = TINY | {"baselines": {"more": {"peers.count": 7}}}
    assert list(simdfl.simulate(scenario).baselines) == ["more"]
    assert simdfl.simulate(scenario, baselines=False).baselines == {}


@pytest.mark.parametrize(
    ("scenario", "changes", "sentence"),
    [
        (QUICK, {"peers.cuont": 8}, r"^changes: peers\.cuont: .*did you mean 'count'"),
        (QUICK, {"peers.count": 2}, r"^changes: peers\.count: "),
        ({"peers": {"count": "six"}}, {}, r"^scenario peers\.count: got 'six'"),
        (QUICK, ["peers.count=8"], "^changes: allowed is a dict by key path"),
        ({1: 2}, {}, "^scenario: allowed is a dict by key path"),
        ("quikc", {}, "^quikc: there is no such file, .*did you mean 'quick'"),
    ],
)
def test_mistakes_are_one_sentence(scenario: object, changes: object, sentence: str) -> None:
    with pytest.raises(UserError, match=sentence):
        simdfl.simulate(scenario, changes)


class Thing:
    pass


class MadeAlready(Byzantine):
    def __init__(self) -> None:
        pass


PLACES = {
    "adversaries": lambda own: [{"name": own, "count": 1}],
    "faults": lambda own: [{"name": own, "count": 1}],
    "turns": lambda own: [{"step": 1, "peer": 1, "becomes": own}],
    "learning.local_steps": lambda own: {"count": 2, "optimiser": own},
} | dict.fromkeys(
    [
        "learning.compression.name",
        "learning.optimiser",
        "learning.optimiser.schedule",
        "learning.model",
        "learning.dataset",
        "protocol.rule",
        "network.gossip",
        "topology",
        "chain",
        "chain.source",
        "peers.device",
    ],
    lambda own: own,
)


@pytest.mark.parametrize("key", PLACES)
@pytest.mark.parametrize(
    "own",
    [Thing(), MadeAlready(), Thing, lambda: 1, max],
    ids=["object", "liar", "class", "function", "max"],
)
def test_a_thing_of_the_wrong_kind_is_a_mistake_that_names_its_key(key: str, own: object) -> None:
    changes = {"protocol.name": "all_reduce"} if key == "protocol.rule" else {}
    with pytest.raises(simdfl.UserError, match=key):
        simdfl.simulate(QUICK, changes | {key: PLACES[key](own)}, baselines=False)


@pytest.mark.parametrize(
    ("key", "own"),
    [
        ("chain.source", lambda block_time_s: 1),
        ("learning.optimiser.schedule", lambda initial: initial),
        ("learning.local_steps", lambda learning_rate: 1),
    ],
)
def test_a_function_that_returns_the_wrong_thing_is_a_mistake(key: str, own: object) -> None:
    with pytest.raises(simdfl.UserError, match=f"{key}.* returned a"):
        simdfl.simulate(QUICK, {key: PLACES[key](own)}, baselines=False)


def test_a_folder_that_is_in_the_way_is_refused_without_a_word_of_the_command_line(tmp_path: Path) -> None:
    (tmp_path / "notes.txt").write_text("mine")
    with pytest.raises(simdfl.UserError, match=r"choose another folder$"):
        simdfl.vary(QUICK, folder=tmp_path)


ENDLESS = """
import os, sys
import simdfl
if __name__ == "__main__":
    print("started", flush=True)
    try:
        simdfl.simulate(sys.argv[1], {"protocol.steps": 200_000, "baselines": {"more": {"peers.count": 8}}})
    except KeyboardInterrupt:
        print("interrupted", flush=True)
"""


@pytest.mark.slow
def test_ctrl_c_ends_all_processes_and_leaves_nothing_behind(tmp_path: Path) -> None:
    (tmp_path / "endless.py").write_text(ENDLESS)
    before = set(tmp_path.iterdir())
    command = [sys.executable, "endless.py", str(QUICK)]
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    with subprocess.Popen(command, cwd=tmp_path, env=environment, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "started\n"
        end = time.monotonic() + 120
        while not (family := psutil.Process(process.pid).children(recursive=True)):
            assert time.monotonic() < end, "no worker has started"
            time.sleep(0.1)
        time.sleep(2.0)
        os.kill(process.pid, signal.SIGINT)
        assert process.communicate(timeout=120)[0].endswith("interrupted\n")
        assert process.returncode == 0
        assert psutil.wait_procs(family, timeout=20)[1] == []
    assert set(tmp_path.iterdir()) == before


def test_amounts_can_be_added() -> None:
    """Amounts in wei must be numbers: as text, their sum would be a concatenation."""
    run = simdfl.simulate("quick", baselines=False)
    assert run.accounts.deposit_in_wei.sum() == len(run.peers) * 32 * 10**18
