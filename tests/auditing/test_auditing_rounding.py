"""Attackers can exploit CenteredClip's rounding. An audit that lacks their gradients must allow for that."""

from __future__ import annotations

from pathlib import Path

import numpy as np
import pytest

from simdfl.aggregation.same_bits import BITS
from simdfl.auditing.steps import is_explained
from tests.support.audited_run import audit, build_run, found, publish
from tests.support.small_runs import UNCHECKED

SETTINGS = (
    *("peers.count=16", "protocol.steps=3", "protocol.clip_radius=0.001", "contracts.deal_s=40"),
    "learning.dataset={name: synthetic, params: {n_train: 1, dim: 2, n_classes: 20000}}",
)
"""Honest gradients that are (nearly) equal, a few large entries among many, and a small radius."""


def at_the_edge(gradient: np.ndarray) -> np.ndarray:
    """Return a vector that is rounded to the same 16 bits, and as far away as that allows."""
    unit = np.ldexp(1.0, np.frexp(np.abs(gradient).max())[1] - BITS)
    return ((np.rint(gradient / unit) + 0.49) * unit).astype(np.float32)


@pytest.mark.slow
def test_an_audit_without_the_attackers_gradients_allows_for_worst_case_rounding(
    tmp_path: Path,
) -> None:
    """The true aggregate is no violation, even if the gradients that round worst are missing from the folder.

    A gradient's rounding error scales with its largest entry, not with the clipping radius.
    """
    world = build_run(*UNCHECKED, *SETTINGS)
    assert world.job.terms.byzantine == 5
    for liar in world.peers[:4]:
        liar.behaviour.gradient = lambda turn: (np.asarray if turn.step else at_the_edge)(turn.own_gradient())
    result = world.run()
    folder, head = publish(tmp_path / "run", result), result.blocks[-1].hash.hex()
    assert audit(folder, 2, head=head).verdict == "derived with lies"
    (folder / "exceptions.bin").write_bytes(b"")
    assert found(audit(folder, 2, head=head)) == []


@pytest.mark.parametrize(("length", "is_within_rounding"), [(5_000, False), (10_000, True)])
def test_the_allowance_for_rounding_grows_with_the_longest_valid_gradient(
    length: int, is_within_rounding: bool
) -> None:
    """The audit's check of a CenteredClip aggregate tolerates more rounding error when gradients are longer.

    A hundred gradients pull by one radius each; rounding may hide 1e-4 of each one's length, and some more.
    """
    right = [np.float32([length, 0])] * 100
    assert is_explained(np.zeros(2, np.float32), right, [], 1, 1.0) == is_within_rounding
