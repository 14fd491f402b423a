"""A stored portable run with checked sums and a rollback keeps its verdict."""

from pathlib import Path

import pytest

from tests.support.audited_run import audit


@pytest.mark.parametrize("level", [0, pytest.param(2, marks=pytest.mark.extended)])
def test_it_is_clean_with_the_same_steps_undone(level):
    head = "b342b7bdc864d68805f0cebd8cfd408ce79c477cc8b21a73e0a4e5abab8582a4"
    outcome = audit(Path(__file__).parent / "sums_and_rollback", level, head=head)
    assert (outcome.verdict, outcome.undoing.undone) == ("clean" if level else "consistent", [[0, 1]])
