"""The lab's server: its page, the course, and one address that computes what the page asks for.

It believes nobody. A request must name this machine and come from the page itself, so no other site can use the
lab through a lecturer's browser. What is too long, too slow or too much is refused or waits, and nothing is
written down about who asked.
"""

import asyncio
import signal
import socket
import sys
import traceback
from collections import Counter
from contextlib import suppress
from pathlib import Path
from typing import Any

import segno
from tornado.httpserver import HTTPServer
from tornado.iostream import IOStream, StreamClosedError
from tornado.netutil import bind_sockets
from tornado.web import Application, HTTPError, RequestHandler, StaticFileHandler

from simdfl.errors import UserError, printable
from simdfl.lab.hosted_course import hosted_course
from simdfl.lab.page import Page
from simdfl.lab.queue import Asker, Busy, Queue, line
from simdfl.lab.settings import read_question
from simdfl.lab.workers import Workers, default_workers
from simdfl.rng import fresh_seed

MOST_REQUEST_BYTES = 4096
MOST_HEADER_BYTES = 16_384
MOST_CONNECTIONS = 2000
MOST_OF_ONE_ADDRESS = 500
"""Connections, of all and of one address: a whole class may share one."""
IDLE_S = 20.0
"""Time to send a request, or the next one."""
READING_S = 30.0
"""Time to take what was sent."""
HERE = "127.0.0.1"
DOCUMENTATION = Path(__file__).parents[2] / "build" / "docs"
"""What ``make docs`` has built; it is served too, so that a class needs no internet."""
CONSONANTS, VOWELS = "bdfgklmnprstvz", "aeiou"
HEADERS = {
    "Cache-Control": "no-store",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
}


class Handler(RequestHandler):
    """What all addresses have in common: who may ask, and how a refusal reads."""

    def set_default_headers(self) -> None:
        """Say as little as possible."""
        self.clear_header("Server")
        for name, value in HEADERS.items():
            self.set_header(name, value)

    def prepare(self) -> None:
        """Refuse requests that were meant for another machine, or come from another page."""
        address, port = self._stream.socket.getsockname()[:2]
        names = [address, "localhost"] if address == HERE else [address]
        if self.request.host not in [f"{name}:{port}" for name in names]:
            self.refuse(421, "this address belongs to another machine")
        elif (
            self.request.method == "POST" and self.request.headers.get("Origin") != f"http://{self.request.host}"
        ):
            self.refuse(403, "only the lab's own page can ask")

    @property
    def _stream(self) -> Any:
        connection: Any = self.request.connection
        return connection.stream

    def flush(self, include_footers: bool = False) -> asyncio.Future[None]:
        """Send what is written; anyone who does not take it in time is let go, and with it the connection."""
        late = asyncio.get_running_loop().call_later(READING_S, self._stream.close)
        sent = super().flush(include_footers)
        sent.add_done_callback(lambda _: late.cancel())
        return sent

    def log_exception(self, *error: Any) -> None:
        """Show what is wrong with the lab, without who had asked."""
        if not isinstance(error[1], HTTPError):
            sys.stderr.write(printable("".join(traceback.format_exception(*error))))  # it may quote a student

    def refuse(self, status: int, sentence: str) -> None:
        """Answer with one sentence."""
        self.set_status(status)
        self.set_header("Content-Type", "application/json")
        self.finish(line(sorry=sentence))

    def write_error(self, status_code: int, **more: Any) -> None:
        """Answer what Tornado refuses, or what failed."""
        self.refuse(
            status_code, {404: "there is nothing here; ask for the whole link"}.get(status_code, "refused")
        )


class PageHandler(Handler):
    """Gives the page."""

    def initialize(self, page: Page) -> None:
        """Take the page."""
        self._page = page

    def get(self) -> None:
        """Give it; it may run its own script and speak to this server, and nothing else."""
        self.set_header("Content-Security-Policy", self._page.policy)
        self.set_header("Content-Type", "text/html; charset=utf-8")
        if "gzip" in self.request.headers.get("Accept-Encoding", ""):
            self.set_header("Content-Encoding", "gzip")
            self.finish(self._page.packed)
        else:
            self.finish(self._page.text)


class CourseHandler(Handler):
    """Gives the students' part of the course, which has no solutions."""

    def initialize(self, files: dict[str, bytes]) -> None:
        """Take the files by their names."""
        self._files = files

    def get(self, name: str | None) -> None:
        """Give a page or a notebook."""
        if name is None:  # relative links need the slash
            self.redirect("course/")
            return
        name = name or "index.html"
        if name not in self._files:
            raise HTTPError(404)
        is_page = name.endswith(".html")
        self.set_header("Content-Type", "text/html; charset=utf-8" if is_page else "application/x-ipynb+json")
        self.finish(self._files[name])


class RunHandler(Handler):
    """Computes what a page asks for, and answers line by line."""

    _answer: asyncio.Task[None] | None = None

    def initialize(self, queue: Queue) -> None:
        """Take the queue."""
        self._queue = queue

    async def post(self) -> None:
        """Answer with the lines of a run."""
        try:
            question = read_question(self.request.body)
        except UserError as error:
            self.refuse(400, str(error))
            return
        asker = Asker(str(self.request.remote_ip), question.page)
        self.set_header("Content-Type", "text/plain; charset=utf-8")
        self._answer = asyncio.create_task(self._tell(self._queue.follow(asker, question.settings)))
        await asyncio.wait([self._answer])
        if self._answer.cancelled():
            return
        failure = self._answer.exception()
        if isinstance(failure, Busy):
            self.refuse(503, str(failure))
        elif isinstance(failure, StreamClosedError):
            self._stream.close()
        elif failure is not None:
            raise failure

    async def _tell(self, lines: Any) -> None:
        """Send lines as they come."""
        try:
            async for told in lines:
                self.write(told)
                await self.flush()
        finally:
            await lines.aclose()

    def on_connection_close(self) -> None:
        """Forget the wish of a page that has gone."""
        if self._answer is not None:
            self._answer.cancel()


class DocumentationHandler(Handler, StaticFileHandler):
    """Gives the pages of the documentation."""


class Server(HTTPServer):
    """A server that takes only so many connections, and closes at once what is beyond."""

    def handle_stream(self, stream: IOStream, address: tuple[Any, ...]) -> None:
        """Take a connection."""
        taken = Counter(connection.context.address[0] for connection in self._connections)  # type: ignore[attr-defined]
        if taken.total() >= MOST_CONNECTIONS or taken[address[0]] >= MOST_OF_ONE_ADDRESS:
            stream.close()
            return
        super().handle_stream(stream, address)


def make_server(page: Page, queue: Queue, room: str = "") -> Server:
    """Return the server; with a room word, nothing is given to anybody who does not know it."""
    start = f"/{room}" if room else ""
    application = Application(
        [
            (f"{start}/?", PageHandler, {"page": page}),
            (f"{start}/run", RunHandler, {"queue": queue}),
            (f"{start}/course(?:/(.*))?", CourseHandler, {"files": hosted_course().students_files(lab="../")}),
            (
                f"{start}/docs/(.*)",
                DocumentationHandler,
                {"path": str(DOCUMENTATION), "default_filename": "index.html"},
            ),
        ],
        default_handler_class=Nothing,
        log_function=lambda handler: None,
        compress_response=True,
    )
    return Server(
        application,
        max_header_size=MOST_HEADER_BYTES,
        max_body_size=MOST_REQUEST_BYTES,
        idle_connection_timeout=IDLE_S,
        body_timeout=IDLE_S,
    )


class Nothing(Handler):
    """Answers all other addresses."""

    def prepare(self) -> None:
        """Refuse."""
        self.write_error(404)


def own_address() -> str:
    """Return this machine's address in its network.

    Raises
    ------
    UserError
        If it is in none.
    """
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe, suppress(OSError):
        probe.connect(("192.0.2.1", 9))  # nothing is sent: the system only chooses the way
        return str(probe.getsockname()[0])
    raise UserError("--share: this machine is in no network; join one, or leave --share out")


def open_lab(port: int, is_shared: bool) -> None:
    """Serve the lab until it is interrupted.

    Parameters
    ----------
    port : int
        Where to listen.
    is_shared : bool
        Whether other machines can reach it, by a link with a word that nobody can guess.

    Raises
    ------
    UserError
        If the port is taken, or this machine is in no network.
    """
    room = room_word(fresh_seed()) if is_shared else ""
    link = f"http://{own_address() if is_shared else HERE}:{port}/{room}"
    try:
        sockets = bind_sockets(port, "0.0.0.0" if is_shared else HERE, socket.AF_INET, backlog=1024)
    except OSError as error:
        raise UserError(f"--port {port}: {error.strerror}; choose another one") from error
    asyncio.run(_serve(sockets, link, room))


async def _serve(sockets: list[socket.socket], link: str, room: str) -> None:
    _allow_files(2 * MOST_CONNECTIONS)
    count = default_workers()
    queue, workers = Queue(), Workers(count)
    server = make_server(Page(link if room else ""), queue, room)
    server.add_sockets(sockets)
    if room:
        segno.make(link).terminal(compact=True)
    print(f"The lab is open: {link}")
    print(f"The university course: {link.rstrip('/')}/course/")
    if DOCUMENTATION.is_dir():
        print(f"Documentation and lessons: {link.rstrip('/')}/docs/")
    print("Ctrl-C closes it.", flush=True)
    task = asyncio.current_task()
    assert task is not None
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    try:
        working = [queue.work(workers.compute) for _ in range(count)]
        await asyncio.gather(*working, queue.work(workers.compute, stands_by=True))
    except asyncio.CancelledError:
        raise KeyboardInterrupt from None
    finally:
        server.stop()
        workers.end()


def room_word(coin: int) -> str:
    """Return a word of ten letters that can be said aloud, one of 1.7 billion: too many to try them all.

    >>> room_word(12345678901234567890)
    'poboroderi'
    """
    letters = []
    for _ in range(5):
        coin, consonant = divmod(coin, len(CONSONANTS))
        coin, vowel = divmod(coin, len(VOWELS))
        letters += [CONSONANTS[consonant], VOWELS[vowel]]
    return "".join(letters)


def _allow_files(wanted: int) -> None:
    """Let this process hold as many connections open as it takes."""
    with suppress(ImportError, OSError, ValueError):
        import resource

        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        most = wanted if hard == resource.RLIM_INFINITY else min(hard, wanted)
        resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, most), hard))
