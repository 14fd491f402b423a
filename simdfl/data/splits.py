"""The one rule for data in several files or tables: which are trained on, and whose the held-out ones are.

Names decide, never content, so that an audit comes to the same result from a manifest.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from simdfl.data.sites import TEST_SPLITS, FileKey
from simdfl.data.split_names import ROLES, TRAIN, SplitName, read_names, stem_of, words_of
from simdfl.errors import UserError

OF_NO_SITE = frozenset({"all", "global", "common", "shared", "central", "pooled", "server", "data", "set"})
"""Words of a test set that all sites share."""
ALSO_IN_NAMES = ("val", "dev")
"""In a name such as ``Val Gardena`` or ``dev1``, these give no role unless the other names suggest it."""
OF_A_SPLIT = OF_NO_SITE | {"split", "fold", "part", "samples", "rows", "dataset", "external", "internal", "final"}
"""Words before which ``val`` or ``dev`` is not taken for the beginning of a site's name."""
CURE = "name each site's data as in SITE_train and SITE_test, or give a mapping from the sites to their data"


@dataclass(frozen=True)
class HeldOut:
    """A part that is not trained on: its `key`, its `name`, and its `site` if it belongs to one."""

    key: Any
    name: SplitName
    site: Any = None


@dataclass(frozen=True)
class Splits:
    """The keys that are `trained` on by site, the `held` ones among them, and those `given` apart as tests.

    The `doubtful` keys are trained on although a word in them can also mean validation data.
    """

    trained: dict[Any, Any]
    held: list[HeldOut] = field(default_factory=list)
    given: list[HeldOut] = field(default_factory=list)
    doubtful: list[Any] = field(default_factory=list)


def count_trained(keys: Collection[Any]) -> int:
    """Return how many of some parts are trained on."""
    return len(find_splits(keys).trained) if keys else 0


def find_splits(keys: Collection[Any], test_keys: Collection[Any] = ()) -> Splits:
    """Sort the keys of a mapping, or those of :func:`~simdfl.data.sites.by_site`, by their roles.

    >>> splits = find_splits(["east_train", "west_train", "westTest"])
    >>> splits.trained, [(one.key, one.site) for one in splits.held]
    ({'east': 'east_train', 'west': 'west_train'}, [('westTest', 'west')])

    Raises
    ------
    UserError
        If nothing is left to train on, or the names allow several readings.
    """
    names, doubtful = roles_of(keys)
    trained = {key: name for key, name in names.items() if not name.is_held_out}
    if not trained or all(not isinstance(key, FileKey) and str(key).lower() in TEST_SPLITS for key in trained):
        raise UserError(
            f"learning.dataset: has only the splits {', '.join(map(written, keys)):.200}; add 'train', or give "
            "one of them alone"
        )
    # Beside a part that is just called "train", others such as "unsupervised" are no sites.
    # Without any held-out part, "training" may be a site like "sales".
    bare = ROLES if test_keys or len(trained) < len(names) else {"train": TRAIN}
    whole = {key: name for key, name in trained.items() if bare.get(str(key).lower()) == TRAIN}
    trained = whole or trained
    # A word that all training files have, as in *_train.csv, tells them apart only from the test files.
    beside_tests = names_of([*keys, *test_keys])
    sites = _Sites(
        {
            key: name if name.role == TRAIN else names[key]
            for key, name in zip(keys, beside_tests)
            if key in trained
        }
    )
    held = [HeldOut(key, name, sites.owner(name)) for key, name in names.items() if name.is_held_out]
    given = [
        HeldOut(key, name, sites.owner(name, key)) for key, name in zip(test_keys, beside_tests[len(keys) :])
    ]
    if not whole:
        _check_held(list(trained.values()), held)
    elif any(one.site is not None for one in held):
        held = [one for one in held if one.site is not None]
    is_paired = len(trained) > 1 and any(one.site is not None for one in (*held, *given))
    called = sites.names() if is_paired else {key: str(key) if isinstance(key, str) else key for key in trained}
    held, given = ([replace(one, site=called.get(one.site)) for one in some] for some in (held, given))
    doubtful = [key for key in doubtful if key not in test_keys]  # what has test data of its own is a site
    return Splits({called[key]: key for key in trained}, held, given, doubtful)


def written(key: Any) -> str:
    """Return a part's name for messages: that of its file, or its key."""
    return key.file if isinstance(key, FileKey) else "the given data" if key == "" else repr(key)


def names_of(keys: Collection[Any]) -> list[SplitName]:
    """Return the roles that the names of some parts give them."""
    stems = [stem_of(key.file) if isinstance(key, FileKey) else str(key) for key in keys]
    return read_names([written(key) for key in keys], stems)


def roles_of(keys: Collection[Any]) -> tuple[dict[Any, SplitName], list[Any]]:
    """Return :func:`names_of` by key, with sites such as ``val_gardena`` put right, and the doubtful of these."""
    names = dict(zip(keys, names_of(keys)))
    misread = _misread_sites(names)
    doubtful = [key for key in misread if not _says_training(names[key])]
    return names | {key: names_of([key])[0] for key in misread}, doubtful


def _misread_sites(names: dict[Any, SplitName]) -> list[Any]:
    """Return the keys in which ``val`` or ``dev`` is only a part of a site's name."""
    if any(name.role == TRAIN for name in names.values()):
        return []
    sites = {_words(name) for name in names.values() if not name.word}
    as_roles = {name.word for name in names.values() if _words(name) in sites}
    return [
        key
        for key, name in names.items()
        if name.word in ALSO_IN_NAMES
        if _says_training(name) or (name.word not in as_roles and _may_name_site(key, name.word, sites))
        if _words(name) not in sites and not OF_NO_SITE.issuperset(_words(name))
    ]


def _may_name_site(key: Any, word: str, sites: Collection[tuple[str, ...]]) -> bool:
    """Return whether a key is a mapping's, or begins like ``val_gardena`` or the numbered device ``dev1``."""
    if not isinstance(key, FileKey):
        return True
    words = words_of(stem_of(key))
    if len(words) < 2 or words[0] != word or words[1] in OF_A_SPLIT:
        return False
    if words[1].isdecimal():
        return word == "dev"
    return not any(site[1 - len(words) :] == words[1:] for site in sites)


def _says_training(name: SplitName) -> bool:
    """Return whether a word of a file's own name, or the whole name of a folder, says training."""
    words = [*words_of("".join(name.rest[-1:])), *map(str.lower, name.rest)]
    return TRAIN in map(ROLES.get, words)


def _words(name: SplitName) -> tuple[str, ...]:
    return words_of("/".join(name.rest))


class _Sites:
    """The training parts by their names without the role: the file's, or else the folder's or the whole path."""

    def __init__(self, trained: dict[Any, SplitName]) -> None:
        self._trained = trained
        for piece in (slice(-1, None), slice(-2, -1), slice(None)):
            self._short = {key: "/".join(name.rest[piece]) for key, name in trained.items()}
            self._by_short = {words_of(short): key for key, short in self._short.items()}
            if len(self._by_short) == len(trained):
                break
        self._by_path = {_words(name): key for key, name in trained.items()}

    def owner(self, name: SplitName, key: Any = None) -> Any:
        """Return the key of the training part that a held-out one belongs to, or None."""
        if key in self._trained and not isinstance(key, FileKey):
            return key
        owners = [self._by_path.get(_words(name))]
        owners += [self._by_short.get(words_of(piece)) for piece in reversed(name.rest[-2:])]
        return next((owner for owner in owners if owner is not None), None)

    def names(self) -> dict[Any, str]:
        """Return each site's name by the key of its training part, of which it must have one."""
        for key, short in self._short.items():
            if (other := self._by_short[words_of(short)]) != key:
                raise UserError(
                    f"learning.dataset: {written(key)} and {written(other)} both seem to be the training data of "
                    f"{short!r}; leave one out, or join them"
                )
        return self._short


def _check_held(trained: Sequence[SplitName], held: Sequence[HeldOut]) -> None:
    """Refuse parts that could as well be sites as held out, and those that may contain held-out rows."""
    marked = [name for name in trained if name.word]
    unmarked = [name for name in trained if not name.word]
    is_paired = any(one.site is not None for one in held)
    if is_paired and marked and unmarked:
        raise UserError(
            f"learning.dataset: {unmarked[0].written} is not named as training data, as {marked[0].written} is, "
            f"and may hold test rows too; leave it out, or {CURE}"
        )
    of_all = OF_NO_SITE.union(set.intersection(*(set(_words(name)) for name in trained)))
    strays = [one for one in held if one.site is None and not of_all.issuperset(_words(one.name))]
    is_one_set = len({one.name.rest for one in strays}) == 1 or len(trained) == 1
    is_clear = bool(marked) or all(str(one.key).lower() in ROLES for one in strays)
    if strays and (is_paired or not is_one_set or not is_clear):
        stray = strays[0].name
        raise UserError(
            f"learning.dataset: {stray.written} is named as {stray.role} data, but there are no training data of "
            f"{'/'.join(stray.rest)!r}; call a test set for all sites just test, {CURE}"
        )
