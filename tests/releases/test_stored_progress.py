"""Stored portable runs with slow peers are audited by their own rule on skipped updates and unfinished checks."""

from pathlib import Path

import pytest

from tests.support.audited_run import audit, found

HEADS = {
    "skips_without_patience": "bb2753407236f0df2965558df65a24aa29f322292dc152199ecae879e33410f7",
    "patience": "b05833f49724f0c243fba9cbe3b29d9841808d690ba7473c1f0f059cd2249bc0",
    "deferred_checks": "4a225018ba0ab79f6c988f63e11ae7bc7eb572211925c6adfe043f7402f82362",
    "delayed_grace": "41a32bd3612259026ec7c34e217417b75ae9bba6268aafb8a04e3672f9687184",
    "repeats": "a5f3f2e9294c22da3f6e2517014f4705e0a578208725048c7caede21b59d9e9b",
}


@pytest.mark.parametrize("level", [0, pytest.param(2, marks=pytest.mark.extended)])
@pytest.mark.parametrize("name", HEADS)
def test_its_chain_and_its_weights_follow_from_its_rules(name, level):
    """The two earlier jobs with a grace have left out over a quarter of their gradients, so are not derived."""
    outcome = audit(Path(__file__).parent / "progress" / name, level, head=HEADS[name])
    assert not found(outcome)
    if level == 2:
        assert outcome.verdict == ("not derived" if "patience" in name else "clean")
