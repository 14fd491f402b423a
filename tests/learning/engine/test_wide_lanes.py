"""Large models are computed and kept without fresh memory, and give the same bits."""

import ctypes

import numpy as np
import pytest

from simdfl.aggregation.same_bits import clip_with_shares
from simdfl.errors import SimdflError
from simdfl.learning.engine import wide_lanes
from simdfl.protocols.verified import job
from simdfl.support import allocator
from tests.support.small_runs import PARTITIONED, build_small, run_small

MODELS = [
    "{name: mlp, params: {hidden: [48, 40]}}",
    pytest.param("{name: mlp, params: {hidden: [48], activation: tanh}}", marks=pytest.mark.slow),
    pytest.param("{name: cnn, params: {lanes: 4}}", marks=pytest.mark.slow),
]


def states(result):
    return [row["state"] for row in result.steps]


@pytest.mark.extended
@pytest.mark.parametrize("model", MODELS)
def test_reused_buffers_give_the_same_weights(model, monkeypatch):
    changes = f"learning.model={model}", "peers.count=20", "protocol.steps=3"
    usual = run_small(*changes)[1]
    monkeypatch.setattr(wide_lanes, "USUAL_BYTES", 0)
    world, result = run_small(*changes)
    assert wide_lanes.is_wide(world.training.engine.model)
    assert states(result) == states(usual)


@pytest.mark.extended
@pytest.mark.parametrize("exchange", [(), (PARTITIONED,)], ids=["whole", "partitioned"])
def test_old_gradients_are_freed_and_come_back_for_a_late_reader(exchange, monkeypatch):
    changes = *exchange, "faults=[{name: crash, peers: [1], start_step: 2, params: {return_after_s: 130}}]"
    usual_world, usual = run_small(*changes)
    monkeypatch.setattr(job, "SHELVED_BYTES", 0)
    world, result = run_small(*changes)
    assert result.steps == usual.steps
    for step, old in world.peers[0].own_gradients.items():
        assert ("content" in vars(old)) == (step >= 6)
        assert old.parts == usual_world.peers[0].own_gradients[step].parts


def test_a_freed_gradient_that_comes_back_with_other_bits_is_an_error():
    gradient = job.Gradient(b"first")
    gradient.root(bytes(32), 0, 0)
    gradient.shelve(lambda: b"other")
    with pytest.raises(SimdflError, match="other bits"):
        gradient.parts  # noqa: B018


def test_pieces_in_any_layout_are_joined_in_the_order_of_the_weights():
    piece = np.asfortranarray(np.arange(6, dtype=np.float32).reshape(2, 3))
    assert wide_lanes._joined([piece, np.float32(6)]).tolist() == list(range(7))


def test_weights_that_their_owner_changes_later_stay_as_they_were_registered():
    engine = build_small().training.engine
    weights = np.ones(engine.model.n_parameters, np.float32)
    view = weights[:]
    weights.flags.writeable = False
    handle = engine.put(weights)
    view[0] = 2
    assert (engine.weights(handle) == 1).all()


@pytest.mark.parametrize("count", [3, 12, 13])
def test_separate_rows_are_clipped_like_a_matrix_and_stay_unchanged(count):
    rows = np.random.default_rng(count).standard_normal((count, 100_003), np.float32)
    before = rows.copy()
    for found, expected in zip(clip_with_shares(list(rows), 50.0), clip_with_shares(rows, 50.0)):
        assert np.array_equal(found, expected)
    assert np.array_equal(rows, before)


class Library:
    def __init__(self, highest_mapping=2**31):
        self.options, self.highest_mapping = {}, highest_mapping

    def mallopt(self, option, value):
        if option != allocator.M_MMAP_THRESHOLD or value <= self.highest_mapping:
            self.options[option] = value

    def malloc_trim(self, pad):
        pass


@pytest.mark.parametrize("highest", [2**31, 2**25], ids=["glibc 2.35", "older"])
def test_the_allocator_is_set_for_a_run_alone_and_not_against_its_user(highest, monkeypatch):
    library = Library(highest)
    monkeypatch.setattr(ctypes, "CDLL", lambda name: library)
    monkeypatch.setattr(allocator.platform, "libc_ver", lambda: ("glibc", "2.36"))
    monkeypatch.setattr(allocator.os, "environ", {})
    with pytest.raises(KeyboardInterrupt), allocator.reusing_blocks(10**8):  # noqa: PT012
        assert library.options[allocator.M_MMAP_THRESHOLD] == min(10**8, highest)
        raise KeyboardInterrupt
    assert library.options == {allocator.M_MMAP_THRESHOLD: 2**25, allocator.M_TRIM_THRESHOLD: 2**26}
    library.options.clear()
    allocator.os.environ["MALLOC_TRIM_THRESHOLD_"] = "0"
    with allocator.reusing_blocks(10**8):
        assert not library.options
