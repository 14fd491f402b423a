"""The cache is its owner's alone and bounded, and a disk that refuses it costs one sentence at most."""

import errno
import os
import shutil
import time
from dataclasses import replace

import pytest

import simdfl
from simdfl.cli import main
from simdfl.support import cache_bounds
from simdfl.support.cache_bounds import BOUNDS, DAY_S, Bound, tidy
from simdfl.support.folders import make_cache_folder, use_compilation_cache
from simdfl.support.numba_cache import cached_if_possible
from simdfl.support.store import MAGIC, Store
from simdfl.support.temporary_copies import TemporaryCopies

RUN = ["run", "quick", "--protocol", "parameter_server", "--set", "protocol.steps=2", "--no-baselines"]


@pytest.fixture(autouse=True)
def cache(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("SIMDFL_CACHE", str(tmp_path / "cache"))
    return tmp_path / "cache"


def aged(file, days, content=MAGIC):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(content.ljust(100))
    os.utime(file, (time.time() - days * DAY_S,) * 2)
    return file


def full_disk(*arguments):
    raise OSError(errno.ENOSPC, "No space left on device")


def test_folders_and_checkpoints_are_closed_to_others_also_those_of_an_earlier_release(cache):
    folder = make_cache_folder("progress")
    old = aged(folder / ("0" * 64) / "old.store", 0)
    old.chmod(0o644)
    old.parent.chmod(0o755)
    tidy()
    new = make_cache_folder("progress") / "run/new.store"
    for file in (old, new):
        Store(file, bytes(32), 1000, resume=False).close()
    assert {path.stat().st_mode & 0o077 for path in (cache, *cache.rglob("*"))} == {0}


def test_the_oldest_programs_go_beyond_the_bound_and_a_users_files_never(cache, monkeypatch):
    monkeypatch.setitem(cache_bounds.BOUNDS, "compiled", Bound(BOUNDS["compiled"].pattern, 200))
    programs = [aged(cache / f"compiled/{'a' * 16}-cpython/f{days}-{'0' * 64}-cache", days) for days in (1, 2, 3)]
    others = [aged(cache / name, 99) for name in ("compiled/mine/a-cache", "progress/mine/a.store", "data/a.csv")]
    tidy()
    assert [file.exists() for file in programs] == [True, True, False]
    assert all(file.exists() for file in others)


def test_a_checkpoint_expires_after_thirty_days_unless_a_run_uses_it(cache):
    folder = cache / "progress" / ("0" * 64)
    store = Store(folder / "32.store", bytes(32), 1000, resume=False)
    files = [aged(folder / f"{days}.store", days) for days in (29, 31, 32)]
    tidy()
    store.close()
    assert [file.exists() for file in files] == [True, False, True]


def test_a_copy_lasts_until_the_last_of_overlapping_runs_ends():
    copies = TemporaryCopies()
    with copies.during_run():
        with copies.during_run():
            copy = copies.path_of("a.csv", "digest", b"1")
        assert copy.read_bytes() == b"1"
    assert not copy.parents[1].exists()


def test_a_store_on_a_full_disk_keeps_what_it_had_and_never_returns_a_torn_value(cache, monkeypatch):
    store = Store(cache / "a.store", bytes(32), 1000, resume=False)
    store.keep("first", [], b"1")
    monkeypatch.setattr(os, "pwrite", full_disk)
    store.keep("second", [], b"2")
    assert (store.find("first", []), store.find("second", [])) == (b"1", None)
    store.close()


@pytest.mark.extended
def test_a_full_cache_costs_a_notice_and_changes_no_result(monkeypatch):
    monkeypatch.setattr(simdfl, "SETTINGS_HOLD", True)  # the run stays in this process
    assert main([*RUN, "--out", "plain"]) == 0
    monkeypatch.setattr(os, "pwrite", full_disk)
    assert main([*RUN, "--out", "full", "--checkpoint-every", "1"]) == 0
    assert simdfl.load("full").digest == simdfl.load("plain").digest
    assert "checkpoints_failed" in [notice.code for notice in simdfl.load("full").notices]


def test_checkpoints_in_a_cache_that_cannot_be_written_are_refused_before_the_run(cache, capsys):
    cache.touch()
    assert main([*RUN, "--resume"]) == 2
    [sentence] = capsys.readouterr().err.splitlines()
    assert str(cache) in sentence


@pytest.mark.extended
@pytest.mark.parametrize("refused", ["_CacheLocator.ensure_cache_path", "IndexDataCacheFile.save"])
def test_machine_code_runs_where_it_cannot_be_kept(refused, monkeypatch):
    from numba import njit

    monkeypatch.setattr(f"numba.core.caching.{refused}", full_disk)
    assert cached_if_possible(njit(lambda x: x + 1))(1) == 2


@pytest.mark.extended
def test_a_run_brings_the_cache_within_its_bounds(cache, monkeypatch):
    monkeypatch.setattr(simdfl, "SETTINGS_HOLD", True)
    expired = aged(cache / "progress" / ("0" * 64) / "main.store", 31)
    assert main(RUN) == 0
    assert not expired.exists()


def test_what_is_not_simdfls_keeps_its_content_and_its_mode(cache, tmp_path, monkeypatch):
    digest = "0" * 64
    for name in (f"compiled/{digest}/my-cache", f"progress/{digest}/a.store", f"vyper/{digest}.json", "spool/a"):
        aged(cache / name, 99, b"mine")
    saved = aged(tmp_path / "saved/main.store", 99)
    (cache / "progress" / ("1" * 64)).symlink_to(saved.parent)
    (cache / "progress" / digest / "link.store").symlink_to(saved)
    paths = list(tmp_path.rglob("*"))
    for path in paths:
        path.chmod(0o755)
    for purpose, bound in BOUNDS.items():
        monkeypatch.setitem(BOUNDS, purpose, replace(bound, most_bytes=0))
    monkeypatch.setattr(os, "environ", {"SIMDFL_CACHE": str(cache)})
    use_compilation_cache()
    for purpose in (*BOUNDS, "spool"):
        make_cache_folder(purpose)
    tidy()
    assert {path.stat().st_mode & 0o777 for path in paths} == {0o755}


def test_only_the_copies_of_a_dead_process_are_removed_and_no_folder_of_a_similar_name(tmp_path, monkeypatch):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    copies = TemporaryCopies()
    with copies.during_run():
        folder = copies.path_of("a.csv", "digest", b"1").parents[1]
        backup = shutil.copytree(folder, tmp_path / "simdfl-copies-backup")
        tidy()
        assert folder.exists()
    shutil.copytree(backup, folder)  # as a killed process leaves it
    tidy()
    assert list(tmp_path.iterdir()) == [backup]


@pytest.mark.extended
def test_compiled_contracts_are_closed_to_others_and_bounded(cache, tmp_path, monkeypatch):
    pytest.importorskip("vyper")
    from simdfl.live.compiler import compile_vyper

    (tmp_path / "tiny.vy").write_text("x: public(uint256)")
    compile_vyper(tmp_path / "tiny.vy")
    [kept] = cache.glob("vyper/*")
    assert kept.parent.stat().st_mode & 0o077 == 0
    monkeypatch.setitem(BOUNDS, "vyper", replace(BOUNDS["vyper"], most_bytes=0))
    tidy()
    assert not kept.exists()
