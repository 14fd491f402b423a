"""Runs that early releases stored on tables which are read otherwise today are audited and exported."""

import json
from pathlib import Path

import pytest

import simdfl
from simdfl.auditing.inspection import Request, inspect
from simdfl.auditing.provided import Provided
from simdfl.auditing.report import as_record
from simdfl.cli import main
from simdfl.results.export.trained import open_trained

HERE = Path(__file__).parents[1] / "releases/early_tables"
READ = {
    "row_counter": (("row", "a", "b"), ("no", "yes"), ()),
    "site_names": (("day", "a", "b"), ("-100", "0", "1"), ("bern", "bern_test", "chur", "chur_test")),
}
"""The features, classes and sites of each run."""
FOUND = ("verdict", "head", "run", "weights", "steps_checked", "gradients", "exceptions")


@pytest.mark.parametrize("name", READ)
def test_it_opens_with_the_data_that_it_was_trained_on(name):
    assert len(simdfl.load(HERE / name).steps) == 3
    data = open_trained(HERE / name, Provided()).data
    assert (data.feature_names, data.class_names, data.user_names) == READ[name]


@pytest.mark.extended
@pytest.mark.parametrize("name", READ)
def test_an_audit_at_level_2_finds_what_its_own_release_found(name):
    then = json.loads((HERE / f"{name}.audit-2.json").read_text())
    now = as_record(inspect(Request(HERE / name, 2, coin=then["coin"], head=then["head"])))
    assert {key: now[key] for key in FOUND} == {key: then[key] for key in FOUND}
    assert (now["verdict"], now["tested"]["right"]) == ("clean", then["tested"]["right"])


@pytest.mark.extended
@pytest.mark.parametrize("name", READ)
def test_it_is_exported(name, tmp_path):
    tensors = pytest.importorskip("safetensors.numpy")
    assert main(["export", "--level", "0", str(HERE / name), str(tmp_path / "model")]) == 0
    features, classes, _ = READ[name]
    exported = tensors.load_file(tmp_path / "model/model.safetensors")
    assert sum(one.size for one in exported.values()) == (len(features) + 1) * len(classes)
