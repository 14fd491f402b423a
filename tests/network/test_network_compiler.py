"""``network.fidelity: auto`` takes machine code when that pays, and changes no result."""

import os
import signal
import subprocess
import sys
from contextlib import suppress

import psutil
import pytest

from simdfl.network import compiler
from simdfl.network.compiler import LOAD_S, Part
from simdfl.support.machine import ALLOWANCE, using_cores
from tests.support.small_runs import PARTITIONED, build_small, run_small

COMPILE_S = 10.0


class Imitated(Part):
    """A part that notes what it is asked to do, with a cache that has its code or not."""

    def __init__(self, monkeypatch, is_cached):
        super().__init__("flows", "bulk", COMPILE_S)
        self.done = []
        self.is_cached = is_cached
        monkeypatch.setattr(compiler, "may_be_cached", lambda folder: self.is_cached)
        monkeypatch.setattr(compiler, "loads_without_compiling", lambda call: not self.done.append("load"))
        monkeypatch.setattr(ALLOWANCE, "sharers", lambda: 1)

    def warm_up(self):
        self.done.append("compile")

    def _start_helper(self):
        self.done.append("helper")


@pytest.fixture
def own_lock(monkeypatch, tmp_path):
    """Lock a folder that no other process uses."""
    monkeypatch.setattr(compiler, "LOCKED", tmp_path)


def test_cached_code_is_loaded_once_python_has_lost_as_much_over_all_runs(monkeypatch):
    part = Imitated(monkeypatch, is_cached=True)
    assert [part.pays(0.4 * LOAD_S) for _ in range(4)] == [False, False, True, True]
    assert part.pays(0.0)
    assert part.done == ["load"]


@pytest.mark.parametrize(("cores", "done"), [(1, []), (2, ["helper"])])
def test_a_short_run_does_not_compile_and_leaves_that_to_a_second_core(monkeypatch, cores, done):
    part = Imitated(monkeypatch, is_cached=False)
    with using_cores(cores):
        assert not part.pays(0.9 * COMPILE_S)
    assert part.done == done


@pytest.mark.usefixtures("own_lock")
def test_many_short_runs_compile_once_they_have_lost_as_much(monkeypatch):
    part = Imitated(monkeypatch, is_cached=False)
    with using_cores(1):
        assert [part.pays(0.3 * COMPILE_S) for _ in range(5)] == [False, False, False, True, True]
    assert part.done == ["compile"]


@pytest.mark.usefixtures("own_lock")
def test_while_another_worker_compiles_only_a_long_run_does_too(monkeypatch):
    waiting, long = Imitated(monkeypatch, is_cached=False), Imitated(monkeypatch, is_cached=False)
    with using_cores(1), compiler._turn_to_compile():
        assert not any(waiting.pays(0.6 * COMPILE_S) for _ in range(3))
        assert long.pays(COMPILE_S)
    assert (waiting.done, long.done) == ([], ["compile"])


@pytest.mark.usefixtures("own_lock")
def test_a_run_stays_in_python_if_numba_fails(monkeypatch):
    part = Imitated(monkeypatch, is_cached=False)
    part.warm_up = lambda: part.done.append("compile") or 1 / 0
    assert not any(part.pays(COMPILE_S) for _ in range(3))
    assert part.done == ["compile"]


@pytest.mark.extended
def test_a_damaged_file_in_the_cache_is_compiled_again(tmp_path):
    (tmp_path / "cached.py").write_text("def double(x): return 2 * x")
    program = """
import cached, numba, pathlib
from simdfl.support.numba_cache import cached_if_possible, loads_without_compiling
call = lambda: cached_if_possible(numba.njit(cached.double))(2)
for pattern in ("*.nbc", "*.nbi"):
    assert call() == 4 and loads_without_compiling(call)
    [file] = pathlib.Path().rglob(pattern)
    file.write_bytes(b"")
    assert not loads_without_compiling(call)
assert call() == 4
"""
    variables = os.environ | {"NUMBA_CACHE_DIR": str(tmp_path)}
    subprocess.run([sys.executable, "-c", program], cwd=tmp_path, env=variables, check=True)


MANY = ("peers.count=30", "protocol.steps=20")


@pytest.mark.parametrize(
    ("changes", "asks"),
    [
        ((*MANY, "protocol.name=btard"), True),
        ((*MANY, "protocol.name=all_reduce"), True),
        ((*MANY, "protocol.name=all_reduce", "learning.nominal_parameters=1_000_000"), False),
        ((*MANY, "protocol.name=all_reduce", "output.perfetto=true"), False),
        ((*MANY, "protocol.name=all_reduce", "network.fidelity=event"), False),
        (("protocol.name=all_reduce",), False),
        (MANY, False),
    ],
)
def test_only_runs_with_many_control_messages_ask_for_the_compiled_engine(monkeypatch, changes, asks):
    asked = []
    monkeypatch.setattr(compiler.CONTROL, "pays", asked.append)
    build_small(*changes)
    assert bool(asked) == asks


LARGE = "learning.nominal_parameters=1_000_000"
ATTACKED = "adversaries=[{name: sign_flip, count: 2}]"
TROUBLE = ("network.loss=0.01", "network.schedule=[{at_s: 9, for_s: 20, scale_bandwidth: 0.3, split: [[0, 1]]}]")


@pytest.mark.extended
@pytest.mark.parametrize(
    "changes",
    [(LARGE,), (LARGE, PARTITIONED), ("protocol.name=btard",), (LARGE, "protocol.name=all_reduce")],
    ids=str,
)
def test_a_run_is_the_same_with_a_cold_cache_a_warm_one_and_one_that_fills_meanwhile(monkeypatch, changes):
    def run(ready_after):
        answers = iter([False] * ready_after)
        monkeypatch.setattr(compiler.FLOWS, "pays", lambda lost_s: next(answers, True))
        monkeypatch.setattr(compiler, "pays_for_control", lambda copies: not ready_after)
        world, result = run_small(*changes, ATTACKED, *TROUBLE)
        transport = world.network.transport
        engine = transport.name, transport.bulk.flows.tables.is_packed
        return engine, (result.trace_digest, result.summary, result.steps, result.links, result.peers)

    monkeypatch.setattr("simdfl.network.bulk.transfers.TRANSFERS_A_REPORT", 50)
    engines, results = zip(*map(run, [10_000, 3, 0]))
    if LARGE in changes:
        assert engines == (("event", False), ("event", True), ("kernel", True))
    assert repr(results[0]) == repr(results[1]) == repr(results[2])


@pytest.mark.extended
def test_the_warm_up_leaves_nothing_to_compile():
    program = """
from simdfl.network import warm_up
from simdfl.network.bulk import machine_code
from simdfl.network.compiled import kept, transport
from simdfl.network.compiled.code import Called
warm_up.control()
called = [each for module in (machine_code, transport) for each in vars(module).values() if type(each) is Called]
assert len(called) > 5 and all(each._code for each in called) and kept.release.overloads
"""
    subprocess.run([sys.executable, "-c", program], check=True)


COLD = """
import psutil, sys
from simdfl.network import compiler
assert not compiler.FLOWS.pays(1.0)
print(psutil.Process().children()[0].pid, flush=True)
sys.stdin.readline()
compiler.FLOWS._helper.wait() if sys.argv[1:] else sys.exit()
assert compiler.FLOWS.pays(1.0)
"""


def start_cold(tmp_path, *arguments):
    variables = os.environ | {"NUMBA_CACHE_DIR": str(tmp_path), "SIMDFL_CORES": "2"}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    return subprocess.Popen([sys.executable, "-c", COLD, *arguments], env=variables, **pipes)


@pytest.mark.extended
@pytest.mark.parametrize("is_killed", [False, True])
def test_the_process_that_compiles_ends_with_the_command(tmp_path, is_killed):
    with start_cold(tmp_path) as command:
        helper = psutil.Process(int(command.stdout.readline()))
        if is_killed:
            command.send_signal(signal.SIGKILL)
    assert command.returncode == -signal.SIGKILL * is_killed
    if is_killed:
        with suppress(psutil.TimeoutExpired):
            helper.wait(5)
    assert has_ended(helper)
    assert not list(tmp_path.rglob("loop.advance*"))


def has_ended(process):
    try:
        return process.status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


@pytest.mark.slow
def test_a_run_loads_what_the_second_process_has_compiled(tmp_path):
    with start_cold(tmp_path, "wait") as command:
        command.communicate()
    assert command.returncode == 0
