"""The scenario of a what-if: a change is judged by the liars who are left at its step."""

from simdfl.errors import UserError
from simdfl.lab.partition import partitioned
from simdfl.lab.settings import Settings
from simdfl.scenario import Scenario
from simdfl.scenario.sections import PeerTurn
from simdfl.simulation import build
from simdfl.simulation.assembly.turns import ByzantineMajority


def scenario_to_run(settings: Settings) -> Scenario:
    """Return the scenario of some settings, with their partition.

    The simulator refuses a turn after which liars could steer the job, and counts them before the run begins.
    Where that would refuse, a pilot run finds the liars who have lost their deposit before the first turn.
    They go offline with that turn, and so count no more.
    """
    scenario = partitioned(settings.scenario(), settings.partition)
    has_room = settings.liars + len(settings.turns) <= settings.most_liars
    if has_room or not settings.turns:
        return scenario
    step = min(turn.step for turn in settings.turns)
    pilot = build(scenario.model_copy(update={"turns": ()}))
    pilot.observer.on_evaluation = lambda row: bool(row["step"] >= step)
    banned = {row["peer"] for row in pilot.run().removals if row["kind"] == "banned" and row["step"] < step}
    gone = banned - pilot.honest - {turn.peer for turn in settings.turns}
    offline = [PeerTurn(peer=peer, step=step, becomes="crash") for peer in sorted(gone)]
    return scenario.model_copy(update={"turns": (*offline, *scenario.turns)})


def plain_refusal(error: UserError) -> str:
    """Return a refusal in the lessons' words, if it is that of a turn."""
    if isinstance(error, ByzantineMajority):
        return "turns: liars could then steer the whole job; choose fewer liars, or a step when some are out"
    return str(error)
