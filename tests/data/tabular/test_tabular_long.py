"""Long tables give what reading them cell by cell gives, and files beyond the limit are refused unread."""

from __future__ import annotations

import bz2
import gzip
import io
import lzma
import os
import tracemalloc
import zipfile

import numpy as np
import pandas as pd
import pyarrow as pa
import pytest
from pyarrow import parquet

from simdfl.data.files.packing import unpack
from simdfl.data.files.sizes import check_size
from simdfl.data.tabular import bulk, layout, numerals, read_table
from simdfl.errors import UserError
from simdfl.inputs import named_files
from simdfl.rng import Rng
from simdfl.scenario.from_python import load_given

CELLS = [
    *("", "NA", "-", "nan", "-inf", "1e999", "nan(1)", "+1", "+-1", "-0", "1.", ".5", ".", "1.e2", "1e", "0x1F"),
    *("1.234", "012.345", "0.5", '"1,234"', '"0,5"', '"1,234.5"', "1_000", "1 000", "−2", "١٢", "5 ms", "1d2"),
    *(
        " 7 ",
        "\xa07",
        "\x1f7",
        '"7"',
        ' "7"',
        '"7" ',
        '"a""b"',
        'a"b',
        '"a"b"c"',
        '"a\nb"',
        '"open',
        "#1",
        "total",
    ),
]
LINES = ["", " ", "@@", "# note", "# a@b@c", "a@b@c", "---@---@---", "1@2", "1@2@3@", "total@1@2", "The end@@"]
FORMS = ["{0}", "{0}.{1}", "{0}.{1}25", '"{0},{1}"', '"{0},{1}25"', "w{1}", "-{0}e-{1}", ""]


def drawn_text(seed):
    rng = Rng(seed).stream("table")
    forms, n_rows = rng.choice(FORMS, 3), bulk.HEAD_LINES + 20
    table = [[form.format(*rng.integers(1, 9, 2)) for form in forms] for _ in range(n_rows)]
    places = [3, *range(bulk.HEAD_LINES - 3, bulk.HEAD_LINES + 3), n_rows - 2, n_rows - 1]
    for row in rng.choice(places, rng.integers(4)):
        table[row][rng.integers(3)] = str(rng.choice(CELLS))
    lines = ["@".join(cells) for cells in table]
    for row in rng.choice(places, rng.integers(3)):
        lines[row] = str(rng.choice(LINES))
    top = str(rng.choice(["", "a@b@c\n", "a@b@c\n", "A title\n\na@b@c\nms@s@kg\n"]))
    return (top + "\n".join(lines) + "\n" * rng.integers(3)).replace("@", rng.choice(list(",;\t")))


def or_error(read, *arguments):
    try:
        return read(*arguments)
    except UserError as error:
        return str(error)


def everything(text):
    table = read_table(text.encode(), "t.csv")
    asked = (table.texts, table.is_numeric, table.words, lambda column: table.numbers(column).tobytes())
    columns = [or_error(ask, column) for column in range(len(table.columns)) for ask in asked]
    return table.columns, table.lines, table.notes, table.title, columns


@pytest.mark.parametrize("seeds", [range(40), pytest.param(range(40, 2000), marks=pytest.mark.slow)])
def test_a_long_table_is_read_as_a_short_one(seeds, monkeypatch):
    for seed in seeds:
        text, found = drawn_text(seed), []
        for characters in (0, len(text)):
            monkeypatch.setattr(layout, "LONG_CHARACTERS", characters)
            found.append(or_error(everything, text))
        assert found[0] == found[1], seed


@pytest.mark.parametrize("style", [{}, {"sep": ";", "decimal": ","}, {"quoting": 1, "lineterminator": "\r\n"}])
def test_plain_numbers_are_exact_and_never_reach_python(style, monkeypatch):
    values = Rng(1).stream("table").normal(size=(8000, 2))
    values[5000, 0] = np.nan
    table = read_table(pd.DataFrame(values, columns=["a", "b"]).to_csv(index=False, **style).encode(), "t.csv")
    asked, read = [], numerals.read
    monkeypatch.setattr(numerals, "read", lambda cell, *more: asked.append(cell) or read(cell, *more))
    np.testing.assert_array_equal(table.frame(), values)
    assert not asked
    assert isinstance(table.cells[0], bulk.Cells)


def test_a_cell_of_two_lines_moves_the_lines_below():
    rows = f"1,{'a' * 300}\n" * 500
    assert read_table(f'x,y\n{rows}2,"b\nc"\n{rows}'.encode(), "t.csv").lines[-1] == 1003


def zipped(raw):
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("t.csv", raw)
    return packed.getvalue()


def as_parquet(raw):
    return pd.DataFrame({"a": np.frombuffer(raw)}).to_parquet()


@pytest.mark.parametrize("pack", [bytes, gzip.compress, lzma.compress, zipped, as_parquet])
def test_the_unpacked_size_is_known_from_the_metadata(pack):
    packed = pack(bytes(80_000))
    check_size(io.BytesIO(packed), "t", 80_000)
    with pytest.raises(UserError, match="limit"):
        check_size(io.BytesIO(packed), "t", 79_999)


def test_content_of_unstated_size_is_measured_before_it_is_kept(monkeypatch):
    monkeypatch.setattr("simdfl.data.files.packing.KEPT_BYTES", 1000)
    packed = bz2.compress(bytes(10**6)) * 30
    tracemalloc.start()
    refusal, (_, peak_bytes) = or_error(unpack, packed, "t", 29 * 10**6), tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert "29 MB" in refusal
    assert peak_bytes < 15 * 10**6
    assert unpack(bz2.compress(b"abc" * 999), "t") == b"abc" * 999


def test_a_text_that_parquet_stores_once_counts_for_each_row():
    column, file = pa.DictionaryArray.from_arrays([0] * 30_000, ["x" * 100_000]), io.BytesIO()
    parquet.write_table(pa.table({"a": column}), file, store_schema=False)
    with pytest.raises(UserError, match="2 GB"):
        read_table(file.getvalue(), "t.parquet")


@pytest.mark.parametrize(
    "key", ["learning.dataset", "learning.dataset.params.test_file", "peers.table", "network.latency"]
)
def test_a_file_beyond_the_limit_is_not_even_hashed(key, tmp_path, monkeypatch):
    file = tmp_path / "large.csv"
    file.touch()
    os.truncate(file, 2_200_000_000)
    monkeypatch.delattr(named_files, "_identify")
    with pytest.raises(UserError, match="limit is 2 GB"):
        load_given({"learning.dataset": "table"}, {key: file}, None, None)
