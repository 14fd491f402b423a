"""Shipped scenarios give the recorded weights and step times on every machine, and a change is noticed."""

import shutil

import pytest
import yaml

from simdfl.plugins.own_code import PACKAGES
from tests.digests import compare
from tests.digests.outcome import CHECKOUT
from tests.digests.record import PORTABLE, portable_outcome, recorded


@pytest.mark.parametrize("name", PORTABLE)
def test_the_digest_is_the_recorded_one(name):
    expected = recorded()[name]
    if "sample" in expected:
        expected["sample"] = pytest.approx(expected["sample"], abs=3e-3)  # ReLUs amplify rounding
    assert portable_outcome(name) == expected, f"if that is meant: python -m tests.digests.record {name}"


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
