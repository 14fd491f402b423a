"""The free adversary against jobs with a grace."""

from functools import partial

import pytest

from simdfl.scenario.contract_terms import make_terms
from simdfl.simulation.setups.verified import manifest
from tests.freeplay import plain_training
from tests.freeplay.campaign import replay, search
from tests.freeplay.clean_model import checked_world
from tests.freeplay.honest import graceful_contracts
from tests.freeplay.progress import unequal_world
from tests.freeplay.worlds import graceful_world

STAGES = pytest.mark.parametrize(
    ("stage", "plays"),
    [
        (graceful_contracts, 400),
        (graceful_world, 30),
        (partial(checked_world, has_grace=True), 15),
        (unequal_world, 30),
    ],
    ids=["contracts", "worlds", "checked_worlds", "unequal_worlds"],
)


@STAGES
def test_a_few_free_plays_find_nothing(stage, plays):
    assert (finding := search(stage, range(plays // 10))) is None, str(finding)


def test_without_the_patience_a_play_skips_too_many_updates(monkeypatch):
    monkeypatch.setattr(manifest, "make_terms", partial(make_terms, has_patience=False))
    monkeypatch.setattr(plain_training, "make_terms", manifest.make_terms)
    assert search(unequal_world, range(30), most_tries=0).rule == "P1"


def test_one_of_the_last_dealers_does_not_leave_before_the_next_epoch():
    """Three of six peers miss the dealing. Of the other three, an attacker leaves and an honest one plans to."""
    tape = {
        "setting: members that come late or leave": (2,),
        "setting: blocks until peers hear of one": (1,),
        "setting: overlay": (1,),
        "after block 2 with nothing": (1, 34, 188, 2, 513),
        "peer 4, after block 65 with nothing": (1, 0, 30984),
    }
    violation, player = replay(graceful_world, tape)
    assert sum("is offline for 400 s" in line for line in player.lines) == 3
    assert any("registry.leave()" in line for line in player.lines)
    assert violation is None


@pytest.mark.slow
@STAGES
@pytest.mark.parametrize("part", range(4))
def test_a_campaign_finds_nothing(stage, plays, part):
    assert (finding := search(stage, range(part * plays, (part + 1) * plays))) is None, str(finding)
