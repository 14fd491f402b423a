"""Every test has one tier, and the table of tiers names only what exists."""

from __future__ import annotations

import tomllib

import pytest

from tests.support.inner_pytest import run_pytest
from tests.support.tiers import TESTS, assign, read_table


def test_the_table_names_what_exists_and_nothing_twice() -> None:
    lists = tomllib.loads((TESTS / "tiers.toml").read_text("utf-8"))
    assert set(lists) == {"quick", "extended", "slow"}
    assert sum(map(len, lists.values())) == len(read_table())
    for name in read_table():
        file, _, test = name.partition("[")[0].partition("::")
        assert (TESTS / file).is_dir() if file.endswith("/") else (TESTS / file).is_file(), name
        assert not test or f"def {test}(" in (TESTS / file).read_text("utf-8"), name


def test_the_narrowest_line_decides_and_a_test_without_one_is_quick() -> None:
    table = {"a/": "extended", "a/b/x.py": "quick", "a/b/x.py::t": "extended", "a/b/x.py::t[2]": "slow"}
    expected = {
        "a/b/new.py::t": "extended",
        "a/b/x.py::t2": "quick",
        "a/b/x.py::t[1]": "extended",
        "a/b/x.py::t[2]": "slow",
        "ab/new.py::t": "quick",
    }
    assert assign([(name, False) for name in expected], table) == list(expected.values())


def test_of_a_slow_attack_one_case_is_extended() -> None:
    table = {"protocols/x.py": "quick", "protocols/x.py::long": "slow", "other/x.py::named": "extended"}
    expected = {
        ("protocols/x.py::a[1]", True): "extended",
        ("protocols/x.py::a[2]", True): "slow",
        ("protocols/x.py::b[1]", True): "slow",
        ("protocols/x.py::b[2]", False): "quick",
        ("protocols/x.py::long", True): "slow",
        ("other/x.py::no_attack", True): "slow",
        ("other/x.py::named", True): "extended",
    }
    assert assign(expected, table) == list(expected.values())


def test_a_file_that_the_table_calls_slow_has_no_extended_case() -> None:
    tests = [("protocols/x.py::a[1]", True), ("protocols/x.py::b", False)]
    assert assign(tests, {"protocols/": "extended", "protocols/x.py": "slow"}) == ["slow", "slow"]


CONFTEST = """
import pytest
from tests.support.tiers import mark_tiers

@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    mark_tiers(items, {"test_x.py::test_named": "extended"})
"""
EXTENDED_FILE = """
import pytest
pytestmark = pytest.mark.extended

@pytest.mark.slow
def test_long(): pass
@pytest.mark.slow
def test_named(): pass
@pytest.mark.parametrize("n", [1, pytest.param(2, marks=pytest.mark.slow)])
def test_cases(n): pass
"""


@pytest.mark.parametrize(
    ("marks", "expected"),
    [
        ("extended", {"test_named", "test_cases[1]"}),
        ("slow and not extended", {"test_long", "test_cases[2]"}),
    ],
)
def test_a_slow_test_in_an_extended_file_is_slow(tmp_path, marks, expected) -> None:
    (tmp_path / "conftest.py").write_text(CONFTEST)
    (tmp_path / "test_x.py").write_text(EXTENDED_FILE)
    listed = run_pytest(tmp_path, "--verbosity=-1", "--collect-only", "-m", marks)
    assert listed.returncode == 0, listed.stdout
    assert {line.partition("::")[2] for line in listed.stdout.splitlines() if "::" in line} == expected
