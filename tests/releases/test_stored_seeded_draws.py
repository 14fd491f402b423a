"""A stored portable run whose name leaves out its chain is derived on any machine."""

from pathlib import Path

import pytest

from tests.support.audited_run import audit, found

FOLDER = Path(__file__).parent / "seeded_draws"
HEAD = "c30dcb943084817105a6917e38ed325c031fa2891d25511101b6afacd46bf92b"


@pytest.mark.parametrize("level", [0, pytest.param(2, marks=pytest.mark.extended)])
def test_its_weights_follow_from_its_draws(level):
    outcome = audit(FOLDER, level, head=HEAD)
    assert not found(outcome)
    if level == 2:
        assert outcome.verdict == "clean"
