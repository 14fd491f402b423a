"""A parameter that names a table's column means that column, or none."""

import numpy as np
import pytest

from simdfl.data.loaders.tables import load_table
from simdfl.errors import UserError

ROWS = "".join(f"{row / 2},{row % 2},{row % 3}\n" for row in range(12))


def classes(folder, header, label):
    (folder / "t.csv").write_text(header + ROWS)
    return load_table(np.random.default_rng(0), folder, file="t.csv", label=label).n_classes


@pytest.mark.parametrize("header", ["", "a,b,c\n"])
def test_negative_numbers_count_from_the_end(tmp_path, header):
    assert [classes(tmp_path, header, label) for label in (-1, -2)] == [3, 2]
    with pytest.raises(UserError, match="no column"):
        classes(tmp_path, header, -4)


def test_a_spelling_that_fits_two_columns_is_refused(tmp_path):
    assert classes(tmp_path, "a,CD4+,CD4-\n", "CD4-") == 3
    with pytest.raises(UserError, match="no column"):
        classes(tmp_path, "a,CD4+,CD4-\n", "cd4-")
