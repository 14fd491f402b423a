"""The lines of a finished run: from its folder, or while it is still in memory."""

from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

from contracts_model.terms import Terms
from simdfl.auditing.findings import Unusable
from simdfl.auditing.published import open_published
from simdfl.errors import UserError
from simdfl.results.replay.calls import Block, read_blocks, told_blocks
from simdfl.results.replay.lines import HARM, About, Lines
from simdfl.results.replay.own_chain import blocks_by_step
from simdfl.results.replay.story import SETUP
from simdfl.results.storage.folder_reader import main_run
from simdfl.results.storage.tables import RunTables
from simdfl.simulation.recording.result import Row, RunResult

MAX_PEERS = 128
"""More peers than this cannot be told apart on the stage."""
MAX_CALLS = 100_000
"""A page with more calls than this, some six megabytes of them, is slow to open."""


class Recorded:
    """A finished run, and whatever there is of its chain.

    Parameters
    ----------
    tables : RunTables
        Has the run, and perhaps others to compare it with.
    run : str
        Its name there; the first one unless given.
    source : Path or RunResult
        Where the chain is: the run's folder, or its result in memory.
    """

    def __init__(self, tables: RunTables, run: str, source: Path | RunResult) -> None:
        self.tables, self.run = tables, run or tables.main
        self.where = str(source) if isinstance(source, Path) else tables.title
        if tables.why_no_replay:
            raise UserError(f"{self.where}: {tables.why_no_replay}")
        self.terms: Terms | None = None
        self.blocks: Iterable[Block] = ()
        self.base_blocks: Iterable[Block] = ()
        self.is_anchored = False
        if isinstance(source, RunResult):
            self._take_result(source)
        elif tables.traits(self.run).has_stakes and main_run(source) == self.run:
            self._read_chain(source)

    def _take_result(self, result: RunResult) -> None:
        if result.terms is not None:
            members = result.terms.members
            self.terms, self.is_anchored = result.terms, bool(result.base_blocks)
            self.blocks = told_blocks(result.blocks, members)
            self.base_blocks = told_blocks(result.base_blocks, members)

    def _read_chain(self, folder: Path) -> None:
        """Execute the published chain again. A folder keeps that of its main run alone."""
        try:
            published = open_published(folder)
            self.terms, self.is_anchored = published.terms, published.is_anchored
            self.blocks = list(read_blocks(published, "chain"))
            self.base_blocks = list(read_blocks(published, "base")) if self.is_anchored else ()
        except Unusable as error:
            raise UserError(f"{folder}: {error}; run the scenario again") from error

    def about(self, name: str, with_others: bool) -> About:
        """Return what holds for the whole run."""
        tables = self.tables
        about = tables.about(self.run)
        others = {run: tables.rows(run, "steps") for run in tables.runs if with_others and run != self.run}
        return About.of(
            name,
            about["protocol"],
            about["setting"],
            tables.rows(self.run, "peers"),
            tables.rows(self.run, "topology"),
            terms=self.terms,
            is_anchored=self.is_anchored,
            others=_by_step(others, "accuracy"),
            others_harm={column: _by_step(others, column) for column in HARM},
        )

    def lines(
        self, first: int = 0, last: int | None = None, name: str = "", with_others: bool = True
    ) -> Iterator[str]:
        """Yield the lines of the replay.

        Parameters
        ----------
        first, last : int
            Steps to show, both included. The setup comes with step 0.
        name : str, optional
            What the run is called; its scenario's name unless given.
        with_others : bool
            Whether the curves of the other runs in the tables are told as well.

        Raises
        ------
        UserError
            If a stage or a page cannot hold it.
        """
        about = self.about(name or self.tables.title, with_others)
        if len(about.peers) > MAX_PEERS:
            raise UserError(
                f"{self.where}: has {len(about.peers):,} peers, the stage holds {MAX_PEERS}; "
                f"replay a smaller run, for instance with --set peers.count=64"
            )
        lines = Lines(about, first or SETUP, last)
        if lines.chronicle is not None:
            lines.take_blocks(self.blocks)
            for block in self.base_blocks:
                lines.chronicle.take_anchors(block)
        try:
            lines.own_blocks = blocks_by_step(self.tables.rows(self.run, "events"))
        except (TypeError, ValueError) as error:
            raise UserError(f"{self.where}: its table of events is damaged; run the scenario again") from error
        lines.take_gradients(self.tables.rows(self.run, "gradients"))
        removals = self.tables.rows(self.run, "removals")
        for row in self.tables.rows(self.run, "steps"):
            lines.take_step(row, [removal for removal in removals if removal["step"] == row["step"]])
        self._check(lines, first, last)
        yield lines.head()
        yield from lines.parts()
        yield from lines.end(self.tables.about(self.run)["outcome"])

    def _check(self, lines: Lines, first: int, last: int | None) -> None:
        """Refuse steps that are not there, or more than a page can hold."""
        end = lines.newest_step
        if first > max(0, end):
            raise UserError(f"{self.where}: has steps 0 to {end}; --steps cannot begin at {first}")
        shown = range(first or SETUP, (end if last is None else min(last, end)) + 1)
        calls = lines.count_calls(shown)
        if calls > MAX_CALLS:
            raise UserError(
                f"{self.where}: its steps have {calls:,} calls, a page holds {MAX_CALLS:,}; "
                f"show fewer, for instance --steps {first}:{first + len(shown) * MAX_CALLS // (2 * calls)}"
            )


def _by_step(steps: Mapping[str, list[Row]], column: str) -> dict[str, dict[int, float]]:
    """Return for each run a column of its steps, where that has a value; a stored run may lack the column."""
    found = {}
    for run, rows in steps.items():
        found[run] = {row["step"]: round(row[column], 4) for row in rows if row.get(column) is not None}
    return found
