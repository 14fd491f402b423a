"""Tables as people save them give the same cells, or one sentence."""

import bz2
import gzip
import io
import zipfile

import numpy as np
import pandas as pd
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simdfl.data.tabular import read_matrix, read_table
from simdfl.data.tabular.units import BITS_PER_SECOND, SECONDS, scale, split_unit
from simdfl.errors import UserError

PLAIN = "city,rtt,loss\nZürich,1.5,0\nNew York,1200.25,\nOslo,-3,2\n"
FRAME = pd.DataFrame({"city": ["Zürich", "New York", "Oslo"], "rtt": [1.5, 1200.25, -3], "loss": [0, None, 2]})


def zipped(content, *names):
    with zipfile.ZipFile(buffer := io.BytesIO(), "w") as archive:
        for name in names:
            archive.writestr(name, content)
    return buffer.getvalue()


FORMS = {
    "plain": PLAIN.encode(),
    "bom and crlf": PLAIN.replace("\n", "\r\n").encode("utf-8-sig"),
    "utf-16 with tabs": PLAIN.replace(",", "\t").encode("utf-16"),
    "german spreadsheet": "city;rtt;loss\rZürich;1,5;0\rNew York;1.200,25;\rOslo;-3;2".encode("cp1252"),
    "stated separator": ("sep=|\n" + PLAIN.replace(",", "|")).encode(),
    "titles": ("Pings of May, second try\n\n" + PLAIN + "\nTotal,1198.75,2\nMeasured from home\n").encode(),
    "metadata": ("Exported,2024-05-01,\n,,\n" + PLAIN).encode(),
    "comments": ("# measured, twice, at home\n" + PLAIN.replace("Oslo", "# late\nOslo")).encode(),
    "margins": "".join(f",{line},\n" for line in PLAIN.splitlines()).encode(),
    "quotes": '"city", "rtt", "loss"\nZürich, 1.5, 0\n"New York", "1,200.25", NA\nOslo, −3, 2\n'.encode(),
    "blanks": 'city  rtt loss\nZürich 1.5 0\n"New York" 1200.25 ?\nOslo -3 2\n'.encode(),
    "markdown": ("|city|rtt|loss|\n|---|--:|---|\n|Zürich|1.5|0|\n|New York|1 200.25||\n|Oslo|-3|2|").encode(),
    "joined": PLAIN.replace("Oslo", "city,rtt,loss\nOslo").encode(),
    "gzip": gzip.compress(PLAIN.encode()),
    "bzip2": bz2.compress(PLAIN.encode()),
    "zip": zipped(PLAIN, "a.csv"),
    "parquet": FRAME.to_parquet(),
}


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("expect", [(), ("rtt",)])
def test_every_form_gives_the_same_table(form, expect):
    frame = read_table(FORMS[form], "x.csv", expect=expect).frame()
    assert list(frame) == list(FRAME)
    assert frame["city"].tolist() == FRAME["city"].tolist()
    np.testing.assert_array_equal(frame[["rtt", "loss"]], FRAME[["rtt", "loss"]])


@pytest.mark.parametrize(("form", "notes"), [("plain", 0), ("comments", 0), ("titles", 3), ("joined", 1)])
def test_rows_that_are_left_out_are_told(form, notes):
    assert len(read_table(FORMS[form], "x.csv").notes) == notes


@pytest.mark.parametrize(
    ("text", "columns", "rows"),
    [
        ("1.5,2,a\n3,4,b\n5,6,a\n", ["0", "1", "2"], 3),
        ("a,?,1\nb,2,1\nc,3,0\n", ["0", "1", "2"], 3),
        ("# x y\n1 2\n3 4\n", ["x", "y"], 2),
        (",0,1\n0,5,6\n1,7,8\n", ["", "0", "1"], 2),
        ('"x" "y"\n"1" 5 6\n"2" 7 8\n', ["", "x", "y"], 2),
        ("to,rtt\n,ms\na,1\nb,2\n", ["to", "rtt (ms)"], 2),
        ("x,x\n1,2\n", ["x", "x.1"], 1),
        ("speed\n1,5\n2,5\n", ["speed"], 2),
    ],
)
def test_headers(text, columns, rows):
    table = read_table(text.encode(), "x.csv")
    assert (table.columns, len(table)) == (columns, rows)


@pytest.mark.parametrize(
    ("text", "last"),
    [
        ("57 -13,38 18\n27 -0,32 26\n", ["27", "-0,32", "26"]),
        ("region\nNew York\nLos Angeles\n", ["Los Angeles"]),
        pytest.param(f"x,y\n{'a' * 90_000}!,1\nb\\\\,2\n", ["b\\\\", "2"], id="long word"),
        ("x,y\n1,\x1f7\n", ["1", "7"]),
        ("1,5\n2,5\n", ["2", "5"]),
        ("New York 0\tNew York 1\nNew York 0\tNew York 2\n", ["New York 0", "New York 2"]),
        ("x\ty\n[1, 3, 4]\ta|b\n[5, 9, 2]\tb\n[5, 2, 5]\ta\n", ["[5, 2, 5]", "a"]),
        ("x;y\n" + '1,5;"a\nb, c"\n' * 3, ["1,5", "a\nb, c"]),
        ('x,y\n1, "he said, ""so"""\n', ["1", 'he said, "so"']),
        ("sep=§\nx§y\n1§a,b\n", ["1", "a,b"]),
    ],
)
def test_marks_within_cells_do_not_separate_them(text, last):
    assert [cells[-1] for cells in read_table(text.encode(), "x.csv").cells] == last


@pytest.mark.parametrize(
    "encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32", "cp1252"]
)
@pytest.mark.parametrize("cell", ["Zürich", "... ° ...", "± ---", "“a”", "µs naïve Ærø"])
def test_short_texts_keep_their_letters_in_every_encoding(cell, encoding):
    assert read_table(f"x,y\n1,{cell}\n".encode(encoding), "x.csv").texts(1) == [cell]


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("a\tb\n1,234\t0,5\n", 1.234),
        ("a\tb\n1,234\t0.5\n", 1234),
        ("a,b\n1.234,5\n", 1.234),
        ("a;b\n1.234;0,5\n", 1234),
    ],
)
def test_other_cells_decide_what_a_mark_means(text, value):
    assert read_table(text.encode(), "x.csv").numbers(0).tolist() == [value]


@pytest.mark.parametrize(
    ("raw", "sentence"),
    [
        (b"a\tb\n7\t1\n1,234\t5\n", "x.csv:3.*ambiguous"),
        (b"a;b\n1.234;5\n", "x.csv:2.*ambiguous"),
        (b"a,b\n1,2\n3,4\n#DIV/0!,5\n", "x.csv:4.*no number"),
        (b"a,b\n1,2\n3,4,5\n6,7\n", "x.csv:3.*3 cells"),
        (b"a,b,c\n1,2,3\n4,5\n6,7,8\n", "x.csv:3.*2 cells"),
        (b"a,b\n", "no rows"),
        (b"\n", "empty"),
        (gzip.compress(PLAIN.encode())[:-9], "unpacked"),
        (zipped("", "[Content_Types].xml", "xl/workbook.xml"), "CSV"),
        (bytes(range(256)), "no text"),
    ],
)
def test_what_is_unclear_or_damaged_is_one_sentence(raw, sentence):
    with pytest.raises(UserError, match=sentence):
        read_table(raw, "x.csv").frame()


def test_units_stand_in_the_header_or_in_the_cells():
    assert split_unit("Uplink (MB/s)", BITS_PER_SECOND) == ("uplink", 8e6)
    assert split_unit("up_kbit_s", BITS_PER_SECOND) == ("up", 1e3)
    table = read_table(b"rtt\n5\n0.2 s\n7ms\n", "x.csv")
    assert table.numbers(0, scale(SECONDS, 1e-3)).tolist() == pytest.approx([0.005, 0.2, 0.007])


@pytest.mark.parametrize(
    "text",
    [
        "0 1 2\n3 0 4\n5 6 0",
        ",b,a,c\na,1,0,2\nb,0,3,4\nc,6,5,0",
        "a;b;c\n0;1;2\n3;0;4\n5;6;0",
        "Title\nx,0,1,2\ny,3,0,4\nz,5,6,0",
    ],
)
def test_a_matrix_is_read_in_the_order_of_its_rows(text):
    matrix = read_matrix(text, "x")
    assert np.column_stack([matrix.numbers(i) for i in range(3)]).tolist() == [[0, 1, 2], [3, 0, 4], [5, 6, 0]]


PIECES = [*',;\t| \n\n\n"#.-%', "1", "0", "234", "a", "NA", "e9", "ms", "sep=", "Total", "---", "é", "\0", "inf"]


@settings(max_examples=200, derandomize=True, deadline=None, database=None)
@given(st.binary(max_size=40) | st.lists(st.sampled_from(PIECES), max_size=40).map(lambda p: "".join(p).encode()))
def test_any_bytes_give_a_table_or_one_sentence(raw):
    try:
        read_matrix(raw.decode(errors="replace"), "x")
        table = read_table(raw, "x")
        numbers = [table.numbers(i) for i in range(len(table.columns)) if table.is_numeric(i)]
    except UserError as error:
        assert str(error).startswith("x:")  # noqa: PT017
    else:
        assert len(table) > 0
        assert all(len(column) == len(table) for column in [*table.cells, *numbers])
