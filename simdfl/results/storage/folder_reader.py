"""Read the tables of a run or a sweep from its folder, which may come from an untrusted party."""

import json
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pyarrow as pa
from pyarrow import parquet

from simdfl.errors import SimdflError, UserError, on_one_line, printable
from simdfl.formats.tables import (
    NO_REPLAY,
    RENAMED,
    RUN_V1,
    completed,
    completed_runs,
    may_lack,
    provenance_of_v1,
)
from simdfl.results.metrics.columns import RUN_COLUMNS, TABLES
from simdfl.results.metrics.run_metrics import run_figures
from simdfl.results.storage.examples import EXAMPLES, read_examples
from simdfl.results.storage.leakage import image_file, read_images
from simdfl.results.storage.tables import (
    FORMAT,
    OTHER_FIGURES,
    PROVENANCE,
    UNFINISHED,
    RunTables,
    SweepTables,
    to_frame,
)
from simdfl.scenario.load import read_text

CONTROLS = r"[^\PC\n\t]"
"""Characters that would not only be shown."""


def read_folder(path: Path, *, unfinished: bool = False) -> RunTables | SweepTables:
    """Read the tables of a run's or a sweep's folder; with `unfinished`, also those of an interrupted sweep.

    Raises
    ------
    UserError
        If the folder does not exist, holds neither, or holds a damaged table.
    """
    if not path.is_dir():
        raise UserError(f"{path}: no such folder; give one that 'simdfl run' or 'simdfl sweep' has written")
    if os.path.lexists(path / PROVENANCE):
        return _read_run(path)
    if os.path.lexists(path / "runs.parquet"):
        runs, steps = completed_runs(to_frame(_read(path, "runs"))), to_frame(_read(path, "steps"))
        if renamed := [name for name in RENAMED if name in runs]:
            runs.attrs[OTHER_FIGURES] = renamed
        return SweepTables(runs.attrs.get("sweep", path.resolve().name), runs, steps)
    if os.path.lexists(path / "sweep.json"):
        if unfinished and os.path.lexists(path / UNFINISHED / "points.csv"):  # written last
            _refuse_link(path / UNFINISHED)
            return read_folder(path / UNFINISHED)
        raise UserError(f"{path}: the sweep is unfinished; the same 'simdfl sweep' command continues it")
    raise UserError(f"{path}: holds neither a run nor a sweep; give a folder that 'simdfl run' has written")


def _read_run(path: Path) -> RunTables:
    provenance = _read_provenance(path / PROVENANCE)
    is_first = provenance["format"] == RUN_V1
    absent = {name for name in may_lack(provenance["format"]) if not os.path.lexists(path / f"{name}.parquet")}
    stored = {name: _read(path, name) for name in TABLES if name not in absent}
    tables = {name: completed(stored.get(name), [*RUN_COLUMNS, *TABLES[name]]) for name in TABLES}
    if is_first:
        _refuse_link(path / "scenario.yaml")
        scenario_text = read_text(path / "scenario.yaml")
        provenance = _printable(provenance_of_v1(provenance, tables, scenario_text, run_figures))
    images = {}
    for number, run in enumerate(provenance["runs"]):
        if os.path.lexists(file := image_file(path, number)):
            _refuse_link(file)
            images[run] = read_images(file)
    _refuse_link(path / EXAMPLES)
    examples = read_examples(path / EXAMPLES) if (path / EXAMPLES).exists() else None
    return RunTables(provenance, tables, images, examples, NO_REPLAY if is_first else "")


@contextmanager
def reading(folder: Path) -> Iterator[None]:
    """Refuse a folder that holds something that simdfl does not write, whatever error that causes."""
    try:
        yield
    except SimdflError:
        raise
    except Exception as error:
        raise UserError(
            f"{folder}: holds what this version of simdfl does not write ({error!r:.200}); run the scenario again"
        ) from error


def main_run(path: Path) -> str:
    """Return the name of the run whose chain and weights a run folder keeps."""
    return str(next(iter(_read_provenance(path / PROVENANCE)["runs"])))


def _refuse_link(file: Path) -> None:
    """Refuse a link: in an untrusted folder it can lead to the reader's own files."""
    if file.is_symlink():
        raise UserError(f"{file}: is a link, and simdfl follows none in a folder of results; put the file there")


def _read_provenance(path: Path) -> dict[str, Any]:
    _refuse_link(path)
    try:
        provenance: dict[str, Any] = json.loads(path.read_text(encoding="utf-8"))
        known = provenance["format"] in (FORMAT, RUN_V1)
    except (ValueError, KeyError, TypeError, OSError) as error:
        raise UserError(f"{path}: cannot be read; run the scenario again") from error
    if not known:
        raise UserError(f"{path}: was written by another version of simdfl, in a later format; upgrade simdfl")
    return _printable(provenance)


def _printable(value: Any) -> Any:
    """Return a value from an untrusted file with texts that do nothing in a terminal."""
    if isinstance(value, dict):
        return {printable(name): _printable(item) for name, item in value.items()}
    if isinstance(value, list):
        return [_printable(item) for item in value]
    return on_one_line(value) if isinstance(value, str) else value


def _read(path: Path, name: str) -> pa.Table:
    from pyarrow import compute

    file = path / f"{name}.parquet"
    _refuse_link(file)
    try:
        with pa.OSFile(str(file)) as opened:  # pyarrow takes a name such as hdfs:run for a reason to load code
            table = parquet.ParquetFile(opened).read()
        columns = {
            printable(name): column
            if pa.types.is_primitive(column.type) or pa.types.is_null(column.type)
            else compute.replace_substring_regex(column.cast(pa.string()), CONTROLS, "?")
            for name, column in zip(table.column_names, table.columns)
        }
        about = {key: _printable(json.loads(text)) for key, text in (table.schema.metadata or {}).items()}
        if isinstance(about.get(b"pandas"), dict):  # names of several levels would be read as Python, escapes too
            about[b"pandas"] |= {"index_columns": [], "column_indexes": []}
        return pa.table(columns, metadata={key: json.dumps(value) for key, value in about.items()})
    except (OSError, ValueError, pa.ArrowException) as error:
        raise UserError(f"{file}: is missing or damaged; run the scenario again") from error
