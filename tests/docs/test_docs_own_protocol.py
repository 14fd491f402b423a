"""The page about own protocols runs as it stands, and shows what it says."""

import re
from pathlib import Path

import matplotlib.pyplot as plt
import pytest

PAGE = (Path(__file__).parents[2] / "docs" / "extend" / "own-protocol.md").read_text("utf-8")
AMONG_PEERS, _ = PAGE.split("\n## A protocol with a server\n")
CELLS = re.findall(r"```\{code-cell\}\n(.*?)```", AMONG_PEERS, flags=re.S)


def test_push_sum_is_short():
    assert len("".join(cell for cell in CELLS if "LocalSgd" not in cell).splitlines()) <= 60


@pytest.mark.slow
def test_push_sum_learns_and_runs_under_an_attack_and_in_a_sweep(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    own = {"__name__": "__main__"}
    for cell in CELLS:
        exec(cell, own)
    plt.close("all")
    attacked, clipped = (own["run"]._tables.figures(run)["accuracy"] for run in ("main", "clipped"))
    assert attacked < 0.5 < 0.8 < clipped
    runs = own["study"].runs
    assert list(runs["outcome"]) == ["completed"] * 4
    by_radius = runs.groupby("protocol.params.clip")["accuracy"]
    assert by_radius.min()[0.3] > by_radius.max()[100.0] + 0.2
