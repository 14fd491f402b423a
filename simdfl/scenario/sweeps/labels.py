"""What stands for the values of an axis in a sweep's tables: texts that are as distinct as the values.

A Python object keeps its name ``module:Name`` if no other object of the axis has it. Lambdas, closures of one
factory and instances are told apart by the parameters in which they differ, and failing that by a number.
"""

import inspect
import json
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import Any

from simdfl.inputs.named_files import NamedFile, map_texts
from simdfl.plugins.binding import signature_of
from simdfl.plugins.references import NAMELESS, Reference, references_in

MOST_DEPTH, MOST_SEARCHED, MOST_SHOWN = 6, 200, 3
"""How deep an object is searched for parameters, how many of them are compared, and how many a label has."""


def labelled(key: str, values: Sequence[Any]) -> list[Any]:
    """Return the values of a key, with labels in place of the objects that have no name of their own.

    >>> labelled("schedule", [Reference(partial(pow, exp=2)), Reference(partial(pow, exp=3)), "cosine"])
    ['pow(exp=2)', 'pow(exp=3)', 'cosine']
    >>> labelled("params.mode", [1, "1", "a"])
    [1, '"1"', 'a']
    """
    objects = {one.digest: one for one in references_in(values) if not isinstance(one, NamedFile)}
    bearers = Counter(map(str, objects.values()))
    unnamed = [one for one in objects.values() if bearers[one] > 1 or one.startswith(f"{NAMELESS}:")]
    labels = dict(zip((one.digest for one in unnamed), _labels([one.target for one in unnamed], key)))
    as_json = {json.dumps(value, sort_keys=True) for value in values if not isinstance(value, str)}

    def label(text: str) -> str:
        return labels.get(text.digest, text) if isinstance(text, Reference) else text

    def shown(value: Any) -> Any:
        if isinstance(value, str) and value in as_json:
            return json.dumps(value)
        if isinstance(value, dict) and len(value) == 1:  # a section that an object stands for
            [inner] = value.values()
            if isinstance(inner, Reference) and inner.digest in labels:
                return label(inner)
        return map_texts(value, label)

    return [shown(value) for value in values]


def numbered(names: Sequence[str]) -> list[str]:
    """Return the names, with a number after those that repeat.

    >>> numbered(["lambda", "cosine", "lambda"])
    ['lambda #1', 'cosine', 'lambda #2']
    """
    total, seen, result = Counter(names), Counter[str](), []
    for name in names:
        seen[name] += 1
        result.append(f"{name} #{seen[name]}" if total[name] > 1 else name)
    return result


def _labels(targets: Sequence[Any], key: str) -> list[str]:
    is_data = "dataset" in key.split(".")  # data may be private, so nothing of them is quoted
    noun = key.removesuffix(".name").rpartition(".")[2]
    found = [[] if is_data else list(islice(_parameters(one, MOST_DEPTH), MOST_SEARCHED)) for one in targets]
    shared = set.intersection(*map(set, found)) if len(found) > 1 else set()
    names = []
    for target, parameters in zip(targets, found):
        own = [one for one in dict.fromkeys(parameters) if one not in shared][:MOST_SHOWN]
        name = noun if isinstance(target, tuple | list | dict) else _name(target)
        names.append(f"{name}({', '.join(own)})" if own else name)
    return numbered(names)


def _name(target: Any) -> str:
    if isinstance(target, partial):
        return _name(target.func)
    return str(getattr(target, "__name__", type(target).__name__)).strip("<>")


def _parameters(target: Any, depth: int) -> Iterator[str]:
    """Yield ``name=value`` for the numbers and words that an object holds, also through its functions."""
    for name, value in _parts(target).items():
        if isinstance(value, str) and not value.isidentifier():
            continue
        if isinstance(value, float):
            yield f"{name}={value:g}"
        elif isinstance(value, int | str):
            yield f"{name}={value}"
        elif depth and (callable(value) or isinstance(value, tuple)):
            yield from _parameters(value, depth - 1)


def _parts(target: Any) -> dict[str, Any]:
    """Return an object's bound arguments, the variables of its closure, or its public attributes."""
    if isinstance(target, tuple):
        return {str(index): item for index, item in enumerate(target) if callable(item)}
    if isinstance(target, partial):
        with suppress(TypeError, ValueError):  # the function does not tell its parameters
            return dict(signature_of(target.func).bind_partial(*target.args).arguments) | target.keywords
        return dict(target.keywords)
    if inspect.isfunction(target):
        parameters = signature_of(target).parameters.values()
        parts = {one.name: one.default for one in parameters if one.default is not one.empty}
        with suppress(ValueError):  # a variable of the closure has no value yet
            parts |= inspect.getclosurevars(target).nonlocals
        return parts
    return {name: value for name, value in getattr(target, "__dict__", {}).items() if not name.startswith("_")}
