"""What the bars, bands and ± of a mean over seeds show. The names are those of seaborn's ``errorbar``."""

import math
import statistics
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from numbers import Real
from typing import Any

import numpy as np

from simdfl.errors import UserError, unknown_name, wrong_return
from simdfl.results.metrics.intervals import LEVEL, Interval, mean_interval

ErrorBarChoice = str | tuple[str, float] | Callable[[Any], Any] | None
USUAL_LEVELS = {"ci": 100 * LEVEL, "sd": 1.0, "se": 1.0, "pi": 100 * LEVEL, "range": 100.0, "none": 0.0}
"""By method: per cent of an interval, or the multiple of a deviation."""
DEVIATIONS = {"sd": "standard deviation", "se": "standard error"}


@dataclass(frozen=True)
class ErrorBar:
    """A `method` of :data:`USUAL_LEVELS` at a `level`, or a function from a sample to its two bounds."""

    method: str | Callable[[Any], Any] = "ci"
    level: float = 100 * LEVEL

    def around(self, values: Sequence[float], least: float, most: float) -> Interval:
        """Return the mean and its bounds; only a confidence interval is cut to the possible values.

        >>> ErrorBar("sd", 2).around([1.0, 2.0, 3.0], least=1.0, most=3.0)
        Interval(estimate=2.0, low=0.0, high=4.0)
        """
        if self.method == "ci":
            return mean_interval(values, self.level / 100).within(least, most)
        mean = math.fsum(values) / len(values)
        if self.method == "none" or len(values) == 1:
            return Interval(mean, math.nan, math.nan)
        if self.method in DEVIATIONS:
            half = self.level * statistics.stdev(values)
            if self.method == "se":
                half /= math.sqrt(len(values))
            return Interval(mean, mean - half, mean + half)
        return Interval(mean, *self._bounds(np.array(values)))

    def _bounds(self, values: np.ndarray) -> tuple[float, float]:
        if not callable(self.method):
            low, high = np.percentile(values, [50 - self.level / 2, 50 + self.level / 2])
            return float(low), float(high)
        answer = self.method(values)
        try:
            low, high = map(float, answer)
        except TypeError, ValueError:
            raise wrong_return(self.method, answer, "the lower and the upper end of an error bar") from None
        return low, high

    @property
    def is_symmetric(self) -> bool:
        """Whether its bounds are the mean ± one number, unless they are cut."""
        return self.method in ("ci", *DEVIATIONS)

    @property
    def words(self) -> str:
        """What it shows, for a caption.

        >>> ErrorBar().words, ErrorBar("se", 2).words, ErrorBar("pi", 100).words
        ('the 95 % interval', '2 times the standard error', 'the least and the greatest value')
        """
        if callable(self.method):
            return "the spread over the seeds"
        if self.method in DEVIATIONS:
            times = "" if self.level == 1 else f"{self.level:g} times "
            return f"{times}the {DEVIATIONS[self.method]}"
        if self.method == "ci":
            return f"the {self.level:g} % interval"
        return (
            "the least and the greatest value" if self.level == 100 else f"the central {self.level:g} % of values"
        )


def error_bar(where: str, choice: ErrorBarChoice) -> ErrorBar:
    """Return the error bar that an argument ``errorbar`` asks for.

    Raises
    ------
    UserError
        For an unknown method, or a level that it cannot have.
    """
    if callable(choice):
        return ErrorBar(choice)
    if choice is None or isinstance(choice, str):
        choice = choice or "none", USUAL_LEVELS.get(choice or "none", 0.0)
    if not isinstance(choice, tuple | list) or len(choice) != 2 or not isinstance(choice[0], str):
        raise UserError(f"{where}: got {choice!r}; give a name such as 'sd', a pair such as ('ci', 90), or None")
    method, level = choice
    if method not in USUAL_LEVELS:
        raise unknown_name(where, method, USUAL_LEVELS)
    most = math.inf if method in DEVIATIONS else 100.0
    is_allowed = isinstance(level, Real) and (0 < level < most or (level == 100 and method != "ci"))
    if method != "none" and not is_allowed:
        usual = f"({method!r}, {USUAL_LEVELS[method]:g})"
        allowed = "a positive multiple" if method in DEVIATIONS else "a percentage"
        raise UserError(f"{where}: got the level {level!r}; give {allowed}, as in {usual}")
    return ErrorBar(method, level)
