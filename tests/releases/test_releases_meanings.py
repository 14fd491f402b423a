"""Files from before a name or a default was corrected keep working."""

import json

import pytest
import yaml

from simdfl.errors import UserError
from simdfl.execution.sweep import MARKER, check_folder, open_folder, reuse_sentences
from simdfl.releases.revisions import FIRST, following
from simdfl.scenario import loads
from simdfl.scenario.from_python import plan_given
from simdfl.scenario.load import show

BASE = {"protocol": {"name": "parameter_server"}, "learning": {"local_steps": {"count": 2, "moments": "reset"}}}


def test_only_a_file_of_an_earlier_release_reads_reset_as_the_default():
    today = show(loads(yaml.safe_dump(BASE | {"name": "x"})).scenario)
    settings = yaml.safe_load(today)
    rounds = settings["learning"]["local_steps"]
    settings["learning"]["local_steps"] = {
        key: rounds[key] for key in ("count", "optimiser", "stretches", "moments")
    }
    earlier = yaml.safe_dump(settings)
    read = loads(today), loads(earlier), loads(earlier, overrides=["learning.local_steps.moments=reset"])
    assert [one.scenario.learning.local_steps.moments for one in read] == ["reset", "auto", "reset"]
    assert [len(one.notices) for one in read] == [0, 1, 0]


@pytest.mark.parametrize("rule", ["CenteredClipping", "FedTrimmedAvg", "median"])
def test_a_sweep_whose_meaning_was_corrected_goes_on_and_keeps_its_tables(rule, tmp_path):
    def plan(*rules):
        return plan_given(BASE, {"name": "x", "grid": {"protocol.rule": list(rules)}})

    with following(FIRST), open_folder(tmp_path, plan(rule)):
        (tmp_path / "points.csv").write_text("former")
    facts = json.loads((tmp_path / MARKER).read_text())
    del facts["rules"]
    (tmp_path / MARKER).write_text(json.dumps(facts))
    with pytest.raises(UserError):
        check_folder(tmp_path, plan("mean"))
    assert reuse_sentences(tmp_path, plan(rule))
    with open_folder(tmp_path, plan(rule)):
        assert [file.read_text() for file in tmp_path.glob("before-*/points.csv")] == ["former"]
