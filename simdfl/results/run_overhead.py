"""The overhead of one run against its twin: what its folder keeps of it, and how it is told."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from simdfl.results.figures import run_figures
from simdfl.results.measures import number
from simdfl.results.overhead import Row, given_target, ratios, target_words
from simdfl.scenario.twin import TWIN, twin_among, verifies
from simdfl.units import ETHER, format_wei

if TYPE_CHECKING:
    from simdfl.plugins.protocols import Traits
    from simdfl.scenario import Scenario
    from simdfl.simulation.result import RunResult

WHAT = {"time": "time", "work": "busy machine-hours", "bytes": "bytes"}
PER_STEP = {"time": "step_ratio", "work": "work_ratio", "bytes": "bytes_ratio"}
NEGLIGIBLE = 0.01
"""A share of a step's time below which gradients hardly count in the ratios."""


def measured(
    scenarios: Mapping[str, Scenario], results: Mapping[str, RunResult], twin: RunResult | str | None
) -> Row:
    """Return the first run's overhead as a provenance keeps it; empty without a twin.

    Parameters
    ----------
    scenarios, results : mapping
        By the run's name.
    twin : RunResult, str or None
        What :func:`~simdfl.execution.twin.run_twin` has returned.

    Returns
    -------
    dict
        ``twin`` (a baseline's name, or ``unverified twin``), ``twin_outcome``, ``twin_digest`` (of its trace)
        and the :func:`~simdfl.results.overhead.ratios`.
    """
    (main, scenario), *others = scenarios.items()
    name = twin_among(scenario, dict(others)) or TWIN
    twin = results.get(name, twin)
    if twin is None:
        return {}
    if isinstance(twin, str):
        return {"twin": name, "twin_outcome": twin}
    ours, theirs = (
        {"outcome": r.outcome, "figures": run_figures(r), "steps": r.steps} for r in (results[main], twin)
    )
    about = {"twin": name, "twin_outcome": twin.outcome, "twin_digest": twin.trace_digest}
    return about | ratios(ours, theirs, given_target(scenario.output))


def recovered(runs: Mapping[str, Row], protocol: str) -> Row:
    """Return the overhead in a folder of an earlier release, against a baseline that looks like the twin.

    `runs` has for each run what the provenance says about it, and its ``steps``; `protocol` is the twin's.
    """
    (_, main), *others = runs.items()
    for name, other in others:
        is_plain = other["protocol"] == protocol and other["setting"]["rule"] == "mean"
        if is_plain and not other["figures"]["byzantine"]:
            return {"twin": name, "twin_outcome": other["outcome"]} | ratios(main, other)
    return {}


def _target(overhead: Mapping[str, Any], figures: Mapping[str, Any]) -> str:
    is_regression = "r2" in figures.get("metrics", {})
    return target_words(overhead.get("target_loss"), overhead.get("target_accuracy"), is_regression)


def _times(overhead: Mapping[str, Any], columns: Mapping[str, str]) -> str:
    """Return such as ``2 times the time, 1.1 times the busy machine-hours and 8 times the bytes``."""
    known = {WHAT[key]: overhead[column] for key, column in columns.items() if overhead[column] is not None}
    *first, last = [f"{number(ratio)} times the {what}" for what, ratio in known.items()] or ["nothing"]
    return f"{', '.join(first)} and {last}" if first else last


def _fees(overhead: Mapping[str, Any]) -> str:
    return format_wei(round(float(f"{overhead['fees_eth']:.3g}") * ETHER))


def lead_sentence(overhead: Mapping[str, Any], about: Mapping[str, Any], traits: Traits) -> str:
    """Return the ratios to the twin in sentences; `about` is what the provenance says about the run."""
    if about["outcome"] != "completed":
        return ""
    if not overhead:
        return "Overhead is not measured, as no twin was run; simdfl run --twin runs one." * verifies(traits)
    twin = "the unverified twin" + f" ({overhead['twin']})" * (overhead["twin"] != TWIN)
    if overhead["twin_outcome"] != "completed":
        return f"Overhead is not measured, as {twin} {str(overhead['twin_outcome']).rstrip('.')}."
    target = _target(overhead, about["figures"])
    if not target:
        reaching = "Time to a target is not measured: the twin has too few evaluations, or does not improve."
    elif not overhead["target_reached"]:
        reaching = f"The target, {target}, is unreached; " + (
            "the twin misses it too."
            if overhead["twin_target_s"] is None
            else f"the twin reaches it after {number(overhead['twin_target_s'])} s."
        )
    elif overhead["twin_target_s"] is None:
        reaching = f"The run reaches {target} after {number(overhead['target_s'])} s, and the twin never does."
    else:
        taken = _times(overhead, {key: f"{key}_to_target_ratio" for key in WHAT})
        reaching = f"Reaching {target} takes {taken}, set-up included."
    fees = f" The run pays {_fees(overhead)} in fees." if overhead["fees_eth"] else ""
    against = f"Overhead against {twin}, the same training without verification or attackers."
    return f"{against} {reaching} A step takes {_times(overhead, PER_STEP)}.{fees}{_scale(about)}"


def _scale(about: Mapping[str, Any]) -> str:
    """Return why the ratios are large, if gradients take next to none of a step."""
    gradient_s, step_s = (about["figures"].get(key) for key in ("gradient_work_s", "step_s"))
    if not gradient_s or not step_s or gradient_s >= NEGLIGIBLE * step_s:
        return ""
    return (
        f" Gradients take under {100 * NEGLIGIBLE:.0f} % of a step here, so other costs dominate; "
        "learning.nominal_parameters and nominal_flops model a larger job."
    )


def overhead_tiles(overhead: Mapping[str, Any], figures: Mapping[str, Any]) -> list[tuple[str, str]]:
    """Return the ratios as (value, meaning): to the target, or per step where there is none for that."""
    if overhead.get("step_ratio") is None:
        return []
    target = _target(overhead, figures)
    if overhead["time_to_target_ratio"] is not None:
        found, columns, until = [], {key: f"{key}_to_target_ratio" for key in WHAT}, f"to {target}"
    else:
        found, columns, until = [("unreached", target)] * (overhead["target_reached"] == 0), PER_STEP, "per step"
    for key, column in columns.items():
        if overhead[column] is not None:
            found.append((f"{number(overhead[column])} ×", f"the twin's {WHAT[key]} {until}"))
    return found + [(_fees(overhead), "fees")] * bool(overhead["fees_eth"])
