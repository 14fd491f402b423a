"""The notebooks run with their solutions, and fail without them or with wrong ones."""

from __future__ import annotations

import re

import nbformat
import pytest

from simdfl.course.handed_in import right_answer
from simdfl.course.units import FENCE, UNITS, Cell

each_unit = pytest.mark.parametrize("unit", UNITS, ids=lambda unit: unit.name)

SLIPS = [
    (1, "f : len(rows) - f", "f:"),
    (1, "f : len(rows) - f", "f:-f or 1"),
    (1, "range(1000)", "range(1)"),
    (1, "np.arange(3, 0, -0.05)", "[0.5]"),
    (1, "    return mean\n", "    return mean\nattack = lambda rows, n, rng: -100 * rows[0]\n"),
    (1, "report + sketch(seed, shift)", "report"),
    (1, "total + shift, report + sketch(seed, shift)", "total, report"),
    (2, "1 + max(", "1 + min("),
    (2, "second**2", "second"),
    (2, "np.abs(np.linalg.eigvalsh(W))", "np.linalg.eigvalsh(W)"),
    (2, "axis=2)", "axis=2, ord=1)"),
    (3, "return pow(base", "return True or pow(base"),
    (3, "pow(Y, e, P)", "Y"),
    (3, "pow(j - x, -1, Q) % Q", "pow(j - x, -1, P) % P"),
    (3, "range(len(ours), -1, -1)", "range(len(ours) + 1)"),
    (3, "range(len(ours), -1, -1)", "[len(ours), 0]"),
    (4, "suspect] > b", "suspect] >= b"),
    (4, "max(9, ", "max(8, "),
    (4, "1 - (1 - risk) ** (1 / attackers)", "risk"),
    (4, "stake > 0", "True"),
    (4, "stake - reward", "stake * (100 - percent) // 100"),
    (4, "sender] += reward", "sender] = reward"),
    (4, "Fraction(100 - percent, 100)", "1"),
    (4, "math.ceil(math.log", "int(math.log"),
]


def execute(cells, seed=1, simulates=False):
    names = {"__name__": "__main__"}
    for cell in cells:
        if cell.kind != "markdown" and (simulates or "simdfl.simulate(" not in cell.source):
            exec(compile(cell.source.replace("SEED = 1", f"SEED = {seed}"), "<cell>", "exec"), names)
    return names


@pytest.mark.slow
@each_unit
def test_a_notebook_runs_with_its_solutions(unit, capsys, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    names = execute(unit.cells(solved=True), simulates=True)
    assert capsys.readouterr().out.splitlines()[-1].startswith(f"unit {unit.number}, seed 1: ")
    if unit.name == "aggregation":
        assert names["accuracy"]["krum"] < names["accuracy"]["mean"]
    if unit.name == "gossip":
        assert names["rounds"]["star"] < names["rounds"]["ring"]
    if unit.name == "contracts":
        assert names["audits"][2].verdict == "derived with lies"
        assert names["k"] == 68
        success = {k: sum(names["ends"][seed, k]["attack_success"] for seed in (1, 2, 3)) for k in (0, 9, 68)}
        assert success[68] < success[0] / 2
        assert names["ends"][1, 68]["undone_steps"] > names["ends"][1, 9]["undone_steps"]


@pytest.mark.extended
def test_a_forged_sum_passes_only_if_it_is_small_and_covered_whatever_the_seed():
    for seed in range(30):
        names = execute(UNITS[0].cells(solved=True), seed)
        assert names["accepts"](names["total"], names["reports"][0])
        assert list(names["passes"].values()) == [(False, True), (False, True), (False, False)]


@each_unit
def test_each_open_task_stops_the_notebook(unit):
    given, solved = unit.cells(), unit.cells(solved=True)
    tasks = [place for place, cell in enumerate(given) if cell.kind == "task"]
    assert len(tasks) == len(FENCE.findall(unit.read("solutions"))) >= 3
    for number, place in enumerate(tasks, 1):
        with pytest.raises(NotImplementedError, match=f"task {number}"):
            execute([*solved[:place], given[place], *solved[place + 1 :]])


@pytest.mark.parametrize("number, right, wrong", SLIPS)
def test_a_wrong_solution_fails_its_check(number, right, wrong):
    solved = [Cell(cell.kind, f"{cell.source}\n") for cell in UNITS[number - 1].cells(solved=True)]
    cells = [Cell("task", cell.source.replace(right, wrong)) if cell.kind == "task" else cell for cell in solved]
    assert cells != solved
    with pytest.raises(AssertionError):
        execute(cells)


@pytest.mark.extended
@each_unit
def test_the_line_to_hand_in_follows_from_the_seed(unit, capsys):
    lines = []
    for seed in (0, 7, 20261231, 7):
        execute(unit.cells(solved=True), seed)
        lines.append(re.sub(r"seed \d+", "", capsys.readouterr().out.splitlines()[-1]))
    assert lines[1] == lines[3]
    assert len(set(lines)) == 3


@each_unit
def test_jupyter_reads_the_notebooks_and_only_one_has_the_solutions(unit):
    solutions = {cell.source for cell in unit.cells(solved=True) if cell.kind == "task"}
    for solved in (False, True):
        notebook = nbformat.reads(unit.notebook(solved).decode(), as_version=4)
        nbformat.validate(notebook)
        assert solutions & {cell.source for cell in notebook.cells} == (solutions if solved else set())


@pytest.mark.extended
@each_unit
def test_running_each_cell_twice_gives_the_line_that_is_marked_right(unit, capsys):
    execute([cell for cell in unit.cells(solved=True) for _ in range(2)], 7)
    assert (
        capsys.readouterr().out.splitlines()[-1] == f"unit {unit.number}, seed 7: {right_answer(unit.number, 7)}"
    )


def test_a_failed_check_gives_both_values():
    cells = [Cell(cell.kind, cell.source.replace("j - x", "x - j")) for cell in UNITS[2].cells(solved=True)]
    with pytest.raises(AssertionError, match=f"got {pow(3, -1, 47)}, expected 3$"):
        execute(cells, 17)
