"""Quotes in tables of free text, where one that begins a cell may be the writer's and not the format's."""

import re

from simdfl.data.tabular.rows import COMMENTS
from simdfl.errors import UserError

QUOTED = r'"(?:[^"]++|"")*+"'
QUOTED_IN_LINE = r'"(?:[^"\n]++|"")*+"'
TAB_CELL = re.compile(r'(?<![^\t\n]) *"[^\t\n]*')
"""What begins with a quote and reaches to the next tab."""
OPEN_IN_LINE = re.compile(r'(?m)(?<![^\t\n]) *"(?:[^"\n]++|"")*+$')
QUOTED_COMMENT = re.compile(rf'\n *" *(?:{"|".join(COMMENTS)})')


def with_literal_quotes(text: str) -> str:
    """Return a TSV text with its stray quotes escaped, if every line is a whole row although a quote is open.

    Tweets are often saved without any quoting.
    """
    if '"' not in text or not OPEN_IN_LINE.search(text):
        return text
    tabs = {line.count("\t") for line in text.split("\n") if line.strip()}
    return TAB_CELL.sub(_escaped, text) if len(tabs) == 1 and tabs != {0} else text


def _escaped(found: re.Match[str]) -> str:
    cell = found[0].strip()
    return cell if re.fullmatch(QUOTED, cell) else '"' + cell.replace('"', '""') + '"'


def refuse_stray_quotes(text: str, separator: str, name: str) -> None:
    """Refuse a quote that spans lines and ends within a cell: it swallows the rows up to another stray one."""
    mark = re.escape(separator)
    cell = rf" *+(?:{QUOTED} *+(?![^{mark}\n])|(?:{QUOTED_IN_LINE}|(?!\"))[^{mark}\n]*+)"
    sound = re.match(rf"(?:{cell}[{mark}\n])*+", text + "\n")
    if sound and sound.end() < len(text):
        line = text.count("\n", 0, sound.end()) + 1
        raise UserError(f"{name}:{line}: opens a quote that its cell does not close; close it, or remove it")


def quoted_comments(text: str) -> set[int]:
    """Return the lines, from 1, that begin like a comment, but within quotes."""
    lines, line, counted = set(), 0, 0
    text = "\n" + text if '"' in text else ""
    for found in QUOTED_COMMENT.finditer(text):
        line += text.count("\n", counted, found.end())
        counted = found.end()
        lines.add(line)
    return lines
