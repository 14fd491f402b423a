"""The ``scenario.yaml`` of a run folder of an earlier release, as a scenario of today."""

from __future__ import annotations

from collections.abc import Iterator

from simdfl.formats.defaults import Settings, complete_keys
from simdfl.formats.old_keys import has_removed_keys, move_baseline_partition, move_partition, translate
from simdfl.notices import Notice
from simdfl.support.trees import value_at

SECTIONS = frozenset({"protocol", "peers", "network", "learning", "beacon", "chain", "contracts", "output"})
"""Every release has written these out."""


def upgrade(settings: Settings) -> list[Notice]:
    """Complete a scenario that an earlier release has written out, in today's keys; leave any other as it is.

    Such a file is known by its content, since users copy it out of its folder: it has every section, and the
    keys ``learning.privacy.partition`` and ``alpha``.

    Returns
    -------
    differences : list of Notice
        A sentence for each setting that is not simulated as it was written.
    """
    privacy = value_at(settings, ("learning", "privacy"))
    if not (settings.keys() >= SECTIONS and isinstance(privacy, dict) and {"partition", "alpha"} <= set(privacy)):
        return []
    if has_removed_keys(settings) and isinstance(settings["contracts"], dict):
        settings["contracts"].setdefault("short_deadlines", "lengthen")
    differences = [*_restore_moments(settings), *translate(settings)]
    baselines = settings.get("baselines")
    for name, changes in baselines.items() if isinstance(baselines, dict) else ():
        if isinstance(changes, dict):
            differences += [notice.reworded(f"In the baseline {name}, {notice}") for notice in translate(changes)]
            move_baseline_partition(changes, settings)
    move_partition(settings)
    complete_keys(settings, "job")
    complete_keys(settings, "simulation")
    return differences


def _restore_moments(settings: Settings) -> Iterator[Notice]:
    """Read ``moments: reset`` as the default that it was before local steps had the key ``proximal``."""
    rounds = value_at(settings, ("learning", "local_steps"))
    if isinstance(rounds, dict) and "proximal" not in rounds and rounds.get("moments") == "reset":
        rounds["moments"] = "auto"
        yield Notice(
            "learning.local_steps.moments: reset is read as auto, which it meant in the release that wrote this "
            "file; to restart the local optimiser in every protocol, add proximal: 0 beside it.",
            "old_value",
            "learning.local_steps.moments",
        )
