"""The quality of a run's model in the terms of its task: scores, losses, metrics and generated text."""

import math

from simdfl.errors import on_one_line
from simdfl.notices import as_notice
from simdfl.results.metrics.columns import BREAKDOWN
from simdfl.results.metrics.measures import measure_of
from simdfl.results.sheet import Sheet
from simdfl.results.storage.tables import RunTables
from simdfl.support.formatting import NONE, percent

LOSS_ROWS = 8
LARGEST_EXPONENT = 700


def is_regression(tables: RunTables) -> bool:
    """Return whether the column ``accuracy`` holds R², which is no share and can be negative."""
    return "r2" in tables.figures(tables.main).get("metrics", {})


def score_name(tables: RunTables) -> str:
    """Return what the column ``accuracy`` holds."""
    name = "R²" if is_regression(tables) else "accuracy"
    return f"training {name}" if is_tested_on_training(tables) else name


def is_tested_on_training(tables: RunTables) -> bool:
    """Return whether all test samples are trained on."""
    return any(as_notice(notice).code == "tested_on_training" for notice in tables.notices)


def score(tables: RunTables, value: float | None) -> str:
    """Return a value of the column ``accuracy`` as it is shown."""
    return _number(value, ".3g") if is_regression(tables) else percent(value)


def _number(value: float | None, form: str) -> str:
    return NONE if value is None else format(value, form)


def loss_sheet(tables: RunTables) -> Sheet | None:
    """Return the test loss from the first weights on, if these were pretrained; of a text, perplexity too."""
    figures = [tables.figures(run) for run in tables.runs]
    if not any("initial_loss" in one for one in figures):
        return None
    is_text = any("samples" in one for one in figures)
    curves = [
        {-1: one.get("initial_loss")}
        | {row["step"]: row["loss"] for row in tables.rows(run, "steps") if row["loss"] is not None}
        for run, one in zip(tables.runs, figures)
    ]

    def cells(loss: float | None) -> list[str]:
        perplexity = None if loss is None else math.exp(min(loss, LARGEST_EXPONENT))
        return [_number(loss, ".3f"), _number(perplexity, ".4g")][: 1 + is_text]

    steps = sorted(set().union(*curves))
    shown = sorted({*steps[:: -(-len(steps) // LOSS_ROWS)], steps[-1]})
    rows = [
        (
            f"step {step}" if step >= 0 else "first weights",
            *[c for curve in curves for c in cells(curve.get(step))],
        )
        for step in shown
    ]
    headings = ("", *[f"{run} {what}" for run in tables.runs for what in ("loss", "perplexity")[: 1 + is_text]])
    return Sheet("loss", "Held-out loss", headings, rows, (False, *[True] * (len(headings) - 1)))


def samples_sheet(tables: RunTables) -> Sheet | None:
    """Return what the final language model of every run writes."""
    rows = [
        (run, on_one_line(sample["prompt"]), on_one_line(sample["text"]).strip())
        for run in tables.runs
        for sample in tables.figures(run).get("samples", ())
    ]
    headings = ("run", "prompt", "continuation")
    return Sheet("samples", "Generated text", headings, rows, (False,) * 3) if rows else None


def metrics_sheet(tables: RunTables) -> Sheet | None:
    """Return the final metrics of regression and multi-label tasks."""
    metrics = {run: tables.figures(run).get("metrics", {}) for run in tables.runs}
    names = list(dict.fromkeys(name for found in metrics.values() for name in found))
    if set(names) <= {"accuracy"}:
        return None
    rows = [(run, *[_number(found.get(name), ".4g") for name in names]) for run, found in metrics.items()]
    note = f"The targets are no class labels: the column accuracy holds {names[0]}."
    return Sheet("metrics", "Test metrics", ("run", *names), rows, (False, *[True] * len(names)), note)


TESTED_ON = {
    "own_samples": "its own held-out samples",
    "class_mix": "the test set, weighted by the classes of its training samples",
    "test_set": "the whole test set",
}


def tested_on(tables: RunTables) -> str:
    """Return sentences that say on what the peers' accuracies are measured; empty if they are not."""
    kinds = {run: tables.figures(run).get("peers_tested_on") for run in tables.runs}
    said = []
    for kind, words in TESTED_ON.items():
        if runs := [run for run in kinds if kinds[run] == kind]:
            who = "Each" if runs == tables.runs else f"In {', '.join(runs)}, each"
            said.append(f"{who} honest peer is tested on {words}.")
    return " ".join(said)


def breakdown_sheet(tables: RunTables) -> Sheet | None:
    """Return how evenly the final model of every run serves peers and classes."""
    figures = {run: tables.figures(run) for run in tables.runs}
    shown = {
        key: measure_of(key) for key in BREAKDOWN if any(one.get(key) is not None for one in figures.values())
    }
    rows = [(run, *(percent(one.get(key)).removesuffix(" %") for key in shown)) for run, one in figures.items()]
    headings, numeric = ("run", *(measure.heading for measure in shown.values())), (False, *[True] * len(shown))
    return Sheet("breakdown", "Accuracy in detail", headings, rows, numeric, tested_on(tables)) if shown else None


TASK_SHEETS = (loss_sheet, metrics_sheet, samples_sheet)
"""Tables that only some tasks have."""
