"""What all views tell of a run, whatever else they show."""

from typing import Any

from simdfl.simulation import RunResult


def about(run: RunResult, steps: int) -> dict[str, Any]:
    """Return how a run of `steps` planned steps ended, and from which step on each peer is Byzantine, if ever."""
    since = [
        None if not row["byzantine"] else row["turned_step"] if row["role"].startswith("honest") else 0
        for row in run.peers
    ]
    return {"outcome": run.outcome, "planned": steps, "byzantine": since}


def figure(value: float) -> float:
    """Return a number with four significant digits.

    >>> figure(1234.567), figure(0.000123456)
    (1235.0, 0.0001235)
    """
    return float(f"{value:.4g}")
