"""Which notices of several runs a reader is shown: each once, and none about what a baseline only inherits."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Hashable, Iterable, Sequence
from itertools import chain
from typing import TYPE_CHECKING

from simdfl.notices import (
    CODES,
    EXPLODED_UNDER_ATTACK,
    INERT_KEY,
    INPUT_NOTE,
    OTHER,
    Notice,
    as_notice,
    as_shown,
    restorer,
)
from simdfl.scenario import Scenario
from simdfl.scenario.inert_keys import changed_keys, inert_keys, inert_notices

if TYPE_CHECKING:
    import pandas as pd

MOST_SHOWN = 20
"""Different notices in the summary of a sweep; its table of runs has all."""
MOST_VARIANTS = 3
INHERITED = "inherited_notices"
"""The attribute of a sweep's table of runs that holds its :func:`inherited_notices`."""
ONLY_IN_SOME = Notice("The column notices says which keys act in only some of the protocols.", INERT_KEY)


def inherited_notices(scenarios: Iterable[Scenario]) -> list[str]:
    """Return the notices about keys that one protocol ignores and another of them uses: that compares fairly."""
    idle, users = [], defaultdict(set)
    for scenario in scenarios:
        idle += [(scenario.protocol.name, notice) for notice in inert_notices(scenario)]
        for key in set(changed_keys(scenario)).difference(dict(inert_keys(scenario))):
            users[key].add(scenario.protocol.name)
    return sorted(
        {
            str(notice)
            for protocol, notice in idle
            if all(users[key] and protocol not in users[key] for key in notice.key.split())
        }
    )


def own_notices(
    scenario: Scenario, notices: Sequence[str], main: Scenario, of_main: Sequence[str]
) -> list[Notice]:
    """Return those `notices` of a baseline that say something new beside the scenario `main` and its notices."""
    expected = set(map(_kind, [EXPLODED_UNDER_ATTACK, *inert_notices(scenario)]))
    others = [one for one in map(as_notice, notices) if _kind(one) not in expected]
    if scenario.protocol.arithmetic == main.protocol.arithmetic:  # chosen for the audit of the main run
        others = [one for one in others if one.code != "unportable_rule"]
    return [notice for notice in [*inert_notices(scenario, main), *others] if notice not in of_main]


def sweep_notices(runs: pd.DataFrame, but: Collection[str] = ()) -> list[Notice]:
    """Return each notice in a sweep's table of runs once, with the number of runs that have it."""
    return _counted(runs, but, str)


def shown_notices(runs: pd.DataFrame) -> list[str]:
    """Return one example of a sweep's notices for each code and key, and one sentence for all inherited ones."""
    inherited = runs.attrs.get(INHERITED, ())
    rest = [ONLY_IN_SOME] if inherited else []
    return [*_counted(runs, inherited, _kind), *rest]


def _kind(notice: Notice) -> Hashable:
    """Return what the variants of a notice have in common; a catch-all code says nothing about that."""
    return notice if notice.code in (OTHER, INPUT_NOTE) else (notice.code, notice.key)


def _apart_if_few(group: list[tuple[int, Notice]]) -> list[list[tuple[int, Notice]]]:
    """Return a group of rows with their notices; of few variants each alone, as an example may be the mildest."""
    variants = dict.fromkeys(notice for _, notice in group)
    if len(variants) > MOST_VARIANTS:
        return [group]
    return [[pair for pair in group if pair[1] == variant] for variant in variants]


def _counted(runs: pd.DataFrame, but: Collection[str], group_of: Callable[[Notice], Hashable]) -> list[Notice]:
    """Return the most frequent notice of each group, with the number of runs that have any of the group."""
    restore = restorer(runs.attrs.get(CODES))
    groups = defaultdict(list)
    for row, cell in enumerate(runs.get("notices", ())):
        for notice in map(restore, str(cell).splitlines()):
            if notice not in but:
                groups[group_of(notice)].append((row, notice))
    counted = []
    for group in chain.from_iterable(map(_apart_if_few, groups.values())):
        rows, variants = {row for row, _ in group}, Counter(notice for _, notice in group)
        [(example, _)] = variants.most_common(1)
        among = f", in {len(variants)} variants (see the column notices) such as" if len(variants) > 1 else ""
        counted.append(example.reworded(f"In {len(rows)} of {len(runs)} runs{among}: {example}"))
    return counted


def sweep_notes(runs: pd.DataFrame) -> list[str]:
    """Return the notices of a sweep as its summary and its report show them."""
    notices = as_shown(shown_notices(runs))
    more = [f"{len(notices) - MOST_SHOWN} more are in the column notices."] if len(notices) > MOST_SHOWN else []
    return [*notices[:MOST_SHOWN], *more]
