"""A stored portable run with overlap and a rollback is derived on any machine."""

from pathlib import Path

import pytest

from tests.support.audited_run import audit, found

HEAD = "9f351365f87c128352385d5aaa879a790c51a99632117586d249c1e021179314"


@pytest.mark.parametrize("level", [0, pytest.param(2, marks=pytest.mark.extended)])
def test_its_weights_follow_from_its_forecasts(level):
    outcome = audit(Path(__file__).parent / "overlap", level, head=HEAD)
    assert not found(outcome)
    if level == 2:
        assert outcome.verdict == "clean"
