"""The counts of used, late and skipped updates of a finished run, and the notices that follow from them."""

from collections import Counter
from collections.abc import Iterator, Set

from simdfl.aggregation.tolerance import has_enough_inputs, tolerated
from simdfl.notices import Notice
from simdfl.peers.tally import FATES, LATE, USED, UpdateTally
from simdfl.simulation.recording.result import Row
from simdfl.simulation.world import World

Fates = list[tuple[int, int, str]]


def fates_of(world: World) -> Fates:
    """Return the step, the peer and the fate of each update that was due in a finished step."""
    return _fates(world, world.observer.tally, world.observer.steps.keys())


def fates_in(world: World, step: int) -> Fates:
    """Return those of one step, while the run may go on."""
    return _fates(world, world.observer.tally.of_step(step), {step})


def _fates(world: World, tally: UpdateTally, steps: Set[int]) -> Fates:
    if world.job is not None and world.chain is not None:  # here the contracts decide for all aggregators
        history = world.chain.history
        for step in steps & (history.counted.keys() - history.idle.keys()):
            posted = set(history.posted[step])
            tally.collected(step, posted.union(history.expected[step]), posted)
            tally.dropped(step, posted.difference(history.counted[step]))
    return [fate for fate in tally.fates() if fate[0] in steps]


def add_counts(fates: Fates, steps: list[Row], peers: list[Row]) -> Row:
    """Add the counts to the rows of steps and of peers, and return the totals; None where nothing was due."""
    for place, (column, rows) in enumerate((("step", steps), ("peer", peers))):
        counts = Counter((fate[place], fate[2]) for fate in fates)
        for row in rows:
            row.update({name: counts[row[column], name] if fates else None for name in FATES})
    return {name: sum(row[name] for row in steps) if fates else None for name in FATES}


def update_notices(world: World, fates: Fates) -> Iterator[Notice]:
    """Yield a notice for each way in which absent or sampled inputs have changed what an aggregator does."""
    if world.rule is None:  # a checked protocol tells of absence by its removals and suspensions
        return
    honest = world.observer.honest
    late = Counter(peer for _, peer, fate in fates if fate == LATE and peer in honest)
    if world.traits.has_own_models:
        if missed := sum(peer in honest for _, peer in world.observer.tally.missed()):
            yield Notice(
                f"{missed} honest models missed a neighbour's deadline, contracts.reveal_s (column {LATE} has "
                "those that missed most); a peer that waits for an absent neighbour is late for its other ones.",
                "late_models",
                "contracts.reveal_s",
            )
    elif late:
        yield Notice(
            f"{late.total()} updates from {len(late)} of the honest peers did not arrive in time and were left "
            f"out (column {LATE}); raise contracts.reveal_s to wait longer.",
            "late_updates",
            "contracts.reveal_s",
        )
    f, inputs = tolerated(world.rule), Counter(world.observer.tally.fewest_inputs.values())
    if few := [count for count in inputs if not has_enough_inputs(world.rule, count)]:
        yield Notice(
            f"In {sum(inputs[count] for count in few)} steps an aggregator had as few as {min(few)} inputs, "
            f"among which protocol.rule cannot tolerate f = {f}; add peers, or lower its parameters.",
            "too_few_inputs",
            "protocol.rule",
        )
    if world.traits.has_server and world.scenario.protocol.participation < 1:
        yield from _outnumbered(world, fates)


def _outnumbered(world: World, fates: Fates) -> Iterator[Notice]:
    """Yield a notice if rounds had more Byzantine clients than f or, for a rule without one, a minority."""
    honest, over = world.observer.honest, []
    for step, count in Counter(step for step, peer, fate in fates if fate == USED and peer not in honest).items():
        inputs = world.observer.tally.fewest_inputs[step]
        f = tolerated(world.rule, inputs)
        if count > ((inputs - 1) // 2 if f is None else f):
            over.append(count)
    if over:
        yield Notice(
            f"{len(over)} of {len(world.observer.steps)} rounds sampled up to {max(over)} Byzantine clients, "
            "more than a minority or than protocol.rule is set to tolerate; leave f to its default, and raise "
            "protocol.participation if that is not enough.",
            "outnumbered",
            "protocol.participation",
        )
