"""The sentences on how many gradients were recomputed, and on whether the job is worth distributing."""

from __future__ import annotations

from simdfl.results.storage.tables import RunTables
from simdfl.support.formatting import percent


def checks_sentence(tables: RunTables) -> str:
    """Return the share of gradients that honest peers have recomputed, and how many checks would be free."""
    figures = tables.figures(tables.main)
    share, free = figures.get("recomputed_share"), figures.get("free_checks")
    if share is None:
        return ""
    checks = tables.settings(tables.main).get("protocol.checks")
    having = (
        f"With {checks} {'checker' if checks == 1 else 'checkers'} for each gradient, honest"
        if checks
        else "Honest"
    )
    sentence = f"{having} peers recomputed {percent(share)} of the included gradients."
    if free is None:
        return sentence
    if not free:
        return f"{sentence} No check (protocol.checks) would be free, as devices idle too briefly."
    amount = "One check" if free == 1 else f"Up to {free} checks"
    return f"{sentence} {amount} for each gradient (protocol.checks) would be free, as devices idle that long."


def speed_up_sentence(tables: RunTables) -> str:
    """Return how a step of the main run compares with its gradients on one device."""
    figures = tables.figures(tables.main)
    if not (speed_up := figures.get("speed_up")):
        return ""
    alone_s = speed_up * figures["step_s"]
    verdict = "" if speed_up > 1 else ", so this job is not worth distributing for speed"
    return (
        f"The fastest device alone would compute a step's included gradients in {_three_digits(alone_s)} s. "
        f"That is a speed-up of {_three_digits(speed_up)}{verdict}."
    )


def _three_digits(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"
