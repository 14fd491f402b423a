"""Shares meet every test over time, and a release check goes on where it was."""

import time
from contextlib import nullcontext
from itertools import batched

import pytest

from tests.support import selection
from tests.support.inner_pytest import run_pytest
from tests.support.selection import MOST_SLOW, SHARES, is_in_share, share_of, shared_state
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
OUTLASTING = """
import time

def test_good(): pass
def test_bad(): assert False
def test_endless(): time.sleep(600)
def test_late(): assert False
"""
SOON_AFTER_THE_START = """
import time
from tests.support.selection import Deadline

def pytest_collection_finish(session):
    for plugin in session.config.pluginmanager.get_plugins():
        if isinstance(plugin, Deadline):
            plugin.until_s = time.time() + 3
"""
"""Counts the time from the first test, however long a busy machine needs to get there."""
COMMITS = [f"commit {number}" for number in range(500)]
FILES = [f"test_{number:03}.py" for number in range(100)]


def test_a_share_has_its_part_of_the_files_and_many_commits_meet_every_file():
    shares = [{file for file in FILES if is_in_share(file, commit)} for commit in COMMITS]
    assert set().union(*shares) == set(FILES)
    assert sum(map(len, shares)) / len(shares) == pytest.approx(len(FILES) / SHARES, rel=0.05)


def test_any_file_may_be_the_first_of_its_share_and_its_tests_stay_together():
    names = [f"{file}::test_{number}" for file in FILES[:10] for number in range(3)]
    shares = [share_of(names, set(), commit) for commit in COMMITS]
    assert {share[0] for share in shares} == set(names[::3])
    assert {tuple(share[3:6]) for share in shares} == set(batched(names, 3, strict=True))


def test_a_share_has_few_slow_tests_of_one_file_and_each_gets_its_turn():
    seeds = {f"test_a.py::test_seeds[{seed}]" for seed in range(30)}
    others = {"test_a.py::test_other", "test_b.py::test_other"}
    shares = [set(share_of(sorted(seeds | others), seeds, commit)) for commit in COMMITS]
    assert {len(share & seeds) for share in shares} == {MOST_SLOW}
    assert set.intersection(*shares) == others
    assert set().union(*shares) == seeds | others


@pytest.mark.extended
def test_files_outside_a_share_or_a_list_are_not_even_imported(tmp_path):
    wanted = [file for file in FILES[:20] if is_in_share(file, "commit")]
    for file in FILES[:20]:
        (tmp_path / file).write_text("def test_it(): pass" if file in wanted else "raise ImportError")
    (tmp_path / "list.txt").write_text("\n".join(wanted))
    for option in ("--share=commit", "--files=list.txt"):
        assert f" {len(wanted)} passed in " in run_pytest(tmp_path, option).stdout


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


@pytest.mark.parametrize(("left_s", "skips"), [(3600, False), (-1, True)])
def test_no_test_begins_after_the_time_that_was_given(left_s, skips):
    with pytest.raises(pytest.skip.Exception) if skips else nullcontext():
        selection.Deadline(time.time() + left_s).pytest_runtest_setup()


@pytest.mark.extended
@pytest.mark.parametrize("workers", [(), ("-p", "xdist", "-n", "1")], ids=["alone", "in a worker"])
def test_a_test_that_runs_past_that_time_is_interrupted_and_an_earlier_failure_stays(workers, tmp_path):
    (tmp_path / "conftest.py").write_text(SOON_AFTER_THE_START)
    (tmp_path / "test_suite.py").write_text(OUTLASTING)
    done = run_pytest(tmp_path, "-p", "pytest_timeout", "--until=0", "-rs", *workers)
    assert " 1 failed, 1 passed, 2 skipped in " in done.stdout
    assert "interrupted, as the time" in done.stdout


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
