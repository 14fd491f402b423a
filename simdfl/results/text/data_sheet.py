"""The tables of a run's data and of its recipe, for ``--show``, the summary and the report."""

from collections.abc import Mapping, Sequence
from typing import Any

from simdfl.errors import on_one_line
from simdfl.results.sheet import Sheet
from simdfl.results.storage.tables import RunTables
from simdfl.support.formatting import NONE

WITHHELD = "The data of a private run are neither shown nor checked for repeated or constant samples."
RECIPE_HEADINGS = ("who", "steps along", "optimiser", "first rate", "last rate")


def data_sheet(tables: RunTables) -> Sheet | None:
    """Return the table of the main run's data; None if the run was stored without a description of its data."""
    return overview_sheet(tables.data) if tables.data else None


def overview_sheet(data: Mapping[str, Any]) -> Sheet:
    """Return the table of :attr:`~simdfl.simulation.recording.result.DataOverview.figures`."""
    splits = list(data["samples"])
    shape = " × ".join(map(str, data["shape"]))
    columns = {
        "split": splits,
        "samples": [f"{data['samples'][split]:,}" for split in splits],
        "shape": [shape for _ in splits],
    }
    for heading in ("values", "targets"):
        if heading in data:
            columns[heading] = [_range(data[heading][split]) for split in splits]
    if "classes" in data:
        columns["classes"] = [f"{data['classes'][split]:,} of {data['n_classes']:,}" for split in splits]
    numeric = (False, *[True] * (len(columns) - 1))
    return Sheet("data", "Data", tuple(columns), list(zip(*columns.values())), numeric, _note(data))


def _range(ends: Sequence[float] | None) -> str:
    return NONE if ends is None else " to ".join(map(number, ends))


def number(value: float) -> str:
    """Return a value with three significant digits, but a large one in full.

    >>> number(0.0039062), number(-0.0), number(65535.0), number(3e20)
    ('0.00391', '0', '65,535', '3e+20')
    """
    return f"{value:,.0f}" if 999 < abs(value) < 1e12 else f"{value + 0.0:.3g}"


def _note(data: Mapping[str, Any]) -> str:
    if "values" not in data:
        return WITHHELD
    sentences = []
    if features := data.get("features"):
        sentences.append(_listed("Features", features["first"], features["count"]))
    renumbered, names = data.get("renumbered", {}), data.get("class_names")
    if names and names != renumbered.get("first"):
        sentences.append(_listed("Classes", names, data["n_classes"]))
    if renumbered:
        moves = [f"{label} → {number}" for number, label in enumerate(renumbered["first"])]
        sentences.append(_listed("Labels renumbered", moves, renumbered["count"]))
    return " ".join(sentences)


def _listed(heading: str, first: Sequence[str], count: int) -> str:
    more = count - len(first)
    return f"{heading}: {', '.join(map(on_one_line, first))}{f' and {more:,} more' if more > 0 else ''}."


def recipe_sheet(data: Mapping[str, Any]) -> Sheet | None:
    """Return the table of the recipe in a run's data figures; None if the figures lack a recipe."""
    if (recipe := data.get("recipe")) is None:
        return None
    rows = [(one["who"], one["along"], one["name"], *one["rates"]) for one in recipe["optimisers"]]
    epochs = recipe["steps"] * recipe["peers"] * recipe["epochs_an_update"]
    note = (
        f"With {number(recipe['peers'])} updates in each of {recipe['steps']:,} steps, the run covers "
        f"{number(epochs)} epochs of the training set, at batch size {recipe['batch_size']}."
    )
    if recipe.get("keeps_moments"):
        kept = f"for {recipe['period']:,} rounds" if recipe["period"] else "from round to round"
        note += f" Peers keep their moments {kept}."
    elif "keeps_moments" in recipe:
        note += " Peers begin each round without moments."
    if recipe.get("clip"):
        note += f" Local gradients are clipped to the norm {recipe['clip']:g}."
    for one in recipe["optimisers"]:
        if isinstance(one.get("eps"), int | float):
            note += f" Along {one['along']}, {one['name']} has eps {one['eps']:g}."
    if samples := recipe.get("calibration_samples"):
        note += f" BatchNorm's running statistics are computed from {samples:,} training samples, not averaged."
    return Sheet("recipe", "Recipe", RECIPE_HEADINGS, rows, (False, False, False, True, True), note)
