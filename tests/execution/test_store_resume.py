"""A run whose process is killed goes on from its store to the same result, whatever the tail lost."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from functools import cache
from pathlib import Path

import numpy as np
import pytest

from simdfl.errors import UserError
from simdfl.execution.checkpoints import Checkpoints, run_context
from simdfl.learning.engine.lanes import Lanes
from simdfl.scenario import Scenario, loads
from simdfl.simulation import RunResult, build
from simdfl.support.store import NOTHING, Nothing, Store
from tests.support.small_runs import ROLLING_BACK, SMALL, attack

pytestmark = pytest.mark.usefixtures("own_sources")

ROOT = Path(__file__).resolve().parents[2]
TEXT = """
name: killed
protocol: {steps: 8}
peers: {count: 6}
topology: {name: complete}
learning: {model: {name: logistic}, evaluate_every: 2}
adversaries: [{name: sign_flip, count: 1, params: {scale: 3.0}}]
"""
CHILD = """
import sys
from pathlib import Path
from simdfl.scenario import loads
from simdfl.simulation import build
from simdfl.execution.checkpoints import Checkpoints

scenario = loads(sys.argv[1]).scenario
store = Checkpoints(Path(sys.argv[2]), 1, False).open("main", scenario)


def report(step, now_s, accuracy, removed):
    store.flush()
    print(step, flush=True)
    if step == 4:
        sys.stdin.read()  # until somebody kills us


build(scenario, report, store).run()
"""


def scenario() -> Scenario:
    return loads(TEXT).scenario


def run(store: Nothing = NOTHING) -> RunResult:
    return build(scenario(), None, store).run()


@cache
def whole() -> RunResult:
    return run()


def kill_in_the_middle(folder: Path) -> None:
    """Run in a process of its own up to its fifth step and kill it there."""
    command = [sys.executable, "-c", CHILD, TEXT, str(folder)]
    pipe, environment = subprocess.PIPE, {**os.environ, "PYTHONPATH": str(ROOT)}
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, env=environment) as process:
        assert process.stdout is not None
        assert [process.stdout.readline() for _ in range(5)] == [f"{step}\n" for step in range(5)]
        time.sleep(0.1)
        process.send_signal(signal.SIGKILL)
    assert process.returncode == -signal.SIGKILL


def same(one: RunResult, other: RunResult) -> bool:
    tables = ("steps", "peers", "removals", "calls", "traffic", "assurance", "topology", "summary")
    assert np.array_equal(one.params, other.params)
    assert all(getattr(one, table) == getattr(other, table) for table in tables)
    return one.trace_digest == other.trace_digest


def test_a_killed_process_is_resumed_to_the_same_result(tmp_path: Path) -> None:
    kill_in_the_middle(tmp_path)
    store = Checkpoints(tmp_path, 1, resume=True).open("main", scenario())
    assert same(run(store), whole())
    assert store.found > 30
    store.close()
    torn = (tmp_path / "main.store").read_bytes()[:-1000]
    (tmp_path / "main.store").write_bytes(torn)
    store = Checkpoints(tmp_path, 1, resume=True).open("main", scenario())
    assert same(run(store), whole())
    store.close()
    Checkpoints(tmp_path, 1, resume=True).discard()
    assert not tmp_path.exists()


def test_what_a_store_is_bound_to() -> None:
    def context(*overrides: str) -> bytes:
        return run_context(loads(TEXT, "killed", overrides).scenario)

    assert context("output.trace=full", "output.perfetto=true") == context()
    others = [context(change) for change in ("seed=2", "peers.count=7", "learning.batch_size=16")]
    assert len({context(), *others}) == 4


def test_a_store_is_bound_to_the_number_of_threads(monkeypatch: pytest.MonkeyPatch) -> None:
    before = run_context(scenario())
    monkeypatch.setenv("PJRT_NPROC", "17")
    assert run_context(scenario()) != before


def test_no_run_goes_on_where_gradients_have_other_bits(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise, the manifest would take the first machine's `bits` from the store, and an audit would report an
    honest run as a violation.
    """
    store = Checkpoints(tmp_path, 1, resume=True).open("main", scenario())
    build(scenario(), None, store)
    launch = Lanes.launch
    monkeypatch.setattr(Lanes, "launch", lambda *args: [np.nextafter(made, 9) for made in launch(*args)])
    with pytest.raises(UserError, match="without --resume"):
        build(scenario(), None, store)
    store.close()


def test_a_store_is_dropped_when_the_users_own_code_has_changed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    module = tmp_path / "some_attacks.py"
    monkeypatch.syspath_prepend(str(tmp_path))
    for text, kept in (
        ("def attack(h, b, r): ...", None),
        ("def attack(h, b, r): ...", b"1"),
        ("attack = 3", None),
    ):
        module.write_text(text, encoding="utf-8")
        os.utime(module, (1e9, 1e9))
        attack = "adversaries=[{name: 'some_attacks:attack', count: 1}]"
        store = Checkpoints(tmp_path, 1, resume=True).open("main", loads(TEXT, "killed", [attack]).scenario)
        assert store.find("result", [b"x"]) == kept
        store.keep("result", [b"x"], b"1")
        store.close()


@pytest.mark.extended
@pytest.mark.parametrize("exchange", ["whole", "partitioned"])
@pytest.mark.parametrize("checks", [0, "all"])
def test_a_job_is_resumed_across_a_rollback(checks, exchange, tmp_path):
    protocol = ["protocol.steps=14", f"protocol.exchange={exchange}", f"protocol.checks={checks}"]
    job = loads(SMALL, "small", [*ROLLING_BACK, attack("sign_flip", 2), *protocol]).scenario
    results = []
    for resume in (False, True):
        store = Store(tmp_path / "main.store", run_context(job), 2**30, resume)
        results.append(build(job, store=store).run())
        store.close()
        kept = (tmp_path / "main.store").read_bytes()
        (tmp_path / "main.store").write_bytes(kept[: 3 * len(kept) // 4])
    assert store.found > 10
    assert results[0].summary["undone_steps"] > 0
    assert same(*results)
