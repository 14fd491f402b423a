"""Choosing the test data among named parts, and telling the user which part served as what."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from simdfl.data.doubts import refuse_guess
from simdfl.data.sites import FileKey, by_site
from simdfl.data.split_names import ROLES, TEST, words_of
from simdfl.data.splits import HeldOut, find_splits, roles_of, written
from simdfl.data.splitting import TESTED_ON_TRAINING, WHERE
from simdfl.errors import UserError
from simdfl.inputs.named_files import NamedFile, named_file
from simdfl.notices import notify
from simdfl.plugins.references import Reference

MOST_NAMED = 16
"""Parts of one role that a notice names."""


class Tested(NamedTuple):
    """A `part` that is tested on, its `key`, and the name of the site or user that is its `owner`, if any is."""

    key: Any
    part: Any
    owner: str


def divide(
    parts: Any,
    tests: Mapping[Any, Any] | None = None,
    has_labels: Callable[[Any], bool] = lambda part: True,
) -> tuple[dict[Any, Any], list[Tested]]:
    """Return the training parts by their sites, and the test parts; see :mod:`simdfl.data.splits`.

    Parameters
    ----------
    parts : list or dict
        Of tables, texts or pairs (x, y). A list of two is a training and a test part, unless `tests` are given.
    tests : dict, optional
        Parts that are given as test data. With these, held-out `parts` are left out.
    has_labels : callable
        Tells whether a part can be tested on.
    """
    tests = tests or {}
    if not isinstance(parts, Mapping):
        parts = dict(zip(("train", "test"), parts) if len(parts) == 2 and not tests else enumerate(parts))
    splits = find_splits(parts, tests)
    _refuse_doubtful(splits.doubtful)
    chosen = splits.given or _preferred(splits.held, lambda key: has_labels(parts[key]))
    used = {*splits.trained.values(), *(() if tests else (one.key for one in chosen))}
    given = set(map(written, tests))
    _tell(splits.trained, chosen, [key for key in parts if key not in used and written(key) not in given])
    tested = [Tested(one.key, (tests or parts)[one.key], _owner(one, len(splits.trained))) for one in chosen]
    return {site: parts[key] for site, key in splits.trained.items()}, tested


def files_by_site(
    given: Any, key: str, folder: Path, find: Callable[..., NamedFile] = named_file
) -> dict[str, NamedFile]:
    """Return the files that the parameter `key` names, in or beside the data `folder`; `test_file` may be None.

    Raises
    ------
    UserError
        If it names none, or one that is missing.
    """
    where, named = f"{WHERE}.params.{key}", by_site(given)
    if not named and (given is not None or key != "test_file"):
        what = "a file" if find is named_file else "a folder"
        raise UserError(f"{where}: must name {what} or list some, got a {type(given).__name__}")
    return {site: find(name, where, folder) for site, name in named.items()}


def tests_by_site(test: Any) -> dict[Any, Any]:
    """Return ``params.test`` by site, in an order that does not depend on how a mapping was written."""
    if not isinstance(test, Mapping) or not test:
        return {} if test is None else {"": test}
    parts = {site: test[site] for site in sorted(test, key=str)}
    return {site: part.target if isinstance(part, Reference) else part for site, part in parts.items()}


def _owner(held: HeldOut, n_sites: int) -> str:
    """Return the site of a test part; beside a single table, its name may be a value of the column ``user``."""
    if n_sites > 1:
        return "" if held.site is None else str(held.site)
    is_in_key = held.name.word and held.name.word in str(held.key).lower()
    return held.name.rest[-1] if is_in_key and held.name.rest else str(held.key)


def _preferred(held: Sequence[HeldOut], has_labels: Callable[[Any], bool]) -> list[HeldOut]:
    """Return each site's test parts, or its validation parts where no test part with labels covers it."""
    usable = [one for one in held if has_labels(one.key)] or list(held)
    tested = {one.site for one in usable if one.name.role == TEST}
    if tested:
        usable = [one for one in usable if one.name.role == TEST or not (None in tested or one.site is None)]
    words = defaultdict(list)
    for one in usable:
        words[one.site].append(one.name.word)
    best = {site: min(some, key=list(ROLES).index) for site, some in words.items()}
    return [one for one in usable if one.name.word == best[one.site]]


def divide_files(files: Any, test_files: Any) -> tuple[Any, Any]:
    """Return training and test files of a format that names its users itself, so that only roles matter."""
    named = by_site(files)
    names, doubtful = roles_of(named) if named else ({}, [])
    _refuse_doubtful(doubtful)
    held = [HeldOut(key, name) for key, name in names.items() if name.is_held_out]
    if not held:
        return files, test_files
    trained = [key for key, name in names.items() if not name.is_held_out]
    tested = by_site(test_files) or {one.key: named[one.key] for one in _preferred(held, lambda key: True)}
    used = set(map(written, tested))
    _tell_roles(trained, map(written, tested), [one.key for one in held if written(one.key) not in used])
    return [named[key] for key in trained], list(tested.values())


def check_apart(trained: Sequence[NamedFile], tested: Sequence[NamedFile]) -> None:
    """Refuse a test file that is also one of the training files, unless all are: that measures the training fit.

    Raises
    ------
    UserError
        That names the file.
    """
    _note_test_names(trained)
    known = {(file.name, file.digest) for file in trained}
    both = known & {(file.name, file.digest) for file in tested}
    if not both:
        return
    if both != known:
        raise UserError(
            f"{WHERE}.params.test_file: {min(both)[0]} is among the training files too; leave it out of "
            f"{WHERE}.params.file"
        )
    notify(TESTED_ON_TRAINING)


def _refuse_doubtful(keys: Sequence[Any]) -> None:
    if keys:
        refuse_guess(
            f"{WHERE}: {_named(list(map(written, keys)))} may be a site or validation data; add _train to the "
            "name or key of a site, and name validation data just val, or as in SITE_val"
        )


def _note_test_names(trained: Sequence[NamedFile]) -> None:
    """Give a notice if the key of a mapping has made a site of a file that is named as test data."""
    names = [file.name for file in trained if TEST in map(ROLES.get, words_of(file.name))]
    if 0 < len(names) < len(trained):
        notify(
            f"{WHERE}: {names[0]} is trained on, as its key names a site; to test on it, move it to test_file.",
            "test_name_trained",
            WHERE,
        )


def _tell(trained: Mapping[Any, Any], tested: Sequence[HeldOut], unused: Sequence[Any]) -> None:
    has_sites = len(trained) > 1
    owners = {one.site for one in tested}
    is_evident = all(not isinstance(one.key, FileKey) and one.key in ("", "test") for one in tested)
    if unused or not is_evident:
        sites = [f" ({one.site})" if has_sites and one.site is not None else "" for one in tested]
        _tell_roles(trained.values(), [written(one.key) + site for one, site in zip(tested, sites)], unused)
    if not has_sites:
        return
    if len(tested) > 1 and (strays := [written(one.key) for one in tested if one.site is None]):
        notify(
            f"{WHERE}: no site has the name of {_named(strays)}, whose rows count for no single site unless a "
            "column says whose they are; name each test file after its site.",
            "unmatched_test_data",
            WHERE,
        )
    if owners - {None} and (lacking := [str(site) for site in trained if site not in owners]):
        notify(
            f"{WHERE}: there are no test data, and so no accuracy, for {_named(lacking)}.",
            "untested_sites",
            WHERE,
        )


def _tell_roles(trained: Iterable[Any], tested: Iterable[str], unused: Sequence[Any]) -> None:
    roles = {"trained on": map(written, trained), "tested on": tested, "left out": map(written, unused)}
    told = [f"{role} {names}" for role, some in roles.items() if (names := _named(list(some)))]
    notify(f"{WHERE}: {'; '.join(told)}.", "unused_splits" if unused else "split_roles", WHERE)


def _named(names: Sequence[str]) -> str:
    more = f" and {len(names) - MOST_NAMED} more" if len(names) > MOST_NAMED else ""
    return ", ".join(names[:MOST_NAMED]) + more
