"""An audit reads the state of any optimiser, however many vectors that keeps, and in little memory."""

import os
import tracemalloc

import pytest

from simdfl.auditing.findings import Unusable
from simdfl.auditing.published import state_digest
from simdfl.auditing.reading import require_whole_state
from simdfl.crypto.hashing import digest
from simdfl.scenario.from_python import load_given
from simdfl.simulation import build
from tests.support.audited_run import audit_with_head

JOB = {"peers.count": 4, "protocol.steps": 4, "beacon.group": "ideal"}
SPARSE_BYTES = 2**26 + 5


@pytest.mark.parametrize(
    ("changes", "level", "verdict"),
    [
        ({"protocol.overlap": True, "learning.optimiser.name": "adam"}, 2, "clean"),
        ({"learning.optimiser.name": "optax:adan"}, 0, "consistent"),
    ],
    ids=["overlap and Adam", "four moments"],
)
def test_a_state_of_four_vectors_is_audited(changes, level, verdict, tmp_path):
    result = build(load_given(JOB, changes, None, ()).scenario).run()
    outcome = audit_with_head(tmp_path / "run", result, level)
    assert (tmp_path / "run" / "optimiser.bin").stat().st_size > 16 * len(result.params)
    assert outcome.verdict == verdict


@pytest.fixture
def sparse_file(tmp_path):
    file = tmp_path / "optimiser.bin"
    file.write_bytes(b"simdfl.opt.v1")
    os.truncate(file, SPARSE_BYTES)
    return file


def test_a_large_state_is_hashed_in_pieces(sparse_file):
    tracemalloc.start()
    with sparse_file.open("rb") as file:
        found = state_digest(b"weights", file)
    _, peak_bytes = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert peak_bytes < SPARSE_BYTES / 8
    assert found == digest("simdfl/state", b"weights", sparse_file.read_bytes())


def test_a_file_of_zeros_is_no_state(sparse_file):
    with sparse_file.open("rb") as file:
        with pytest.raises(Unusable, match="not the state of an optimiser"):
            require_whole_state("optimiser.bin", file, "mine:optimiser")
        assert file.tell() < 100
