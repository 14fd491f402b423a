"""The facts that a scenario key carries on its field, as in ``Annotated[Count, LIVE]``, and how to read them.

A key without marks has an effect in every run, is declared in a job's manifest if its section is, keeps its value
in the twin, and must keep its default in a live run. A mark on a section covers all keys in it. A list counts as
one key, so the fields of its entries take no marks.

=================  ==============================================================================
:class:`UsedBy`    which protocols read the key
:class:`NoEffect`  when it has no effect although its protocol reads it
``MUST_APPLY``     it is refused if no protocol of a command reads it; the default is a notice
``MUST_ACT``       it is refused if it has an effect in no run of a command
:class:`Agrees`    which values say what the run does anyway, and so are never refused
:class:`InTwin`    its value in the unverified twin; see also ``NOT_IN_TWIN``
:class:`Formerly`  its value in the runs that were stored before it existed
=================  ==============================================================================

The function of a mark takes the whole scenario. Its type cannot be named here, as it consists of these fields.
"""

from collections import ChainMap
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from inspect import get_annotations
from types import UnionType
from typing import Any, get_args

from pydantic import BaseModel
from pydantic.fields import FieldInfo

from simdfl.plugins.protocols import Traits


class Mark:
    """A fact about a key."""


@dataclass(frozen=True)
class Flag(Mark):
    """A property that a key has whatever the other settings are."""

    meaning: str


LIVE = Flag("A live run accepts other values than the default.")
IGNORED_LIVE = Flag("A live run accepts other values than the default, and ignores them with a notice.")
UNDECLARED = Flag("A job's manifest leaves it out, as it concerns only the simulation or other protocols.")
DERIVED = Flag("Unless it is stated, a verified job derives it; see :mod:`simdfl.scenario.verification`.")
DEADLINE = Flag("It is the longest time that a phase may take.")
MUST_APPLY = Flag("It is refused, in place of a notice, if none of the protocols that run uses it.")
MUST_ACT = Flag(
    "It names a method or a condition, so a run that ignores it answers another question. It is refused if it "
    "has an effect in no run, unless it was stated for a scenario that an option has since changed."
)
SILENCING = Flag("Its change can take the effect from keys with MUST_ACT, which then count as inherited.")
NOT_IN_TWIN = Flag("The twin has its default, as it concerns attacks, defences or what is kept of a run.")
IN_TWIN_IF_ACTING = Flag("The twin has its default wherever it has no effect in the scenario itself.")


@dataclass(frozen=True)
class UsedBy(Mark):
    """The protocols that read a key, by their traits. On a key, it replaces that of the key's section."""

    holds: Callable[[Traits], bool]


FOR_ALL = UsedBy(lambda traits: True)
FOR_STAKES = UsedBy(lambda traits: traits.has_stakes)
FOR_CHECKED = UsedBy(lambda traits: traits.is_checked)
FOR_CHAINS = UsedBy(lambda traits: traits.has_chain)
FOR_SERVERS = UsedBy(lambda traits: traits.has_server)


@dataclass(frozen=True)
class NoEffect(Mark):
    """A condition under which a key has no effect. Of several on one field, a notice names the first that holds.

    Parameters
    ----------
    words : str
        What follows "has no effect" in the notice.
    holds : callable
        Takes the whole scenario.
    cure : str
        The setting that ends the condition, if a refusal is to offer one.
    """

    words: str
    holds: Callable[[Any], Any]
    cure: str = ""


@dataclass(frozen=True)
class Agrees(Mark):
    """A condition under which the stated value is true of the run although the key has no effect in it."""

    holds: Callable[[Any], Any]


@dataclass(frozen=True)
class InTwin(Mark):
    """The value that the twin has in place of the scenario's own."""

    value: Callable[[Any], Any]


@dataclass(frozen=True)
class Formerly(Mark):
    """The value that runs had which were stored without this key, as JSON. Never change it; the default may."""

    value: Any


@cache
def fields_by_key(model: type[BaseModel]) -> Mapping[str, FieldInfo]:
    """Return the fields of a model and of its sections by key path, without entering lists or recursion."""
    return {key: section.model_fields[name] for key, section, name in _walk(model)}


@cache
def marks_by_key(model: type[BaseModel]) -> Mapping[str, list[Mark]]:
    """Return the marks of each key. They are read from the annotations: pydantic 2.9 keeps one of each type."""
    return {
        key: [mark for mark in get_args(_annotations(section)[name]) if isinstance(mark, Mark)]
        for key, section, name in _walk(model)
    }


@cache
def _annotations(model: type[BaseModel]) -> Mapping[str, Any]:
    own = (base for base in model.__mro__ if base not in BaseModel.__mro__)
    return ChainMap(*(get_annotations(base, eval_str=True) for base in own))


def _walk(model: type[BaseModel]) -> Iterator[tuple[str, type[BaseModel], str]]:
    """Yield each key path with the section that holds it, and its name there."""
    for name, field in model.model_fields.items():
        yield name, model, name
        annotation: Any = field.annotation
        for kind in get_args(annotation) if isinstance(annotation, UnionType) else [annotation]:
            if isinstance(kind, type) and issubclass(kind, BaseModel) and kind is not model:
                yield from ((f"{name}.{key}", section, last) for key, section, last in _walk(kind))


def marked(model: type[BaseModel], *marks: Flag) -> list[str]:
    """Return the key paths of the fields that carry one of the marks, in the schema's order."""
    return [key for key, found in marks_by_key(model).items() if any(mark in found for mark in marks)]


def marks_of_kind[Kind: Mark](model: type[BaseModel], kind: type[Kind]) -> list[tuple[str, Kind]]:
    """Return each mark of one kind with the path of its key, in the schema's order."""
    return [(key, mark) for key, marks in marks_by_key(model).items() for mark in marks if isinstance(mark, kind)]


def is_within(key: str, sections: Iterable[str]) -> bool:
    """Return whether a key is one of `sections`, or lies below one.

    >>> is_within("network.server.uplink_mbps", ["network.server"]), is_within("peers.count", ["peer"])
    (True, False)
    """
    return any(f"{key}.".startswith(f"{section}.") for section in sections)


def by_section(keys: Iterable[str]) -> dict[str, list[str]]:
    """Return the last parts of key paths by what precedes them.

    >>> by_section(["seed", "peers.count", "peers.device"])
    {'': ['seed'], 'peers': ['count', 'device']}
    """
    sections: dict[str, list[str]] = {}
    for key in keys:
        section, _, name = key.rpartition(".")
        sections.setdefault(section, []).append(name)
    return sections
