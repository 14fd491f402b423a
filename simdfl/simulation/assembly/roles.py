"""The peers' roles (Byzantine, faulty, joining late, leaving), their behaviours, and the attack's goal."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

import numpy as np

from adversaries import make_adversary, make_fault
from adversaries.data import DataAttack
from simdfl.data.dataset import Dataset
from simdfl.data.sparse_rows import concatenated
from simdfl.errors import UserError
from simdfl.learning.poison import ANY_LABEL, Poison, Records
from simdfl.peers.behaviour import Behaviour, Byzantine, Coalition
from simdfl.peers.own_decisions import check_decisions
from simdfl.peers.signals import BySlot
from simdfl.plugins.registry import is_own
from simdfl.protocols.verified import MembershipPlan
from simdfl.rng import Rng
from simdfl.scenario import Scenario
from simdfl.scenario.sections import PeerGroup


def draw_byzantine(scenario: Scenario, rng: Rng) -> list[list[int]]:
    """Draw who is Byzantine, group by group: never simply the first b."""
    n = scenario.peers.count
    both: list[PeerGroup] = [*scenario.adversaries, *scenario.faults]
    named = {peer for group in both for peer in group.peers or ()}
    order = [int(p) for p in rng.stream("byzantine").permutation(n) if int(p) not in named]
    return _deal_out(scenario.adversaries, order, n)


def roles(scenario: Scenario) -> list[str]:
    """Return what every peer is: honest, or the name of its attack; a fault or a turn stands behind a comma."""
    rng = Rng(scenario.seed)
    names = ["honest"] * scenario.peers.count
    groups = draw_byzantine(scenario, rng)
    for group, members in zip(scenario.adversaries, groups):
        for peer in members:
            names[peer] = group.name
    byzantine = frozenset(peer for members in groups for peer in members)
    for fault, members in zip(scenario.faults, draw_failing(scenario, rng, byzantine)):
        for peer in members:
            names[peer] += f", {fault.name}"
    for turn in scenario.turns:
        names[turn.peer] += f", {turn.becomes} from step {turn.step}"
    return names


def draw_failing(scenario: Scenario, rng: Rng, byzantine: frozenset[int]) -> list[list[int]]:
    """Draw which honest peers fail, group by group."""
    n = scenario.peers.count
    named = {peer for group in scenario.faults for peer in group.peers or ()} | byzantine
    order = [int(p) for p in rng.stream("failing").permutation(n) if int(p) not in named]
    return _deal_out(scenario.faults, order, n)


def _deal_out(groups: Sequence[PeerGroup], order: list[int], n: int) -> list[list[int]]:
    """Return each group's peers: those it names, or the next of the drawn order."""
    dealt = []
    for group in groups:
        if group.peers is not None:
            dealt.append(sorted(group.peers))
        else:
            count = group.size(n)
            dealt.append(sorted(order[:count]))
            order = order[count:]
    return dealt


def draw_plans(
    scenario: Scenario, honest: frozenset[int], behaviours: Sequence[Behaviour], rng: Rng
) -> dict[int, MembershipPlan]:
    """Return the plan of every peer that has one, by peer; a peer that fails has no other plans.

    Raises
    ------
    UserError
        If there are fewer honest peers without a fault than plans.
    """
    sound = [peer for peer in sorted(honest) if type(behaviours[peer]) is Behaviour]
    order = [int(peer) for peer in rng.stream("membership").permutation(sound)]
    plans: dict[int, MembershipPlan] = {}
    for group in scenario.membership:
        plan = MembershipPlan(group.join_step, group.leave_step)
        if group.count > len(order):
            raise UserError("membership: not enough honest peers are left that have no fault; use fewer")
        plans.update({order.pop(): plan for _ in range(group.count)})
    for turn in scenario.turns:
        plan = plans.get(turn.peer, MembershipPlan())
        if turn.becomes == "leave" and (plan.leave_step is None or turn.step < plan.leave_step):
            plans[turn.peer] = replace(plan, leave_step=turn.step)
    for peer, behaviour in enumerate(behaviours):
        if behaviour.joins_in() is not None:
            plans[peer] = MembershipPlan(behaviour.joins_in())
    return plans


def latecomers(plans: dict[int, MembershipPlan]) -> tuple[int, ...]:
    """Return who is not there from the start."""
    return tuple(sorted(peer for peer, plan in plans.items() if plan.join_step is not None))


def make_coalition(scenario: Scenario, rng: Rng, byzantine: frozenset[int], n_classes: int) -> Coalition:
    """Return the coalition of all Byzantine peers, whatever their group."""
    coalition_rng = Rng(int.from_bytes(rng.key("coalition")[:8], "little"))
    notes = {"epoch_steps": scenario.beacon.epoch_outputs}
    return Coalition(byzantine, scenario.peers.count, n_classes, coalition_rng, notes)


def make_behaviours(
    scenario: Scenario, rng: Rng, groups: list[list[int]], coalition: Coalition, n_parameters: int
) -> list[Behaviour]:
    """Return one behaviour per peer."""
    behaviours: list[Behaviour] = [Behaviour() for _ in range(scenario.peers.count)]
    for index, (group, members) in enumerate(zip(scenario.adversaries, groups)):
        coalition.admit(members, coalition.new_group())
        for peer in members:
            behaviours[peer] = make_attacker(
                group.name,
                group.params,
                f"adversaries.{index}",
                coalition,
                n_parameters,
                start_step=group.start_step,
                stop_step=group.stop_step,
                period=group.period,
            )
    for index, (fault, failing) in enumerate(
        zip(scenario.faults, draw_failing(scenario, rng, coalition.members))
    ):
        schedule = {"start_step": fault.start_step, "stop_step": fault.stop_step, "period": fault.period}
        for peer in failing:
            behaviours[peer] = make_fault(fault.name, fault.params, f"faults.{index}", **schedule)
    return behaviours


def make_attacker(
    name: Any, params: Mapping[str, Any], where: str, coalition: Coalition, n_parameters: int, **schedule: Any
) -> Byzantine:
    """Return a Byzantine peer's behaviour, whose attack on updates also serves the signals of a node."""

    def make(coalition: Coalition, size: int) -> Byzantine:
        attack = make_adversary(name, params, where, coalition=coalition, **schedule)
        if is_own(name):
            check_decisions(attack, size)
        return attack

    attack = make(coalition, n_parameters)
    attack.gradient = BySlot(attack, make)  # type: ignore[method-assign]
    return attack


def private_poisons(behaviours: Sequence[Behaviour]) -> dict[int, Poison]:
    """Return by Byzantine peer the poison that it applies to its private shard before committing to it."""
    found = {
        peer: behaviour.private_poison(peer)
        for peer, behaviour in enumerate(behaviours)
        if isinstance(behaviour, DataAttack)
    }
    return {peer: poison for peer, poison in found.items() if poison is not None}


def attack_goal(behaviours: Sequence[Behaviour], dataset: Dataset) -> Records | None:
    """Return the test samples and target labels on which attack success is measured, or None."""
    goals = {goal for goal in (behaviour.goal() for behaviour in behaviours) if goal is not None}
    records = [goal.goal(dataset) for goal in sorted(goals, key=repr)]
    wanted = [pair for pair in records if pair is not None]
    if not wanted:
        return None
    return concatenated([x for x, _ in wanted]), _joined([y for _, y in wanted])


def _joined(labels: Sequence[np.ndarray]) -> np.ndarray:
    """Concatenate the labels of several goals; sequences of tokens are filled up to the longest."""
    if all(one.ndim == 1 for one in labels):
        return np.concatenate(labels)
    tables = [one.reshape(len(one), -1) for one in labels if len(one)]
    longest = max(table.shape[1] for table in tables)
    filled = [
        np.pad(table, [(0, 0), (0, longest - table.shape[1])], constant_values=ANY_LABEL) for table in tables
    ]
    return np.concatenate(filled)
