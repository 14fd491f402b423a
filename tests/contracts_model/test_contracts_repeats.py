"""The ledger of a job with spare steps."""

import pytest

from tests.support.contract_stage import Stage
from tests.support.repeat_plays import PLAYS


@pytest.mark.parametrize("play", PLAYS)
def test_play(play):
    play(Stage)
