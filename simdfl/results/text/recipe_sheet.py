"""The table of a run's recipe, which stands beside that of its data."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from simdfl.results.sheet import Sheet
from simdfl.results.text.data_sheet import number

HEADINGS = ("who", "steps along", "optimiser", "first rate", "last rate")


def recipe_sheet(data: Mapping[str, Any]) -> Sheet | None:
    """Return the table of the recipe in a run's data figures; None if an earlier release has stored them."""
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
    return Sheet("recipe", "Recipe", HEADINGS, rows, (False, False, False, True, True), note)
