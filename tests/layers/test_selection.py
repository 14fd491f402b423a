"""Shares meet every test over time, and a release check goes on where it was."""

import time
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from tests.support import selection
from tests.support.inner_pytest import run_pytest
from tests.support.selection import MOST_CASES, SHARES, share_of, shared_state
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
COMMITS = [f"commit {number}" for number in range(500)]
NAMES = [f"test_{number:03}" for number in range(100)]


def test_the_shares_of_many_commits_hold_every_test_once():
    shares = {frozenset(share_of(NAMES, commit)) for commit in COMMITS}
    assert len(shares) == SHARES
    assert sorted(test for share in shares for test in share) == NAMES


def test_any_test_may_be_the_first_of_its_share():
    names = NAMES[: 2 * SHARES]
    assert {share_of(names, commit)[0] for commit in COMMITS} == set(names)


def test_a_share_has_few_seeds_of_one_test_and_each_seed_gets_its_turn():
    seeds = [f"test_seeds[{seed}]" for seed in range(SHARES * MOST_CASES * 2)]
    shares = [set(share_of(seeds + NAMES, commit)) for commit in COMMITS]
    assert {len(share.intersection(seeds)) for share in shares} == {MOST_CASES}
    assert set().union(*shares) == {*seeds, *NAMES}


@pytest.mark.extended
@pytest.mark.parametrize(
    "text",
    [
        "def test_it(): pytest.importorskip('no_such_library')",
        "@pytest.mark.skipif(True, reason='no_such_library')\ndef test_it(): pass",
        "pytest.importorskip('no_such_library')",
    ],
    ids=["test", "mark", "file"],
)
def test_a_missing_library_fails_where_skips_are_refused(text, tmp_path):
    (tmp_path / "test_good.py").write_text("def test_good(): pass")
    (tmp_path / "test_lacking.py").write_text(f"import pytest\n{text}")
    assert run_pytest(tmp_path).returncode == 0
    refused = run_pytest(tmp_path, "--no-skips")
    assert refused.returncode != 0
    assert "no_such_library" in refused.stdout


@pytest.mark.extended
def test_the_slowest_file_is_named(tmp_path):
    (tmp_path / "test_fast.py").write_text("def test_it(): pass")
    (tmp_path / "test_slow.py").write_text("import time\ndef test_it(): time.sleep(0.5)")
    listed = run_pytest(tmp_path, "--slowest-files=1").stdout.partition("slowest files")[2]
    assert "test_slow.py" in listed
    assert "test_fast.py" not in listed


def test_the_comparisons_with_outside_libraries_exist():
    for line in (TESTS / "outside/tests.txt").read_text("utf-8").splitlines():
        file, _, test = line.partition("::")
        assert f"def {test}" in (TESTS.parent / file).read_text("utf-8")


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
        done = run_pytest(tmp_path, "--passed=noted")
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
