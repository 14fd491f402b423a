"""The lecturer's notes: templates whose numbers are read from the runs that the unit's lab page carries."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import jinja2

from simdfl.course.units import Unit, read_link
from simdfl.lab.settings import Settings


@dataclass(frozen=True)
class Shown:
    """What a view shows of a run, as :func:`~simdfl.lab.views.compute_view` returns it."""

    view: dict[str, Any]

    def step(self, number: int, of_twin: bool = False) -> dict[str, Any]:
        """Return a step by its number; -1 is the setup."""
        steps: list[dict[str, Any]] = (self.view["twin"] if of_twin else self.view)["steps"]
        [step] = [step for step in steps if step["number"] == number]
        return step

    @property
    def accuracy(self) -> float:
        """The final accuracy in a view of aggregation."""
        return float(self.view["steps"][-1]["accuracy"])

    @property
    def krum_fooled(self) -> int:
        """The number of steps in which Krum would pick a Byzantine update."""
        steps = [step for step in self.view["steps"] if step["updates"]]
        return sum(not step["updates"][step["krum"]["chosen"]]["is_honest"] for step in steps)

    def events(self, name: str) -> list[dict[str, Any]]:
        """Return the fields of all events of a name in a view of contracts, with their transaction."""
        return [
            dict(fields) | {"in_step": step["number"], "transaction": transaction}
            for step in self.view["steps"]
            for transaction in step["transactions"]
            for event, fields in transaction["events"]
            if event == name
        ]


def fill_notes(unit: Unit, shown: Mapping[Settings, Shown]) -> str:
    """Return a unit's notes as Markdown; in their template, ``lab(link)`` is what that link shows."""
    environment = jinja2.Environment(undefined=jinja2.StrictUndefined, trim_blocks=True)
    environment.filters["percent"] = lambda share: f"{100 * share:.0f}\u00a0%"
    environment.filters["digits"] = lambda value: f"{float(f'{value if value >= 1e-4 else 0:.3g}'):,g}"
    environment.filters["thousands"] = lambda value: f"{value:,}"
    return environment.from_string(unit.read("notes")).render(lab=lambda link: shown[read_link(link)])
