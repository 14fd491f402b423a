"""A small job whose peers never run: the tests use its terms, keys and links."""

from __future__ import annotations

import pytest

from simdfl.scenario import load
from simdfl.simulation import World, build


@pytest.fixture(scope="session")
def world() -> World:
    return build(
        load("live_small", ["learning.dataset.name=synthetic", "learning.model.params.hidden=[64]"]).scenario
    )
