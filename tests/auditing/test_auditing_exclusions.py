"""The share of gradients that a run may leave out, with and without a grace."""

from types import SimpleNamespace

import pytest

from simdfl.auditing.exclusions import excludes_too_many
from simdfl.auditing.facts import Facts, Step


def facts_of(included, peers=7, b=2):
    """Return the facts of a job whose steps include these numbers of gradients."""
    facts = Facts()
    for number, count in enumerate(included):
        facts.steps[number] = Step(at_work=[*range(peers)], counted=[*range(count)], byzantine_bound=b)
    facts.steps[len(included)] = Step(agreed=b"weights")
    return facts


GRACE, NO_GRACE = SimpleNamespace(grace_percent=25), SimpleNamespace(grace_percent=0)


def test_only_a_grace_excuses_b_gradients_of_each_update():
    facts = facts_of([5] * 4)
    assert not excludes_too_many(facts, GRACE)
    assert excludes_too_many(facts, NO_GRACE)
    assert excludes_too_many(facts, GRACE, excuses_grace=False)


@pytest.mark.parametrize(
    ("included", "is_too_many"), [([7, 7, 7, 0], False), ([7, 7, 6, 0], True), ([5] * 5 + [0], False)]
)
def test_a_skipped_update_has_no_excuse(included, is_too_many):
    assert excludes_too_many(facts_of(included), GRACE) == is_too_many


@pytest.mark.parametrize(("included", "is_too_many"), [(9, False), (8, True)])
def test_more_than_b_missing_gradients_count(included, is_too_many):
    """Twelve of fourteen were due."""
    assert excludes_too_many(facts_of([included], peers=14), GRACE) == is_too_many
