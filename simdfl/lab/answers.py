"""The answers of a class, read from a table as a form, a spreadsheet or an editor has saved it."""

import csv
import io
import re
import unicodedata
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise

from pydantic import ValidationError

from simdfl.lab.hosted_course import hosted_course
from simdfl.lab.lessons import LESSONS
from simdfl.lab.settings import Settings, explain

_LESSON, _SEED = (rf"{word}\s*[:=#]?\s*(\d{{1,40}})(?!\d)" for word in ("(?:lesson|unit)", "seed"))
_REST = r"\s*(?::|[-–—,;]|\s)\s*([^\s:].*)"
HANDED_IN = re.compile(rf"{_LESSON}[\s,;/-]*{_SEED}{_REST}", re.IGNORECASE | re.DOTALL)
SEED_FIRST = re.compile(rf"{_SEED}[\s,;/-]*{_LESSON}{_REST}", re.IGNORECASE | re.DOTALL)
BEGINNING = re.compile(rf"{_LESSON}[\s,;/\0-]*{_SEED}|{_SEED}[\s,;/\0-]*{_LESSON}", re.IGNORECASE)
"""Of an answer, also across cells that are joined by NUL."""
ATTEMPT = re.compile(f"{_LESSON}.*seed|{_SEED}|(?=lesson){_LESSON}\\s*:", re.IGNORECASE | re.DOTALL)
"""A line like this is meant as an answer, even above the header."""
HEADING = re.compile(r"answer|response|solution", re.IGNORECASE)


@dataclass(frozen=True)
class Answer:
    """What one line says; ``otherwise`` is what it says if more or fewer of its cells belong to the answer."""

    line: int
    who: str
    lesson: int
    seed: int
    text: str
    otherwise: tuple[str, ...] = ()
    kind: str = "lesson"
    """Or ``unit``, if ``lesson`` is the number of a unit of the course."""

    @property
    def key(self) -> str:
        """The run that it is about."""
        return f"{self.task} {self.seed}"

    @property
    def task(self) -> str:
        """A lesson's number, or a unit's with that word."""
        return f"unit {self.lesson}" if self.kind == "unit" else str(self.lesson)


@dataclass(frozen=True)
class Unclear:
    """A line that cannot be marked, and why."""

    line: int
    text: str
    why: str


def read_answers(text: str) -> Iterator[Answer | Unclear]:
    """Yield what each line says; titles, the header, comments and empty lines say nothing.

    Raises
    ------
    csv.Error
        If the text is no table.

    >>> [answer] = read_answers('Ada,"lesson 3, seed 17: peer 5, step 11"')
    >>> answer.who, answer.lesson, answer.seed, answer.text
    ('Ada', 3, 17, 'peer 5, step 11')
    """
    delimiter = _delimiter(text)
    rows = list(_rows(text, delimiter))
    first = next((at for at, (_, cells) in enumerate(rows) if ATTEMPT.search(", ".join(cells))), len(rows))
    heads = [at for at, (_, cells) in enumerate(rows[:first]) if any(map(HEADING.search, cells))]
    heads = heads or [at for at, (_, cells) in enumerate(rows[:first]) if not re.search(r"\d", "".join(cells))]
    # A title may speak of answers too, but has fewer cells.
    head = max(heads, key=lambda at: (sum(map(bool, rows[at][1])), at), default=-1)
    header = rows[head][1] if heads else []
    aligned = [cells for _, cells in rows[head + 1 :] if len(cells) == len(header)]
    answering = {at for cells in aligned for at, cell in enumerate(cells) if _search(cell)}
    titles = [re.sub(r"[\d\W]", "", title.lower()) for title in header]  # "Answer 2" is like "Answer 1"
    of_answers = {titles[at] for at in answering if HEADING.search(titles[at])}
    answering |= {at for at, title in enumerate(titles) if title in of_answers}
    for line, cells in rows[head + 1 :]:
        is_comment = cells[0].startswith("#") and not ATTEMPT.search(", ".join(cells))
        if cells != header and not is_comment:
            yield from (_read_line(line, *row) for row in _one_answer_each(cells, header, answering))


def _one_answer_each(
    cells: list[str], header: list[str], answering: Collection[int]
) -> Iterator[tuple[list[str], list[str]]]:
    """Yield a row and its header for each answer of a row; `answering` are the columns with answers in any row.

    >>> [row for row, _ in _one_answer_each(["Ada", "unit 1 seed 7: 3", "4 unit 2 seed 7: 5"], [], [])]
    [['Ada', 'unit 1 seed 7: 3', '4'], ['Ada', 'unit 2 seed 7: 5']]
    """
    lead, *answers = _split_before_answers("\0".join(cells))
    given = [at for at, cell in enumerate(cells) if cell and (at in answering or ATTEMPT.search(cell))]
    begun = [found[0] for cell in cells for found in BEGINNING.finditer(cell)]
    # Without a header, a name may follow the answers if their own commas have not split them.
    is_name_last = not lead and all("," in beginning for beginning in begun)
    is_aligned = (len(cells) == len(header) if header else is_name_last) and len(answers) == len(begun)
    if is_aligned and given and (len(answers) > 1 or len(given) > 1):
        others = [cell for at, cell in enumerate(cells) if at not in given]
        for at in given:
            before, *pieces = _split_before_answers(cells[at])
            for piece in [before, *pieces] if before.strip() else pieces:
                yield [*others, piece.strip(" ,;")], [*[""] * len(others), "answer"]
    elif len(answers) > 1:
        for answer in answers:
            yield [cell for part in f"{lead}\0{answer}".split("\0") if (cell := part.strip(" ,;"))], []
    else:
        yield cells, header


def _split_before_answers(text: str) -> list[str]:
    """Return what stands before the first answer of a text, and each answer up to the next."""
    cuts = [0, *(found.start() for found in BEGINNING.finditer(text)), len(text)]
    return [text[begin:end] for begin, end in pairwise(cuts)]


def _rows(text: str, delimiter: str) -> Iterator[tuple[int, list[str]]]:
    """Yield the first line and the cells of each row that is not empty."""
    rows = csv.reader(io.StringIO(text), delimiter=delimiter, skipinitialspace=True)
    last = 0
    for row in rows:
        line, last = last + 1, rows.line_num
        cells = [_in_one_line(cell.replace("\u200b", "")) for cell in row]
        if re.search(r"\w", "".join(cells)):
            yield line, cells


def _in_one_line(cell: str) -> str:
    """Join a cell's lines. A line after an answer need not belong to it, so a ¶ leaves both to the lecturer."""
    text = ""
    for line in filter(None, (" ".join(line.split()) for line in cell.splitlines())):
        is_unsure = not BEGINNING.match(line) and _search(_split_before_answers(text)[-1])
        text += f" ¶ {line}" if is_unsure else f" {line}"
    return text.strip()


def _delimiter(text: str) -> str:
    """Return what separates columns. Answers have commas of their own, so a comma is the last choice."""
    text = re.sub(r'"[^"]*"', lambda quoted: quoted[0].replace("\n", " "), text)  # a cell's lines are one row
    lines = [line for line in text.split("\n") if _search(line)] or text.split("\n")[:1]
    for delimiter in "\t;|":
        split = [cells for line in lines for _, cells in _rows(line, delimiter) if len(cells) > 1]
        begun = sum(any((found := _search(cell)) and found[0] == 0 for cell in cells) for cells in split)
        if 2 * begun > len(lines) or (split and not _search(lines[0])):
            return delimiter
    return ","


def _search(text: str) -> tuple[int, int, int, str] | None:
    """Return where an answer begins in a text, its lesson, its seed and what it says."""
    if found := HANDED_IN.search(text):
        return found.start(), int(found[1]), int(found[2]), found[3]
    found = SEED_FIRST.search(text)
    return (found.start(), int(found[2]), int(found[1]), found[3]) if found else None


def _read_line(line: int, cells: Sequence[str], header: Sequence[str]) -> Answer | Unclear:
    """Read a row of a table; its `header` is empty if it has none."""
    text = ", ".join(cells)
    start = next((at for at, cell in enumerate(cells) if re.search(r"(lesson|unit|seed)\W*\d", cell, re.I)), 0)
    whole = next((at for at, cell in enumerate(cells) if _search(cell)), None)
    start = start if whole is None else whole
    named = [at for at, name in enumerate(header) if HEADING.search(name)]
    following = max(0, len(header) - 1 - (named[0] if len(named) == 1 else start))
    # Without quotes, its own commas have made columns of it. The header tells how many real ones follow.
    is_split = whole is None or len(cells) > len(header) > 0
    end = len(cells) - following if is_split else start + 1
    ends = [end, *range(start + 1, min(len(cells), start + 20) + 1)]
    readings = [found for stop in ends if (found := _search(", ".join(cells[start:stop])))]
    if not readings:
        if re.search(r"\bunit\W*\d", text, re.I):
            return Unclear(line, text, "copy the notebook's last line, which begins like this: unit 3, seed 17:")
        return Unclear(line, text, "write it like this: lesson 3, seed 17: peer 5, step 11")
    begin, lesson, seed, _ = readings[0]
    kind = re.findall("lesson|unit", ", ".join(cells[start:])[begin:], re.I)[0].lower()
    last = hosted_course().n_units if kind == "unit" else len(LESSONS)
    if not 1 <= lesson <= last:
        return Unclear(line, text, f"there is no {kind} {lesson}; {kind}s are 1 to {last}")
    try:
        if kind != "unit":  # a notebook takes any seed
            Settings(seed=seed)
    except ValidationError as error:
        return Unclear(line, text, explain(error))
    others = [*cells[:start], cells[start][:begin].strip(" ,:"), *(() if is_split else cells[end:])]
    answer, *otherwise = (reading[3].strip(" ,") for reading in readings)
    is_sure = bool(header) and (not following if is_split else len(cells) == len(header))
    who = unicodedata.normalize("NFC", ", ".join(filter(None, others)))
    return Answer(line, who, lesson, seed, answer, () if is_sure else tuple(dict.fromkeys(otherwise)), kind)
