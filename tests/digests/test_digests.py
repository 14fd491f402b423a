"""Shipped scenarios give the recorded weights and step times on every machine, and a change is noticed."""

import os
import shutil
import subprocess
import sys

import pytest
import yaml

from simdfl.plugins.own_code import PACKAGES
from tests.digests import compare
from tests.digests.outcome import CHECKOUT
from tests.digests.record import (
    BY_BLAS,
    PORTABLE,
    agrees,
    blas_kernel,
    portable_outcome,
    recorded,
    what_changed,
    with_kernels,
)


@pytest.mark.parametrize("name", PORTABLE)
def test_the_digest_is_the_recorded_one(name):
    expected, outcome, cure = recorded()[name], portable_outcome(name), f"python -m tests.digests.record {name}"
    if name not in BY_BLAS:
        assert outcome == expected, f"if that is meant: {cure}"
        return
    kernel = blas_kernel()
    assert agrees(expected, outcome, kernel), f"if that is meant: {cure}"
    if kernel not in expected["weights"]:
        pytest.skip(f"compared only within the tolerance, as no digest is recorded for {kernel or 'this BLAS'}")


RECORD = {"weights": {"old": "aa"}, "sample": [0.1, 0.2], "step_ends_us": [5]}


@pytest.mark.parametrize(
    ("kernel", "changes", "expected"),
    [
        ("old", {}, True),
        ("old", {"weights": "bb"}, False),
        ("old", {"step_ends_us": [6]}, False),
        ("new", {"weights": "bb", "sample": [0.1, 0.202]}, True),
        ("new", {"weights": "bb", "sample": [0.1, 0.204]}, False),
    ],
)
def test_only_an_unknown_kernel_gets_a_tolerance_and_a_move_drops_stale_digests(kernel, changes, expected):
    outcome = RECORD | {"weights": "aa"} | changes
    assert agrees(RECORD, outcome, kernel) == expected
    kept = RECORD["weights"] if expected else {}
    record = with_kernels(RECORD, outcome, kernel)
    assert record["weights"] == kept | {kernel: outcome["weights"]}
    assert what_changed(RECORD, record).startswith("MOVED") != expected


@pytest.mark.skipif(not os.environ.get("CI"), reason="only CI is sure to have the versions of constraints.txt")
def test_new_versions_of_numpy_do_not_turn_exact_digests_into_tolerances():
    kernel = blas_kernel()
    if kernel is None or kernel.split()[-1] not in ("Haswell", "SkylakeX"):
        pytest.skip("digests are recorded for x86-64 with AVX2 or AVX-512")
    assert [name for name in BY_BLAS if kernel not in recorded()[name]["weights"]] == []


def test_digests_are_recorded_with_the_threads_of_a_run():
    unset = {name: value for name, value in os.environ.items() if not name.endswith("_THREADS")}
    code = "import tests.digests.record, simdfl; assert simdfl.SETTINGS_HOLD"
    assert subprocess.run([sys.executable, "-c", code], cwd=CHECKOUT, env=unset, check=False).returncode == 0


def test_every_record_is_compared_and_has_steps():
    assert sorted(recorded()) == sorted(PORTABLE)
    assert all(outcome["step_ends_us"] for outcome in recorded().values())


def test_a_comparison_finds_the_one_scenario_that_another_tree_has_changed(tmp_path, monkeypatch, capsys):
    def unpack(commit, folder):
        for name in (*PACKAGES, "scenarios"):
            shutil.copytree(CHECKOUT / name, f"{folder}/{name}")
        scenario = yaml.safe_load((CHECKOUT / "scenarios/quick.yaml").read_text())
        scenario.setdefault("network", {})["access_latency_ms"] = 3
        (tmp_path / "quick.yaml").write_text(yaml.safe_dump(scenario))
        shutil.copy(tmp_path / "quick.yaml", f"{folder}/scenarios")

    monkeypatch.setattr(compare, "unpack", unpack)
    assert compare.main(["other", "quick", "fedavg"]) == 1
    assert [line.split()[1] for line in capsys.readouterr().out.splitlines()] == ["MOVED:", "same"]


@pytest.mark.parametrize("words", [["no-such-commit"], ["HEAD", "no_such_scenario"]])
def test_a_comparison_of_nothing_fails(words):
    assert compare.main(words) == 2


def test_a_tree_without_simdfl_is_not_taken_for_the_same(tmp_path):
    with pytest.raises(compare.NotCompared):
        compare.outcomes_in(tmp_path, [])


def test_trees_without_a_common_scenario_are_not_the_same(tmp_path, monkeypatch):
    monkeypatch.setattr(compare, "outcomes_in", lambda checkout, names: {})
    with pytest.raises(compare.NotCompared):
        compare.compare(tmp_path, ["quick"])
