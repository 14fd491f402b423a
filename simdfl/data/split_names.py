"""The words by which people name training, validation and test data, in files, folders and keys."""

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import reduce
from operator import and_

from simdfl.errors import UserError

TRAIN = "training"
TEST = "test"
VALIDATION = "validation"
_WORDS = {
    TRAIN: ("train", "training", "trn", "trainval"),
    TEST: ("test", "tests", "testing", "tst", "holdout", "heldout"),
    VALIDATION: ("validation", "valid", "val", "dev", "validate", "eval", "evaluation"),
}
ROLES = {f"{word}{more}": role for role in _WORDS for word in _WORDS[role] for more in ("", "set", "data")}
"""The role that each word gives, in the order of preference."""
WORD = re.compile(r"(?i:h[eo]ld[ _-]?out|train[_-]?val(?![^/]))|[A-Z]+(?![^\W\d_A-Z])|[A-Z]?[^\W\d_A-Z]+|\d+")
"""A word ends at punctuation, at a digit, and before a capital as in ``eastTrain``."""
ENDING = re.compile(r"(\.[a-z]+)?(\.(gz|bz2|xz|zip))?$", re.IGNORECASE)
PUNCTUATION = " _-.=()[]"
FILLERS = ("set", "data", "dataset", "images")
"""Words that tell no two splits apart."""
SHORT_WORDS = {"tr": "train", "te": "test", "ts": "test", "va": "val"}
"""These give a role only in pairs, since each alone may name a site."""


@dataclass(frozen=True)
class SplitName:
    """A name as `written`, the `word` in it that gives its role (or none), and the `rest` of its path."""

    written: str
    word: str
    rest: tuple[str, ...]

    @property
    def role(self) -> str | None:
        """:data:`TRAIN`, :data:`TEST` or :data:`VALIDATION`; None if the name does not say."""
        return ROLES.get(self.word)

    @property
    def is_held_out(self) -> bool:
        """Whether it must not be trained on."""
        return self.role in (TEST, VALIDATION)


def words_of(text: str) -> tuple[str, ...]:
    """Return the words of a name in one spelling.

    >>> words_of("Site01_heldOut"), words_of("latest")
    (('site', '1', 'heldout'), ('latest',))
    """
    return tuple(re.sub(r"[ _-]|^0+(?=\d)", "", word.casefold()) for word in WORD.findall(text))


def stem_of(file: str) -> str:
    """Return a path without its endings, but with one that gives a role, as in ``adult.test``."""
    return ENDING.sub(lambda ending: ending[1] if (ending[1] or "")[1:].lower() in ROLES else "", file, count=1)


def read_names(names: Sequence[str], stems: Sequence[str]) -> list[SplitName]:
    """Return the role in each of the `stems` of a set of names. A word that all of them have gives none.

    >>> stems = ["test/east_train", "test/east/val"]
    >>> [(one.role, one.rest) for one in read_names(stems, stems)]
    [('training', ('test', 'east')), ('validation', ('test', 'east'))]

    Raises
    ------
    UserError
        If a name says both training and test.
    """
    stems = _unglued(stems)
    shared = reduce(and_, (Counter(words_of(stem)) for stem in stems))
    have_one_name = len({words_of(stem.rpartition("/")[2]) for stem in stems}) == 1
    read = []
    for name, stem in zip(names, stems, strict=True):
        folder, _, last = stem.rpartition("/")
        # A bare "test" keeps its role beside "blood_test_bern".
        is_bare = last.lower() in ROLES and not have_one_name
        read.append(_read(name, stem, shared & Counter(words_of(folder if is_bare else stem))))
    return read


def roles_among(names: Collection[str]) -> dict[str, SplitName]:
    """Return the names that have one role. As in :func:`read_names`, a word that all have gives none."""
    shared = reduce(and_, (Counter(words_of(name)) for name in names))
    read = {}
    for name, stem in zip(names, _unglued(list(names))):
        with suppress(UserError):  # train_test holds both, and is neither
            read[name] = _read(name, stem, shared.copy())
    return {name: one for name, one in read.items() if one.role}


def splits_among(names: Collection[str]) -> set[str]:
    """Return the names that are splits and no classes: a bare role, or two that differ only in their roles.

    >>> sorted(splits_among(["seg_train", "seg_test", "test_tube", "val"]))
    ['seg_test', 'seg_train', 'val']
    """
    twins = defaultdict(list)
    for one in roles_among(names).values():
        rest = [word for word in words_of("/".join(one.rest)) if word not in FILLERS and not word.isdecimal()]
        twins[tuple(rest)].append(one)
    paired = {one.written for some in twins.values() if len({one.role for one in some}) > 1 for one in some}
    return paired | {name for name in names if name.lower() in ROLES}


def spelled_out(names: Collection[str]) -> dict[str, str]:
    """Return each name with train and test for tr and te, where there is such a pair.

    >>> list(spelled_out(["bern/tr", "bern/te", "tr"]).values())
    ['bern/train', 'bern/test', 'tr']
    """
    twins: dict[tuple[str, str], dict[str, str]] = defaultdict(dict)
    for name in names:
        for word in WORD.finditer(name):
            if long := SHORT_WORDS.get(word[0].lower()):
                twins[name[: word.start()], name[word.end() :]][long.title() if word[0].istitle() else long] = (
                    name
                )
    spelled = {name: name for name in names}
    for (before, after), by_word in twins.items():
        if len(by_word) > 1 and "train" in map(str.lower, by_word):
            spelled |= {
                name: before + word + after
                for word, name in by_word.items()
                if before + word + after not in names
            }
    return spelled


def _unglued(stems: Sequence[str]) -> list[str]:
    """Split ``easttest`` where there is an ``easttrain``; ``latest`` and ``strain`` stay whole."""
    glued = [re.fullmatch(rf"(?i)(.*?[^\W\d_])({'|'.join(ROLES)})", stem) for stem in stems]
    trained = {one[1] for one in glued if one and ROLES.get(one[2].lower()) == TRAIN}
    is_paired = any(one and one[1] in trained and ROLES.get(one[2].lower()) != TRAIN for one in glued)
    return [
        f"{one[1]}_{one[2]}" if is_paired and one and words_of(stem)[-1] not in ROLES else stem
        for one, stem in zip(glued, stems)
    ]


def _read(name: str, stem: str, shared: Counter[str]) -> SplitName:
    found = defaultdict(list)
    for word, place in zip(words_of(stem), WORD.finditer(stem)):
        shared[word] -= 1
        if word in ROLES and shared[word] < 0:
            found[ROLES[word]].append((word, place))
    if TRAIN in found and TEST in found:
        raise UserError(f"learning.dataset: {name} is named both as training and as test data; rename it")
    if not found:
        return SplitName(name, "", tuple(filter(None, stem.split("/"))))
    # Beside another role, "val" or "dev" is part of a site's name.
    marks = found[TRAIN] or found[TEST] or found[VALIDATION][-1:]
    for _, place in reversed(marks):
        stem = stem[: place.start()].rstrip(PUNCTUATION) + stem[place.end() :]
    return SplitName(
        name, marks[-1][0], tuple(filter(None, (part.strip(PUNCTUATION) for part in stem.split("/"))))
    )
