"""A table of text, ready for the terminal, HTML or LaTeX."""

from collections.abc import Sequence
from dataclasses import dataclass, replace


@dataclass(frozen=True)
class Sheet:
    """A table as shown.

    Parameters
    ----------
    name : str
        For links to it.
    numeric : tuple of bool
        Which columns are aligned to the right.
    note : str
        What a reader needs to understand it, or why it is empty.
    """

    name: str
    title: str
    headings: tuple[str, ...]
    rows: Sequence[tuple[str, ...]]
    numeric: tuple[bool, ...]
    note: str = ""

    @property
    def cells(self) -> list[list[tuple[str, bool]]]:
        """Rows of (text, is numeric)."""
        return [list(zip(row, self.numeric)) for row in self.rows]

    def without(self, headings: set[str]) -> Sheet:
        """Return the sheet without some of its columns."""
        kept = [place for place, heading in enumerate(self.headings) if heading not in headings]
        return replace(
            self,
            headings=tuple(self.headings[place] for place in kept),
            rows=[tuple(row[place] for place in kept) for row in self.rows],
            numeric=tuple(self.numeric[place] for place in kept),
        )
