"""Running the twin of a scenario, after the scenario itself: it never costs the user a result."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from typing import TYPE_CHECKING

from simdfl.errors import UserError
from simdfl.execution import scenarios as running
from simdfl.scenario.twin import TWIN, twin_among, unverified_twin, wants_twin

if TYPE_CHECKING:
    from rich.console import Console

    from simdfl.execution.checkpoints import Checkpoints
    from simdfl.scenario import Scenario
    from simdfl.simulation.recording.result import RunResult

LONG_S = 60.0
"""After runs of this much real time, the user is told of the twin and may interrupt it."""
ANNOUNCEMENT = (
    "simdfl: note: The twin runs now, to measure overhead, and can take as long again. Ctrl-C skips "
    "it and keeps the results; --no-twin, or twin=False, leaves it out."
)


def run_twin(
    scenarios: Mapping[str, Scenario],
    results: Mapping[str, RunResult],
    choice: bool | None,
    taken_s: float,
    console: Console | None = None,
    checkpoints: Checkpoints | None = None,
) -> RunResult | str | None:
    """Run the twin of the first scenario, unless it is not wanted or a baseline is that twin.

    Parameters
    ----------
    scenarios, results : mapping
        What has been run, by name.
    choice : bool or None
        See :func:`~simdfl.scenario.twin.wants_twin`.
    taken_s : float
        Real time that these runs took.
    console, checkpoints
        See :func:`~simdfl.execution.scenarios.run_scenarios`.

    Returns
    -------
    RunResult, str or None
        Its result; or why it has none; or None if it was not started.
    """
    name, scenario = next(iter(scenarios.items()))
    if not results[name].completed or not wants_twin(scenario, choice) or twin_among(scenario, scenarios):
        return None
    is_long = taken_s > LONG_S
    if is_long:  # no warning, which a program may have made an error: it depends on the machine's load
        print(ANNOUNCEMENT, file=sys.stderr)
    try:
        twin = {TWIN: unverified_twin(scenario)}
        return running.run_scenarios(twin, console, checkpoints, inherited=type(scenario).model_fields)[TWIN]
    except UserError as error:
        return f"failed: {error}"
    except Exception as error:  # such as lack of memory, or a warning that a program made an error
        return f"failed: {type(error).__name__}: {error}"
    except KeyboardInterrupt:
        if not is_long:
            raise
        return "was interrupted"
