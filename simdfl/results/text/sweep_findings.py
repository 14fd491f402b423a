"""What a sweep has found, in sentences computed from its tables."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

import pandas as pd

from simdfl.notices import CODES, INERT_KEY, restorer
from simdfl.results.metrics.intervals import differ
from simdfl.results.metrics.key_labels import key_measure
from simdfl.results.metrics.measures import SHARES, measure_of
from simdfl.results.reasons import readable
from simdfl.results.storage.tables import SweepTables
from simdfl.results.sweeps.conditions import condition_cells, condition_findings
from simdfl.results.sweeps.estimates import (
    as_shown,
    counted,
    estimates,
    has_one_seed,
    has_values,
    target_of,
    twin_of,
    twin_timed_out,
    worst_of,
)
from simdfl.results.sweeps.point_labels import group_names, independent
from simdfl.results.sweeps.sweep_setup import SETUP
from simdfl.scenario.applicability import is_within
from simdfl.scenario.sweeps.points import MAIN
from simdfl.scenario.twin import TWIN
from simdfl.support.formatting import number

if TYPE_CHECKING:
    from simdfl.results.metrics.intervals import Sample

    Samples = dict[str, Sample]

MOST_NAMED = 3
LEAST_POINTS, LEAST_SHARE = 1.0, 0.02
"""A gap matters from this many percentage points on; in other units, from this share of the greater value."""
STEP_COSTS, CLEAR_FACTOR = ("step_ratio", "step_s", "bytes_ratio"), 2.0
"""These are means over a run's steps, so a gap of this factor is located even without a second seed."""
SIDES = ("protocol", "adversaries")
"""The sections whose keys choose the defence, and the attack."""


def findings(tables: SweepTables) -> list[str]:
    """Return sentences on failures, overhead, learning and robustness; settings differ only by :func:`differ`."""
    runs = counted(tables)
    keys = independent(runs, tables.keys)
    runs = _with_settings(runs, keys)
    parts = pd.DataFrame({key: group_names(runs, [key]) for key in keys}, runs.index)
    main = runs[runs["run"] == MAIN]
    if len(cells := condition_cells(tables)):
        return [*_never_acted(main, parts), *condition_findings(cells)]
    [learned] = as_shown(runs, ["accuracy" if _samples(main, "accuracy") else "loss"])
    unit = " %" if learned == "accuracy" else ""
    cost, worst = _overhead(runs, main), _worst_cases(tables, main, keys, learned, unit)
    learning = worst or [_span(main, learned, f"Final {measure_of(learned).name} is", unit)]
    told = [*cost, *learning] if has_values(main, "step_ratio") else [*learning, *cost]
    until = _until_target(main, parts)
    success = _worst_cases(tables, main, keys, "attack_success", " %")
    said = [
        *_never_acted(main, parts),
        _failures(runs, parts),
        *([*told, *until] if has_one_seed(main) else [*until, *told]),  # on one seed, that time is noisy
        _against_twin(runs, learned),
        *(success or [_span(main, "attack_success", "Attack success is", " %")]),
        _removals(main, parts),
        *_idle_keys(tables, main, keys),
    ]
    if has_one_seed(main):
        said.append(
            "With one completed seed for a setting, gaps in learning and in the time to a target cannot be told "
            "from chance; run more seeds."
        )
    return [sentence for sentence in said if sentence]


def _with_settings(runs: pd.DataFrame, keys: Sequence[str]) -> pd.DataFrame:
    """Return runs with each varied key and its value in words: as a tuple ``choices``, and as one ``setting``."""
    words = [group_names(runs, [key]) for key in independent(runs, list(keys))]
    choices = pd.Series(list(zip(*words)) or [()] * len(runs), runs.index, object)
    return runs.assign(choices=choices, setting=choices.map(", ".join))


def _matters(a: Sample, b: Sample, column: str) -> bool:
    """Return whether the gap between two means is large enough to be told."""
    size = max(abs(a.mean()), abs(b.mean()))
    return bool(abs(a.mean() - b.mean()) >= (LEAST_POINTS if column in SHARES else LEAST_SHARE * size))


def _deciding(runs: pd.DataFrame, column: str, ends: Sequence[str]) -> list[str]:
    """Return the settings at the ends of a range without their idle keys, each with those that tie with it.

    A key is idle if a change of it alone, at either end, is within the seeds' spread or too small to matter.
    If all are, they make the difference together.
    """
    samples, choices = _samples(runs, column), dict(zip(runs["setting"], runs["choices"]))
    pool, places = list(samples.values()), range(len(choices[ends[0]]))
    differing = [place for place in places if len({choices[end][place] for end in ends}) > 1]
    has_no_spread = has_one_seed(runs)

    def decides(place: int) -> bool:
        pairs = [
            (samples[end], samples[other])
            for end in ends
            for other in samples
            if [at for at in places if choices[end][at] != choices[other][at]] == [place]
        ]
        if not pairs:  # its effect cannot be told from that of the others
            return place in differing
        return any(_matters(a, b, column) and (has_no_spread or differ(a, b, pool, len(pairs))) for a, b in pairs)

    named = set(filter(decides, places))
    if named.isdisjoint(differing):
        named.update(differing)
    names = {setting: ", ".join(choices[setting][place] for place in sorted(named)) for setting in samples}
    taken = {names[end] for end in ends}
    ties = [[names[tie] for tie in _ties(samples, end, column) if names[tie] not in taken] for end in ends]
    return [names[end] + _at(tied, "tied with ") for end, tied in zip(ends, ties)]


def _ties(samples: Samples, setting: str, column: str) -> list[str]:
    """Return the settings whose gap to one is within the seeds' spread or too small to matter, nearest first.

    A few seeds fail to prove even a wide gap, so one of over a quarter of the whole range is no tie.
    """
    own = samples[setting]
    gaps = {name: abs(other.mean() - own.mean()) for name, other in samples.items()}
    widest = max(gaps.values()) / 4
    tied = [
        name
        for name, other in samples.items()
        if not _matters(own, other, column)
        or (gaps[name] <= widest and differ(own, other, samples.values()) is False)
    ]
    return sorted(tied, key=gaps.__getitem__)


def _samples(runs: pd.DataFrame, column: str) -> Samples:
    """Return the seeds' values by setting, in the unit in which they are shown."""
    if column not in runs:
        return {}
    groups = runs.dropna(subset=[column]).groupby("setting", sort=False)[column]
    return {str(name): measure_of(column).factor * values.to_numpy(dtype=float) for name, values in groups}


def _at(settings: Sequence[str], start: str = "") -> str:
    """Return the first settings in brackets; nothing where the sweep has only one."""
    names = [name for name in dict.fromkeys(settings) if name]
    more = [f"and {len(names) - MOST_NAMED} more"] if len(names) > MOST_NAMED else []
    return f" ({start}{'; '.join([*names[:MOST_NAMED], *more])})" if names else ""


def _where(some: pd.DataFrame, parts: pd.DataFrame) -> str:
    """Return the settings of some runs in brackets; of several, what they have in common, if anything.

    `parts` has a column for each varied key, with its name and value in words.
    """
    own, count = parts.loc[some.index], some["setting"].nunique()
    common = [own[key].iloc[0] for key in own.columns if own[key].nunique() == 1]
    for key in own.columns if count > 1 else ():
        values = list(dict.fromkeys(own[key]))
        if 1 < len(values) <= MOST_NAMED < count and parts[key].isin(values).sum() == len(own) < len(parts):
            return f" (all runs with {' or '.join(values)})"
    if count > 1 and common:
        return f" (in {count} settings, all with {', '.join(common)})"
    return _at(list(some["setting"]))


def _span(runs: pd.DataFrame, column: str, subject: str, unit: str) -> str:
    """Return from where to where a figure goes; the settings are named unless seeds explain the difference."""
    samples = _samples(runs, column)
    if not samples:
        return ""
    means = {name: float(values.mean()) for name, values in samples.items()}
    least, most = min(means, key=means.__getitem__), max(means, key=means.__getitem__)
    low, high = number(means[least]), number(means[most])
    is_all = len(samples) == runs["setting"].nunique()
    if len(samples) == 1:
        return f"{subject} {low}{unit}{_at([least])}."
    if low == high:
        return f"{subject} {low}{unit} in every setting{'' if is_all else ' that has a value'}."
    is_clear = column in STEP_COSTS and means[most] >= CLEAR_FACTOR * means[least]
    if has_one_seed(runs) and not is_clear:  # said once, at the end
        return f"{subject} between {low} and {high}{unit}."
    verdict = has_one_seed(runs) or differ(samples[least], samples[most], list(samples.values()))
    if verdict and not _matters(samples[least], samples[most], column):
        return f"{subject} between {low} and {high}{unit}; the settings hardly matter."
    if verdict:
        least, most = _deciding(runs, column, (least, most))
        return f"{subject} between {low} and {high}{unit}: least with {least}, most with {most}."
    why = (
        "an end of this range rests on one seed"
        if verdict is None
        else "that does not stand out from the seeds' spread"
    )
    return f"{subject} between {low} and {high}{unit}; {why}."


def defences_and_attacks(tables: SweepTables, keys: Sequence[str]) -> tuple[list[str], list[str]]:
    """Return the keys that change the protocol but no adversaries, and those that change only adversaries."""
    defence, attack = SIDES
    of_variants = tables.runs.attrs.get(SETUP, {}).get("sections", {})
    changed = {key: set(of_variants.get(key, [key.partition(".")[0]])) for key in keys}
    defences = [key for key in keys if defence in changed[key] and attack not in changed[key]]
    return defences, [key for key in keys if changed[key] == {attack}]


def _worst_cases(
    tables: SweepTables, main: pd.DataFrame, keys: Sequence[str], column: str, unit: str
) -> list[str]:
    """Compare the defences, each where it does worst, if both protocol and adversaries vary.

    Where the other keys have few combinations, each gets a sentence, as in the columns of the heat map.
    """
    defences, attacks = defences_and_attacks(tables, keys)
    if not defences or not attacks or not _samples(main, column):
        return []
    rest = [key for key in keys if key not in (*defences, *attacks)]
    if not rest or (names := group_names(main, rest)).nunique() > MOST_NAMED:
        return [_worst_case(main, keys, defences, column, unit)]
    return [
        _worst_case(own, [*defences, *attacks], defences, column, unit, f"With {name}, in")
        for name, own in main.groupby(names, sort=False)
    ]


def _worst_case(
    main: pd.DataFrame, keys: Sequence[str], defences: Sequence[str], column: str, unit: str, start: str = "In"
) -> str:
    worst = main[main["point"].isin(worst_of(estimates(main, column, keys), column, defences)["point"])]
    over = " and ".join(key_measure(key).name for key in keys if key not in defences)
    subject = f"{start} the worst case over {over}, {measure_of(column).name} is"
    return _span(_with_settings(worst, defences), column, subject, unit)


def _never_acted(main: pd.DataFrame, parts: pd.DataFrame) -> Iterator[str]:
    """Yield in which runs an attack, and in which a fault, has never acted."""
    for column, what in (("attack_steps", "an attack"), ("fault_steps", "a fault")):
        if column in main and len(idle := main[main[column] == 0]):
            where = _where(idle, parts) if len(idle) < len(main) else ""
            yield f"In {len(idle)} of {len(main)} runs{where}, {what} never acted; they say nothing about it."


def _idle_keys(tables: SweepTables, main: pd.DataFrame, keys: Sequence[str]) -> Iterator[str]:
    """Yield the varied keys that some runs have ignored."""
    restore = restorer(tables.runs.attrs.get(CODES))
    ignored = []
    for cell in main.get("notices", ()):
        notices = map(restore, str(cell).splitlines())
        ignored.append(" ".join(notice.key for notice in notices if notice.code == INERT_KEY).split())
    for key in keys:
        if count := sum(any(is_within(one, [key]) for one in own) for own in ignored):
            yield f"The varied key {key} has no effect in {count} of the runs that change it (column notices)."


def _failures(runs: pd.DataFrame, parts: pd.DataFrame) -> str:
    missed = runs[~runs["completed"]]
    if missed.empty:
        return ""
    twins = int((missed["run"] != MAIN).sum())
    among = f" Runs of a twin among them: {twins}." if twins else ""
    reasons = missed["reason"].fillna("").value_counts()
    often = "The reason" if len(reasons) == 1 else "The most frequent reason"
    why = f" {often}: {readable(str(reasons.index[0])).rstrip('.')}." if reasons.index[0] else ""
    where = _where(missed, parts)
    return f"{len(missed)} of {len(runs)} runs did not complete{where} and count in no mean.{among}{why}"


def _until_target(main: pd.DataFrame, parts: pd.DataFrame) -> list[str]:
    if "target_reached" not in main or main["target_reached"].isna().all():
        return []
    target, missed = target_of(main), main[main["target_reached"] == 0]
    said = [
        _span(
            main[~twin_timed_out(main)],
            "time_to_target_ratio",
            f"Reaching {target} takes",
            " times the twin's time",
        )
    ]
    if len(missed):
        runs = f"{len(missed)} of {main['target_reached'].count()} runs"
        said.append(f"In {runs}, {target} is unreached{_where(missed, parts)}.")
    return said


def _overhead(runs: pd.DataFrame, main: pd.DataFrame) -> list[str]:
    twin = twin_of(runs)
    if has_values(main, "step_ratio"):
        timed = main[~twin_timed_out(main)]
        left_out = f"Ratios of time leave out {len(main) - len(timed)} of {len(main)} runs"
        return [
            _span(
                timed,
                "step_ratio",
                f"Against the {f'twin {twin}' if twin else TWIN}, a step takes",
                " times as long",
            ),
            f"{left_out}, whose twins mostly waited for timeouts." if len(timed) < len(main) else "",
            _span(main, "bytes_ratio", "Peers send", " times the twin's bytes"),
        ]
    taken = _span(main, "step_s", "A step takes", " s")
    was_run = twin is not None or has_values(main, "overhead_step_s")
    why = "No twin was run" if not was_run else "No run and its twin both have a time per step"
    return [f"{taken} {why}, so overhead is not measured."] if taken else []


def _against_twin(runs: pd.DataFrame, column: str) -> str:
    """Return where the scenario learns better or worse than its first twin."""
    twin = twin_of(runs)
    mine, theirs = (_samples(runs[runs["run"] == name], column) for name in (MAIN, twin))
    both = [name for name in mine if name in theirs and min(len(mine[name]), len(theirs[name])) > 1]
    if not both:
        return ""
    pool = [samples[name] for name in both for samples in (mine, theirs)]
    gaps = {
        name: float(mine[name].mean() - theirs[name].mean())
        for name in both
        if differ(mine[name], theirs[name], pool, len(both))
    }
    if not gaps:
        return f"No gap in {measure_of(column).name} to the twin {twin} stands out from the seeds' spread."
    gaps = {name: gap for name, gap in gaps.items() if _matters(mine[name], theirs[name], column)}
    if not gaps:
        return f"{measure_of(column).name.capitalize()} hardly differs from that of the twin {twin}."
    parts = []
    for word, sign in (("above", 1.0), ("below", -1.0)):
        if found := {name: sign * gap for name, gap in gaps.items() if sign * gap > 0}:
            widest = max(found, key=found.__getitem__)
            size = number(found[widest]) + (" points" if column == "accuracy" else "")
            where = f" in {len(found)} of {len(both)} compared settings" if len(both) > 1 else ""
            parts.append(
                f"{word} the twin's{where}, by {'up to ' if len(found) > 1 else ''}{size}{_at([widest])}"
            )
    return f"{measure_of(column).name.capitalize()} is {', and '.join(parts)}."


def _removals(main: pd.DataFrame, parts: pd.DataFrame) -> str:
    if not {"byzantine", "byzantine_removed", "honest_removed"} <= set(main):
        return ""
    which = "" if main["honest_removed"].notna().all() else " that report removals"
    main = main[main["honest_removed"].notna()]
    byzantine, removed, honest = (
        int(main[name].sum()) for name in ("byzantine", "byzantine_removed", "honest_removed")
    )
    if not byzantine and not honest:
        return ""
    if not removed and not honest:
        return f"No peer was removed{which and ' in the runs'}{which}, Byzantine or honest."
    stayed = main[main["byzantine_removed"] < main["byzantine"]]
    caught = f"{removed} of {byzantine} Byzantine peers were removed" if byzantine else "no peer was Byzantine"
    rest = f" Byzantine peers stayed in some runs{_where(stayed, parts)}." if 0 < removed < byzantine else ""
    wronged = _where(main[main["honest_removed"] > 0], parts)
    others = {0: "no honest peer was", 1: "1 honest peer was"}.get(honest, f"{honest} honest peers were")
    return f"Over all completed runs{which}, twins aside, {caught}; {others} banned or ejected{wronged}.{rest}"
