"""Which tier a test belongs to: ``quick``, ``extended`` or ``slow``. ``tests/tiers.toml`` has the table."""

from __future__ import annotations

import tomllib
from collections.abc import Iterable, Mapping
from pathlib import Path

import pytest

TESTS = Path(__file__).parents[1]
ATTACKS = ("protocols/", "auditing/")
"""Slow tests in these folders play attacks."""


def read_table() -> dict[str, str]:
    """Return the tier of each folder, file, test and case that the table names."""
    lists = tomllib.loads((TESTS / "tiers.toml").read_text("utf-8"))
    return {name: tier for tier, names in lists.items() for name in names}


def assign(tests: Iterable[tuple[str, bool]], table: Mapping[str, str]) -> list[str]:
    """Return the tier of each test, which is given by its id below ``tests/`` and whether it is marked slow."""
    tests = list(tests)
    # Attacks that have a case outside the slow tier.
    played = {name.partition("[")[0] for name, is_slow in tests if not is_slow}
    tiers = []
    for name, is_slow in tests:
        function, file = name.partition("[")[0], name.partition("::")[0]
        places = (name, function, file, *(f"{folder.as_posix()}/" for folder in Path(file).parents))
        place = next((place for place in places if place in table), None)
        tier = table.get(place, "quick")
        if is_slow and place not in (name, function):
            is_first_case = name.startswith(ATTACKS) and function not in played
            tier = "extended" if is_first_case and tier != "slow" else "slow"
            played.add(function)
        tiers.append(tier)
    return tiers


def mark_tiers(items: list[pytest.Item], table: Mapping[str, str]) -> None:
    """Mark each test with its tier. A mark ``slow`` prevails over a mark ``extended``, such as its file's."""
    slow = {item for item in items if item.get_closest_marker("slow")}
    extended = {item for item in items if item.get_closest_marker("extended")} - slow
    tiers = assign([(item.nodeid.removeprefix("tests/"), item in slow) for item in items], table)
    for item, tier in zip(items, tiers):
        # A test inherits its file's marks, so the file must lose this one.
        for node in item.listchain():
            node.own_markers = [mark for mark in node.own_markers if mark.name != "extended"]
        if not item.get_closest_marker("real"):
            item.add_marker("extended" if item in extended else tier)
