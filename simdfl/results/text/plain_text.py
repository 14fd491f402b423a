"""Docstrings as a terminal shows them: without reStructuredText markup, and wrapped to its width."""

import re
import textwrap
from collections.abc import Iterator, Mapping
from itertools import groupby

INDENT = "  "
NARROWEST_TEXT = 36
"""Minimum width of the text beside a column of names; with less room it goes below its name."""
MARKUP = re.compile(
    r"``(?P<code>.+?)``"
    r"|:\w+:`~?(?P<target>[^`]+)`"
    r"|`(?P<name>[^`]+)`"
    r"|(?<![\w*])(?P<stars>\*{1,2})(?P<stressed>\w[^*]*?)(?P=stars)(?![\w*])",
    flags=re.S,
)
HEADING = re.compile(r"^(\w[\w ]*)\n-{3,}$", flags=re.M)
LISTS = ("Parameters", "Attributes", "Returns", "Yields", "Raises")
"""Sections of a numpy docstring in which every unindented line begins an entry."""


def without_markup(text: str, names: Mapping[str, str] | None = None) -> str:
    """Return a text without inline markup; `names` gives the users' names for cross-referenced objects.

    >>> without_markup("As :func:`~a.load_mnist`, *twice* `x`: ``a * b ** c``.", {"load_mnist": "mnist"})
    'As mnist, twice x: a * b ** c.'
    """

    def replace(match: re.Match[str]) -> str:
        if match["target"]:
            last = match["target"].rpartition(".")[2]
            return (names or {}).get(last, last)
        return match["code"] or match["name"] or match["stressed"]

    return MARKUP.sub(replace, text)


def wrapped(text: str, width: int, first: str = "", later: str | None = None) -> list[str]:
    """Return a paragraph in lines with these prefixes; a name is never broken, so that it can be copied."""
    later = first if later is None else later
    lines = textwrap.wrap(
        " ".join(filter(None, re.split(r"[ \n]+", text))),
        max(1, width),
        initial_indent=first,
        subsequent_indent=later,
        break_long_words=False,
        break_on_hyphens=False,
    )
    return [line.replace("\N{NO-BREAK SPACE}", " ") for line in lines] or [first.rstrip()]


def beside(name: str, text: str, name_width: int, width: int) -> list[str]:
    """Return an entry of a list of definitions: its text beside the name, or below it if that has more room."""
    first = f"{name:<{name_width}}{INDENT}"
    if width - len(first) >= NARROWEST_TEXT:
        return wrapped(text, width, first, " " * len(first))
    return [name, *(wrapped(text, width, 3 * INDENT) if text else [])]


def grouped(groups: Mapping[str, Mapping[str, str]], width: int) -> Iterator[str]:
    """Yield lists of definitions under their headings, with the texts of all in one column."""
    name_width = len(INDENT) + max(len(name) for group in groups.values() for name in group)
    for place, (heading, group) in enumerate(groups.items()):
        if place:
            yield ""
        yield from wrapped(f"{heading}:", width)
        for name, text in group.items():
            yield from beside(INDENT + name, text, name_width, width)


def sections(docstring: str) -> dict[str, str]:
    """Return the sections of a numpy docstring by heading; what precedes the first has the heading ``""``."""
    first, *rest = HEADING.split(docstring)
    return {"": first.strip("\n")} | {heading: body.strip("\n") for heading, body in zip(rest[::2], rest[1::2])}


def entries(section: str) -> list[tuple[str, str]]:
    r"""Return the heading line and the description of each entry in a section such as Parameters.

    >>> entries("a, b : int\nc : str\n    One\n    two.")
    [('a, b : int', ''), ('c : str', 'One two.')]
    """
    found = [entry.partition("\n") for entry in re.split(r"\n(?=\S)", section) if entry.strip()]
    return [(head, " ".join(body.split())) for head, _, body in found]


def section_lines(heading: str, body: str, width: int) -> Iterator[str]:
    """Yield one section of a docstring whose inline markup is gone."""
    indent = INDENT if heading else ""
    if heading:
        yield f"{heading}:"
    if heading in LISTS:
        for head, description in entries(body):
            yield from wrapped(head, width, indent, 4 * indent)
            yield from wrapped(description, width, 3 * indent) if description else ()
        return
    for is_text, lines in groupby(body.splitlines(), key=lambda line: bool(line.strip())):
        yield from _paragraph(list(lines), indent, width) if is_text else [""]


def _paragraph(lines: list[str], indent: str, width: int) -> Iterator[str]:
    """Yield a paragraph or the items of a list wrapped, and code as it is."""
    if lines[0].startswith((">>>", " ")):
        yield from (indent + line for line in lines)
        return
    for item in (
        re.split(r"\n(?=[*-] )", "\n".join(lines)) if lines[0][:2] in ("* ", "- ") else ["\n".join(lines)]
    ):
        is_item = item[:2] in ("* ", "- ")
        yield from wrapped(re.sub(r"::$", ":", item), width, indent, indent + (INDENT if is_item else ""))


def with_units(text: str) -> str:
    """Return a text in which no line can break between a number and its unit."""
    return re.sub(r"(?<=\d) (?=%|(?:m?s|h|[kMGT]?B|ETH)\b)", "\N{NO-BREAK SPACE}", text)
