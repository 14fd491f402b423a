"""Rollbacks in an audit: whether peers made those that the chain requires, and which steps survive."""

from dataclasses import dataclass

from simdfl.auditing.codes import Code
from simdfl.auditing.facts import Facts
from simdfl.auditing.findings import Findings

SHOWN = 5
"""Ranges of undone steps that the text lists."""


@dataclass
class Undoing:
    """What an audit reports of a job with ``protocol.rollback_steps``."""

    undone: list[list[int]]
    """The first and the last of each range of undone steps."""
    settled_step: int
    """The step that began with the settled weights."""
    is_late: bool
    """Whether the final weights hold unsettled gradients of a convicted peer."""
    is_of_settled: bool
    """Whether the verdict is on the settled weights, in place of the final ones."""
    invalid_undone: int = 0
    """The invalid gradients that were found outside the audited weights."""
    invalid_settled: int = 0
    """Those that were found in the settled weights."""
    unchecked: int = 0
    """Below level 2, the gradients of convicted peers in the audited weights; they may predate the attack."""

    def sentences(self) -> list[str]:
        """Return the lines of the report."""
        lines = []
        if self.is_of_settled:
            lines.append(f"This verdict is on the settled weights, with which step {self.settled_step} began.")
        if self.undone:
            spans = [f"{first} to {last}" if first < last else str(first) for first, last in self.undone[:SHOWN]]
            more = ", and more that --json lists" if len(self.undone) > SHOWN else ""
            lines.append(f"Rollbacks undid the steps {', '.join(spans)}{more}.")
        if self.invalid_undone:
            lines.append(
                f"Invalid gradients that were found and are not in these weights: {self.invalid_undone}."
            )
        if self.unchecked:
            lines.append(
                f"These weights hold {self.unchecked} gradients of peers convicted later; only --level 2 "
                "tells whether all are valid."
            )
        if self.invalid_settled:
            lines.append("A conviction came too late or never: even the settled weights hold invalid gradients.")
        elif self.is_late and not self.is_of_settled:
            lines.append(
                "A conviction came too late to be undone. With --settled, simdfl audit and simdfl export take "
                f"the weights with which step {self.settled_step} began."
            )
        return lines


def check_rollbacks(facts: Facts, genesis: str, findings: Findings, is_of_settled: bool) -> Undoing:
    """Check that each rollback's step began with the restored state; `genesis` is the first state's digest."""
    rollbacks = facts.rollbacks
    for step, target in rollbacks.targets.items():
        if agreed := facts.steps[step].agreed:
            is_restored = agreed.hex() == (facts.steps[target].agreed.hex() or genesis)
            otherwise = f"a conviction required the weights of step {target}, but a majority committed to others"
            findings.require("rollbacks", is_restored, otherwise, step, code=Code.MISSING_ROLLBACK)
    end = facts.newest_agreed
    spans = [[span[0], span[-1]] for span in rollbacks.spans(end)]
    return Undoing(spans, rollbacks.marks(end).settled, rollbacks.is_late(end), is_of_settled)
