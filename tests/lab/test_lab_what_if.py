"""A what-if counts the liars who are left, and what the pages are told of a peer that has changed is true."""

from __future__ import annotations

import pytest

from simdfl.errors import UserError
from simdfl.lab.settings import Settings, Turn
from simdfl.lab.views.observed import about
from simdfl.lab.what_if import plain_refusal, scenario_to_run
from simdfl.simulation import build

THREE = Settings(liars=3, defence="check")


def with_turn(settings: Settings, step: int) -> Settings:
    return settings.model_copy(update={"turns": (Turn(peer=5, step=step, becomes="lies"),)})


@pytest.mark.extended
def test_only_the_refusal_of_a_majority_is_told_in_the_lessons_words() -> None:
    with pytest.raises(UserError) as refused:
        build(with_turn(THREE, 1).scenario())
    assert plain_refusal(refused.value).startswith("turns: liars could then steer")
    assert plain_refusal(UserError("turns.0: no such peer")) == "turns.0: no such peer"


@pytest.mark.slow
def test_a_peer_may_lie_from_the_step_after_the_second_of_three_liars_is_out() -> None:
    """With one out, 3 of 6 contributors would lie; with two out, 2 of 5."""
    past = build(THREE.scenario()).run()
    step = past.removals[1]["step"] + 1
    with pytest.raises(UserError, match="could steer"):
        build(scenario_to_run(with_turn(THREE, step - 1)))
    future = build(scenario_to_run(with_turn(THREE, step))).run()
    is_same = [a["state"] == b["state"] for a, b in zip(past.steps, future.steps, strict=True)]
    assert all(is_same[:step])
    assert not is_same[-1]


@pytest.mark.extended
def test_a_view_calls_a_peer_byzantine_from_its_turn_on() -> None:
    settings = with_turn(Settings(steps=3), step=2)
    since = about(build(scenario_to_run(settings)).run(), settings.steps)["byzantine"]
    assert {peer: step for peer, step in enumerate(since) if step is not None} == {4: 0, 5: 2}
