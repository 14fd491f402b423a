"""A scenario passes each stage once, in a time that is linear in its size, and only its values count."""

from __future__ import annotations

import json
import sys
from pathlib import Path
from typing import Any

import pandas as pd
import pytest

from simdfl.errors import UserError
from simdfl.scenario import Scenario, load, loads
from simdfl.scenario.from_python import load_given
from simdfl.scenario.load import SHIPPED, published
from simdfl.scenario.validation.refusal import MOST_NAMED


@pytest.mark.parametrize(
    ("name", "change"),
    [
        ("open_training", "protocol.checks=0"),
        ("open_training", "contracts.commit_s=100"),
        ("byzantine_30pct", "learning.model.name=mine:Net"),
    ],
)
def test_neither_a_comment_nor_a_name_or_folder_changes_a_run(name: str, change: str, tmp_path: Path) -> None:
    (tmp_path / "mine.yaml").write_text((SHIPPED / f"{name}.yaml").read_text("utf-8") + "# my copy\n", "utf-8")
    copy, shipped = load(tmp_path / "mine.yaml", [change]), load(name, [change])
    assert (copy.scenario, copy.baselines, copy.notices) == (shipped.scenario, shipped.baselines, shipped.notices)


def test_lengthening_stays_for_a_baseline_that_sets_a_deadline_also_when_stored() -> None:
    loaded = loads("name: x\ncontracts.short_deadlines: lengthen\nbaselines: {quick: {contracts.commit_s: 1}}")
    assert loaded.scenario.contracts.short_deadlines == "refuse"
    assert loaded.baselines["quick"].contracts.short_deadlines == "lengthen"
    assert loads(published(loaded.scenario, loaded.derived)).baselines == loaded.baselines


def test_lengthening_that_a_change_asks_for_stays_to_get_its_notice() -> None:
    assert load("quick", ["contracts.short_deadlines=lengthen"]).scenario.contracts.short_deadlines == "lengthen"


def test_each_run_is_validated_once(monkeypatch: pytest.MonkeyPatch) -> None:
    seen, validate = [], Scenario.model_validate
    monkeypatch.setattr(Scenario, "model_validate", lambda value: seen.append(value) or validate(value))
    loaded = load("byzantine_30pct", ["learning.model.name=mine:Net"])
    assert len(seen) == 1 + len(loaded.baselines)


def test_a_change_reaches_into_a_short_form_that_the_change_before_it_has_set() -> None:
    [group] = loads("name: x", overrides=["adversaries=[alie]", "adversaries.0.count=2"]).scenario.adversaries
    assert (group.name, group.count) == ("alie", 2)


MANY = {
    "numbers as groups": lambda n: "faults: [" + "1, " * n + "]",
    "unknown keys": lambda n: "".join(f"k{i}: 1\n" for i in range(n)),
    "dotted keys": lambda n: "".join(f"peers.k{i}: 1\n" for i in range(n)),
    "respelt keys": lambda n: "faults: [" + "{Name: late, count: -1}, " * n + "]",
    "lists in a baseline": lambda n: "baselines:\n  b:\n" + "".join(f"    k{i}: []\n" for i in range(n)),
}


def refused_in_steps(text: str) -> tuple[list[str], int]:
    """Return the lines of a refusal, and how many lines of Python it took, which no other load disturbs."""
    steps = 0

    def count(*_: Any) -> Any:
        nonlocal steps
        steps += 1
        return count

    former = sys.gettrace()
    sys.settrace(count)
    try:
        with pytest.raises(UserError) as refused:
            loads(f"name: x\n{text}")
    finally:
        sys.settrace(former)
    return str(refused.value).splitlines(), steps


@pytest.mark.extended
@pytest.mark.parametrize("kind", MANY)
def test_many_mistakes_take_linear_time_and_the_first_are_named(kind: str) -> None:
    _, (_, small), (_, medium), (lines, large) = (refused_in_steps(MANY[kind](n)) for n in (20, 100, 200, 300))
    assert large - medium < 1.03 * (medium - small)
    assert lines[MOST_NAMED:] == [f"… and {300 - MOST_NAMED} more"]


def table_of(users: int) -> pd.DataFrame:
    rows = range(10 * users)
    return pd.DataFrame({"a": [row % 7 / 2 for row in rows], "label": [row % 2 for row in rows]}).assign(
        clinic=[f"c{row // 10}" for row in rows]
    )


def peers_of(learning: dict[str, Any], **changes: Any) -> int:
    return load_given(
        {"protocol": "parameter_server", "learning": learning}, changes, None, ()
    ).scenario.peers.count


@pytest.mark.extended
@pytest.mark.parametrize(("users", "peers"), [(3, 3), (6, 6), (20, 20)])
def test_a_column_of_users_gives_the_number_of_peers(users: int, peers: int, tmp_path: Path) -> None:
    table_of(users).to_csv(tmp_path / "rows.csv", index=False)
    for data in (table_of(users), str(tmp_path / "rows.csv")):
        by_user = {"dataset": {"name": data, "params": {"user": "clinic"}}}
        assert peers_of(by_user) == peers
        assert (
            peers_of({"dataset": data, "partition": {"name": "column", "params": {"column": "clinic"}}}) == peers
        )
        assert peers_of(by_user, peers=2) == 2
        assert peers_of(by_user | {"partition": "iid"}) == 16


@pytest.mark.extended
def test_the_users_of_a_regression_and_of_leaf_count_too(tmp_path: Path) -> None:
    table = table_of(5).assign(label=[row / 7 for row in range(50)])
    assert peers_of({"dataset": {"name": table, "params": {"user": "clinic"}}, "loss": "squared_error"}) == 5
    samples = {user: {"x": [[0.5, 1.0]] * 10, "y": [0, 1] * 5} for user in "abc"}
    (tmp_path / "leaf.json").write_text(json.dumps({"users": list("abc"), "user_data": samples}))
    assert peers_of({"dataset": str(tmp_path / "leaf.json")}) == 3
