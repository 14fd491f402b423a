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
from simdfl.data.tabular import layout, numerals, read_table
from simdfl.data.tabular.cells import read_grid
from simdfl.data.tabular.rows import SAMPLE_ROWS, split_rows
from simdfl.errors import UserError
from simdfl.inputs import named_files
from simdfl.rng import Rng
from simdfl.scenario.from_python import load_given

HEAD_LINES = 2 * SAMPLE_ROWS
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
    forms, n_rows = rng.choice(FORMS, 3), HEAD_LINES + 2 * SAMPLE_ROWS
    table = [[form.format(*rng.integers(1, 9, 2)) for form in forms] for _ in range(n_rows)]
    places = [3, *range(HEAD_LINES - 3, HEAD_LINES + 3), HEAD_LINES + 50, HEAD_LINES + 99, n_rows - 2, n_rows - 1]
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


@pytest.mark.parametrize("seeds", [range(20), pytest.param(range(20, 1000), marks=pytest.mark.slow)])
def test_a_long_table_is_read_as_a_short_one(seeds, monkeypatch):
    for seed in seeds:
        text = drawn_text(seed)
        found = or_error(everything, text)
        with monkeypatch.context() as patch:
            patch.setattr(layout, "_to_examine", lambda grid, *_: np.ones(len(grid.lines), bool))
            assert found == or_error(everything, text), seed


@pytest.mark.parametrize("seeds", [range(20), pytest.param(range(20, 1000), marks=pytest.mark.slow)])
def test_pyarrow_splits_as_the_standard_library_and_converts_as_python(seeds):
    for seed in seeds:
        text = drawn_text(seed).replace('"open', "open").replace("\x1f", "")
        text = text.replace("\t", " ") if seed % 2 and '"a' not in text else text
        table = or_error(read_table, text.encode(), "t.csv")
        if isinstance(table, str):
            continue
        grid = read_grid(text, table.separator, 3, "t.csv")
        assert grid.rows(grid.lines > 0) == list(split_rows(text, table.separator, "t.csv")), seed
        mark = numerals.decimal_mark({cell for cells in table.cells for cell in cells}, table.separator)
        for column, cells in enumerate(table.cells):
            try:
                expected = [numerals.read(cell, lambda mark=mark: mark) for cell in cells]
            except ValueError:
                assert isinstance(or_error(table.numbers, column), str), seed
            else:
                np.testing.assert_array_equal(table.numbers(column), expected)


@pytest.mark.parametrize("style", [{}, {"sep": ";", "decimal": ","}, {"quoting": 1, "lineterminator": "\r\n"}])
def test_plain_numbers_are_exact_and_never_reach_python(style, monkeypatch):
    values = Rng(1).stream("table").normal(size=(8000, 2))
    values[5000, 0] = np.nan
    table = read_table(pd.DataFrame(values, columns=["a", "b"]).to_csv(index=False, **style).encode(), "t.csv")
    asked, read = [], numerals.read
    monkeypatch.setattr(numerals, "read", lambda cell, *more: asked.append(cell) or read(cell, *more))
    np.testing.assert_array_equal(table.frame(), values)
    assert asked == [""]


def test_a_cell_of_two_lines_moves_the_lines_below():
    rows = f"1,{'a' * 300}\n" * 500
    assert read_table(f'"A\ntitle"\nx,y\n{rows}'.encode(), "t.csv").lines[-1] == 503
    assert read_table(f'x,y\n{rows}2,"b\nc"\n{rows}'.encode(), "t.csv").lines[-1] == 1003


@pytest.mark.parametrize(
    ("row", "sentence"),
    [
        ("1,2,3", "has 3 cells"),
        ("1", "has 1 cells"),
        ('1,"a', "opens a quote"),
        ("x,a", "in the column 'x', 'x'"),
    ],
)
def test_a_wrong_row_amid_many_is_refused_with_its_line(row, sentence):
    rows = "1,a\n" * 500
    with pytest.raises(UserError, match=f"t.csv:502: {sentence}"):
        read_table(f"x,y\n{rows}{row}\n{rows}".encode(), "t.csv").numbers(0)


def test_a_cell_beyond_the_header_is_never_dropped():
    rows = "1,a,\n" * 500
    with pytest.raises(UserError, match=r"t.csv:502: has 3 cells"):
        read_table(f"x,y\n{rows}1,a,b\n{rows}".encode(), "t.csv")


def test_rows_amid_many_are_left_out_or_filled_up_in_their_place():
    rows = "1,a,\n" * 500
    table = read_table(f"x,y,\n{rows}# a,b,c\nx,y,\n,,\n---,---,---\n2,b\n{rows}".encode(), "t.csv")
    assert table.numbers(0).tolist() == [1] * 500 + [2] + [1] * 500
    assert table.lines[499:502] == [501, 506, 507]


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


@pytest.mark.parametrize("every", [3, 400])
def test_cells_keep_their_order_around_many_or_few_odd_lines(every, monkeypatch):
    monkeypatch.setattr("simdfl.data.tabular.cells.PIECE_BYTES", 1000)
    rows = [f"{row},ü{row}" + ("" if row % every else ",\n# a note") for row in range(1, 1300)]
    table = read_table("\n".join(["number,word", *rows]).encode(), "t.csv")
    assert table.numbers(0).tolist() == list(range(1, 1300))
    assert table.texts(1) == [f"ü{row}" for row in range(1, 1300)]
    assert table.lines == [row + 1 + (row - 1) // every for row in range(1, 1300)]
