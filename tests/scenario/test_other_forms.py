"""The same input in another form gives the same scenario, latencies or devices."""

from __future__ import annotations

import gzip
import json
from array import array
from collections import UserList, deque
from pathlib import Path

import numpy as np
import pandas as pd
import pytest

from simdfl.errors import UserError
from simdfl.inputs.named_files import files_in
from simdfl.network.device_tables import as_table, read_devices
from simdfl.network.latency_tables import one_way, read_latencies
from simdfl.notices import collecting
from simdfl.plugins.binding import bind
from simdfl.scenario import load
from simdfl.scenario.from_python import load_given, plan_given
from simdfl.scenario.sections import Network
from simdfl.scenario.sweeps.points import load_plan

SERVER = {"protocol.name": "parameter_server", "peers.count": 2}
MATRIX = pd.DataFrame([[1, 40], [40, 2]], ["north", "south"], ["north", "south"])
PAIRS = MATRIX.stack().rename_axis(["from", "to"]).reset_index(name="one_way_ms")
DEVICES = pd.DataFrame({"peer": ["b", "a"], "speed": [2, 0.5], "uplink_mbps": [1.234, None]})
ORIENTS = ("records", "columns", "index", "split", "table")


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def scenario(changes, base=None):
    return load_given(SERVER | (base or {}), changes, None, ()).scenario


def as_json(frame):
    lines = frame.to_json(orient="records", lines=True)
    return [lines, json.dumps(frame.to_dict("list")), *(frame.to_json(orient=orient) for orient in ORIENTS)]


def test_latencies_in_json_are_those_of_the_table():
    wrapped = [{"rtt_s": (MATRIX / 500).to_dict()}, {"sites": ["n", "s"], "rtt_ms": [[2, 80], [80, 4]]}]
    texts = [MATRIX.to_json(orient=orient) for orient in ("columns", "index", "split", "values")]
    for text in [*texts, *as_json(PAIRS), *map(json.dumps, [*wrapped, MATRIX.to_dict("list")])]:
        for raw in (text.encode(), gzip.compress(text.encode("utf-16"))):
            table, _ = one_way(read_latencies(raw, "x"), None)
            assert table.one_way_s == pytest.approx(np.array([[0.001, 0.04], [0.04, 0.002]])), text


def test_latencies_in_json_lead_from_the_outer_site_to_the_inner_one():
    for text in (b"[[0, 1.234], [7, 0]]", b'{"a": {"b": 1.234}, "b": {"a": 7}}'):
        assert read_latencies(text, "x").seconds[0, 1] == pytest.approx(0.001234)


def test_devices_in_json_or_by_peer_are_those_of_the_table():
    by_peer = [DEVICES.set_index("peer").to_dict(orient) for orient in ("index", "dict")]
    texts = [*as_json(DEVICES), *map(json.dumps, [*by_peer, {"devices": DEVICES.to_dict("records")}])]
    for given in [*map(str.encode, texts), *by_peer]:
        devices, _ = read_devices(as_table(given, "x"))
        found = [(device.label, device.slowness, device.up_bps) for device in devices]
        assert found == [("b", 0.5, 1.234e6), ("a", 2, None)], given


@pytest.mark.parametrize(
    "text",
    ["{}", "[[]]", '{"a": 1}', '{"a": {"b": 4', '{"a": {"b": 1, "b": 2}}', '[{"a": 1}, 2]', '{"a": [[1], 2]}'],
)
def test_json_that_is_no_table_is_refused_by_its_name(text):
    for read in (read_latencies, lambda *file: read_devices(as_table(*file))):
        with pytest.raises(UserError, match=r"^x\.json"):
            read(text.encode(), "x.json")


@pytest.mark.parametrize(
    ("key", "registered"),
    [
        ("network.latency", Network().latency),
        ("topology", "complete"),
        ("peers.device", "laptop_cpu"),
        ("learning.dataset", "digits"),
        ("learning.partition", "iid"),
    ],
)
def test_a_file_needs_no_ending_and_hides_no_registered_name(key, registered):
    for name in ("My-File", registered):
        Path(name).write_text("0 1\n1 0\n")
    found = [files_in(scenario({key: text}).model_dump()) for text in ("My-File", f"./{registered}", registered)]
    assert found == [["My-File"], [registered], []]


@pytest.mark.parametrize(
    "kind",
    [UserList, deque, pd.Series, lambda items: array("i", items), lambda items: range(items[0], items[-1] + 1)],
)
def test_any_sequence_stands_for_a_list(kind):
    def changes(make, outer):
        return {
            "peers.count": 4,
            "learning.model.params.hidden": make([8]),
            "learning.partition": outer([make([peer]) for peer in range(4)]),
            "adversaries": outer([{"name": "sign_flip", "peers": make([1])}]),
            "peers.table": {"speed": make([1, 2, 3, 4])},
        }

    def plan(make):
        return plan_given(SERVER, {"name": "s", "grid": {"protocol.steps": make([2, 3])}, "seeds": make([4, 5])})

    assert scenario(changes(kind, deque)) == scenario(changes(list, list))
    assert plan(kind).digest == plan(list).digest


def test_own_code_gets_a_sequence_as_it_was_given_unless_it_asks_for_a_list():
    def model(sizes: list[int], memory):
        return sizes, memory

    params = {"sizes": range(2), "memory": deque([1])}
    section = scenario({"learning.model": {"name": "mine:model", "params": params}}).learning.model
    assert bind("x", model, section.params) == ([0, 1], deque([1]))


@pytest.mark.parametrize(
    ("key", "before", "after"),
    [
        ("learning.partition", [[0], [1]], {"name": "dirichlet", "params": {"alpha": 0.5}}),
        ("learning.partition", [[0], [1]], "iid"),
        ("learning.partition", "iid", [[0], [1]]),
        ("learning.partition", [[0], [1]], {"name": "classes"}),
        ("peers.table", [{"speed": 1}, {"speed": 2}], {"uplink_mbps": [3, 4]}),
        ("peers.table", "devices.csv", {"uplink_mbps": [3, 4]}),
        ("network.latency", [[0, 1], [1, 0]], {"a": {"b": 4}}),
    ],
)
def test_a_change_replaces_one_form_by_another(key, before, after):
    assert scenario({key: after}, {key: before}) == scenario({key: after})


def test_a_change_of_one_key_drops_neither_index_lists_nor_a_file():
    partition = scenario(
        {"learning.partition.among": "honest"}, {"learning.partition": [[0], [1]]}
    ).learning.partition
    assert partition.params == {"lists": [[0], [1]]}
    with pytest.raises(UserError, match=r"devices\.csv"):
        scenario({"peers.table.speed": [1, 2]}, {"peers.table": "devices.csv"})


def test_a_path_of_the_repository_means_the_shipped_file_unless_it_exists():
    with collecting() as said:
        assert load("scenarios/quick.yaml").digest == load("quick").digest
        Path("sweep.yaml").write_text("name: s\nbase: scenarios/quick.yaml\nseeds: 1\n")
        assert load_plan("sweep.yaml").runs[0].scenario.name == "quick"
    assert [notice.code for notice in said] == ["shipped_file"]
    Path("scenarios").mkdir()
    Path("scenarios/quick.yaml").write_text("name: mine\n")
    assert load("scenarios/quick.yaml").scenario.name == "mine"
