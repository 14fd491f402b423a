"""A peer's process, built but not connected: it computes for itself alone, and sleeps for no modelled work."""

from __future__ import annotations

import pytest

pytest.importorskip("msgspec")

from simdfl.learning.owed import Batches
from simdfl.live.process import PeerProcess
from simdfl.scenario import load
from simdfl.simulation import build


@pytest.fixture(scope="module")
def peer():
    changes = ["learning.dataset.name=synthetic", "learning.model.params.hidden=[64]"]
    return PeerProcess(build(load("live_small", changes).scenario), 2, pipe=None)._peer


def test_it_asks_for_no_gradients_of_others(peer) -> None:
    training = peer.job.training
    requests = []
    training.engine.request = lambda *request: requests.append(request)
    training.announce(training.genesis, Batches(0, b"randomness"), range(6))
    assert not requests


def test_modelled_work_takes_no_time(peer) -> None:
    work = peer.spend("gradient", 3600.0)
    peer.env.run(until=work)
    assert peer.env.now == 0
