"""Marks for what students hand in, one line each: ``lesson 3, seed 17: peer 5, step 11``.

The course's notebooks print such lines with ``unit``. The right answers are computed again.
A line may have more columns, such as a name, a time and further answers.
"""

from __future__ import annotations

import csv
import io
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any

from simdfl.errors import UserError
from simdfl.execution.jobs import run_jobs
from simdfl.lab.answers import HANDED_IN, Answer, Unclear, read_answers
from simdfl.lab.free_text import doubtful
from simdfl.lab.hosted_course import hosted_course
from simdfl.lab.lessons import LESSONS
from simdfl.results.storage.spreadsheets import as_cell
from simdfl.support.decoding import decode
from simdfl.support.folders import write_whole
from simdfl.support.formatting import listed

if TYPE_CHECKING:
    from rich.console import Console

__all__ = ["HANDED_IN", "Answer", "Unclear", "mark_answers", "read_answers", "solve"]

COLUMNS = ("line", "who", "lesson", "seed", "answer", "right answer", "mark", "remark")
MOST_BYTES = 10_000_000


def solve(key: str) -> dict[str, Any]:
    """Return the right answer of an exercise, why it is right, and the wrong ones that its page offers."""
    from simdfl.simulation import build

    lesson, seed = map(int, key.split()[-2:])
    if key.startswith("unit"):
        return {"right": hosted_course().right_answer(lesson, seed), "why": "The solutions print other figures."}
    exercise = LESSONS[lesson].exercise
    solution = exercise.solve(build(exercise.settings(seed).scenario()).run())
    return {"right": solution.right, "why": solution.why, "wrong": solution.wrong}


def mark_answers(file: Path, console: Console | None = None) -> tuple[Path, list[str]]:
    """Mark a file of answers; write the marks next to it.

    Returns
    -------
    marks : Path
        The table of marks.
    unclear : list of str
        A sentence for each line that could not be marked.

    Raises
    ------
    UserError
        If the file cannot be read, holds no answer, or the marks cannot be written.
    """
    try:
        if file.stat().st_size > MOST_BYTES:
            raise UserError(f"--mark {file}: is larger than {MOST_BYTES:_} bytes; mark it in parts")
        text = decode(file.read_bytes()).rstrip("\x1a")
    except (OSError, ValueError) as error:
        reason = error.strerror if isinstance(error, OSError) else "it is not UTF-8 text"
        raise UserError(f"--mark {file}: cannot be read ({reason}); save the answers as CSV UTF-8") from error
    try:
        lines = list(read_answers(text))
    except csv.Error as error:
        raise UserError(f"--mark {file}: is no table ({error}); save the answers as CSV") from error
    answers = [line for line in lines if isinstance(line, Answer)]
    if not lines:
        raise UserError(f"--mark {file}: holds no answer, such as: lesson 3, seed 17: peer 5, step 11")
    solutions = run_jobs(
        solve, {answer.key: answer.key for answer in answers}, title="exercises", console=console, on_cpu=True
    )
    lines = [_doubted(line, solutions) if isinstance(line, Answer) else line for line in lines]
    rows = [_mark(line, solutions) if isinstance(line, Answer) else _leave(line) for line in lines]
    marks = file.with_name(f"{file.stem}-marks.csv")
    written = io.StringIO()
    table = csv.writer(written)
    table.writerow(COLUMNS)
    table.writerows([as_cell(cell) for cell in row] for row in rows)
    try:
        write_whole(marks, written.getvalue().encode("utf-8-sig"))  # so that Excel knows its letters
    except OSError as error:
        raise UserError(f"--mark {file}: {marks} cannot be written ({error.strerror})") from error
    return marks, [f"{file}:{line.line}: {line.why}" for line in lines if isinstance(line, Unclear)]


def _judge(answer: Answer) -> Callable[[str, str], bool]:
    return hosted_course().is_right if answer.kind == "unit" else LESSONS[answer.lesson].exercise.is_right


def _doubted(answer: Answer, solutions: dict[str, Any]) -> Answer | Unclear:
    """Return an answer as unclear if it has unknown words, or is right only with other cells of its line."""
    is_right, right = _judge(answer), solutions[answer.key]["right"]
    if not is_right(answer.text, right) and any(is_right(text, right) for text in answer.otherwise):
        why = "it is unclear where the answer ends and the next column begins; quote it"
    elif unknown := doubtful(answer.text, " ".join([right, *solutions[answer.key].get("wrong", ())])):
        why = f"{listed(map(repr, unknown), most=3)} may change the meaning; mark it yourself against: {right}"
    else:
        return answer
    text = f"{answer.who}, {answer.kind} {answer.lesson}, seed {answer.seed}: {answer.text}".lstrip(", ")
    return Unclear(answer.line, text, why)


def _mark(answer: Answer, solutions: dict[str, Any]) -> tuple[Any, ...]:
    right, why = solutions[answer.key]["right"], solutions[answer.key]["why"]
    mark = int(_judge(answer)(answer.text, right))
    return answer.line, answer.who, answer.task, answer.seed, answer.text, right, mark, "" if mark else why


def _leave(line: Unclear) -> tuple[Any, ...]:
    return line.line, line.text, "", "", "", "", "", line.why
