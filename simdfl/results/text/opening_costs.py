"""A report's table of costs: each cost once, beside the twin's."""

from collections.abc import Callable, Iterator

from simdfl.results.metrics.overhead import moves_bytes, step_costs, why_times_mislead
from simdfl.results.metrics.run_overhead import (
    has_negligible_gradients,
    rounded_fees,
    target_text,
    why_no_ratios_to_target,
    why_unmeasured,
)
from simdfl.results.sheet import Sheet
from simdfl.results.storage.tables import RunTables
from simdfl.results.text.attack_cost import attack_free_run, target_reached
from simdfl.results.text.headline import SMALL_JOB, is_small_job
from simdfl.support.formatting import NONE, format_duration, number
from simdfl.units import ETHER, format_bytes

Cells = tuple[str, str, str, str, str]


def opening_costs(tables: RunTables) -> Sheet:
    """Return a step's time, bytes and work, the time to the target and the fees; no column or row is empty."""
    calm = attack_free_run(tables)
    calm = None if calm == tables.overhead.get("twin") else calm
    every = (*_per_step(tables, calm), _until_target(tables, calm), _fees(tables, calm))
    rows = [row for row in every if row[1] != NONE]
    headings = ("cost", tables.main, str(calm), "twin", f"{tables.main} against twin")
    empty = {heading for heading, *cells in zip(headings, *rows) if set(cells) <= {NONE}}
    return Sheet(
        "costs", "Costs at a glance", headings, rows, (False, True, True, True, True), _note(tables)
    ).without(empty)


def _shown(value: float | None, text: Callable[[float], str]) -> str:
    return NONE if value is None else text(value)


def _times(ratio: float | None) -> str:
    return NONE if ratio is None else f"{number(ratio)} ×"


def _per_step(tables: RunTables, calm: str | None) -> Iterator[Cells]:
    """Yield the rows of a step. Ratios that would mislead are left out, or give way to a difference."""
    overhead, figures = tables.overhead, tables.figures(tables.main)
    kinds: tuple[tuple[str, str, Callable[[float], str]], ...] = (
        ("time of a step", "step_ratio", format_duration),
        ("an honest peer computes in a step", "work_ratio", format_duration),
        (
            f"{'an honest' if 'honest_bytes' in figures else 'a'} peer {moves_bytes(figures)} in a step",
            "bytes_ratio",
            format_bytes,
        ),
    )
    unattacked = step_costs(tables.figures(calm)) if calm else (None,) * len(kinds)
    for (name, column, text), ours, without in zip(kinds, step_costs(figures), unattacked):
        if ours is None or (column == "work_ratio" and has_negligible_gradients(figures)):
            continue
        ratio = None if column == "step_ratio" and why_times_mislead(overhead) else overhead.get(column)
        theirs = ours / ratio if ratio else None
        against = _times(ratio)
        if column == "step_ratio" and theirs is not None and is_small_job(tables):
            against = f"{format_duration(abs(ours - theirs))} {'less' if ours < theirs else 'more'}"
        yield name, text(ours), _shown(without, text), _shown(theirs, text), against


def _until_target(tables: RunTables, calm: str | None) -> Cells:
    overhead = tables.overhead
    unattacked = target_reached(tables, calm) if calm else None
    is_fair = not why_times_mislead(overhead)
    has_ratio = is_fair and not is_small_job(tables)
    return (
        f"time to {target_text(overhead, tables.figures(tables.main))}",
        _shown(overhead.get("target_s"), format_duration),
        _shown(unattacked.time_s if unattacked else None, format_duration),
        _shown(overhead.get("twin_target_s") if is_fair else None, format_duration),
        _times(overhead.get("time_to_target_ratio") if has_ratio else None),
    )


def _fees(tables: RunTables, calm: str | None) -> Cells:
    def of(run: str | None) -> str:
        fees_wei = int(tables.figures(run)["fees_wei"] or 0) if run else 0
        return rounded_fees(fees_wei / ETHER) if fees_wei else NONE

    return "fees of the whole run", of(tables.main), of(calm), NONE, NONE


def _note(tables: RunTables) -> str:
    """Return why ratios are missing."""
    overhead, about = tables.overhead, tables.about(tables.main)
    if overhead.get("step_ratio") is None:
        return why_unmeasured(overhead, tables.traits(tables.main)) if about["outcome"] == "completed" else ""
    why = why_times_mislead(overhead) or why_no_ratios_to_target(overhead, about["figures"])
    return why or (SMALL_JOB if is_small_job(tables) else "")
