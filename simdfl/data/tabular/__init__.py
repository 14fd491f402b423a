"""Tables as people save them: any separator and encoding, with titles, comments and numbers of any locale.

What can be read in two ways is refused with a sentence that names the line. Rows that are left out are listed in
the table's ``notes``.

``rows`` finds the separator, ``quotes`` deals with stray quotes, ``cells`` splits the text, and ``layout`` tells
the table from what surrounds it.

It may import ``files`` and the bottom layer of simdfl.
"""

from simdfl.data.tabular.layout import read_table
from simdfl.data.tabular.matrix import read_matrix
from simdfl.data.tabular.table import Table, from_columns, key_of

__all__ = ["Table", "from_columns", "key_of", "read_matrix", "read_table"]
