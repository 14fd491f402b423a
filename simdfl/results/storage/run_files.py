"""Which files in a run folder simdfl has written, and how another run's files take their place.

The folder may be a stranger's. Files are found by walking it without following links, never by a name that it
states, so nothing outside it is read, written or deleted.
"""

import os
import re
from contextlib import suppress
from pathlib import Path

from simdfl.errors import UserError
from simdfl.inputs.named_files import INPUTS, map_texts
from simdfl.results.metrics.columns import TABLES
from simdfl.results.storage.examples import EXAMPLES
from simdfl.results.storage.publication import PUBLISHED_FILES
from simdfl.results.storage.tables import PROVENANCE
from simdfl.scenario.load import read_text
from simdfl.scenario.parsing.locate import read_tree

SCENARIO, SUMMARY, TRACE = "scenario.yaml", "summary.txt", "trace.txt"
NAMES = {
    PROVENANCE,
    SCENARIO,
    SUMMARY,
    TRACE,
    EXAMPLES,
    *PUBLISHED_FILES,
    *(f"{name}.parquet" for name in TABLES),
}
OF_EACH_RUN = re.compile(r"leakage-\d+\.npy|perfetto-.+\.json\.gz")
GENERATOR = b'<meta name="generator" content="simdfl '
"""What a report and a replay have in their first `HEAD_BYTES`."""
HEAD_BYTES = 2048
FIGURE_SUFFIXES = (".svg", ".png", ".csv")
"""A report writes each figure in all these forms."""


def replace_run(folder: Path, new: Path) -> None:
    """Move the files of `new` into a folder, and delete all others that simdfl has written there.

    Deleting comes first, so that an interruption never leaves samples beside a scenario that denies them.
    """
    files = _files_in(new)
    for file in written_files(folder) - files:
        (folder / file).unlink()
        for parent in file.parents[:-1]:
            with suppress(OSError):  # it holds more
                (folder / parent).rmdir()
    for file in sorted(files, key=lambda file: file != Path(PROVENANCE)):
        for parent in reversed(file.parents[:-1]):
            if (folder / parent).is_symlink():
                (folder / parent).unlink()
            (folder / parent).mkdir(exist_ok=True)
        (new / file).replace(folder / file)


def written_files(folder: Path) -> set[Path]:
    """Return the relative paths of a run's results, its copies of input files, and its reports and replays."""
    files = _files_in(folder)
    on_top = {file for file in files if len(file.parts) == 1}
    results = {file for file in on_top if file.name in NAMES or OF_EACH_RUN.fullmatch(file.name)}
    named = _texts_in(folder / SCENARIO)
    copies = {file for file in files if file.parts[0] == INPUTS and file.as_posix() in named}
    pages = {file for file in on_top if _is_page(folder / file)}
    beside_pages = {Path(name, "figures") for name in ("report", *(page.stem for page in pages))}
    figures = {file for file in files if file.parent in beside_pages and _is_figure(file, files)}
    return results | copies | pages | figures


def _files_in(folder: Path) -> set[Path]:
    return {Path(place, name).relative_to(folder) for place, _, names in os.walk(folder) for name in names}


def _is_plain_file(path: Path) -> bool:
    return not path.is_symlink() and path.is_file()


def _texts_in(scenario: Path) -> set[str]:
    """Return all texts among the values of a scenario file; none if it is damaged."""
    texts: set[str] = set()
    if _is_plain_file(scenario):
        with suppress(UserError):
            map_texts(read_tree(read_text(scenario), SCENARIO).value, texts.add)
    return texts


def _is_page(path: Path) -> bool:
    if path.suffix not in (".html", ".htm") or not _is_plain_file(path):
        return False
    with suppress(OSError), path.open("rb") as file:
        return GENERATOR in file.read(HEAD_BYTES)
    return False


def _is_figure(file: Path, files: set[Path]) -> bool:
    return file.suffix in FIGURE_SUFFIXES and all(file.with_suffix(one) in files for one in FIGURE_SUFFIXES)
