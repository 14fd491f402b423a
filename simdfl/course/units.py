"""The units, read from ``material/``: each has a page, lecturer's notes, a notebook and its solutions.

All are Markdown. A link ``[text](lab:view=shares&liars=2&step=3)`` opens the unit's lab page, which carries
exactly the runs that its links name; ``vary=radius,send`` in a link adds those with one such control changed.
In a notebook, a fence ``python task`` is a cell for the student; the fences of the solutions replace these in
order.
"""

import json
import re
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import parse_qsl, urlencode

from simdfl.lab.settings import Settings
from simdfl.lab.views import in_view, variations

MATERIAL = Path(__file__).with_name("material")
LAB_LINK = re.compile(r"\]\(lab:([^)]*)\)")
FENCE = re.compile(r"^```python( task)?\n(.*?)\n```$", flags=re.S | re.M)


def read_link(link: str) -> Settings:
    """Return the run that a link into the lab opens.

    >>> read_link("view=contracts&liars=2&step=3").model_dump(exclude_defaults=True)
    {'view': 'contracts', 'liars': 2, 'defence': 'check'}
    """
    given = {key: value for key, value in parse_qsl(link) if key not in ("step", "at", "vary")}
    settings = Settings.model_validate(
        {key: int(text) if text.isdecimal() else text for key, text in given.items()}
    )
    return in_view(settings, settings.view)


@dataclass(frozen=True)
class Cell:
    """A cell of a notebook; its `kind` is ``markdown``, ``code`` or ``task``."""

    kind: str
    source: str


@dataclass(frozen=True)
class Unit:
    """A unit: its number, and its folder in ``material/``."""

    number: int
    name: str

    def read(self, part: str) -> str:
        """Return ``unit``, ``notes``, ``notebook`` or ``solutions``."""
        return (MATERIAL / self.name / f"{part}.md").read_text(encoding="utf-8")

    def runs(self) -> list[Settings]:
        """Return the runs that its lab page carries."""
        runs: list[Settings] = []
        for link in LAB_LINK.findall(self.read("unit")):
            varied = dict(parse_qsl(link)).get("vary")
            runs += variations(read_link(link), varied.split(",") if varied else ())
        return list(dict.fromkeys(runs))

    def page(self, lab: str = "") -> str:
        """Return its page, with links that lead to the address `lab`, or else to its exported lab page."""
        lab = lab or f"lab-{self.number}.html"

        def address(found: re.Match[str]) -> str:
            query = urlencode([(key, value) for key, value in parse_qsl(found[1]) if key != "vary"])
            return f"]({lab}#{query})"

        return LAB_LINK.sub(address, self.read("unit"))

    def cells(self, solved: bool = False) -> list[Cell]:
        """Return the cells of its notebook, with the tasks open or solved."""
        text, cells, end = self.read("notebook"), [], 0
        solutions = (found[2] for found in FENCE.finditer(self.read("solutions")))
        for found in FENCE.finditer(text):
            source = next(solutions) if found[1] and solved else found[2]
            cells += [
                Cell("markdown", text[end : found.start()].strip()),
                Cell("task" if found[1] else "code", source),
            ]
            end = found.end()
        return [cell for cell in [*cells, Cell("markdown", text[end:].strip())] if cell.source]

    def notebook(self, solved: bool = False) -> bytes:
        """Return its notebook as a Jupyter file."""
        cells = [
            {"id": f"cell-{number}", "metadata": {}, "source": cell.source}
            | ({"cell_type": "markdown"} if cell.kind == "markdown" else _unexecuted())
            for number, cell in enumerate(self.cells(solved))
        ]
        kernel = {"name": "python3", "display_name": "Python 3", "language": "python"}
        whole = {"nbformat": 4, "nbformat_minor": 5, "metadata": {"kernelspec": kernel}, "cells": cells}
        return json.dumps(whole, indent=1, ensure_ascii=False).encode()


def _unexecuted() -> dict[str, object]:
    return {"cell_type": "code", "execution_count": None, "outputs": []}


UNITS = tuple(
    Unit(number, name) for number, name in enumerate(("aggregation", "gossip", "beacons", "contracts"), 1)
)
