"""Numpy docstrings and signatures as Markdown that reads the same in a repository and on the built site."""

import ast
import inspect
import re
import textwrap
from collections.abc import Callable, Iterator
from functools import cache
from importlib import import_module
from itertools import zip_longest
from types import ModuleType

from simdfl.results.text.plain_text import LISTS, MARKUP, entries, sections

SPECIAL = re.compile(r"\\|<(?=[A-Za-z/])|\*(?=\S)|(?<=\S)\*|(?<!\w)_|\](?=\()")
"""Characters of plain text that Markdown would take for markup."""
LAYERING = re.compile(r"^It may import .*", flags=re.M | re.S)
"""The last paragraph of a package's docstring, which is for contributors."""
SAID_ONCE = re.compile(
    r"With the first broken promise\.|As in :meth:`plot`\.|For a mistake in .*|Where to draw; .*"
    r"|If it does not, or returns no text\.|If the rate is too far from p\.",
    flags=re.S,
)
"""Texts of entries that the openings of `simdfl.testing` and of the section on results say for all."""


def inline(text: str) -> str:
    """Return reStructuredText as one line of Markdown; a cross-reference becomes the name of its target."""
    text = " ".join(text.split())
    converted = ""
    end = 0
    for found in MARKUP.finditer(text):
        code = found["code"] or found["name"] or (found["target"] or "").rpartition(".")[2]
        converted += SPECIAL.sub(r"\\\g<0>", text[end : found.start()])
        converted += f"`{code}`" if code else found[0]
        end = found.end()
    return converted + SPECIAL.sub(r"\\\g<0>", text[end:])


def markdown(docstring: str, shows: Callable[[str, str], bool] = lambda names, text: True) -> Iterator[str]:
    """Yield the blocks of a docstring: paragraphs, code, and lists with the entries that it `shows`."""
    for heading, body in sections(docstring).items():
        if heading in LISTS:
            shown = [(head, text) for head, text in entries(body) if shows(head.partition(" : ")[0], text)]
            if shown:
                yield f"**{heading}**\n"
                yield "".join(_entry(head, text) for head, text in shown)
            continue
        if heading:
            yield f"**{heading}**\n"
        if body:
            yield from _blocks(body)


def _entry(head: str, text: str) -> str:
    """Return the list item of a parameter, an attribute, a result or an exception."""
    name, _, kind = head.partition(" : ")
    item = f"* `{name}`"
    if kind:
        item += f" ({inline(kind.removesuffix(', optional'))})"  # the default in the signature says so
    return f"{item}: {inline(text)}\n" if text else f"{item}\n"


def _blocks(body: str) -> Iterator[str]:
    """Yield the paragraphs of a section; indented code may span blank lines."""
    for block in re.findall(r"^ .*(?:\n+ .*)*|^.+(?:\n.+)*", body, flags=re.M):
        if block.startswith((">>>", " ")):
            language = "pycon" if block.startswith(">>>") else "text"
            code = re.sub(r" *# doctest:.*", "", textwrap.dedent(block))
            yield f"```{language}\n{code}\n```\n"
        else:
            items = re.split(r"\n(?=[*-] )", block) if block.startswith(("* ", "- ")) else [block]
            yield "".join(f"{inline(re.sub(r'::$', ':', item))}\n" for item in items)


def described(*paths: str) -> Iterator[str]:
    """Yield the signature and docstring of each function or class, and of a class's documented members.

    A path may be followed by the only members to show, as in ``simdfl.results.run.Run: plot save``. That of a
    module stands for its public functions and classes.
    """
    for entry in paths:
        path, is_limited, members = entry.partition(":")
        module, _, name = path.rpartition(".")
        thing = getattr(import_module(module), name, None) or import_module(path)
        if inspect.ismodule(thing):
            yield f"### `{path}`\n"
            yield from markdown(LAYERING.sub("", inspect.getdoc(thing) or ""))
            names = getattr(thing, "__all__", _definitions(thing))
            yield from described(*(f"{path}.{name}" for name in names if not name.startswith("_")))
            continue
        node = _definitions(inspect.getmodule(thing))[thing.__name__]
        yield f"### `{path}`\n"
        if (signature := _signature(node)) != f"class {node.name}":
            yield f"```py\n{signature}\n```\n"
        yield from markdown(ast.get_docstring(node) or "", _is_new)
        known = _members(node) if isinstance(node, ast.ClassDef) else {}
        for base in getattr(thing, "__bases__", ()):  # the parts into which a large class is split
            if base.__module__.startswith(f"{module}."):
                known |= _members(_definitions(inspect.getmodule(base))[base.__name__])
        for name in members.split() if is_limited else known:
            signature, docstring = known[name]
            yield f"#### `{node.name}.{signature}`\n"
            yield from markdown(docstring, _is_new)


def _is_new(names: str, text: str) -> bool:
    """Return whether an entry of a docstring's list says more than the signature and its section's opening."""
    return bool(text) and not SAID_ONCE.fullmatch(text)


@cache
def _definitions(module: ModuleType) -> dict[str, ast.FunctionDef | ast.ClassDef]:
    """Return a module's functions and classes. Their source, unlike their objects, is alike in every Python."""
    body = ast.parse(inspect.getsource(module)).body
    return {node.name: node for node in body if isinstance(node, (ast.FunctionDef, ast.ClassDef))}


def _members(owner: ast.ClassDef) -> dict[str, tuple[str, str]]:
    """Return the signature and docstring of each public method and attribute that has a docstring."""
    found = {}
    for statements in zip_longest(owner.body, owner.body[1:]):
        match statements:
            case ast.FunctionDef() as method, _ if docstring := ast.get_docstring(method):
                found[method.name] = _signature(method), docstring
            case (
                ast.Assign(targets=[ast.Name(id=name)], value=value)
                | ast.AnnAssign(target=ast.Name(id=name), value=value),
                ast.Expr(value=ast.Constant(value=str(docstring))),
            ):
                default = f" = {ast.unparse(value)}" if isinstance(value, ast.Constant) else ""
                found[name] = name + default, inspect.cleandoc(docstring)
    return {name: member for name, member in found.items() if not name.startswith("_")}


def _constructor(record: ast.ClassDef, fields: list[ast.AnnAssign]) -> str | None:
    """Return a record's call with its defaults, if the docstring gives the type of every field."""
    documented = sections(ast.get_docstring(record) or "").get("Parameters", "")
    typed = {name for head, _ in entries(documented) for name in head.partition(" : ")[0].split(", ")}
    parameters: list[str] = []
    for field in fields:
        name = ast.unparse(field.target)
        if name not in typed:
            return None
        options = {option.arg: option.value for option in getattr(field.value, "keywords", ())}
        if "kw_only" in options and "*" not in parameters:
            parameters.append("*")
        default = options.get("default", field.value)
        parameters.append(name if default is None else f"{name}={ast.unparse(default)}")
    return f"{record.name}({', '.join(parameters)})"


def _signature(node: ast.FunctionDef | ast.ClassDef) -> str:
    """Return a function's parameters without annotations, a property's name, or a class with its fields."""
    marks = " ".join(map(ast.unparse, [*node.decorator_list, *getattr(node, "bases", ())]))
    if isinstance(node, ast.ClassDef):
        head = f"class {node.name}({', '.join(map(ast.unparse, node.bases))})".removesuffix("()")
        fields = [field for field in node.body if isinstance(field, ast.AnnAssign)]
        if not fields or not re.search("dataclass|NamedTuple", marks):
            return head
        return _constructor(node, fields) or "\n    ".join([f"{head}:", *map(ast.unparse, fields)])
    if re.search("property|Readable", marks):
        return node.name
    for argument in ast.walk(node.args):
        if isinstance(argument, ast.arg):
            argument.annotation = None
    return f"{node.name}({re.sub(r'^(self|cls)(, |$)', '', ast.unparse(node.args))})"
