"""A live job with checkers, whose tallies come from the Vyper court."""

import subprocess
import sys

import pytest

import simdfl
from simdfl.live.requirements import find_anvil

CHANGES = (
    "protocol.checks=all",
    "protocol.rollback_steps=auto",
    "protocol.validators=0",
    "adversaries.0.start_step=3",
)


@pytest.mark.slow
@pytest.mark.skipif(find_anvil() is None, reason="needs anvil: make live")
def test_it_undoes_the_steps_from_the_first_invalid_gradient_on_and_is_clean(tmp_path):
    changes = [word for change in CHANGES for word in ("--set", change)]
    command = [sys.executable, "-m", "simdfl", "live", "live_small", "--out", tmp_path / "run", *changes]
    subprocess.run(command, check=True)
    run = simdfl.load(tmp_path / "run")
    assert run.steps["rolled_back_to"].dropna().tolist() == [3]
    assert run.steps["invalid_gradients_kept"].max() > 0 == run.figures["invalid_gradients_kept"]
    assert list(run.removals["byzantine"]) == [True]
    assert simdfl.audit(tmp_path / "run", level=2, head=run.head).verdict == "clean"
