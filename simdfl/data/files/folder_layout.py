"""What the paths in a folder of images say: each image's class, and the site or split that it belongs to.

Names decide, never content, so that the number of sites is known before any image is read.
"""

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import PurePosixPath
from typing import Any, Literal

from simdfl.data.files.data_folders import PACKED, names_in
from simdfl.data.sites import by_site, natural_key
from simdfl.data.split_names import ROLES, TEST, TRAIN, roles_among, splits_among, words_of
from simdfl.errors import UserError
from simdfl.inputs.named_files import NamedFile

IMAGE_ENDINGS = (
    ".png",
    ".jpg",
    ".jpeg",
    ".jfif",
    ".bmp",
    ".gif",
    ".webp",
    ".tif",
    ".tiff",
    ".ppm",
    ".pgm",
    ".pbm",
)
SHARD_ENDINGS = (".parquet", ".arrow")
METADATA = ("metadata.csv", "metadata.jsonl", "metadata.parquet")
"""Tables in which Hugging Face's image folders list each ``file_name`` with its label."""
SHARD_NUMBER = re.compile(r"(?:(?:^|(?<=/))data)?-\d{5}-of-\d{5}(?:-[0-9a-f]+)?$|(?:^|(?<=/))\d{4,5}$")
"""As in ``train-00000-of-00002`` on the Hub, and ``data-00000-of-00001`` of ``save_to_disk``."""

ClassFolders = Literal["inner", "outer"] | None
Folders = tuple[str, ...]


@dataclass(frozen=True)
class Layout:
    """The files of each of a folder's `parts`, such as ``bern/train``, and the images that are `left_out`.

    The files are ``images`` with their `classes`, ``metadata`` that list images, or ``shards`` of a table.
    Metadata that list several splits stand in each, and are `divided` by the part of each image.
    """

    kind: Literal["images", "metadata", "shards"]
    parts: dict[str, list[str]]
    classes: dict[str, str] = field(default_factory=dict)
    left_out: list[str] = field(default_factory=list)
    divided: dict[str, dict[str, str]] = field(default_factory=dict)


def holds_samples(names: Collection[str]) -> bool:
    """Return whether the files of an archive are for :func:`read_layout`; a single table is a packed table."""
    if "[Content_Types].xml" in names or "mimetype" in names:  # a workbook, which may have pictures
        return False
    shards = [name for name in names if name.lower().endswith(SHARD_ENDINGS)]
    return any(map(is_image, names)) or (bool(shards) and len(names) > 1)


def is_image(name: str) -> bool:
    """Return whether a file is named as an image."""
    return name.lower().endswith(IMAGE_ENDINGS)


def title_of(folder: NamedFile) -> str:
    """Return what messages call a folder or its archive."""
    return folder.name if folder.written.endswith(PACKED) else folder.name.removesuffix(PACKED)


def part_names(folders: Any, class_folders: ClassFolders) -> list[str]:
    """Return the names of all sites and splits in one folder, or in a list or mapping of folders."""
    named = by_site(folders)
    return [
        part_name(site if len(named) > 1 else "", part)
        for site, folder in named.items()
        if isinstance(folder, NamedFile) and folder.path is not None
        for part in read_layout(names_in(folder), title_of(folder), class_folders).parts
    ]


def part_name(site: str, part: str) -> str:
    """Return the name of a part of a folder that may itself be a site's."""
    return "/".join(filter(None, (site, part)))


def read_layout(names: Sequence[str], title: str, class_folders: ClassFolders = None) -> Layout:
    """Return the layout of the sorted paths in the folder `title`.

    >>> read_layout(["test/cat/1.png", "train/cat/2.png", "train/dog/3.png"], "pets").parts
    {'test': ['test/cat/1.png'], 'train': ['train/cat/2.png', 'train/dog/3.png']}

    Raises
    ------
    UserError
        If there are no samples with classes, or the paths can be read in two ways.
    """
    tables = [name for name in names if PurePosixPath(name).name in METADATA]
    shards = [name for name in names if name.lower().endswith(SHARD_ENDINGS) and name not in tables]
    shards = [name for name in shards if not PurePosixPath(name).name.startswith("cache-")]  # left by map()
    images = [name for name in names if is_image(name)]
    if images and tables and class_folders is None:
        return layout_of_metadata(tables, images)
    if shards and len({_folders(name) for name in images}) < 2:  # a repository's card may have pictures
        stems = {name: SHARD_NUMBER.sub("", name.rpartition(".")[0]).strip("/") for name in shards}
        return Layout("shards", _by_part({name: tuple(stem.split("/")) for name, stem in stems.items()}))
    if not images:
        ending = PurePosixPath(names[0]).suffix if names else ".csv"
        raise UserError(
            f"{title}: is a folder without PNG, JPEG, BMP, GIF, WebP, TIFF or PPM images; name its tables or "
            f"arrays, as in {title}/*{ending}, or load other formats in Python and give the arrays"
        )
    return _of_images(images, title, class_folders)


def _folders(name: str) -> Folders:
    return tuple(name.split("/")[:-1])


def splits_in(leaves: Collection[Folders]) -> set[str]:
    """Return the names of the folders that are splits, as those of the same depth show."""
    by_depth = defaultdict(set)
    for leaf in leaves:
        for depth, folder in enumerate(leaf):
            by_depth[depth].add(folder)
    return {name for names in by_depth.values() for name in splits_among(names)}


def _roles(folders: Folders) -> set[str]:
    return {ROLES[word] for folder in folders for word in words_of(folder) if word in ROLES}


def _shared_depth(paths: Collection[Folders]) -> int:
    """Return how many outer folders all paths have in common, as an archive's files typically have one."""
    return next((depth for depth, names in enumerate(zip(*paths)) if len(set(names)) > 1), min(map(len, paths)))


def _by_part(places: dict[str, Folders]) -> dict[str, list[str]]:
    depth = _shared_depth(set(places.values()))
    parts = defaultdict(list)
    for name, place in places.items():
        parts["/".join(place[depth:])].append(name)
    if "" in parts and len(parts) > 1 and "train" not in parts:
        parts["train"] = parts.pop("")
    return {part: parts[part] for part in sorted(parts, key=natural_key)}


def layout_of_metadata(tables: list[str], images: list[str]) -> Layout:
    """Return a part for the folder of each table, or several if the images below it are named as splits.

    >>> layout_of_metadata(["metadata.csv"], ["test/1.png", "train/2.png"]).parts
    {'test': ['metadata.csv'], 'train': ['metadata.csv']}
    """
    places = {table: _folders(table) for table in tables}
    depth = _shared_depth(set(places.values()))
    parts, divided = defaultdict(list), {}
    for part, some in _by_part(places).items():
        for table in some:
            is_split = bool(_roles(places[table][depth:]))
            splits = {} if is_split else _splits_below(places[table], images)
            if splits:
                site = "/".join(places[table][depth:])
                divided[table] = {image: part_name(site, split) for image, split in splits.items()}
            for name in set(divided[table].values()) if splits else [part]:
                parts[name].append(table)
    return Layout("metadata", {part: parts[part] for part in sorted(parts, key=natural_key)}, divided=divided)


def _splits_below(folder: Folders, images: list[str]) -> dict[str, str]:
    """Return the split of each image in a folder, by its subfolders or else its name; none if all are alike.

    >>> _splits_below((), ["images/1.png", "test/2.png"]), _splits_below((), ["valid/1.png", "forged/2.png"])
    ({'images/1.png': 'train', 'test/2.png': 'test'}, {})
    >>> _splits_below((), ["train_1.png", "val_1.png"])
    {'train_1.png': 'train', 'val_1.png': 'val'}
    """
    prefix = "".join(f"{name}/" for name in folder)
    below = {image: _folders(image)[len(folder) :] for image in images if image.startswith(prefix)}
    splits = splits_in(set(below.values()))
    of_leaf = {leaf: _role_word(name for name in leaf if name in splits) for leaf in set(below.values())}
    words = {image: of_leaf[leaf] for image, leaf in below.items()}
    if not any(words.values()):
        words = {image: _role_word([image.rpartition("/")[2]]) for image in below}
        if not all(words.values()):
            return {}
    roles = {ROLES.get(word) for word in words.values()}
    if len(roles) < 2 or not (TEST in roles or (TRAIN in roles and len(roles - {None}) > 1)):
        return {}
    if TRAIN in roles:  # other images are in no split, and are left out
        return {image: word for image, word in words.items() if word}
    return {image: word or "train" for image, word in words.items()}


def _role_word(names: Iterable[str]) -> str:
    """Return the last word in some names that gives a role, with one word for all training data; or none."""
    words = [word for name in names for word in words_of(name) if word in ROLES]
    if not words:
        return ""
    return "train" if ROLES[words[-1]] == TRAIN else words[-1]


def _classes_named_as_splits(leaves: set[Folders], splits: set[str]) -> set[str]:
    """Return the outermost folder that is named as a split, but stands alone among classes with subfolders.

    >>> _classes_named_as_splits({("bus", "day"), ("train", "day")}, {"train"})
    {'train'}
    >>> _classes_named_as_splits({("bus", "day"), ("test", "bus")}, {"test"})
    set()
    """
    depth = _shared_depth(leaves)
    outermost = {leaf[depth] for leaf in leaves if len(leaf) > depth}
    named, others = outermost & splits, outermost - splits
    inside = {
        name for leaf in leaves if named.intersection(leaf[depth : depth + 1]) for name in leaf[depth + 1 :]
    }
    return named if len(named) == 1 and others and others.isdisjoint(inside) else set()


def _of_images(images: list[str], title: str, class_folders: ClassFolders) -> Layout:
    """Return the layout of images whose folders name their classes.

    >>> def read(*images, class_folders=None):
    ...     layout = _of_images(list(images), "pets", class_folders)
    ...     return list(layout.parts), list(layout.classes.values()), layout.left_out
    >>> read("cat/test/1.png", "cat/train/1.png", "dog/train/1.png")
    (['test', 'train'], ['cat', 'cat', 'dog'], [])
    >>> read("bern/cat/1.png", "bern/dog/1.png", "bern/map.png", "chur/cat/1.png")
    (['bern', 'chur'], ['cat', 'dog', 'cat'], ['bern/map.png'])
    >>> read("bus/day/1.png", "train/night/1.png", class_folders="outer")
    ([''], ['bus', 'train'], [])
    """
    leaves = {_folders(name) for name in images}
    splits = splits_in(leaves)
    if class_folders == "outer":
        splits -= _classes_named_as_splits(leaves, splits)
    return layout_of_classes(images, title, class_folders, splits)


def layout_of_classes(images: list[str], title: str, class_folders: ClassFolders, splits: set[str]) -> Layout:
    """Return the layout of images in folders of classes, given the names of the folders that are `splits`."""
    leaves = {_folders(name) for name in images}
    leaves -= _unlabelled(leaves, splits, class_folders)
    shared = _shared_depth(leaves)
    if all(splits.issuperset(leaf[shared:]) for leaf in leaves):
        raise _no_classes(title)
    if class_folders == "outer":
        levels = {leaf: _outer_level(leaf, shared, splits) for leaf in leaves}
    else:
        ends_with_split = all(leaf and leaf[-1] in splits for leaf in leaves)
        levels = {leaf: len(leaf) - 1 - ends_with_split for leaf in leaves}
    places = {leaf: _place(leaf, level, class_folders, splits) for leaf, level in levels.items()}
    if class_folders is None:
        _refuse_doubtful(title, levels, places)
    _check_classes(title, levels, places, splits)
    labelled = {name: _folders(name) for name in images if _folders(name) in leaves}
    return Layout(
        "images",
        _by_part({name: places[leaf] for name, leaf in labelled.items()}),
        {name: leaf[levels[leaf]] for name, leaf in labelled.items()},
        [name for name in images if name not in labelled],
    )


def _no_classes(title: str) -> UserError:
    return UserError(
        f"{title}: its images are in no subfolders of two or more classes; sort them as in {title}/CLASS/"
        "1.png, or list them in a metadata.csv with the columns file_name and label"
    )


def _unlabelled(leaves: set[Folders], splits: set[str], class_folders: ClassFolders) -> set[Folders]:
    """Return the folders whose images have no class, such as previews or the test images of a contest."""
    shared, deepest = _shared_depth(leaves), max(map(len, leaves))
    shallow = {leaf for leaf in leaves if len(leaf) < deepest}
    found = {leaf for leaf in shallow if splits.issuperset(leaf[shared:])}
    if class_folders != "outer":  # images beside the classes of a site
        found |= leaves & {leaf[:-1] for leaf in leaves if leaf and leaf[-1] not in splits}
    leaves = leaves - found
    shared = _shared_depth(leaves)
    outer = {leaf[shared] for leaf in leaves if len(leaf) > shared + 1}
    roles = _roles(tuple(outer & splits))
    if TRAIN in roles and len(roles) > 1:  # such as seg_pred beside seg_train and seg_test
        beside = leaves if class_folders == "outer" else leaves & shallow
        found |= {leaf for leaf in beside if splits.isdisjoint(leaf[shared:])}
    elif class_folders == "inner" and outer - splits:  # a site without classes
        found |= {leaf for leaf in leaves if len(leaf) == shared + 1}
    return found


def _outer_level(leaf: Folders, shared: int, splits: set[str]) -> int:
    return next((level for level in range(shared, len(leaf)) if leaf[level] not in splits), len(leaf) - 1)


def _place(leaf: Folders, level: int, class_folders: ClassFolders, splits: set[str]) -> Folders:
    """Return the folders that say to which part a class's images belong."""
    below = leaf[level + 1 :]
    return leaf[:level] + (tuple(one for one in below if one in splits) if class_folders == "outer" else below)


def _check_classes(
    title: str, levels: dict[Folders, int], places: dict[Folders, Folders], splits: set[str]
) -> None:
    """Refuse classes that are all named as splits, and test images in folders that name no class."""
    classes = {leaf[level] for leaf, level in levels.items()}
    if len(roles_among(classes)) == len(classes):
        raise UserError(
            f"{title}: its classes would be {', '.join(sorted(classes)):.80}, which are named as splits; "
            f"sort the images as in {title}/train/CLASS/1.png and {title}/test/CLASS/1.png"
        )
    shared = _shared_depth(set(places.values()))
    by_place = defaultdict(set)
    for leaf, place in places.items():
        by_place[place].add(leaf[levels[leaf]])
    held = [place for place in by_place if _roles(tuple(splits.intersection(place[shared:]))) - {TRAIN}]
    trained = [place for place in by_place if place not in held]
    known = {name for place in trained for name in by_place[place]}
    for place in sorted(held):
        if known and known.isdisjoint(by_place[place]):
            is_one_folder = len(trained) == 1 and any(leaf[: levels[leaf]] == trained[0] for leaf in levels)
            alone = f"name {'/'.join((title, *trained[0]))}/ alone"
            cure = alone if is_one_folder and len(trained[0]) > shared else "move them out of the folder"
            raise UserError(
                f"{title}: the images in {'/'.join(place)} are in no folder of a class that is trained on; "
                f"{cure}, or sort them by class"
            )


def _refuse_doubtful(title: str, levels: dict[Folders, int], places: dict[Folders, Folders]) -> None:
    """Refuse folders of which the outer ones could as well be classes as sites."""
    classes_by_site = defaultdict(set)
    for leaf, place in places.items():
        if _roles(place) <= {TRAIN}:
            classes_by_site[place].add(leaf[levels[leaf]])
    classes = [name for names in classes_by_site.values() for name in names]
    is_uneven = len(set(map(len, classes_by_site))) > 1
    if len(classes_by_site) > 1 and (is_uneven or len(set(classes)) in (1, len(classes))):
        longest = max(sorted(levels), key=len)
        example = "/".join(longest)
        raise UserError(
            f"{title}: in {example}, either folder could name the class; set learning.dataset.params."
            "class_folders to outer for CLASS/…/1.png, or to inner for SITE/CLASS/1.png"
        )
