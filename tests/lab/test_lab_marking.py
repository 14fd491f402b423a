"""Marks for a class: what is handed in, in whatever table, and what cannot be read."""

from __future__ import annotations

import csv
from pathlib import Path
from typing import Any

import pytest

from simdfl.cli import main
from simdfl.lab import marking


@pytest.fixture(autouse=True)
def runs(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Solve in this process, and tell what was computed."""
    solved: list[str] = []

    def run_jobs(work: Any, jobs: dict[str, str], **_: Any) -> dict[str, Any]:
        solved.extend(jobs)
        return {key: work(job) for key, job in jobs.items()}

    monkeypatch.setattr(marking, "run_jobs", run_jobs)
    return solved


def mark(folder: Path, text: str) -> list[dict[str, str]]:
    file = folder / "answers.csv"
    file.write_text(text, encoding="utf-8")
    assert main(["lab", "--mark", str(file)]) == 0
    with (folder / "answers-marks.csv").open(encoding="utf-8-sig", newline="") as marks:
        return list(csv.DictReader(marks))


def test_no_formula_begins_where_a_spreadsheet_splits_at_semicolons(tmp_path, runs) -> None:
    """Attack: hand in an answer with a formula after a semicolon, for a spreadsheet that splits there."""
    [row] = mark(tmp_path, "name,answer\nEve,x;=1+1;\n")
    assert not any(";=" in cell for cell in row.values())


def test_a_class_is_marked(tmp_path, runs, capsys) -> None:
    rows = mark(
        tmp_path,
        "name,answer\n"
        'Ada,"lesson 1, seed 17: peers 3 and 5"\n'
        "Ben,lesson 1, seed 17: 5, 3\n"
        "\n"
        "lesson 1, seed 17: peers 0 and 3\n"
        '"=HYPERLINK(1)",LESSON 1 , seed 17 : 3 and 5\n',
    )
    assert [(row["line"], row["who"], row["mark"]) for row in rows] == [
        ("2", "Ada", "1"),
        ("3", "Ben", "1"),
        ("5", "", "0"),
        ("6", "'=HYPERLINK(1)", "1"),
    ]
    assert rows[2]["right answer"] == "peers 3 and 5"
    assert "times as long" in rows[2]["remark"]
    assert runs == ["1 17"]
    assert capsys.readouterr().err == ""


@pytest.mark.extended
@pytest.mark.parametrize("lesson", range(1, 8))
def test_each_answer_that_the_page_offers_gets_a_mark(tmp_path, lesson) -> None:
    solution = marking.solve(f"{lesson} 3")
    choices = [solution["right"], *solution["wrong"]]
    rows = mark(tmp_path, "".join(f'Ada,"lesson {lesson}, seed 3: {choice}"\n' for choice in choices))
    assert [row["mark"] for row in rows] == ["1", *["0"] * len(solution["wrong"])]


def test_semicolons_separate_columns_too(tmp_path) -> None:
    [row] = mark(tmp_path, "17.12.2026 10:03;Ada;lesson 1, seed 17: peers 3 and 5;thank you\n")
    assert (row["answer"], row["mark"]) == ("peers 3 and 5", "1")
    assert "Ada" in row["who"]


def test_lines_that_cannot_be_read_are_told_with_their_number(tmp_path, runs, capsys) -> None:
    lines = ["lesson 9, seed 1: peer 5", "seed 17: 3, 5", "lesson 1, seed 1000000: 3, 5", "lesson 1, seed 1:"]
    rows = mark(tmp_path, "\n".join(lines))
    said = capsys.readouterr().err.splitlines()
    assert [line.split(":")[1] for line in said] == ["1", "2", "3", "4"]
    assert "lessons are 1 to 7" in said[0]
    assert all(row["mark"] == "" and row["remark"] for row in rows)
    assert runs == []


@pytest.mark.parametrize(
    "content, sentence",
    [(None, "cannot be read"), (b"\x81\x8d\x8f\x90\x9d", "not UTF-8"), (b"name,answer\n", "holds no answer")],
)
def test_files_without_answers_are_one_sentence(tmp_path, capsys, content, sentence) -> None:
    file = tmp_path / "answers.csv"
    if content is not None:
        file.write_bytes(content)
    assert main(["lab", "--mark", str(file)]) == 2
    [said] = capsys.readouterr().err.splitlines()
    assert sentence in said
    assert not (tmp_path / "answers-marks.csv").exists()


def test_lines_of_the_course_are_marked_beside_those_of_lessons(tmp_path) -> None:
    rows = mark(
        tmp_path,
        "unit 3, seed 17: wrong share 8, secret 3, checked 26.9%\n"
        'Ada,"Seed 17, Unit 3: secret 3, wrong share 8, checked 26,9 %"\n'
        "unit 3, seed 17: wrong share 3, secret 8, checked 26.9%\n"
        "unit 3, seed 17: wrong share 8, secret 3\n"
        "unit 4, seed 20261231007: stake 0 ETH, sample 0\n"
        "unit 5, seed 17: 3\n"
        "lesson 1, seed 17: peers 3 and 5\n",
    )
    assert [row["mark"] for row in rows] == ["1", "1", "0", "0", "0", "", "1"]
    assert (rows[1]["who"], rows[1]["lesson"]) == ("Ada", "unit 3")
