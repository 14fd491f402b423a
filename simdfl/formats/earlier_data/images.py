"""Images in tables and in folders, as they were read before ``AS_YIELDED``."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

import pandas as pd

from simdfl.data.files.folder_layout import (
    ClassFolders,
    Layout,
    layout_of_classes,
    layout_of_metadata,
    read_layout,
    splits_in,
)
from simdfl.data.files.folder_layout import is_image as is_named_as_image
from simdfl.data.libraries.yielded import ImageInMode
from simdfl.data.loaders.features import pixels_of
from simdfl.data.loaders.frames import Roles, Source
from simdfl.data.loaders.pixels import is_image, mode_of
from simdfl.formats.earlier_data.stored import StoredRun
from simdfl.formats.revisions import IMAGES_AS_STORED
from simdfl.rng import is_portable

READ_AS = {"I": "I;16", "HSV": "RGB", "YCbCr": "RGB", "LAB": "RGB"}
"""The modes of Pillow that were read as others: integers as 16 bits, however dark, and all colours as RGB."""


def read_pooled_layout(names: Sequence[str], title: str, class_folders: ClassFolders) -> Layout:
    """Return a folder's layout, in which metadata list one part, and no class is named as a split."""
    images = [name for name in names if is_named_as_image(name)]
    leaves = {tuple(name.split("/")[:-1]) for name in images}
    if class_folders == "outer" and len(leaves) > 1:
        return layout_of_classes(images, title, class_folders, splits_in(leaves))
    layout = read_layout(names, title, class_folders)
    if not layout.divided:
        return layout
    return layout_of_metadata(sorted({table for tables in layout.parts.values() for table in tables}), images=[])


def with_earlier_images(run: StoredRun, sources: list[Source], roles: Roles) -> tuple[list[Source], Roles]:
    """Return tables and roles from which today's readers get the pixels that a run got."""
    roles = roles.within(sources[0])
    features = roles.features_in(sources[0])
    images = [name for name in (*features, *roles.label) if any(_holds_images(one, name) for one in sources)]
    for name in images:
        as_arrays = run.is_before(IMAGES_AS_STORED) or name in roles.label
        sources = [_converted(source, name, as_arrays, is_portable(run.rng)) for source in sources]
    if set(images) & set(features) and not roles.features:  # columns beside images count only if they are chosen
        roles = replace(roles, features=[name for name in features if name in (*images, *roles.categorical)])
    return sources, roles


def _holds_images(source: Source, name: str) -> bool:
    return any(map(is_image, source.frame[source.column(name, "file")].dropna().head(1)))


def _converted(source: Source, name: str, as_arrays: bool, is_portable: bool) -> Source:
    def convert(cell: Any) -> Any:
        image = cell.image if isinstance(cell, ImageInMode) else cell  # the mode that a column states was unread
        if not as_arrays:
            mode = READ_AS.get(mode_of(image) or "")
            return ImageInMode(image, mode) if mode else image
        with suppress(OSError, TypeError, ValueError):  # a damaged image matters only in a row with a label
            return pixels_of(image, is_portable) if is_image(image) else image
        return image

    column = source.column(name, "file")
    frame = source.frame.copy(deep=False)
    frame[column] = pd.Series(list(map(convert, frame[column])), dtype=object)
    return replace(source, frame=frame)
