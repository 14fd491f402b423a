"""The data set ``image_folder``: a subfolder for each class, and the folders that Hugging Face writes.

Each part of the folder becomes a table of images and labels, so that sites, splits and classes follow the rules
for tables. pandas is imported only when a folder is read.
"""

from __future__ import annotations

import posixpath
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from simdfl.data.dataset import Dataset
from simdfl.data.files.data_folders import contents_of, named_folder
from simdfl.data.files.folder_layout import ClassFolders, Layout, is_image, part_name, read_layout, title_of
from simdfl.data.labels import listed
from simdfl.data.loaders.pixels import Size
from simdfl.data.named_splits import check_apart, divide, files_by_site
from simdfl.data.splitting import WHERE, note_unused
from simdfl.errors import UserError
from simdfl.inputs.named_files import NamedFile
from simdfl.notices import INPUT_NOTE, Notice, notify

if TYPE_CHECKING:
    from simdfl.data.loaders.frames import Roles, Source

FILE_NAME = "file_name"
NO_SAMPLES = (".md", ".txt", ".json", ".csv", ".yaml", ".py")
"""Endings of files that describe a data set, and are passed over without a notice."""


def load_image_folder(
    rng: np.random.Generator,
    folder: Path,
    classes: bool = True,
    *,
    file: Any,
    test_file: Any = None,
    test_fraction: float | None = None,
    size: Size = None,
    class_folders: ClassFolders = None,
    label: str | None = None,
    user: str | None = None,
) -> Dataset:
    """Return the images of a folder with a subfolder for each class, as (height, width, channels) in [0, 1].

    Folders above the classes are sites or splits, as in ``bern/train/cat/1.png``. A zip archive does as well, and
    so does a folder of Hugging Face with a ``metadata.csv``, or with Parquet or Arrow files.

    Parameters
    ----------
    rng : np.random.Generator
        Draws the test samples.
    folder : Path
        The data folder.
    classes : bool
        Whether the targets are classes.
    file, test_file : str, or list or dict of str
        Folders of training and of test images. Several training folders are one for each peer.
    test_fraction : float, optional
        Part of the images that is held out if there are no test images; 0.2 unless given.
    size : int or list of int, optional
        Side, or height and width, in pixels, to which every image is resized.
    class_folders : str, optional
        Which of several nested folders names the class: ``inner`` for ``SITE/CLASS/1.png``, or ``outer`` for
        ``CLASS/…/1.png``, as torchvision reads them.
    label, user : str, optional
        In Hugging Face's folders, the column to predict, and the column that says whose an image is.
    """
    from simdfl.data.loaders.frames import Roles, parse_source
    from simdfl.data.loaders.table_records import make_dataset

    roles = Roles.of(label, None, None, None, user)
    folders = files_by_site(file, "file", folder, named_folder)
    test_folders = files_by_site(test_file, "test_file", folder, named_folder)
    check_apart(list(folders.values()), list(test_folders.values()))
    parts, tests = (
        read_folders(some, roles, class_folders, read_layout, parse_source) for some in (folders, test_folders)
    )
    trained, tested = divide(parts, tests, lambda source: source.has_labels(roles))
    sources, owners = [one.part for one in tested], [one.owner for one in tested]
    dataset = make_dataset(trained, sources, roles, rng, classes, test_fraction, "standard", None, owners, size)
    names = dataset.feature_names
    if len(trained) > 1 and len(folders) == 1:
        _note_sites(list(trained), dataset.class_names or (), class_folders)
    return replace(dataset, name="image_folder", feature_names=names if len(names) > 1 else ())


def _note_sites(sites: list[str], class_names: Sequence[str], class_folders: ClassFolders) -> None:
    classes = f", and {listed(list(class_names))} for classes" if class_names else ""
    other = "; if they are the classes, set params.class_folders: outer" if class_folders is None else ""
    sentence = f"{WHERE}: the folders {listed(sites)} are taken for sites{classes}{other}."
    notify(Notice(sentence, "folder_sites", WHERE).quoting(classes))


def read_folders(
    folders: Mapping[str, NamedFile],
    roles: Roles,
    class_folders: ClassFolders,
    lay_out: Callable[..., Layout],
    parse: Callable[..., Source],
) -> dict[str, Source]:
    """Return a table for each site and split of some folders.

    `lay_out` tells what their paths mean, and `parse` reads their tables.
    """
    from simdfl.data.loaders.frames import joined

    parts = {}
    for site, folder in folders.items():
        title, contents = title_of(folder), contents_of(folder)
        layout = lay_out(list(contents), title, class_folders)
        if layout.kind == "shards" and class_folders is not None:
            note_unused("class_folders", f" on {title}, which holds tables")
        used: set[str] = set()
        for part, names in layout.parts.items():
            if layout.kind == "images":
                source = _of_images(names, layout, contents, title)
            else:
                tables = [_of_table(name, layout, contents, title, roles, parse) for name in names]
                source = joined(
                    [_in_part(table, layout.divided.get(name), part, title) for name, table in zip(names, tables)]
                )
            if layout.divided and source.frame.empty:  # such as the test images of a contest
                continue
            used.update(names, _paths(source, title) if layout.kind == "metadata" else ())
            parts[part_name(site if len(folders) > 1 else "", part)] = source
        if not used:
            raise UserError(f"{title}: its metadata list no image of its splits; list them, or move them out")
        if layout.kind != "shards":
            _note_unused([name for name in contents if name not in used], title)
    return _with_common_classes(parts)


def _of_images(names: Sequence[str], layout: Layout, contents: Mapping[str, bytes], title: str) -> Source:
    import pandas as pd

    from simdfl.data.loaders.frames import Source

    images = [{"bytes": contents[name], "path": f"{title}/{name}"} for name in names]
    labels = pd.Categorical([layout.classes[name] for name in names])
    return Source(title, pd.DataFrame({"image": images, "label": labels}))


def _with_common_classes(parts: dict[str, Source]) -> dict[str, Source]:
    """Give all parts the same classes: sorted as torchvision does, but folders 0, 1, … 10 by their numbers."""
    labels = [
        source.frame["label"]
        for source in parts.values()
        if not source.class_columns and "label" in source.frame and source.frame["label"].dtype == "category"
    ]
    names = sorted({name for column in labels for name in column.cat.categories})
    if len(labels) < len(parts):
        return parts
    if all(str(name).isdecimal() for name in names):
        names.sort(key=int)
    return {
        part: replace(source, frame=source.frame.assign(label=column.cat.set_categories(names)))
        for (part, source), column in zip(parts.items(), labels)
    }


def _of_table(
    name: str,
    layout: Layout,
    contents: Mapping[str, bytes],
    title: str,
    roles: Roles,
    parse: Callable[..., Source],
) -> Source:
    """Return a shard, or metadata with the images in place of their names."""
    if layout.kind == "shards":
        return parse(contents[name], f"{title}/{name}", roles, {})
    source = parse(contents[name], f"{title}/{name}", replace(roles, categorical=[FILE_NAME]), {})
    if not source.has_column(FILE_NAME):
        raise UserError(
            f"{source.name}: has no column {FILE_NAME}; add one with each image's path, or "
            "set params.class_folders to inner or outer to take the classes from the folders' names"
        )
    column = source.column(FILE_NAME, "file")
    images: list[Any] = []
    for row, written in enumerate(source.frame[column]):
        path = posixpath.normpath(posixpath.join(posixpath.dirname(name), str(written).replace("\\", "/")))
        if path not in contents:
            raise UserError(
                f"{source.place(row)}: there is no image {written!r:.80}; correct it, or drop the row"
            )
        images.append({"bytes": contents[path], "path": f"{title}/{path}"})
    return replace(source, frame=source.frame.assign(**{column: images}))


def _in_part(table: Source, part_of: Mapping[str, str] | None, part: str, title: str) -> Source:
    """Return the rows of metadata whose images are in one part; all if the metadata are not divided."""
    if part_of is None:
        return table
    rows = [row for row, path in enumerate(_paths(table, title)) if part_of.get(path) == part]
    lines = [table.lines[row] for row in rows] if table.lines else None
    return replace(table, frame=table.frame.iloc[rows].reset_index(drop=True), lines=lines)


def _paths(source: Source, title: str) -> list[str]:
    return [image["path"].removeprefix(f"{title}/") for image in source.frame[source.column(FILE_NAME, "file")]]


def _note_unused(names: Sequence[str], title: str) -> None:
    by_reason = {
        "images without a class": [name for name in names if is_image(name)],
        "files that are no images": [
            name for name in names if not is_image(name) and "/" in name and not name.lower().endswith(NO_SAMPLES)
        ],
    }
    for reason, left_out in by_reason.items():
        if left_out:
            example = f", such as {left_out[0]!r:.80}"
            sentence = f"{WHERE}: {title} holds {reason}{example}; these {len(left_out)} are left out."
            notify(Notice(sentence, INPUT_NOTE, WHERE).quoting(example))
