"""The reasons for which a scenario is refused, as data: each with its key, its place and its cure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from simdfl.errors import Cure, UserError
from simdfl.scenario.fields import Path


@dataclass(frozen=True)
class Conflict:
    """One reason to refuse a scenario.

    Parameters
    ----------
    path : tuple
        The key that it concerns.
    sentence : str
        The whole message, which begins with file, line and key.
    cure : mapping
        New values by key path; empty where only the user can choose.
    is_unknown_key : bool
        Whether the schema lacks this key.
    is_misspelling : bool
        Whether the cure only corrects the spelling of the key.
    """

    path: Path
    sentence: str
    cure: Cure = field(default_factory=dict)
    is_unknown_key: bool = False
    is_misspelling: bool = False


def refusal(conflicts: Sequence[Conflict]) -> UserError:
    """Return an error that tells the first conflict and the number of the others, and carries them all."""
    more = f" (and {len(conflicts) - 1} more)" if len(conflicts) > 1 else ""
    error = UserError(conflicts[0].sentence + more)
    error.conflicts = tuple(conflicts)
    return error


def in_full(error: UserError) -> str:
    """Return the message of an error with a line for each of its conflicts."""
    return "\n".join(dict.fromkeys(one.sentence for one in error.conflicts)) or str(error)


def path_of(key: str) -> Path:
    """Return the parts of a dotted key.

    >>> path_of("adversaries.0.name")
    ('adversaries', 0, 'name')
    """
    return tuple(int(part) if part.isdecimal() and len(part) < 10 else part for part in key.split("."))
