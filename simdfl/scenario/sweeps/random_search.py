"""Random search in a sweep: the distributions under its key ``random``, and values drawn from them."""

from typing import Annotated, Any

from pydantic import Field, model_validator

from simdfl.scenario.fields import Section, mistake

DIGITS = 6
"""Significant digits of a drawn number: its last bits would depend on the C library."""

Pair = Annotated[tuple[float, float], Field(strict=False)]
WholePair = Annotated[tuple[int, int], Field(strict=False)]
Choices = Annotated[tuple[Any, ...], Field(min_length=1, strict=False)]


class Draw(Section):
    """A distribution that values are drawn from; give exactly one."""

    uniform: Pair | None = Field(default=None, description="Lowest and highest number, all equally likely.")
    log_uniform: Pair | None = Field(
        default=None, description="Lowest and highest number, above 0; all orders of magnitude equally likely."
    )
    int_uniform: WholePair | None = Field(
        default=None, description="Lowest and highest whole number, both included, all equally likely."
    )
    choice: Choices | None = Field(default=None, description="The values to choose from, all equally likely.")

    @model_validator(mode="after")
    def _check(self) -> Draw:
        given = [kind for kind in type(self).model_fields if getattr(self, kind) is not None]
        if len(given) != 1:
            got = " and ".join(given) or "none"
            raise mistake(f"needs exactly one of uniform, log_uniform, int_uniform and choice, got {got}")
        if self.choice is None:
            low, high = getattr(self, given[0])
            if not low < high:
                raise mistake(f"the lowest value must be below the highest, got {low} and {high}", (given[0],))
            if self.log_uniform is not None and low <= 0:
                raise mistake(f"got {low} as the lowest value; use one above 0", (given[0],))
        return self

    def quantile(self, share: float) -> Any:
        """Return the value below which `share` of the distribution lies; `share` is in [0, 1).

        >>> Draw(log_uniform=(1.0, 10_000.0)).quantile(0.5), Draw(int_uniform=(1, 6)).quantile(0.99)
        (100.0, 6)
        """
        if self.choice is not None:
            return self.choice[int(share * len(self.choice))]
        if self.int_uniform is not None:
            return self.int_uniform[0] + int(share * (self.int_uniform[1] - self.int_uniform[0] + 1))
        low, high = self.uniform or self.log_uniform or (0.0, 0.0)
        value = low + share * (high - low) if self.uniform else low * (high / low) ** share
        return float(f"{value:.{DIGITS}g}")
