"""A scenario as plain data in which every value knows where the user wrote it."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import pairwise
from typing import Any

import yaml
from yaml.reader import ReaderError

from simdfl.errors import UserError
from simdfl.inputs.quantities import ambiguity
from simdfl.scenario.fields import Path
from simdfl.scenario.parsing.yaml_text import NotInDialectError, compose, scalar_value

FIRST_LINE = 1

Mistakes = list[tuple[Path, str]]
"""Keys, each with what is wrong there."""


def dotted(path: Sequence[str | int]) -> str:
    """Write a path as on the command line.

    >>> dotted(("adversaries", 0, "fraction"))
    'adversaries.0.fraction'
    """
    return ".".join(str(part) for part in path)


def path_of(key: str) -> Path:
    """Return the parts of a dotted key.

    >>> path_of("adversaries.0.name")
    ('adversaries', 0, 'name')
    """
    return tuple(int(part) if part.isdecimal() and len(part) < 10 else part for part in key.split("."))


def paths_in(path: Path, value: Any) -> Iterator[Path]:
    """Yield the path of a value, and those of everything in it."""
    yield path
    inside = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for key, part in inside:
        yield from paths_in((*path, key), part)


@dataclass(frozen=True)
class Origin:
    """Where a value was written.

    Parameters
    ----------
    source : str
        File and line (``x.yaml:14``) or an option of the command line.
    line : int
        Sort key: the line, or a large number for the command line.
    prefix : tuple
        What stands before the paths of this tree; a baseline's tree lies inside its block.
    bare : bool
        Whether `source` alone says which key it is.
    """

    source: str
    line: int = FIRST_LINE
    prefix: Path = ()
    bare: bool = False

    @property
    def is_in_file(self) -> bool:
        """Whether the source is a file and a line."""
        return self.source.endswith(f":{self.line}")

    @property
    def writer(self) -> str:
        """The file without its line, or the option."""
        return self.source.rpartition(":")[0] if self.is_in_file else self.source

    def at(self, path: Path) -> str:
        """Return the place to begin an error message with."""
        full = dotted((*self.prefix, *path))
        return self.source if self.bare or not full else f"{self.source} {full}"

    def inside(self, prefix: Path) -> Origin:
        """Return this origin for a tree whose paths begin behind `prefix`."""
        return replace(self, prefix=prefix)


class NameRead(str):
    """The name of an optimiser that was read from an object, and that `source`."""

    source: Any = None

    def __deepcopy__(self, memo: Any) -> NameRead:
        """Return itself, so that the source keeps its identity."""
        return self


@dataclass
class Tree:
    """Plain data and the origins of its values; the root's origin is always known."""

    value: Any
    origins: dict[Path, Origin] = field(default_factory=dict)
    former: dict[Path, Any] = field(default_factory=dict, compare=False)
    """What stood at a path before a change first replaced it."""

    def origin(self, path: Path) -> Origin:
        """Return the origin of `path`, or of the nearest part around it that was written."""
        while path not in self.origins:
            path = path[:-1]
        return self.origins[path]

    def is_change(self, path: Path) -> bool:
        """Return whether a value was set on top of the scenario: by an option, an argument or a sweep."""
        origin, root = self.origin(path), self.origin(())
        return (origin.writer, origin.prefix) != (root.writer, root.prefix)

    def forget(self, path: Path, value: Any) -> dict[Path, Origin]:
        """Drop the origins of the `value` that stood at `path` and of everything in it, and return them."""
        return {part: self.origins.pop(part) for part in paths_in(path, value) if part in self.origins}


def read_tree(text: str, where: str) -> Tree:
    """Parse a scenario's YAML.

    Parameters
    ----------
    where : str
        Name of the file, for messages.

    Raises
    ------
    UserError
        If `text` is not YAML, or not in the dialect of ``yaml_text``, or has a key twice.
    """
    try:
        node = compose(text)
    except yaml.YAMLError as error:
        raise UserError(f"{where}{_yaml_mistake(error, text)}") from None
    if node is None:
        raise UserError(f"{where}: the file is empty; write at least a line 'name: …'")
    tree = Tree(None, {(): Origin(f"{where}:{_line(node)}", _line(node))})
    if not isinstance(node, yaml.MappingNode):
        raise UserError(f"{where}:{_line(node)}: the file is no mapping; write lines such as 'name: …'")
    tree.value = _build(node, (), tree, where)
    return tree


def read_value(text: str, origin: Origin) -> Tree:
    """Parse the YAML of a single value, all of which has one `origin`."""
    try:
        node = compose(text)
    except yaml.YAMLError as error:
        reason = _yaml_mistake(error, text).partition(": ")[2]
        raise UserError(f"{origin.at(())}: {reason}") from None
    tree = Tree(None, {(): origin})
    tree.value = None if node is None else _build(node, (), tree, None)
    return tree


def _line(node: yaml.Node) -> int:
    return int(node.start_mark.line) + 1


def _build(node: yaml.Node, path: Path, tree: Tree, where: str | None) -> Any:
    """Turn a node into plain data; `where` is None where all lines are the root's."""
    if where is not None:
        tree.origins.setdefault(path, Origin(f"{where}:{_line(node)}", _line(node)))
    known = f"tag:yaml.org,2002:{'map' if isinstance(node, yaml.MappingNode) else 'seq'}"
    if isinstance(node, yaml.ScalarNode):
        try:
            return scalar_value(node)
        except ValueError as error:
            raise UserError(f"{tree.origin(path).at(path)}: {error}") from None
    if node.tag != known:
        raise UserError(f"{tree.origin(path).at(path)}: the tag {node.tag!r} has no meaning here; remove it")
    if isinstance(node, yaml.MappingNode):
        for (key, value), (following, _) in pairwise(node.value if node.flow_style else ()):
            if digits := _split_number(value, following):
                raise UserError(f"{_place(tree, where, value, (*path, key.value))}: {_at_comma(digits)}")
        return _build_mapping(node, path, tree, where)
    for item, following in pairwise(node.value):
        # [128,128] are two numbers, but nobody writes the second of two with a leading zero.
        if re.fullmatch(r"[-+]?(0|[1-9][0-9]*),0[0-9]+.*", digits := _split_number(item, following)):
            raise UserError(f"{_place(tree, where, item, path)}: {_at_comma(digits)}, or a space after the comma")
    return [_build(item, (*path, index), tree, where) for index, item in enumerate(node.value)]


def _split_number(left: yaml.Node, right: yaml.Node) -> str:
    """Return digits around a comma, such as ``1,024``, that YAML has split between brackets; else no text."""
    if not all(isinstance(node, yaml.ScalarNode) and node.style is None for node in (left, right)):
        return ""
    text = f"{left.value},{right.value}"
    touch = right.start_mark.index == left.end_mark.index + 1
    return text if touch and re.fullmatch(r"[-+]?[0-9]+,[0-9].*", text) else ""


def _at_comma(text: str) -> str:
    """Return the sentence for a number with a comma between brackets."""
    if re.fullmatch(r"[1-9][0-9]{0,2},[0-9]{3}", text):
        return f"the comma ends a value between brackets, and {ambiguity(text)}"
    return f"{text!r:.40} is ambiguous, as a comma ends a value between brackets; write a decimal point"


def _build_mapping(node: yaml.MappingNode, path: Path, tree: Tree, where: str | None) -> dict[str, Any]:
    result: dict[str, Any] = {}
    lines: dict[str, int] = {}
    for key_node, value_node in node.value:
        key = _key(key_node, path, tree, where)
        place = (*path, key)
        if key in result:
            here = _place(tree, where, key_node, place)
            raise UserError(f"{here}: the key stands twice, first in line {lines[key]}; keep one")
        lines[key] = _line(key_node)
        if where is not None:
            tree.origins[place] = Origin(f"{where}:{lines[key]}", lines[key])
        result[key] = _build(value_node, place, tree, where)
    return result


def _key(node: yaml.Node, path: Path, tree: Tree, where: str | None) -> str:
    try:
        key = scalar_value(node) if isinstance(node, yaml.ScalarNode) else None
    except ValueError:
        key = None
    if isinstance(key, str) and key.strip() and key.isprintable():
        return key
    got = repr(node.value)[:40] if isinstance(node, yaml.ScalarNode) else "a list or a mapping"
    raise UserError(f"{_place(tree, where, node, path)}: got {got} as a key; allowed are words")


def _place(tree: Tree, where: str | None, node: yaml.Node, path: Path) -> str:
    origin = tree.origin(path) if where is None else Origin(f"{where}:{_line(node)}")
    return origin.at(path)


def _yaml_mistake(error: yaml.YAMLError, text: str) -> str:
    """Return the line, a colon and the sentence of an error of the YAML parser."""
    if isinstance(error, ReaderError):
        line = text.count("\n", 0, error.position) + 1
        return f":{line}: the character U+{_code(error.character):04X} is not allowed; remove it"
    if isinstance(error, NotInDialectError):
        return f":{error.line}: {error.sentence}"
    mark = getattr(error, "problem_mark", None) or getattr(error, "context_mark", None)
    if mark is None:
        return f": this is not YAML ({error}); correct it"
    line = mark.line + 1
    start = (text.split("\n")[mark.line : line] or [""])[0]
    if "\t" in start[: len(start) - len(start.lstrip())]:
        return f":{line}: a tab indents this line; use spaces"
    if start.startswith("```"):
        return f":{line}: a code fence of Markdown is no YAML; remove the lines with ```"
    if pasted := re.search(r"(:|^ *)\xa0", text, re.MULTILINE):
        line = text.count("\n", 0, pasted.start()) + 1
        return f":{line}: a no-break space, as pasted from a web page, is no space in YAML; type it again"
    problem = str(getattr(error, "problem", None) or error)
    if "another document" in problem:
        return f":{line}: a second document begins; keep one scenario per file"
    return f":{line}: this is not YAML ({problem}); check the indentation, colons and quotes"


def _code(character: object) -> int:
    """Return the code point that PyYAML complains about; it hands over a number, a byte or a text."""
    return character if isinstance(character, int) else ord(str(character)[:1] or "\0")
