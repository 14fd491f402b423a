"""A stored portable run whose peers carry a residual and moments is derived on any machine."""

from collections import Counter
from pathlib import Path

import pytest

from simdfl.learning.owed import Learner
from tests.support.audited_run import audit, found

HEAD = "0f856d9618a3318398e20b56f27ba4d4644d53942269c4c40ceeb287f7b85327"


@pytest.mark.parametrize("level", [0, pytest.param(2, marks=pytest.mark.extended)])
def test_its_weights_follow_from_the_replay_of_its_periods(level):
    outcome = audit(Path(__file__).parent / "replays", level, head=HEAD)
    assert not found(outcome)
    if level == 2:
        assert outcome.verdict == "clean"


@pytest.mark.extended
def test_an_audit_compresses_each_replayed_update_once(monkeypatch):
    counts = Counter()

    def count_calls(name):
        method = getattr(Learner, name)

        def counted(self, *arguments):
            counts[name] += 1
            return method(self, *arguments)

        monkeypatch.setattr(Learner, name, counted)

    count_calls("request")
    count_calls("encode")
    assert audit(Path(__file__).parent / "replays", 2, head=HEAD).verdict == "clean"
    assert counts["encode"] == counts["request"] > 0
