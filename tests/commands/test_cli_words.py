"""What the command line says without running anything: help, the whole scenario, the schema."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from command_line import QUICK, ROOT, environment

from simdfl import cli
from simdfl.scenario import load, schema_text

HEAVY = ["jax", "pandas", "numpy", "networkx", "scipy", "matplotlib", "simpy", "distributed", "contracts_model"]
HEAVY += ["seaborn", "jinja2"]
READING = ["pydantic", "yaml", "rich"]
LOADED = """
import contextlib, io, sys
import simdfl
from simdfl.cli import main
with contextlib.redirect_stdout(io.StringIO()), contextlib.suppress(SystemExit):
    main({arguments!r})
print(*[name for name in {heavy!r} if name in sys.modules])
"""


def loaded_by(arguments: list[str]) -> list[str]:
    """Return which heavy libraries a command loads."""
    program = LOADED.format(arguments=arguments, heavy=HEAVY + READING)
    done = subprocess.run(
        [sys.executable, "-c", program], env=environment(), capture_output=True, text=True, check=True
    )
    return done.stdout.split()


@pytest.mark.parametrize("arguments", [["--help"], ["run", "--help"], ["matrix", "--help"]])
def test_importing_simdfl_and_help_load_nothing_heavy(arguments: list[str]) -> None:
    assert loaded_by(arguments) == []


@pytest.mark.parametrize("arguments", [["run", "--json-schema"], ["run", "quick", "--set", "peers.count=many"]])
def test_reading_a_scenario_loads_no_compute_library(arguments: list[str]) -> None:
    assert set(loaded_by(arguments)) <= set(READING)


def test_a_slip_in_a_file_is_answered_without_a_compute_library(tmp_path: Path) -> None:
    (tmp_path / "slip.yaml").write_text("name: slip\npeers: {cout: 5}")
    assert set(loaded_by(["run", str(tmp_path / "slip.yaml")])) <= set(READING)


def test_a_run_does_without_the_libraries_of_pictures_and_reports(tmp_path: Path) -> None:
    arguments = ["run", QUICK, "--set", "protocol.steps=1", "--out", str(tmp_path / "out")]
    assert not {"pandas", "matplotlib", "distributed", "torch"} & set(loaded_by(arguments))


def test_python_runs_the_package_as_the_command() -> None:
    done = subprocess.run(
        [sys.executable, "-m", "simdfl", "run", "--json-schema"],
        env=environment(),
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0
    assert "protocol" in json.loads(done.stdout)["properties"]


def test_help_names_every_option(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as end:
        cli.main(["run", "--help"])
    assert end.value.code == 0
    text = capsys.readouterr().out
    options = ["--set", "--seed", "--out", "--protocol", "--no-baselines", "--show", "--json-schema"]
    assert all(option in text for option in options)


@pytest.mark.parametrize("scenario", sorted((ROOT / "scenarios").glob("*.yaml")), ids=lambda path: path.stem)
def test_show_loads_again_to_the_same_digest(
    capsys: Any, tmp_path: Path, scenario: Path, monkeypatch: Any
) -> None:
    monkeypatch.setattr("simdfl.execution.trial.assemble", lambda *_: [])
    changes = ["--set", "chain.block_time_s=3", "--seed", "7"]
    assert cli.main(["run", str(scenario), "--show", *changes]) == 0
    (tmp_path / "shown.yaml").write_text(capsys.readouterr().out)
    expected = load(scenario, ["chain.block_time_s=3"], seed=7)
    again = load(tmp_path / "shown.yaml")
    assert (again.digest, again.scenario, again.baselines) == (
        expected.digest,
        expected.scenario,
        expected.baselines,
    )
    assert cli.main(["run", str(tmp_path / "shown.yaml"), "--show"]) == 0
    assert capsys.readouterr().out == (tmp_path / "shown.yaml").read_text()


def test_schema_is_json_and_the_one_in_the_scenarios_folder(capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["run", "--json-schema"]) == 0
    schema = json.loads(capsys.readouterr().out)
    assert schema == json.loads(schema_text())
    assert schema == json.loads((ROOT / "scenarios" / "scenario.schema.json").read_text())
    assert schema["$schema"].endswith("2020-12/schema")
