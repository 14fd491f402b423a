"""A real notebook: the README's snippet, and a data set, an attack and a rule defined in its cells."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Iterator
from pathlib import Path

import nbformat
import pytest
from jupyter_client.manager import start_new_kernel
from nbclient import NotebookClient
from nbclient.exceptions import CellExecutionError
from nbformat.v4 import new_code_cell, new_notebook

ROOT = Path(__file__).resolve().parents[2]
TIMEOUT_S = 1200
"""What makes the README's run a short one."""

OWN_DATA = """
import numpy as np
rng = np.random.default_rng(1)
labels = rng.integers(2, size=300)
points = rng.normal(size=(300, 2)) + 6 * labels[:, None]
data = points[100:], labels[100:], points[:100], labels[:100]
"""
OWN_ATTACK = """
def opposite(honest_rows, n_byzantine, rng, *, scale: float = 1.0):
    return -scale * honest_rows.mean(axis=0)

def middle(rows):
    return np.median(rows, axis=0)
"""
OWN_RUN = """
base = {
    "protocol": {"name": "parameter_server", "steps": 12, "rule": middle},
    "peers.count": 8, "topology.name": "complete",
    "learning": {"dataset": data, "model.name": "logistic", "evaluate_every": 1},
    "adversaries": [{"name": opposite, "count": 2, "params": {"scale": 20.0}}],
    "baselines": {"mean": {"protocol.rule": {"name": "mean"}}},
}
own = simdfl.simulate(base, seed=3)
own
"""
OWN_STUDY = """
study = simdfl.vary(base, {"adversaries.0.params.scale": [1.0, 20.0]}, seeds=2, folder="study", workers=1)
study
"""


@pytest.fixture(scope="module")
def notebook(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NotebookClient]:
    """Return a notebook whose kernel serves all tests: it and its workers take seconds to start."""
    folder = tmp_path_factory.mktemp("notebook")
    client = NotebookClient(new_notebook(), timeout=TIMEOUT_S, resources={"metadata": {"path": str(folder)}})
    with client.setup_kernel(env={**os.environ, "PYTHONPATH": str(ROOT)}):
        yield client


def execute(notebook: NotebookClient, *texts: str) -> list[nbformat.NotebookNode]:
    """Run cells; return them with what they show."""
    first = len(notebook.nb.cells)
    for text in texts:
        notebook.nb.cells.append(new_code_cell(text))
        notebook.execute_cell(notebook.nb.cells[-1], len(notebook.nb.cells) - 1)
    cells: list[nbformat.NotebookNode] = notebook.nb.cells[first:]
    assert [output for cell in cells for output in cell.outputs if output.output_type == "stream"] == []
    return cells


def shown(cell: nbformat.NotebookNode, kind: str = "text/html") -> str:
    """Return what a cell shows as its result; nothing else there has that kind."""
    [data] = [output.data for output in cell.outputs if kind == "text/plain" or kind in output.data]
    return str(data[kind])


def test_the_readme_s_snippet_runs_in_a_notebook(notebook: NotebookClient) -> None:
    text = (ROOT / "README.md").read_text(encoding="utf-8")
    [snippet] = [block for block in re.findall(r"```python\n(.*?)```", text, flags=re.S) if "simulate" in block]
    checks = "import matplotlib; assert isinstance(run.plot('accuracy'), matplotlib.axes.Axes)"
    checks += "; assert run.figures['invalid_gradients_kept'] == 0"
    again = "run.save('folder'); assert simdfl.load('folder').digest == run.digest; run"
    _, _, replay, last = execute(notebook, snippet, checks, "run.replay()", again)
    assert "<iframe" in shown(replay)
    assert "3 of them" in shown(last)
    assert "<table>" in shown(last)
    assert (Path(notebook.resources["metadata"]["path"]) / "folder" / "steps.parquet").exists()


def test_own_pieces_are_defined_in_cells(notebook: NotebookClient) -> None:
    cells = execute(
        notebook, "import simdfl", OWN_DATA, OWN_ATTACK, OWN_RUN, "own.figures['accuracy']", OWN_STUDY
    )
    assert "opposite" in shown(cells[3])
    assert float(shown(cells[4], "text/plain")) > 0.8
    assert "adversaries.0.params.scale" in shown(cells[5])
    assert "Means over 2 seeds" in shown(cells[5])


def test_a_mistake_shows_a_sentence_and_no_traceback(notebook: NotebookClient) -> None:
    with pytest.raises(CellExecutionError) as caught:
        execute(notebook, "import simdfl", "simdfl.simulate('quick', {'peers.cuont': 8})")
    assert "did you mean 'count'" in caught.value.traceback
    assert "Traceback" not in caught.value.traceback


@pytest.mark.slow
@pytest.mark.parametrize("baselines", ["{}", "{'more': {'peers.count': 8}}"])
def test_interrupting_the_kernel_ends_the_run_and_its_processes(tmp_path: Path, baselines: str) -> None:
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    manager, client = start_new_kernel(cwd=str(tmp_path), env=environment, startup_timeout=TIMEOUT_S)
    try:
        client.execute_interactive("import simdfl, numpy, psutil", timeout=TIMEOUT_S, output_hook=lambda _: None)
        # With `auto`, a process that belongs to no run could begin to compile just as the interrupt comes.
        changes = f"{{'protocol.steps': 200_000, 'network.fidelity': 'event', 'baselines': {baselines}}}"
        endless = f"simdfl.simulate('quick', {changes})"
        request = client.execute(endless)
        time.sleep(20.0)
        manager.interrupt_kernel()
        while (reply := client.get_shell_msg(timeout=TIMEOUT_S))["parent_header"]["msg_id"] != request:
            pass
        assert reply["content"]["ename"] == "KeyboardInterrupt"
        left = "assert not [p for p in psutil.Process().children(recursive=True) if p.cpu_percent(0.5) > 1]"
        status = "aborted"
        while status == "aborted":  # the kernel refuses requests for a moment after an interrupt
            reply = client.execute_interactive(left, timeout=TIMEOUT_S, output_hook=lambda _: None)
            status = reply["content"]["status"]
        assert status == "ok"
    finally:
        client.stop_channels()
        manager.shutdown_kernel(now=True)
