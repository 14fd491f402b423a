"""A run that is told while it goes on, as lines of JSON: see :mod:`simdfl.results.replay.lines`."""

from collections import defaultdict
from collections.abc import Callable, Iterable

from simdfl.chain.blockchain import Blockchain
from simdfl.results.replay.calls import Block, told_blocks
from simdfl.results.replay.lines import About, Lines
from simdfl.results.storage.collecting import setting_of
from simdfl.scenario import Scenario
from simdfl.simulation import RunResult, World, build
from simdfl.simulation.analysis.tables import topology_rows
from simdfl.simulation.assembly.roles import roles
from simdfl.simulation.assembly.turns import begins_to_lie

Tell = Callable[[str], object]


def stream_run(scenario: Scenario, tell: Tell, title: str = "") -> RunResult:
    """Run a scenario, and tell each line of its replay as soon as it is known.

    Parameters
    ----------
    tell : callable
        Takes a line, without its end: first the head, before the run begins; then a part for each step when the
        step is over; then the end. What it raises ends the run.
    title : str, optional
        What the run is called; the scenario's name unless given.
    """
    world = build(scenario, lambda *news: stream.go_on())
    stream = Stream(world, tell, title)
    result = world.run()
    stream.end(result.outcome)
    return result


class Stream:
    """Hands over what is new in a world, from its observer and its chains.

    Parameters
    ----------
    world : World
        A run that has not begun.
    tell : callable
        Takes the lines.
    title : str
        What the run is called.
    """

    def __init__(self, world: World, tell: Tell, title: str = "") -> None:
        self._world, self._tell = world, tell
        self._lines = Lines(about_world(world, title))
        self._blocks: dict[str, int] = defaultdict(int)
        self._gradients = self._steps = 0
        tell(self._lines.head())

    def go_on(self) -> None:
        """Tell the steps that are over."""
        self._take()
        for line in self._lines.parts():
            self._tell(line)

    def end(self, outcome: str) -> None:
        """Tell the rest."""
        self._take()
        for line in self._lines.end(outcome):
            self._tell(line)

    def _take(self) -> None:
        world, lines, chains = self._world, self._lines, self._world.chains
        if chains is not None and lines.chronicle is not None:
            lines.take_blocks(self._new_blocks(chains.main))
            for block in [] if chains.base is None else self._new_blocks(chains.base):
                lines.chronicle.take_anchors(block)
        observer = world.observer
        lines.take_gradients(observer.gradients.rows[self._gradients :])
        self._gradients = len(observer.gradients.rows)
        for row in list(observer.steps.values())[self._steps :]:
            removals = [removal for removal in observer.removals if removal["step"] == row["step"]]
            lines.take_step(row, removals)
        self._steps = len(observer.steps)

    def _new_blocks(self, chain: Blockchain) -> Iterable[Block]:
        first = self._blocks[chain.name]
        self._blocks[chain.name] = len(chain.blocks)
        return told_blocks(chain.blocks[first:], chain.job.terms.members)


def about_world(world: World, title: str = "") -> About:
    """Return what is known of a run before it begins."""
    scenario = world.scenario
    setting, turns = setting_of(scenario), {turn.peer: turn for turn in scenario.turns}
    turned = {peer for peer, turn in turns.items() if begins_to_lie(turn)}
    peers = [
        {
            "role": role,
            "byzantine": peer in turned or peer not in world.honest,
            "became": turns[peer].becomes if peer in turns else None,
            "turned_step": turns[peer].step if peer in turns else None,
        }
        for peer, role in enumerate(roles(scenario))
    ]
    terms = None if world.job is None else world.job.terms
    is_anchored = world.chains is not None and world.chains.base is not None
    name, protocol = title or scenario.name, scenario.protocol.name
    return About.of(name, protocol, setting, peers, topology_rows(world), terms=terms, is_anchored=is_anchored)
