"""The peers' processes, as the supervisor sees them. None outlives it, however it ends."""

import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from multiprocessing import Pipe

from simdfl.execution.workers import start_process
from simdfl.live import journal
from simdfl.live.process import run_peer
from simdfl.scenario import Scenario


class Child:
    """The process of one peer, and what it has reported so far."""

    def __init__(self, scenario: Scenario, index: int) -> None:
        self.index = index
        self.journal = journal.Journal()
        self.listening: journal.Listening | None = None
        self.is_connected = self.is_done = False
        self.steps = 0
        """The number of the last step that it has finished, plus 1."""
        self.error: Exception | None = None
        self._pipe, theirs = Pipe()
        with theirs:
            self.process = start_process(run_peer, scenario, index, theirs)
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    @property
    def is_gone(self) -> bool:
        """Whether the process has ended, and all its reports are read."""
        return not self._reader.is_alive()

    def tell(self, message: object) -> None:
        """Send the process a message, unless it is gone."""
        with suppress(OSError):
            self._pipe.send(message)

    def _read(self) -> None:
        with suppress(EOFError, OSError):  # the latter, if it is killed within a report
            while True:
                self._take(self._pipe.recv())

    def _take(self, report: journal.Report) -> None:
        match report:
            case journal.Listening():
                self.listening = report
            case journal.Connected():
                self.is_connected = True
            case journal.Done():
                self.is_done = True
            case journal.Failed(error):
                self.error = error
            case journal.Totals():
                self.journal.totals = report
            case _:
                self.journal.entries.append(report)
                if isinstance(report, journal.Finished):
                    self.steps = report.event.step + 1

    def end(self) -> None:
        """Kill the process, and wait until it is gone."""
        self.process.kill()
        self.process.join()
        self._reader.join()
        self._pipe.close()


@contextmanager
def running_peers(scenario: Scenario) -> Iterator[list[Child]]:
    """Start a process for each peer, and kill them all at the end."""
    with ExitStack() as stack:
        children = []
        for index in range(scenario.peers.count):
            children.append(Child(scenario, index))
            stack.callback(children[-1].end)
        yield children
