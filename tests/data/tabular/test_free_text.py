"""Sentences in a table keep their rows, whatever they begin with and however long they are."""

import pytest

from simdfl.data.loaders.frames import Roles, read_separated
from simdfl.errors import UserError
from simdfl.formats.earlier_data.tables import _read_separated

ROLES = Roles.of(None, None, None, None, None)


def texts_of(cells, separator=",", header=("text", "label"), read=read_separated):
    rows = [*([header] if header else []), *((cell, str(row % 2)) for row, cell in enumerate(cells))]
    raw = "".join(separator.join(row) + "\n" for row in rows).encode()
    return read(raw, "a.csv", ROLES, {}).frame.iloc[:, 0].tolist()


@pytest.mark.parametrize("later", ['"so is this', 'he said" no', 'it is 5"', "no other quote"])
def test_stray_quotes_in_a_tsv_file_are_text(later):
    cells = ["a plain one", '"this is open', "one between", later, "the last"]
    assert texts_of(cells, "\t") == cells


def test_a_quoted_cell_of_a_tsv_file_may_span_lines():
    assert texts_of(['"a\nb ""c"""', "d e"], "\t") == ['a\nb "c"', "d e"]


def test_stray_quotes_that_swallow_rows_are_refused_with_the_opening_line():
    with pytest.raises(UserError, match=r"a.csv:3: opens a quote"):
        texts_of(["a b", '"c d', "e f", 'g" h', "i j"])


@pytest.mark.parametrize("mark", ["# ", "// ", "% "])
@pytest.mark.parametrize("quote", ["", '"'])
def test_a_text_may_begin_like_a_comment(mark, quote):
    cells = [f"{mark * (row % 3 == 0)}text number {row}" for row in range(900)]
    assert texts_of([quote + cell + quote for cell in cells]) == cells


def test_a_quoted_first_row_is_no_comment():
    assert texts_of(['"# a b"', "c d", "e f", "g h"], header=()) == ["# a b", "c d", "e f", "g h"]


def test_a_row_of_numbers_can_be_commented_out():
    assert texts_of(["1.5", "# 2.5", "3.5"]) == [1.5, 3.5]


def test_a_stored_run_has_lost_such_rows():
    assert texts_of(["a b", "# c d", "e f"], read=_read_separated) == ["a b", "e f"]
    assert len(texts_of(["a b", '"c d', "e f", 'g" h', "i j"], "\t", read=_read_separated)) == 3


def test_the_separator_is_found_although_the_sample_ends_within_a_cell():
    cell = "\n".join(["so very good; not a bad film"] * 120)
    assert texts_of([f'"{cell}"'] * 60) == [cell] * 60


def test_a_numbered_label_names_the_cure_for_a_missing_header():
    rows = b"ham\tOk\nspam\tWin a prize\nham\tSee you\n"
    with pytest.raises(UserError, match="header: is missing"):
        read_separated(rows, "a.tsv", ROLES, {})
    source = read_separated(rows, "a.tsv", ROLES, {"header": True})
    with pytest.raises(UserError, match=r"params\.header: false"):
        source.column("0", "label")


def test_a_quoted_cell_is_no_comment_although_its_row_lacks_a_label():
    source = read_separated(b'text,label\na b,0\n"# c d",\n# e f,\ng h,1\n', "a.csv", ROLES, {})
    assert source.frame["text"].tolist() == ["a b", "# c d", "g h"]
