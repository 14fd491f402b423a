"""From a text to rows of cells: separator and quotes."""

import csv
import re
from collections.abc import Iterator

from simdfl.errors import UserError

COMMENTS = ("#", "%", "//", "```")
SAMPLE_ROWS = 200
SNIFFED_CHARACTERS = 100_000
OPAQUE = re.compile(r'(?m)(?:^|(?<=[\t;|, ]))(?:"(?:[^"]++|"")*+"|\[[^][\n]*\]|[^\s;|,]{40,})')
"""What says nothing of the separator: a quoted cell, a list, or a long word, which takes CleverCSV very long."""
CUT_CELL = re.compile(r'(?m)(?:^|(?<=[\t;|, ]))"[^"]*+(?:""[^"]*+)*+\Z')
"""A quoted cell within which the sniffed characters end."""
DECIMAL_COMMA = re.compile(r"(?<![^\s;|])[-+]?\d+,\d+(?![^\s;|])")
SEPARATOR_LINE = re.compile(r'"?sep=(.)"?[ \t]*\n')
LINE = re.compile(r"[^\n]*\n|[^\n]+")
QUOTED_WORD = re.compile(r'"([^"]*)"(?!\S)|(\S+)')

Row = tuple[int, list[str]]
"""The number of a row's first line, from 1, and its cells."""


def split_rows(text: str, separator: str, name: str) -> Iterator[Row]:
    r"""Yield the rows of a text that are not empty; cells are stripped, and may be quoted.

    >>> list(split_rows('a, "b, c"\n\n1,2', ",", "x.csv"))
    [(1, ['a', 'b, c']), (3, ['1', '2'])]
    """
    lines = (line[0] for line in LINE.finditer(text))  # a caller may want only the first of a long text
    if separator == " ":
        for number, line in enumerate(lines, 1):
            cells = (
                [quoted or word for quoted, word in QUOTED_WORD.findall(line)] if '"' in line else line.split()
            )
            if cells:
                yield number, cells
        return
    reader, number = csv.reader(lines, delimiter=separator, skipinitialspace=True), 1
    try:
        for cells in reader:
            cells = list(map(str.strip, cells))
            if any(cells):
                yield number, cells
            number = reader.line_num + 1
    except csv.Error as error:
        raise UserError(f"{name}:{number}: cannot be split into cells ({error}); check its quotes") from error


def stated_separator(text: str) -> tuple[str | None, str]:
    """Return the separator that a first line ``sep=;`` states, and the text with that line emptied."""
    stated = SEPARATOR_LINE.match(text)
    return (None, text) if stated is None or stated[1] == '"' else (stated[1], "\n" + text[stated.end() :])


def is_comment(cells: list[str]) -> bool:
    """Return whether a row begins as comments do."""
    return cells[0].startswith(COMMENTS)


def find_separator(text: str) -> str:
    r"""Return the separator that CleverCSV finds in the first lines, or a semicolon for a single column.

    A blank stands for any run of white space.

    >>> [find_separator(text) for text in ("a;b\n1,5;2\n", "a b\n1,5 2,5\n", "a,b\nNew York,2\n", "a\n1,5\n")]
    [';', ' ', ',', ';']
    """
    from clevercsv import Detector

    sample = OPAQUE.sub("x", text[:SNIFFED_CHARACTERS])
    if len(text) > SNIFFED_CHARACTERS:  # the last row is not whole
        sample = CUT_CELL.sub("x", sample)
        sample = sample.rpartition("\n")[0] or sample
    beginning = re.sub("[ \0]+", " ", sample).split("\n")
    lines = [line.strip(" ") for line in beginning if line.strip() and not line.startswith(COMMENTS)][
        :SAMPLE_ROWS
    ]
    dialect = Detector().detect("\n".join(lines), delimiters=_possible_separators(lines))
    return (dialect and dialect.delimiter) or ";"


def _possible_separators(lines: list[str]) -> list[str]:
    """Return what may separate cells. CleverCSV prefers many cells, and so would cut numbers and names."""
    bare = [DECIMAL_COMMA.sub("x", line) for line in lines]
    has_commas = any("," in line for line in bare) or bare[:1] == ["x"]
    marks = [mark for mark in "\t;|," if has_commas or mark != ","]
    unmarked = [line for line in lines if " " in line and not any(mark in line for mark in marks)]
    has_blanks = 2 * len(unmarked) >= len(lines) > 0
    are_names = has_blanks and " " not in lines[0] and not lines[-1][-1].isdigit()  # below the name of one column
    return [*marks, " "] if has_blanks and not are_names else marks
