"""A run folder is published, so it holds no private data."""

import pytest

import simdfl
from simdfl.scenario import load


@pytest.mark.parametrize("data", ["public", "private"])
def test_a_table_is_copied_only_if_it_is_public(data, tmp_path):
    table = tmp_path / "patients.csv"
    table.write_text("age,sick\n" + "".join(f"{age}.5,{age % 2}\n" for age in range(120)))
    learning = {
        "dataset": {"name": "table", "params": {"file": str(table), "label": "sick"}},
        "privacy.data": data,
    }
    run = simdfl.simulate("quick", {"learning": learning, "protocol": {"name": "all_reduce", "steps": 1}})
    folder = run.save(tmp_path / "run")
    assert bool(list(folder.rglob("*.csv"))) == (data == "public")
    assert str(tmp_path) not in (folder / "scenario.yaml").read_text()
    (folder / table.name).write_bytes(table.read_bytes())
    assert load(folder / "scenario.yaml").digest == run.steps.attrs["scenario_digest"]
