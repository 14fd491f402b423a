"""A user's own latencies between sites: a matrix, or one row for each pair, as round trips or one way."""

import re
import unicodedata
from collections.abc import Sequence
from dataclasses import dataclass, replace
from math import isnan
from typing import Any, BinaryIO

import numpy as np

from simdfl.data.files.json_tables import is_json, read_json_table
from simdfl.data.files.packing import decode, unpack, unpacking
from simdfl.data.files.parquet import PARQUET, is_parquet, parquet_head, parquet_shape
from simdfl.data.files.sizes import check_size
from simdfl.data.tabular import Table, from_columns, key_of, read_matrix, read_table
from simdfl.data.tabular.matrix import matrix_in
from simdfl.data.tabular.numerals import is_missing, is_quantity
from simdfl.data.tabular.rows import find_separator, split_rows
from simdfl.data.tabular.units import BITS_PER_SECOND, SECONDS, scale, split_unit
from simdfl.errors import UserError
from topologies.edge_lists import named_ends, names_ends
from topologies.latency_names import EXTREME, TYPICAL, Kind, is_latency, kind_in, preference
from topologies.link_values import LONGEST_S
from topologies.objects import as_content
from topologies.overlays import listed, natural_order
from topologies.regions import DEFAULT_JITTER, RegionLatency

MOST_SITES = 2_000
HEAD_BYTES = 500_000
"""What is read of a long file to tell whether it has too many sites."""
WIDEST_PAIRS = 100
"""Rows of more cells are those of a matrix."""
MEASURE = re.compile(r"rtt|ping|roundtrip|oneway|owd|latenc|delay|^(avg|average|mean|median|p50|value|time|)$")
"""Vague names, which do in a file that is known to hold latencies."""
UNIT = re.compile(r"(?:[(\[_]|\bin )(\w+)\b|\b(ms|milliseconds|seconds)\b", re.IGNORECASE)
STREAM = "stream"
"""The column with the measured rate of one TCP stream, without its unit."""
STREAM_BPS = (1e3, 1e12)
"""Its least and its largest value."""
HEADER = ("from", "to", "source", "target", "src", "dst", "destination")


@dataclass(frozen=True)
class Measured:
    """Latencies as a user has given them.

    Parameters
    ----------
    name : str
        Of the file, for messages.
    seconds : (r, r) float array
        From row to column; NaN where none is given.
    label : str
        The column's name or the matrix's title, which may say whether they are round trips.
    has_unit : bool
        Whether the unit was stated; else it was taken for milliseconds.
    stream_bps : (r, r) float array, optional
        The rate of one TCP stream from row to column; NaN where none is given.
    """

    name: str
    sites: list[str]
    seconds: np.ndarray
    label: str = ""
    has_unit: bool = True
    notes: Sequence[str] = ()
    stream_bps: np.ndarray | None = None


def read_latencies(raw: bytes, name: str) -> Measured:
    r"""Read a matrix, or rows of two sites and a latency.

    >>> read_latencies(b"from,to,rtt_ms\na,b,90\n", "x.csv").seconds.tolist()
    [[nan, 0.09], [nan, nan]]

    Raises
    ------
    UserError
        If it is neither, or a cell is no latency.
    """
    raw = unpack(raw, name)
    if raw.startswith(b"\x93NUMPY"):
        return _from_npy(raw, name)
    if is_json(raw, name):
        return _from_json(*read_json_table(raw, name), name)
    matrix = matrix_in(read_table(raw, name)) if is_parquet(raw) else read_matrix(decode(raw, name), name)
    if matrix is None or _are_pairs(matrix):
        return _from_pairs(read_table(raw, name, expect=HEADER))
    return _from_matrix(matrix)


def _from_matrix(matrix: Table) -> Measured:
    _check_sites(len(matrix), matrix.name)
    factor = _stated_unit(matrix.title)
    seconds = np.column_stack([_seconds(matrix, column, factor) for column in range(len(matrix))])
    has_unit = factor is not None or all(_have_units(cells) for cells in matrix.cells)
    return Measured(matrix.name, matrix.columns, seconds, matrix.title, has_unit, matrix.notes)


def _from_json(value: Any, title: str, name: str) -> Measured:
    """Return the latencies of parsed JSON; the key that wraps them may state their kind and unit."""
    if isinstance(value, dict) and names_ends(list(map(str, value))):  # columns, perhaps by row label
        value = {key: list(cells.values()) if isinstance(cells, dict) else cells for key, cells in value.items()}
    elif (matrix := _square_in(value, title, name)) is not None:
        return _from_matrix(matrix)
    rows = list(value.values()) if isinstance(value, dict) else []
    if rows and all(isinstance(row, dict) and names_ends(list(map(str, row))) for row in rows):
        value = rows
    try:
        content = as_content(value, "value")
    except TypeError:  # a list stands where a site should
        content = None
    if content is None:
        raise UserError(
            f'{name}: holds no latencies in a known form; give a square matrix, {{"a": {{"b": 40}}}}, or records '
            "with from, to and rtt_ms"
        )
    table = read_table(content, name, header=True, separator=",")
    return _from_pairs(replace(table, title=title, lines=list(range(1, len(table) + 1))))


def _square_in(value: Any, title: str, name: str) -> Table | None:
    """Return a square matrix: bare, with its rows by site, or beside a list of the sites; else None."""
    rows = list(value.values()) if isinstance(value, dict) else value
    if not isinstance(rows, list) or not all(isinstance(row, list) and row for row in rows):
        return None
    sites = list(value if isinstance(value, dict) else range(len(rows)))
    matrices = [key for key in sites if isinstance(value[key][0], list)]
    if len(sites) == 2 and len(matrices) == 1:
        title = str(matrices[0])
        [sites] = [value[key] for key in sites if key != matrices[0]]
        rows = value[matrices[0]]
    if len(rows) != len(sites) or not all(isinstance(row, list) and len(row) == len(sites) for row in rows):
        return None
    if isinstance(rows[0][0], str) and not is_quantity(rows[0][0]):  # three pairs of named sites
        return None
    return replace(from_columns(name, zip(sites, zip(*rows))), title=title)


def screen_latencies(file: BinaryIO, name: str) -> None:
    """Refuse a file whose size, metadata or first rows show too many sites; its reader counts them again.

    Raises
    ------
    UserError
        With the limit.
    """
    check_size(file, name)
    with unpacking(file, name) as content:
        sites = _least_sites(content, name)
    if sites > MOST_SITES:
        raise _too_many(f"at least {sites:_}", name)


def _least_sites(content: BinaryIO, name: str) -> int:
    head = content.read(HEAD_BYTES)
    if head.startswith(b"\x93NUMPY"):
        shape = re.search(rb"'shape': \((\d{1,18}), \1\)", head[:1000])
        return int(shape[1]) if shape else 0
    if head.startswith(PARQUET):
        if (side := min(parquet_shape(content))) > WIDEST_PAIRS:
            return side
        head = parquet_head(content, 5 * MOST_SITES)
    elif len(head) < HEAD_BYTES or is_json(head, name):
        return 0
    text = head.replace(b"\0", b"").decode(errors="ignore").replace("\r", "").rpartition("\n")[0]
    try:
        rows = [cells for _, cells in split_rows(text, find_separator(text), name)]
        if wide := [cells for cells in rows if len(cells) > WIDEST_PAIRS]:  # a matrix, perhaps with labels
            return min(len(wide[0]) - (not is_quantity(wide[0][0])), sum(map(is_quantity, wide[-1])))
        table = read_table(text.encode(), name, expect=HEADER)
        return len({_site_key(cell) for end in _ends(table) for cell in table.texts(end)})
    except UserError:
        return 0


def _are_pairs(square: Table) -> bool:
    """Return whether a square of numbers lists pairs: by its header, or as the three pairs of three sites."""
    if square.has_header:
        return names_ends(square.columns)
    pairs = {frozenset(pair) for pair in zip(*square.cells[:2]) if pair[0] != pair[1]}
    is_triangle = len(square) == len(pairs) == len(frozenset().union(*pairs)) == 3
    return is_triangle and any(square.cells[site][site].strip("0.") for site in range(3))


def _from_npy(raw: bytes, name: str) -> Measured:
    from io import BytesIO

    try:
        return from_array(np.load(BytesIO(raw), allow_pickle=False), name, has_unit=False)
    except UserError:
        raise
    except Exception as error:  # NumPy parses the header as Python
        raise UserError(f"{name}: is a damaged .npy file; save it again") from error


def from_array(values_ms: object, name: str, has_unit: bool = True) -> Measured:
    """Return the latencies of a square array of milliseconds.

    Raises
    ------
    UserError
        If it is no such array.
    """
    try:
        seconds = np.array(values_ms, dtype=np.float64) * 1e-3
    except (TypeError, ValueError) as error:
        raise UserError(f"{name}: is no matrix of numbers; give equally long rows of milliseconds") from error
    if seconds.ndim != 2 or seconds.shape[0] != seconds.shape[1] or not seconds.size:
        raise UserError(f"{name}: has the shape {seconds.shape}; give a square matrix of milliseconds")
    _check_sites(len(seconds), name)
    for row, column in np.argwhere((seconds < 0) | (seconds > 2 * LONGEST_S))[:1]:
        got = f"{seconds[row, column] * 1e3:g} in row {row}, column {column}"
        raise UserError(f"{name}: got {got}; allowed are 0 to {2e3 * LONGEST_S:_.0f} ms")
    return Measured(name, [str(site) for site in range(len(seconds))], seconds, has_unit=has_unit)


def from_object(given: Any, name: str) -> Measured:
    """Return the latencies of a DataFrame, a matrix, rows, or milliseconds by pair or by site and site.

    >>> from_object({"a": {"b": 90}}, "it").seconds[0, 1] == from_object([("a", "b", 90)], "it").seconds[0, 1]
    np.True_
    """
    if (content := as_content(given, "ms")) is None:
        return from_array(given, name)
    return read_latencies(content, name)


def _check_sites(count: int, name: str) -> None:
    if count > MOST_SITES:
        raise _too_many(f"{count:_}", name)


def _too_many(count: str, name: str) -> UserError:
    return UserError(f"{name}: has {count} sites, and the limit is {MOST_SITES:_}; group them into regions")


def _stated_unit(title: str) -> float | None:
    units = (split_unit(bracketed or word, SECONDS) for bracketed, word in UNIT.findall(title))
    return next((factor for rest, factor in units if factor is not None and factor <= 1 and not rest), None)


def _have_units(cells: Sequence[str]) -> bool:
    return all(is_missing(cell) or cell[-1].isalpha() or not cell.strip("0.,") for cell in set(cells))


def _seconds(table: Table, column: int, factor: float | None) -> np.ndarray:
    seconds = table.numbers(column, scale(SECONDS, factor or 1e-3))
    for row in np.flatnonzero((seconds < 0) | (seconds > 2 * LONGEST_S))[:1]:
        raise table.mistake(row, column, f"is no latency; use 0 to {2 * LONGEST_S:g} s, or leave the cell empty")
    return seconds


def _from_pairs(table: Table) -> Measured:
    ends = _ends(table)
    column = _latency_column(table, ends)
    factor = split_unit(table.columns[column], SECONDS)[1] or _stated_unit(table.title)
    values, notes = _seconds(table, column, factor), list(table.notes)
    spelt: dict[str, str] = {}
    pairs = [
        [spelt.setdefault(_site_key(cell), unicodedata.normalize("NFKC", cell)) for cell in table.texts(end)]
        for end in ends
    ]
    for end, names in zip(ends, pairs):
        if "" in names:
            raise table.mistake(names.index(""), end, "names no site; fill it in")
    _check_sites(len(spelt), table.name)
    sites = natural_order(spelt.values())
    index = {site: number for number, site in enumerate(sites)}
    cells = [(index[a], index[b]) for a, b in zip(*pairs)]
    seconds, do_latencies_differ = _medians(cells, values, len(sites))
    stream_bps, do_rates_differ = _medians(cells, _stream_bps(table, ends), len(sites))
    if do_latencies_differ or do_rates_differ:
        notes.append(f"{table.name}: where a pair has several values, their median is used.")
    label = table.columns[column] if kind_in(table.columns[column]) else table.title
    has_unit = factor is not None or _have_units(table.cells[column])
    has_streams = not np.isnan(stream_bps).all()
    return Measured(table.name, sites, seconds, label, has_unit, notes, stream_bps if has_streams else None)


def _medians(cells: Sequence[tuple[int, int]], values: np.ndarray, side: int) -> tuple[np.ndarray, bool]:
    """Return the square matrix of each cell's median, or NaN; and whether any cell has different values."""
    samples: dict[tuple[int, int], list[float]] = {}
    for cell, value in zip(cells, values.tolist()):
        if not isnan(value):
            samples.setdefault(cell, []).append(value)
    medians = np.full((side, side), np.nan)
    for cell, taken in samples.items():
        medians[cell] = taken[0] if len(taken) == 1 else np.median(taken)
    return medians, any(len(set(taken)) > 1 for taken in samples.values())


def _stream_bps(table: Table, ends: tuple[int, int]) -> np.ndarray:
    """Return each row's rate of one stream, NaN if it is empty; no values if no column states rates."""
    for column, name in enumerate(table.columns):
        key, factor = split_unit(name, BITS_PER_SECOND)
        if key == STREAM and factor is not None and column not in ends:
            bps = table.numbers(column, scale(BITS_PER_SECOND, factor))
            for row in np.flatnonzero((bps < STREAM_BPS[0]) | (bps > STREAM_BPS[1]))[:1]:
                raise table.mistake(row, column, "is no rate; use 1 kbit/s to 1 Tbit/s, or leave the cell empty")
            return bps
    return np.empty(0)


def _site_key(name: str) -> str:
    return re.sub(r"\.0+$", "", " ".join(unicodedata.normalize("NFKC", name).casefold().split()))


def _ends(table: Table) -> tuple[int, int]:
    """Return the two columns of sites: by their names, or else the first two if they share a site."""
    named = named_ends(table.columns) if table.has_header else None
    if named is not None:
        return named
    if len(table.columns) >= 3 and (set(table.cells[0]) & set(table.cells[1]) or len(table) == 1):
        return 0, 1
    wide = f"has {len(table)} rows of {len(table.columns)} cells, so it is no square matrix"
    raise UserError(
        f"{table.name}: {wide}, and no two of its columns ({listed(table.columns)}) name both ends of a "
        "measurement; give the columns from, to and rtt_ms or one_way_ms, with a row for every pair of sites"
    )


def _latency_column(table: Table, ends: tuple[int, int]) -> int:
    others = [column for column in range(len(table.columns)) if column not in ends]
    others = [column for column in others if any(map(is_quantity, table.cells[column][:200]))]
    keys = {column: split_unit(table.columns[column], SECONDS)[0] for column in others}
    named = [column for column in others if MEASURE.search(keys[column]) and table.columns[column]]
    named = [column for column in named if not EXTREME.search(keys[column].replace("p50", ""))]
    typical = [column for column in named if TYPICAL.search(keys[column])]
    stated = [column for column in named if kind_in(table.columns[column])]
    clear = {column: preference(table.columns[column]) for column in others if is_latency(table.columns[column])}
    best = [column for column in clear if clear[column] == min(clear.values())]
    for chosen in (best, named, stated, typical, others if not table.has_header else []):
        if len(chosen) == 1:
            return chosen[0]
    found = listed(repr(table.columns[column]) for column in named or others) or "no column has numbers"
    raise UserError(
        f"{table.name}: does not say which column is the latency ({found}); call it rtt_ms or one_way_ms, and no "
        "other"
    )


def one_way(measured: Measured, kind: Kind | None) -> tuple[RegionLatency, list[str]]:
    """Return the one-way latencies between all sites, and notes on what was assumed.

    A round trip is halved, and its two directions are averaged. A missing direction is as the other one, and a
    site without a latency to itself has none.

    Parameters
    ----------
    kind : str, optional
        What the numbers are; unless given, what their label says, or the name of their file.

    Raises
    ------
    UserError
        If a pair of sites has no latency in either direction.
    """
    name, sites, notes, said = measured.name, measured.sites, list(measured.notes), kind_in(measured.label)
    chosen = kind or said or kind_in(name.rpartition("/")[2]) or "one_way"
    words = "round trips" if chosen == "round_trip" else "one-way latencies"
    if kind is None and said is None:
        notes.append(
            f"{name} is taken for {words}; say which it is by network.latency_kind: round_trip or one_way."
        )
    elif said not in (None, chosen):
        notes.append(
            f"{name} is taken for {words}, as network.latency_kind says, although the file says otherwise."
        )
    if not measured.has_unit:
        notes.append(f"{name} states no unit and is taken as milliseconds; state it in the header, as in rtt_s.")
    seconds = np.where(np.isnan(measured.seconds), measured.seconds.T, measured.seconds)
    if not np.triu(np.nan_to_num(seconds), 1).any() or not np.tril(np.nan_to_num(seconds), -1).any():
        seconds = np.maximum(seconds, seconds.T)  # a triangle, with zeros for the other one
    unknown = [site for site, value in zip(sites, seconds.diagonal()) if np.isnan(value)]
    if 0 < len(unknown) < len(sites):
        notes.append(f"{name} has no latency within {listed(unknown)}, so peers there have none between them.")
    np.fill_diagonal(seconds, np.nan_to_num(seconds.diagonal()))
    missing = np.argwhere(np.triu(np.isnan(seconds)))
    if len(missing):
        a, b = (sites[site] for site in missing[0])
        raise UserError(
            f"{name}: has no latency between {a!r} and {b!r} ({len(missing):_} pairs lack one); add the pairs, "
            "or "
            "give the file as the topology, whose links may have latencies"
        )
    seconds = (seconds + seconds.T) / 4.0 if chosen == "round_trip" else seconds
    if (streams := measured.stream_bps) is not None:
        streams = np.where(np.isnan(streams), streams.T, streams)
    return RegionLatency(name, tuple(sites), seconds, np.full(seconds.shape, DEFAULT_JITTER), streams), notes


def site_named(name: str, sites: Sequence[str]) -> int | None:
    """Return the site that a name means, however it is spelt; None if there is none, or several."""
    if name in sites:
        return sites.index(name)
    found = [index for index, site in enumerate(sites) if key_of(site) == key_of(_site_key(name)) != ""]
    return found[0] if len(found) == 1 else None
