"""Which notices of several runs a reader is shown: each once, and none about what a baseline only inherits."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import TYPE_CHECKING

from simdfl.notices import EXPLODED_UNDER_ATTACK
from simdfl.scenario import Scenario
from simdfl.scenario.inert import inert_notices

if TYPE_CHECKING:
    import pandas as pd

MOST_SHOWN = 20
"""Different notices in the summary of a sweep; its table of runs has all."""


def own_notices(scenario: Scenario, notices: Sequence[str], main: Scenario, of_main: Sequence[str]) -> list[str]:
    """Return those `notices` of a baseline that say something new beside the scenario `main` and its notices."""
    told = {*of_main, *inert_notices(scenario), EXPLODED_UNDER_ATTACK}
    about_own_keys = [notice for notice in inert_notices(scenario, main) if notice not in of_main]
    return [*about_own_keys, *(notice for notice in notices if notice not in told)]


def sweep_notices(runs: pd.DataFrame) -> list[str]:
    """Return each notice in a sweep's table of runs once, with the number of runs that have it."""
    counts = Counter(line for cell in runs.get("notices", ()) for line in str(cell).splitlines())
    return [f"In {count} of {len(runs)} runs: {notice}" for notice, count in counts.items()]


def sweep_notes(runs: pd.DataFrame) -> list[str]:
    """Return the notices of a sweep as its summary and its report show them."""
    notices = sweep_notices(runs)
    more = [f"{len(notices) - MOST_SHOWN} more are in the column notices."] * (len(notices) > MOST_SHOWN)
    return [f"Note: {notice}" for notice in [*notices[:MOST_SHOWN], *more]]
