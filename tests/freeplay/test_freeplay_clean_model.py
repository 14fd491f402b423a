"""The free adversary against jobs that check all gradients and roll back."""

from dataclasses import replace

import pytest

from simdfl.releases.revisions import RULEBOOKS, RULES
from tests.freeplay.campaign import search
from tests.freeplay.clean_model import checked_world

PLAYS = 25
FEW = range(2, 6)


def test_a_few_free_plays_leave_a_clean_model():
    assert (finding := search(checked_world, FEW)) is None, str(finding)


def test_without_exact_rollbacks_the_same_plays_leave_an_invalid_gradient(monkeypatch):
    monkeypatch.setitem(RULEBOOKS, RULES, replace(RULEBOOKS[RULES], exact_rollbacks=False))
    assert search(checked_world, FEW, most_tries=0).rule == "C1"


@pytest.mark.slow
@pytest.mark.parametrize("part", range(1, 5))
def test_a_campaign_leaves_clean_models(part):
    assert (finding := search(checked_world, range(part * PLAYS, (part + 1) * PLAYS))) is None, str(finding)
