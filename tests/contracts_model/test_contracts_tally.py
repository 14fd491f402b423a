"""The court of a job with exact rollbacks."""

import pytest

from tests.support.contract_stage import Stage
from tests.support.tally_plays import PLAYS


@pytest.mark.parametrize("play", PLAYS)
def test_play(play):
    play(Stage)
