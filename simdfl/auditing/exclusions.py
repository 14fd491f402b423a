"""How many due gradients a run may leave out: exclusion lets attackers select the batches."""

from contracts_model.terms import Terms
from simdfl.auditing.facts import Facts

MOST_UNUSED = 0.25
"""Largest tolerated share of due gradients that were not included."""
CHOSEN_EXAMPLES = (
    "over a quarter of the gradients due were not included, so Byzantine peers may have selected the samples"
)


def excludes_too_many(facts: Facts, terms: Terms, *, excuses_grace: bool = True) -> bool:
    """Return whether over `MOST_UNUSED` of the gradients that were due are in no update.

    A grace waits only for all but b peers. With `excuses_grace`, b missing gradients of each update that such a
    job applied were therefore not due. A skipped update has no excuse.
    """
    included = excluded = 0
    for number in facts.applied:
        step = facts.steps[number]
        is_excused = excuses_grace and terms.grace_percent and step.counted
        excused = step.byzantine_bound if is_excused else 0
        included += len(step.counted or ())
        excluded += max(0, facts.count_unused(number) - excused)
    return excluded > MOST_UNUSED * (included + excluded)
