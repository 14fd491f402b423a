"""What a scenario asks of its data before a run: whether the samples will be sparse, and of which scale."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Literal

import numpy as np

from simdfl.data.loaders.bag_of_words import are_texts
from simdfl.data.loaders.containers import in_usual_form
from simdfl.data.loaders.own_arrays import PARTS, is_pair, is_pairs
from simdfl.data.loaders.tables import is_tables
from simdfl.data.sites import by_site
from simdfl.data.sparse_rows import SparseRows, is_sparse
from simdfl.inputs.named_files import NamedFile
from simdfl.notices import collecting

Sparse = Literal["texts", "unit_rows", "matrix"]
"""``unit_rows`` is a matrix with no row longer than 1, as tf-idf makes it."""
ROUNDING = 1e-3


def sparse_kind(data: Any, params: Mapping[str, Any]) -> Sparse | None:
    """Return what sparse samples some data in memory give, or with None the files in a table's `params`.

    Returns
    -------
    kind : str or None
        None for dense samples, and for data that cannot be read: their reader tells what is wrong.
    """
    with suppress(Exception), collecting():  # the parameters are still unchecked
        data = in_usual_form(data)
        if data is None or is_tables(data):
            return "texts" if _has_text_columns(data, params) else None
        x = _first_samples(data)
        if is_sparse(x) and x.ndim == 2 and x.dtype.kind in "biuf":
            squares = SparseRows.of(x).matrix.power(2, dtype=float).sum(axis=1)
            return "unit_rows" if np.all(squares <= 1 + ROUNDING) else "matrix"
        return "texts" if are_texts(x) else None
    return None


def _parts(data: Any) -> list[Any]:
    if isinstance(data, Mapping):
        return list(data.values())
    return list(data) if isinstance(data, (list, tuple)) else [data]


def _first_samples(data: Any) -> Any:
    if is_pairs(data) and not is_pair(data):
        return _parts(data)[0][0]
    return data[0] if isinstance(data, (list, tuple)) and len(data) in (2, len(PARTS)) else None


def _has_text_columns(tables: Any, params: Mapping[str, Any]) -> bool:
    from simdfl.data.loaders.frames import Roles, as_source, read_sources  # they import pandas
    from simdfl.data.loaders.text_columns import text_columns

    roles = Roles.of(*map(params.get, ("label", "features", "ignore", "categorical", "user")))
    if tables is None:
        files = [file for file in by_site(params.get("file")).values() if isinstance(file, NamedFile)]
        layout = {key: params.get(key) for key in ("header", "separator", "decimal", "encoding")}
        sources = read_sources(files, roles, layout)  # the run finds them in the cache
    else:
        sources = [as_source(table, "the table", roles) for table in _parts(tables)]
    labelled = [source for source in sources if source.has_labels(roles)]
    return bool(labelled and text_columns(labelled, roles.within(labelled[0])).read)
