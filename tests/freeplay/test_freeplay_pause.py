"""The free adversary against jobs that pause, where any honest peer may be offline for long."""

import pytest

from tests.freeplay.campaign import search
from tests.freeplay.honest import pausing_contracts
from tests.freeplay.worlds import pausing_world

STAGES = pytest.mark.parametrize(("stage", "plays"), [(pausing_contracts, 500), (pausing_world, 40)])


@STAGES
def test_a_few_free_plays_find_nothing(stage, plays):
    assert (finding := search(stage, range(plays // 10))) is None, str(finding)


@pytest.mark.slow
@STAGES
@pytest.mark.parametrize("part", range(4))
def test_a_campaign_finds_nothing(stage, plays, part):
    assert (finding := search(stage, range(part * plays, (part + 1) * plays))) is None, str(finding)
