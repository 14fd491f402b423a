"""What the manual has shown keeps working. ``shown.txt`` lists it; a line may go only with a changelog entry."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.releases.shown import described, other_names

SHOWN = set(Path(__file__).with_name("shown.txt").read_text("utf-8").splitlines())
PYTHON = {line for line in SHOWN if line.startswith("python ")}


def test_every_python_name_is_there_with_its_parameters():
    names = {line.split()[1] for line in PYTHON}
    assert len(names) > 400
    assert sorted(PYTHON - {line for name in names for line in described(name)}) == []


def test_every_command_key_column_code_and_registered_name_is_there():
    assert len(SHOWN - PYTHON) > 2000
    assert sorted(SHOWN - PYTHON - other_names()) == []


@pytest.mark.extended
def test_a_users_program_runs(stored):
    stored("b52e0420")
    done = subprocess.run([sys.executable, "program.py"], capture_output=True, text=True, timeout=600)
    assert done.returncode == 0, done.stderr
    assert "Warning" not in done.stderr
