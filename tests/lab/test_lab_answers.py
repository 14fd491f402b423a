"""Answers are marked by what they say, whatever table holds them and in whatever order their words stand."""

from __future__ import annotations

import csv
from contextlib import suppress

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simdfl.lab import marking
from simdfl.lab.answers import read_answers
from simdfl.lab.lessons import LESSONS

RIGHT = "lesson 1, seed 7: peers 3 and 4"
SOLUTIONS = {
    "1 7": "peers 3 and 4",
    "2 7": "12 times as long, backwards",
    "3 7": "nobody",
    "4 7": "peer 3 if you open it, peer 6 if not",
    "7 7": "peer 3, step 16",
}
SECOND, WRONG = "lesson 7, seed 7: peer 3, step 16", "lesson 7, seed 7: peer 3, step 17"


@pytest.fixture
def marks(tmp_path, monkeypatch):
    def run_jobs(work, jobs, **_):
        return {key: {"right": SOLUTIONS[key], "why": "Because."} for key in jobs}

    monkeypatch.setattr(marking, "run_jobs", run_jobs)

    def mark(text, encoding="utf-8"):
        (tmp_path / "a.csv").write_bytes(text.encode(encoding))
        table, _ = marking.mark_answers(tmp_path / "a.csv")
        with table.open(encoding="utf-8-sig", newline="") as file:
            return list(csv.DictReader(file))

    return mark


@pytest.mark.parametrize(
    "text, mark",
    [
        (f"name\tanswer\ttime\nAda\t{RIGHT}\t09:15\n", "1"),
        (f"name,answer,group\nAda,{RIGHT},2\n", "1"),
        (f"Class 2026\n\nname|answer|group\nAda|{RIGHT}|2\n,,\n", "1"),
        (f"sep=;\nname;answer\nAda;{RIGHT}\n", "1"),
        ("name,answer\nAda,Seed 7 Lesson 1: 4,3\n", "1"),
        ("name,answer,group\nAda,lesson 1, seed 7: peer 3,4\n", ""),
        (f"Ada,{RIGHT},2\n", ""),
        (f"name,answer\nAda,{RIGHT},2\n", "0"),
        ("name;answer;group\nAda;lesson 1, seed 7: peer 3;4\n", "0"),
    ],
)
def test_other_columns_are_no_part_of_an_answer(marks, text, mark):
    [row] = marks(text)
    assert row["mark"] == mark
    assert "Ada" in row["who"]


@pytest.mark.parametrize(
    "text, expected",
    [
        (f'name,answer 1,answer 2\nAda,"{RIGHT}","{WRONG}"\n', ["1", "0"]),
        (f'name,first,group,second\nAda,"{RIGHT}",2,"{SECOND}"\n', ["1", "1"]),
        (f"name;a;b\nAda;{RIGHT};{SECOND}\nAda;;{WRONG}\n", ["1", "1", "0"]),
        (f'name,answer\nAda,"{RIGHT}\n{SECOND}"\n', ["1", "1"]),
        (f'name,answer\r\nAda,"{WRONG}\r\n\r\n{RIGHT}"\r\n', ["0", "1"]),
        (f"name,a,b\nAda,{RIGHT},{SECOND}\n", ["1", "1"]),
        (f"Ada,{RIGHT}; {WRONG}\n", ["1", "0"]),
        (f"Ada\t{RIGHT}\t{SECOND}\n", ["1", "1"]),
        (f'name;answer\nAda;"{RIGHT}\n{SECOND}"\n', ["1", "1"]),
        (f'name,answer\nAda,"{RIGHT}\n20271234"\n', [""]),
        (f'name,answer\nAda,"{RIGHT}\npeer 3, step 16"\n', [""]),
        (f'name,answer 1,answer 2\nAda,"{RIGHT}","peer 3, step 16"\n', ["1", ""]),
        (f'"{RIGHT}","{SECOND}",Ada\n', ["1", "1"]),
        (f"name;a;b\nAda;{RIGHT};peer 3, step 16\nAda;;{SECOND}\n", ["1", "", "1"]),
        (f'name,answer\nAda,"{RIGHT}\nlesson 7: peer 3, step 16"\n', [""]),
    ],
)
def test_every_answer_of_a_row_is_marked_or_left_to_the_lecturer(marks, text, expected):
    rows = marks(text)
    assert [row["mark"] for row in rows] == expected
    assert all(row["who"].startswith("Ada") for row in rows)
    assert not any("lesson" in row["who"] for row in rows if row["mark"])


@pytest.mark.parametrize(
    "lesson, answer, mark",
    [
        *((3, words, "1") for words in ("no one", "No-one.", "none of them", "nobody is convicted")),
        (3, "peer 5, step 2", "0"),
        (1, "no one", "0"),
        (1, "I think it is peer 4 and peer 3!", "1"),
        (2, "12x backward", "1"),
        (4, "3 if I open it, otherwise 6", "1"),
        (7, "back to step 16, peer 3 lied", "1"),
        *((1, words, "") for words in ("not peers 3 and 4", "3 or 4", "all but 3 and 4", "3 and 4?", "3-4")),
        *((1, words, "") for words in ("peers 3 and 4 don't lie", "three and four", "everybody except 3, 4")),
        *((1, words, "") for words in ("3 - 4", "peers 3 to 4")),
        (2, "-12 times", ""),
        (2, "12 times, not backwards", ""),
        (3, "not nobody", ""),
        (4, "not peer 3 if you open it, peer 6 if not", ""),
        (7, "peer 3, before step 16", ""),
    ],
)
def test_only_what_is_read_for_certain_gets_a_mark(marks, lesson, answer, mark):
    [row] = marks(f'name,answer\nAda,"lesson {lesson}, seed 7: {answer}"\n')
    assert row["mark"] == mark
    assert mark or SOLUTIONS[f"{lesson} 7"] in row["remark"]


@pytest.mark.parametrize("encoding", ["cp1252", "utf-16", "utf-8-sig"])
def test_names_survive_what_a_spreadsheet_saves(marks, encoding):
    [row] = marks(f"name;answer\r\nRenée Müller;{RIGHT}\r\n", encoding)
    assert (row["who"], row["mark"]) == ("Renée Müller", "1")


@pytest.mark.parametrize(
    "lesson, right, same, others",
    [
        (3, "peer 5, step 11", ["step 11, peer 5", "in the 11th round: 5"], ["step 5, peer 11"]),
        (
            4,
            "peer 3 if you open it, peer 6 if not",
            [
                "peer 6 if not, peer 3 if you open it",
                "If I don't open it, 6; else 3",
                "3, if not 6",
                "open 3 keep 6",
            ],
            ["peer 3 if not, peer 6 if you open it", "kept: 3, opened: 6"],
        ),
        (
            5,
            "peer 3 since step 5 and peer 7 since step 11",
            ["since step 11 peer 7, since step 5 peer 3", "peers 3 and 7 since steps 5 and 11"],
            ["since step 3 peer 5, since step 7 peer 11", "peers 3 and 7 since step 5"],
        ),
    ],
)
def test_the_order_of_words_does_not_matter(lesson, right, same, others):
    exercise = LESSONS[lesson].exercise
    assert [answer for answer in [*same, *others] if exercise.is_right(answer, right)] == same


@settings(deadline=None, max_examples=150, derandomize=True)
@given(st.lists(st.sampled_from([*',;\t|"\n# ', "lesson 1", "seed 7", ":", "answer", "3", "\0"]), max_size=14))
def test_any_text_gives_lines_or_is_no_table(pieces):
    with suppress(csv.Error):
        lines = [line.line for line in read_answers("".join(pieces))]
        assert lines == sorted(lines)
