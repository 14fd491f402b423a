"""No stored run depends on today's defaults."""

import json
import subprocess
import sys
from copy import deepcopy
from pathlib import Path

import pytest

import simdfl
from simdfl.auditing.findings import Unusable
from simdfl.auditing.published import open_published
from simdfl.formats.manifests import upgraded
from simdfl.formats.revisions import REVISIONS
from simdfl.results.storage.publication import write_json
from simdfl.scenario import load
from simdfl.scenario.manifest_settings import complete
from simdfl.simulation import build

ROOT = Path(__file__).parents[2]
RELEASES = ROOT / "tests/releases"
VERDICTS = {
    "29b95c51/run": "derived with lies",
    "74aa99a7/run": "derived with lies",
    "670cd9f9/run": "clean",
    "e16f1ee8/run": "clean",
    "f224f92b/bare": "derived with lies",
    "resolved/run": "clean",
}
"""Of some portable runs, as their own releases have found them."""


def manifest_of(folder):
    return json.loads((RELEASES / folder / "manifest.json").read_text())


@pytest.mark.extended
def test_after_many_defaults_have_changed_every_stored_run_keeps_its_verdict_and_its_export():
    command = [sys.executable, "-m", "tests.formats.other_defaults"]
    usual, changed = (json.loads(subprocess.check_output(command + more, cwd=ROOT)) for more in ([], ["changed"]))
    assert changed["seed"] != usual["seed"]
    assert changed["runs"] == usual["runs"]
    assert {name: changed["runs"][name]["verdict"] for name in VERDICTS} == VERDICTS
    assert {name.partition("/")[0] for name, found in changed["runs"].items() if "export" not in found} == {
        "42a25db"
    }


def test_new_runs_follow_the_last_revision_that_an_audit_knows():
    assert REVISIONS[-1] == simdfl.REVISION


def test_a_job_of_release_0_9_has_the_same_settings_as_its_scenario_today():
    then = upgraded(manifest_of("f224f92b/bare"))
    now = build(load(RELEASES / "f224f92b/bare/scenario.yaml").scenario).manifest
    then["configuration"]["contracts"] |= {"assumed_byzantine": 2, "sum_s": None}
    then["configuration"]["beacon"]["threshold_percent"] = 66
    assert now["configuration"] == then["configuration"]


def test_an_upgrade_leaves_the_signed_manifest_as_it_is():
    stored = manifest_of("f224f92b/private")
    before = deepcopy(stored)
    partition = upgraded(stored)["configuration"]["learning"]["partition"]
    assert (partition["name"], partition["params"]["alpha"]) == ("dirichlet", 2.0)
    assert stored == before


@pytest.mark.parametrize("path", [("seed",), ("contracts", "absence"), ("learning", "optimiser", "schedule")])
def test_a_manifest_of_today_that_lacks_a_key_is_refused(path):
    configuration = section = upgraded(manifest_of("resolved/run"))["configuration"]
    for name in path[:-1]:
        section = section[name]
    del section[path[-1]]
    with pytest.raises(ValueError, match="lacks settings"):
        complete(configuration)


@pytest.mark.parametrize(
    ("folder", "changes"),
    [
        ("resolved/run", {"draws": "confirmed by universities"}),
        ("resolved/run", {"format": "simdfl.manifest.v2"}),
        ("f224f92b/bare", {"format": "simdfl.manifest.v3"}),
        ("f224f92b/bare", {"draws": "00" * 32}),
        ("f224f92b/bare", {"configuration": {"protocol": {"rule": {"name": "krum"}}}}),
        ("f224f92b/bare", {"configuration": {"protocol": 3}}),
        ("f224f92b/bare", {"configuration": {"learning": []}}),
        ("f224f92b/bare", {"configuration": {"learning": {"model": {"name": ["mlp"]}}}}),
        ("f224f92b/bare", {"configuration": {"contracts": None}}),
    ],
)
def test_a_manifest_that_no_release_has_written_is_refused(folder, changes, tmp_path):
    (tmp_path / "deployment.json").write_bytes((RELEASES / folder / "deployment.json").read_bytes())
    write_json(tmp_path / "manifest.json", manifest_of(folder))
    open_published(tmp_path)
    write_json(tmp_path / "manifest.json", manifest_of(folder) | changes)
    with pytest.raises(Unusable):
        open_published(tmp_path)


@pytest.mark.parametrize(
    ("folder", "expected"),
    [("10f87f89/run", (False, False)), ("2718c212/run", (True, False)), ("e16f1ee8/run", (True, True))],
)
def test_the_contracts_of_a_stored_run_get_the_terms_of_its_revision(folder, expected):
    terms = open_published(RELEASES / folder).terms
    assert (terms.exact_rollbacks, terms.has_patience) == expected
