"""Scheduled changes of a peer's behaviour during a run (the scenario's ``turns``).

Until the step of a change, the run is identical to one without it, block for block.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from adversaries import ADVERSARIES, FAULTS, make_fault
from adversaries.crowd import settings
from adversaries.faults import Crash, Fault
from simdfl.errors import UserError
from simdfl.peers.behaviour import Behaviour, Byzantine, Coalition
from simdfl.peers.own_decisions import check_decisions
from simdfl.plugins.protocols import traits_of
from simdfl.plugins.registry import find, is_own
from simdfl.scenario import Scenario
from simdfl.scenario.sections import PeerTurn
from simdfl.simulation.assembly.byzantine_relays import let_peers_meddle
from simdfl.simulation.assembly.roles import attack_goal, make_attacker
from simdfl.simulation.world import World


class ByzantineMajority(UserError):
    """After a turn, the Byzantine peers could steer the job."""


class Leave(Fault):
    """Stop taking part, with notice where the protocol has contracts that can be told."""

    def has_crashed(self, turn: Any) -> bool:
        """Return whether the peer has left; without contracts, leaving looks like a crash."""
        return turn.step >= self.start_step

    def goes_down(self, turn: Any) -> bool:
        """Return False: where contracts can be told, the peer stays until it may withdraw its stake."""
        return False


CHANGES: dict[str, type[Behaviour]] = {**ADVERSARIES, **FAULTS, "leave": Leave}
"""What a peer can become."""


@dataclass(frozen=True)
class Changed:
    """A peer and how it decides from a step on."""

    peer: int
    step: int
    behaviour: Behaviour
    index: int = 0
    """Its place in the scenario's ``turns``."""


def make_changes(scenario: Scenario, coalition: Coalition, n_parameters: int) -> list[Changed]:
    """Return the scenario's turns in the order in which they happen.

    Raises
    ------
    UserError
        If a name or parameter is unknown, or the adversary could control the job afterwards.
    """
    changes = []
    for index, turn in enumerate(scenario.turns):
        behaviour = _make(turn, f"turns.{index}", coalition, n_parameters)
        if is_own(turn.becomes):
            check_decisions(behaviour, n_parameters)
        changes.append(Changed(turn.peer, turn.step, behaviour, index))
    changes.sort(key=lambda change: change.step)
    _check_majority(scenario, coalition.members, changes)
    return changes


def turning_byzantine(changes: Sequence[Changed], steps: int) -> set[int]:
    """Return who has become Byzantine by the end of a run of `steps` steps."""
    return {one.peer for one in changes if isinstance(one.behaviour, Byzantine) and one.step <= steps}


def begins_to_lie(turn: PeerTurn) -> bool:
    """Return whether a change makes its peer Byzantine."""
    kind: Any = find("turns", turn.becomes, CHANGES, Behaviour)
    return not isinstance(kind, type) or issubclass(kind, Byzantine)


def _make(turn: PeerTurn, where: str, coalition: Coalition, n_parameters: int) -> Behaviour:
    kind: Any = find(f"{where}.becomes", turn.becomes, CHANGES, Behaviour)
    if not isinstance(kind, type) or issubclass(kind, Byzantine):
        return make_attacker(kind, turn.params, where, coalition, n_parameters, start_step=turn.step)
    if issubclass(kind, Fault):
        return make_fault(kind, turn.params, where, start_step=turn.step)  # type: ignore[arg-type]
    raise UserError(f"{where}.becomes: {turn.becomes} must be a subclass of Byzantine or Fault")


def _check_majority(scenario: Scenario, byzantine: frozenset[int], changes: Sequence[Changed]) -> None:
    """Refuse the first change that makes half of the contributors Byzantine, or all where peers do not vote."""
    weight = 2 if traits_of(scenario.protocol.name).is_checked else 1
    present, lying, validators = set(range(scenario.peers.count)), set(byzantine), scenario.validators
    for change in changes:
        was_lying = change.peer in lying
        if isinstance(change.behaviour, Byzantine):
            lying.add(change.peer)
        elif isinstance(change.behaviour, Leave | Crash):
            present.discard(change.peer)
            lying.discard(change.peer)
        else:
            continue
        if not was_lying and weight * len(lying) >= len(present) - validators:
            raise ByzantineMajority(
                f"turns.{change.index}: {len(lying)} Byzantine peers of {len(present)}, of whom {validators} "
                "validate, could steer the job; leave this turn out, or use more peers"
            )


class Turns:
    """Lets peers change when their step comes.

    Parameters
    ----------
    world : World
        Whose peers they are.
    coalition : Coalition
        A peer joins it in the step in which it turns Byzantine.
    changes : sequence of Changed
        In the order of their steps.
    """

    def __init__(self, world: World, coalition: Coalition, changes: Sequence[Changed]) -> None:
        self._world, self._coalition = world, coalition
        self._waiting = list(changes)
        self._groups = {
            settings(world.peers[member].behaviour): coalition.group_of(member)
            for member in sorted(coalition.members)
        }

    def _group_for(self, change: Changed) -> Coalition:
        """Return the group of the peers that already run a change's attack with its parameters, or a new one."""
        return self._groups.setdefault(settings(change.behaviour), self._coalition.new_group())

    def step_begins(self, step: int) -> None:
        """Apply the changes of a step as soon as the first peer begins it."""
        due = [change for change in self._waiting if change.step <= step]
        if not due:
            return
        self._waiting = [change for change in self._waiting if change.step > step]
        world = self._world
        for change in due:
            if isinstance(change.behaviour, Byzantine):
                self._coalition.admit([change.peer], self._group_for(change))
                world.honest -= {change.peer}
                world.observer.note_byzantine(change.peer)
        for change in due:
            world.peers[change.peer].become(change.behaviour)
        let_peers_meddle(world)
        world.observer.goal = attack_goal([peer.behaviour for peer in world.peers], world.training.engine.dataset)
