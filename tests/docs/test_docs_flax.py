"""The notebook about Flax runs in a real kernel."""

from __future__ import annotations

import os
import re
import sys
from pathlib import Path

import nbformat
import pytest
from nbclient import NotebookClient

DOCS = Path(__file__).parents[2] / "docs"
CELL = re.compile(r"^```\{code-cell\}[^\n]*\n(.*?)^```$", re.MULTILINE | re.DOTALL)


@pytest.mark.extended
def test_a_cnn_with_dropout_and_batchnorm_is_trained_and_audited_in_a_few_lines(tmp_path, monkeypatch):
    model, *rest = CELL.findall((DOCS / "extend" / "models.md").read_text("utf-8"))
    assert len("".join(rest).splitlines()) <= 15
    monkeypatch.setenv("JUPYTER_PATH", str(DOCS))
    monkeypatch.setenv("PYTHONPATH", str(DOCS.parent))
    monkeypatch.setenv("PATH", f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}")
    own_accuracy = """
from simdfl.learning import load_dataset
from simdfl.rng import Rng
data = load_dataset("digits", {}, Rng(1).stream("dataset"))
assert abs((cnn(data.x_test).argmax(axis=1) == data.y_test).mean() - run.figures["accuracy"]) < 1e-6
assert run.figures["accuracy"] > 0.85 and audit.verdict == "clean", (run.figures["accuracy"], audit)
"""
    notebook = nbformat.v4.new_notebook(cells=list(map(nbformat.v4.new_code_cell, [model, *rest, own_accuracy])))
    NotebookClient(notebook, timeout=600, resources={"metadata": {"path": str(tmp_path)}}).execute()
