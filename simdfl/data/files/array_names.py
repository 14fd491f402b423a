"""What the names of arrays in ``.npz`` and ``.npy`` files say: samples or labels, and of which site or split."""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import PurePosixPath
from typing import NamedTuple

from simdfl.data.files.data_folders import names_in
from simdfl.data.sites import FileKey, natural_key
from simdfl.data.split_names import PUNCTUATION, ROLES, SHORT_WORDS, WORD, spelled_out, words_of
from simdfl.errors import UserError
from simdfl.inputs.named_files import NamedFile

NPY = b"\x93NUMPY"
"""The first bytes of an ``.npy`` file."""
LABEL_WORDS = ("y", "ys", "label", "labels", "target", "targets")
SAMPLE_WORDS = ("x", "xs", "image", "images", "img", "imgs", "features", "inputs", "samples", "data")
"""In the order of preference, as ``data_x`` has two of them."""


class Stored(NamedTuple):
    """An array in a `file`: its `member` in an ``.npz``, or the whole ``.npy``."""

    file: NamedFile
    member: str | None

    def __str__(self) -> str:
        """Return what messages call it."""
        return (
            self.file.name if self.member is None else f"{self.member.removesuffix('.npy')} of {self.file.name}"
        )


@dataclass(frozen=True)
class Pairing:
    """Samples and labels by the name of their part, and the `unused` arrays."""

    pairs: dict[str, tuple[Stored, Stored]]
    unused: list[Stored]


def holds_arrays(file: NamedFile) -> bool:
    """Return whether a file is an ``.npy`` or an ``.npz``, whatever it is called."""
    names = names_in(file)
    if names or file.path is None:
        return bool(names) and all(name.endswith(".npy") for name in names)
    with file.open() as opened:
        return opened.read(len(NPY)) == NPY


def pair_arrays(files: Mapping[str, NamedFile], features: str | None = None, label: str | None = None) -> Pairing:
    """Return the pairs of arrays in files that are given by site; `features` and `label` replace the usual words.

    Raises
    ------
    UserError
        Unless each array of samples has one of labels.
    """
    arrays: dict[str, Stored] = {}
    for site, file in files.items():
        members = names_in(file)
        prefix = site if len(files) > 1 else ""
        arrays |= {f"{prefix}/{member.removesuffix('.npy')}": Stored(file, member) for member in members}
        if not members:
            is_listed = isinstance(site, FileKey)
            stem = file.name.removesuffix(".npy")
            arrays[stem if is_listed else f"{site}/{PurePosixPath(stem).name}"] = Stored(file, None)
    found: dict[str, tuple[list[Stored], list[Stored]]] = defaultdict(lambda: ([], []))
    unused = []
    for name, stored in arrays.items():
        if words_of(name)[-1:] == ("names",) and name.rpartition("/")[2] not in (features, label):
            unused.append(stored)  # such as scikit-learn's target_names
        elif (part := _without(name, label, LABEL_WORDS)) is not None:
            found[part][1].append(stored)
        elif (part := _without(name, features, SAMPLE_WORDS)) is not None:
            found[part][0].append(stored)
        else:
            unused.append(stored)
    found = {spelled: found[part] for part, spelled in spelled_out(found).items()}
    complete = {part: (x[0], y[0]) for part, (x, y) in found.items() if len(x) == len(y) == 1}
    # The test samples of a contest come without labels.
    lone = {part: x for part, (x, y) in found.items() if not y and part.rpartition("/")[2].lower() in ROLES}
    if features and label:  # other arrays may have the stated words in their names, as target_ids has
        halves = {
            part: x + y
            for part, (x, y) in found.items()
            if not (x and y) and ROLES.keys().isdisjoint(words_of(part))
        }
        paired_files = {x.file for x, _ in complete.values()}
        lone |= {part: half for part, half in halves.items() if paired_files.issuperset(one.file for one in half)}
    if not complete or len(complete) + len(lone) < len(found):
        given = ", ".join(map(str, arrays.values()))
        raise UserError(
            f"learning.dataset: cannot pair samples with labels among {given:.200}; "
            "give arrays or .npy files named as x and y, or as x_train, y_train, x_test and y_test, or name the "
            "two in params.features and params.label"
        )
    unused += [stored for x in lone.values() for stored in x]
    return Pairing({part: complete[part] for part in sorted(complete, key=natural_key)}, unused)


def _without(name: str, stated: str | None, usual: tuple[str, ...]) -> str | None:
    """Return a path without the word in its last piece that gives the array's kind; None if it has none.

    >>> _without("bern/trainX", None, SAMPLE_WORDS), _without("ytest", None, LABEL_WORDS)
    ('bern/train', 'test')
    """
    folder, _, last = name.rpartition("/")
    spans = [word.span() for word in WORD.finditer(last)]
    roles = {*ROLES, *SHORT_WORDS}
    spans += [(0, 1)] * (last[1:].lower() in roles) + [(len(last) - 1, len(last))] * (last[:-1].lower() in roles)
    if stated is not None:
        starts, ends = {0, *(start for start, _ in spans)}, {len(last), *(end for _, end in spans)}
        spans = [(start, end) for start in sorted(starts) for end in sorted(ends)]
    for word in usual if stated is None else (stated.lower(),):
        for start, end in spans:
            if last[start:end].lower() == word:
                rest = "_".join(filter(None, (last[:start].strip(PUNCTUATION), last[end:].strip(PUNCTUATION))))
                return "/".join(filter(None, (folder, rest)))
    return None
