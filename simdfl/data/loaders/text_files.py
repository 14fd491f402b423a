"""Reading text from users' files: plain text, or the text fields of records."""

import io
import json
from collections.abc import Iterable
from pathlib import Path, PurePath

from simdfl.data.doubts import refuse_guess
from simdfl.data.files.documents import BREAK, FORMS, text_fields, text_of
from simdfl.data.files.packing import beginning_of, decode, unpack
from simdfl.data.files.parquet import is_parquet, read_parquet
from simdfl.data.files.records import Record, holds_records, read_records
from simdfl.data.labels import listed
from simdfl.data.sites import Files, by_site
from simdfl.data.splitting import note_unused
from simdfl.data.tabular import read_table
from simdfl.errors import UserError
from simdfl.inputs.named_files import NamedFile, named_file
from simdfl.notices import INPUT_NOTE, notify

WHERE = "learning.dataset.params"


def read_texts(files: Files, fields: str | list[str] | None, folder: Path) -> dict[str, bytes]:
    """Return the text of each file by its site's name; that of records is in UTF-8.

    With an empty list of `fields`, JSON in a ``.txt`` file is prose, and so is a ``.json`` file without records.

    Raises
    ------
    UserError
        If a file cannot be read, or a record has no text.
    """
    named = by_site(files)
    if not named:
        raise UserError(f"{WHERE}.file: lists no file; name at least one")
    chosen = [fields] if isinstance(fields, str) else fields
    return {site: _read(named_file(file, f"{WHERE}.file", folder), chosen) for site, file in named.items()}


def _read(file: NamedFile, chosen: list[str] | None) -> bytes:
    fields, is_prose = chosen or [], chosen == []
    name, raw = file.name, unpack(file.read(), file.name)
    endings = set(PurePath(name.lower()).suffixes)
    if is_parquet(raw):
        return _joined(enumerate(read_parquet(raw, name, lambda table: table.to_pylist()), 1), name, fields)
    is_json = holds_records(beginning_of(io.BytesIO(raw), name), name)
    if is_json and not (is_prose and ".txt" in endings):
        return _joined(read_records(decode(raw, name), name), name, fields)
    if endings & {".csv", ".tsv"}:
        separator = None if b";" in raw.partition(b"\n")[0] else "\t" if ".tsv" in endings else ","
        table = read_table(raw, name, separator=separator, expect=fields or [form[-1] for form in FORMS])
        for note in table.notes:
            notify(note, INPUT_NOTE, "learning.dataset")
        return _joined(
            zip(table.lines, (dict(zip(table.columns, row)) for row in zip(*table.cells))), name, fields
        )
    if ".json" in endings and not is_prose:
        if not fields and (texts := _listed_texts(decode(raw, name))):
            return _joined(enumerate(({"text": text} for text in texts), 1), name, [])
        refuse_guess(
            f"{name}: holds neither records nor a list of texts; save it as .jsonl, an object on each line, or "
            f"set {WHERE}.fields to [] to train on its JSON syntax"
        )
    if fields:
        note_unused("fields", f" on {name}, which holds no records")
    return raw


def _listed_texts(text: str) -> list[str]:
    """Return the texts of a JSON array that holds nothing else; none for any other content."""
    try:
        value = json.loads(text)
    except ValueError, RecursionError:
        return []
    return value if isinstance(value, list) and all(isinstance(one, str) for one in value) else []


def _joined(records: Iterable[tuple[int, Record]], name: str, chosen: list[str]) -> bytes:
    texts, keys = [], set[str]()
    for line, record in records:
        fields = [field for field in chosen if field in record] if chosen else text_fields(record)
        if not fields:
            raise UserError(
                f"{name}:{line}: has the fields {listed(list(record))}, and not "
                f"{listed(chosen) or 'text, messages, or instruction and output'}; name those that hold the text "
                f"in {WHERE}.fields"
            )
        keys.update(record)
        texts.append(text_of(record, fields, f"{name}:{line}"))
    if unknown := [field for field in chosen if field not in keys]:
        raise UserError(f"{WHERE}.fields: no record of {name} has {listed(unknown)}; use {listed(sorted(keys))}")
    if empty := texts.count(""):
        notify(
            f"{name}: {empty} of the {len(texts)} records have no text, and are left out.",
            "empty_records",
            "learning.dataset",
        )
    return BREAK.join(filter(None, texts)).encode()
