"""The words by which people name training, validation and test data, in files, folders and keys."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Sequence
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
