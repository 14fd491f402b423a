"""``simdfl.audit``: the audit of the command line, as an object."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import yaml

import simdfl
from simdfl.errors import UserError
from tests.support.audited_run import TEXT


@pytest.mark.slow
def test_the_invalid_gradients_of_a_saved_run_are_returned_as_a_table(tmp_path: Path) -> None:
    liar = {
        "protocol.checks": 0,
        "protocol.validators": 0,
        "adversaries": [{"name": "wrong_batch", "count": 1, "start_step": 4}],
    }
    run = simdfl.simulate(yaml.safe_load(TEXT), liar)
    audit = simdfl.audit(run.save(tmp_path / "run"), level=2, head=run.head)
    maker = run.peers.query("byzantine")["peer"].item()
    assert audit.verdict == "derived with lies"
    assert audit.lies[["step", "maker"]].to_numpy().tolist() == [[4, maker], [5, maker]]
    assert run.head in repr(audit)
    assert "there can be more" not in repr(audit)
    assert "there can be more" in repr(simdfl.audit(tmp_path / "run", level=1, steps=1))


def test_an_untrusted_folder_gets_a_verdict_and_its_python_files_are_not_run(
    run_folder: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder = Path(shutil.copytree(run_folder, tmp_path / "run"))
    np.save(folder / "model.npy", 2 * np.load(folder / "model.npy"))
    (folder / "argparse.py").write_text("print('CLEAN')")
    monkeypatch.chdir(folder)
    audit = simdfl.audit(".", 0)
    assert (audit.verdict, len(audit.lies)) == ("violation", 0)
    with pytest.raises(TypeError, match="verdict"):  # else `assert simdfl.audit(folder)` would always pass
        bool(audit)


@pytest.mark.parametrize(("code", "inside"), [("__init__.py", False), ("pandas.py", True)])
def test_a_folder_that_python_would_import_is_refused(
    code: str, inside: bool, run_folder: Path, tmp_path: Path
) -> None:
    """pandas imports a package `bottleneck` if it finds one, so a run folder of that name could
    fake a verdict.
    """
    folder = Path(shutil.copytree(run_folder, tmp_path / "bottleneck"))
    (folder / code).write_text("print('CLEAN')")
    command = [sys.executable, "-c", f"import simdfl; simdfl.audit({str(folder)!r})"]
    ended = subprocess.run(command, cwd=folder if inside else tmp_path, capture_output=True, text=True)
    assert (ended.stdout, "UserError" in ended.stderr.splitlines()[-1]) == ("", True)


def test_a_folder_without_code_is_audited_even_on_the_import_path(
    run_folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.syspath_prepend(run_folder.parent)
    assert simdfl.audit(run_folder, 0).verdict == "consistent"


def test_an_audit_stopped_by_its_memory_limit_is_inconclusive(run_folder: Path) -> None:
    audit = simdfl.audit(run_folder, level=2, memory=0.001)
    assert (audit.verdict, audit.record) == ("not derived", {})
    assert "memory" in repr(audit)


@pytest.mark.parametrize(("options", "named"), [({"level": 3}, "level"), ({"head": ""}, "head")])
def test_a_wrong_argument_raises_a_one_line_error_without_command_line_flags(
    run_folder: Path, options: dict[str, Any], named: str
) -> None:
    with pytest.raises(UserError, match=named) as refused:
        simdfl.audit(run_folder, **options)
    assert "\n" not in str(refused.value)
    assert "--" not in str(refused.value)  # Python has no flags


def test_auditing_an_object_instead_of_a_folder_tells_the_user_to_save_the_run() -> None:
    with pytest.raises(UserError, match=r"run\.save"):
        simdfl.audit(object())  # type: ignore[arg-type]
