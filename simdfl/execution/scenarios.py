"""A scenario and its baselines: one run in this process, several in warm workers, with live progress.

Runs share nothing, so their results do not depend on where they are computed. Each operation has one
thread, which keeps the bits of a run independent of the machine's load and core count.

A TPU has one owner. One worker computes all runs on it and then releases it, for an audit or the next call. Only
if this process holds the TPU already do the runs take place here.
"""

from __future__ import annotations

import queue
import signal
from collections.abc import Callable, Collection, Iterator, Mapping
from concurrent.futures import FIRST_EXCEPTION, BrokenExecutor, wait
from contextlib import closing, contextmanager
from functools import partial
from multiprocessing import Pipe, get_context
from multiprocessing.connection import Connection
from typing import TYPE_CHECKING, Any

import simdfl
from simdfl.errors import UserError, concerning
from simdfl.execution.callbacks import Ask, Callback, answer, ask_through, asking_here
from simdfl.execution.compiled import MOST_IN_USERS_PROCESS, bounded_programs
from simdfl.support.accelerators import has_one_owner, is_owned_here
from simdfl.support.cache_bounds import tidying
from simdfl.support.interrupts import held, interruptible
from simdfl.support.machine import usable_cores
from simdfl.support.temporary_copies import COPIES

if TYPE_CHECKING:
    from rich.console import Console

    from simdfl.execution.checkpoints import Checkpoints
    from simdfl.scenario import Scenario
    from simdfl.simulation.recording.result import RunResult

REPORT_EVERY = 25
"""Steps between two lines of progress where there is no terminal."""
POLL_S = 0.1
LATE_S = 0.01

Show = Callable[..., None]
"""Takes a run's news: its name, finished steps, simulated seconds, accuracy if evaluated, and removed peers."""

_channel: Any = None


@tidying()
def run_scenarios(
    scenarios: Mapping[str, Scenario],
    console: Console | None = None,
    checkpoints: Checkpoints | None = None,
    on_evaluation: Callback | None = None,
    inherited: Collection[str] = (),
) -> dict[str, RunResult]:
    """Run all scenarios; return their results by the same names, in the same order.

    Parameters
    ----------
    console : Console, optional
        Shows the progress.
    checkpoints : Checkpoints, optional
        Keeps what is computed, so that a run that was ended can be resumed.
    on_evaluation : callable, optional
        Called in this process after each evaluation of the first scenario; see :func:`simdfl.simulate`.
    inherited : collection of str
        Keys that were stated for another run than these, and so may have no effect.

    Raises
    ------
    UserError
        The first mistake that is found in any of them, or if the system ended one of them.
    """
    with held(signal.SIGINT, signal.SIGTERM):
        from simdfl.simulation.bounds import check_peers

    for name, scenario in scenarios.items():  # before a baseline begins to build its network
        with concerning(name):
            check_peers(scenario)
    prepare(scenarios.values(), inherited)
    with interruptible() as check, _progress(console, scenarios) as progress:

        def show(*news: Any) -> None:
            check()
            progress(*news)

        if is_owned_here() or (len(scenarios) == 1 and simdfl.SETTINGS_HOLD and not has_one_owner()):
            return {
                name: _run_here(name, scenario, checkpoints, show, None if index else on_evaluation)
                for index, (name, scenario) in enumerate(scenarios.items())
            }
        return _run_in_workers(scenarios, checkpoints, show, on_evaluation)


def prepare(scenarios: Collection[Scenario], inherited: Collection[str] = ()) -> None:
    """Refuse settings that no scenario uses, and download what they need before any worker starts."""
    with held(signal.SIGINT, signal.SIGTERM):
        from simdfl.learning.datasets import download_dataset
        from simdfl.learning.pretrained.hub import download_base
        from simdfl.simulation.idle_settings import refuse_idle

    refuse_idle(scenarios, inherited)
    for dataset in dict.fromkeys(scenario.learning.dataset.name for scenario in scenarios):
        download_dataset(dataset)
    for model in (scenario.learning.model for scenario in scenarios):
        if model.name == "pretrained":
            download_base(model.params)


def _run_here(
    name: str, scenario: Scenario, checkpoints: Checkpoints | None, show: Show, callback: Callback | None = None
) -> RunResult:
    with asking_here(callback) as ask, bounded_programs(MOST_IN_USERS_PROCESS):
        return _run_one(name, scenario, checkpoints, show, ask)


@COPIES.during_run()
def _run_one(
    name: str, scenario: Scenario, checkpoints: Checkpoints | None, show: Show, ask: Ask | None = None
) -> RunResult:
    with held(signal.SIGINT, signal.SIGTERM):
        from simdfl.execution.checkpoints import failure_notice
        from simdfl.simulation import build
        from simdfl.support.store import NOTHING

    store = NOTHING if checkpoints is None else checkpoints.open_if_possible(name, scenario)

    def report(step: int, now_s: float, accuracy: float | None, removed: int) -> None:
        show(name, step + 1, now_s, accuracy, removed)
        if checkpoints is not None and (step + 1) % checkpoints.every == 0:
            checkpoints.flush(store)

    with closing(store):
        with concerning(name):
            world = build(scenario, report, store)
        world.observer.on_evaluation = ask
        result = world.run()
    if store.failure:
        result.summary["notices"].append(failure_notice(store))
    return result


def _run_in_workers(
    scenarios: Mapping[str, Scenario],
    checkpoints: Checkpoints | None,
    show: Show,
    callback: Callback | None = None,
) -> dict[str, RunResult]:
    from simdfl.execution.workers import start_server, warm_workers

    start_server()
    with held(signal.SIGINT, signal.SIGTERM):
        import simdfl.simulation.recording.result  # noqa: F401 - what workers send back; theirs is imported meanwhile

    count = 1 if has_one_owner() else max(1, min(len(scenarios), usable_cores()))
    channel = get_context("forkserver").Queue()
    ours, theirs = Pipe()
    asks = {} if callback is None else {next(iter(scenarios)): theirs}
    try:
        with ours, theirs, warm_workers(count, _listen, channel) as pool:
            futures = {
                name: pool.submit(_run_for_others, name, scenario, checkpoints, asks.get(name))
                for name, scenario in scenarios.items()
            }
            while wait(futures.values(), 0 if asks else POLL_S, FIRST_EXCEPTION).not_done:
                if any(future.done() and future.exception() for future in futures.values()):
                    break
                if callback is not None:
                    answer(ours, callback, POLL_S)
                _pass_on(channel, show)
            _pass_on(channel, show)
            return {name: future.result() for name, future in futures.items()}
    except BrokenExecutor as error:
        raise UserError(
            "a run was ended by the system, most often for lack of memory; "
            "use a smaller model, fewer peers or --no-baselines"
        ) from error


def _listen(channel: Any) -> None:
    """Remember, in a worker, where progress is told."""
    global _channel
    _channel = channel


def _run_for_others(
    name: str, scenario: Scenario, checkpoints: Checkpoints | None, pipe: Connection | None = None
) -> RunResult:
    ask = None if pipe is None else partial(ask_through, pipe)
    return _run_one(name, scenario, checkpoints, lambda *news: _channel.put(news), ask)


def _pass_on(channel: Any, show: Show) -> None:
    """Show all progress that has been told."""
    try:
        while True:
            show(*channel.get(timeout=LATE_S))
    except queue.Empty:
        return


@contextmanager
def _progress(console: Console | None, scenarios: Mapping[str, Scenario]) -> Iterator[Show]:
    """Yield what shows the runs' news: on a terminal as moving bars, elsewhere as a line now and then."""
    if console is None:
        yield lambda *news: None
        return
    if not console.is_terminal:

        def tell(name: str, done: int, now_s: float, accuracy: float | None, removed: int) -> None:
            if done % REPORT_EVERY == 0:
                console.print(f"{name}: step {done}, {now_s:.0f} s simulated with the set-up, removed {removed}")

        yield tell
        return
    from rich.progress import BarColumn, Progress, TextColumn, TimeElapsedColumn

    steps = TextColumn("step {task.completed:.0f}/{task.total:.0f} {task.fields[news]}")
    columns = (TextColumn("{task.description:<12}"), BarColumn(bar_width=14), steps, TimeElapsedColumn())
    with Progress(*columns, console=console) as bars:
        tasks = {
            name: bars.add_task(name, total=scenario.protocol.steps, news="")
            for name, scenario in scenarios.items()
        }

        def move(name: str, done: int, now_s: float, accuracy: float | None, removed: int) -> None:
            bars.update(tasks[name], completed=done, total=max(done, scenarios[name].protocol.steps))
            if accuracy is not None:
                is_share = scenarios[name].learning.loss.name == "cross_entropy"  # else the data may make it R²
                score = f"accuracy {100 * accuracy:.1f} %" if is_share else f"score {accuracy:.3g}"
                bars.update(tasks[name], news=f"{score}, {removed} removed")

        yield move
