"""Runs on partitioned data and on the user's own, from the scenario to the report and the audit."""

from __future__ import annotations

import json

import numpy as np
import pandas as pd
import pytest

import simdfl
from simdfl.auditing.inspection import Request, inspect
from simdfl.errors import UserError
from simdfl.protocols import PROTOCOLS
from simdfl.results.report.partition_picture import partition_picture
from simdfl.results.report.run_pictures import run_pictures
from simdfl.results.storage.folder_reader import read_folder
from simdfl.scenario.from_python import load_given, plan_given
from simdfl.simulation import build

SMALL = {"protocol.steps": 2, "learning.model.name": "logistic"}
SERVER = {"protocol.name": "parameter_server"}
ROWS = np.arange(120)
TABLE = pd.DataFrame(
    {"a": ROWS % 2 + ROWS / 500, "site": ROWS // 20, "target": np.array(["no", "yes"])[ROWS % 2]}
)
PAIRS = [(np.eye(3)[np.full(5 + peer, peer % 3)], np.full(5 + peer, peer % 3)) for peer in range(6)]


@pytest.fixture(autouse=True)
def in_this_process(monkeypatch):
    monkeypatch.setattr(simdfl, "SETTINGS_HOLD", True)


def world(changes):
    return build(load_given("quick", SMALL | changes, None, ()).scenario)


def by_label(labels, n_peers):
    return [np.flatnonzero(labels % n_peers == peer) for peer in range(n_peers)]


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_peers_draw_their_batches_from_their_own_records(protocol, monkeypatch):
    made = world({"protocol.name": protocol, "learning.partition": by_label, "network.latency_ms": 50})
    engine, seen = made.training.engine, {}
    new_slot = engine._new_slot

    def watch(state, seed, *more):
        slot = new_slot(state, seed, *more)
        seen.setdefault(seed.contributor, set()).update(slot.labels.tolist())
        return slot

    monkeypatch.setattr(engine, "_new_slot", watch)
    result = made.run()
    assert result.completed
    assert not result.removals
    assert seen == {peer: {peer, peer + 6} & set(range(10)) for peer in range(6)}


def test_a_partition_is_the_same_whoever_may_read():
    new, even = (
        {"learning.partition": {"name": "dirichlet", "params": {"alpha": alpha}}} for alpha in (0.1, 100)
    )
    first, *others = (
        [records.tolist() for records in world(SERVER | changes).training.partition]
        for changes in (new, new | {"learning.privacy.data": "private"}, even)
    )
    assert [other == first for other in others] == [True, False]
    assert world(SERVER).training.partition is None
    assert world(SERVER | new).training.shards is None


@pytest.mark.extended
@pytest.mark.parametrize(
    "changes",
    [
        {"learning.partition": {"name": "dirichlet", "params": {"alpha": 0.1}}},
        {"learning.partition": by_label},
        {"learning.dataset": "t.csv", "learning.partition": {"name": "column", "params": {"column": "site"}}},
        {"learning.dataset": "t.csv", "learning.partition": lambda labels: np.split(np.arange(96), 6)},
        {"learning.partition": "lists.json"},
        {"learning.dataset": "users.json"},
    ],
    ids=["dirichlet", "function", "column", "function on a table", "index file", "leaf"],
)
def test_a_partitioned_run_is_derived_from_its_folder_alone(changes, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    TABLE.to_csv("t.csv", index=False)
    users = {f"u{peer}": {"x": x.tolist(), "y": y.tolist()} for peer, (x, y) in enumerate(PAIRS)}
    (tmp_path / "users.json").write_text(json.dumps({"user_data": users}))
    (tmp_path / "lists.json").write_text(json.dumps([[peer, 10 + peer] for peer in range(6)]))
    run = simdfl.simulate("quick", SMALL | changes)
    folder = run.save(tmp_path / "run")
    for name in ("t.csv", "users.json", "lists.json"):
        (tmp_path / name).unlink()
    outcome = inspect(Request(folder, level=2, head=run.head))
    assert (outcome.verdict, outcome.findings.not_derived) == ("clean", [])
    assert set(run.partition["peer"]) == set(range(6))


@pytest.mark.parametrize(
    ("changes", "sizes"),
    [
        ({"learning.dataset": PAIRS, "learning.dataset.params.test": PAIRS[0]}, [5, 6, 7, 8, 9, 10]),
        ({"learning.dataset": {"train": TABLE, "test": TABLE}, "learning.dataset.params.user": "site"}, [20] * 6),
        ({"learning.partition": [range(peer + 1) for peer in range(6)]}, [1, 2, 3, 4, 5, 6]),
        ({"learning.partition": {5 - peer: np.arange(peer + 1) for peer in range(6)}}, [6, 5, 4, 3, 2, 1]),
        ({"learning.partition": lambda labels: np.arange(12).reshape(6, 2)}, [2] * 6),
    ],
    ids=["pairs", "tables", "lists", "dict", "function"],
)
def test_objects_stand_where_a_scenario_has_names(changes, sizes):
    assert list(map(len, world(SERVER | changes).training.partition)) == sizes


def test_the_values_of_a_grid_are_alternatives_and_not_peers():
    grid = {"learning.dataset": [TABLE, PAIRS, PAIRS[0]], "learning.partition": ["iid", by_label]}
    assert len(plan_given("quick", {"name": "s", "grid": grid}).runs) == 6


def test_a_leaf_file_given_as_a_partition_is_pointed_to_its_key(tmp_path):
    (tmp_path / "users.json").write_text(json.dumps({"user_data": {"u": {"x": [[1]], "y": [0]}}}))
    with pytest.raises(UserError, match=r"LEAF file.*learning\.dataset"):
        world({"learning.partition": tmp_path / "users.json"})


def test_the_report_draws_classes_by_peer_and_older_folders_open(tmp_path):
    changes = {"learning.dataset": TABLE, "learning.partition": {"name": "classes", "params": {"per_peer": 1}}}
    folder = simdfl.simulate("quick", SMALL | SERVER | changes).save(tmp_path / "run")
    picture = partition_picture(read_folder(folder))
    drawn = picture.figure.axes[0].images[0].get_array()
    assert (drawn.shape, drawn.sum(), np.count_nonzero(drawn)) == ((2, 6), 96, 6)
    assert set(picture.data["name"]) == {"no", "yes"}
    (folder / "partition.parquet").unlink()
    assert simdfl.load(folder).partition.empty
    assert partition_picture(read_folder(folder)) is None


@pytest.mark.extended
def test_the_figure_is_one_of_the_reports():
    run = simdfl.simulate("quick", SMALL | SERVER | {"learning.partition": "iid"})
    assert "partition" in [picture.name for picture in run_pictures(run._tables)]
