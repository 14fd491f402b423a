"""The validation of a tree, and a sentence for each mistake: where, what was got, what is allowed, the cure."""

from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from pydantic import ValidationError
from pydantic_core import ErrorDetails

from simdfl.errors import UserError, nearest, unknown_name
from simdfl.scenario.catalogue import catalogue_key, names_at
from simdfl.scenario.fields import MISTAKE, Path
from simdfl.scenario.keys import Schema, allowed, describe, schema_at
from simdfl.scenario.parsing.locate import Mistakes, Tree
from simdfl.scenario.parsing.yaml_text import dump
from simdfl.scenario.schema import Scenario
from simdfl.scenario.validation.hints import about_parameters, for_key, for_value, unknown_names
from simdfl.support.trees import value_at

MOST_NAMED = 10
"""The mistakes that get a sentence; the others are counted."""
SECTIONS = ("model_type", "dict_type", "tuple_type")
"""Pydantic's errors for a value that stands where a mapping or a list belongs."""

Wordings = list[tuple[Path, Callable[[], str]]]
"""Mistakes, each with what words it. That takes milliseconds, so it is done only for those that are named."""


def validated(tree: Tree, misread: Mistakes) -> Scenario:
    """Return the scenario of a resolved tree.

    Raises
    ------
    UserError
        With a line for each of the first mistakes: those that the schema finds, and those that were `misread`.
    """
    found: Wordings = [(path, partial(_with_hint, tree, path, sentence)) for path, sentence in misread]
    try:
        scenario = Scenario.model_validate(tree.value)
    except ValidationError as error:
        told = {path for path, _ in misread}
        found += [one for one in wordings(error, tree) if one[0] not in told]
    if not found:
        return scenario
    # A run would find these only once the others are mended.
    found += [(path, partial(_unknown_name, tree, path)) for path in unknown_names(tree)]
    raise refusal(found, tree)


def refusal(found: Wordings, tree: Tree) -> UserError:
    """Return the error that names the first mistakes by line, and counts the others."""
    first = sorted(found, key=lambda one: tree.origin(one[0]).line)[:MOST_NAMED]
    lines = [f"{tree.origin(path).at(path)}: {words()}" for path, words in first]
    if others := len(found) - len(first):
        lines.append(f"… and {others:,} more")
    return UserError("\n".join(lines))


def wordings(error: ValidationError, tree: Tree, root: Schema | None = None) -> Wordings:
    """Return all that a schema has refused; `root` is that of a sweep, if the tree is no scenario."""
    return [one for detail in error.errors(include_url=False) for one in _explain(detail, tree, root)]


def _explain(detail: ErrorDetails, tree: Tree, root: Schema | None) -> Iterator[tuple[Path, Callable[[], str]]]:
    path = tuple(part for part in detail["loc"] if part != "[key]")
    if detail["type"] == MISTAKE:
        for context in (detail["ctx"], *detail["ctx"].get("others", ())):
            candidates = [(*path, *relative) for relative in context["paths"]]
            meant = next((one for one in candidates if one in tree.origins), candidates[0])
            yield meant, partial(_with_hint, tree, meant, context["sentence"])
    elif detail["type"] == "extra_forbidden":
        yield path, partial(_unknown_key, tree, path, root)
    elif detail["type"] == "missing":
        if not any(str(key).startswith(f"{path[-1]}:") for key in detail["input"]):  # else that key tells why
            yield path, partial(_missing, path, root)
    else:
        yield path, lambda: _wrong_value(detail, path, root) + (for_value(tree, path) if root is None else "")


def _with_hint(tree: Tree, path: Path, sentence: str) -> str:
    return sentence + for_value(tree, path)


def _unknown_name(tree: Tree, path: Path) -> str:
    error = unknown_name("", value_at(tree.value, path), names_at(catalogue_key(path)))
    return str(error).removeprefix(": ") + for_value(tree, path)


def _unknown_key(tree: Tree, path: Path, root: Schema | None) -> str:
    if ":" in str(path[-1]):
        return "unknown key; YAML needs a space after each colon"
    if root is None and (hint := for_key(tree, path)):
        return f"unknown key{hint}"
    known = list(schema_at(path[:-1], root).get("properties", {}))
    parameters = about_parameters(tree, path[:-1]) if "params" in known else ""
    return f"unknown key{nearest(str(path[-1]), known)}; known keys: {', '.join(known)}{parameters}"


def _missing(path: Path, root: Schema | None) -> str:
    schema = schema_at(path, root)
    choices = f" as {allowed(path, root=root)}" if "enum" in schema else ""
    return f"is missing; add it{choices} ({schema.get('description', '')})"


def _wrong_value(detail: ErrorDetails, path: Path, root: Schema | None) -> str:
    got = detail["input"]
    if detail["loc"][-1:] == ("[key]",):
        return f"got {describe(path[-1])} as a name; allowed is {allowed(('name',))}"
    sentence = f"got {describe(got)}; allowed is {allowed(path, 'less_than' in detail['type'], root)}"
    if detail["type"] == "string_type" and (names := names_at(catalogue_key(path))):
        return f"got {describe(got)}; allowed is a name, such as {' or '.join(list(names)[:3])}"
    choices = [choice for choice in schema_at(path, root).get("enum", []) if isinstance(got, str)]
    return sentence + nearest(str(got), choices) + _cure(detail, got)


def _cure(detail: ErrorDetails, got: Any) -> str:
    """Return what else helps: a quoted number, a number where a text belongs, an empty section."""
    kind = detail["type"]
    if got is None and kind in SECTIONS:
        return " (remove the key to get the defaults)"
    if isinstance(got, str) and kind in ("int_type", "float_type", "bool_type") and "'" in dump(got):
        return "; write it without quotes"
    if kind == "finite_number":
        return ", and finite"
    if kind == "string_type" and isinstance(got, (bool, int, float)):
        return "; write it in quotes"
    return ""
