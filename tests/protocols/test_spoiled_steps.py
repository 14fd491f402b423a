"""Liars that can spoil steps can stop the training, but not choose its examples."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from typing import Any

import pytest
from small_runs import STRETCHES, build_small, events, playing, run_small

from contracts_model import Finding
from simdfl.auditing.inspection import Request, inspect
from simdfl.learning.sampling import batch_indices, batch_seed
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.peers.powers import Powers
from simdfl.results.publication import write_publication

ALL_ARE_NEEDED = ("peers.count=6", "protocol.validators=1", "contracts.assumed_byzantine=2")
"""Five peers contribute, and a step needs five gradients."""


def eights(training: Any, examples: tuple[bytes, int], peers: Iterable[int]) -> int:
    """Return how many eights these peers draw."""
    labels = training.engine.dataset.y_train
    return sum(sum(labels[batch_indices(batch_seed(*examples, peer), len(labels), 4)] == 8) for peer in peers)


class Spoiler(Byzantine):
    """Send one's right gradient to nobody in two steps; the others need it, so one need not even rest."""

    def sends_part(self, turn: Turn, receiver: int) -> bool:
        return turn.step not in (1, 2)


def test_liars_cannot_keep_a_digit_from_the_model_while_it_learns_the_others() -> None:
    """They spoiled each step in which somebody had drawn an eight. The model knew none, and the run was clean."""
    world = build_small(*ALL_ARE_NEEDED, "learning.batch_size=4", "protocol.steps=80")

    def has_no_eight(turn: Turn, receiver: int) -> bool:
        return not eights(world.training, world.chain.history.examples_of(turn.step), turn.contributors)

    for liar in world.peers[:2]:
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


def test_validators_are_shown_the_private_examples_that_were_used_again() -> None:
    world, _ = run_small(
        *ALL_ARE_NEEDED, "protocol.steps=4", playing(Spoiler, 2), "learning.privacy.data=private"
    )
    training, history = world.training, world.chain.history
    [(validator, suspect, step)] = history.draws[4]
    shown = world.peers[validator].inbox.peek("SHOWN BATCH", step)[suspect].content
    seed = training.batch_seed(history.randomness[1], 1, suspect)
    assert training.is_batch_open(suspect, seed, history.shard_roots[suspect], shown)


class SmallLiar(Spoiler):
    """Lie a very little in the first step, too."""

    def craft(self, turn: Turn) -> Any:
        return turn.own_gradient() * (1.0 if turn.step else 1.0001)


def test_the_training_without_lies_uses_examples_again_too(tmp_path: Path) -> None:
    _, result = run_small(*ALL_ARE_NEEDED, "protocol.steps=6", playing(SmallLiar, 2))
    write_publication(tmp_path, result)
    outcome = inspect(Request(tmp_path, 2))
    assert outcome.wrong
    assert outcome.tested.right_without_lies == outcome.tested.right
    assert outcome.effect < 0.1  # this much comes from leaving out two gradients


def test_examples_stay_until_a_step_counts() -> None:
    world, _ = run_small(*ALL_ARE_NEEDED, "protocol.steps=5", playing(Spoiler, 2))

    def sent(step: int) -> dict[int, Any]:
        return {
            peer.index: peer.own_gradients[step].content for peer in world.peers if step in peer.own_gradients
        }

    def is_repeated(step: int) -> bool:
        return any(sent(step - 1).get(peer) == gradient for peer, gradient in sent(step).items())

    assert [is_repeated(step) for step in range(1, 5)] == [False, True, True, False]


class PicksTheNextExamples(Byzantine):
    """Let a step count only if the examples that its last output would name have no eight.

    One liar sends its right gradient to two of four honest peers, just before they stop waiting. So the step
    counts only if the liars say that they have it. They say so with their secrets, when they know the output.
    """

    def sends_part(self, turn: Turn, receiver: int) -> bool:
        return turn.peer != min(self.coalition.members & set(turn.contributors))

    def reveals(self, turn: Turn) -> bool:
        return False  # it does so below

    def acts_freely(self, powers: Powers) -> Any:
        me = powers._peer
        honest = sorted(set(range(6)) - self.coalition.members)
        for step in range(powers.deployment.terms.steps):
            while step not in me.history.posted:
                yield powers.next_block()
            keeper = min(self.coalition.members & set(me.history.posted[step]))
            yield powers.sleep(8.9 * me.chain.pause_s)
            if keeper == powers.index:
                powers.send(honest[:2], "GRADIENT", step, me.own_gradients[step])
            foresight = me.foresight(step + 1)
            while not foresight.others_have_opened():
                yield powers.next_block()
            dislikes = eights(me.job.training, (foresight.value(), step + 1), range(6))
            me.opening._open(step + 1, [keeper] if dislikes else [])  # its own, ordinary call `reveal`


def test_liars_cannot_choose_the_next_examples() -> None:
    """They let a step count only if the output that ended it gave nobody an eight."""
    how = ("learning.batch_size=4", "protocol.steps=80", playing(PicksTheNextExamples, 2))
    world, _ = run_small(*ALL_ARE_NEEDED, *how)
    history = world.chain.history
    seen = [eights(world.training, history.examples_of(step), by) for step, by in history.counted.items() if by]
    assert 4 <= len(seen) < 40
    assert sum(seen[2:]) >= len(seen[2:])  # 20 examples have two eights on average
