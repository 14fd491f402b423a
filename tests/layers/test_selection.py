"""Shares meet every slow test over time, and a release check goes on where it was."""

import os
import subprocess
import sys
import time
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from tests.support import selection
from tests.support.selection import SHARES, share_of, shared_state
from tests.support.tiers import TESTS

SUITE = """
import pathlib, pytest

@pytest.fixture
def untidy():
    yield
    assert pathlib.Path("mended").exists()

def test_good(): pass
def test_bad(): assert pathlib.Path("mended").exists()
def test_untidy(untidy): pass
"""


def test_the_shares_of_many_commits_hold_every_test_once():
    shares = {tuple(share_of(range(100), f"commit {number}")) for number in range(200)}
    assert len(shares) == SHARES
    assert sorted(test for share in shares for test in share) == list(range(100))


def test_a_test_file_that_another_imports_counts_for_all(tmp_path):
    (tmp_path / "tests").mkdir()
    states = []
    for name, text in (("a", "from test_b import x"), ("c", "x = 1"), ("b", "x = 1")):
        (tmp_path / f"tests/test_{name}.py").write_text(text)
        states.append(shared_state(tmp_path))
    assert states[0] == states[1] != states[2]


@pytest.mark.parametrize(("left_s", "skips"), [(None, False), (3600, False), (-1, True)])
def test_no_test_begins_after_the_time_that_was_given(left_s, skips):
    options = {"until": left_s and time.time() + left_s}
    item = SimpleNamespace(config=SimpleNamespace(getoption=options.get))
    with pytest.raises(pytest.skip.Exception) if skips else nullcontext():
        selection.pytest_runtest_setup(item)


@pytest.mark.extended
def test_only_tests_that_passed_on_the_same_code_are_left_out(tmp_path):
    def check():
        command = [sys.executable, "-m", "pytest", "-v", "-p", "tests.support.selection", "--passed=noted"]
        variables = os.environ | {"PYTHONPATH": str(TESTS.parent), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True)
        return done.returncode, [name for name in ("good", "bad", "untidy") if f"::test_{name}" in done.stdout]

    (tmp_path / "test_suite.py").write_text(SUITE)
    assert check() == (1, ["good", "bad", "untidy"])
    (tmp_path / "mended").touch()
    assert check() == (0, ["bad", "untidy"])
    assert check() == (0, [])
    (tmp_path / "simdfl").mkdir()
    for changed in ("simdfl/code.py", "test_suite.py"):
        (tmp_path / changed).write_text(f"{SUITE}# changed")
        assert check() == (0, ["good", "bad", "untidy"])
