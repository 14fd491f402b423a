"""A live run from its scenario to its result."""

from collections.abc import Mapping
from typing import NamedTuple

from simdfl.execution.scenarios import prepare
from simdfl.live.journal import Recording
from simdfl.live.merging import merge
from simdfl.live.replica import Replica
from simdfl.live.scope import check_scenario, check_world, unshared, unused
from simdfl.live.supervisor import Say, record
from simdfl.scenario import Scenario
from simdfl.simulation import RunResult, build
from simdfl.support.interrupts import interruptible


class LiveRun(NamedTuple):
    """The result of a live run, and the recording from which it was made."""

    result: RunResult
    recording: Recording


@interruptible()
def run_live(
    scenario: Scenario,
    anvil: str,
    say: Say = lambda line: None,
    kills: Mapping[int, int] | None = None,
    limit_s: float = float("inf"),
) -> LiveRun:
    """Run a scenario in real processes; see :func:`~simdfl.live.supervisor.record` for the arguments.

    Raises
    ------
    UserError
        If the scenario asks for more than a live run can do.
    """
    check_scenario(scenario)
    prepare([scenario])
    notices = list(unused(scenario))
    # Real peers need no imitation of local knowledge, and the merging reads one index for all.
    network = scenario.network.model_copy(update={"knowledge": "shared"})
    world = build(scenario := scenario.model_copy(update={"network": network}))
    check_world(world)
    world.notices += [*notices, *unshared(world)]
    chain = Replica(world, world.env, world.observer)
    recording = record(scenario, world, chain, anvil, say, kills or {}, limit_s)
    return LiveRun(merge(world, chain, recording), recording)
