"""What a list means where one value belongs: values to compare in a sweep, or a value for each peer."""

from __future__ import annotations

from dataclasses import replace
from itertools import cycle, islice
from typing import Any

from simdfl.errors import REMOVE, on_one_line
from simdfl.scenario.fields import Path
from simdfl.scenario.parsing.conflicts import Conflict
from simdfl.scenario.parsing.error_messages import schema_at
from simdfl.scenario.parsing.locate import Tree, dotted
from simdfl.scenario.parsing.written import parameters_at, peers_written
from simdfl.scenario.parsing.yaml_text import inline

PEER_COLUMNS: dict[Path, str] = {
    ("peers", "device"): "device",
    ("network", "uplink_mbps"): "uplink_mbps",
    ("network", "downlink_mbps"): "downlink_mbps",
    ("network", "bandwidth"): "bandwidth_mbps",
}
"""Keys with one value for all peers, and the column of ``peers.table`` that has one for each."""
MOST_LISTED = 40
"""No edit writes a longer list."""


def with_right_number(conflict: Conflict, tree: Tree, value: Any) -> Conflict:
    """Return a conflict that shows the way, if it is about a list in place of one value, or the reverse."""
    path = conflict.path
    schema = _schema_of(tree, path)
    if not isinstance(value, list):
        needs_list = schema.get("type") == "array" and type(value) in (int, float) and "params" in path
        return replace(conflict, cure={dotted(path): [value]}) if needs_list else conflict
    if not value or not _takes_one_value(schema):
        return conflict
    if len(value) == 1:
        return replace(conflict, cure={dotted(path): value[0]})
    sentence = f"{conflict.sentence}; {sweep_hint(tree, path, value)}"
    if path not in PEER_COLUMNS:
        return replace(conflict, sentence=sentence)
    column = f"peers.table.{PEER_COLUMNS[path]}"
    sentence += f"; for peers that differ, list a value for each under {column}"
    n = peers_written(tree)
    if not len(value) <= n <= MOST_LISTED or ("peers", "table") in tree.origins:
        return replace(conflict, sentence=sentence)
    in_turn = list(islice(cycle(value), n))
    return replace(conflict, sentence=sentence, cure={column: in_turn, dotted(path): REMOVE})


def sweep_hint(tree: Tree, path: Path, values: Any) -> str:
    """Return how to compare several values of a key."""
    listed = "[…]" if isinstance(values, list) and len(values) > MOST_LISTED else inline(values)
    axis = f"seeds: {listed}" if path == ("seed",) else f"grid: {{{dotted(path)}: {listed}}}"
    origin = tree.origin(path)
    if not origin.is_in_file or origin.prefix:
        return on_one_line(f"to compare several, use a sweep (simdfl sweep, or simdfl.vary) with {axis}")
    base = inline(origin.source.rpartition(":")[0])
    return on_one_line(
        f"to compare several, keep one here and run simdfl sweep on a file with {{name: compare, base: {base}, "
        f"{axis}}}"
    )


def _schema_of(tree: Tree, path: Path) -> dict[str, Any]:
    if path[-2:-1] == ("params",):
        return parameters_at(tree, path[:-2]).get(str(path[-1]), {})
    return schema_at(path)


def _takes_one_value(schema: dict[str, Any]) -> bool:
    if "anyOf" in schema:
        return all(map(_takes_one_value, schema["anyOf"]))
    is_single = schema.get("type") not in (None, "array", "object")
    return is_single or any(word in schema for word in ("enum", "const", "properties"))
