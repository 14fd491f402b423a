"""A stored portable run with tallies, whose result precedes its last step, keeps its verdict."""

from pathlib import Path

import pytest

from tests.support.audited_run import audit


@pytest.mark.parametrize("level", [0, pytest.param(2, marks=pytest.mark.extended)])
def test_it_is_clean_with_the_same_steps_undone(level):
    head = "f316591f14b7a60c02e7bfa9c9cde5a5f9ecbad6f0b75cbc623530c5b058188d"
    outcome = audit(Path(__file__).parent / "exact_rollbacks", level, head=head)
    assert (outcome.verdict, outcome.undoing.undone) == ("clean" if level else "consistent", [[2, 3], [7, 7]])
