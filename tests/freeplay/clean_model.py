"""The stage of jobs with ``checks: all`` and rollbacks, in which any honest peer may be offline for long.

A completed job keeps no invalid gradient, and bans no honest peer. One condition applies to the last steps alone:
the honest peers that act in the closing step stay online while challenges are accepted, since they take over the
checks of those that have missed it.
"""

from __future__ import annotations

import tempfile
from collections.abc import Sequence
from pathlib import Path

from contracts_model.terms import Phase
from simdfl.chain.block import Block
from simdfl.protocols.verified.disputes.substitutes import assign_with_substitutes, due_steps
from simdfl.simulation import RunResult, World
from tests.freeplay.campaign import Player, Violation
from tests.freeplay.kinds import DEVICES, choose, make_kind, replaying
from tests.freeplay.surroundings import Surroundings
from tests.freeplay.worlds import live_through, make_world
from tests.support.audited_run import audit_with_head, found


class Deserters:
    """Notes the honest peers that have acted in the closing step, and go offline while challenges are taken."""

    def __init__(self, world: World) -> None:
        self._world = world
        self.peers: set[int] = set()
        world.chain.on_block.append(self._after)

    def _after(self, block: Block) -> None:
        world, clock = self._world, self._world.chain.job.ledger.clock
        if clock.phase == Phase.DONE and block.timestamp_s <= clock.deadline_s:
            closers = world.chain.history.acted(clock.round - 1)
            self.peers |= closers & world.honest & set(world.network.transport.down)

    def excuse(self, step: int, contributor: int) -> bool:
        """Return whether a gradient's check was left to one of them, after the closing step."""
        history, terms = self._world.chain.history, self._world.job.terms
        closing = history.closing_step(terms)
        before, after = (
            assign_with_substitutes(history, terms, step, due_steps(step, closing, closing, is_over))
            for is_over in (False, True)
        )
        return any(contributor in set(after[peer]) - set(before[peer]) for peer in self.peers)


def surviving_steps(result: RunResult) -> list[int]:
    """Return the steps whose updates are in the result, by the table of steps."""
    surviving: list[int] = []
    for row in result.steps:
        surviving.append(row["step"])
        if row["rolled_back_to"] is not None:
            surviving = [step for step in surviving if step < row["rolled_back_to"]]
    return surviving


def checked_world(player: Player, has_grace: bool = False, changes: Sequence[str] = ()) -> None:
    """Live through a job, and compare what the player, the run's figure and an audit say of its result."""
    pauses = has_grace or choose(player, "the job can pause", True, False)
    has_sums = choose(player, "the exchange is partitioned", False, True)
    kind = make_kind(player, pauses, has_sums, checks_all=True, has_grace=has_grace, last_changes=changes)
    world = make_world(player, kind)
    Surroundings(player, world, kind)
    deserters = Deserters(world)
    if (result := live_through(world)) is None:
        return
    for row in result.removals:
        if not row["byzantine"] and (pauses or row["kind"] == "banned"):
            raise Violation("S1", f"an honest peer is {row['kind']}: {row['reason']}")
    if not result.completed:
        return
    history, surviving = world.chain.history, surviving_steps(result)
    lied = {lie for peer in kind.liars for lie in getattr(world.peers[peer].behaviour, "lied", ())}
    included = {(step, peer) for step, peer in lied if peer in history.counted.get(step, ())}
    kept = {(step, peer) for step, peer in included if step in surviving}
    player.note(("cheated", bool(included), "undone", min(3, result.summary["undone_steps"])))
    applied = sum(bool(history.counted[step]) for step in surviving)
    if not result.summary["applied_updates"] == applied <= world.job.terms.steps:
        raise Violation("C3", "the result has too many updates, or the figure miscounts them", str(applied))
    with tempfile.TemporaryDirectory() as folder:
        outcome = audit_with_head(Path(folder, "run"), result)
    if found(outcome):
        raise Violation("U2", "an audit finds a violation in an honest run", str(found(outcome)))
    confirmed = max(history.states)  # an audit also lists invalid gradients that follow the published weights
    kept |= {(lie.step, lie.maker) for lie in outcome.wrong if lie.step < confirmed}
    if any(not deserters.excuse(*gradient) for gradient in kept):
        raise Violation("C1", "the result has an invalid gradient", str(sorted(kept)))
    if (figure := result.summary["invalid_gradients_kept"]) != len(kept):
        raise Violation("C2", "the figure miscounts the invalid gradients", f"{figure} for {sorted(kept)}")


def repeating_world(player: Player) -> None:
    """Live through such a job with spare steps, whose end the player may try to move."""
    spare = f"protocol.spare_steps={choose(player, 'spare steps', 12, 3)}"
    checked_world(player, choose(player, "the job has a grace", True, False), [spare])


def replaying_world(player: Player) -> None:
    """Live through such a job among unequal devices, whose peers carry a residual or moments."""
    checked_world(player, choose(player, "the job has a grace", True, False), [*replaying(player), *DEVICES[1]])
