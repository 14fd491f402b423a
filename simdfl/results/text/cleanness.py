"""Whether a run's model is clean, that is, has no invalid gradient, and what that does not rule out."""

from simdfl.results.metrics.figure_columns import OUTSIDE
from simdfl.results.storage.tables import RunTables
from simdfl.results.text.acts import is_attack_absent
from simdfl.results.text.guarantee import guarantee_of
from simdfl.support.formatting import count_of

RUINED = ("exploded", "exploded_under_attack", "nothing_learned")
"""The codes of the notices that say that training has failed."""


def is_attacked(tables: RunTables) -> bool:
    """Return whether a Byzantine peer has acted in the main run."""
    return bool(tables.figures(tables.main)["byzantine"]) and not is_attack_absent(tables, tables.main)


def is_ruined(tables: RunTables) -> bool:
    """Return whether the main run has ended early, or without a usable model."""
    if tables.about(tables.main)["outcome"] != "completed":
        return True
    return any(notice.code in RUINED for notice in tables.main_notices)


def reservation(tables: RunTables) -> str:
    """Return why a model without invalid gradients may be bad all the same; nothing if there is no reason."""
    if tables.about(tables.main)["outcome"] != "completed":
        return "the run has ended early"
    if is_ruined(tables):
        return "training has failed"
    if guarantee_of(tables) == OUTSIDE:
        return "the attack is outside the threat model"
    if is_attacked(tables) and tables.settings(tables.main).get("learning.privacy.data") == "private":
        return "a gradient of poisoned private data counts as valid"
    return ""


def clean_sentence(tables: RunTables) -> str:
    """Return whether the main run's model is clean; nothing if the simulator has not counted."""
    kept = tables.figures(tables.main).get("invalid_gradients_kept")
    if kept is None:
        return ""
    if kept:
        return f"The model is not clean: it has {count_of(kept, 'invalid gradient')}."
    if why := reservation(tables):
        return f"The model has no invalid gradient, but {why}."
    if tables.settings(tables.main).get("learning.privacy.data") == "private":  # no audit could confirm it
        return "The model has no invalid gradient."
    return "The model is clean: it has no invalid gradient."
