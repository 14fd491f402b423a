"""Liars that can spoil steps can stop the training, but not choose its examples."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from small_runs import STRETCHES, build_small, events, playing, run_small

from contracts_model import Finding
from simdfl.auditing.inspection import Request, inspect
from simdfl.learning.sampling import batch_indices
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.results.publication import write_publication

ALL_ARE_NEEDED = ("peers.count=6", "protocol.validators=1", "contracts.assumed_byzantine=2")
"""Five peers contribute, and a step needs five gradients."""


class Spoiler(Byzantine):
    """Send one's right gradient to nobody in two steps; the others need it, so one need not even rest."""

    def sends_part(self, turn: Turn, receiver: int) -> bool:
        return turn.step not in (1, 2)


def test_liars_cannot_keep_a_digit_from_the_model_while_it_learns_the_others() -> None:
    """They spoiled each step in which somebody had drawn an eight. The model knew none, and the run was clean."""
    world = build_small(*ALL_ARE_NEEDED, "learning.batch_size=4", "protocol.steps=80")
    training, liars = world.training, world.peers[:2]
    labels = training.engine.dataset.y_train

    def has_no_eight(turn: Turn, receiver: int) -> bool:
        examples = world.peers[turn.peer].records[turn.step].examples
        seeds = [training.batch_seed(*examples, peer) for peer in turn.contributors]
        return all(8 not in labels[batch_indices(seed, len(labels), 4)] for seed in seeds)

    for liar in liars:
        liar.behaviour.sends_part = has_no_eight
    assert world.run().completed
    counted = [step for step, makers in world.chain.history.counted.items() if makers]
    assert len(counted) < 4
    assert max(counted, default=0) < 20


@pytest.mark.parametrize(
    ("how", "level"),
    [((), 2), (("protocol.canary_permille=1000",), 2), (("learning.privacy.data=private",), 0), (STRETCHES, 0)],
    ids=["public data", "planted errors", "private data", "stretches"],
)
def test_validators_and_audits_follow_examples_that_are_used_again(
    tmp_path: Path, how: tuple[str, ...], level: int
) -> None:
    world, result = run_small(*ALL_ARE_NEEDED, "protocol.steps=6", playing(Spoiler, 2), *how)
    assert [bool(makers) for makers in world.chain.history.counted.values()] == [1, 0, 0, 1, 1, 1]
    assert not result.removals
    assert Finding.NOT_SHOWN not in {fields["finding"] for fields in events(world, "Attested")}
    write_publication(tmp_path, result)
    assert inspect(Request(tmp_path, level)).verdict == "clean"


def test_examples_stay_until_a_step_counts() -> None:
    world, _ = run_small(*ALL_ARE_NEEDED, "protocol.steps=5", playing(Spoiler, 2))

    def sent(step: int) -> dict[int, Any]:
        return {
            peer.index: peer.own_gradients[step].content for peer in world.peers if step in peer.own_gradients
        }

    def is_repeated(step: int) -> bool:
        return any(sent(step - 1).get(peer) == gradient for peer, gradient in sent(step).items())

    assert [is_repeated(step) for step in range(1, 5)] == [False, True, True, False]
