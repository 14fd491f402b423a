"""Names say which data are trained on and whose the held-out ones are, by one rule for every form."""

from __future__ import annotations

import io
import json
from pathlib import Path

import numpy as np
import pandas as pd
import pytest

import simdfl
from simdfl.data.named_splits import divide
from simdfl.data.sites import by_site
from simdfl.errors import UserError
from simdfl.learning.partitioning.peer_data import load_data
from simdfl.notices import collecting
from simdfl.rng import Rng
from simdfl.scenario.from_python import load_given

SERVER = {"protocol": {"name": "parameter_server", "steps": 20}, "learning.model": "logistic"}
SIZES = {"east_train": 10, "east_val": 7, "east_test": 4, "west_test": 6, "west_train": 12}


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def roles(files, test_files=()):
    """Return the training files by site, the owner of each test file, and the notices by code."""
    with collecting() as said:
        trained, tested = divide(by_site(files), by_site(test_files))
    return trained, {one.part: one.owner for one in tested}, {notice.code: notice for notice in said}


def table(rows):
    return pd.DataFrame({"dose": np.sqrt(np.arange(rows) + 0.5), "label": np.arange(rows) % 2})


def saved(name, content):
    Path(name).parent.mkdir(exist_ok=True)
    Path(name).write_text(content if isinstance(content, str) else content.to_csv(index=False))
    return name


def load(dataset):
    scenario = load_given(SERVER, {"learning.dataset": dataset}, None, None).scenario
    with collecting():
        return load_data(scenario.learning, scenario.peers.count, Rng(1))[0], scenario


@pytest.mark.parametrize(
    "layout",
    [
        "{}_train.csv {}_test.csv",
        "train-{}.csv test-{}.csv.gz",
        "{}/train.csv {}/test.csv",
        "train/{}.csv test/{}.csv",
        "Training/{}/all.csv Testing/{}/all.csv",
        "train/{}_train.csv test/{}_test.csv",
        "{}.train.csv {}.valid.csv",
        "{}Train.csv {}HoldOut.csv",
        "{}train.csv {}test.csv",
        "{}_TRAIN.tsv {}_held_out.tsv",
        "{}_trainset.csv {}_eval.csv",
        "{}_train_val.csv {}_test.csv",
        "{}.data {}.test",
        "{}.csv {}_test.csv",
        "train_test_split/{}_train.csv train_test_split/{}_dev.csv",
        "{}/blood_test_train.csv {}/blood_test_test.csv",
    ],
)
def test_each_site_is_tested_on_its_own_file_in_one_list_or_in_two(layout):
    for sites in (["east", "west"], ["site1", "site10"], ["zürich", "genève"], ["val_gardena", "latest"]):
        if sites[0] == "val_gardena" and layout.startswith(("{}train", "{}.data", "{}.csv")):
            continue  # without a word for training, this site looks like validation data
        trains, tests = ([pattern.format(site) for site in sites] for pattern in layout.split())
        for trained, owners, said in (roles(tests + trains), roles(trains, tests[::-1])):
            assert (trained, owners) == (dict(zip(sites, trains)), dict(zip(tests, sites)))
            assert list(said) == ["split_roles"]
            assert all(file in said["split_roles"] for file in trains + tests)


@pytest.mark.parametrize(
    ("files", "trained", "owners"),
    [
        ("latest contest valencia strain", "latest contest valencia strain", {}),
        ("dev1 dev2", "dev1 dev2", {}),
        ("dev1_train dev2_train test", "dev1_train dev2_train", {"test": ""}),
        ("sales training legal", "sales training legal", {}),
        ("blood_test_a blood_test_b test", "blood_test_a blood_test_b", {"test": ""}),
        ("bern chur val_bern", "bern chur", {"val_bern": "bern"}),
        ("in/bern in/chur out/val_bern", "in/bern in/chur", {"out/val_bern": "bern"}),
        ("a b global_test", "a b", {"global_test": ""}),
        ("sites/a sites/b other/test", "sites/a sites/b", {"other/test": ""}),
        ("a_train b_train external_validation", "a_train b_train", {"external_validation": ""}),
        ("a_train a_val b_train b_val test", "a_train b_train", {"test": ""}),
        ("a_train a_val a_test b_train b_val", "a_train b_train", {"a_test": "a", "b_val": "b"}),
        ("train test sample_submission", "train", {"test": "test"}),
        ("training validation testing", "training", {"testing": "testing"}),
    ],
)
def test_test_data_come_before_validation_data_and_neither_is_trained_on(files, trained, owners):
    found = roles(files.split())
    assert (list(found[0].values()), found[1]) == (trained.split(), owners)


@pytest.mark.parametrize(
    ("files", "cause"),
    [
        ("east_train east_test west_train wset_test", "wset_test"),
        ("east_train east_test west_train west_test pooled", "pooled"),
        ("east_train east_training east_test", "east_training"),
        ("bern chur val_bern val_chru", "val_chru"),
        ("bern chur val_external", "val_external"),
        ("bern chur val_2020", "val_2020"),
        ("bern chur basel_val", "basel_val"),
        ("bern chur test_basel", "test_basel"),
        ("a_train b_train c_test d_test", "c_test"),
        ("a_train_test b", "a_train_test"),
        ("a_test a_val", "a_test"),
    ],
)
def test_an_ambiguous_set_is_refused_with_the_file_that_makes_it_so(files, cause):
    with pytest.raises(UserError, match=cause):
        roles(files.split())


@pytest.mark.parametrize("layout", ["{}.csv", "sites/{}.csv", "{}/data.csv"])
@pytest.mark.parametrize("site", ["val_gardena", "Val-d'Or", "dev_team", "dev3"])
def test_a_name_that_begins_with_val_or_dev_and_fits_no_other_site_must_say_what_it_is(site, layout):
    with pytest.raises(UserError, match=f"{site}.* may be a site or validation data"):
        roles([layout.format("bern"), layout.format(site)])
    files = [layout.format("bern"), layout.format(f"{site}_train")]
    trained, owners, _ = roles(files)
    assert (list(trained.values()), owners) == (files, {})


def test_a_mapping_names_a_site_whose_file_looks_held_out():
    files = {"Bern": "bern.csv", "Gardena": "val_gardena.csv"}
    assert roles(files)[:2] == (files, {})
    files = {"Bern": "bern.csv", "Val Gardena": "val_gardena.csv"}
    assert roles(files, {"Bern": "1.csv", "Val Gardena": "2.csv"})[1] == {"1.csv": "Bern", "2.csv": "Val Gardena"}


def test_a_test_file_without_a_site_and_a_site_without_one_are_named():
    said = roles(["east_train", "west_train"], ["east_test", "wset_test"])[2]
    assert "wset_test" in said["unmatched_test_data"]
    assert "west" in said["untested_sites"]


def leaf(name, rows):
    samples = {"x": [[row] for row in range(rows)], "y": [row % 2 for row in range(rows)]}
    return saved(f"{name}.json", json.dumps({"user_data": {name[:4]: samples}}))


def buffer(name, rows):
    file = io.StringIO(table(rows).to_csv(index=False))
    file.name = name
    return file


FORMS = {
    "open files without endings": lambda: [buffer(name, rows) for name, rows in SIZES.items()],
    "files": lambda: [saved(f"{name}.csv", table(rows)) for name, rows in SIZES.items()],
    "absolute paths": lambda: [
        Path(saved(f"{name[5:]}/{name[:4]}.csv", table(rows))).absolute() for name, rows in SIZES.items()
    ],
    "tables": lambda: {name: table(rows) for name, rows in SIZES.items()},
    "nested tables": lambda: {
        "east": {"train": table(10), "test": table(4)},
        "west": {"train": table(12), "test": table(6)},
    },
    "tables apart": lambda: {
        "name": {"east": table(10), "west": table(12)},
        "params": {"test": {"west": table(6), "east": table(4)}},
    },
    "pairs": lambda: {name: (np.ones((rows, 2)), np.arange(rows) % 2) for name, rows in SIZES.items()},
    "texts": lambda: {
        "name": "text",
        "params": {
            "file": [saved(f"{name}.txt", "a" + "b" * rows) for name, rows in SIZES.items()],
            "context": 1,
        },
    },
}


@pytest.mark.parametrize("form", FORMS)
def test_every_form_of_data_follows_the_rule(form):
    data, scenario = load(FORMS[form]())
    assert (data.user_names, scenario.peers.count) == (("east", "west"), 2)
    assert (np.bincount(data.users).tolist(), np.bincount(data.test_users).tolist()) == ([10, 12], [4, 6])


@pytest.mark.parametrize("form", ["files", "tables"])
@pytest.mark.parametrize(("empty", "tested"), [("dose", "east_test"), ("label", "east_val")])
def test_a_test_table_is_passed_over_for_empty_labels_but_not_for_an_empty_feature(form, empty, tested):
    tables = {name: table(rows) for name, rows in SIZES.items()}
    tables["east_test"][empty] = np.nan
    data, _ = load(tables if form == "tables" else [saved(f"{name}.csv", one) for name, one in tables.items()])
    assert np.bincount(data.test_users).tolist() == [SIZES[tested], 6]


def test_held_out_files_of_leaf_are_not_trained_on():
    files = [leaf(name, rows) for name, rows in SIZES.items()]
    scenario = load_given(SERVER, {"learning.dataset": files, "peers.count": 2}, None, None).scenario
    with collecting():
        data, _ = load_data(scenario.learning, 2, Rng(1))
    assert (np.bincount(data.users).tolist(), np.bincount(data.test_users).tolist()) == ([10, 12], [4, 6])


def test_the_folder_of_an_absolute_path_gives_its_role():
    files = [Path(saved(name, table(10))).absolute() for name in ("train/a.csv", "train/b.csv", "test/c.csv")]
    assert load(files)[0].n_train == 20


def test_a_test_file_that_the_pattern_of_the_sites_matches_too_is_refused():
    files = [saved(f"{name}.csv", table(10)) for name in "abc"]
    with pytest.raises(UserError, match=r"c\.csv"):
        load({"name": "table", "params": {"file": "*.csv", "test_file": files[2]}})


@pytest.mark.slow
def test_a_sites_accuracy_is_that_of_the_weights_on_its_test_file_and_the_run_is_audited():
    rng = Rng(0).stream("sites")
    labels = np.arange(100) % 2
    for site, signal in enumerate([4, 4, 4, 4, 0]):
        for split in ("train", "test"):
            dose = signal * (2 * labels - 1) + rng.normal(size=100)
            saved(f"s{site}_{split}.csv", pd.DataFrame({"dose": dose, "label": labels}))
    dataset = {"name": "*.csv", "params": {"scale": "none"}}
    protocol = {"name": "verified", "steps": 5}
    run = simdfl.simulate(SERVER, {"learning.dataset": dataset, "protocol": protocol}, baselines=False)
    doses = [pd.read_csv(f"s{site}_test.csv")[["dose"]].to_numpy() for site in range(5)]
    outputs = np.array(doses) @ run.weights["layers.0.weight"] + run.weights["layers.0.bias"]
    assert list(run.peers["accuracy"]) == pytest.approx((outputs.argmax(2) == labels).mean(1))
    assert simdfl.audit(run.save("runs/sites"), 2, head=run.head).verdict == "clean"


def test_sites_may_be_numbers():
    data, _ = load({"name": {1: table(10), 2: table(12)}, "params": {"test": {2: table(6), 1: table(4)}}})
    assert np.bincount(data.test_users).tolist() == [4, 6]


def test_a_test_file_that_a_mapping_makes_a_site_gets_a_notice():
    _, scenario = load({"a": saved("a.csv", table(10)), "b": saved("a_test.csv", table(12))})
    with collecting() as said:
        load_data(scenario.learning, 2, Rng(1))
    assert "test_name_trained" in [notice.code for notice in said]
